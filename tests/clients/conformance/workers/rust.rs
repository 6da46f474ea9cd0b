//! The worker for the Rust client. All its tasks share one pool, and it cancels calls by dropping their futures.

use std::cell::{Cell, RefCell};
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use ferrolite_client::{Client, Error, ReadClient, Result, Session, Transaction, TransactionMode};
use ferrolite_conformance::protocol::{Cancel, Kind, Method, Outcome, Report, Request, Statement};
use tokio::sync::mpsc;
use tokio::task::{LocalSet, spawn_local};

/// Fewer connections than tasks, so that every connection is reused at once.
const MAX_CONNECTIONS: usize = 4;

struct Worker {
    client: Client,
    follower_reads: ReadClient,
    /// The dedicated sessions that no request is using.
    sessions: RefCell<Vec<Session>>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ferrolite_harness::Result<()> {
    let builder = Client::builder().servers(std::env::args().skip(1));
    let builder = builder.database("default").max_connections(MAX_CONNECTIONS);
    let client = loop {
        match builder.clone().connect().await {
            Err(error) if error.is_retryable() => eprintln!("{error}"),
            connected => break connected?,
        }
    };
    let worker = Rc::new(Worker {
        follower_reads: client.follower_reads(),
        client,
        sessions: RefCell::default(),
    });
    let (sender, mut lines) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        std::io::stdin()
            .lines()
            .try_for_each(|line| sender.send(line))
    });
    let serve = async {
        while let Some(line) = lines.recv().await {
            let request: Request = serde_json::from_str(&line?)?;
            let worker = Rc::clone(&worker);
            spawn_local(async move {
                println!("{}", serde_json::json!(worker.report(&request).await));
            });
        }
        Ok(())
    };
    LocalSet::new().run_until(serve).await
}

impl Worker {
    async fn report(&self, request: &Request) -> Report {
        let uses_session = matches!(
            request.method,
            Method::SessionStatement | Method::SessionTransaction
        );
        let mut session = uses_session
            .then(|| self.sessions.borrow_mut().pop())
            .flatten();
        let may_commit = Cell::new(false);
        let result = cancelled(request.cancel, self.run(request, &mut session, &may_commit)).await;
        let has_lost_leader = matches!(&result, Some(Err(error)) if error.is_not_leader() || error.is_outcome_unknown());
        let reusable = session.filter(|session| !session.is_closed() && !has_lost_leader);
        self.sessions.borrow_mut().extend(reusable);

        let (outcome, values, error) = match result {
            Some(Ok(values)) => (Outcome::Ok, values, String::new()),
            Some(Err(error)) => (classify(request, &error), Vec::new(), error.to_string()),
            None if may_commit.get() => (Outcome::Unknown, Vec::new(), "cancelled".to_owned()),
            // A transaction that is dropped before its commit is rolled back.
            None => (
                Outcome::Failed,
                Vec::new(),
                "cancelled before the commit".to_owned(),
            ),
        };
        Report {
            id: request.id,
            outcome,
            values,
            error,
        }
    }

    /// Runs a request, and sets `may_commit` before the call that can commit it.
    async fn run(
        &self,
        request: &Request,
        session: &mut Option<Session>,
        may_commit: &Cell<bool>,
    ) -> Result<Vec<String>> {
        let statements = request.statements.as_slice();
        let texts: Vec<&str> = statements.iter().map(|one| one.sql.as_str()).collect();
        let sql = &texts.join("; ");
        let is_read = statements.iter().all(|one| one.kind == Kind::Read);
        match request.method {
            Method::Statement | Method::Script | Method::Sequence => {
                may_commit.set(true);
                match is_read {
                    true => self.client.query(sql, ()).await,
                    false => self.client.execute(sql, ()).await.map(|_| Vec::new()),
                }
            }
            Method::Prepared => {
                let prepared = self.client.prepare(sql).await?;
                may_commit.set(true);
                match is_read {
                    true => prepared.query(()).await,
                    false => prepared.execute(()).await.map(|_| Vec::new()),
                }
            }
            Method::FollowerRead => self.follower_reads.query(sql, ()).await,
            Method::Transaction => {
                finish(self.client.transaction().await?, statements, may_commit).await
            }
            Method::Deferred => {
                let begin = self.client.transaction_with(TransactionMode::Deferred);
                finish(begin.await?, statements, may_commit).await
            }
            Method::Transact => {
                let body = async |transaction: &mut Transaction<'_>| {
                    // A retry implies that the previous attempt was not committed.
                    may_commit.set(false);
                    let values = run_in(transaction, statements).await?;
                    may_commit.set(true);
                    Ok(values)
                };
                self.client.transact(body).await
            }
            Method::SessionStatement => {
                let session = self.open(session).await?;
                may_commit.set(true);
                match is_read {
                    true => session.query(sql, ()).await,
                    false => session.execute(sql, ()).await.map(|_| Vec::new()),
                }
            }
            Method::SessionTransaction => {
                let session = self.open(session).await?;
                finish(session.transaction().await?, statements, may_commit).await
            }
            Method::Batch => Err(Error::Misuse("the Rust client has no batches")),
        }
    }

    async fn open<'s>(&self, slot: &'s mut Option<Session>) -> Result<&'s mut Session> {
        match slot {
            Some(session) => Ok(session),
            None => Ok(slot.insert(self.client.session().await?)),
        }
    }
}

fn classify(request: &Request, error: &Error) -> Outcome {
    // The statements of a script before the failed one are not undone, but a retryable error promises that there are none.
    let may_be_partial = request.method == Method::Sequence && !error.is_retryable();
    match error.is_outcome_unknown() || may_be_partial {
        true => Outcome::Unknown,
        false => Outcome::Failed,
    }
}

async fn run_in(
    transaction: &mut Transaction<'_>,
    statements: &[Statement],
) -> Result<Vec<String>> {
    let mut values = Vec::new();
    for Statement { sql, kind } in statements {
        if *kind == Kind::Read {
            values.push(transaction.query_one(sql, ()).await?);
            continue;
        }
        match transaction.execute(sql, ()).await {
            Ok(_) => {}
            Err(error) if *kind == Kind::Ignored && error.is_constraint() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(values)
}

async fn finish(
    mut transaction: Transaction<'_>,
    statements: &[Statement],
    may_commit: &Cell<bool>,
) -> Result<Vec<String>> {
    let values = run_in(&mut transaction, statements).await?;
    may_commit.set(true);
    transaction.commit().await?;
    Ok(values)
}

/// Runs `call`, or drops it at the given point and returns `None`.
async fn cancelled<T>(cancel: Option<Cancel>, call: impl Future<Output = T>) -> Option<T> {
    let mut call = pin!(call);
    let mut waits = 0;
    let counted = poll_fn(|context| match call.as_mut().poll(context) {
        Poll::Ready(result) => Poll::Ready(Some(result)),
        Poll::Pending => {
            waits += 1;
            match cancel == Some(Cancel::Waits(waits)) {
                true => Poll::Ready(None),
                false => Poll::Pending,
            }
        }
    });
    let timeout = async {
        match cancel {
            Some(Cancel::Milliseconds(limit)) => {
                tokio::time::sleep(Duration::from_millis(limit)).await;
            }
            _ => pending().await,
        }
    };
    tokio::select! {
        result = counted => result,
        () = timeout => None,
    }
}
