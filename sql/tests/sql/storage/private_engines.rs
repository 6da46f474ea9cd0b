//! A private engine keeps its pages across commits, and still reads what a new session would.

use proptest::prelude::*;

use super::large_transactions::{SUMS, Spilling, fill};
use crate::support::run;

const SCHEMA: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, k, body)";

#[derive(Debug, Clone)]
enum Action {
    Write(String),
    Checkpoint,
    Restart,
    Read,
}

fn action() -> impl Strategy<Value = Action> {
    let write = prop_oneof![
        6 => (1..300).prop_map(|id| format!("UPDATE t SET k = k + 1 WHERE id % 150 = {id} / 2")),
        2 => (1..4u32).prop_map(fill),
        1 => Just(fill(250)),
        1 => Just("UPDATE t SET k = k + 1".to_owned()),
        1 => (2..5).prop_map(|nth| format!("DELETE FROM t WHERE id % {nth} = 0")),
        1 => Just("VACUUM".to_owned()),
        1 => Just("CREATE INDEX IF NOT EXISTS k ON t(k)".to_owned()),
    ];
    prop_oneof![
        6 => write.prop_map(Action::Write),
        2 => Just(Action::Checkpoint),
        2 => Just(Action::Restart),
        4 => Just(Action::Read),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: prop::test_runner::RngSeed::Fixed(79), ..ProptestConfig::default() })]

    #[test]
    fn each_snapshot_is_the_newest(actions in prop::collection::vec(action(), 30)) {
        let spilling = Spilling::new();
        let database = &spilling.database;
        let mut writer = database.connect().unwrap();
        run(&mut writer, SCHEMA).unwrap();
        run(&mut writer, &fill(100)).unwrap();
        let mut private = database.connect_private().unwrap().unwrap();
        for action in actions {
            match action {
                Action::Write(sql) => drop(run(&mut writer, &sql).unwrap()),
                Action::Checkpoint => drop(database.checkpoint(database.view().frame_count()).unwrap()),
                Action::Restart => prop_assert!(spilling.restart()),
                Action::Read => {
                    while !private.renew_snapshot().unwrap() {
                        private = database.connect_private().unwrap().unwrap();
                    }
                    // The first query fits into the cache.
                    for sql in [&format!("{SUMS} WHERE id < 100"), SUMS, &format!("{SUMS} WHERE id < 100")] {
                        prop_assert_eq!(run(&mut private, sql), run(&mut writer, sql));
                    }
                    private.release_snapshot();
                }
            }
        }
    }
}

#[test]
fn only_changed_pages_are_read_again() {
    let spilling = Spilling::new();
    let database = &spilling.database;
    let mut writer = database.connect().unwrap();
    for sql in [SCHEMA, &fill(3), "CREATE TABLE other(a)"] {
        run(&mut writer, sql).unwrap();
    }
    assert!(spilling.restart());
    run(&mut writer, "INSERT INTO other VALUES (1)").unwrap();
    let mut private = database.connect_private().unwrap().unwrap();
    let queries = ["SELECT count(*) FROM t", "SELECT count(*) FROM other"];
    assert!(private.renew_snapshot().unwrap());
    assert_eq!(queries.map(|it| run(&mut private, it).unwrap()), ["3", "1"]);
    // This also changes the first page.
    run(&mut writer, "INSERT INTO other VALUES (zeroblob(5000))").unwrap();
    assert!(private.renew_snapshot().unwrap());
    assert_eq!(
        run(&mut private, "PRAGMA page_count"),
        run(&mut writer, "PRAGMA page_count")
    );
    // Without a snapshot, only cached pages can be read.
    private.release_snapshot();
    assert_eq!(
        queries.map(|it| run(&mut private, it).ok()),
        [Some("3".to_owned()), None]
    );
}

#[test]
fn a_suspension_releases_idle_snapshots() {
    let spilling = Spilling::new();
    let database = &spilling.database;
    let mut writer = database.connect().unwrap();
    run(&mut writer, SCHEMA).unwrap();
    let mut private = database.connect_private().unwrap().unwrap();
    assert!(private.renew_snapshot().unwrap());
    run(&mut writer, &fill(1)).unwrap();
    let suspension = database.suspend_snapshots();
    assert!(!suspension.release_all() && !spilling.restart());
    private.pause_snapshot();
    assert!(suspension.release_all() && spilling.restart());
    assert!(private.renew_snapshot().unwrap_err().is_busy());
    drop(suspension);
    assert!(!private.resume_snapshot());
    assert!(private.renew_snapshot().unwrap());
    assert_eq!(run(&mut private, "SELECT count(*) FROM t").unwrap(), "1");
}
