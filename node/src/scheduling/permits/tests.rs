#![allow(clippy::unwrap_used)]

use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use ferrolite_memory::Remedy;
use tokio::time::advance;

use super::Purpose::{Reading, Writing};
use super::*;
use crate::scheduling::working::Working;

fn poll<T>(future: Pin<&mut impl Future<Output = T>>) -> Poll<T> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

fn unlimited(processors: usize) -> WorkerPermits {
    WorkerPermits::new(processors, 512, &Account::default())
}

fn fill(permits: &WorkerPermits) -> Vec<Permit> {
    std::iter::from_fn(|| permits.try_enter(Reading)).collect()
}

/// Runs `work` on a thread that may block, with the test's clock.
fn on_worker<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let runtime = tokio::runtime::Handle::current();
    let work = || {
        let _inside = runtime.enter();
        work()
    };
    std::thread::scope(|scope| scope.spawn(work).join().unwrap())
}

/// Concurrency is limited and waiters are served in order. Writers do not queue with readers.
#[tokio::test(start_paused = true)]
async fn permits_are_granted_in_order() {
    let permits = unlimited(1);
    let mut taken = fill(&permits);
    assert_eq!(taken.len(), PER_PROCESSOR);
    assert!(permits.try_enter(Writing).is_some());
    let [mut first, mut gone, mut second] = [(); 3].map(|()| Box::pin(permits.enter(Reading)));
    for waiting in [&mut first, &mut gone, &mut second] {
        assert!(poll(waiting.as_mut()).is_pending());
    }
    drop(taken.pop());
    assert!(poll(second.as_mut()).is_pending());
    assert!(permits.try_enter(Reading).is_none());
    let Poll::Ready(first) = poll(first.as_mut()) else {
        panic!("the first in the queue has a place");
    };
    // One waiter leaves the queue before it is granted a permit, and one after.
    drop(gone);
    drop(first);
    drop(second);
    assert!(permits.try_enter(Reading).is_some());
}

/// Neither an endless statement nor a client that does not read starves the waiters. The statement continues although
/// the waiter never gets a thread.
#[tokio::test(start_paused = true)]
async fn long_or_blocked_statements_yield() {
    let permits = unlimited(1);
    let mut taken = fill(&permits);
    let working = Arc::new(Working::default());
    let at_work = working.begin(taken.pop().unwrap());
    let mut waiting = pin!(permits.enter(Reading));
    assert!(poll(waiting.as_mut()).is_pending());
    // The time slice is not used up yet.
    working.make_way();
    assert!(poll(waiting.as_mut()).is_pending());
    on_worker(|| working.aside(|| ()));
    assert!(poll(waiting).is_ready());

    let (mut waiting, before) = (pin!(permits.enter(Reading)), permits.progress());
    assert!(poll(waiting.as_mut()).is_pending());
    advance(TIME_SLICE).await;
    on_worker(|| working.make_way());
    assert!(permits.progress() > before);
    assert!(poll(waiting).is_ready());
    drop(at_work);
    assert_eq!(fill(&permits).len(), 1);
    drop(taken);
    assert_eq!(permits.progress(), [None; 3]);
}

/// Hundreds of clients that each send a new long statement do not tie up the network threads.
#[tokio::test(start_paused = true)]
async fn inline_attempts_are_limited() {
    let permits = unlimited(1);
    for _ in 0..MAX_INLINE_ATTEMPTS {
        assert!(permits.may_try());
        permits.learn(true, true);
    }
    assert!(!permits.may_try());
    advance(TIME_SLICE).await;
    assert!(permits.may_try());
    permits.learn(true, true);
    assert!(!permits.may_try());
    permits.learn(false, false);
    assert!(permits.may_try());
}

/// The number of started statements stays within the runtime's threads, and started ones resume before new ones start.
#[tokio::test(start_paused = true)]
async fn started_statements_are_limited() {
    let permits = unlimited(512);
    let mut started = fill(&permits);
    assert_eq!(started.len(), 320);
    let mut new = pin!(permits.enter(Reading));
    assert!(poll(new.as_mut()).is_pending());
    let mut paused = started.pop().unwrap();
    paused.arrive();
    paused.leave();
    assert!(poll(new.as_mut()).is_pending());
    on_worker(move || paused.reacquire());
    assert!(poll(new.as_mut()).is_ready());
}

#[tokio::test(start_paused = true)]
async fn endless_statements_only_delay_others_on_a_small_node() {
    let permits = WorkerPermits::new(8, 512, &Account::new(128 << 20));
    let (endless, since) = (fill(&permits), Instant::now());
    assert_eq!(endless.len(), 2);
    drop(permits.enter(Reading).await);
    drop(permits.enter(Reading).await);
    assert_eq!(since.elapsed().as_secs(), SHORT_STALL.as_secs());
    let mut alone = pin!(permits.queue(Reading, true));
    assert!(poll(alone.as_mut()).is_pending());
    drop(endless);
    let (_alone, since) = (alone.await, Instant::now());
    permits.enter(Reading).await;
    assert_eq!(since.elapsed().as_secs(), LONG_STALL.as_secs());
}

#[test]
fn of_two_statements_that_wait_for_memory_one_gives_up() {
    let permits = unlimited(8);
    let started = permits.try_enter(Reading);
    let [write, query] = [(); 2].map(|()| permits.jobs().begin());
    query.give_way(true);
    assert!((0..1000).all(|_| query.remedy(drop) == Remedy::Retry));
    assert!(permits.try_enter(Reading).is_none());
    assert_eq!(
        [write.remedy(drop), query.remedy(drop)],
        [Remedy::Retry, Remedy::Refuse]
    );
    assert!(query.should_restart() && query.gave_way());
    // The query does not start again while the write waits.
    drop(started);
    assert!(permits.try_enter(Reading).is_none());
    drop((write, query));
    assert!(permits.try_enter(Reading).is_some());
    let alone = permits.jobs().begin();
    assert!((0..100).any(|_| alone.remedy(drop) == Remedy::Refuse));
    assert!(!alone.should_restart() && !alone.gave_way());
}

#[tokio::test(start_paused = true)]
async fn clients_that_do_not_read_are_detected() {
    let permits = WorkerPermits::new(1, 3, &Account::default());
    let jobs = [(); 2].map(|()| permits.jobs().begin());
    for (job, is_blocked) in jobs.iter().zip([false, true]) {
        job.set(Activity::AwaitsClient);
        let blocked = timeout(2 * UNREAD_TIMEOUT, permits.blocked_by_clients());
        assert_eq!(blocked.await.is_ok(), is_blocked);
    }
}

#[tokio::test(start_paused = true)]
async fn a_writer_that_waits_for_memory_extends_the_timeout_of_its_lock() {
    let (permits, since) = (unlimited(1), Instant::now());
    let mut expired = pin!(permits.lock_timeout(Duration::from_secs(5)));
    assert!(poll(expired.as_mut()).is_pending());
    permits.enter(Writing).await.note_shortage();
    expired.await;
    assert_eq!(since.elapsed().as_secs(), 10);
}
