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
CREATE INDEX note_reader ON note(reader)";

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
    let (_directory, _database, mut session) = open();
    for setup in [SCHEMA, "ANALYZE"] {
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
fn update_from_uses_indexes() {
    check(
        FEW,
        &[
            "UPDATE book SET stars = town FROM reader r WHERE r.id = owner AND added < 5 RETURNING id, stars",
            "UPDATE book AS b SET stars = day FROM loan JOIN reader r ON r.id = reader
                WHERE loan.book = b.id AND b.owner = 7 RETURNING id, stars",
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
