//! Fuzz target for the SQL rewriter, which transforms statements before the engine compiles them.

use ferrolite_sql::Rewriter;

use crate::Target;

/// The targets of this layer.
pub const TARGETS: &[(&str, Target)] = &[("sql_rewriter", sql_rewriter)];

/// Schemas with everything that the rewrites depend on: nested views, WITHOUT ROWID tables, collations, indexes and
/// triggers.
const SCHEMAS: [&[&str]; 3] = [
    &["CREATE TABLE t(a, b)"],
    &[
        "CREATE TABLE t(id INTEGER PRIMARY KEY, a INT, b TEXT COLLATE NOCASE, c BLOB)",
        "CREATE TABLE u(a TEXT, t_id REFERENCES t(id), c DATETIME, PRIMARY KEY(a, t_id)) WITHOUT ROWID",
        "CREATE INDEX u_t ON u(t_id)",
        "CREATE VIEW v AS SELECT t.id, t.a + 1 AS n, u.c FROM t LEFT JOIN u ON u.t_id = t.id",
        "CREATE VIEW w(a, b) AS SELECT n, \"text\" FROM v WHERE n > 1 UNION ALL SELECT a, b FROM t",
    ],
    &[
        "CREATE TABLE t(a UNIQUE, b AS (a || 'x'), c CHECK (json_valid(c) AND c ->> 'a' > 0))",
        "CREATE VIEW v AS SELECT max(a) AS m, b FROM t GROUP BY c",
        "CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN INSERT INTO t(a) VALUES (NEW.m); END",
    ],
];

/// The number of bytes by which a rewritten statement may exceed ten times its original length.
const GROWTH_BYTES: usize = 4 << 20;

thread_local! {
    static REWRITERS: Vec<Rewriter> = SCHEMAS
        .iter()
        .map(|schema| Rewriter::new(schema).unwrap_or_else(|e| panic!("{schema:?}: {e}")))
        .collect();
}

/// Rewrites the input as a statement. It is rejected, or the result is a valid statement too.
pub fn sql_rewriter(data: &[u8]) {
    let sql = String::from_utf8_lossy(data);
    REWRITERS.with(|rewriters| {
        for rewriter in rewriters {
            let Ok(Some(rewritten)) = rewriter.rewrite(&sql) else {
                continue;
            };
            assert!(
                rewritten.len() <= 10 * sql.len() + GROWTH_BYTES,
                "{} bytes became {}",
                sql.len(),
                rewritten.len()
            );
            if let Err(error) = rewriter.rewrite(&rewritten) {
                panic!("{sql}\nbecame\n{rewritten}\nof which is said: {error}");
            }
        }
    });
}
