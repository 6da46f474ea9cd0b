#![allow(clippy::unwrap_used)]

use super::*;

fn relation(name: &str) -> Relation {
    let table = |columns: &[(&str, &str, bool)]| {
        let column = |&(name, type_name, is_nullable): &(&str, &str, bool)| {
            select::visible(name, Inferred::new(type_name, is_nullable))
        };
        Relation::Table(columns.iter().map(column).collect())
    };
    match name {
        "author" => table(&[("id", "INTEGER", false), ("name", "TEXT", false)]),
        "book" => table(&[
            ("id", "INTEGER", false),
            ("author", "INT", true),
            ("price", "REAL", false),
        ]),
        "shelf" => Relation::View(
            "CREATE VIEW shelf(who, cost) AS SELECT name, price FROM author a LEFT JOIN book ON author = a.id".to_owned(),
        ),
        other => panic!("{other} was looked up"),
    }
}

/// The types, with a question mark if they are nullable.
fn described(sql: &str) -> String {
    let mut catalog = Catalog::new();
    loop {
        match describe(sql, &catalog) {
            Err(missing) => drop(catalog.insert(missing.clone(), relation(&missing.name))),
            Ok(columns) => {
                let shown = columns.into_iter().map(|it| {
                    it.type_name.unwrap_or_default() + if it.is_nullable { "?" } else { "" }
                });
                return shown.collect::<Vec<_>>().join(" ");
            }
        }
    }
}

#[test]
fn types_and_nulls_follow_the_query() {
    for (sql, expected) in [
        ("SELECT * FROM BOOK", "INTEGER INT? REAL"),
        ("SELECT * FROM shelf", "TEXT REAL?"),
        (
            "SELECT * FROM author JOIN book USING (id)",
            "INTEGER TEXT INT? REAL",
        ),
        (
            "SELECT * FROM author NATURAL LEFT JOIN book",
            "INTEGER TEXT INT? REAL?",
        ),
        (
            "SELECT name, price FROM author RIGHT JOIN book",
            "TEXT? REAL",
        ),
        (
            "SELECT name, b.rowid FROM author FULL JOIN book b",
            "TEXT? INTEGER?",
        ),
        (
            "SELECT name, price FROM author LEFT JOIN (book JOIN shelf)",
            "TEXT REAL?",
        ),
        (
            "SELECT id, sum(price), count(*) FROM book",
            "INTEGER? REAL? INTEGER",
        ),
        (
            "SELECT id, max(price), sum(id) FILTER (WHERE 0) FROM book GROUP BY 1",
            "INTEGER REAL INTEGER?",
        ),
        (
            "SELECT id, CASE WHEN count(*) THEN 1 ELSE 2.5 END FROM book",
            "INTEGER? REAL",
        ),
        (
            "SELECT id, sum(id) OVER (ROWS 1 PRECEDING EXCLUDE CURRENT ROW) FROM book",
            "INTEGER INTEGER?",
        ),
        (
            "SELECT id / 2, id / id, id + ?, -price, id || 1 FROM book",
            "INTEGER INTEGER? INTEGER? REAL TEXT",
        ),
        (
            "SELECT coalesce(author, 0), author IS 1, id IN (SELECT author FROM book) FROM book",
            "INT INTEGER INTEGER?",
        ),
        (
            "SELECT (SELECT name FROM author), (SELECT count(*) FROM author), (SELECT price) FROM book",
            "TEXT? INTEGER REAL",
        ),
        (
            "SELECT (SELECT count(*) FROM book HAVING 0), (SELECT 1 LIMIT 0)",
            "INTEGER? INTEGER?",
        ),
        ("SELECT 1, NULL UNION SELECT 0.5, 'a'", "REAL TEXT?"),
        (
            "WITH RECURSIVE r(a, b, c) AS (VALUES (1, 1, 1) UNION SELECT b, c, NULL FROM r) SELECT a FROM r",
            "INTEGER?",
        ),
        (
            "WITH book AS (SELECT 'x' AS id) SELECT b.id, m.id FROM book b, main.book m",
            "TEXT INTEGER",
        ),
        (
            "UPDATE book SET price = 1 RETURNING id, author, mystery(id)",
            "INTEGER INT? ?",
        ),
        (
            "SELECT coalesce(mystery(id), 0), id + mystery(id), coalesce(?, 0), NULL, lag(id, 1, 0.5) OVER () FROM book",
            " ? INTEGER ? REAL?",
        ),
        ("DELETE FROM book", ""),
    ] {
        assert_eq!(described(sql), expected, "{sql}");
    }
}
