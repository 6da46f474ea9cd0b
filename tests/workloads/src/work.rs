//! The workloads and their shared client loop.
//!
//! A workload defines its requests ([`Workload::plan`]), their SQL ([`Workload::attempt`]), and the checkers for its
//! history. This module has the common part: clients that send one request after another, reconnect when necessary, and
//! record the outcomes.
//!
//! | name | operations | invariant |
//! |---|---|---|
//! | `bank` | transfers between accounts, reads of all accounts | money is neither created nor lost |
//! | `append` | transactions that append to lists and read them | strict serializability |
//! | `register` | read, write and compare-and-set of single values | linearizability |
//! | `set` | additions of several elements, reads of all elements | added elements are never lost |
//! | `long-fork` | writes of single keys, reads of groups of keys | all clients see writes in the same order |
//! | `monotonic` | increments and reads of counters | counters never decrease |
//! | `search` | those of `set`, through full-text and spatial indexes | the indexes agree and lose nothing |

pub(crate) mod append;
pub(crate) mod bank;
pub(crate) mod long_fork;
pub(crate) mod monotonic;
pub(crate) mod register;
pub(crate) mod search;
pub(crate) mod set;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

pub use append::Append;
pub use bank::Bank;
pub use long_fork::LongFork;
pub use monotonic::Monotonic;
pub use register::Register;
pub use search::Search;
pub use set::Set;

use crate::check::{Anomaly, Violation};
use crate::connection::{Connection, Failure, World};
use crate::history::{FINISH, History, Operation, Outcome};
use crate::transaction::{Abort, TransactionMode};

/// The maximum delay before a client reconnects.
const RECONNECT: Duration = Duration::from_millis(200);
/// The maximum pause between two operations.
const THINK: Duration = Duration::from_millis(10);

/// How long a client runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Length {
    /// For this many operations. A failed connection attempt counts as one, so the client also finishes without a
    /// cluster.
    Operations(u64),
    /// Until the world's clock reaches this time.
    Until(Duration),
}

/// The statistics of a valid history.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Summary {
    /// The number of operations.
    pub operations: u64,
    /// The number of acknowledged operations.
    pub acknowledged: u64,
    /// The number of operations that definitely had no effect.
    pub failed: u64,
    /// The number of operations with an unknown outcome.
    pub unknown: u64,
}

impl Summary {
    fn of<Q, A>(operations: &[Operation<Q, A>]) -> Self {
        let mut summary = Self::default();
        for operation in operations {
            summary.operations += 1;
            match operation.outcome {
                Outcome::Ok(_) => summary.acknowledged += 1,
                Outcome::Failed(_) => summary.failed += 1,
                Outcome::Unknown(_) => summary.unknown += 1,
            }
        }
        summary
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            operations,
            acknowledged,
            failed,
            unknown,
        } = self;
        write!(
            f,
            "{operations} operations: {acknowledged} acknowledged, {failed} failed, {unknown} unknown"
        )
    }
}

/// A kind of client, and the history that its instances share.
#[allow(async_fn_in_trait)] // the futures stay on their thread
pub trait Workload {
    /// The type of requests.
    type Request: Clone + fmt::Display;
    /// The type of responses.
    type Response: Clone + fmt::Display;

    /// A statement that visibly changes the workload's rows and then fails.
    const HALF_DONE: &'static str;

    /// Returns the history so far.
    fn history(&self) -> &History<Self::Request, Self::Response>;

    /// Creates the workload's tables. It is idempotent, so it can be retried after an unknown outcome.
    ///
    /// # Errors
    /// On error, retry on a new connection.
    async fn setup<C: Connection>(&self, connection: &mut C) -> Result<(), Failure>;

    /// Chooses a client's next request and its transaction mode.
    fn plan(&self, rng: &mut fastrand::Rng) -> (Self::Request, TransactionMode);

    /// Returns the final reads, which run after all clients have finished.
    fn last(&self) -> Vec<Self::Request>;

    /// Executes a request. Results received on the way may be stored in the request.
    ///
    /// # Errors
    /// Returns the reason why the request was not acknowledged.
    async fn attempt<C: Connection>(
        &self,
        connection: &mut C,
        request: &mut Self::Request,
        mode: TransactionMode,
    ) -> Result<Self::Response, Abort>;

    /// Runs the workload's checker on the history.
    ///
    /// # Errors
    /// Returns a violation if the history is invalid or undecided.
    fn check_history(&self) -> Result<(), Violation>;

    /// Runs one client, which sends one request after another.
    async fn client<W: World>(
        &self,
        world: &W,
        number: u64,
        rng: &mut fastrand::Rng,
        length: Length,
    ) {
        let mut connection = None;
        let mut attempts = 0;
        loop {
            match length {
                Length::Operations(most) if attempts >= most => return,
                Length::Until(time) if world.now() >= time => return,
                _ => attempts += 1,
            }
            let mut open = match connection.take() {
                Some(open) => open,
                None => match world.connect(number).await {
                    Ok(open) => open,
                    Err(_) => {
                        world.pause(random_pause(rng, RECONNECT)).await;
                        continue;
                    }
                },
            };
            let (request, mode) = self.plan(rng);
            let mode = mode.with_failing_statement(Self::HALF_DONE, rng);
            let usable = ask(self, world, &mut open, number, request, mode).await;
            let pause = match usable {
                Ok(()) | Err(Abort { usable: true, .. }) => {
                    connection = Some(open);
                    THINK
                }
                Err(_) => {
                    drop(open);
                    RECONNECT
                }
            };
            world.pause(random_pause(rng, pause)).await;
        }
    }

    /// Runs the final reads. All clients must have finished.
    ///
    /// # Errors
    /// On error, retry on a new connection.
    async fn finish<W: World>(
        &self,
        world: &W,
        connection: &mut W::Connection,
    ) -> Result<(), Failure> {
        for request in self.last() {
            ask(
                self,
                world,
                connection,
                FINISH,
                request,
                TransactionMode::last(),
            )
            .await?;
        }
        self.history().close();
        Ok(())
    }

    /// Checks the history, including that it is complete and has no malformed responses.
    ///
    /// # Errors
    /// Returns a violation if the history is invalid or undecided.
    fn check(&self) -> Result<Summary, Violation> {
        let mut malformed_responses = self.history().malformed_responses().into_iter();
        if let Some(malformed) = malformed_responses.next() {
            return Err(Violation::new(Anomaly::Malformed, malformed));
        }
        self.check_history()?;
        if !self.history().is_closed() {
            let why = "not all was read when all clients had ended";
            return Err(Violation::new(Anomaly::Undecided, why));
        }
        Ok(self.history().with(Summary::of))
    }
}

/// Returns a random duration of at most `most`.
fn random_pause(rng: &mut fastrand::Rng, most: Duration) -> Duration {
    most.mul_f64(rng.f64())
}

/// Sends one request and records its outcome.
async fn ask<L: Workload + ?Sized, W: World>(
    workload: &L,
    world: &W,
    connection: &mut W::Connection,
    client: u64,
    mut request: L::Request,
    mode: TransactionMode,
) -> Result<(), Abort> {
    let history = workload.history();
    let invocation = history.invoke(client, request.clone(), world.now());
    let attempt = workload.attempt(connection, &mut request, mode).await;
    let (outcome, result) = match attempt {
        Ok(answer) => (Outcome::Ok(answer), Ok(())),
        Err(stop) => {
            if stop.malformed {
                history.malformed(format!("{request}: {}", stop.why));
            }
            (stop.clone().outcome(), Err(stop))
        }
    };
    history.complete(invocation, request, outcome, world.now());
    result
}

/// Defines the workload names and the dispatch by name.
macro_rules! workloads {
    ($($(#[$doc:meta])* $kind:ident $name:literal)*) => {
        /// The name of a workload.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Name {
            $($(#[$doc])* $kind,)*
        }

        impl Name {
            /// All workloads.
            pub const ALL: &[Self] = &[$(Self::$kind,)*];
        }

        impl fmt::Display for Name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$kind => f.write_str($name),)*
                }
            }
        }

        impl FromStr for Name {
            type Err = String;

            fn from_str(name: &str) -> Result<Self, String> {
                match name {
                    $($name => Ok(Self::$kind),)*
                    _ => Err(format!("no workload {name}; there are: {}", [$($name,)*].join(", "))),
                }
            }
        }

        /// A [`Workload`] that is selected by name at run time.
        #[derive(Debug)]
        #[non_exhaustive]
        pub enum Scenario {
            $($(#[$doc])* $kind($kind),)*
        }

        impl Scenario {
            /// Creates a workload of the default size with an empty history.
            pub fn new(name: Name) -> Self {
                match name {
                    $(Name::$kind => Self::$kind($kind::default()),)*
                }
            }

            /// Returns the workload's name.
            pub fn name(&self) -> Name {
                match self {
                    $(Self::$kind(_) => Name::$kind,)*
                }
            }

            /// See [`Workload::setup`].
            ///
            /// # Errors
            /// On error, retry on a new connection.
            pub async fn setup<C: Connection>(&self, connection: &mut C) -> Result<(), Failure> {
                match self {
                    $(Self::$kind(workload) => workload.setup(connection).await,)*
                }
            }

            /// See [`Workload::client`].
            pub async fn client<W: World>(&self, world: &W, number: u64, rng: &mut fastrand::Rng, length: Length) {
                match self {
                    $(Self::$kind(workload) => workload.client(world, number, rng, length).await,)*
                }
            }

            /// See [`Workload::finish`].
            ///
            /// # Errors
            /// On error, retry on a new connection.
            pub async fn finish<W: World>(&self, world: &W, connection: &mut W::Connection) -> Result<(), Failure> {
                match self {
                    $(Self::$kind(workload) => workload.finish(world, connection).await,)*
                }
            }

            /// See [`Workload::check`].
            ///
            /// # Errors
            /// Returns a violation if the history is invalid or undecided.
            pub fn check(&self) -> Result<Summary, Violation> {
                match self {
                    $(Self::$kind(workload) => workload.check(),)*
                }
            }
        }

        /// Formats the history.
        impl fmt::Display for Scenario {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$kind(workload) => workload.history().fmt(f),)*
                }
            }
        }
    };
}

workloads! {
    /// Transfers between accounts.
    Bank "bank"
    /// Appends to lists.
    Append "append"
    /// Read, write and compare-and-set of registers.
    Register "register"
    /// Sets to which elements are added.
    Set "set"
    /// Keys that are written once and read in groups.
    LongFork "long-fork"
    /// Counters that are incremented.
    Monotonic "monotonic"
    /// Sets in full-text and spatial indexes.
    Search "search"
}
