//! The nodes under test, and the check of one case.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ferrolite_node::memory::Purpose;
use ferrolite_node::{Node, Options};
use ferrolite_sql::Resources;
use ferrolite_wire::Request;

use crate::allocator::{self, CountedMachine};
use crate::dqlite::Connection;

/// What both nodes together may allocate without a charge: caches, buffers of the log, and what a statement allocates
/// before it is first measured.
const ALLOWANCE_BYTES: i64 = 32 << 20;
pub const PATIENCE: Duration = Duration::from_secs(600);

/// The allocator is shared, so one test runs at a time.
static NODES: LazyLock<Mutex<[Node; 2]>> = LazyLock::new(|| Mutex::new(start()));

fn start() -> [Node; 2] {
    // Statics are never dropped, so each run removes the files of the last.
    let directory = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("accounting");
    drop(std::fs::remove_dir_all(&directory));
    let mut options = Options::default();
    options.resources = Some(Resources::new(CountedMachine));
    options.latency = Duration::from_millis(200);
    // No request can then transfer the leadership.
    options.voters = 1;
    options.cache_bytes = 4 << 20;
    options.checkpoint_bytes = 2 << 20;
    options.log_bytes = 8 << 20;
    options.max_transaction_bytes = 8 << 30;
    let builder = |id: u64| {
        Node::builder(id, "127.0.0.1:0", directory.join(id.to_string())).options(options.clone())
    };
    let leader = builder(1).bootstrap().launch().unwrap();
    wait_until("the leader serves", || leader.is_serving());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let joining = builder(2).join([leader.address()]).start();
    let follower = runtime.unwrap().block_on(joining).unwrap();
    wait_until("the follower knows the leader", || {
        follower.leader().is_some()
    });
    allocator::watch(vec![leader.memory().clone(), follower.memory().clone()]);
    [leader, follower]
}

fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !condition() {
        assert!(Instant::now() < deadline, "timeout: {what}");
        std::thread::park_timeout(Duration::from_millis(1));
    }
}

/// One run of a case.
pub struct Run<'a> {
    pub size: usize,
    /// A database that does not exist yet.
    pub database: &'a str,
    pub leader: &'a str,
    pub follower: &'a str,
}

impl Run<'_> {
    pub fn connect(&self) -> Connection {
        Connection::open(self.leader, self.database)
    }
}

/// Exclusive use of the nodes.
pub struct Cluster {
    nodes: MutexGuard<'static, [Node; 2]>,
    cases: usize,
    failures: Vec<String>,
}

impl Cluster {
    pub fn lock() -> Self {
        let nodes = NODES.lock().unwrap_or_else(PoisonError::into_inner);
        allocator::become_client();
        Self {
            nodes,
            cases: 0,
            failures: Vec::new(),
        }
    }

    pub fn leader(&self) -> &str {
        self.nodes[0].address()
    }

    /// Runs a case at a tenth of `size` and at `size`. `prepare` is not measured, but the work that it returns is.
    pub fn check<W: FnOnce() -> Result<(), String>>(
        &mut self,
        name: &str,
        size: usize,
        prepare: impl Fn(&Run<'_>) -> W,
    ) {
        static DATABASES: AtomicU32 = AtomicU32::new(0);
        self.cases += 1;
        if std::env::var("FERROLITE_ACCOUNTING_CASE")
            .is_ok_and(|it| !it.split(',').any(|part| name.contains(part)))
        {
            return;
        }
        let scale = std::env::var("FERROLITE_ACCOUNTING_SCALE").map_or(1, |it| it.parse().unwrap());
        let full_size = size * scale;
        for size in [full_size / 10, full_size] {
            let database = format!("d{}", DATABASES.fetch_add(1, Ordering::Relaxed));
            let work = prepare(&Run {
                size,
                database: &database,
                leader: self.leader(),
                follower: self.nodes[1].address(),
            });
            self.settle(name);
            let (began, mut outcome) = (Instant::now(), Ok(()));
            let peaks = allocator::measure(|| {
                outcome = work();
                self.settle(name);
            });
            let figures = format!(
                "{name} at {size}: {} MiB live, {} MiB without a charge, {:.1?}",
                peaks.live >> 20,
                peaks.uncharged >> 20,
                began.elapsed()
            );
            println!("{figures}");
            if let Err(error) = outcome {
                self.failures
                    .push(format!("{name} at {size}: {error:.300}"));
            } else if peaks.uncharged > ALLOWANCE_BYTES {
                self.failures.push(figures);
            }
            // This fails if the case has created no database.
            drop(Connection::new(self.leader()).call(&Request::DropDatabase { name: database }));
        }
    }

    /// Waits until the charges of finished work have been returned.
    fn settle(&self, name: &str) {
        let work = [
            Purpose::Requests,
            Purpose::Statements,
            Purpose::Commits,
            Purpose::Responses,
        ];
        wait_until(&format!("{name} returns its charges"), || {
            let mut accounts = self.nodes.iter().map(Node::memory);
            accounts.all(|account| work.iter().all(|it| account.charged_for(*it) < 1 << 20))
        });
    }

    /// Fails the test if a case has failed, or if there were fewer than expected.
    pub fn finish(self, least_cases: usize) {
        assert!(self.cases >= least_cases, "only {} cases", self.cases);
        assert!(self.failures.is_empty(), "{}", self.failures.join("\n"));
    }
}
