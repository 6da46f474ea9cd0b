//! The guarantees of the stage: a broken or incomplete edit never reaches the engine.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, programs};
use ferrolite_sql_corrections::rules as corrections;
use ferrolite_sql_corrections::rules::Corrections;
use ferrolite_sql_runtime::rule::{self, RuleKind};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::stage::compiled::Compiled;
use ferrolite_sql_syntax::stage::program_features::ProgramFeatures;
use limbo_core::LimboError;

use crate::tests::database;

type Rule = rule::Rule<Compiled<'static, Corrections>>;

/// Runs one rule. With `is_displaced`, each instruction is first moved away from its neighbors, which does not change
/// the program's meaning. Returns whether the rule has changed the program.
fn apply(rule: &Rule, schema: &str, sql: &str, is_displaced: bool) -> Result<bool> {
    let connection = database(&["PRAGMA foreign_keys = ON", schema]);
    let statement = programs::with_program(connection.prepare(sql)?, |mut shared| {
        let program = Arc::make_mut(&mut shared);
        for address in (0..programs::len(program)).filter(|_| is_displaced) {
            // The meaning of these depends on their addresses.
            let instruction = programs::at(program, address);
            if !matches!(
                instruction,
                Some(
                    Insn::Init { .. }
                        | Insn::Goto { .. }
                        | Insn::Once { .. }
                        | Insn::ResetOnce { .. }
                )
            ) {
                programs::insert_before(program, address, [Insn::Noop])?;
            }
        }
        Ok(shared)
    })?;
    let listing = |statement: &limbo_core::Statement| {
        format!(
            "{:?}",
            programs::instructions(statement.get_program()).collect::<Vec<_>>()
        )
    };
    let before = listing(&statement);
    let edited = programs::with_program(statement, |program| {
        let info = Corrections::default();
        let mut compiled =
            Compiled::new(program, ProgramFeatures::UNKNOWN, &connection, None).with_info(&info);
        compiled.run(std::slice::from_ref(rule))?;
        Ok(compiled.into_program())
    })?;
    Ok(listing(&edited) != before)
}

const FAULTY: Rule = Rule {
    name: "faulty",
    kind: RuleKind::Workaround,
    applies: |_| true,
    apply: |_| Ok(()),
};

fn error_of(rule: &Rule) -> String {
    let result = apply(rule, "CREATE TABLE t(a)", "SELECT a FROM t", false);
    result.unwrap_err().to_string()
}

#[test]
fn the_verifier_names_the_rule() {
    let message = error_of(&Rule {
        kind: RuleKind::Optimization,
        apply: |it| {
            it.optimize(|program| programs::replace(program, 1, programs::goto(999)).map(drop))
        },
        ..FAULTY
    });
    assert!(message.contains("the rule faulty has broken"), "{message}");
}

#[test]
fn an_unrecognized_program_is_refused() {
    let message = error_of(&Rule {
        apply: |it| it.correct(|_| Ok(Recognition::Failed)),
        ..FAULTY
    });
    assert!(
        message.contains("the rule faulty does not recognize"),
        "{message}"
    );
}

#[test]
fn only_an_optimization_may_omit_its_recognition() {
    let message = error_of(&Rule {
        apply: |it| it.optimize(|_| Ok(())),
        ..FAULTY
    });
    assert!(
        message.contains("the rule faulty is not an optimization"),
        "{message}"
    );
}

const TABLES: &str = "CREATE TABLE a(k, s, o); CREATE TABLE b(k); CREATE TABLE log(x);";
const GENERATED: &str =
    "CREATE TABLE t(id INTEGER PRIMARY KEY, g AS (id * 10) UNIQUE, n REAL, h AS (n / 2));";

/// Rules that recognize a sequence of instructions, each with a schema and a statement that needs it.
#[rustfmt::skip]
const CASES: &[(&str, &[&str], &str)] = &[
    ("right_join_exits", &[], "SELECT b.k FROM a RIGHT JOIN b ON a.k < b.k LIMIT 5 OFFSET 1"),
    ("right_join_cursors", &["CREATE INDEX i ON a(k); CREATE INDEX j ON a(s);"],
        "SELECT 1 FROM log RIGHT JOIN b ON x = b.k WHERE (SELECT o FROM a WHERE a.k = b.k OR a.s = b.k)"),
    ("do_update_aborts", &["CREATE TABLE t(a UNIQUE, b UNIQUE);"],
        "INSERT OR ROLLBACK INTO t VALUES (1, 3) ON CONFLICT (a) DO UPDATE SET b = 2"),
    ("returning_generated_column", &[GENERATED], "DELETE FROM t RETURNING g, n"),
    ("generated_old_parent_key",
        &["CREATE TABLE p(g AS (n * 2), k TEXT PRIMARY KEY, n); CREATE TABLE c(k REFERENCES p ON UPDATE CASCADE);"],
        "UPDATE p SET k = 'new'"),
    ("generated_new_rowid", &[GENERATED, "CREATE TRIGGER r AFTER UPDATE ON t BEGIN INSERT INTO log VALUES (NEW.g); END;"],
        "UPDATE t SET id = 2"),
    ("generated_unassigned_rowid",
        &[GENERATED, "CREATE TRIGGER r BEFORE INSERT ON t BEGIN INSERT INTO log VALUES (NEW.g); END;"],
        "INSERT INTO t(n) VALUES (1)"),
    ("generated_upsert_affinity", &[GENERATED], "INSERT INTO t VALUES (1, 0) ON CONFLICT DO UPDATE SET n = 7"),
    ("deleted_child",
        &["CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p REFERENCES p DEFERRABLE INITIALLY DEFERRED);"],
        "DELETE FROM c"),
    ("action_order",
        &["CREATE TABLE p(id INTEGER PRIMARY KEY);",
            "CREATE TABLE c(a REFERENCES p ON DELETE SET NULL, b REFERENCES p ON DELETE CASCADE);"],
        "DELETE FROM p"),
    ("without_rowid_write_order", &["CREATE TABLE t(n CONSTRAINT \"without rowid\" PRIMARY KEY);"],
        "UPDATE t SET n = n - 1 WHERE (SELECT 1)"),
    ("deleted_own_row", &["CREATE TABLE t(id INTEGER PRIMARY KEY, k UNIQUE, up REFERENCES t ON DELETE CASCADE);"],
        "UPDATE OR REPLACE t SET k = 1 WHERE id = 2"),
    ("compound_limit_counter", &[],
        "SELECT k FROM b WHERE k IN (SELECT k FROM a WHERE s = b.k UNION SELECT 9 ORDER BY 1 LIMIT 0 + 1)"),
    ("in_subquery_nulls", &[], "SELECT (k, s) IN (SELECT 1, 3) FROM a"),
    ("recursive_cte_cursor", &[],
        "WITH RECURSIVE w(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM w WHERE i < 3) SELECT * FROM \
         (SELECT count(*) FROM w AS a WHERE (i, 1) IS NOT ( \
         (WITH r(x, y) AS (SELECT i, 2 FROM w WHERE i < a.i ORDER BY 2, 1 LIMIT 1) SELECT x FROM r), \
         (WITH s(x, y) AS (SELECT i, 2 FROM w WHERE i < a.i ORDER BY 2, 1 LIMIT 1) SELECT y FROM s)))"),
];

#[test]
fn no_rule_skips_an_unknown_layout() {
    let mut faults = Vec::new();
    for (name, schema, sql) in CASES {
        let rule = corrections::programs::ROUNDS
            .into_iter()
            .flatten()
            .find(|it| it.name == *name)
            .unwrap();
        let schema = TABLES.to_owned() + &schema.concat();
        let [usual, displaced] = [false, true].map(|it| apply(rule, &schema, sql, it));
        let is_refused = |error: &LimboError| error.to_string().contains("does not recognize");
        if !matches!(usual, Ok(true)) || !displaced.as_ref().map_or_else(is_refused, |it| *it) {
            faults.push(format!(
                "{name}: {usual:?}, and with an unknown layout {displaced:?}"
            ));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}
