//! Parsing of CREATE VIRTUAL TABLE.

use ferrolite_search::Definition;

#[test]
fn names_are_unquoted_and_arguments_are_verbatim() {
    let sql = "create virtual table if not exists temp.[using] /* it's */ using \"FTS5\"(
        'a,)' UNINDEXED, , b DECIMAL(1, 2) -- note
    ); SELECT 1";
    let expected = Definition {
        schema: "temp".into(),
        name: "using".into(),
        module: "FTS5".into(),
        arguments: vec!["'a,)' UNINDEXED".into(), "b DECIMAL(1, 2)".into()],
    };
    assert_eq!(Definition::parse("main", sql), Some(expected));
}

#[test]
fn incomplete_statements_are_rejected() {
    let parse = |rest| Definition::parse("main", &format!("CREATE VIRTUAL TABLE {rest}"));
    assert!(parse("t USING fts3").unwrap().arguments.is_empty());
    for rest in [
        "t",
        "t USING",
        "t USING m(a",
        "t USING m('a)",
        "t USING m(a))",
    ] {
        assert_eq!(parse(rest), None, "{rest}");
    }
}
