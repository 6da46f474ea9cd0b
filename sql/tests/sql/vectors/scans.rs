//! The scans of `vector_top_k`: snapshots, checkpoints and budgets.

use std::sync::Arc;

use fastrand::Rng;
use ferrolite_pager::PageFile;
use ferrolite_sql::{Database, Error, Session};
use ferrolite_wal::view::{FrameLocation, PageSource, WalView};

use super::functions::random_vector;
use crate::support::run;

struct Checkpointed(Arc<PageFile>);

impl PageSource for Checkpointed {
    fn read_from_log(&self, _: u32, _: FrameLocation, _: &mut [u8]) -> std::io::Result<()> {
        unreachable!("no frame is bound to the log")
    }

    fn read_from_file(&self, page_no: u32, page: &mut [u8]) -> std::io::Result<()> {
        self.0
            .read_at(u64::from(page_no - 1) * 4096, page)
            .map(drop)
    }
}

fn filled(rng: &mut Rng) -> (tempfile::TempDir, Arc<Database>, Session) {
    let directory = tempfile::tempdir().unwrap();
    let file = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
    let view = WalView::new(4096, 1 << 30, Box::new(Checkpointed(Arc::clone(&file))));
    let database = Database::open("a", file, Arc::new(view)).unwrap();
    let mut session = database.connect().unwrap();
    run(
        &mut session,
        "CREATE TABLE t(id INTEGER PRIMARY KEY, padding, e F32_BLOB(20))",
    )
    .unwrap();
    run(&mut session, "CREATE INDEX i ON t(libsql_vector_idx(e))").unwrap();
    write(&mut session, rng, 300);
    (directory, database, session)
}

/// Writes rows of up to three pages.
fn write(session: &mut Session, rng: &mut Rng, count: usize) {
    let row = |_| {
        format!(
            "({}, zeroblob({}), vector('{}'))",
            rng.u16(..400),
            rng.u16(..10_000),
            random_vector(rng, 20)
        )
    };
    let rows = Vec::from_iter((0..count).map(row)).join(",");
    run(session, &format!("REPLACE INTO t VALUES {rows}")).unwrap();
}

#[test]
fn a_search_sees_exactly_its_snapshot() {
    let mut rng = Rng::with_seed(1);
    let (_directory, database, mut writer) = filled(&mut rng);
    let mut readers = [(); 2].map(|()| database.connect().unwrap());
    for round in 0..40 {
        if rng.bool() {
            write(&mut writer, &mut rng, 10);
        }
        match rng.u8(..8) {
            0 => _ = run(&mut writer, "VACUUM").unwrap(),
            1..3 => {
                let lock = database.write_queue().try_take().unwrap();
                assert!(matches!(
                    database.restart_wal(&lock),
                    Ok(_) | Err(Error::Busy)
                ));
            }
            3..6 => assert!(matches!(
                database.checkpoint(database.view().frame_count()),
                Ok(_) | Err(Error::Busy)
            )),
            _ => {}
        }
        for reader in &mut readers {
            if rng.u8(..3) == 0 {
                let sql = if reader.in_transaction() {
                    "COMMIT"
                } else {
                    "BEGIN"
                };
                run(reader, sql).unwrap();
            }
            let (query, k) = (random_vector(&mut rng, 20), rng.choice([7, 999]).unwrap());
            let found = run(
                reader,
                &format!("SELECT id FROM vector_top_k('i', '{query}', {k})"),
            );
            let sorted = format!(
                "SELECT id FROM t ORDER BY vector_distance_cos(e, '{query}'), id LIMIT {k}"
            );
            assert_eq!(
                found.unwrap(),
                run(reader, &sorted).unwrap(),
                "round {round}"
            );
        }
    }
}

#[test]
fn both_scans_can_be_stopped() {
    let mut rng = Rng::with_seed(2);
    let (_directory, database, mut session) = filled(&mut rng);
    run(
        &mut session,
        "CREATE INDEX partial ON t(libsql_vector_idx(e)) WHERE id",
    )
    .unwrap();
    for index in ["i", "partial"] {
        let mut session = database.connect().unwrap();
        let sql = format!(
            "SELECT id FROM vector_top_k('{index}', '{}', 1)",
            random_vector(&mut rng, 20)
        );
        session.set_allowance(Some(10_000));
        assert!(matches!(
            run(&mut session, &sql),
            Err(Error::AllowanceExceeded)
        ));
        session.set_allowance(None);
        run(&mut session, &sql).unwrap();
        let mut statement = session.prepare(&sql).unwrap().unwrap();
        session.interrupt_when(|| true);
        assert!(matches!(
            session.step(&mut statement),
            Err(Error::Interrupted)
        ));
    }
}
