//! Joins on rowids.

use crate::support::play;

/// ANALYZE does not change any result.
#[test]
fn joins_find_their_rows_after_analyze() {
    play(
        "CREATE TABLE a(k INTEGER PRIMARY KEY, b)
        CREATE TABLE c(k INTEGER PRIMARY KEY, d)
        INSERT INTO a SELECT value, value + 1000 FROM generate_series(1, 100)
        INSERT INTO c SELECT value, value + 2000 FROM generate_series(1, 100)
        ANALYZE
        SELECT count(*), sum(d) FROM a JOIN c ON c.rowid = a.rowid => 100|205050
        SELECT count(*), sum(d) FROM a, c WHERE a.rowid = c.oid => 100|205050
        SELECT count(*), sum(b) FROM a JOIN c ON c.rowid = a.b - 1000 => 100|105050
        SELECT sum((SELECT d FROM c WHERE c.rowid = a.rowid)) FROM a => 205050
        SELECT count(*) FROM a LEFT JOIN c USING (k) WHERE c.rowid = a.rowid AND a.b IS NOT NULL => 100
        UPDATE a SET b = d FROM c WHERE c.rowid = a.rowid
        SELECT sum(b) FROM a => 205050
        DELETE FROM a WHERE EXISTS (SELECT 1 FROM c WHERE c.rowid = a.rowid AND d > 2050)
        SELECT count(*) FROM a => 50",
    );
}
