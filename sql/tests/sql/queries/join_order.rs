//! The order and the indexes of joins, with and without statistics.

use ferrolite_sql::{Session, Step};

use crate::support::{open, run};

const SCHEMA: &str = "\
CREATE TABLE reader(id INTEGER PRIMARY KEY, town INT, name TEXT)
CREATE TABLE book(id INTEGER PRIMARY KEY, owner INT, added INT, state TEXT, gone INT, stars INT)
CREATE TABLE loan(book INT, reader INT, day INT)
CREATE TABLE note(book INT, reader INT, words TEXT, PRIMARY KEY(book, reader))
INSERT INTO reader SELECT value, value % 100, 'n' || value FROM generate_series(1, 300)
INSERT INTO book SELECT value, value % 300 + 1, value * 7 % 1000, iif(value % 200, 'kept', 'lost'), NULL, value FROM generate_series(1, 1000)
INSERT INTO loan SELECT value % 1000 + 1, value % 2 + 1, value FROM generate_series(1, 1000)
INSERT INTO note SELECT book, reader, 'w' FROM loan
CREATE INDEX reader_town ON reader(town)
CREATE INDEX book_owner ON book(owner, added)
CREATE INDEX book_added ON book(added)
CREATE INDEX book_state ON book(state)
CREATE INDEX book_gone ON book(gone)
CREATE INDEX loan_book ON loan(book)
CREATE INDEX note_reader ON note(reader)
CREATE INDEX reader_upper ON reader(upper(name))
CREATE INDEX reader_name ON reader(name COLLATE NOCASE)
CREATE INDEX book_best ON book(added) WHERE stars > 990
CREATE TABLE town(id INTEGER PRIMARY KEY, name TEXT)
INSERT INTO town SELECT value, 't' || value FROM generate_series(0, 99)";

/// A scan of `book` or `loan` needs more instructions than this.
const FEW: u64 = 1000;

/// Runs a statement and undoes it. Returns its sorted rows and the number of instructions.
fn measure(session: &mut Session, sql: &str) -> (Vec<String>, u64) {
    run(session, "BEGIN IMMEDIATE").unwrap();
    let mut statement = session.prepare(sql).unwrap().unwrap();
    let mut rows = Vec::new();
    while session.step(&mut statement).unwrap() == Step::Row {
        rows.push(format!("{:?}", statement.row().collect::<Vec<_>>()));
    }
    rows.sort();
    let instructions = statement.instructions();
    drop(statement);
    run(session, "ROLLBACK").unwrap();
    (rows, instructions)
}

/// Checks that each statement stays within a number of instructions, and has the same rows without the optimizer.
fn check(most: u64, statements: &[&str]) {
    check_after(&[SCHEMA, "ANALYZE"], most, statements);
}

/// The same after each of the given scripts.
fn check_after(setups: &[&str], most: u64, statements: &[&str]) {
    let (_directory, _database, mut session) = open();
    for setup in setups {
        for sql in setup.lines() {
            run(&mut session, sql).unwrap();
        }
        for sql in statements {
            run(&mut session, "PRAGMA ferrolite_optimizer = OFF").unwrap();
            let (wanted, _) = measure(&mut session, sql);
            run(&mut session, "PRAGMA ferrolite_optimizer = ON").unwrap();
            let (rows, instructions) = measure(&mut session, sql);
            assert!(!rows.is_empty(), "{sql}");
            assert_eq!(rows, wanted, "{sql}");
            assert!(instructions <= most, "{instructions} instructions: {sql}");
        }
    }
}

#[test]
fn a_join_starts_with_the_index_that_filters() {
    check(
        FEW,
        &[
            "SELECT b.id, r.name FROM book b JOIN reader r ON r.id = b.owner WHERE b.added > 990",
            "SELECT b.id, name FROM book b LEFT JOIN reader r ON r.id = owner WHERE 9 >= added",
            "SELECT day FROM loan, reader, book
                WHERE book.id = book AND reader.id = reader AND added BETWEEN 5 AND 9",
            "SELECT b.id FROM reader r JOIN book b ON r.id = b.owner WHERE gone IS NULL AND town = 7",
            "SELECT b.id FROM book b LEFT JOIN reader r ON r.id = b.owner WHERE r.town IN (7, 8)",
            "SELECT words FROM book b JOIN loan l ON l.book = b.id JOIN note USING (book, reader) WHERE owner = 3",
            "SELECT (SELECT count(day) FROM loan JOIN book b ON b.id = book JOIN reader r ON r.id = owner WHERE added < 9)",
        ],
    );
}

/// The engine takes each column of a primary key for unique, and would search `note` by `reader`, which has two values.
#[test]
fn the_more_selective_index_is_searched() {
    check(
        50 * FEW,
        &["SELECT count(words) FROM loan JOIN note USING (book, reader)"],
    );
}

#[test]
fn a_join_without_an_index_is_not_quadratic() {
    check(
        10 * FEW,
        &["SELECT b.id FROM book b JOIN loan l ON l.day = b.stars WHERE b.added BETWEEN 1 AND 50"],
    );
}

#[test]
fn a_join_starts_with_any_kind_of_index() {
    let join =
        "SELECT day FROM loan JOIN book b ON b.id = book JOIN reader r ON r.id = owner WHERE";
    for filter in [
        "upper(name) = 'N7'",
        "upper(r.name) IN ('N7', 'N8')",
        "name = 'N7' COLLATE NOCASE",
        "town = 7 OR r.id = 9",
        "stars > 990 AND added > 900",
    ] {
        check(FEW, &[&format!("{join} {filter}")]);
    }
}

#[test]
fn every_kind_of_source_is_ordered() {
    check(
        FEW,
        &[
            "WITH few AS MATERIALIZED (SELECT id FROM reader WHERE town = 7)
                SELECT day FROM loan JOIN book b ON b.id = book JOIN few ON few.id = owner",
            "SELECT b.id, value FROM book b JOIN reader r ON r.id = owner, json_each(r.town) WHERE town = 7 AND added > 5",
            "SELECT b.id FROM book b, json_each('[5, 7]') j WHERE owner = j.value AND state = 'kept'",
            "SELECT day FROM loan JOIN (book b JOIN reader r ON r.id = owner) ON b.id = book AND town = 7",
            "SELECT b.id, name FROM book b RIGHT JOIN reader r ON r.id = owner AND stars > 500 WHERE town = 7",
            "SELECT b.id, name FROM book b FULL JOIN reader r ON r.id = owner AND stars > 5 WHERE b.id < 9",
            "SELECT b.id FROM book b LEFT JOIN reader r ON r.id = owner WHERE town = 7 OR upper(name) = 'N9'",
            "SELECT day FROM loan JOIN book b ON b.id = book AND 1
                WHERE (owner = 3 AND day > 5) OR (owner = 4 AND day < 900)",
        ],
    );
}

#[test]
fn a_correlated_subquery_searches_by_the_enclosing_row() {
    check(
        FEW,
        &[
            "SELECT (SELECT sum(stars) FROM book WHERE state = 'kept' AND owner = r.id) FROM reader r WHERE town = 7",
            "UPDATE reader SET name = (SELECT sum(day) FROM loan JOIN book b ON b.id = book
                WHERE owner = reader.id AND state = 'kept') WHERE town = 7 RETURNING name",
            "DELETE FROM reader AS r WHERE town = 7 AND EXISTS (SELECT 1 FROM loan JOIN book b ON b.id = book
                WHERE state = 'kept' AND owner = r.id AND day > 900) RETURNING name",
        ],
    );
}

#[test]
fn a_foreign_key_is_preferred_to_a_status() {
    check(
        FEW,
        &[
            "SELECT stars FROM book WHERE owner = 7 AND state = 'kept'",
            "UPDATE book SET stars = 0 WHERE state = 'kept' AND 7 = owner RETURNING id",
        ],
    );
}

#[test]
fn small_tables_are_searched_after_analyze() {
    check_after(
        &[&format!("{SCHEMA}\nANALYZE")],
        FEW / 4,
        &[
            "SELECT t.name FROM book b JOIN reader r ON r.id = owner JOIN town t ON t.id = town WHERE b.id IN (5, 6)",
            "SELECT stars FROM book WHERE id IN (SELECT id FROM reader ORDER BY town LIMIT 1 + 2)",
            "DELETE FROM loan WHERE book IN (SELECT id FROM book WHERE added < 4) RETURNING day",
            "SELECT name FROM town WHERE id IN (SELECT owner % 100 FROM book WHERE added < 4)",
            "SELECT stars FROM book WHERE owner IN (7, 8) AND state = 'kept'",
        ],
    );
}

#[test]
fn an_unindexed_table_is_not_read_without_a_row_to_match() {
    check(
        FEW / 4,
        &[
            "SELECT count(*) FROM loan JOIN reader r ON day = r.name WHERE town = 777",
            "SELECT count(*) FROM loan JOIN book b ON day = stars JOIN reader r ON r.id = owner WHERE town = 777",
        ],
    );
}

#[test]
fn update_from_uses_indexes() {
    check(
        FEW,
        &[
            "UPDATE book SET stars = town FROM reader r WHERE r.id = owner AND added < 5 RETURNING id, stars",
            "UPDATE book AS b SET stars = day FROM loan JOIN reader r ON r.id = reader
                WHERE loan.book = b.id AND b.owner = 7 RETURNING id, stars",
            "UPDATE book SET stars = town FROM reader r WHERE r.id = owner AND book.id BETWEEN 5 AND 9 RETURNING id, stars",
            "UPDATE loan SET day = 0 FROM book b JOIN reader r ON r.id = owner
                WHERE b.id = book AND upper(name) = 'N7' RETURNING book",
        ],
    );
}

#[test]
fn a_join_in_a_trigger_starts_at_a_column_of_the_new_row() {
    let (_directory, _database, mut session) = open();
    let trigger = [
        "CREATE TABLE asked(owner INT)",
        "CREATE TABLE found(book INT)",
        "CREATE TRIGGER find AFTER INSERT ON asked BEGIN
            INSERT INTO found SELECT b.id FROM book b JOIN loan l ON l.book = b.id JOIN note USING (book, reader)
                WHERE b.owner = NEW.owner;
        END",
    ];
    for sql in SCHEMA.lines().chain(trigger) {
        run(&mut session, sql).unwrap();
    }
    let insert = "INSERT INTO asked VALUES (3)";
    let (_, instructions) = measure(&mut session, insert);
    assert!(instructions <= FEW, "{instructions} instructions");
    run(&mut session, insert).unwrap();
    let found = run(&mut session, "SELECT book FROM found ORDER BY 1");
    assert_eq!(found.unwrap(), "2 302 602 902");
}

/// The indexes of a permanent table are not named for a temporary one that hides it.
#[test]
fn a_hidden_table_keeps_its_own_indexes() {
    let (_directory, _database, mut session) = open();
    let hiding = [
        "CREATE TEMP TABLE book(id, owner, added)",
        "CREATE INDEX temp.other ON book(added)",
    ];
    for sql in SCHEMA.lines().chain(hiding) {
        run(&mut session, sql).unwrap();
    }
    for (book, count) in [("book", "0"), ("main.book", "9")] {
        let sql = format!(
            "SELECT count(*) FROM (SELECT 1 FROM {book} b JOIN reader r ON r.id = owner WHERE added > 990)"
        );
        assert_eq!(run(&mut session, &sql).unwrap(), count);
    }
}

/// The engine orders the key of an automatic index by column, and cannot search it if the first one belongs to a later table.
#[test]
fn an_automatic_index_omits_the_joins_with_later_tables() {
    let stock = "CREATE TABLE stock(town INT, stars INT, n INT)
INSERT INTO stock SELECT value % 100, value, value FROM generate_series(1, 1000)";
    check_after(
        &[&format!("{SCHEMA}\n{stock}"), "ANALYZE"],
        30 * FEW,
        &[
            "SELECT b.id, t.name, s.n FROM book b JOIN reader r ON r.id = b.owner JOIN stock s ON s.stars = b.stars \
           JOIN town t ON t.id = s.town WHERE b.id % 5 = 0 AND r.id % 2 = 0",
        ],
    );
}

#[test]
fn a_column_that_equals_one_letter_has_few_values() {
    check_after(
        &[&format!(
            "{SCHEMA}\nALTER TABLE reader ADD active TEXT DEFAULT 'Y'"
        )],
        FEW,
        &[
            "SELECT b.id FROM reader r JOIN town t ON t.id = r.town JOIN book b ON b.owner = r.id WHERE r.active = 'Y' AND t.name = 't7'",
        ],
    );
}

#[test]
fn a_session_uses_its_statistics_wherever_analyze_has_run() {
    for (table, analyze) in [
        ("job", "ANALYZE"),
        ("Job", "ANALYZE"),
        ("job", "BEGIN IMMEDIATE\nANALYZE"),
        ("job", "BEGIN IMMEDIATE\nANALYZE job\nCOMMIT"),
        (
            "Job",
            "SAVEPOINT s\nANALYZE\nCREATE TABLE later(a)\nRELEASE s",
        ),
    ] {
        let (_directory, _database, mut session) = open();
        let script = format!(
            "CREATE TABLE {table}(queue, state, worker)
            INSERT INTO job SELECT 1, iif(value % 1000, 'done', 'new'), value FROM generate_series(1, 5000)
            CREATE INDEX by_worker ON job(worker)
            CREATE INDEX new_jobs ON job(worker) WHERE state = 'new'
            CREATE INDEX by_queue ON job(queue)
            {analyze}"
        );
        for sql in script.lines() {
            run(&mut session, sql).unwrap();
        }
        for condition in ["worker = 7", "state = 'new'"] {
            let sql = format!("SELECT count(*) FROM job WHERE queue = 1 AND {condition}");
            let mut statement = session.prepare(&sql).unwrap().unwrap();
            while session.step(&mut statement).unwrap() == Step::Row {}
            assert!(statement.instructions() < FEW, "{sql} after {analyze}");
        }
    }
}
