//! The cost and the limits of queries on full-text and spatial tables. `tests/sql` compares their results with SQLite's.

use std::time::Duration;

use ferrolite_sql::{
    BorrowedThread, Error, Exceeded, Function, FunctionKind, Functions, Limits, OwnedValue, Session,
};

use crate::support::{open, play, run};

const ROWS: u64 = 2000;

/// Every row has the word `common`, and ten rows share each of the words `w0` to `w199`.
fn fill(session: &mut Session) {
    for sql in [
        "CREATE TABLE doc(id INTEGER PRIMARY KEY, body TEXT, parent INT)",
        "CREATE INDEX by_parent ON doc(parent)",
        &format!(
            "INSERT INTO doc SELECT value, 'common w' || (value % 200), value / 2 FROM generate_series(1, {ROWS})"
        ),
        "CREATE VIRTUAL TABLE f USING fts5(body, content=doc, content_rowid=id)",
        // Small leaves make `f_idx` large, so that a scan of it would show.
        "INSERT INTO f(f, rank) VALUES ('pgsz', 64)",
        "INSERT INTO f(f) VALUES ('rebuild')",
    ] {
        run(session, sql).unwrap();
    }
}

fn cost(session: &mut Session, sql: &str) -> u64 {
    assert_ne!(run(session, sql).unwrap(), "", "{sql}");
    session.last_instructions()
}

#[test]
fn selective_queries_scan_no_table() {
    let (_directory, _database, mut session) = open();
    fill(&mut session);
    run(
        &mut session,
        "CREATE VIRTUAL TABLE box USING rtree(id, x0, x1)",
    )
    .unwrap();
    run(
        &mut session,
        "INSERT INTO box SELECT id, id, id + 2 FROM doc",
    )
    .unwrap();
    let queries = "SELECT * FROM f WHERE rowid = 7
        SELECT * FROM f WHERE rowid IS 7
        SELECT min(rowid) FROM f
        SELECT * FROM doc WHERE id = (SELECT coalesce(max(rowid), 0) - 1 FROM f)
        SELECT * FROM f WHERE rowid BETWEEN 1000 AND 1003
        SELECT * FROM f WHERE rowid IN (1, 2000)
        SELECT * FROM f WHERE rowid IN (SELECT id FROM doc WHERE parent = 500)
        SELECT * FROM f WHERE f MATCH 'w7' OR f MATCH 'w99' OR rowid = 3
        SELECT * FROM f('common') ORDER BY rowid DESC LIMIT 3
        SELECT * FROM doc JOIN f ON f.rowid = id WHERE f MATCH 'w7' ORDER BY parent LIMIT 30
        SELECT * FROM doc JOIN f ON f.rowid = id WHERE f MATCH 'common' AND id = 7
        SELECT * FROM f JOIN doc ON f.rowid = id WHERE parent = 7
        SELECT * FROM doc AS c, doc AS p, f('common') WHERE c.parent = p.id AND p.id = f.rowid ORDER BY f.rowid LIMIT 3
        SELECT * FROM doc WHERE id IN (SELECT rowid FROM f('w7'))
        UPDATE doc SET body = f.body FROM f WHERE f.rowid = id AND f MATCH 'w7' RETURNING id
        SELECT * FROM doc JOIN box USING (id) WHERE x0 <= 900 AND x1 >= 895
        SELECT * FROM box, doc WHERE doc.id BETWEEN x0 AND x1 AND parent = 7
        SELECT * FROM box AS a, box AS b WHERE a.x1 >= b.x0 AND a.x0 <= b.x1 AND b.id = 7";
    for optimizer in ["ON", "OFF"] {
        run(
            &mut session,
            &format!("PRAGMA ferrolite_optimizer = {optimizer}"),
        )
        .unwrap();
        let costs = queries.lines().map(|sql| (cost(&mut session, sql), sql));
        let slow: Vec<_> = costs.filter(|it| it.0 > 2 * ROWS).collect();
        assert_eq!(slow, [], "optimizer {optimizer}");
    }

    let ranking = cost(
        &mut session,
        "SELECT rowid FROM f('common') ORDER BY rank LIMIT 3",
    );
    let snippets = "SELECT id, snippet(f, 0, '[', ']', '', 5) FROM doc JOIN f ON f.rowid = id WHERE f MATCH 'common' ORDER BY rank LIMIT 3";
    assert!(cost(&mut session, snippets) < ranking + ROWS);
}

#[test]
fn extreme_rowids_respect_the_rest_of_the_query() {
    for module in ["fts4", "fts5"] {
        play(&format!(
            "CREATE VIRTUAL TABLE f USING {module}(a)
            SELECT max(rowid) FROM f => NULL
            INSERT INTO f VALUES ('z'), ('x'), ('x'), ('y')
            SELECT ifnull(MAX(rowid), 0) + 1 FROM f => 5
            SELECT min(rowid) FROM f WHERE f MATCH 'x' => 2
            SELECT max(rowid) FROM f WHERE f MATCH 'x' OR f MATCH 'y' => 4
            SELECT max(rowid) FROM f WHERE rowid IN (1, 3, 9) => 3
            SELECT max(rowid) FROM f WHERE a = 'x' => 3
            SELECT max(rowid) FILTER (WHERE a = 'x') FROM f => 3
            SELECT max(rowid) OVER () FROM f => 4 4 4 4
            SELECT max(rowid) + count(*) FROM f => 8
            SELECT max(rowid) FROM f HAVING count(*) = 4 => 4
            SELECT max(a) FROM f => z
            SELECT (SELECT max(rowid) FROM f WHERE rowid < o.rowid) FROM f AS o => NULL 1 2 3"
        ));
    }
}

/// Each of these queries does all its work inside one instruction.
#[test]
fn a_long_search_stops() {
    let (_directory, database, mut session) = open();
    fill(&mut session);
    for (sql, rows) in [
        ("SELECT count(*) FROM f('common + w*')", "2000"),
        ("SELECT rowid FROM f('common') ORDER BY rank LIMIT 1", "1"),
    ] {
        let mut session = database.connect().unwrap();
        run(&mut session, "BEGIN").unwrap();
        run(
            &mut session,
            "INSERT INTO f(rowid, body) VALUES (0, 'buffered')",
        )
        .unwrap();
        session.set_allowance(Some(1000));
        assert_eq!(run(&mut session, sql), Err(Error::AllowanceExceeded));
        assert!(session.last_instructions() < 3000);
        session.set_allowance(None);

        let limit = Duration::ZERO;
        let mut limits = Limits::default();
        limits.time = Some(limit);
        session.set_limits(limits);
        assert_eq!(run(&mut session, sql), Err(Exceeded::Time { limit }.into()));
        session.set_limits(Limits::default());

        session.interrupt_when(|| true);
        assert_eq!(run(&mut session, sql), Err(Error::Interrupted));
        session.interrupt_when(|| false);

        assert_eq!(run(&mut session, sql).unwrap(), rows);
        assert_eq!(
            run(&mut session, "SELECT rowid FROM f('buffered')").unwrap(),
            "0"
        );
        run(&mut session, "ROLLBACK").unwrap();
    }
}

#[test]
fn a_borrowed_thread_compiles_no_nested_statement() {
    let (_directory, database, mut session) = open();
    run(&mut session, "CREATE VIRTUAL TABLE f USING fts5(a)").unwrap();
    let reader = database.connect().unwrap();
    let mut statement = reader.prepare("SELECT * FROM f('a')").unwrap().unwrap();
    let _borrowed = BorrowedThread::enter();
    assert_eq!(reader.step(&mut statement), Err(Error::AllowanceExceeded));
}

/// SQLite refuses these queries.
#[test]
fn auxiliary_functions_work_in_groups_and_windows() {
    play(
        "CREATE VIRTUAL TABLE f USING fts5(a, k UNINDEXED)
        INSERT INTO f VALUES ('x y', 2), ('y x', 1), ('x x', 2)
        SELECT k, min(highlight(f, 0, '<', '>')) FROM f('x') GROUP BY k => 1|y <x> 2|<x> <x>
        SELECT k, min(highlight(f, 0, k, k)) FROM f('x') GROUP BY k => 1|y 1x1 2|2x2 2x2
        SELECT highlight(f, 0, '<', '>'), count(*) OVER () FROM f('y') => x <y>|2 <y> x|2
        SELECT rowid, rank() OVER (ORDER BY bm25(f)) FROM f('x') ORDER BY 1 => 1|2 2|2 3|1",
    );
}

#[test]
fn application_functions_coexist_with_a_table() {
    let own = Function::scalar("highlight", 1..=1, FunctionKind::Deterministic, |_| {
        Ok(OwnedValue::Text("own".to_owned()))
    });
    let (_directory, _database, mut session) = Functions::new(vec![own]).unwrap().provide(open);
    for sql in [
        "CREATE VIEW v AS SELECT 1 AS id, highlight(1) AS a",
        "CREATE VIRTUAL TABLE f USING fts5(a, content=v, content_rowid=id)",
        "INSERT INTO f(f) VALUES ('rebuild')",
    ] {
        run(&mut session, sql).unwrap();
    }
    let both = "SELECT highlight(a), highlight(f, 0, '<', '>') FROM f('own')";
    assert_eq!(run(&mut session, both).unwrap(), "own|<own>");
    // The view calls a function that may block.
    session.set_allowance(Some(u64::MAX));
    assert_eq!(
        run(&mut session, "SELECT a FROM f"),
        Err(Error::AllowanceExceeded)
    );
}

/// Recent versions of SQLite refuse any virtual table as content.
#[test]
fn content_may_be_another_virtual_table_but_not_the_same() {
    play(
        "CREATE VIRTUAL TABLE f USING fts5(a)
        INSERT INTO f VALUES ('x'), ('y')
        CREATE VIRTUAL TABLE g USING fts5(a, content=f)
        INSERT INTO g(g) VALUES ('rebuild')
        SELECT rowid, a FROM g('y') => 2|y
        DROP TABLE f
        CREATE VIEW f AS SELECT rowid, a FROM g
        SELECT a FROM g('y') => !recursively defined fts5 content table
        SELECT rowid FROM g('y') => 2",
    );
}

#[test]
fn forged_requests_are_rejected() {
    play(
        "CREATE VIRTUAL TABLE box USING rtree(id, x0, x1)
        INSERT INTO box VALUES (1, 2, 3)
        SELECT * FROM box WHERE ferrolite_request = 'x' => !unable to use
        SELECT * FROM box(ferrolite_arguments('=', 99, 1)) => !unable to use
        SELECT * FROM box(ferrolite_arguments('like', 1, 1)) => !unable to use
        SELECT * FROM box(ferrolite_arguments('by rank')) => !unable to use
        SELECT * FROM box(ferrolite_arguments('in')) => !unable to use
        SELECT ferrolite_call_at(ferrolite_arguments('main', 'box', NULL, 1), 'bm25') => !unable to use
        SELECT ferrolite_call_at(ferrolite_position, 'bm25') FROM box => !unable to use
        SELECT ferrolite_rtreecheck('main', 'box', 0) => !unable to use",
    );
}
