//! What a statement on a worker does when other work holds the memory that it needs.
//!
//! It waits, and no further query starts meanwhile. Two waiting statements may each hold what the other needs, so one of
//! them gives up: a query that has returned nothing does so at once, and any other statement only when nothing else makes
//! progress. Its session then [restarts](Job::should_restart) it, and it runs without other queries. Writes do not wait
//! for it, so a query may have to give way many times.
//!
//! A burst leaves memory in the allocator and in caches, which a measurement of the process counts as used. A statement
//! that still does not fit when it is alone may count that residue as part of the account's reserve.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use ferrolite_memory::{Account, Purpose, Remedy};
use parking_lot::Mutex;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long a statement waits when nothing makes progress. Results and commits free their memory a moment late.
const GRACE: Duration = Duration::from_millis(300);
/// The same, while clients have yet to read large results.
const READING_GRACE: Duration = Duration::from_secs(2);
/// How long a statement waits in all. The others may be endless.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);
/// Charges that shrink by this much count as progress.
const PROGRESS_BYTES: u64 = 256 << 10;

/// The jobs that sessions run on workers.
#[derive(Debug)]
pub(crate) struct Jobs {
    pub(super) account: Account,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// In the order of their start.
    jobs: BTreeMap<u64, Activity>,
    begun: u64,
    /// The memory that the process used before the first job.
    baseline_bytes: Option<u64>,
    /// Several jobs have run at once, or statements have queued.
    had_burst: bool,
}

/// What a job is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    Working,
    AwaitsClient,
    AwaitsMemory,
}

/// One job, until dropped.
#[derive(Debug)]
pub(crate) struct Job {
    jobs: Arc<Jobs>,
    number: u64,
    began_alone: bool,
    /// Failing costs only the work that was done so far.
    gives_way: AtomicBool,
    has_output: AtomicBool,
    waited: Mutex<Waited>,
}

#[derive(Debug, Default)]
struct Waited {
    total: Duration,
    without_progress: Duration,
    /// The newest job at the first shortage. Later ones are not waited for, because they may never cease to arrive.
    newest: Option<u64>,
    lowest_charged_bytes: Option<u64>,
    credits: u8,
    gave_way: bool,
}

impl Jobs {
    pub(super) fn new(account: Account) -> Arc<Self> {
        Arc::new(Self {
            account,
            state: Mutex::default(),
        })
    }

    pub(super) fn begin(self: &Arc<Self>) -> Job {
        let mut state = self.state.lock();
        state.baseline_bytes = state.baseline_bytes.or_else(|| self.used_bytes());
        state.had_burst |= !state.jobs.is_empty();
        state.begun += 1;
        let number = state.begun;
        state.jobs.insert(number, Activity::Working);
        Job {
            jobs: Arc::clone(self),
            number,
            began_alone: state.jobs.len() == 1,
            gives_way: AtomicBool::new(false),
            has_output: AtomicBool::new(false),
            waited: Mutex::default(),
        }
    }

    pub(super) fn note_burst(&self) {
        self.state.lock().had_burst = true;
    }

    fn used_bytes(&self) -> Option<u64> {
        let now = self.account.headroom()?;
        Some(now.total_bytes.saturating_sub(now.available_bytes))
    }

    /// The number of jobs with this activity.
    pub(super) fn count(&self, activity: Activity) -> usize {
        self.state
            .lock()
            .jobs
            .values()
            .filter(|it| **it == activity)
            .count()
    }
}

impl Job {
    pub(super) fn set(&self, activity: Activity) {
        self.jobs.state.lock().jobs.insert(self.number, activity);
    }

    /// Sets whether the statement fails at once if another one waits for memory too.
    pub(crate) fn give_way(&self, gives_way: bool) {
        self.gives_way.store(gives_way, Relaxed);
    }

    /// Records that the client receives rows, which rules out a restart.
    pub(crate) fn note_output(&self) {
        self.give_way(false);
        self.has_output.store(true, Relaxed);
    }

    /// Whether other jobs have run beside this one.
    fn had_company(&self) -> bool {
        !self.began_alone || self.jobs.state.lock().begun != self.number
    }

    /// Whether a statement that has lacked memory or temporary space may have lacked them because of others.
    pub(crate) fn should_restart(&self) -> bool {
        self.had_company() && !self.has_output.load(Relaxed) && self.waited.lock().total < PATIENCE
    }

    /// Whether the statement has failed at once in favor of another, which shows nothing about its own needs.
    pub(crate) fn gave_way(&self) -> bool {
        self.waited.lock().gave_way
    }

    /// Decides on a charge that does not fit. Before it returns [`Remedy::Retry`], it calls `pause`.
    pub(super) fn remedy(&self, pause: impl FnOnce(Duration)) -> Remedy {
        let (account, waited) = (&self.jobs.account, &mut *self.waited.lock());
        let mut state = self.jobs.state.lock();
        let newest = *waited.newest.get_or_insert(state.begun);
        let others = || state.jobs.iter().filter(|it| *it.0 != self.number);
        let has_rival = others().any(|it| *it.1 == Activity::AwaitsMemory);
        let may_free = others().any(|it| *it.0 <= newest && *it.1 == Activity::Working);
        let charged_bytes = account.charged_bytes();
        let lowest_bytes = waited.lowest_charged_bytes.unwrap_or(u64::MAX);
        if may_free || charged_bytes + PROGRESS_BYTES <= lowest_bytes {
            waited.lowest_charged_bytes = Some(charged_bytes);
            waited.without_progress = Duration::ZERO;
        }
        let grace = match account.charged_for(Purpose::Responses) {
            ..PROGRESS_BYTES => GRACE,
            _ => READING_GRACE,
        };
        let is_stuck = waited.without_progress >= grace || waited.total >= PATIENCE;
        // It gets one credit when it is alone, and a last one before it fails.
        let earned = if is_stuck {
            2
        } else {
            u8::from(!has_rival && !may_free)
        };
        if state.had_burst
            && waited.credits < earned
            && let Some((used_bytes, baseline_bytes)) =
                self.jobs.used_bytes().zip(state.baseline_bytes)
        {
            waited.credits = earned;
            return Remedy::Credit(used_bytes.saturating_sub(baseline_bytes));
        }
        if is_stuck || has_rival && self.gives_way.load(Relaxed) {
            waited.gave_way = !is_stuck;
            // Under the lock, so that its rival does not give up as well.
            state.jobs.insert(self.number, Activity::Working);
            return Remedy::Refuse;
        }
        state.jobs.insert(self.number, Activity::AwaitsMemory);
        drop(state);
        let since = Instant::now();
        pause(POLL_INTERVAL);
        waited.total += since.elapsed().max(POLL_INTERVAL);
        waited.without_progress += POLL_INTERVAL;
        Remedy::Retry
    }

    /// Records that the statement has run on. If it has waited for memory, it has got it.
    pub(super) fn resume(&self) {
        let mut waited = self.waited.lock();
        if waited.lowest_charged_bytes.take().is_some() {
            waited.credits = 0;
            self.set(Activity::Working);
        }
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        self.jobs.state.lock().jobs.remove(&self.number);
    }
}
