//! A parallel map for syncing many files.
//!
//! A sync mostly waits for the disk, and file systems commit concurrent syncs together. Syncing thousands of small
//! files is therefore many times faster from several threads than from one.

use std::thread::{Builder, scope};

use parking_lot::Mutex;

/// Maximum number of items that are processed concurrently.
pub(crate) const MAX_THREADS: usize = 16;
/// `ulimit -d` and `-v` count the whole stack of each thread.
const STACK_BYTES: usize = 256 << 10;

/// Applies `work` to every item on up to `threads` threads, the caller's included. Returns the results in the order of the items.
pub(crate) fn map<T: Send, R: Send>(
    threads: usize,
    items: Vec<T>,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let helpers = threads.min(items.len()).saturating_sub(1);
    let queue = Mutex::new(items.into_iter().enumerate());
    let next = || queue.lock().next();
    let drain = || -> Vec<(usize, R)> {
        let taken = std::iter::from_fn(next);
        taken.map(|(nth, item)| (nth, work(item))).collect()
    };
    let mut results = scope(|scope| {
        // If a thread cannot be started, the others do its share.
        let spawn = |_| {
            let builder = Builder::new()
                .name("ferrolite-sync".to_owned())
                .stack_size(STACK_BYTES);
            builder.spawn_scoped(scope, drain).ok()
        };
        let helpers: Vec<_> = (0..helpers).filter_map(spawn).collect();
        let mut results = drain();
        for helper in helpers {
            match helper.join() {
                Ok(more) => results.extend(more),
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
        results
    });
    results.sort_unstable_by_key(|(nth, _)| *nth);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    /// The barrier opens only if four items are in progress at once.
    #[test]
    fn items_run_concurrently_and_results_keep_their_order() {
        let barrier = Barrier::new(4);
        let doubled = map(4, (0..12).collect(), |number| {
            barrier.wait();
            2 * number
        });
        assert!(doubled.into_iter().eq((0..24).step_by(2)));
    }
}
