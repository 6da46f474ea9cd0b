//! Sessions share one limit for their page caches, and idle sessions release their pages.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use bytes::Bytes;
use ferrolite_pager::PageFile;
use ferrolite_sql::error::code;
use ferrolite_sql::{Caches, Database, Session, Step};
use ferrolite_wal::view::{FrameLocation, PageSource, WalView};

const PAGE: u32 = 4096;
const FEW_BYTES: u64 = 16 * PAGE as u64;

/// A log of one entry that counts page reads.
#[derive(Clone, Default)]
struct Log {
    pages: Arc<Mutex<HashMap<u32, Bytes>>>,
    reads: Arc<AtomicU64>,
}

impl PageSource for Log {
    fn read_from_log(&self, _: u32, place: FrameLocation, page: &mut [u8]) -> std::io::Result<()> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        page.copy_from_slice(&self.pages.lock()[&place.offset]);
        Ok(())
    }
    fn read_from_file(&self, _: u32, _: &mut [u8]) -> std::io::Result<()> {
        unreachable!("nothing is checkpointed")
    }
}

/// A database of about 1,000 pages, all of them in the log.
struct Node {
    log: Log,
    caches: Arc<Caches>,
    database: Arc<Database>,
    _dir: tempfile::TempDir,
}

impl Node {
    fn new(cache_bytes: u64, transaction_bytes: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let file = Arc::new(PageFile::open(&dir.path().join("file")).unwrap());
        let log = Log::default();
        let view = Arc::new(WalView::new(PAGE, transaction_bytes, Box::new(log.clone())));
        let caches = Arc::new(Caches::new(cache_bytes));
        let database = Database::open_any(Arc::clone(&caches), None, "test", file, view).unwrap();
        let node = Self {
            log,
            caches,
            database,
            _dir: dir,
        };
        let mut session = node.database.connect().unwrap();
        node.run(
            &mut session,
            "CREATE TABLE t(id INTEGER PRIMARY KEY, b BLOB)",
        );
        for _ in 0..4 {
            node.run(
                &mut session,
                "INSERT INTO t(b) SELECT zeroblob(3500) FROM generate_series(1, 250)",
            );
        }
        node
    }

    /// Runs a statement and returns the number of pages read.
    fn run(&self, session: &mut Session, sql: &str) -> u64 {
        let before = self.log.reads.load(Ordering::Relaxed);
        let mut statement = session.prepare(sql).unwrap().unwrap();
        if statement.needs_write_lock() && !session.has_write_lock() {
            session.take_write_lock(self.database.write_queue().try_take().unwrap());
        }
        while session.step(&mut statement).unwrap() == Step::Row {}
        drop(statement);
        let view = self.database.view();
        session.settle(|transaction| {
            let mut places = Vec::new();
            for page in view.pages_of(&transaction).map(Result::unwrap) {
                let offset = page.frame as u32;
                self.log.pages.lock().insert(offset, page.image);
                places.push((
                    page.frame,
                    FrameLocation {
                        index: 1,
                        offset,
                        len: PAGE,
                        encoding: 0,
                    },
                ));
            }
            view.bind(places);
        });
        self.log.reads.load(Ordering::Relaxed) - before
    }
}

const SCAN: &str = "SELECT sum(length(b)) FROM t";
const BY_KEY: &str = "SELECT length(b) FROM t WHERE id = 500";

/// Many clients that have each read a table cache no more than the limit plus a few pages each, and nothing once they
/// are idle.
#[test]
fn many_sessions_have_one_bound() {
    let limit = 4 << 20;
    let node = Node::new(limit, 1 << 30);
    let mut sessions: Vec<_> = (0..50).map(|_| node.database.connect().unwrap()).collect();
    for round in 0..2 {
        for session in &mut sessions {
            assert!(node.run(session, SCAN) > 900 || round > 0);
            assert!(node.caches.granted_bytes() <= limit + 50 * FEW_BYTES);
        }
    }
    for session in &mut sessions {
        node.run(session, BY_KEY);
        assert_eq!(node.run(session, BY_KEY), 0, "who is at work remembers");
    }
    for session in &mut sessions {
        session.release_cache();
        // Another session may have run a statement for this one.
        session.settle(drop);
    }
    assert_eq!(node.caches.granted_bytes(), 0);
    for session in &mut sessions {
        assert!(
            node.run(session, BY_KEY) >= 2,
            "it has given its pages back"
        );
    }
    drop(sessions);
    assert_eq!(node.caches.granted_bytes(), 0);
}

/// With few clients, each gets the default cache size, or more on request while the limit allows it.
#[test]
fn few_sessions_get_their_requested_size() {
    let node = Node::new(64 << 20, 1 << 30);
    let mut session = node.database.connect().unwrap();
    node.run(&mut session, "SELECT b FROM t WHERE id < 400");
    assert_eq!(node.run(&mut session, "SELECT b FROM t WHERE id < 400"), 0);
    assert_eq!(node.caches.granted_bytes(), 500 * u64::from(PAGE));
    node.run(&mut session, "PRAGMA cache_size = 4000");
    node.run(&mut session, SCAN);
    assert_eq!(node.run(&mut session, SCAN), 0);
    node.run(&mut session, "PRAGMA cache_size = -1000000");
    assert!(node.caches.granted_bytes() <= 64 << 20);
}

/// A session in a transaction keeps its cache, even when idle.
#[test]
fn no_cache_release_in_a_transaction() {
    let node = Node::new(1 << 20, 1 << 30);
    let mut session = node.database.connect().unwrap();
    node.run(&mut session, "BEGIN IMMEDIATE");
    node.run(
        &mut session,
        "UPDATE t SET b = zeroblob(3000) WHERE id < 300",
    );
    let granted = node.caches.granted_bytes();
    assert_eq!(granted, 500 * u64::from(PAGE), "a writer has enough");
    session.release_cache();
    assert_eq!(node.caches.granted_bytes(), granted);
    node.run(&mut session, "COMMIT");
    session.release_cache();
    assert_eq!(node.caches.granted_bytes(), 0);
    node.run(&mut session, "UPDATE t SET b = zeroblob(30) WHERE id < 300");
}

/// Without a spill file, the transaction size limit also applies to VACUUM. Free pages do not count.
#[test]
fn vacuum_in_memory_is_limited() {
    let node = Node::new(1 << 20, 3 << 20);
    let mut session = node.database.connect().unwrap();
    let mut statement = session.prepare("VACUUM").unwrap().unwrap();
    session.take_write_lock(node.database.write_queue().try_take().unwrap());
    let refused = session.step(&mut statement).unwrap_err();
    assert_eq!(refused.code(), code::TOOBIG);
    let message = refused.to_string();
    assert!(message.contains("--max-transaction-mib"), "{message}");
    assert_eq!(node.database.view().staged_frames(), 0);
    drop(statement);
    session.settle(|_| panic!("nothing was done"));
    node.run(&mut session, "DELETE FROM t WHERE id > 500");
    node.run(&mut session, "VACUUM");
    node.run(&mut session, BY_KEY);
}

/// A full cache admits the pages that a session then reads repeatedly.
#[test]
fn a_full_cache_admits_hot_pages() {
    let node = Node::new(64 << 20, 1 << 30);
    let mut session = node.database.connect().unwrap();
    node.run(&mut session, SCAN);
    let often = "SELECT length(b) FROM t WHERE id IN (610, 630, 650, 670, 690, 710, 730, 750)";
    assert!(node.run(&mut session, often) > 0);
    for _ in 0..600 {
        node.run(&mut session, often);
    }
    assert_eq!(node.run(&mut session, often), 0);
}

#[test]
fn the_requested_size_is_reported_although_a_sort_gets_less() {
    crate::support::play(
        "PRAGMA cache_size => -2000
        PRAGMA cache_size = -1000000
        PRAGMA cache_size => -1000000
        SELECT cache_size FROM pragma_cache_size ORDER BY 1 => -1000000
        PRAGMA cache_size = 1
        PRAGMA cache_size => 1",
    );
}
