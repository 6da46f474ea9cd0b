//! Tests of the group commit session.
#![allow(clippy::unwrap_used)]
use super::*;
use crate::sessions::commit_wait::tests::database;

fn session(database: &LiveDatabase) -> GroupCommitSession {
    let memory = PreparedMemory::new(&ferrolite_memory::Account::default());
    GroupCommitSession::new(database, Thresholds::new(false), &memory).unwrap()
}

/// Runs one batch, and checks that it is a valid one and commits at most once.
fn run_batch(
    session: &mut GroupCommitSession,
    database: &LiveDatabase,
    writes: &[&str],
) -> Vec<Verdict> {
    let writes: Vec<Write> = writes.iter().map(|sql| Write::unanswered(sql)).collect();
    let lock = database.sql.write_queue().try_take().unwrap();
    let before = database.observable();
    let (_, verdicts) = session.run(1, lock, |may_share| {
        assert!(writes.len() == 1 || writes.iter().all(may_share));
        writes
    });
    session.session.settle(drop);
    assert!(database.observable() <= before + 1);
    verdicts
}

/// A statement shares a batch once it has run. If it was heavy, it is returned and does not divide the transaction.
#[test]
fn only_known_statements_share_a_batch() {
    let directory = tempfile::tempdir().unwrap();
    let database = database(directory.path());
    let mut session = session(&database);
    let light = "INSERT INTO t VALUES (1)";
    let heavy = "INSERT INTO t SELECT value FROM generate_series(1, 100000)";
    for sql in ["CREATE TABLE t(a)", light, heavy] {
        run_batch(&mut session, &database, &[sql]);
    }
    let verdicts = run_batch(&mut session, &database, &[light, heavy, light]);
    let have_run = verdicts.iter().map(|it| matches!(it, Verdict::Done(Ok(_))));
    assert_eq!(have_run.collect::<Vec<_>>(), [true, false, true]);

    let lock = database.sql.write_queue().try_take().unwrap();
    let (_, verdicts) = session.run(1, lock, |may_share| {
        assert!(!may_share(&Write::unanswered("INSERT INTO t VALUES (2)")));
        Vec::new()
    });
    assert!(verdicts.is_empty());
}

/// Each write in a group gets its own last rowid and change counts.
#[test]
fn each_is_told_of_its_own_write() {
    let directory = tempfile::tempdir().unwrap();
    let database = database(directory.path());
    let mut session = session(&database);
    let mut run = |writes: &[&str]| {
        let verdicts = run_batch(&mut session, &database, writes).into_iter();
        let told = verdicts.map(|verdict| match verdict {
            Verdict::Done(Ok(changed)) => (changed.rows, changed.rowid, changed.total),
            other => panic!("{other:?}"),
        });
        told.collect::<Vec<_>>()
    };
    run(&["CREATE TABLE t(a)"]);
    let (insert, update) = ("INSERT INTO t VALUES (1), (2)", "UPDATE t SET a = 7");
    // A statement has to be known before it shares a transaction.
    run(&[insert]);
    run(&[update]);
    let told = run(&[insert, update, insert]);
    assert_eq!(told, [(2, Some(4), 2), (4, None, 4), (2, Some(6), 2)]);
}

/// A write that was light before may trigger a large cascade in the middle of a group. It is returned, and the others
/// commit.
#[test]
fn a_heavy_write_leaves_its_group() {
    let directory = tempfile::tempdir().unwrap();
    let database = database(directory.path());
    let mut session = session(&database);
    let mut run = |writes: &[&str]| {
        let verdicts = run_batch(&mut session, &database, writes).into_iter();
        let total = verdicts.map(|verdict| match verdict {
            Verdict::Done(changed) => Some(changed.unwrap().total),
            Verdict::Returned => None,
        });
        total.collect::<Vec<_>>()
    };
    let add_parent = "INSERT INTO parent DEFAULT VALUES";
    let delete = "DELETE FROM parent WHERE id = 1";
    run(&["CREATE TABLE parent(id INTEGER PRIMARY KEY)"]);
    run(&["CREATE TABLE child(parent REFERENCES parent ON DELETE CASCADE)"]);
    run(&[delete]);
    run(&[add_parent]);
    for _ in 0..20 {
        run(&["INSERT INTO child SELECT 1 FROM generate_series(1, 500)"]);
    }
    assert_eq!(
        run(&[add_parent, delete, add_parent]),
        [Some(1), None, Some(1)]
    );
    let mut count = |sql| run(&[sql]);
    assert_eq!(count("UPDATE parent SET id = id WHERE id > 1"), [Some(2)]);
    assert_eq!(
        count("DELETE FROM child WHERE rowid IN (1, 10000)"),
        [Some(2)]
    );
}

/// If a shared commit fails, all of its writes are returned and none is kept.
#[test]
fn a_failed_commit_keeps_no_write() {
    let directory = tempfile::tempdir().unwrap();
    let database = database(directory.path());
    let mut session = session(&database);
    let mut run = |writes: &[&str]| run_batch(&mut session, &database, writes);
    let add_parent = "INSERT INTO parent DEFAULT VALUES";
    let add_orphan = "INSERT INTO child VALUES (-1)";
    run(&["CREATE TABLE parent(id INTEGER PRIMARY KEY)"]);
    run(&["CREATE TABLE child(parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED)"]);
    run(&[add_parent]);
    assert!(matches!(run(&[add_orphan])[..], [Verdict::Done(Err(_))]));
    let verdicts = run(&[add_parent, add_orphan]);
    assert!(matches!(
        verdicts[..],
        [Verdict::Returned, Verdict::Returned]
    ));
    let verdicts = run(&[add_parent]);
    let [Verdict::Done(Ok(changed))] = verdicts[..] else {
        panic!("{verdicts:?}");
    };
    assert_eq!(changed.rowid, Some(2));
}
