//! A schema of the size that large applications have: many triggers, and views on views.

use crate::support::{open, run};

const TRIGGERS: usize = 150;
const VIEWS: usize = 30;
const ROWS: usize = 2_000;

/// The cost of a statement does not grow with the schema, and a view on top of thirty others finds one row without a
/// scan.
#[test]
fn many_triggers_and_views_on_views() {
    let (_directory, _database, mut session) = open();
    let mut say = |sql: &str| run(&mut session, sql).unwrap();
    say("CREATE TABLE seen(what TEXT, id INTEGER)");
    for table in 0..TRIGGERS / 3 {
        say(&format!(
            "CREATE TABLE t{table}(id INTEGER PRIMARY KEY, name TEXT, size INT)"
        ));
        for event in ["INSERT", "UPDATE", "DELETE"] {
            let row = if event == "DELETE" { "OLD" } else { "NEW" };
            say(&format!(
                "CREATE TRIGGER g{table}_{event} AFTER {event} ON t{table} WHEN {row}.size IS NULL OR {row}.size <> \"none\" \
                 BEGIN INSERT INTO seen VALUES (\"{event}\" || ' t{table}', {row}.id); END"
            ));
        }
    }
    say("CREATE VIEW v0 AS SELECT t0.id, t0.name, t1.size FROM t0 LEFT JOIN t1 ON t1.id = t0.id");
    for view in 1..VIEWS {
        let below = view - 1;
        say(&format!(
            "CREATE VIEW v{view} AS SELECT id, name, size FROM v{below} WHERE id <> -{view}"
        ));
    }
    say(&format!(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {ROWS}) INSERT INTO t0 SELECT i, 'n' || i, i FROM n"
    ));
    say("INSERT INTO t1 SELECT * FROM t0");
    say("UPDATE t1 SET size = 7 WHERE id = 5");
    assert_eq!(
        say("SELECT * FROM seen ORDER BY rowid DESC LIMIT 1"),
        "UPDATE t1|5"
    );

    let sql = format!("SELECT name, size FROM v{} WHERE id = 5", VIEWS - 1);
    let mut statement = session.prepare(&sql).unwrap().unwrap();
    while session.step(&mut statement).unwrap() == ferrolite_sql::Step::Row {}
    let instructions = statement.instructions();
    assert!(
        instructions < 1_000,
        "{instructions} instructions to find one row of {ROWS}"
    );
    assert_eq!(run(&mut session, &sql).unwrap(), "n5|7");
}
