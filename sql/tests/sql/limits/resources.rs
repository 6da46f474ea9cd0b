//! Statements that are stopped: by an allowance, an interrupt or a limit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::support::{open, repetitions, run};
use ferrolite_sql::{Error, Exceeded, Host, Limits, Memory, Resources, Session, Step, ValueRef};

const MIB: u64 = 1 << 20;
const ENDLESS: &str = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c)";

const SCHEMA: &str = "
    CREATE TABLE parent(id INTEGER PRIMARY KEY, name TEXT UNIQUE)
    CREATE TABLE child(id INTEGER PRIMARY KEY, parent REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE)
    CREATE TABLE grandchild(child REFERENCES child ON DELETE SET NULL)
    CREATE TABLE late(parent REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE DEFERRABLE INITIALLY DEFERRED)
    CREATE TABLE tree(id INTEGER PRIMARY KEY, up REFERENCES tree)
    CREATE TABLE Counted(id INTEGER PRIMARY KEY AUTOINCREMENT, n)
    CREATE TABLE keyed(k TEXT PRIMARY KEY, n) WITHOUT ROWID
    CREATE TABLE plain(n)
    CREATE TABLE audit(n)
    CREATE TABLE linked(n)
    CREATE TRIGGER previous BEFORE INSERT ON linked BEGIN INSERT INTO plain VALUES (last_insert_rowid()); END
    CREATE TEMP TABLE scratch(n)
    CREATE VIEW numbers AS SELECT n FROM plain
    CREATE TRIGGER redirect INSTEAD OF DELETE ON numbers BEGIN DELETE FROM plain WHERE n = old.n; END
    CREATE TRIGGER audited AFTER INSERT ON Counted BEGIN INSERT INTO audit SELECT n FROM plain WHERE n <= new.n; END
    CREATE TRIGGER nested AFTER INSERT ON audit BEGIN UPDATE keyed SET n = n + 1 WHERE k = 'k1'; END
    INSERT INTO plain SELECT value FROM generate_series(1, 12)
    INSERT INTO parent SELECT n, 'p' || n FROM plain WHERE n < 4
    INSERT INTO child SELECT n, n % 3 + 1 FROM plain
    INSERT INTO grandchild SELECT n FROM plain
    INSERT INTO late SELECT n % 3 + 1 FROM plain
    INSERT INTO tree SELECT n, nullif(n / 2, 0) FROM plain
    INSERT INTO keyed SELECT 'k' || n, n FROM plain
    INSERT INTO scratch SELECT n FROM plain";

const WRITES: &[&str] = &[
    "UPDATE plain SET n = n + 100",
    "DELETE FROM plain WHERE n > 2",
    "DELETE FROM parent WHERE id = 2",
    "UPDATE parent SET id = id + 10",
    "REPLACE INTO parent VALUES (1, 'p2')",
    "DELETE FROM tree",
    "INSERT INTO Counted(n) VALUES (5)",
    "WITH few AS (SELECT n FROM plain WHERE n < 4) INSERT INTO Counted(n) SELECT n FROM few",
    "INSERT INTO plain SELECT last_insert_rowid() + changes() FROM child",
    "INSERT INTO keyed SELECT 'k' || (n * 2), 0 FROM plain WHERE true ON CONFLICT DO UPDATE SET n = -1",
    "INSERT OR FAIL INTO parent SELECT n + 5, 'p' || (13 - n) FROM plain",
    "INSERT OR IGNORE INTO parent SELECT n, 'q' || n FROM plain",
    "INSERT INTO parent SELECT n + 5, 'p' || (13 - n) FROM plain",
    "INSERT INTO linked SELECT id FROM parent",
    "UPDATE plain SET n = -n RETURNING n",
    "DELETE FROM numbers WHERE n % 2",
    "UPDATE scratch SET n = n * 2",
    "UPDATE scratch SET n = abs(n) * 2",
    "WITH few AS (SELECT n FROM plain) INSERT INTO scratch SELECT n FROM few",
];

const DEFINITIONS: &[&str] = &[
    "CREATE INDEX by_n ON plain(n)",
    "CREATE TABLE copy AS SELECT * FROM child",
    "ALTER TABLE keyed DROP COLUMN n",
    "ALTER TABLE plain RENAME TO renamed",
    "DROP TABLE parent",
    "CREATE TEMP TABLE copy AS SELECT * FROM child",
    "ANALYZE",
    "VACUUM",
];

/// Creates a database with [`SCHEMA`], on which the budget is checked every few instructions.
fn prepared(in_transaction: bool) -> (tempfile::TempDir, Session) {
    let (directory, _, mut session) = open();
    for sql in SCHEMA.lines().filter(|line| !line.is_empty()) {
        run(&mut session, sql).unwrap();
    }
    if in_transaction {
        run(&mut session, "BEGIN").unwrap();
        run(&mut session, "INSERT INTO grandchild VALUES (NULL)").unwrap();
    }
    let mut limits = Limits::default();
    limits.tick_instructions = 8;
    session.set_limits(limits);
    (directory, session)
}

fn contents(session: &mut Session) -> Vec<String> {
    let names = run(
        session,
        "SELECT name FROM sqlite_schema WHERE type = 'table'",
    )
    .unwrap();
    let tables = names.split(' ').chain(["scratch", "sqlite_schema"]);
    let mut contents: Vec<_> = tables
        .map(|table| run(session, &format!("SELECT * FROM {table}")).unwrap())
        .collect();
    contents.push(run(session, "PRAGMA integrity_check").unwrap());
    contents
}

/// Everything that a client can observe after a statement.
fn outcome(session: &mut Session, result: Result<String, Error>) -> Vec<String> {
    let mut outcome = vec![
        format!("{result:?}, in a transaction: {}", session.in_transaction()),
        run(
            session,
            "SELECT changes(), total_changes(), last_insert_rowid()",
        )
        .unwrap(),
        format!("{:?}", run(session, "COMMIT")),
    ];
    outcome.extend(contents(session));
    outcome
}

/// Stops each write at every possible point, and then lets it complete. No trace of the attempts may remain.
#[test]
fn a_statement_that_exceeds_its_allowance_can_be_run_again() {
    for in_transaction in [false, true] {
        let definitions = DEFINITIONS.iter().filter(|_| in_transaction);
        for sql in WRITES.iter().chain(definitions) {
            let (_directory, mut session) = prepared(in_transaction);
            let result = run(&mut session, sql);
            let expected = outcome(&mut session, result);

            let (_directory, mut session) = prepared(in_transaction);
            let mut attempts = 0;
            let result = loop {
                session.set_allowance((attempts < 150).then_some(attempts * 8));
                match run(&mut session, sql) {
                    Err(Error::AllowanceExceeded) => attempts += repetitions(7, 1),
                    result => break result,
                }
            };
            session.set_allowance(None);
            let context = format!("{sql}, in a transaction: {in_transaction}");
            assert!(attempts > 0 || in_transaction, "never stopped: {context}");
            assert_eq!(outcome(&mut session, result), expected, "{context}");
        }
    }
}

#[test]
fn a_slow_statement_exceeds_an_allowance_of_any_size() {
    for (sql, tick_instructions) in [
        ("SELECT sum(n) FROM plain", 8),
        ("UPDATE plain SET n = n + 100", 8),
        ("SELECT length(hex(zeroblob(1000000)))", 128),
    ] {
        let (_directory, mut session) = prepared(true);
        let result = run(&mut session, sql);
        let expected = outcome(&mut session, result);

        let (_directory, mut session) = prepared(true);
        let mut limits = Limits::default();
        limits.tick_instructions = tick_instructions;
        limits.allowance_time = Some(Duration::ZERO);
        session.set_limits(limits);
        session.set_allowance(Some(u64::MAX));
        assert_eq!(
            run(&mut session, sql),
            Err(Error::AllowanceExceeded),
            "{sql}"
        );
        session.set_allowance(None);
        let result = run(&mut session, sql);
        assert_eq!(outcome(&mut session, result), expected, "{sql}");
    }
}

/// An interrupt is reported as such wherever it arrives. It undoes the statement, or the whole transaction and reports that too.
#[test]
fn an_interrupt_is_never_reported_as_busy() {
    for in_transaction in [false, true] {
        for sql in WRITES.iter().chain(DEFINITIONS) {
            let (_directory, mut session) = prepared(false);
            let before = contents(&mut session);
            let polls = Arc::new(AtomicU64::new(u64::MAX));
            let left = Arc::clone(&polls);
            session.interrupt_when(move || left.fetch_sub(1, Ordering::Relaxed) == 0);
            for nth in (0..)
                .step_by(repetitions(5, 1))
                .map(|nth| nth + nth * nth / 8)
            {
                let context = format!("{sql}, poll {nth}, in a transaction: {in_transaction}");
                if in_transaction {
                    run(&mut session, "BEGIN").unwrap();
                    run(&mut session, "UPDATE parent SET name = name WHERE id = 1").unwrap();
                }
                polls.store(nth, Ordering::Relaxed);
                let result = run(&mut session, sql);
                let arrived = polls.swap(u64::MAX, Ordering::Relaxed) > nth;
                if !arrived || result.is_ok() {
                    assert!(!result.is_err_and(|error| error.is_busy()), "{context}");
                    break;
                }
                assert_eq!(result, Err(Error::Interrupted), "{context}");
                assert_eq!(session.in_transaction(), in_transaction, "{context}");
                if in_transaction && let Err(error) = run(&mut session, "COMMIT") {
                    assert!(
                        error.to_string().contains("was rolled back"),
                        "{error}: {context}"
                    );
                }
                assert_eq!(contents(&mut session), before, "{context}");
            }
        }
    }
}

#[test]
fn a_closed_database_is_reported_inside_a_trigger() {
    let (_directory, database, mut session) = open();
    run(&mut session, "CREATE TABLE t(a)").unwrap();
    let trigger =
        format!("CREATE TRIGGER g AFTER INSERT ON t BEGIN {ENDLESS} SELECT count(*) FROM c; END");
    run(&mut session, &trigger).unwrap();
    let polls = AtomicU64::new(0);
    session.interrupt_when(move || {
        if polls.fetch_add(1, Ordering::Relaxed) == 100 {
            database.close();
        }
        database.is_closed()
    });
    assert_eq!(
        run(&mut session, "INSERT INTO t VALUES (1)"),
        Err(Error::Closed)
    );
}

#[test]
fn the_time_limit_applies_to_queries_and_triggers() {
    let (_directory, _database, mut session) = open();
    run(&mut session, "CREATE TABLE t(a)").unwrap();
    let query = format!("{ENDLESS} SELECT count(*) FROM c");
    run(
        &mut session,
        &format!("CREATE TRIGGER g AFTER INSERT ON t BEGIN {query}; END"),
    )
    .unwrap();
    let (mut limits, limit) = (Limits::default(), Duration::from_millis(5));
    limits.time = Some(limit);
    session.set_limits(limits);
    for sql in [&query, "INSERT INTO t VALUES (1)"] {
        assert_eq!(run(&mut session, sql), Err(Exceeded::Time { limit }.into()));
    }
    session.set_limits(Limits::default());
    assert_eq!(run(&mut session, "SELECT count(*) FROM t").unwrap(), "0");
}

/// A machine whose memory cannot be measured, so only the announced allocations count.
#[derive(Debug)]
struct Disk {
    free_bytes: u64,
}

impl Host for Disk {
    fn memory(&self) -> Option<Memory> {
        None
    }

    fn thread_touched_bytes(&self) -> Option<u64> {
        None
    }

    fn temporary_free_bytes(&self) -> Option<u64> {
        Some(self.free_bytes)
    }
}

fn limited(free_bytes: u64) -> Limits {
    let mut limits = Limits::default();
    limits.resources = Some(Resources::new(Disk { free_bytes }));
    limits
}

/// The table has 2 MB, and the sort buffer 800 KiB.
#[test]
fn a_sort_with_a_limit_needs_no_temporary_space() {
    let (_directory, _database, mut session) = open();
    for sql in [
        "CREATE TABLE t(id INTEGER PRIMARY KEY, kind INT, body BLOB)",
        "INSERT INTO t SELECT value, value % 2, zeroblob(10000) FROM generate_series(1, 200)",
        "CREATE TABLE kept(id, body)",
        "CREATE TABLE event(n)",
        "CREATE TRIGGER keep AFTER INSERT ON event BEGIN
            INSERT INTO kept SELECT id, body FROM t ORDER BY kind, -id LIMIT 3; END",
    ] {
        run(&mut session, sql).unwrap();
    }
    let mut limits = limited(u64::MAX);
    (limits.temporary_bytes, limits.cache_pages) = (0, Some(200));
    session.set_limits(limits);
    assert_eq!(
        run(&mut session, "SELECT body FROM t ORDER BY kind, -id").err(),
        Some(Exceeded::Temporary { limit_bytes: 0 }.into())
    );
    for sql in [
        "SELECT body FROM t ORDER BY kind, id LIMIT 10",
        // Each row sorts before all earlier ones, and twice the limit does not fit.
        "SELECT body FROM t ORDER BY -id LIMIT 5 OFFSET 45",
        "SELECT u.body FROM t JOIN t AS u ON u.id = t.id + 1 ORDER BY u.kind, t.id DESC LIMIT 10",
        "SELECT body FROM t GROUP BY id ORDER BY sum(kind) LIMIT 10",
        "SELECT (SELECT body FROM t WHERE kind = u.kind ORDER BY -id) FROM t AS u WHERE id < 3",
        "INSERT INTO event VALUES (1)",
    ] {
        assert_eq!(run(&mut session, sql).err(), None, "{sql}");
    }
}

/// The table has 4 MB, and the sort buffer 800 KiB. Each row sorts before all earlier ones.
#[test]
fn a_sort_with_a_large_limit_uses_the_memory_of_its_statement() {
    let (_directory, _database, mut session) = open();
    for sql in [
        "CREATE TABLE t(id INTEGER PRIMARY KEY, body BLOB)",
        "INSERT INTO t SELECT value, printf('%010000d', value) FROM generate_series(1, 400)",
    ] {
        run(&mut session, sql).unwrap();
    }
    let sql = "SELECT count(*), sum(body) FROM (SELECT body FROM t ORDER BY -id LIMIT 100)";
    let mut sort = |memory_bytes, temporary_bytes| {
        let mut limits = limited(u64::MAX);
        (limits.memory_bytes, limits.temporary_bytes) = (memory_bytes, temporary_bytes);
        limits.cache_pages = Some(200);
        session.set_limits(limits);
        run(&mut session, sql)
    };
    assert_eq!(sort(32 * MIB, 0).unwrap(), "100|35050");
    // With too little memory, the rows move to disk.
    assert_eq!(
        sort(2 * MIB, 0),
        Err(Exceeded::Temporary { limit_bytes: 0 }.into())
    );
    assert_eq!(sort(2 * MIB, 4 * MIB).unwrap(), "100|35050");
}

#[test]
fn a_private_database_has_the_limit_of_temporary_tables() {
    let (_directory, _database, mut session) = open();
    let mut limits = limited(u64::MAX);
    limits.temporary_bytes = 8 * MIB;
    session.set_limits(limits);
    run(&mut session, "ATTACH ':memory:' AS mem").unwrap();
    run(&mut session, "CREATE TABLE mem.t(a)").unwrap();
    let insert = "INSERT INTO t SELECT zeroblob(100000) FROM generate_series(1, 50)";
    run(&mut session, insert).unwrap();
    run(&mut session, "PRAGMA mem.max_page_count = 1000000").unwrap();
    assert!(run(&mut session, insert).unwrap_err().is_full());
    assert_eq!(run(&mut session, "SELECT count(*) FROM t").unwrap(), "50");
}

#[test]
fn temporary_space_is_bounded_and_released() {
    let wide = format!("{ENDLESS}, wide AS (SELECT printf('%01000d', x) AS w FROM c)");
    let spills = [
        format!("{wide} SELECT w FROM wide ORDER BY w DESC"),
        format!("{wide} SELECT count(*) FROM (SELECT w FROM wide UNION SELECT 1)"),
        format!("{wide} SELECT w, count(*) FROM wide GROUP BY w"),
        format!("{wide} INSERT INTO t SELECT w FROM wide ORDER BY w DESC"),
    ];
    let mut by_limit = limited(u64::MAX);
    by_limit.temporary_bytes = 8 * MIB;
    let limit_bytes = 8 * MIB;
    for (limits, expected) in [
        (by_limit, Exceeded::Temporary { limit_bytes }),
        (limited(8 * MIB), Exceeded::TemporaryDisk),
    ] {
        let (_directory, _database, mut session) = open();
        session.set_limits(limits);
        run(&mut session, "CREATE TABLE t(a)").unwrap();
        // The engine by itself would then keep temporary files in memory.
        run(&mut session, "PRAGMA temp_store = MEMORY").unwrap();
        for sql in &spills {
            assert_eq!(run(&mut session, sql), Err(expected.into()), "{sql}");
        }
        let fits = "SELECT count(*) FROM (SELECT printf('%01000d', value) AS w FROM generate_series(1, 3000) GROUP BY w)";
        assert_eq!(run(&mut session, fits).unwrap(), "3000");
        run(&mut session, "CREATE TEMP TABLE scratch(a)").unwrap();
        for sql in [
            format!("{wide} INSERT INTO scratch SELECT w FROM wide"),
            format!("CREATE TEMP TABLE big AS {wide} SELECT w FROM wide"),
        ] {
            assert!(run(&mut session, &sql).unwrap_err().is_full(), "{sql}");
        }
        assert_eq!(
            run(&mut session, "SELECT count(*) FROM t, scratch").unwrap(),
            "0"
        );
    }
}

/// The engine copies values without a callback, so the copies are counted beforehand.
#[test]
fn copies_of_a_large_value_count_as_memory() {
    let (_directory, _database, mut session) = open();
    run(&mut session, "CREATE TABLE t(b)").unwrap();
    run(&mut session, "INSERT INTO t VALUES (zeroblob(4000000))").unwrap();
    let (mut limits, limit_bytes) = (limited(u64::MAX), 32 * MIB);
    limits.memory_bytes = limit_bytes;
    limits.value_bytes = 5 * MIB;
    session.set_limits(limits);
    let first_row = |sql: &str, bytes: usize| {
        let mut statement = session.prepare(sql)?.unwrap();
        let blob = vec![0; bytes];
        let parameters = vec![ValueRef::Blob(&blob); statement.parameter_count()];
        statement.bind(parameters.into_iter())?;
        session.step(&mut statement)
    };
    let too_much = Err(Exceeded::Memory { limit_bytes }.into());
    for (column, from) in [
        ("b", "FROM t"),
        ("?1", ""),
        ("v", "FROM (SELECT ?1 AS v LIMIT 1)"),
    ] {
        let select = |copies| format!("SELECT {} {from}", vec![column; copies].join(", "));
        assert_eq!(first_row(&select(2), 4_000_000), Ok(Step::Row), "{column}");
        assert_eq!(first_row(&select(100), 4_000_000), too_much, "{column}");
    }
    let too_big = first_row("SELECT ?1", 6_000_000).unwrap_err();
    assert_eq!(too_big.to_string(), "string or blob too big");
    let long_text = format!("VALUES {}", vec!["(1)"; 100_000].join(","));
    assert_eq!(first_row(&long_text, 0), too_much);
}

/// Without a limit, a cascade along a linked list overflows the stack and aborts the process.
#[test]
fn a_deep_cascade_is_refused() {
    let list = "SELECT value, nullif(value - 1, 0) FROM generate_series(1, 20000)";
    let one_table =
        ["CREATE TABLE a(id INTEGER PRIMARY KEY, up UNIQUE REFERENCES A ON DELETE CASCADE)"];
    let two_tables = [
        "CREATE TABLE a(id INTEGER PRIMARY KEY, up UNIQUE REFERENCES b ON DELETE CASCADE)",
        "CREATE TABLE b(id INTEGER PRIMARY KEY REFERENCES a ON DELETE CASCADE)",
        "INSERT INTO b SELECT value FROM generate_series(1, 20000)",
    ];
    let temporary =
        ["CREATE TEMP TABLE a(id INTEGER PRIMARY KEY, up UNIQUE REFERENCES a ON DELETE CASCADE)"];
    for schema in [&one_table[..], &two_tables, &temporary] {
        let (_directory, _database, mut session) = open();
        let mut limits = Limits::default();
        limits.stack_bytes = 512 << 10;
        session.set_limits(limits);
        let fill = format!("INSERT INTO a {list}");
        let script = [
            &["PRAGMA foreign_keys = OFF"],
            schema,
            &[&fill, "PRAGMA foreign_keys = ON"],
        ];
        for sql in script.concat() {
            run(&mut session, sql).unwrap();
        }
        for sql in [
            "DELETE FROM a WHERE id = 1",
            "REPLACE INTO a VALUES (1, NULL)",
        ] {
            let refused = run(&mut session, sql);
            assert_eq!(
                refused,
                Err(Exceeded::Recursion.into()),
                "{sql} on {schema:?}"
            );
        }
        run(&mut session, "DELETE FROM a WHERE id = 19990").unwrap();
        assert_eq!(
            run(&mut session, "SELECT count(*) FROM a").unwrap(),
            "19989"
        );
        let dropped = run(&mut session, "DROP TABLE a");
        assert!(
            matches!(dropped, Ok(_) | Err(Error::Limit(Exceeded::Recursion))),
            "{dropped:?}"
        );
    }
}

/// The aggregates that replace the engine's, which leak when they are stopped.
#[test]
fn percentiles() {
    crate::support::play(
        "CREATE TABLE t(g, x)
        INSERT INTO t VALUES (1, 4), (1, '1'), (1, 2.0), (1, 10), (1, NULL), (1, 'text'), (2, 7), (3, NULL)
        SELECT median(x), percentile(x, 25) FROM t GROUP BY g => 3|1.75 7|7 NULL|NULL
        SELECT percentile_cont(x, 0.75), percentile_disc(x, 0.75) FROM t WHERE g = 1 => 5.5|4
        SELECT median(x) FROM t WHERE g > 3 => NULL
        SELECT percentile(x, g) FROM t => !Inconsistent percentile values
        SELECT percentile_cont(x, g) FROM t => !between 0.0 and 1.0",
    );
}

/// A process that has grown by 1 MiB whenever it is measured.
#[derive(Debug, Default)]
struct Growing(AtomicU64);

impl Host for Growing {
    fn memory(&self) -> Option<Memory> {
        let resident_bytes = self.0.fetch_add(1 << 20, Ordering::Relaxed);
        Some(Memory {
            total_bytes: 1 << 40,
            available_bytes: 1 << 39,
            resident_bytes,
            mapped_bytes: 0,
        })
    }

    fn thread_touched_bytes(&self) -> Option<u64> {
        None
    }

    fn temporary_free_bytes(&self) -> Option<u64> {
        None
    }
}

/// The statement never ends and has no large value. Only the notice stops it before its memory limit.
#[test]
fn a_statement_that_grows_in_small_steps_gives_notice() {
    let (_directory, _database, mut session) = open();
    let mut limits = Limits::default();
    limits.resources = Some(Resources::new(Growing::default()));
    limits.memory_bytes = 1 << 30;
    session.set_limits(limits);
    let is_noticed = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&is_noticed);
    session.before_large_allocation(move || is_noticed.store(true, Ordering::Relaxed));
    session.interrupt_when(move || seen.load(Ordering::Relaxed));
    let endless = format!("{ENDLESS} SELECT count(*) FROM c");
    assert_eq!(run(&mut session, &endless), Err(Error::Interrupted));
}

/// A process with 2 MiB beyond the reserve of a small charge. It never grows, as if its allocator had retained enough.
#[derive(Debug)]
struct Retaining;

impl Host for Retaining {
    fn memory(&self) -> Option<Memory> {
        Some(Memory {
            total_bytes: 256 * MIB,
            available_bytes: 18 * MIB,
            ..Memory::default()
        })
    }

    fn thread_touched_bytes(&self) -> Option<u64> {
        None
    }

    fn temporary_free_bytes(&self) -> Option<u64> {
        None
    }
}

/// The table has 4 MB. An explicit transaction may be committed by another thread, with other retained memory.
#[test]
fn a_write_to_a_temporary_table_reuses_retained_memory_if_it_commits_at_once() {
    for schema in [
        &["CREATE TEMP TABLE t(a, n)"][..],
        &["ATTACH ':memory:' AS m", "CREATE TABLE m.t(a, n)"],
    ] {
        let (_directory, _database, mut session) = open();
        let fill = "INSERT INTO t SELECT zeroblob(3000), 0 FROM generate_series(1, 1000)";
        for sql in schema.iter().chain([&fill]) {
            run(&mut session, sql).unwrap();
        }
        let mut limits = Limits::default();
        limits.resources = Some(Resources::new(Retaining));
        session.set_limits(limits);
        let update = "UPDATE t SET n = n + 1";
        for sql in [update, update, "BEGIN"] {
            run(&mut session, sql).unwrap();
        }
        let total_bytes = 256 * MIB;
        assert_eq!(
            run(&mut session, update),
            Err(Exceeded::NodeMemory { total_bytes }.into())
        );
        run(&mut session, "ROLLBACK").unwrap();
        assert_eq!(run(&mut session, "SELECT sum(n) FROM t").unwrap(), "2000");
    }
}
