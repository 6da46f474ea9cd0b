//! Interleaves concurrent transactions and ordinary writers, one statement at a time.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

mod rowid_order;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_users::Level;
use ferrolite_wire::{ErrorCode, Value};

use crate::Node;
use crate::sessions::client_database::{ClientDatabase, OpenOptions};
use crate::sessions::internal_queries::query;
use crate::sessions::text::Text;

struct Clients {
    clients: BTreeMap<char, ClientDatabase>,
    node: Node,
    _directory: tempfile::TempDir,
}

impl Clients {
    async fn start(schema: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let builder = Node::builder(1, "127.0.0.1:0", directory.path());
        let mut clients = Self {
            clients: BTreeMap::new(),
            node: builder.bootstrap().start().await.unwrap(),
            _directory: directory,
        };
        clients
            .get('x')
            .exec_text(schema, Vec::new())
            .await
            .unwrap();
        clients
    }

    /// A client that does not wait for the write lock.
    fn get(&mut self, name: char) -> &mut ClientDatabase {
        self.clients.entry(name).or_insert_with(|| {
            let options = OpenOptions {
                name: "app",
                level: Level::Write,
                staleness: None,
                busy_timeout: Duration::from_secs(60),
                interrupts: Arc::default(),
            };
            let mut client = ClientDatabase::lazy(&self.node.handle, options);
            client.set_busy_timeout(Duration::ZERO);
            client
        })
    }

    async fn run(&mut self, name: char, sql: &str) -> String {
        let text = |value: &Value| match value {
            Value::Integer(integer) => integer.to_string(),
            Value::Text(text) => text.clone(),
            other => format!("{other:?}"),
        };
        match query(self.get(name), sql, Vec::new()).await {
            Ok(rows) => rows
                .iter()
                .flatten()
                .map(text)
                .collect::<Vec<_>>()
                .join(" "),
            Err(failure) if failure.code == ErrorCode::BUSY_SNAPSHOT => {
                assert!(
                    failure
                        .message
                        .starts_with("database is locked: the transaction conflicts")
                );
                "conflict".to_owned()
            }
            Err(failure) => format!("!{}", failure.message),
        }
    }

    /// Each line has a client, its statements, and after `=>` the result of the last one: rows, `conflict`, or `!` and a part of an error.
    async fn play(&mut self, script: &str) {
        for line in script.lines().map(str::trim).filter(|it| !it.is_empty()) {
            let (action, expected) = line.split_once(" => ").unwrap_or((line, ""));
            let (name, sql) = action.split_once(": ").unwrap();
            let mut results = Vec::new();
            for sql in sql.split("; ") {
                results.push(self.run(name.parse().unwrap(), sql).await);
            }
            let last = results.pop().unwrap();
            let fits = match expected.strip_prefix('!') {
                Some(part) => last.starts_with('!') && last.contains(part),
                None => expected == "*" && !last.starts_with('!') || last == expected,
            };
            let has_failed = results
                .iter()
                .any(|it| it.starts_with('!') || it == "conflict");
            assert!(
                fits && !has_failed,
                "{line}\n  {results:?} {last}\nin\n{script}"
            );
        }
        assert_eq!(self.run('x', "PRAGMA integrity_check").await, "ok");
    }
}

const TABLE: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, n, u UNIQUE); INSERT INTO t VALUES (1, 10, 'a'), (2, 20, 'b')";

async fn play(schema: &str, script: &str) {
    Clients::start(schema).await.play(script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writers_do_not_wait_for_each_other() {
    let script = "
        a: BEGIN CONCURRENT; UPDATE t SET n = n + 1 WHERE id = 1
        b: begin /* x */ concurrent transaction; UPDATE t SET n = n + 2 WHERE id = 1; SELECT n FROM t WHERE id = 2 => 20
        x: UPDATE t SET n = n + 4 WHERE id = 1; SELECT n FROM t => 14 20
        b: COMMIT
        a: COMMIT
        x: SELECT n FROM t => 17 20";
    play(TABLE, script).await;
}

/// The first transaction runs, another commits, and the first must then fail without an effect.
#[tokio::test(flavor = "multi_thread")]
async fn each_changed_result_is_a_conflict() {
    let schema = format!(
        "{TABLE}; CREATE TABLE child(t REFERENCES t); CREATE TABLE mark(a); CREATE TABLE v(a); INSERT INTO v VALUES (0);
        CREATE VIRTUAL TABLE words USING fts5(body);
        CREATE TRIGGER guard BEFORE UPDATE ON v WHEN (SELECT n FROM t WHERE id = 1) = 99 BEGIN SELECT RAISE(ABORT, 'no'); END"
    );
    let mut clients = Clients::start(&schema).await;
    #[rustfmt::skip]
    let cases = [
        // A lost update, write skew and phantoms.
        ("SELECT n FROM t WHERE id = 1 => 10", "UPDATE t SET n = 11 WHERE id = 1"),
        ("SELECT sum(n) FROM t => 31", "UPDATE t SET n = 0 WHERE id = 2"),
        ("SELECT id FROM t WHERE n > 50", "INSERT INTO t VALUES (3, 60, 'c')"),
        ("SELECT 7 FROM t WHERE n < 50 => 7 7", "UPDATE t SET n = 70 WHERE id = 2"),
        ("SELECT rowid FROM words('late')", "INSERT INTO words VALUES ('late')"),
        // Counts, rowids and errors.
        ("UPDATE t SET n = n WHERE n > 50", "UPDATE t SET n = 80 WHERE id = 1"),
        ("UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n => 81", "UPDATE t SET n = 5 WHERE id = 1"),
        ("INSERT INTO t(n) VALUES (0)", "INSERT INTO t(n) VALUES (1)"),
        ("INSERT INTO t VALUES (50, 0, 'new')", "INSERT INTO t VALUES (51, 0, 'new')"),
        ("INSERT INTO t VALUES (52, 0, 'new') => !UNIQUE", "DELETE FROM t WHERE id = 51"),
        ("INSERT INTO t VALUES (3, 0, 'a') => !t.id", "DELETE FROM t WHERE id = 3"),
        ("INSERT INTO child VALUES (2)", "DELETE FROM t WHERE id = 2"),
        ("DELETE FROM t WHERE id = 1", "INSERT INTO child VALUES (1)"),
        ("UPDATE v SET a = a", "UPDATE t SET n = 99 WHERE id = 1"),
        ("SAVEPOINT s; SELECT n FROM t WHERE id = 1; ROLLBACK TO s", "UPDATE t SET n = 0 WHERE id = 1"),
        // Each type of value.
        ("SELECT a FROM v => 0", "UPDATE v SET a = NULL"),
        ("SELECT iif(a IS NULL, NULL, 1), iif(a IS NULL, 1, NULL) FROM v => Null 1", "UPDATE v SET a = 0.5"),
        ("SELECT a FROM v => *", "UPDATE v SET a = 1.5"),
        ("SELECT CAST(a AS TEXT) FROM v => 1.5", "UPDATE v SET a = 'x'"),
        ("SELECT a FROM v => x", "UPDATE v SET a = x'78'"),
        ("SELECT a FROM v => *", "UPDATE v SET a = x'79'"),
        ("SELECT 1 => 1", "CREATE INDEX n ON t(n)"),
    ];
    for (name, (seen, other)) in ('A'..).zip(cases) {
        let script = format!(
            "{name}: BEGIN CONCURRENT; INSERT INTO mark VALUES (1); {seen}
            x: {other}
            {name}: COMMIT => conflict
            {name}: COMMIT => !no transaction is active
            {name}: ROLLBACK; SELECT count(*), last_insert_rowid(), total_changes() FROM mark => 0 0 0"
        );
        clients.play(&script).await;
    }
    let entries = clients
        .node
        .handle
        .store
        .counters
        .statements
        .top_entries(false);
    let mut reports = entries.iter().map(|it| it.read());
    let skew = reports.find(|it| it.sql.contains("sum(n)"));
    assert_eq!(skew.unwrap().conflicts, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_only_reads_keeps_its_snapshot_and_commits() {
    let script = "
        a: BEGIN CONCURRENT; SELECT n FROM t => 10 20
        x: BEGIN IMMEDIATE; UPDATE t SET n = 0; COMMIT; BEGIN IMMEDIATE
        a: SELECT n FROM t => 10 20
        a: COMMIT
        x: ROLLBACK";
    play(TABLE, script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_keeps_its_schema() {
    let mut clients = Clients::start(&format!(
        "{TABLE}; CREATE TABLE v(a); INSERT INTO v VALUES (7)"
    ))
    .await;
    let script = "
        a: BEGIN CONCURRENT; SELECT 1 => 1
        x: ALTER TABLE t RENAME COLUMN n TO m; ALTER TABLE t ADD COLUMN z; DROP TABLE v; CREATE TABLE w(a)
        a: SELECT n FROM t WHERE id = 1 => 10
        a: SELECT n FROM t WHERE id = 2 => 20
        a: SELECT * FROM t WHERE id = 2 => 2 20 b
        a: SELECT m FROM t => !no such column
        a: SELECT * FROM w => !no such table
        a: SELECT a, length(uuid4()) FROM v => 7 16
        a: PRAGMA table_info(v) => 0 a  0 Null 0";
    clients.play(script).await;
    let client = clients.get('a');
    let large = vec![Value::Text("x".repeat(2 << 20))];
    query(client, "SELECT length(?) FROM v", large)
        .await
        .unwrap();
    let (id, ..) = client.prepare("SELECT * FROM v".into()).await.unwrap();
    client.exec(Text::Prepared(id), Vec::new()).await.unwrap();
    clients
        .play("a: COMMIT\n a: SELECT n FROM t WHERE id = 1 => !no such column")
        .await;
    let outdated = clients.get('a').exec(Text::Prepared(id), Vec::new()).await;
    assert!(outdated.unwrap_err().message.contains("no such table"));
    let script = "
        a: BEGIN CONCURRENT; SELECT 1 => 1
        x: DROP TABLE w
        a: INSERT INTO w VALUES (1); SELECT * FROM w => 1
        a: COMMIT => conflict
        a: BEGIN CONCURRENT; SELECT 1 => 1
        x: ALTER TABLE t DROP COLUMN z
        a: UPDATE t SET m = 0, z = uuid4() => conflict
        a: ROLLBACK; SELECT m FROM t => 10 20";
    clients.play(script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_snapshot_is_not_renewed_across_a_schema_change() {
    let mut clients = Clients::start(TABLE).await;
    let script = "
        a: BEGIN CONCURRENT; SELECT n FROM t WHERE id = 1 => 10
        x: CREATE INDEX n ON t(n)";
    clients.play(script).await;
    let database = Arc::clone(&clients.get('x').session().unwrap().database);
    assert!(database.sql.suspend_snapshots().release_all());
    clients.play("a: SELECT 1 => conflict").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_client_has_no_conflict() {
    let mut clients = Clients::start(&format!(
        "{TABLE}; CREATE TABLE r(a); INSERT INTO r(rowid) VALUES (9223372036854775806)"
    ))
    .await;
    for sql in [
        "SELECT max(random()) FROM generate_series(1, 140000)",
        "SELECT hex(substr(randomblob(1100000), -8))",
        "SELECT time_since(time_unix(0))",
        "SELECT time_until(time_unix(0))",
        "SELECT time_now(), julianday()",
        "INSERT INTO r VALUES (random()), (random()), (random()) RETURNING rowid, a",
        "REPLACE INTO t(u) VALUES ('c'), ('c'), ('a'), ('c') RETURNING id",
        "INSERT OR IGNORE INTO t(u) VALUES ('a'), ('d'), ('a'), ('e') RETURNING id",
        "SAVEPOINT s; INSERT INTO t(n) VALUES (1); ROLLBACK TO s; INSERT INTO t(n) VALUES (2); SELECT max(id) FROM t",
    ] {
        clients
            .play(&format!(
                "a: BEGIN CONCURRENT; {sql}; INSERT INTO t(n) VALUES (0); COMMIT"
            ))
            .await;
    }
    // The conflict makes later reservations leave room.
    let script = "
        a: BEGIN CONCURRENT; INSERT INTO t(n) VALUES (1)
        x: INSERT INTO t(n) VALUES (2)
        a: COMMIT => conflict
        a: BEGIN CONCURRENT; INSERT INTO t(n) VALUES (3); SELECT n FROM t ORDER BY id DESC LIMIT 1 => 3
        a: COMMIT";
    clients.play(script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rowids_are_reserved_and_commit_in_any_order() {
    for (definition, insert) in [
        (
            "TABLE r(id INTEGER PRIMARY KEY, a)",
            "INSERT INTO r(a) VALUES ('@')",
        ),
        (
            "TABLE r(id INTEGER PRIMARY KEY AUTOINCREMENT, a UNIQUE)",
            "REPLACE INTO r(a) SELECT '@'",
        ),
        (
            "TABLE r(a UNIQUE)",
            "INSERT INTO r VALUES ('@') ON CONFLICT DO UPDATE SET a = 0",
        ),
        (
            "TABLE r(id INTEGER PRIMARY KEY AUTOINCREMENT, a CHECK (a > '')); CREATE TABLE s(r REFERENCES r DEFERRABLE INITIALLY DEFERRED);
            CREATE VIRTUAL TABLE f USING fts5(a, content=r); CREATE TRIGGER f AFTER INSERT ON r BEGIN INSERT INTO f(rowid, a) VALUES (new.id, new.a); END",
            "INSERT INTO r(a) SELECT value FROM json_each('[\"@\"]')",
        ),
        (
            "VIRTUAL TABLE r USING fts5(a)",
            "INSERT INTO r VALUES ('@')",
        ),
        (
            "VIRTUAL TABLE r USING fts4(a)",
            "INSERT INTO r VALUES ('@')",
        ),
        (
            "VIRTUAL TABLE r USING rtree(id, x, y, +a)",
            "INSERT INTO r VALUES (NULL, 0, 1, '@')",
        ),
    ] {
        let [p, q, r, s, t] = ["p", "q", "r", "s", "t"].map(|it| insert.replace('@', it));
        let script = format!(
            "a: BEGIN CONCURRENT; {p}
            b: BEGIN CONCURRENT; {q}
            a: {r}
            c: BEGIN CONCURRENT; {s}; COMMIT
            a: COMMIT
            b: COMMIT
            x: {t}; SELECT rowid, a FROM r ORDER BY 1 => 1 p 2 q 3 r 4 s 5 t"
        );
        play(&format!("CREATE {definition}"), &script).await;
    }
    let script = "
        a: BEGIN CONCURRENT; INSERT INTO w VALUES ('p')
        b: BEGIN CONCURRENT; INSERT INTO w VALUES ('q'); COMMIT
        a: COMMIT; SELECT * FROM w => p q";
    play("CREATE TABLE w(a PRIMARY KEY) WITHOUT ROWID", script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ordinary_inserts_keep_their_rowids_and_autoincrement_reuses_none() {
    let script = "
        a: BEGIN CONCURRENT; INSERT INTO r(a) VALUES ('p') RETURNING id => 1
        x: INSERT INTO r(a) VALUES ('q') RETURNING id => 1
        x: DELETE FROM r
        a: COMMIT => conflict
        a: BEGIN CONCURRENT; INSERT INTO r(a) VALUES ('p') RETURNING id => 6
        x: INSERT INTO r(a) VALUES ('q') RETURNING id => 2
        b: BEGIN CONCURRENT; INSERT INTO r(a) VALUES ('r'); COMMIT
        a: COMMIT; SELECT seq FROM sqlite_sequence => 11
        a: BEGIN CONCURRENT; INSERT INTO r(a) VALUES ('s') RETURNING id => 16
        b: BEGIN CONCURRENT; INSERT INTO r(a) VALUES ('t'); PRAGMA user_version = 1; ROLLBACK
        x: INSERT INTO r VALUES (16, 'u'), (40, 'v'); DELETE FROM r WHERE id = 16
        a: COMMIT => conflict
        a: BEGIN CONCURRENT; INSERT INTO r(a) VALUES ('w')
        b: BEGIN CONCURRENT; INSERT INTO r(a) VALUES ('y'); COMMIT
        x: INSERT INTO r SELECT 41 + value, 'z' FROM generate_series(1, 150)
        a: COMMIT => conflict
        x: SELECT count(*) FROM r WHERE a = 'z' => 150";
    play(
        "CREATE TABLE r(id INTEGER PRIMARY KEY AUTOINCREMENT, a)",
        script,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_replay_stores_the_time_and_random_numbers_that_the_client_saw() {
    let mut clients = Clients::start("CREATE TABLE r(a DEFAULT (random()), b DEFAULT (hex(randomblob(20))), c DEFAULT (julianday()))").await;
    clients.run('a', "BEGIN CONCURRENT").await;
    let seen = clients
        .run('a', "INSERT INTO r DEFAULT VALUES RETURNING *")
        .await;
    while seen.ends_with(&clients.run('x', "SELECT julianday()").await) {}
    assert_eq!(clients.run('a', "COMMIT").await, "");
    assert_eq!(clients.run('x', "SELECT * FROM r").await, seen);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_replayed_takes_the_lock() {
    let mut clients = Clients::start(&format!("{TABLE}; CREATE TABLE big(a)")).await;
    for (name, sql) in ('A'..).zip([
        "CREATE TABLE IF NOT EXISTS other(a)",
        "CREATE TEMP TABLE other(a)",
        "PRAGMA user_version = 3",
        "INSERT INTO big VALUES (uuid4())",
        "INSERT INTO big VALUES (zeroblob(5000000))",
        "INSERT INTO big SELECT zeroblob(3000) FROM generate_series(1, 1000)",
        &format!("INSERT INTO big VALUES ('{}')", "x".repeat(1 << 20)),
    ]) {
        let script = format!(
            "{name}: BEGIN CONCURRENT; SAVEPOINT s; UPDATE t SET n = n + 1 WHERE id = 1
            x: UPDATE t SET n = 0 WHERE id = 1
            {name}: {sql}
            x: BEGIN IMMEDIATE => !database is locked
            {name}: RELEASE s; COMMIT; SELECT n FROM t WHERE id = 1 => 1"
        );
        clients.play(&script).await;
    }
    let script = "
        x: SELECT count(*) FROM big => 1003
        a: BEGIN CONCURRENT; SELECT n FROM t WHERE id = 1 => 1
        x: UPDATE t SET n = 0
        a: DROP TABLE big => conflict
        a: DELETE FROM t => conflict
        x: BEGIN IMMEDIATE; COMMIT
        a: ROLLBACK; SELECT count(*) FROM t, big => 2006";
    clients.play(script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_commit_ends_the_transaction_and_the_fourth_attempt_takes_the_lock() {
    let mut clients = Clients::start(TABLE).await;
    let attempt = "a: BEGIN CONCURRENT; SELECT n FROM t; UPDATE t SET n = 0 WHERE id = 2";
    let script = format!(
        "{attempt}\n x: BEGIN IMMEDIATE\n a: COMMIT => !database is locked\n x: COMMIT\n a: ROLLBACK"
    );
    clients.play(&script).await;
    for _ in 0..3 {
        clients
            .play(&format!(
                "{attempt}\n x: UPDATE t SET n = n + 1\n a: COMMIT => conflict"
            ))
            .await;
    }
    clients
        .play(&format!(
            "{attempt}\n x: DELETE FROM t => !database is locked\n a: COMMIT"
        ))
        .await;
    clients
        .play(&format!(
            "{attempt}\n x: BEGIN IMMEDIATE; COMMIT\n a: COMMIT"
        ))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_setting_converts_some_forms_of_begin() {
    let mut clients = Clients::start(TABLE).await;
    for (setting, converted) in [("off", 0), ("deferred", 2), ("immediate", 3)] {
        let script = format!(
            "a: PRAGMA ferrolite_concurrent = {setting}; PRAGMA ferrolite_concurrent => {setting}"
        );
        clients.play(&script).await;
        for (nth, begin) in [
            "BEGIN",
            "begin deferred transaction;",
            "BEGIN IMMEDIATE",
            "BEGIN EXCLUSIVE",
        ]
        .iter()
        .enumerate()
        {
            let other = if nth < converted {
                ""
            } else {
                " => !database is locked"
            };
            clients
                .play(&format!(
                    "a: {begin}\n a: DELETE FROM t\n x: UPDATE t SET n = 1{other}\n a: ROLLBACK"
                ))
                .await;
        }
    }
    let script = "
        a: PRAGMA ferrolite_concurrent = sometimes => !requires
        a: PRAGMA case_sensitive_like = ON; BEGIN; UPDATE t SET n = 2 WHERE u LIKE 'A'; SELECT changes() => 0
        a: COMMIT
        b: BEGIN CONCURRENT; UPDATE t SET n = 2 WHERE u LIKE 'A'; SELECT changes() => 1
        b: INSERT OR ROLLBACK INTO t VALUES (1, 1, 1) => !UNIQUE
        b: COMMIT => !no transaction is active";
    clients.play(script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_converted_begin_falls_back_to_its_own_mode() {
    let script = "
        a: PRAGMA ferrolite_concurrent = immediate; CREATE TEMP TABLE own(a)
        a: BEGIN; SELECT n FROM t => 10 20
        x: UPDATE t SET n = 0
        a: SELECT n FROM t => 10 20
        a: COMMIT; BEGIN IMMEDIATE; SELECT n FROM t => 0 0
        x: UPDATE t SET n = 1 => !database is locked
        a: COMMIT";
    play(TABLE, script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_outlives_the_release_of_its_snapshot() {
    let mut clients = Clients::start(TABLE).await;
    let script = "
        a: BEGIN CONCURRENT; INSERT INTO t(n) SELECT n FROM t WHERE id = 1 RETURNING id, n => 3 10
        b: BEGIN CONCURRENT; SELECT n FROM t WHERE id = 2 => 20
        x: UPDATE t SET n = 21 WHERE id = 2";
    clients.play(script).await;
    let database = Arc::clone(&clients.get('x').session().unwrap().database);
    assert!(database.sql.suspend_snapshots().release_all());
    let script = "
        a: SELECT n FROM t => 10 21 10
        b: SELECT 1 => conflict
        a: COMMIT";
    clients.play(script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_conflict_transactions_take_turns() {
    let mut clients = Clients::start(TABLE).await;
    let read = "BEGIN CONCURRENT; SELECT 1; SELECT n FROM t WHERE id = 1";
    let script = format!(
        "a: {read}; DELETE FROM t WHERE id = 2
        b: {read}; UPDATE t SET n = 11 WHERE id = 1; COMMIT
        a: COMMIT => conflict
        b: BEGIN CONCURRENT; SELECT 1 => 1
        a: {read}; UPDATE t SET n = 12 WHERE id = 1; COMMIT
        b: SELECT n FROM t WHERE id = 1 => 12"
    );
    clients.play(&script).await;
    // This ends because the holder of the turn is idle.
    clients.get('a').set_busy_timeout(Duration::from_secs(3600));
    clients.play(&format!("a: {read} => 12")).await;
}
