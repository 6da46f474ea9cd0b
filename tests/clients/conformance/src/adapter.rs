//! An adapter process, as the driver sees it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::process::Stdio;

use ferrolite_harness::Result;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{Mutex, oneshot};

use crate::clients::{Client, Trait};
use crate::protocol::{Cancel, Kind, Method, Outcome, Report, Request, Statement};
use crate::workload::Call;

/// An adapter, whose process is killed on drop.
#[derive(Debug)]
pub(crate) struct Adapter {
    pub(crate) client: Client,
    _process: Child,
    input: Mutex<ChildStdin>,
    output: Mutex<BufReader<ChildStdout>>,
    servers: Vec<String>,
    /// With its options.
    database: &'static str,
    /// The number of requests so far.
    sent: Cell<u64>,
    /// The request of each connection that has no report yet.
    pending: RefCell<BTreeMap<u64, Pending>>,
}

#[derive(Debug)]
struct Pending {
    number: u64,
    node: usize,
    caller: oneshot::Sender<Report>,
}

impl Adapter {
    pub(crate) fn spawn(
        client: Client,
        command: &mut Command,
        servers: Vec<String>,
        is_concurrent: bool,
    ) -> Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let spawned = command.kill_on_drop(true).spawn();
        let mut process =
            spawned.map_err(|error| format!("cannot start {:?}: {error}", command.as_std()))?;
        Ok(Self {
            client,
            input: Mutex::new(process.stdin.take().ok_or("an adapter has no input")?),
            output: Mutex::new(BufReader::new(
                process.stdout.take().ok_or("an adapter has no output")?,
            )),
            _process: process,
            servers,
            database: match (
                is_concurrent && client.has(Trait::Concurrent),
                &*client.protocol,
            ) {
                (false, _) => "default",
                (true, "dqlite") => "default?concurrent",
                (true, _) => "default/concurrent",
            },
            sent: Cell::new(0),
            pending: RefCell::default(),
        })
    }

    /// Runs a call as an application would, and returns its report. [`receive`](Self::receive) must be running.
    pub(crate) async fn call(&self, call: &Call, connection: u64, node: usize) -> Result<Report> {
        let send = async |method, statements, cancel| {
            self.send(connection, node, method, statements, cancel)
                .await
        };
        let report = match call.method.begins() {
            true => self.transaction(call, &send).await?,
            false => send(call.method, call.statements(), call.cancel).await?,
        };
        if report.outcome != Outcome::Ok && !self.client.has(Trait::Reconnects) {
            send(Method::Close, Vec::new(), None).await?;
        }
        Ok(report)
    }

    async fn transaction(
        &self,
        call: &Call,
        send: &impl AsyncFn(Method, Vec<Statement>, Option<Cancel>) -> Result<Report>,
    ) -> Result<Report> {
        let mut requests = vec![(call.method, Vec::new())];
        requests.extend(
            call.statements()
                .into_iter()
                .map(|it| (Method::Step, vec![it])),
        );
        requests.push((Method::Commit, Vec::new()));
        let cancelled = self.sent.get() % requests.len() as u64;
        let mut values = Vec::new();
        for (nth, (method, statements)) in (0..).zip(requests) {
            let is_ignored = statements.iter().any(|it| it.kind == Kind::Ignored);
            let mut report =
                send(method, statements, call.cancel.filter(|_| nth == cancelled)).await?;
            values.append(&mut report.values);
            if report.outcome == Outcome::Ok
                || is_ignored && report.error.contains("constraint failed")
            {
                if method == Method::Commit {
                    return Ok(Report { values, ..report });
                }
                continue;
            }
            send(Method::Rollback, Vec::new(), None).await?;
            if method != Method::Commit {
                report.outcome = Outcome::Failed;
            }
            return Ok(report);
        }
        Err("the transaction has no commit".into())
    }

    async fn send(
        &self,
        connection: u64,
        node: usize,
        method: Method,
        statements: Vec<Statement>,
        cancel: Option<Cancel>,
    ) -> Result<Report> {
        let mut servers = self.servers.clone();
        servers.rotate_left(node);
        let request = Request {
            connection,
            servers,
            database: self.database.to_owned(),
            method,
            statements,
            cancel,
        };
        let (caller, report) = oneshot::channel();
        let number = self.sent.replace(self.sent.get() + 1);
        self.pending.borrow_mut().insert(
            connection,
            Pending {
                number,
                node,
                caller,
            },
        );
        let line = serde_json::to_string(&request)? + "\n";
        self.input.lock().await.write_all(line.as_bytes()).await?;
        Ok(report.await?)
    }

    /// Passes reports to their callers. It returns only if the adapter fails.
    pub(crate) async fn receive(&self) -> Result<()> {
        let mut output = self.output.lock().await;
        let mut lines = (&mut *output).lines();
        while let Some(line) = lines.next_line().await? {
            let report: Report =
                serde_json::from_str(&line).map_err(|error| format!("{error} in {line}"))?;
            let pending = self.pending.borrow_mut().remove(&report.connection);
            let Pending { caller, .. } =
                pending.ok_or_else(|| format!("unexpected report {line}"))?;
            // The caller is gone if the run has been abandoned.
            let _ = caller.send(report);
        }
        Err("the adapter has exited".into())
    }

    /// Returns the numbers of the requests to a node that have no report yet.
    pub(crate) fn pending_on(&self, node: usize) -> Vec<u64> {
        let pending = self.pending.borrow();
        pending
            .values()
            .filter(|it| it.node == node)
            .map(|it| it.number)
            .collect()
    }
}
