//! The memory of a transaction does not depend on its size, however it commits.
//!
//! The engine indexes each frame that has a page number, and holds those of a commit in memory. Their count therefore
//! stands for its memory use.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrolite_memory::{Account, Purpose};
use ferrolite_pager::PageFile;
use ferrolite_sql::error::code;
use ferrolite_sql::{Database, Error, Host, Limits, Memory, Resources, Session, Step};
use ferrolite_wal::backend::{Backend, BackendFile, MemBackend};
use ferrolite_wal::view::{TakenTransaction, WalView};
use proptest::prelude::*;

use super::checkpoints::FilePages;
use crate::support::{open, run};

const CACHE_PAGES: u32 = 200;
pub(super) const SUMS: &str =
    "SELECT count(*), sum(id), sum(k), sum(length(body) * id), sum(unicode(body)) FROM t";

pub(super) fn fill(rows: u32) -> String {
    format!(
        "INSERT INTO t(k, body) SELECT value * 7919 % 10007, char(65 + value % 26) || hex(zeroblob(1500))
        FROM generate_series(1, {rows})"
    )
}

/// A database whose view spills after four pages.
pub(super) struct Spilling {
    spill: Arc<dyn BackendFile>,
    pub(super) database: Arc<Database>,
    _directory: tempfile::TempDir,
}

impl Spilling {
    pub(super) fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let file = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
        let spill = MemBackend::new().open("spill", true).unwrap();
        let view = WalView::new(4096, 1 << 30, Box::new(FilePages(Arc::clone(&file))));
        let view = view.with_spill(Arc::clone(&spill), 4 << 12);
        let database = Database::open("a", file, Arc::new(view)).unwrap();
        let mut limits = Limits::default();
        limits.cache_pages = Some(CACHE_PAGES);
        database.set_limits(limits);
        Self {
            spill,
            database,
            _directory: directory,
        }
    }

    fn pages(&self) -> BTreeMap<u32, Vec<u8>> {
        let snapshot = self.database.copy().unwrap();
        let read = |page_no| {
            let mut page = vec![0; 4096];
            snapshot.read(page_no, &mut page).unwrap();
            (page_no, page)
        };
        (1..=snapshot.pages()).map(read).collect()
    }

    fn indexed_frames(&self, transaction: &TakenTransaction) -> usize {
        let is_indexed = |frame: &u64| {
            let mut page_no = [0; 4];
            let position = 32 + (frame - 1) * (24 + 4096);
            let view = self.database.view();
            view.read_at(position, &mut page_no).unwrap();
            page_no != [0; 4]
        };
        let frames = transaction.first_frame..=transaction.last_frame;
        frames.filter(is_indexed).count()
    }

    pub(super) fn restart(&self) -> bool {
        let lock = self.database.write_queue().try_take();
        lock.is_some_and(|lock| self.database.restart_wal(&lock).unwrap())
    }
}

/// A leader, and a follower that applies its transactions.
struct Pair {
    leader: Spilling,
    follower: Spilling,
    session: Session,
    /// The most indexed frames that a transaction has had on either, and the most pages.
    most_frames: usize,
    most_pages: u64,
}

const SCHEMA: &str = "CREATE TABLE t(id INTEGER PRIMARY KEY, k INT, spare DEFAULT 1, body TEXT)";

impl Pair {
    fn new() -> Self {
        let leader = Spilling::new();
        let mut pair = Self {
            session: leader.database.connect().unwrap(),
            leader,
            follower: Spilling::new(),
            most_frames: 0,
            most_pages: 0,
        };
        pair.write(SCHEMA).unwrap();
        pair
    }

    /// Runs a statement, and drops it after at most `rows` rows.
    fn write_rows(&mut self, sql: &str, rows: usize) -> Result<(), Error> {
        let session = &mut self.session;
        let mut statement = session.prepare(sql)?.unwrap();
        if session.lacks_write_lock(&statement) {
            session.take_write_lock(self.leader.database.write_queue().try_take().unwrap());
        }
        let mut steps = (0..rows).map(|_| session.step(&mut statement));
        let end = steps.find(|step| *step != Ok(Step::Row));
        drop(statement);
        let mut taken = None;
        session.settle(|transaction| taken = Some(transaction));
        if let Some(transaction) = taken {
            self.replicate(&transaction);
        }
        end.transpose().map(drop)
    }

    fn write(&mut self, sql: &str) -> Result<(), Error> {
        self.write_rows(sql, usize::MAX)
    }

    fn replicate(&mut self, transaction: &TakenTransaction) {
        let pages = self.leader.database.view().pages_of(transaction);
        let pages = pages.map(Result::unwrap);
        let pages: Vec<_> = pages.map(|it| (it.page_no, it.image.to_vec())).collect();
        assert_eq!(pages.len() as u64, transaction.pages);
        let follower = &self.follower.database;
        let lock = follower.write_queue().try_take().unwrap();
        let mut applier = follower.applier().unwrap();
        let pages = pages.into_iter().map(Ok::<_, Error>);
        let applied = applier.apply_bounded(&lock, transaction.db_size, pages);
        let applied = applied.unwrap();
        assert_eq!(applied.pages, transaction.pages, "each page is sent once");
        let frames = self.leader.indexed_frames(transaction);
        let frames = frames.max(self.follower.indexed_frames(&applied));
        self.most_frames = self.most_frames.max(frames);
        self.most_pages = self.most_pages.max(transaction.pages);
    }

    /// Both have the same pages, before and after a checkpoint.
    fn assert_consistent(&mut self) {
        let pages = self.leader.pages();
        for node in [&self.follower, &self.leader] {
            assert!(node.pages() == pages);
            assert!(node.restart());
            assert!(node.pages() == pages);
            assert_eq!(node.spill.len().unwrap(), 0);
        }
        let report = run(&mut self.session, "PRAGMA integrity_check");
        assert_eq!(report.unwrap(), "ok");
    }
}

#[test]
fn every_way_to_commit_is_bounded() {
    let fill = fill(1200).replace('\n', " ");
    let mut pair = Pair::new();
    for script in [
        &fill,
        "UPDATE t SET k = k + 1",
        "UPDATE OR FAIL t SET k = k + 1 RETURNING id",
        "CREATE TABLE copy AS SELECT * FROM t",
        "CREATE INDEX by_body ON copy(body)",
        "REINDEX copy",
        "DROP INDEX by_body\nDELETE FROM copy WHERE id % 9",
        "CREATE TRIGGER refill AFTER DELETE ON copy WHEN old.id = 9 BEGIN UPDATE t SET k = -k; END
        DELETE FROM copy",
        "BEGIN\nUPDATE t SET k = k + 1\nUPDATE t SET k = k + 1\nCOMMIT",
    ] {
        (pair.most_frames, pair.most_pages) = (0, 0);
        script.lines().for_each(|sql| pair.write(sql).unwrap());
        assert!(pair.most_pages > 1000, "{script}: {}", pair.most_pages);
        assert!(pair.most_frames < 700, "{script}: {}", pair.most_frames);
    }
    pair.assert_consistent();
}

/// Under a savepoint, which ALTER TABLE also opens, the frames of a statement are indexed up to 16 times the cache.
#[test]
fn commits_after_savepoints_are_bounded() {
    let mut pair = Pair::new();
    pair.write(&fill(4500)).unwrap();
    for script in [
        "SAVEPOINT a\nUPDATE t SET k = k + 1\nRELEASE a",
        "ALTER TABLE t DROP COLUMN spare",
    ] {
        (pair.most_frames, pair.most_pages) = (0, 0);
        script.lines().for_each(|sql| pair.write(sql).unwrap());
        assert!(pair.most_pages > 4500, "{script}: {}", pair.most_pages);
        assert!(pair.most_frames < 3900, "{script}: {}", pair.most_frames);
    }
    pair.assert_consistent();
}

#[test]
fn unfinished_statements_do_not_matter() {
    let mut pair = Pair::new();
    pair.write(&fill(1200)).unwrap();
    let mut query = pair.session.prepare("SELECT id FROM t").unwrap().unwrap();
    assert_eq!(pair.session.step(&mut query), Ok(Step::Row));
    for sql in ["BEGIN", "UPDATE t SET k = 1", "COMMIT"] {
        pair.write(sql).unwrap();
    }
    let steps = std::iter::repeat_with(|| pair.session.step(&mut query).unwrap());
    assert_eq!(steps.take_while(|it| *it == Step::Row).count(), 1199);
    // Dropping the statement commits it.
    let update = "UPDATE t SET k = k + 1 RETURNING id";
    pair.write_rows(update, 1).unwrap();
    let sum = run(&mut pair.session, "SELECT sum(k) FROM t");
    assert_eq!(sum.unwrap(), "2400");
    assert!(pair.most_frames < 700, "{}", pair.most_frames);
    pair.assert_consistent();
}

#[derive(Debug)]
struct Unmeasured;

impl Host for Unmeasured {
    fn memory(&self) -> Option<Memory> {
        None
    }

    fn thread_touched_bytes(&self) -> Option<u64> {
        None
    }

    fn temporary_free_bytes(&self) -> Option<u64> {
        None
    }
}

#[test]
fn a_transaction_is_refused_before_its_commit_lacks_memory() {
    let mut pair = Pair::new();
    let account = Account::new(64 << 20);
    let mut limits = Limits::default();
    limits.resources = Some(Resources::new(Unmeasured).with_account(account.clone()));
    pair.session.set_limits(limits);
    let mut others = account.charge(Purpose::Requests);
    others.settle(59 << 20);
    assert_eq!(pair.write(&fill(600)).unwrap_err().code(), code::NOMEM);
    drop(others);
    pair.write("BEGIN").unwrap();
    pair.write(&fill(600)).unwrap();
    assert!(account.charged_for(Purpose::Commits) > 1 << 20);
    pair.write("COMMIT").unwrap();
    assert_eq!(account.charged_for(Purpose::Commits), 0);
    let rows = run(&mut pair.session, "SELECT count(*) FROM t");
    assert_eq!(rows.unwrap(), "600");
}

#[derive(Debug, Clone)]
enum Action {
    Sql(String),
    /// Another session takes a snapshot, which it reads at the next such action.
    Read,
    Checkpoint,
}

fn action() -> impl Strategy<Value = Action> {
    let control = prop::sample::select(vec![
        "BEGIN",
        "COMMIT",
        "ROLLBACK",
        "SAVEPOINT a",
        "SAVEPOINT b",
        "ROLLBACK TO a",
        "ROLLBACK TO b",
        "RELEASE a",
        "RELEASE b",
        // This fails at the last row.
        "UPDATE t SET k = -k, id = iif(id = (SELECT max(id) FROM t), 'x', id)",
    ]);
    let update =
        |n| format!("UPDATE t SET k = k + 1, body = char(64 + {n}) || body WHERE id % {n} = 0");
    let sql = prop_oneof![
        5 => control.prop_map(str::to_owned),
        1 => (1..400_u32).prop_map(fill),
        3 => (1..4).prop_map(update),
        1 => (2..5).prop_map(|n| format!("DELETE FROM t WHERE k % {n} = 0")),
    ];
    prop_oneof![8 => sql.prop_map(Action::Sql), 1 => Just(Action::Read), 1 => Just(Action::Checkpoint)]
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 100, ..ProptestConfig::with_cases(4) })]

    /// The reference is a database that never spills.
    #[test]
    fn spilling_changes_no_result(actions in prop::collection::vec(action(), 25)) {
        let mut pair = Pair::new();
        let (_directory, database, mut reference) = open();
        run(&mut reference, "PRAGMA cache_size = 8000").unwrap();
        run(&mut reference, SCHEMA).unwrap();
        let mut readers = [pair.leader.database.connect().unwrap(), database.connect().unwrap()];
        let start = [Action::Sql(fill(500)), Action::Read];
        let end = [Action::Read, Action::Sql("COMMIT".to_owned())];
        for action in start.iter().chain(&actions).chain(&end) {
            match action {
                Action::Sql(sql) => {
                    prop_assert_eq!(pair.write(sql), run(&mut reference, sql).map(drop), "{}", sql);
                    prop_assert_eq!(run(&mut pair.session, SUMS), run(&mut reference, SUMS), "{}", sql);
                }
                Action::Read => {
                    let [seen, expected] = readers.each_mut().map(|reader| {
                        let sums = run(reader, SUMS).unwrap();
                        let _ = run(reader, "COMMIT");
                        run(reader, "BEGIN").unwrap();
                        run(reader, "SELECT 1 FROM sqlite_schema").unwrap();
                        sums
                    });
                    prop_assert_eq!(seen, expected);
                }
                Action::Checkpoint => {
                    let leader = &pair.leader.database;
                    let done = leader.checkpoint(leader.view().committed_frames());
                    prop_assert!(done.as_ref().err().is_none_or(Error::is_busy), "{:?}", done);
                }
            }
        }
        drop(readers);
        pair.assert_consistent();
    }
}
