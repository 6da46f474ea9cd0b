//! Inferred, requested and existing column types.

use super::{check, check_error, read};

#[test]
fn new_columns_are_converted_to_their_types() {
    for (text, options, expected, note) in [
        (
            "a,b\n4.50,NA\n12.00,5\n",
            "",
            "a REAL, b INTEGER | 4.5 NULL | 12.0 5",
            "\"NA\" in line 2",
        ),
        (
            "a,b\nTRUE,\nfalse,\"\"\n",
            "",
            "a BOOLEAN, b TEXT | 1 NULL | 0 ''",
            "",
        ),
        (
            "a,b\n-,\n1,-\n",
            "--null -",
            "a INTEGER, b TEXT | NULL '' | 1 NULL",
            "",
        ),
        (
            "unit_price\n9.5\n10.50\n",
            "",
            "unit_price REAL | 9.5 | 10.5",
            "",
        ),
        (
            "Preis\n1,5\n10,25\n",
            "--decimal ,",
            "Preis REAL | 1.5 | 10.25",
            "",
        ),
        (
            "#TYPE Process\r\n\"Id\"\r\n\"9\"\r\n",
            "",
            "Id INTEGER | 9",
            "",
        ),
        (
            "\"a\"\t\"b\"\n\"r\"\t\"x\"\t\"y\"\n\"s\"\t\"z\"\t\"w\"\n",
            "",
            "row_name TEXT, a TEXT, b TEXT | 'r' 'x' 'y' | 's' 'z' 'w'",
            "lacks one name",
        ),
        (
            "version\n3.10\n3.11\n",
            "",
            "version TEXT | '3.10' | '3.11'",
            "version is a text column",
        ),
        (
            "a;b\nx;2.000\n",
            "",
            "a TEXT, b TEXT | 'x' '2.000'",
            "--decimal , or --decimal .",
        ),
        (
            "a;b\n1,5E-02;2.000\n",
            "--decimal ,",
            "a REAL, b INTEGER | 0.015 2000",
            "",
        ),
        (
            "a\n0.12345678901234567890123\n",
            "--decimal .",
            "a REAL | 0.12345678901234568",
            "is rounded",
        ),
        (
            "a,b,c\n007,1,yes\n",
            "--types A=int,*=TEXT --types c:bool",
            "a INTEGER, b TEXT, c BOOLEAN | 7 '1' 1",
            "",
        ),
        (
            "a,,c\nx,y,z\nu,v,w\n",
            "",
            "a TEXT, column2 TEXT, c TEXT | 'x' 'y' 'z' | 'u' 'v' 'w'",
            "named column2",
        ),
        (
            "a,,\n1,2,3\n",
            "",
            "a INTEGER, column2 INTEGER, column3 INTEGER | 1 2 3",
            "named column2, column3",
        ),
        (
            "Sales\nland,2023\nFR,1\n",
            "",
            "land TEXT, 2023 INTEGER | 'FR' 1",
            "line 2",
        ),
    ] {
        check(read("f.csv", text.as_bytes(), options, &[]), expected, note);
    }
}

#[test]
fn every_numeric_column_that_stays_text_is_named() {
    let (plan, _) = read(
        "f.csv",
        b"a,b,c,d,e,f,g\n01,+49,12E3,$5,1.9,1,1\n2,3,4,5,1.10,?,\"1,5\"\n",
        "",
        &[],
    )
    .unwrap();
    for name in 'a'..='g' {
        assert!(
            plan.notes
                .concat()
                .contains(&format!("warning: {name} is a text column")),
            "{name}"
        );
    }
}

#[test]
fn existing_columns_keep_their_types() {
    for (column, text, expected, note) in [
        ("a BOOLEAN", "TRUE\nf\n1\n", "a BOOLEAN | 1 | 0 | 1", ""),
        (
            "a BOOLEAN",
            "TRUE\nWAHR\n",
            "a BOOLEAN | 1 | 'WAHR'",
            "\"WAHR\" in line 2",
        ),
        (
            "a varchar(9)",
            "1.50\n\nTRUE\n",
            "a TEXT | '1.50' | NULL | 'TRUE'",
            "",
        ),
        ("a TEXT NOT NULL", "x\n\n", "a TEXT | 'x' | ''", ""),
        (
            "a DECIMAL(10,2)",
            "1.50\n\nNA\n",
            "a NUMERIC | 1.5 | NULL | 'NA'",
            "--null \"NA\"",
        ),
        (
            "a TEXT",
            "Town\nGraz\n",
            "a TEXT | 'Town' | 'Graz'",
            "--skip 1",
        ),
        ("a date", "2024-01-15\n", "a ANY | '2024-01-15'", ""),
    ] {
        check(
            read("f.csv", text.as_bytes(), "", &[column]),
            expected,
            note,
        );
    }
}

#[test]
fn requested_types_are_enforced() {
    let import = |options, existing| read("f.csv", b"a\n1\n1.5\n", options, existing);
    check_error(
        import("--types a=INTEGER", &[]),
        "line 3, column a: \"1.5\" is not a valid INTEGER",
    );
    check_error(import("--types b=TEXT", &[]), "no column \"b\"");
    check_error(import("--types a=TEXT", &["a INT"]), "the table t exists");
}

#[test]
fn untyped_columns_get_numbers_on_request() {
    let import = |options| read("f.csv", b"a\n1\n1.5\n", options, &["a"]);
    check(import(""), "a ANY | '1' | '1.5'", "--types 'a=NUMERIC'");
    check(import("--types a=NUMERIC"), "a NUMERIC | 1 | 1.5", "");
}

#[test]
fn names_distinguish_codes_from_quantities() {
    check(
        read(
            "f.csv",
            b"icd9,phone_bill\n250.00,250.00\n250.0,9.50\n",
            "",
            &[],
        ),
        "icd9 TEXT, phone_bill REAL | '250.00' 250.0 | '250.0' 9.5",
        "icd9 is a text column",
    );
}
