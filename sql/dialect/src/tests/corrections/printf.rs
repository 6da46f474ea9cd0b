//! Tests of `printf`.

use crate::tests::database;

/// Returns the length of a call's result, or its error.
fn length(call: &str) -> Result<String, String> {
    let connection = database(&[]);
    let mut statement = connection
        .prepare(format!("SELECT length({call})"))
        .unwrap();
    let rows = statement
        .run_collect_rows()
        .map_err(|error| error.to_string())?;
    Ok(rows.concat().first().unwrap().to_string())
}

/// A long string is never stored shorter than requested.
#[test]
fn truncation_is_an_error() {
    for call in [
        "printf('%01000001d', 7)",
        "FORMAT('%.*d', 3000000, 7)",
        "printf('%d%% %n%0*.2f', 7, '2000000', 0.5)",
        "printf('%099999999999999999999999d', 7)",
        "printf('%.2000000s', 'x' || replace(hex(zeroblob(400000)), '00', '😀'))",
    ] {
        let said = length(call).unwrap_err();
        assert!(
            said.ends_with("exceeds the limit of 1000000"),
            "{call}: {said}"
        );
    }
}

#[test]
fn long_results_are_accepted() {
    for (call, wanted) in [
        ("printf('%.*c', 1000000, 'x')", "1000000"),
        ("printf('%1000001s', 'x')", "1000001"),
        ("FORMAT('%.*c', 3000000, 'x')", "3000000"),
        ("printf('%d%% %n%-*.2f', 7, '-2000000', 0.5)", "2000003"),
        ("printf('%.2000000s', 'abc')", "3"),
        (
            "printf('%s 5000000 %*d', hex(zeroblob(1000000)), 2, 5000000)",
            "2000016",
        ),
    ] {
        assert_eq!(length(call).as_deref(), Ok(wanted), "{call}");
    }
}
