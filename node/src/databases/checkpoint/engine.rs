//! Checkpoints of databases that an SQL engine has open.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_consensus::Index;
use ferrolite_sql::{Suspension, WriteLock};
use tokio::time::Instant;

use crate::databases::live::{Committed, LiveDatabase};
use crate::error::Error;
use crate::storage::store::Store;

/// A log view with more frames than this is restarted, which briefly blocks writers.
const RESTART_FRAMES: u64 = 16_384;

/// With more frames than this, concurrent transactions must give up their snapshots for the restart.
const OVERDUE_FRAMES: u64 = 2 * RESTART_FRAMES;
/// Timeout for their running statements.
const SUSPENSION_TIMEOUT: Duration = Duration::from_millis(20);

/// A restart copies at most this many frames while it blocks writers, unless that fails [`CATCH_UP_ROUNDS`] times.
const MAX_BLOCKING_FRAMES: u64 = 256;
const CATCH_UP_ROUNDS: usize = 3;

/// Timeout for acquiring the write lock, and then for the submitted transactions to commit.
const RESTART_TIMEOUT: Duration = Duration::from_millis(100);
const SETTLE_PAUSE: Duration = Duration::from_micros(200);

/// Makes the engines copy committed pages into the files, as far as their readers allow, and advances the mark. The
/// engines contain everything up to `applied`; entries from `open_from` onward do not count as done. Returns the index
/// up to which the files are complete.
pub(crate) fn checkpoint<'a>(
    store: &Store,
    databases: &'a [Arc<LiveDatabase>],
    applied: Index,
    open_from: Option<Index>,
) -> Result<Index, Error> {
    let mut done = open_from.map_or(applied, |open| applied.min(open.saturating_sub(1)));
    if done <= store.mark.done() {
        return Ok(store.mark.done());
    }
    // Engines run ahead, so they may copy pages of entries that were not applied when this checkpoint was requested.
    // The mark must cover all of them, because the pages' log indexes and the end of a snapshot are derived from it.
    let plan: Vec<_> = databases
        .iter()
        .map(|database| (database, database.committed_through()))
        .collect();
    let newest = plan.iter().map(|(_, committed)| committed.index).max();
    if !store.begin(newest.unwrap_or(0).max(applied))? {
        return Ok(store.mark.done());
    }
    // A database without new frames may have been closed as idle since the checkpoint was queued.
    let has_work =
        |database: &LiveDatabase| database.needed_from().is_some() || !database.sql.is_closed();
    let (dirty, clean): (Vec<_>, Vec<_>) = plan
        .into_iter()
        .filter(|(database, _)| has_work(database))
        .partition(|(database, _)| database.needed_from().is_some());
    let copy = |(database, committed): (&'a Arc<LiveDatabase>, Committed)| {
        debug_assert!(
            committed.index <= store.mark.target(),
            "the engine of {} copies pages that are newer than the mark allows",
            database.name
        );
        (database, database.checkpoint(committed.frame))
    };
    let mut copied = store.databases.in_parallel(dirty, copy);
    copied.extend(clean.into_iter().map(copy));
    for (database, copied) in copied {
        let (needed, was_busy) = match copied {
            Ok(needed) => (needed, false),
            // A reader that started while the log view was empty blocks the checkpoint. The pages stay in the log.
            Err(error) if error.is_busy() => (database.needed_from(), true),
            // A page that the engine must read is corrupt. The pages stay in the log until it is repaired.
            Err(_) if has_corrupt_pages(store, database) => (database.needed_from(), true),
            // The database was closed concurrently. Its pages stay in the log for now.
            Err(error) if error.is_closed() => return Ok(store.mark.done()),
            Err(error) => return Err(error.into()),
        };
        if let Some(needed) = needed {
            done = done.min(needed.saturating_sub(1));
            let kept_bytes = store.log.bytes_from(needed);
            if kept_bytes > store.settings.options().reader_log_bytes {
                log::warn!(
                    database:% = database.name,
                    kept_bytes;
                    "readers are retaining too much of the log; invalidating their snapshots"
                );
                database.revoke_snapshots();
                drop(suspend_snapshots(store, database));
            }
        }
        if is_overdue(database) || !was_busy && database.sql.view().frame_count() > RESTART_FRAMES {
            start_over(store, database)?;
        }
    }
    if store.sync_pages()? {
        store.finish(done, |_| true)?;
    }
    Ok(store.mark.done())
}

fn is_overdue(database: &LiveDatabase) -> bool {
    database.sql.view().frame_count() > OVERDUE_FRAMES && database.sql.has_private_engines()
}

/// Releases the snapshots of concurrent transactions, which continue on later ones.
fn suspend_snapshots<'a>(store: &Store, database: &'a LiveDatabase) -> Suspension<'a> {
    let suspension = database.sql.suspend_snapshots();
    let deadline = Instant::now() + SUSPENSION_TIMEOUT;
    while !suspension.release_all() && store.workers.may_wait() && Instant::now() < deadline {
        std::thread::sleep(SETTLE_PAUSE);
    }
    suspension
}

fn has_corrupt_pages(store: &Store, database: &LiveDatabase) -> bool {
    let file = store.file(&database.name);
    file.is_ok_and(|file| !file.corrupt_pages().is_empty())
}

/// Takes the write lock and waits for the submitted transactions to commit. Returns `None` after a timeout.
fn block_writers(store: &Store, database: &LiveDatabase) -> Option<WriteLock> {
    let timeout = if store.workers.may_wait() {
        RESTART_TIMEOUT
    } else {
        Duration::ZERO
    };
    let lock = database.sql.write_queue().wait(timeout)?;
    let deadline = Instant::now() + timeout;
    while !database.is_settled() || !database.is_bound() {
        if Instant::now() >= deadline {
            return None;
        }
        std::thread::sleep(SETTLE_PAUSE);
    }
    Some(lock)
}

/// Blocks writers once few committed frames remain to be copied. The lock often becomes free just after a large
/// transaction, whose pages are then copied without it. Returns `None` if the view cannot be restarted now.
fn catch_up(store: &Store, database: &LiveDatabase) -> Result<Option<WriteLock>, Error> {
    let view = database.sql.view();
    for _ in 0..CATCH_UP_ROUNDS {
        let lock = block_writers(store, database);
        let committed = database.committed_through();
        if lock.is_none() || committed.frame <= view.backfilled() + MAX_BLOCKING_FRAMES {
            return Ok(lock);
        }
        drop(lock);
        drop(is_overdue(database).then(|| suspend_snapshots(store, database)));
        if !store.begin(committed.index)? {
            return Ok(None);
        }
        if let Err(error) = database.checkpoint(committed.frame) {
            log::debug!(database:% = database.name, error:%; "cannot prepare the restart of the log view");
        }
        if view.backfilled() < committed.frame {
            return Ok(None);
        }
    }
    // The writers are faster than the checkpoint, so they must wait for it.
    Ok(block_writers(store, database))
}

/// Restarts a database's log view if that is possible now. Otherwise the next checkpoint tries again.
fn start_over(store: &Store, database: &LiveDatabase) -> Result<(), Error> {
    let Some(lock) = catch_up(store, database)? else {
        return Ok(());
    };
    // Everything committed in the meantime is written to the file as well.
    if !store.begin(database.committed_through().index)? {
        return Ok(());
    }
    let _suspension = is_overdue(database).then(|| suspend_snapshots(store, database));
    match database.start_over(&lock) {
        Ok(true) => log::debug!(database:% = database.name; "restarted the log view"),
        Ok(false) => {
            log::debug!(database:% = database.name; "a reader prevents restarting the log view")
        }
        Err(error) => {
            log::warn!(database:% = database.name, error:%; "cannot restart the log view")
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::options::Options;
    use crate::storage::open::open_for_test;

    /// Runs a statement as a session does, and records that entry `index` commits it.
    fn write(database: &LiveDatabase, sql: &str, index: Index) {
        let mut session = database.sql.connect().unwrap();
        let mut statement = session.prepare(sql).unwrap().unwrap();
        session.take_write_lock(database.sql.write_queue().try_take().unwrap());
        while session.step(&mut statement).unwrap() == ferrolite_sql::Step::Row {}
        drop(statement);
        session.settle(|transaction| {
            let last = Committed {
                frame: transaction.last_frame,
                index,
            };
            database.committed(transaction.number, last, index, transaction.db_size);
        });
    }

    /// A page never counts as older than it is, even when the leader's engine is ahead of the requested checkpoint.
    /// Otherwise an incremental snapshot would miss it.
    #[test]
    fn the_mark_covers_what_the_engine_copies() {
        let directory = tempfile::tempdir().unwrap();
        let store = open_for_test(directory.path(), &Options::default());
        let (engine, _) = store.open_engine("a").unwrap();
        let database = Arc::new(LiveDatabase::new("a".to_owned(), engine));
        write(&database, "CREATE TABLE t(x)", 5);
        write(&database, "INSERT INTO t VALUES (randomblob(20000))", 9);
        checkpoint(&store, &[database], 5, None).unwrap();
        assert!(store.mark.done() <= 5);
        assert_eq!(store.mark.target(), 9);
        let file = store.file("a").unwrap();
        let newest = file.pages().unwrap();
        assert!(newest >= 6, "the second transaction is not in the file");
        assert!(file.page_checksum(newest).unwrap().unwrap().index >= 9);
    }

    /// A leader whose log is slower than its followers' learns the log positions of committed pages late. Until then
    /// the frames must keep their numbers, or an old page would be read instead of a new one.
    #[test]
    fn frames_keep_their_numbers_until_they_are_bound() {
        let directory = tempfile::tempdir().unwrap();
        let store = open_for_test(directory.path(), &Options::default());
        let (engine, _) = store.open_engine("a").unwrap();
        let database = LiveDatabase::new("a".to_owned(), engine);
        database.binding();
        write(&database, "CREATE TABLE t(x)", 5);
        assert!(database.is_settled());
        start_over(&store, &database).unwrap();
        assert!(database.sql.view().frame_count() > 0);
        database.bound();
        start_over(&store, &database).unwrap();
        assert_eq!(database.sql.view().frame_count(), 0);
    }

    /// Writers do not wait while a restart copies a large transaction.
    #[test]
    fn many_frames_are_copied_before_writers_are_blocked() {
        let directory = tempfile::tempdir().unwrap();
        let store = open_for_test(directory.path(), &Options::default());
        let (engine, _) = store.open_engine("a").unwrap();
        let database = LiveDatabase::new("a".to_owned(), engine);
        let view = database.sql.view();
        write(&database, "CREATE TABLE t(x)", 5);
        drop(catch_up(&store, &database).unwrap().unwrap());
        assert_eq!(view.backfilled(), 0);
        write(&database, "INSERT INTO t VALUES (zeroblob(2000000))", 6);
        let _lock = catch_up(&store, &database).unwrap().unwrap();
        assert_eq!(view.backfilled(), view.frame_count());
        assert_eq!(store.mark.target(), 6);
    }

    /// After a VACUUM the file is truncated to the size in the database header. That matches the nodes that wrote the
    /// pages from the log, and stock SQLite expects it.
    #[test]
    fn a_checkpoint_truncates_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let store = open_for_test(directory.path(), &Options::default());
        let (engine, _) = store.open_engine("a").unwrap();
        let database = Arc::new(LiveDatabase::new("a".to_owned(), engine));
        let file = store.file("a").unwrap();
        let all = [Arc::clone(&database)];
        write(&database, "CREATE TABLE t(x)", 5);
        write(&database, "INSERT INTO t VALUES (zeroblob(400000))", 6);
        checkpoint(&store, &all, 6, None).unwrap();
        assert_eq!(u64::from(file.pages().unwrap()), database.pages());
        let before = database.pages();
        write(&database, "DELETE FROM t", 7);
        write(&database, "VACUUM", 8);
        assert!(database.pages() < before);
        checkpoint(&store, &all, 8, None).unwrap();
        assert_eq!(u64::from(file.pages().unwrap()), database.pages());
    }
}
