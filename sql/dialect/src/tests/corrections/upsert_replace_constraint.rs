//! Tests of `upsert_replace_constraint`.

use crate::tests::check;

#[test]
fn only_a_constraint_that_replaces_needs_it() {
    check(
        &[
            "CREATE TABLE t(id INTEGER PRIMARY KEY, up UNIQUE ON CONFLICT REPLACE, a UNIQUE)",
            "CREATE TABLE u(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, a UNIQUE)",
        ],
        &[
            (
                "INSERT INTO t VALUES (1, 2, 3) ON CONFLICT (up) DO NOTHING",
                "INSERT OR ABORT INTO t VALUES (1, 2, 3) ON CONFLICT (up) DO NOTHING",
            ),
            (
                "INSERT INTO t VALUES (1, 2, 3) ON CONFLICT (a) DO NOTHING",
                "INSERT INTO t VALUES (1, 2, 3) ON CONFLICT (a) DO NOTHING ON CONFLICT DO UPDATE SET rowid = rowid",
            ),
            (
                "INSERT INTO u VALUES (1, 2) ON CONFLICT (id) DO NOTHING",
                "INSERT OR ABORT INTO u VALUES (1, 2) ON CONFLICT (id) DO NOTHING",
            ),
        ],
    );
}
