//! A toy database, for testing that the workloads pass on a correct database and fail on a faulty one.
//!
//! It recognizes only the workloads' own statements, runs one writer at a time, and gives each transaction a full copy
//! as its snapshot. Connections break at random, before or after a statement has run. A seed determines the order in
//! which tasks are polled. With a [`Fault`], the database occasionally violates one guarantee.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

mod tables;
mod tests;

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use self::tables::{Rows, Tables};
use crate::connection::{Connection, Failure, FailureKind, World};
use crate::value::Value;

/// A bug that the toy database occasionally exhibits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    /// No bug.
    None,
    /// Acknowledges a commit and loses it.
    Loses,
    /// Loses one statement of a transaction.
    Tears,
    /// Reads uncommitted data.
    Dirty,
    /// Reads stale data.
    Stale,
    /// Lets transactions write after stale reads, and keeps only their writes.
    Skew,
    /// Reports that a commit failed, but applies it.
    Denies,
    /// Applies a statement twice.
    Repeats,
    /// Keeps part of the changes of a failed statement.
    Halves,
}

/// A marker parameter that makes a failing statement apply part of its changes.
const HALF: &[Value] = &[Value::Null];

/// The server and its clock.
struct Server {
    fault: Fault,
    /// Whether the fault is enabled.
    armed: Cell<bool>,
    rng: RefCell<fastrand::Rng>,
    now: Cell<Duration>,
    /// All committed states.
    versions: RefCell<Vec<Tables>>,
    /// The connection that holds the write lock, and its modified snapshot.
    writer: RefCell<Option<(u64, Tables)>>,
    connections: Cell<u64>,
}

/// The clients' environment.
#[derive(Clone)]
struct Toy(Rc<Server>);

/// A client's connection.
struct Wire {
    server: Rc<Server>,
    id: u64,
    open: Option<Open>,
}

/// An open transaction.
struct Open {
    /// The snapshot and the version on which it is based, or `None` before the first statement.
    snapshot: Option<(Tables, usize)>,
    /// The transaction's writes, which are replayed at commit.
    written: Vec<(String, Vec<Value>)>,
}

impl Server {
    fn chance(&self, of: u32) -> bool {
        self.rng.borrow_mut().u32(..of) == 0
    }

    /// Returns whether the fault occurs now.
    fn strikes(&self, fault: Fault) -> bool {
        // These faults seldom have a visible effect, so they always occur.
        let often = matches!(fault, Fault::Dirty | Fault::Skew | Fault::Halves);
        let of = if often { 1 } else { 12 };
        self.armed.get() && self.fault == fault && self.chance(of)
    }

    fn latest(&self) -> (Tables, usize) {
        let versions = self.versions.borrow();
        (versions.last().unwrap().clone(), versions.len())
    }

    fn to_read(&self) -> Tables {
        if self.strikes(Fault::Dirty)
            && let Some((_, tables)) = &*self.writer.borrow()
        {
            return tables.clone();
        }
        let (tables, count) = self.latest();
        if self.strikes(Fault::Stale) {
            return self.versions.borrow()[count.saturating_sub(12)].clone();
        }
        tables
    }

    fn is_writing(&self, id: u64) -> bool {
        self.writer
            .borrow()
            .as_ref()
            .is_some_and(|(writer, _)| *writer == id)
    }

    fn lock(&self, id: u64, tables: Tables) -> Result<(), Failure> {
        let mut writer = self.writer.borrow_mut();
        if writer.is_some() {
            return Err(refused("busy"));
        }
        *writer = Some((id, tables));
        Ok(())
    }

    fn commit(&self, written: &[(String, Vec<Value>)]) -> Result<(), Failure> {
        if written.is_empty() {
            return Ok(());
        }
        let (mut tables, _) = self.latest();
        let torn = self
            .strikes(Fault::Tears)
            .then(|| self.rng.borrow_mut().usize(..written.len()));
        for (nth, (sql, params)) in written.iter().enumerate() {
            if Some(nth) == torn {
                continue;
            }
            // A statement that succeeded once succeeds again, unless a fault is enabled.
            let _ = tables.run(sql, params);
            if self.strikes(Fault::Repeats) {
                let _ = tables.run(sql, params);
            }
        }
        if !self.strikes(Fault::Loses) {
            self.versions.borrow_mut().push(tables);
        }
        if self.strikes(Fault::Denies) {
            return Err(refused("no"));
        }
        Ok(())
    }
}

fn refused(why: &str) -> Failure {
    Failure::new(FailureKind::Refused, why)
}

async fn yield_now() {
    let mut first = true;
    poll_fn(|_| match std::mem::take(&mut first) {
        true => Poll::Pending,
        false => Poll::Ready(()),
    })
    .await;
}

impl Wire {
    async fn run(&mut self, sql: &str, params: &[Value]) -> Result<Rows, Failure> {
        yield_now().await;
        let server = Rc::clone(&self.server);
        if server.chance(120) {
            return Err(refused("not leader"));
        }
        let unknown = Failure::new(FailureKind::Unknown, "the connection is gone");
        if server.chance(120) {
            self.close();
            return Err(unknown);
        }
        let done = self.run_now(sql, params);
        let delay = server.rng.borrow_mut().u8(..3);
        for _ in 0..delay {
            yield_now().await;
        }
        if server.chance(120) {
            self.close();
            return Err(unknown);
        }
        done
    }

    fn close(&mut self) {
        self.open = None;
        if self.server.is_writing(self.id) {
            *self.server.writer.borrow_mut() = None;
        }
    }

    fn run_now(&mut self, sql: &str, params: &[Value]) -> Result<Rows, Failure> {
        let nothing = (0, Vec::new());
        match sql {
            "BEGIN" | "BEGIN IMMEDIATE" => {
                assert!(self.open.is_none(), "a transaction in a transaction");
                let mut snapshot = None;
                if sql != "BEGIN" {
                    let latest = self.server.latest();
                    self.server.lock(self.id, latest.0.clone())?;
                    snapshot = Some(latest);
                }
                self.open = Some(Open {
                    snapshot,
                    written: Vec::new(),
                });
                Ok(nothing)
            }
            "ROLLBACK" => {
                assert!(self.open.is_some(), "no transaction");
                self.close();
                Ok(nothing)
            }
            "COMMIT" => {
                let open = self.open.take().expect("a transaction");
                let done = self.server.commit(&open.written);
                self.close();
                done.map(|()| nothing)
            }
            _ if self.open.is_some() => self.run_inside(sql, params),
            _ if sql.starts_with("SELECT") => self.server.to_read().run(sql, params),
            _ => {
                let (mut tables, _) = self.server.latest();
                self.server.lock(self.id, tables.clone())?;
                let done = tables.run(sql, params);
                self.close();
                if done.is_err() && params.is_empty() && self.server.strikes(Fault::Halves) {
                    self.server.commit(&[(sql.to_owned(), HALF.to_vec())])?;
                }
                let done = done?;
                self.server.commit(&[(sql.to_owned(), params.to_vec())])?;
                Ok(done)
            }
        }
    }

    fn run_inside(&mut self, sql: &str, params: &[Value]) -> Result<Rows, Failure> {
        let server = &self.server;
        let open = self.open.as_mut().expect("a transaction");
        let (tables, version) = open
            .snapshot
            .get_or_insert_with(|| (server.to_read(), server.latest().1));
        if sql.starts_with("SELECT") {
            return tables.run(sql, params);
        }
        if !server.is_writing(self.id) {
            let is_old = *version != server.latest().1;
            if is_old && !server.strikes(Fault::Skew) {
                return Err(refused("busy: others have written"));
            }
            server.lock(self.id, tables.clone())?;
        }
        let done = tables.run(sql, params);
        if done.is_err() && params.is_empty() && server.strikes(Fault::Halves) {
            open.written.push((sql.to_owned(), HALF.to_vec()));
        }
        let done = done?;
        *server.writer.borrow_mut() = Some((self.id, tables.clone()));
        open.written.push((sql.to_owned(), params.to_vec()));
        Ok(done)
    }
}

impl Drop for Wire {
    fn drop(&mut self) {
        self.close();
    }
}

impl Connection for Wire {
    async fn execute(&mut self, sql: &str, params: &[Value]) -> Result<u64, Failure> {
        Ok(self.run(sql, params).await?.0)
    }

    async fn query(&mut self, sql: &str, params: &[Value]) -> Result<Vec<Vec<Value>>, Failure> {
        Ok(self.run(sql, params).await?.1)
    }
}

impl World for Toy {
    type Connection = Wire;

    fn now(&self) -> Duration {
        self.0.now.get()
    }

    async fn pause(&self, time: Duration) {
        let end = self.now() + time;
        while self.now() < end {
            yield_now().await;
        }
    }

    async fn connect(&self, _: u64) -> Result<Wire, Failure> {
        yield_now().await;
        if self.0.chance(20) {
            return Err(refused("no leader"));
        }
        let id = self.0.connections.get();
        self.0.connections.set(id + 1);
        Ok(Wire {
            server: Rc::clone(&self.0),
            id,
            open: None,
        })
    }
}

impl Toy {
    /// Enables the fault, and discards the earlier versions so that it cannot expose them.
    fn arm(&self) {
        let latest = self.0.latest().0;
        *self.0.versions.borrow_mut() = vec![latest];
        self.0.armed.set(true);
    }

    fn new(seed: u64, fault: Fault) -> Self {
        Self(Rc::new(Server {
            fault,
            armed: Cell::new(false),
            rng: RefCell::new(fastrand::Rng::with_seed(seed)),
            now: Cell::new(Duration::ZERO),
            versions: RefCell::new(vec![Tables::default()]),
            writer: RefCell::new(None),
            connections: Cell::new(0),
        }))
    }

    /// Polls tasks in random order until all have finished.
    fn run<'f>(&self, tasks: impl IntoIterator<Item = Pin<Box<dyn Future<Output = ()> + 'f>>>) {
        let mut tasks: Vec<_> = tasks.into_iter().collect();
        let mut context = Context::from_waker(Waker::noop());
        while !tasks.is_empty() {
            self.0.now.update(|now| now + Duration::from_millis(1));
            let next = self.0.rng.borrow_mut().usize(..tasks.len());
            if tasks[next].as_mut().poll(&mut context).is_ready() {
                drop(tasks.swap_remove(next));
            }
        }
    }
}
