//! Percentages, currency amounts and several markers for NULL.

use super::{check, check_error, read};

#[test]
fn amounts_are_numbers_on_request() {
    let file = "share,fee\n9%,$900\n-4.5 %,\"($4,000.50)\"\n".as_bytes();
    let (plan, _) = read("f.csv", file, "", &[]).unwrap();
    assert!(
        plan.notes.join("").contains("--types 'share=NUMERIC'"),
        "{:?}",
        plan.notes
    );
    let options = "--types share=REAL,fee=REAL --decimal .";
    for existing in [&[][..], &["share REAL", "fee NUMERIC"]] {
        check(
            read("f.csv", file, options, existing),
            "share REAL, fee REAL | 9 900 | -4.5 -4000.5",
            "without its symbol",
        );
    }
    check_error(read("f.csv", file, "--types fee=REAL", &[]), "--decimal");
    let euros = "a;b\nx;1.200,50 €\ny;−€3\nz;£4\n".as_bytes();
    check(
        read("f.csv", euros, "--types b=REAL --decimal ,", &[]),
        "a TEXT, b REAL | 'x' 1200.5 | 'y' -3 | 'z' 4",
        "different symbols",
    );
    for text in ["<5%", "$5%", "-$-5", "(5%", "$"] {
        check_error(
            read(
                "f.csv",
                format!("a,b\nx,{text}\n").as_bytes(),
                "--types b=REAL",
                &[],
            ),
            "not a valid REAL",
        );
    }
}

#[test]
fn every_marker_is_null() {
    let file = b"k,v\na,-\nb,**\nc,9\n";
    check(
        read("f.csv", file, "--null - --null **", &[]),
        "k TEXT, v INTEGER | 'a' NULL | 'b' NULL | 'c' 9",
        "",
    );
}
