//! The adapter for the Rust client. All its connections share one pool.

use std::cell::Cell;

use ferrolite_client::{Client, Error, ReadClient, Result, Session, Transaction, TransactionMode};
use ferrolite_conformance::protocol::{Kind, Method, Outcome, Request, Statement};
use ferrolite_conformance::serve::{Failure, Requests, serve};
use tokio::sync::OnceCell;

/// Fewer connections than tasks, so that every connection is reused at once.
const MAX_CONNECTIONS: usize = 4;

static CLIENTS: OnceCell<(Client, ReadClient)> = OnceCell::const_new();

/// Runs the SQL of a request on a client, a session or a transaction.
macro_rules! run_on {
    ($on:expr, $request:expr) => {
        match $request.is_read() {
            true => $on.query(&$request.sql(), ()).await,
            false => $on.execute(&$request.sql(), ()).await.map(|_| Vec::new()),
        }
    };
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> std::io::Result<()> {
    serve(async |mut requests: Requests| {
        let (mut session, mut last) = (None, Ok(Vec::new()));
        while let Some(mut request) = requests.recv().await {
            if request.method.begins() {
                last = transaction(&mut request, &mut requests, &mut session).await;
            } else if request.method != Method::Commit {
                let may_commit = Cell::new(true);
                last = request
                    .run(call(&request, &mut session, &may_commit), classify)
                    .await;
                if let (Err((outcome, _)), false) = (&mut last, may_commit.get()) {
                    *outcome = Outcome::Failed;
                }
            }
            let has_lost_leader = last
                .as_ref()
                .is_err_and(|(_, text)| text.contains("leader"));
            session.take_if(|it| it.is_closed() || has_lost_leader);
            request.report(last.clone());
        }
    })
    .await
}

fn classify(error: &Error) -> Outcome {
    match error {
        Error::PartlyApplied { .. } => Outcome::Partial,
        _ if error.is_outcome_unknown() => Outcome::Unknown,
        _ => Outcome::Failed,
    }
}

async fn clients(request: &Request) -> Result<&'static (Client, ReadClient)> {
    let connect = || async {
        let builder = Client::builder()
            .servers(&request.servers)
            .database(&request.database);
        let client = builder.max_connections(MAX_CONNECTIONS).connect().await?;
        Ok((client.clone(), client.follower_reads()))
    };
    CLIENTS.get_or_try_init(connect).await
}

async fn open<'s>(client: &Client, slot: &'s mut Option<Session>) -> Result<&'s mut Session> {
    match slot {
        Some(session) => Ok(session),
        None => Ok(slot.insert(client.session().await?)),
    }
}

/// Serves a transaction. Leaves the request that has ended it in `request`, and returns its result.
async fn transaction(
    request: &mut Request,
    requests: &mut Requests,
    session: &mut Option<Session>,
) -> Result<Vec<String>, Failure> {
    let first = &*request;
    let begin = async move {
        let (client, _) = clients(first).await?;
        match first.method {
            Method::Transaction => client.transaction().await,
            Method::Deferred => client.transaction_with(TransactionMode::Deferred).await,
            _ => open(client, session).await?.transaction().await,
        }
    };
    let mut transaction = request.run(begin, classify).await?;
    request.report(Ok(Vec::new()));
    while let Some(next) = requests.recv().await {
        *request = next;
        request.report(match request.method {
            Method::Step => {
                request
                    .run(async { run_on!(transaction, request) }, classify)
                    .await
            }
            Method::Shared => {
                request
                    .run(
                        async { run_on!(clients(request).await?.0, request) },
                        classify,
                    )
                    .await
            }
            Method::Commit => {
                return request
                    .run(transaction.commit(), classify)
                    .await
                    .map(|()| Vec::new());
            }
            _ => break,
        });
    }
    Ok(Vec::new())
}

/// Runs a request outside a transaction. `may_commit` is false while dropping the call rolls it back.
async fn call(
    request: &Request,
    session: &mut Option<Session>,
    may_commit: &Cell<bool>,
) -> Result<Vec<String>> {
    let (client, follower_reads) = clients(request).await?;
    match request.method {
        Method::Rollback | Method::Close => Ok(Vec::new()),
        Method::Prepared => {
            let prepared = client.prepare(&request.sql()).await?;
            match request.is_read() {
                true => prepared.query(()).await,
                false => prepared.execute(()).await.map(|_| Vec::new()),
            }
        }
        Method::FollowerRead => follower_reads.query(&request.sql(), ()).await,
        Method::Transact => {
            may_commit.set(false);
            let body = async |transaction: &mut Transaction<'_>| {
                // A retry implies that the previous attempt was not committed.
                may_commit.set(false);
                let values = run_in(transaction, &request.statements).await?;
                may_commit.set(true);
                Ok(values)
            };
            client.transact(body).await
        }
        Method::SessionStatement => run_on!(open(client, session).await?, request),
        _ => run_on!(client, request),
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
