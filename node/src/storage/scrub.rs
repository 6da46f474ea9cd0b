//! Scrubbing: background detection of corrupt pages on this node's disk.
//!
//! The thread that writes the database files also reads all of them, a little at a time, when it is otherwise idle. A
//! page that fails its checksum is [repaired](crate::storage::repair). Until then, reading the page is an error, and
//! never returns the corrupt bytes.

use std::collections::HashMap;
use std::time::Duration;

use ferrolite_pager::Scrubber;
use tokio::time::Instant;

use crate::messages::PageId;
use crate::storage::repair;
use crate::storage::store::Store;

/// Pages checked per step, and the interval between steps: 4 MiB per second with 4 KiB pages.
const PAGES_PER_STEP: u32 = 256;
const STEP_INTERVAL: Duration = Duration::from_millis(250);
/// The interval when the node is idle and nothing is left to check.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between two complete passes.
const PASS_INTERVAL: Duration = Duration::from_secs(3600);
/// Delay before a page that no peer had is requested again.
const REQUEST_RETRY_DELAY: Duration = Duration::from_secs(2);
/// Maximum number of pages repaired in one step.
const REPAIRS_PER_STEP: usize = 64;
/// The same while reads fail. Rewriting pages may not help then, and each request makes the peers search their logs.
const REPAIRS_WHILE_FAILING: usize = 4;

/// The scrubber's position, and the pages requested from peers.
#[derive(Debug)]
pub(crate) struct Scrub {
    scrubber: Scrubber,
    due: Instant,
    next_round: Instant,
    asked: HashMap<PageId, Instant>,
}

impl Scrub {
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        Self {
            scrubber: Scrubber::new(),
            due: now + STEP_INTERVAL,
            next_round: now,
            asked: HashMap::new(),
        }
    }

    /// Starts a pass over all pages now, including those that the current pass has already checked.
    #[cfg(feature = "simulation")]
    pub(crate) fn begin_round(&mut self) {
        self.next_round = Instant::now();
    }

    /// Whether the pass is complete and all corrupt pages are repaired.
    #[cfg(feature = "simulation")]
    pub(crate) fn is_done(&self, store: &Store) -> bool {
        let files = store.files.all_open();
        self.next_round > Instant::now()
            && files
                .iter()
                .all(|(_, file)| file.corrupt_pages().is_empty())
    }

    /// Time until the next step.
    pub(crate) fn due_in(&self) -> Duration {
        self.due.saturating_duration_since(Instant::now())
    }

    /// Checks some pages, and repairs corrupt ones from the log where possible. Returns the others, which must be
    /// requested from peers.
    pub(crate) fn step(&mut self, store: &Store, is_quiet: bool) -> Vec<PageId> {
        let now = Instant::now();
        let is_failing = store.monitor.retry_failed_read();
        let repairs = match is_failing {
            true => REPAIRS_WHILE_FAILING,
            false => REPAIRS_PER_STEP,
        };
        if now >= self.next_round {
            let next = |from: &str| store.files.first_from(from);
            match self.scrubber.next_of(next, PAGES_PER_STEP) {
                Ok(found) if found.ends_round => self.next_round = now + PASS_INTERVAL,
                Ok(_) => {}
                Err(error) => log::error!(error:%; "cannot verify a page"),
            }
        }
        let (mut wanted, mut is_whole) = (Vec::new(), !is_failing);
        self.asked
            .retain(|_, asked| *asked + REQUEST_RETRY_DELAY > now);
        for (database, file) in store.files.all_open() {
            for rot in file.corrupt_pages().into_iter().take(repairs) {
                is_whole = false;
                let name = PageId {
                    database: database.clone(),
                    page_no: rot.page_no,
                };
                if self.asked.contains_key(&name)
                    || rot.found.is_none() && !file.is_still_corrupt(rot.page_no)
                {
                    continue;
                }
                log::error!(
                    database,
                    page = rot.page_no,
                    entry = rot.index;
                    "found a corrupt page on disk; fetching a replacement"
                );
                self.asked.insert(name.clone(), now);
                match repair::from_log(store, &file, &name, &rot) {
                    Ok(true) => {}
                    Ok(false) => wanted.push(name),
                    Err(error) => {
                        log::error!(error:%; "cannot repair a corrupt page from the log");
                        wanted.push(name);
                    }
                }
            }
        }
        let is_over = is_quiet && is_whole && now < self.next_round;
        self.due = now
            + if is_over {
                IDLE_INTERVAL
            } else {
                STEP_INTERVAL
            };
        wanted
    }
}
