//! Queries that stop early because an index provides their order, or a part of it.

use ferrolite_sql::{Session, Step, ValueRef};

use crate::support::{open, run};

/// A scan of `post` takes more than 6,000 instructions.
const SETUP: &str = "
    CREATE TABLE person(id INTEGER PRIMARY KEY, name TEXT COLLATE NOCASE, team INT, active INT)
    CREATE TABLE post(id INTEGER PRIMARY KEY, author INT, state TEXT, made INT, day INT, due INT, title TEXT)
    CREATE TABLE vote(post INT, voter INT, PRIMARY KEY(post, voter)) WITHOUT ROWID
    CREATE TABLE log(id INT)
    CREATE VIEW numbers AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000) SELECT i FROM n
    CREATE VIEW feed AS SELECT p.id, made, name FROM person AS a JOIN post AS p ON a.id = author WHERE active
    INSERT INTO person SELECT i, substr('aAbB', i % 4 + 1, 1) || (i / 2), i % 100, i % 5 > 0 FROM numbers WHERE i <= 400
    INSERT INTO post SELECT i, 1 + i * 7 % 400, 's' || (i % 3), i * 611 % 2003, i * 13 % 500, iif(i % 4, NULL, 5000 - i), 'T' || (i % 701) FROM numbers
    INSERT INTO vote SELECT 1 + i * 2 / 3, i FROM numbers
    CREATE INDEX person_name ON person(name)
    CREATE INDEX post_author ON post(author)
    CREATE INDEX post_state ON post(state, made)
    CREATE INDEX post_made ON post(made)
    CREATE INDEX post_day ON post(day DESC)
    CREATE INDEX post_due ON post(due)
    CREATE INDEX post_title ON post(lower(title))";

const MAX_INSTRUCTIONS: u64 = 1_000;

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|sql| !sql.is_empty())
}

fn run_all(session: &mut Session, script: &str) {
    for sql in lines(script) {
        run(session, sql).unwrap();
    }
}

/// Returns the rows and the instructions of a statement. Each parameter is 5.
fn measure(session: &mut Session, sql: &str) -> (Vec<String>, u64) {
    let mut statement = session.prepare(sql).unwrap().unwrap();
    if session.lacks_write_lock(&statement) {
        let lock = session.database().write_queue().try_take().unwrap();
        session.take_write_lock(lock);
    }
    let parameters = std::iter::repeat_n(ValueRef::Integer(5), sql.matches('?').count());
    statement.bind(parameters).unwrap();
    let mut rows = Vec::new();
    while session.step(&mut statement).unwrap() == Step::Row {
        rows.push(format!("{:?}", statement.row().collect::<Vec<_>>()));
    }
    let instructions = statement.instructions();
    drop(statement);
    session.settle(drop);
    (rows, instructions)
}

/// Each statement takes few instructions, and returns the same rows as without the optimizer.
pub(super) fn check(setup: &str, statements: &str) {
    let (_directory, _database, mut session) = open();
    run_all(&mut session, SETUP);
    run_all(&mut session, setup);
    for sql in lines(statements) {
        run(&mut session, "PRAGMA ferrolite_optimizer = OFF").unwrap();
        let (expected, _) = measure(&mut session, sql);
        run(&mut session, "PRAGMA ferrolite_optimizer = ON").unwrap();
        let (rows, instructions) = measure(&mut session, sql);
        assert!(!rows.is_empty(), "{sql}");
        assert_eq!(rows, expected, "{sql}");
        assert!(instructions <= MAX_INSTRUCTIONS, "{instructions}: {sql}");
    }
}

const JOINS: &str = "
    SELECT p.id, name FROM post p JOIN person a ON a.id = author WHERE active ORDER BY made DESC LIMIT 10
    SELECT * FROM person a, post p WHERE author = a.id AND made > ? ORDER BY made LIMIT ? OFFSET ?
    SELECT made AS m, name FROM post p LEFT JOIN person a ON a.id = author ORDER BY m, name LIMIT 10
    SELECT made, voter FROM vote JOIN person a JOIN post p ON p.id = post AND a.id = author ORDER BY 1 DESC, 2 LIMIT 10
    SELECT DISTINCT p.id, made FROM vote JOIN post p ON p.id = post ORDER BY made DESC LIMIT 10
    SELECT p.id FROM post p JOIN person a ON a.id = author ORDER BY name, p.id DESC LIMIT 10
    SELECT p.id FROM person a JOIN post p ON a.id = author WHERE state = 's1' AND active ORDER BY made LIMIT 10
    SELECT p.id, voter FROM post p LEFT JOIN vote ON post = p.id WHERE p.id < 900 ORDER BY p.id DESC, voter LIMIT 10
    SELECT p.id FROM (person a JOIN post p ON a.id = author) JOIN vote ON post = p.id WHERE active ORDER BY made, voter LIMIT 10
    SELECT (SELECT p.id FROM person a JOIN post p ON a.id = author WHERE active ORDER BY made DESC)
    SELECT p.id, voter FROM post p JOIN vote ON post = p.id ORDER BY p.id, p.id, voter DESC LIMIT 3
    SELECT * FROM feed ORDER BY made DESC LIMIT 10
    SELECT count(*) FROM (SELECT title, name FROM post JOIN person a ON a.id = author WHERE active LIMIT 10)
    SELECT p.id FROM post p JOIN person a ON a.id = author WHERE a.id = 7 ORDER BY made LIMIT 10
    UPDATE post SET day = day WHERE id IN (SELECT p.id FROM person a JOIN post p ON a.id = author WHERE active ORDER BY made LIMIT 3) RETURNING 1
    INSERT INTO log SELECT id FROM feed ORDER BY made LIMIT 5 RETURNING id";

#[test]
fn a_join_starts_with_the_index_that_provides_the_order() {
    check("", JOINS);
}

#[test]
fn statistics_show_which_filters_are_weak() {
    let weak = "SELECT id FROM post WHERE state = 's1' ORDER BY day DESC, id LIMIT 10";
    check("ANALYZE", &format!("{JOINS}\n{weak}"));
}

#[test]
fn a_partial_order_ends_the_scan() {
    check(
        "",
        "SELECT id FROM post ORDER BY author, made LIMIT 10
        SELECT id FROM post ORDER BY author DESC, id LIMIT ? OFFSET 7
        SELECT id FROM post WHERE day BETWEEN 20 AND 400 ORDER BY day, made LIMIT 10
        SELECT id FROM post WHERE day < 400 ORDER BY day DESC, made LIMIT 10
        SELECT id FROM post ORDER BY lower(title) DESC, made LIMIT 10
        SELECT id FROM person ORDER BY name DESC, team LIMIT 10
        SELECT * FROM vote ORDER BY post DESC, voter LIMIT 10
        SELECT id FROM post WHERE state IN ('s0', 's2') ORDER BY made DESC LIMIT 10
        SELECT id FROM post WHERE state IN ('s0', 's2') ORDER BY state DESC, made LIMIT 10
        SELECT (SELECT id FROM post WHERE author > a.id ORDER BY author, made DESC LIMIT 1) FROM person a WHERE id < 4",
    );
}

/// Each value of the outer loop has many rows in the inner loop.
#[test]
fn an_inner_loop_ends_at_the_bound() {
    check(
        "CREATE TABLE state(name TEXT PRIMARY KEY, label TEXT UNIQUE)
        INSERT INTO state VALUES ('s0', 'open'), ('s1', 'done'), ('s2', 'late')
        CREATE INDEX post_author_made ON post(author, made)",
        "SELECT id FROM post JOIN state ON state = name ORDER BY label, made DESC LIMIT 10
        SELECT id FROM post WHERE author IN (SELECT id FROM person WHERE id < 31) ORDER BY made LIMIT 1",
    );
}

#[test]
fn nulls_may_sort_at_either_end() {
    check(
        "",
        "SELECT id FROM post ORDER BY due NULLS LAST LIMIT 10
        SELECT id FROM post ORDER BY due DESC NULLS FIRST, id DESC LIMIT 10
        SELECT id FROM post ORDER BY made DESC NULLS FIRST LIMIT 10
        SELECT id FROM post ORDER BY day NULLS LAST, made LIMIT 10
        SELECT id FROM post WHERE state = 's1' ORDER BY made NULLS LAST LIMIT 10",
    );
}

#[test]
fn groups_and_distinct_rows_are_read_in_order() {
    check(
        "",
        "SELECT a.id, count(*) FROM post JOIN person a ON a.id = author GROUP BY a.id, name ORDER BY a.id DESC LIMIT 5
        SELECT title, name, count(voter) FROM post p JOIN person a ON a.id = author LEFT JOIN vote ON post = p.id GROUP BY p.id, name ORDER BY made DESC LIMIT 5
        SELECT DISTINCT state FROM post
        SELECT DISTINCT state FROM post WHERE state < 's2' ORDER BY state DESC
        SELECT count(DISTINCT state) FROM post",
    );
}

/// The index that a trigger's query is bound to may be dropped.
#[test]
fn a_trigger_follows_the_schema() {
    let (_directory, _database, mut session) = open();
    run_all(&mut session, SETUP);
    run_all(
        &mut session,
        "CREATE TABLE event(day INT)
        CREATE TRIGGER logs AFTER INSERT ON event BEGIN INSERT INTO log SELECT p.id FROM person a JOIN post p ON a.id = author WHERE active AND day > new.day ORDER BY day, made LIMIT 3; END",
    );
    let (_, instructions) = measure(&mut session, "INSERT INTO event VALUES (5)");
    assert!(instructions <= MAX_INSTRUCTIONS, "{instructions}");
    let logged = run(&mut session, "SELECT id FROM log").unwrap();
    run_all(
        &mut session,
        "DELETE FROM log
        DROP INDEX post_day
        INSERT INTO event VALUES (5)",
    );
    assert_eq!(run(&mut session, "SELECT id FROM log").unwrap(), logged);
}

#[test]
fn rows_that_arrive_in_order_are_not_sorted() {
    check(
        "CREATE INDEX post_author_made ON post(author, made)",
        "SELECT id, title FROM post ORDER BY made NULLS LAST LIMIT ? OFFSET 70
        SELECT id FROM post ORDER BY due DESC NULLS FIRST, id DESC LIMIT 5 OFFSET 70
        SELECT a.id, p.id FROM person AS a LEFT JOIN post AS p ON author = a.id ORDER BY a.id DESC, made LIMIT 5 OFFSET 40
        SELECT a.id, p.id FROM post AS p JOIN person AS a ON author = a.id ORDER BY a.id, made DESC LIMIT 5 OFFSET 40",
    );
}

#[test]
fn skipped_rows_run_no_subquery() {
    check(
        "",
        "SELECT id, (SELECT sum(day) FROM post WHERE author = p.author) FROM post AS p ORDER BY made LIMIT 2 OFFSET 100
        SELECT id, (SELECT sum(day) FROM post WHERE author = p.author) FROM post AS p ORDER BY made NULLS LAST LIMIT 2 OFFSET 50",
    );
}

#[test]
fn redundant_keys_need_no_index() {
    check(
        "CREATE UNIQUE INDEX vote_voter ON vote(voter, post)",
        "SELECT id FROM person WHERE active = 1 ORDER BY active DESC, name, id LIMIT 5
        SELECT name, count(*) FROM person WHERE active = 1 GROUP BY active, name LIMIT 5
        SELECT id FROM person WHERE team IS ? ORDER BY team LIMIT 1
        SELECT name FROM person ORDER BY id DESC, team, name LIMIT 5 OFFSET 200",
    );
}
