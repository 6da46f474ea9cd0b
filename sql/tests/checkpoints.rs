//! Checkpoints beside open transactions.
#![allow(clippy::unwrap_used)]

mod support;

#[test]
fn work_between_transactions_waits_for_their_end() {
    let (_directory, database, mut session) = support::open();
    support::run(&mut session, "CREATE TABLE t(a)").unwrap();
    for (begin, end) in [
        ("BEGIN", "COMMIT"),
        ("BEGIN", "ROLLBACK"),
        ("SAVEPOINT s", "RELEASE s"),
    ] {
        let checkpoint = || database.checkpoint(database.view().frame_count());
        support::run(&mut session, begin).unwrap();
        support::run(&mut session, "SELECT * FROM t").unwrap();
        assert!(database.between_transactions(checkpoint).is_none());
        support::run(&mut session, "INSERT INTO t VALUES (1)").unwrap();
        support::run(&mut session, end).unwrap();
        assert_eq!(database.between_transactions(|| end), Some(end));
    }
    support::run(&mut session, "BEGIN").unwrap();
    drop(session);
    assert!(database.between_transactions(|| ()).is_some());
}
