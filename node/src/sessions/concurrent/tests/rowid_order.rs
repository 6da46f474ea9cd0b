//! Transactions that may depend on the order of rowids.

use super::{Clients, play};

const SCHEMA: &str = "
    CREATE TABLE r(id INTEGER PRIMARY KEY AUTOINCREMENT, a, k, u UNIQUE); CREATE INDEX k ON r(k); INSERT INTO r VALUES (100, 'z', 0, 'z');
    CREATE TABLE line(r, a); CREATE TABLE cell(id INTEGER PRIMARY KEY, v); INSERT INTO cell VALUES (0, 0);
    CREATE VIEW newest AS SELECT a FROM r ORDER BY id DESC LIMIT 1; CREATE VIRTUAL TABLE f USING fts5(a, content=r, content_rowid=id);
    CREATE TABLE poke(a); CREATE TRIGGER poke AFTER INSERT ON poke BEGIN UPDATE cell SET v = (SELECT a FROM r WHERE id = new.a - 1) WHERE id = 0; END";

/// Lets another transaction overtake one that runs `sql` after its insert, and expects the `outcome` of its COMMIT. In `sql`, `@` is its rowid.
async fn overtake(clients: &mut Clients, name: char, sql: &str, outcome: &str) {
    clients
        .play(&format!(
            "{name}: BEGIN CONCURRENT; INSERT INTO r(a, k) VALUES ('p', 0)"
        ))
        .await;
    let sql = sql.replace('@', &clients.run(name, "SELECT last_insert_rowid()").await);
    let script = format!(
        "{name}: {sql} => *
        b: BEGIN CONCURRENT; INSERT INTO r(a, k) VALUES ('q', 0); COMMIT
        {name}: COMMIT{outcome}"
    );
    clients.play(&script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_depends_on_the_order_fills_no_gap() {
    let mut clients = Clients::start(SCHEMA).await;
    let values = [
        "SELECT max(id) FROM r",
        "SELECT a FROM newest",
        "SELECT a FROM r LIMIT 1 OFFSET 1",
        "SELECT a FROM r WHERE k = 0 LIMIT 1 OFFSET 1",
        "SELECT a FROM r WHERE u IS NULL",
        "SELECT group_concat(a) FROM r",
        "SELECT count(*) FROM r WHERE id < @",
        "SELECT a FROM r WHERE id IN (@, 100)",
        "SELECT lag(a) OVER (ORDER BY id) FROM r",
        "SELECT a FROM r WHERE id = last_insert_rowid() - 1",
        "SELECT (SELECT id FROM r WHERE u = 'z') < (SELECT id FROM r WHERE id = @)",
        "SELECT seq FROM sqlite_sequence",
        "SELECT a FROM f ORDER BY rowid DESC",
        "SELECT count(*) FROM line WHERE r < @",
    ];
    let others = [
        "INSERT INTO poke VALUES (last_insert_rowid())",
        "INSERT INTO line VALUES (@, 'p'); UPDATE cell SET v = (SELECT a FROM line ORDER BY r DESC) WHERE id = 0",
        "UPDATE r SET k = (SELECT v FROM cell WHERE id = 0) WHERE id = @",
        "UPDATE cell SET v = max(v, @) WHERE id = 0",
        "UPDATE cell SET v = max(v, last_insert_rowid()) WHERE id = 0",
    ];
    let statements = values.map(|it| format!("UPDATE cell SET v = ({it}) WHERE id = 0"));
    for (name, sql) in ('A'..).zip(statements.iter().map(String::as_str).chain(others)) {
        overtake(&mut clients, name, sql, " => conflict").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn other_transactions_fill_gaps() {
    let mut clients = Clients::start(SCHEMA).await;
    for sql in [
        "SELECT * FROM r WHERE id = @",
        "SELECT id FROM r WHERE u = 'z'",
        "UPDATE r SET k = k + 1, u = 'n' || id WHERE id = last_insert_rowid()",
        "DELETE FROM r WHERE id = @ RETURNING *",
        "INSERT INTO line SELECT id, a FROM r WHERE id = @ RETURNING rowid",
        "INSERT INTO line VALUES (@, 'p'), (last_insert_rowid(), 'p')",
        "UPDATE cell SET v = v + 1 WHERE id = 0 AND v >= 0",
        "SELECT max(r) FROM line",
    ] {
        overtake(&mut clients, 'a', sql, "").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ledger_loses_no_amount() {
    let entry =
        |amount| format!("INSERT INTO l(n) SELECT n + {amount} FROM l ORDER BY id DESC LIMIT 1");
    let copy = |amount| {
        format!(
            "UPDATE c SET n = n + {amount} WHERE id = 0; INSERT INTO l(n) SELECT n FROM c WHERE id = 0"
        )
    };
    let schema = "CREATE TABLE l(id INTEGER PRIMARY KEY, n); INSERT INTO l VALUES (1, 100);
        CREATE TABLE c(id INTEGER PRIMARY KEY, n); INSERT INTO c VALUES (0, 100)";
    for (first, second, rowid) in [(entry(5), entry(10), 2), (copy(5), copy(10), 3)] {
        let script = format!(
            "a: BEGIN CONCURRENT; {first}
            b: BEGIN CONCURRENT; {second}; COMMIT
            a: COMMIT => conflict
            x: SELECT * FROM l => 1 100 {rowid} 110"
        );
        play(schema, &script).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_writer_that_reads_the_order_closes_the_gaps() {
    let mut clients = Clients::start(SCHEMA).await;
    for (name, (between, outcome)) in ('A'..).zip([
        (
            "UPDATE cell SET v = (SELECT a FROM r WHERE u = 'z') WHERE id = 0",
            "",
        ),
        (
            "BEGIN; SELECT * FROM newest; COMMIT; UPDATE cell SET v = 1",
            "",
        ),
        ("UPDATE cell SET v = (SELECT * FROM newest)", " => conflict"),
        (
            "BEGIN; SELECT * FROM newest; UPDATE cell SET v = 2; COMMIT",
            " => conflict",
        ),
        (
            "BEGIN CONCURRENT; SELECT max(r) FROM line; UPDATE cell SET v = 3; COMMIT",
            " => conflict",
        ),
    ]) {
        let insert = "BEGIN CONCURRENT; INSERT INTO r(a) VALUES ('p'); INSERT INTO line VALUES (last_insert_rowid(), 'p')";
        clients
            .play(&format!(
                "{name}: {insert}\n b: {insert}; COMMIT\n x: {between}\n {name}: COMMIT{outcome}"
            ))
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_continues_after_its_replay_fills_no_gap() {
    let schema =
        format!("{SCHEMA}; CREATE TABLE child(r REFERENCES r DEFERRABLE INITIALLY DEFERRED)");
    let overtaken = "a: INSERT INTO r(a) VALUES ('p')\n b: BEGIN CONCURRENT; INSERT INTO r(a) VALUES ('q'); COMMIT";
    let script = format!(
        "a: BEGIN CONCURRENT\n {overtaken}
        a: SELECT a, uuid4() FROM newest => conflict
        a: ROLLBACK; BEGIN CONCURRENT; INSERT INTO child VALUES (0)\n {overtaken}
        a: COMMIT => !FOREIGN KEY
        a: SELECT a FROM newest => conflict
        x: DELETE FROM line
        a: ROLLBACK"
    );
    play(&schema, &script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rowids_of_a_statement_are_consecutive() {
    for definition in ["TABLE r(a)", "VIRTUAL TABLE r USING fts5(a)"] {
        let script = "
            a: BEGIN CONCURRENT; INSERT INTO r VALUES ('p'), ('p'), ('p')
            b: BEGIN CONCURRENT; INSERT INTO r VALUES ('q'), ('q'), ('q')
            c: BEGIN CONCURRENT; INSERT INTO r VALUES ('r'); COMMIT
            x: INSERT INTO r(rowid, a) VALUES (5, 's')
            a: COMMIT
            b: COMMIT => conflict
            x: SELECT rowid, a FROM r => 1 p 2 p 3 p 5 s 7 r";
        play(&format!("CREATE {definition}"), script).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rows_of_a_trigger_are_in_commit_order() {
    let schema = "CREATE TABLE t(a); INSERT INTO t VALUES (0); CREATE TABLE log(a);
        CREATE TRIGGER l AFTER UPDATE ON t BEGIN INSERT INTO log VALUES (new.a); END";
    let script = "
        a: BEGIN CONCURRENT; UPDATE t SET a = a + 1; UPDATE t SET a = a + 1
        b: BEGIN CONCURRENT; UPDATE t SET a = a + 1; COMMIT
        a: COMMIT; SELECT rowid, a FROM log => 1 1 2 2 3 3
        a: BEGIN CONCURRENT; UPDATE t SET a = 4; INSERT INTO log VALUES (5)
        b: BEGIN CONCURRENT; INSERT INTO log VALUES (0); COMMIT
        a: COMMIT => conflict";
    play(schema, script).await;
}
