//! A session's work on a worker thread: its [permit](super::permits), and its [waits for memory](super::shortage).

use std::sync::Arc;

use ferrolite_memory::{Remedy, on_shortage};
use parking_lot::Mutex;

use super::permits::{Permit, WorkerPermits};
use super::shortage::{Activity, Job};

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Working(Mutex<Held>);

#[derive(Debug, Default)]
struct Held {
    permit: Option<Permit>,
    job: Option<Job>,
}

/// Releases the permit or the job when dropped, even if the statement panics.
#[derive(Debug)]
pub(crate) struct AtWork(Arc<Working>, fn(&mut Held));

impl Drop for AtWork {
    fn drop(&mut self) {
        (self.1)(&mut self.0.0.lock());
    }
}

impl Working {
    /// Runs `work` on this thread, which may block. It waits for memory unless it is `interrupted`.
    pub(crate) fn run<T>(
        self: Arc<Self>,
        permits: &WorkerPermits,
        interrupted: impl Fn() -> bool + 'static,
        work: impl FnOnce() -> T,
    ) -> T {
        self.0.lock().job = Some(permits.jobs().begin());
        let _at_work = AtWork(Arc::clone(&self), |held| held.job = None);
        let remedy = move || match &mut *self.0.lock() {
            Held {
                permit,
                job: Some(job),
            } if !interrupted() => job.remedy(|pause| {
                permit.iter().for_each(Permit::note_shortage);
                without(permit, || std::thread::sleep(pause));
            }),
            _ => Remedy::Refuse,
        };
        on_shortage(remedy, work)
    }

    /// Calls `act` if the session is on a worker.
    pub(crate) fn with_job<T>(&self, act: impl FnOnce(&Job) -> T) -> Option<T> {
        self.0.lock().job.as_ref().map(act)
    }

    /// Gives the session this permit until the returned guard is dropped.
    pub(crate) fn begin(self: &Arc<Self>, mut permit: Permit) -> AtWork {
        permit.arrive();
        self.0.lock().permit = Some(permit);
        AtWork(Arc::clone(self), |held| held.permit = None)
    }

    /// Yields if the statement has used its time slice and others are waiting. A running statement calls this
    /// periodically. Blocks until the permit is reacquired.
    pub(crate) fn make_way(&self) {
        let Held { permit, job } = &mut *self.0.lock();
        job.iter().for_each(Job::resume);
        permit.iter_mut().for_each(Permit::make_way);
    }

    /// Runs `wait`, which waits for the client, with the permit released.
    pub(crate) fn aside<T>(&self, wait: impl FnOnce() -> T) -> T {
        let Held { permit, job } = &mut *self.0.lock();
        let set = |activity| job.iter().for_each(|job| job.set(activity));
        without(permit, || {
            set(Activity::AwaitsClient);
            let outcome = wait();
            set(Activity::Working);
            outcome
        })
    }
}

fn without<T>(permit: &mut Option<Permit>, wait: impl FnOnce() -> T) -> T {
    permit.iter_mut().for_each(Permit::leave);
    let outcome = wait();
    permit.iter_mut().for_each(Permit::reacquire);
    outcome
}
