//! Application-defined functions.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};

use ferrolite_sql::FunctionKind::{Deterministic, Fast, Volatile};
use ferrolite_sql::{
    Accumulator, Error, Function, Functions, Limits, OwnedValue, Step, ValueRef, import_check,
};

use crate::support::{open, play, reopened, run};

fn show(arguments: &[ValueRef<'_>]) -> String {
    let shown = arguments.iter().map(|value| match value {
        ValueRef::Null => "NULL".to_owned(),
        ValueRef::Integer(integer) => integer.to_string(),
        ValueRef::Real(real) => format!("{real:?}"),
        ValueRef::Text(text) => format!("'{text}'"),
        ValueRef::Blob(blob) => format!("{blob:?}"),
    });
    format!("({})", shown.collect::<Vec<_>>().join(","))
}

/// Fails for the argument `'error'`, and panics for `'panic'`.
fn obey(arguments: &[ValueRef<'_>]) -> Result<(), String> {
    assert!(!arguments.contains(&ValueRef::Text("panic")), "on request");
    match arguments.contains(&ValueRef::Text("error")) {
        true => Err("no such table: UNIQUE constraint failed (19)".to_owned()),
        false => Ok(()),
    }
}

/// Lists the arguments of its rows. The arguments `'late'` and `'drop'` make it panic later.
struct Rows(String);

impl Accumulator for Rows {
    fn step(&mut self, arguments: &[ValueRef<'_>]) -> Result<(), String> {
        self.0 += &show(arguments);
        obey(arguments)
    }

    fn finish(self: Box<Self>) -> Result<OwnedValue, String> {
        assert!(!self.0.contains("late"), "at the end");
        Ok(OwnedValue::Text(self.0.clone()))
    }
}

impl Drop for Rows {
    fn drop(&mut self) {
        assert!(!self.0.contains("drop"), "in drop");
    }
}

/// `next()` counts its calls from 1.
fn functions() -> Functions {
    let calls = AtomicI64::new(1);
    let begin = || Box::new(Rows(String::new())) as Box<dyn Accumulator>;
    let functions = vec![
        Function::scalar("show", 0..=usize::MAX, Deterministic, |arguments| {
            obey(arguments).map(|()| OwnedValue::Text(show(arguments)))
        }),
        Function::scalar("Twice", 1..=1, Fast, |arguments| match arguments {
            [ValueRef::Integer(integer)] => Ok(OwnedValue::Integer(integer * 2)),
            _ => Err("not an integer".to_owned()),
        }),
        Function::scalar("next", 0..=0, Volatile, move |_| {
            Ok(OwnedValue::Integer(calls.fetch_add(1, Relaxed)))
        }),
        Function::scalar("bytes", 1..=1, Fast, |arguments| match arguments {
            [ValueRef::Integer(size)] => {
                Ok(OwnedValue::Blob(vec![b'a'; (*size).try_into().unwrap()]))
            }
            _ => Ok(OwnedValue::Real(f64::NAN)),
        }),
        Function::aggregate("listed", 0..=usize::MAX, Deterministic, begin),
        Function::aggregate("pairs", 2..=2, Deterministic, begin),
        Function::aggregate("unbegun", 0..=0, Fast, || panic!("at the start")),
    ];
    Functions::new(functions).unwrap()
}

const TABLE: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, g, a)
    INSERT INTO t VALUES (1, 'x', 10), (2, 'y', 20), (3, 'x', 30)";

/// Runs each line of `cases` by itself, after `setup`.
fn check_each(setup: &str, cases: &str) {
    let fails = |case: &&str| {
        let script = format!("{TABLE}\n{setup}\n{case}");
        std::panic::catch_unwind(|| functions().provide(|| play(&script))).is_err()
    };
    assert_eq!(cases.lines().filter(fails).collect::<Vec<_>>(), [""; 0]);
}

fn check(script: &str) {
    functions().provide(|| play(&format!("{TABLE}\n{script}")));
}

#[test]
fn scalar_calls() {
    check_each(
        "",
        "SELECT show(NULL, 1, 2.5, 'a', x'01'), show(), show(*) => (NULL,1,2.5,'a',[1])|()|()
         SELECT TWICE(a), \"twice\"(twice(a + 1)) FROM t WHERE id = twice(1) => 40|84
         SELECT a FROM t ORDER BY twice(-a) LIMIT twice(1) => 30 20
         SELECT typeof(bytes(1) || bytes(1)), bytes(NULL) => text|NULL
         SELECT id FROM t WHERE id = 4 AND show('error', a) =>
         SELECT id FROM t WHERE a > 0 OR twice(g) => 1 2 3
         SELECT CASE WHEN a THEN 1 ELSE show('error') END, coalesce(a, show('error')) FROM t LIMIT 1 => 1|10
         SELECT twice() => !wrong number of arguments to function twice()
         SELECT twice(1, 2) WHERE 0 => !wrong number of arguments to function twice()
         SELECT thrice(1) => !no such function: thrice
         SELECT twice(a) OVER () FROM t => !may not be used as a window function
         SELECT twice(a) FILTER (WHERE a) FROM t => !FILTER may not be used with non-aggregate
         SELECT name FROM pragma_function_list WHERE name IN ('twice', 'pairs') ORDER BY 1 => pairs twice
         INSERT INTO t VALUES (1, 0, 0) ON CONFLICT DO UPDATE SET a = (SELECT show(twice(max(a)), pairs(id + 1, a + 1)) FROM t u WHERE u.id = t.id) RETURNING a => (20,'(2,11)')",
    );
}

#[test]
fn aggregate_calls() {
    check_each(
        "CREATE INDEX by_g ON t(g)
         CREATE VIEW v AS SELECT g, pairs(a + 1, -id) AS p FROM t GROUP BY g",
        "SELECT listed(a), listed(), listed(*) FROM t => (10)(20)(30)|()()()|()()()
         SELECT '<' || listed(a) || '>' FROM t WHERE 0 => <>
         SELECT listed(NULL, a / 4.0, g || '', x'01', twice(id)) FROM t WHERE id = 1 => (NULL,2.5,'x',[1],2)
         SELECT pairs(a + 1, id * 2) FROM t => (11,2)(21,4)(31,6)
         SELECT g, pairs(a + 1, g) FROM t GROUP BY g => x|(11,'x')(31,'x') y|(21,'y')
         SELECT pairs(a + 1, g) FROM t NOT INDEXED GROUP BY g => (11,'x')(31,'x') (21,'y')
         SELECT g FROM t GROUP BY g HAVING pairs(a + 1, 0) = '(21,0)' ORDER BY pairs(-a, 1) => y
         SELECT listed(DISTINCT g), pairs(id, a ORDER BY a DESC) FILTER (WHERE id > 1) FROM t => ('x')('y')|(3,30)(2,20)
         SELECT p FROM v WHERE g = 'y' => (21,-2)
         SELECT count(*) FROM (SELECT listed(a) FROM t) => 1
         SELECT 1 FROM (SELECT listed(a) AS l FROM t) WHERE l = '(10)' =>
         SELECT EXISTS (SELECT listed(a) FROM t WHERE 0) => 1
         SELECT (SELECT pairs(t.a + 1, t.id)) FROM t => (11,1)(21,2)(31,3)
         SELECT (SELECT pairs(u.a + 1, t.id) FROM t u WHERE u.id < t.id) FROM t WHERE id > 1 => (11,2) (11,3)(21,3)
         SELECT listed(a), max(a), id FROM t => (10)(20)(30)|30|3
         SELECT pairs(a + 1, 0), row_number() OVER (ORDER BY g) FROM t GROUP BY g => (11,0)(31,0)|1 (21,0)|2
         SELECT pairs(a) FROM t WHERE 0 => !wrong number of arguments to function pairs()
         SELECT pairs(*) FROM t => !wrong number of arguments to function pairs()
         SELECT pairs(DISTINCT a, g) FROM t => !DISTINCT aggregates must have exactly one argument
         SELECT listed(a) OVER () FROM t => !cannot be used as a window function
         SELECT id FROM t WHERE listed(a) => !misuse of aggregate
         SELECT listed(listed(a)) FROM t => !misuse of aggregate
         SELECT 1 FROM t GROUP BY listed(a) => !misuse of aggregate
         SELECT 1 FROM t LIMIT listed(1) => !misuse of aggregate
         UPDATE t SET a = pairs(a, 1) => !misuse of aggregate
         DELETE FROM t RETURNING listed(a) => !misuse of aggregate
         SELECT 1 FROM t LIMIT median(1) => !misuse of aggregate",
    );
}

/// The results show how often, and for which rows, `next()` was called. They are SQLite's.
#[test]
fn volatile_calls_are_not_repeated_moved_or_folded() {
    check_each(
        "CREATE VIEW numbered AS SELECT id, next() AS n FROM t",
        "SELECT next() FROM t => 1 2 3
         SELECT next(*) FROM t => 1 2 3
         SELECT id FROM t WHERE next() = 2 => 2
         SELECT n, n FROM numbered => 1|1 2|2 3|3
         SELECT n, n FROM (SELECT next() AS n) => 1|1
         SELECT n FROM (SELECT next() AS n FROM t) WHERE n > 1 => 2 3
         WITH c AS (SELECT next() AS n) SELECT x.n, y.n FROM c x, c y => 1|1
         SELECT next() BETWEEN 1 AND 1, next() => 1|2
         SELECT CASE next() WHEN 0 THEN 'a' WHEN 1 THEN 'b' END, next() => b|2
         SELECT next() IN (0, 1), next() => 1|2
         SELECT (next(), 0) < (1, 1), next() => 1|2
         SELECT count(*) FROM (SELECT a FROM t UNION ALL SELECT a FROM t) WHERE next() > 2 => 4
         SELECT g FROM (SELECT g FROM t GROUP BY g) WHERE next() = 2 => y
         SELECT pairs(next(), a) FROM t => (1,10)(2,20)(3,30)
         UPDATE t SET a = next() RETURNING a => 1 2 3",
    );
}

#[test]
fn errors_and_panics_fail_only_their_statement() {
    check(
        "CREATE TABLE log(a)
         CREATE TRIGGER logged AFTER INSERT ON t BEGIN INSERT INTO log VALUES (show(new.a)); END
         SELECT show('error') => !show(): no such table: UNIQUE constraint failed (19)
         INSERT INTO t(a) VALUES (1), ('panic') => !show() panicked: on request
         BEGIN
         INSERT INTO t(a) VALUES (40)
         INSERT INTO t(a) VALUES (1), ('panic') => !show() panicked: on request
         INSERT OR IGNORE INTO t(a) VALUES (1), ('error') => !show(): no such table
         INSERT OR ROLLBACK INTO t(a) VALUES (1), ('error') => !show(): no such table
         UPDATE t SET a = show(iif(id = 3, 'panic', 0)) => !panicked
         SELECT listed(iif(id = 3, 'panic', 0)) FROM t => !listed() panicked: on request
         SELECT listed('late') FROM t GROUP BY g => !listed() panicked: at the end
         SELECT pairs('drop', 'error') => !pairs(): no such table
         SELECT unbegun() => !unbegun() panicked: at the start
         INSERT INTO log SELECT listed(iif(g = 'y', 'late', 0)) FROM t GROUP BY g => !panicked
         COMMIT
         SELECT a FROM t => 10 20 30 40
         SELECT a FROM log => (40)",
    );
    let (_directory, _database, mut session) = functions().provide(open);
    let error = run(&mut session, "SELECT twice('')").unwrap_err();
    assert_eq!(
        (error.code(), &*error.to_string()),
        (1, "twice(): not an integer")
    );
}

#[test]
fn definitions() {
    check_each(
        "",
        "CREATE INDEX i ON t(twice(a)) => !such as twice(), are prohibited in index expressions
         CREATE INDEX i ON t(a) WHERE twice(a) => !such as twice(), are prohibited in partial index
         CREATE TABLE u(a CHECK (twice(a))) => !such as twice(), are prohibited in CHECK constraints
         CREATE TABLE u(a CHECK (listed(a))) => !such as listed(), are prohibited in CHECK constraints
         CREATE TEMP TABLE u(a CHECK (twice(a))) => !such as twice(), are prohibited in CHECK constraints
         CREATE TABLE u(a, b AS (twice(a)) STORED) => !such as twice(), are prohibited in generated columns
         ALTER TABLE t ADD b AS (twice(a)) => !such as twice(), are prohibited in generated columns
         ALTER TABLE t ADD b DEFAULT (twice(1)) => !non-constant default",
    );
    check(
        "CREATE TABLE copied AS SELECT pairs(a + 1, id), twice(2) FROM t
         SELECT \"pairs(a + 1, id)\", \"twice(2)\" FROM copied => (11,1)(21,2)(31,3)|4
         CREATE TABLE ordered(k PRIMARY KEY) WITHOUT ROWID
         INSERT INTO ordered VALUES (2), (1)
         SELECT listed(k) FROM ordered => (1)(2)
         CREATE VIEW v AS SELECT pairs(a + 1, id) AS p FROM t
         CREATE TEMP TRIGGER noted AFTER DELETE ON ordered BEGIN UPDATE t SET g = (SELECT p FROM v) WHERE id = 1; END
         DELETE FROM ordered WHERE k = 1
         SELECT g FROM t WHERE id = 1 => (11,1)(21,2)(31,3)",
    );
}

#[test]
fn a_schema_that_calls_functions_can_be_changed_and_opened_without_them() {
    let (directory, database, mut session) = functions().provide(open);
    for sql in TABLE.lines().chain([
        "CREATE TABLE log(entry, n DEFAULT (next()))",
        "CREATE VIEW v AS SELECT pairs(a + 1, twice(id)) AS p FROM t",
        "CREATE TRIGGER logged AFTER INSERT ON t BEGIN
           INSERT INTO log(entry) SELECT pairs(a + 1, twice(id)) FROM t WHERE id = new.id;
         END",
        "ALTER TABLE t RENAME COLUMN a TO b",
        "ALTER TABLE t DROP COLUMN g",
        "ALTER TABLE log RENAME TO entries",
        "VACUUM",
        "INSERT INTO t VALUES (4, 40)",
    ]) {
        run(&mut session, sql).unwrap();
    }
    let entries = "SELECT * FROM entries";
    assert_eq!(run(&mut session, entries).unwrap(), "(41,8)|1");

    let database = reopened(&directory, &database);
    let mut session = database.connect().unwrap();
    for sql in ["SELECT * FROM v", "INSERT INTO t VALUES (5, 50)"] {
        let error = run(&mut session, sql).unwrap_err().to_string();
        assert!(error.contains("no such function"), "{error}");
    }
    for sql in [
        "DELETE FROM t WHERE id < 4",
        "VACUUM",
        "ALTER TABLE t RENAME COLUMN b TO c",
    ] {
        run(&mut session, sql).unwrap();
    }

    let database = functions().provide(|| reopened(&directory, &database));
    let examine = || import_check::examine(&directory.path().join("a"), 4096, 4).unwrap();
    assert_eq!(functions().provide(examine), None);
    assert!(examine().unwrap().reason.contains("no such function"));
    let mut session = database.connect().unwrap();
    run(&mut session, "INSERT INTO t VALUES (5, 50)").unwrap();
    assert_eq!(run(&mut session, entries).unwrap(), "(41,8)|1 (51,10)|1");
    assert_eq!(
        run(&mut session, "SELECT p FROM v").unwrap(),
        "(41,8)(51,10)"
    );
}

/// As a scalar function, an aggregate would give the opposite result here.
#[test]
fn a_missing_aggregate_in_exists_is_an_error() {
    play(
        "CREATE TABLE t(a)
         CREATE VIEW v AS SELECT EXISTS (SELECT listed(a) FROM t)
         CREATE TRIGGER r AFTER INSERT ON t WHEN EXISTS (SELECT listed(a) FROM t WHERE a > new.a) BEGIN SELECT 1; END
         SELECT * FROM v => !no such function: listed
         SELECT a FROM t u WHERE NOT EXISTS (SELECT 1, 1 + listed(a) FROM t WHERE a > u.a) => !no such function: listed
         INSERT INTO t VALUES (1) => !no such function: listed",
    );
}

/// Another program may have stored calls that a client cannot.
#[test]
fn an_import_must_not_depend_on_functions() {
    for (definition, object) in [
        ("CREATE TABLE u(a CHECK (lower(a)))", Some("table u")),
        ("CREATE TABLE u(a, CHECK (1 + lower(a)))", Some("table u")),
        ("CREATE TABLE u(a, b AS (lower(a)))", Some("table u")),
        ("CREATE INDEX i ON t(lower(a))", Some("index i")),
        ("CREATE INDEX i ON t(a) WHERE lower(a)", Some("index i")),
        ("CREATE TABLE u(a DEFAULT (lower(1)))", None),
        ("CREATE VIEW v AS SELECT lower(a) FROM t", None),
    ] {
        let (directory, database, mut session) = open();
        run(&mut session, "CREATE TABLE t(a)").unwrap();
        run(&mut session, definition).unwrap();
        reopened(&directory, &database).close();
        let mut file = std::fs::read(directory.path().join("a")).unwrap();
        assert!(file.windows(5).any(|it| it == b"lower"), "{definition}");
        while let Some(at) = file.windows(5).position(|it| it == b"lower") {
            file[at..at + 5].copy_from_slice(b"twice");
        }
        let path = directory.path().join("b");
        std::fs::write(&path, file).unwrap();
        let found = functions().provide(|| import_check::examine(&path, 4096, 4).unwrap());
        let found_object = found.as_ref().map(|it| it.object.as_str());
        assert_eq!(found_object, object, "{definition}");
        if let Some(found) = found {
            assert!(found.reason.contains("such as twice()"), "{found}");
        }
    }
}

#[test]
fn only_fast_functions_run_within_an_allowance() {
    let (_directory, database, mut session) = functions().provide(open);
    for sql in TABLE.lines().chain(["BEGIN", "CREATE TABLE log(a)"]) {
        run(&mut session, sql).unwrap();
    }
    session.set_allowance(Some(100_000));
    run(&mut session, "INSERT INTO log VALUES (twice(1))").unwrap();
    for sql in [
        "SELECT next()",
        "SELECT listed(a) FROM t",
        "INSERT INTO log VALUES (next())",
        "INSERT INTO t VALUES (1, 0, 0) ON CONFLICT DO UPDATE SET a = (SELECT next() + t.a)",
    ] {
        assert_eq!(
            run(&mut session, sql),
            Err(Error::AllowanceExceeded),
            "{sql}"
        );
    }

    // A statement that calls the function only after it is compiled again.
    let mut insert = session
        .prepare("INSERT INTO t(a) VALUES (?)")
        .unwrap()
        .unwrap();
    insert.bind([ValueRef::Integer(7)].into_iter()).unwrap();
    session.set_allowance(None);
    let trigger = "CREATE TRIGGER r AFTER INSERT ON t BEGIN INSERT INTO log VALUES (show(new.a, next())); END";
    run(&mut session, trigger).unwrap();
    session.set_allowance(Some(100_000));
    assert_eq!(session.step(&mut insert), Err(Error::AllowanceExceeded));
    session.set_allowance(None);
    assert_eq!(session.step(&mut insert), Ok(Step::Done));
    run(&mut session, "COMMIT").unwrap();
    let mut other = database.connect().unwrap();
    assert_eq!(run(&mut other, "SELECT a FROM log").unwrap(), "2 (7,1)");
}

#[test]
fn limits_apply() {
    let (_directory, _database, mut session) = functions().provide(open);
    let mut limits = Limits::default();
    limits.value_bytes = 100;
    session.set_limits(limits);
    assert_eq!(
        run(&mut session, "SELECT length(bytes(100))").unwrap(),
        "100"
    );
    assert_eq!(
        run(&mut session, "SELECT length(bytes(101))")
            .unwrap_err()
            .code(),
        18
    );

    // An interrupt takes effect before the next call.
    let called = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&called);
    let once = Function::scalar("once", 0..=0, Volatile, move |_| {
        match flag.swap(true, Relaxed) {
            true => Err("called again".to_owned()),
            false => Ok(OwnedValue::Null),
        }
    });
    let (_directory, _database, mut session) = Functions::new(vec![once]).unwrap().provide(open);
    session.interrupt_when(move || called.load(Relaxed));
    assert_eq!(
        run(&mut session, "SELECT once(), once()"),
        Err(Error::Interrupted)
    );
}

#[test]
fn invalid_definitions_are_refused() {
    let define = |name, arity| Function::scalar(name, arity, Fast, |_| Ok(OwnedValue::Null));
    let error = |functions| Functions::new(functions).unwrap_err().to_string();
    for name in
        "ABS count median uuid4 regexp row_number match mode ferrolite_x sqlite_x".split(' ')
    {
        assert!(
            error(vec![define(name, 9..=9)]).contains("built-in"),
            "{name}"
        );
    }
    let long = "f".repeat(256);
    for name in ["", "1f", "a b", "é", &long] {
        assert!(
            error(vec![define(name, 1..=1)]).contains("ASCII letters"),
            "{name}"
        );
    }
    let twice = vec![define("f", 1..=1), define("g", 1..=1), define("F", 2..=2)];
    assert!(error(twice).contains("already defined"));
    let empty = std::ops::RangeInclusive::new(2, 1);
    assert!(error(vec![define("f", empty)]).contains("empty"));
}
