//! Switching rules off, and recording which ones fire.

use ferrolite_sql::Rewriter;

use crate::support::{self, run_all};

#[test]
fn a_rewriter_reports_rules_in_order_and_switches_them_off() {
    let rewriter =
        Rewriter::new(&["CREATE TABLE t(a)", "CREATE VIEW v AS SELECT a FROM t"]).unwrap();
    let sql = r#"SELECT "b" FROM v"#;
    rewriter.rewrite(sql).unwrap();
    assert!(
        rewriter.take_fired_rules().is_empty(),
        "nothing is recorded by default"
    );

    rewriter.trace_rules(&[]).unwrap();
    rewriter.rewrite(sql).unwrap();
    let all = [
        "expand_views",
        "double_quoted_strings",
        "qualify_names",
        "flatten_subqueries",
        "optimizer",
    ];
    assert_eq!(rewriter.take_fired_rules(), all);

    rewriter.trace_rules(&["flatten_subqueries"]).unwrap();
    let rewritten = rewriter.rewrite(sql).unwrap().unwrap();
    assert_eq!(rewritten, "SELECT 'b' FROM (SELECT a FROM t) AS v");
    assert_eq!(rewriter.take_fired_rules(), all[..2]);

    assert!(rewriter.trace_rules(&["no_such_rule"]).is_err());
}

/// Each trigger logs a number that is exact only with the rule `number_literals`.
#[test]
fn switches_reach_the_bodies_of_triggers() {
    const SCHEMA: &str = "CREATE TABLE t(a); CREATE TABLE log(x); \
        CREATE VIEW v AS SELECT a FROM t; CREATE TEMP VIEW w AS SELECT a FROM t";
    const BODY: &str = "BEGIN INSERT INTO log VALUES (1e-300); END";
    for (trigger, target) in [
        ("TRIGGER g AFTER INSERT ON t", "t"),
        ("TRIGGER g INSTEAD OF INSERT ON v", "v"),
        ("TEMP TRIGGER g AFTER INSERT ON t", "t"),
        ("TEMP TRIGGER g INSTEAD OF INSERT ON w", "w"),
    ] {
        let create = format!("CREATE {trigger} {BODY}");
        let fire = format!("DELETE FROM log; INSERT INTO {target} VALUES (1); SELECT x FROM log");
        let (_directory, _database, mut session) = support::open();
        let (results, is_ok) = run_all(&mut session, &format!("{SCHEMA}; {create}; {fire}"), false);
        assert!(is_ok, "{trigger}: {results}");
        let mut check = |disabled: &[&str], sql: &str| {
            session.trace_rules(disabled).unwrap();
            let (results, _) = run_all(&mut session, sql, false);
            let is_on = disabled.is_empty();
            let logged = if is_on {
                "(1e-300)"
            } else {
                "(9.999999999999999e-301)"
            };
            assert!(
                results.ends_with(logged),
                "{trigger}, {disabled:?}: {results}"
            );
            let has_fired = session.take_fired_rules().contains(&"number_literals");
            assert_eq!(has_fired, is_on, "{trigger}");
        };
        for sql in [&fire, &format!("DROP TRIGGER g; {create}; {fire}")] {
            check(&["number_literals"], sql);
            check(&[], sql);
        }
    }
}

#[test]
fn switches_do_not_reach_the_triggers_of_other_sessions() {
    let (_directory, database, mut traced) = support::open();
    traced.trace_rules(&["number_literals"]).unwrap();
    let schema = "CREATE TABLE t(a); CREATE TABLE log(x); \
        CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log VALUES (1e-300); END";
    assert!(run_all(&mut traced, schema, false).1);
    let fire = "DELETE FROM log; INSERT INTO t VALUES (1); SELECT x FROM log";
    let mut other = database.connect().unwrap();
    for _ in 0..2 {
        assert_eq!(
            run_all(&mut traced, fire, false).0,
            "ok; ok; (9.999999999999999e-301)"
        );
        assert_eq!(run_all(&mut other, fire, false).0, "ok; ok; (1e-300)");
    }
}

#[test]
fn rules_within_predicate_pushdown_are_switched_off_alone() {
    let rewriter = Rewriter::new(&[
        "CREATE TABLE t(id INTEGER PRIMARY KEY, a INTEGER)",
        "CREATE TABLE u(id INTEGER PRIMARY KEY, b INTEGER)",
    ])
    .unwrap();
    for (rule, sql, pushed, effect) in [
        (
            "push_down_limit",
            "SELECT id FROM (SELECT id FROM t UNION ALL SELECT id FROM u) WHERE id > 3 ORDER BY id LIMIT 2",
            "u.id > 3",
            "ORDER BY 1 LIMIT 2",
        ),
        (
            "subquery_to_lateral",
            "SELECT v.b FROM t AS x LEFT JOIN (SELECT t.id AS id, b FROM t JOIN u ON u.id = t.a) AS v ON v.id = x.a AND v.b > 3",
            "u.b > 3",
            "LATERAL",
        ),
    ] {
        for disabled in [&[][..], &[rule]] {
            rewriter.trace_rules(disabled).unwrap();
            let rewritten = rewriter.rewrite(sql).unwrap().unwrap();
            assert!(rewritten.contains(pushed), "{rewritten}");
            assert_eq!(
                rewritten.contains(effect),
                disabled.is_empty(),
                "{rewritten}"
            );
            let has_fired = rewriter.take_fired_rules().contains(&rule);
            assert_eq!(has_fired, disabled.is_empty(), "{rule}");
        }
    }
}
