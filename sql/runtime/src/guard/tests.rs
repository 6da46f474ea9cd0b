//! Tests of the statement guard.
#![allow(clippy::unwrap_used)]
use super::*;

/// These statements never reach the engine, however they are written.
#[test]
fn refuses_what_leaves_the_replicated_world() {
    for sql in [
        "  -- hi\n /* there */ vacuum into 'x'",
        "explain vacuum into 'x'",
        "EXPLAIN QUERY PLAN VACUUM INTO 'x'",
        "VACUUM main INTO 'x'",
        " ; /* one */ ; VACUUM INTO 'x'",
    ] {
        let error = inspect(sql).unwrap_err();
        assert_eq!(error.code(), code::AUTH, "{sql}");
        assert!(error.to_string().starts_with("not authorized"), "{sql}");
    }
}

/// The limits apply to nesting depth, not to length.
#[test]
fn too_deep() {
    let deep = |n: usize| {
        [
            (
                MAX_DEPTH,
                format!("SELECT {}1{}", "(".repeat(n), ")".repeat(n)),
            ),
            (MAX_DEPTH, format!("SELECT {}", "(".repeat(n))),
            (
                MAX_DEPTH,
                format!("SELECT {}1{}", "(1 OR ".repeat(n), ")".repeat(n)),
            ),
            (
                MAX_QUERIES,
                format!("SELECT * FROM {}x", "(SELECT * FROM ".repeat(n)),
            ),
            (MAX_QUERIES, format!("SELECT * FROM y, {}x", "(".repeat(n))),
            (MAX_QUERIES, format!("{}SELECT 1", "WITH a AS (".repeat(n))),
            (MAX_DEPTH, format!("SELECT {}1", "NOT ".repeat(n))),
            (MAX_DEPTH, format!("SELECT {}1", "- ".repeat(n))),
            (MAX_DEPTH, format!("SELECT 1{}", " || 1".repeat(n))),
            (
                MAX_DEPTH,
                format!("SELECT {}1", "CASE WHEN 1 THEN ".repeat(n)),
            ),
            (
                MAX_COMPOUND,
                format!("SELECT 1{}", " UNION SELECT 1".repeat(n)),
            ),
            (
                MAX_DEPTH,
                format!("SELECT 1{}", " COLLATE BINARY".repeat(n)),
            ),
            (MAX_DEPTH, format!("{}SELECT 1", "EXPLAIN ".repeat(n))),
            (
                MAX_DEPTH,
                format!(
                    "CREATE TRIGGER t AFTER INSERT ON x BEGIN SELECT 1; SELECT {}1; END",
                    "~".repeat(n)
                ),
            ),
        ]
    };
    for limit in [MAX_QUERIES, MAX_COMPOUND, MAX_DEPTH] {
        for (_, sql) in deep(limit + 1).iter().filter(|(its, _)| *its == limit) {
            assert!(inspect(sql).is_err(), "{}", &sql[..60]);
        }
        for (_, sql) in deep(limit / 2 - 8).iter().filter(|(its, _)| *its == limit) {
            assert!(inspect(sql).is_ok(), "{}", &sql[..60]);
        }
    }
    let long = format!(
        "INSERT INTO t VALUES {}(1, -2, (3 + 4) * 5)",
        "(1, -2, (3 + 4) * 5), ".repeat(20_000)
    );
    assert!(inspect(&long).is_ok());
    let conditions = " OR (a = 1 AND b = 2 AND c + 1 = 3)".repeat(900);
    let sql = format!("SELECT * FROM t WHERE a = 0{conditions}");
    assert!(inspect(&sql).is_ok(), "each condition begins anew");
    let parameters = " OR a = ?".repeat(998);
    let sql = format!("SELECT a + 1 FROM t JOIN u WHERE a = ?{parameters}");
    assert!(inspect(&sql).is_ok(), "SQLite takes just as many");
    assert!(
        inspect(&format!("SELECT '('{}", ", '('".repeat(2000))).is_ok(),
        "a text is not nested"
    );
}

fn kind(sql: &str) -> Kind {
    inspect(sql).unwrap().kind
}

/// Reading a fixed setting and all ordinary statements are allowed.
#[test]
fn allows_the_rest() {
    for sql in [
        "",
        "-- nothing",
        "/* unterminated",
        "'",
        ";",
        "CREATE TABLE t(a)",
    ] {
        assert_eq!(kind(sql), Kind::Other, "{sql}");
    }
    assert_eq!(kind("PRAGMA journal_mode"), Kind::Pragma);
    assert_eq!(kind("begin immediate"), Kind::BeginWrite);
    assert_eq!(kind("BEGIN  EXCLUSIVE TRANSACTION;"), Kind::BeginWrite);
    assert_eq!(kind("begin"), Kind::Begin);
    assert_eq!(kind("ROLLBACK TO x"), Kind::Control);
    assert_eq!(kind("INSERT INTO attach VALUES (1)"), Kind::Insert);
    assert_eq!(kind("replace into t values (1)"), Kind::Insert);
    assert_eq!(kind("DELETE FROM t"), Kind::Change);
    assert_eq!(kind("SELECT 'attach'"), Kind::Query);
    assert_eq!(kind("/* all */ VACUUM"), Kind::Vacuum);
    assert_eq!(kind("EXPLAIN VACUUM"), Kind::Query);
}

/// Anything that makes a statement depend on its session is found in any position and spelling.
#[test]
fn marks() {
    let marks = |sql: &str| inspect(sql).unwrap().marks;
    assert_eq!(marks("INSERT INTO t VALUES (1, 'a')"), Marks::default());
    for sql in [
        "SELECT last_insert_rowid()",
        "INSERT INTO t VALUES (1 + \"Changes\" ())",
        "CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; SELECT [total_changes](); END",
    ] {
        assert!(marks(sql).observes, "{sql}");
    }
    assert!(marks("INSERT INTO t VALUES (1) RETURNING a").returning);
    assert!(marks("INSERT INTO t VALUES (1) on /* */ Conflict DO NOTHING").conflict);
    assert!(marks("INSERT OR ROLLBACK INTO t VALUES (1)").rollback);
    assert!(marks("INSERT INTO temp.t VALUES (1)").temporary);
    assert!(marks("CREATE TEMPORARY TABLE t(a)").temporary);
}

/// A commit is recognized regardless of the surrounding text.
#[test]
fn commits() {
    for (sql, end) in [
        ("COMMIT", 6),
        (" /* ; */ end transaction ; SELECT 1", 26),
        ("commit;", 7),
    ] {
        assert_eq!(commit(sql), Some(end), "{sql}");
    }
    for sql in ["", "ROLLBACK", "'commit'", "RELEASE s", "BEGIN; COMMIT"] {
        assert_eq!(commit(sql), None, "{sql}");
    }
}

/// Django writes bulk updates in this way.
#[test]
fn case_branches_do_not_nest() {
    let branches = " WHEN id = 1 AND 2 THEN (3 + 4)".repeat(5000);
    let sql = format!("UPDATE t SET a = CASE{branches} ELSE a END WHERE id IN (1, 2)");
    assert!(inspect(&sql).is_ok());
}

/// Inspecting a script statement by statement takes linear time.
#[test]
fn no_statement_is_read_twice() {
    let one = "INSERT INTO t VALUES (';', 1, \"a;b\", [c;d]); -- one; more\n";
    let trigger = "CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN SELECT CASE 1 WHEN 1 THEN 2 END; DELETE FROM t; END;\n";
    let script = format!("{one}{trigger}").repeat(1000);
    let (mut rest, mut read, mut statements) = (script.as_str(), 0, 0);
    while Words::of(rest).next().is_some() {
        let place = inspect(rest).unwrap().place;
        let text = rest.get(place.clone()).unwrap();
        assert!(
            text.ends_with("[c;d]);") || text.ends_with("END;"),
            "{text}"
        );
        read += place.end;
        statements += 1;
        rest = rest.get(place.end..).unwrap();
    }
    assert_eq!(statements, 2000);
    assert!(read <= script.len());
    // The second statement would be refused if it were read.
    for one in [one, trigger] {
        let deep = format!("{one}SELECT {}", "(".repeat(MAX_DEPTH + 1));
        assert!(inspect(&deep).is_ok(), "{one}");
    }
}

/// A parameter cannot hide the text that follows it.
#[test]
fn parameters_with_parentheses() {
    for parameter in ["$a(')", ":a::b(;)", "@a(\")", "$::a([)"] {
        let deep = "(".repeat(MAX_DEPTH + 1);
        assert!(
            inspect(&format!("SELECT {parameter}, {deep}")).is_err(),
            "{parameter}"
        );
        assert_eq!(
            inspect(&format!("SELECT {parameter}; SELECT 2"))
                .unwrap()
                .place
                .end,
            8 + parameter.len()
        );
    }
}

/// The shortcut for short statements has the result of the full analysis, and accepts nothing that it rejects.
#[test]
fn the_shortcut_agrees_with_the_full_analysis() {
    let words = "select ( ) , ; union all except intersect create explain trigger end case not and + from \
                 'temp' \"changes\" returning ?1 :conflict [ -- \n x";
    let words: Vec<&str> = words.split(' ').collect();
    let mut random = fastrand::Rng::with_seed(1);
    let mut texts: Vec<String> = (0..20_000)
        .map(|_| {
            let picked = (0..random.usize(1..8)).map(|_| random.choice(&words).unwrap());
            picked.copied().collect::<Vec<_>>().join(" ")
        })
        .collect();
    for limit in [MAX_QUERIES, MAX_COMPOUND, MAX_DEPTH] {
        for part in ["(", "union ", "not "] {
            let counts = limit - 3..limit + 3;
            texts.extend(counts.map(|count| format!("from {} x", part.repeat(count))));
        }
    }
    let mut shortcuts = 0;
    for sql in texts {
        if let Some(found) = nesting::shallow(&sql) {
            assert_eq!(check_nesting(&sql).ok(), Some(found), "{sql}");
            shortcuts += 1;
        }
    }
    assert!(shortcuts > 1000, "{shortcuts}");
}
