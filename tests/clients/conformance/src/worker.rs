//! A worker process, as the driver sees it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::process::Stdio;

use ferrolite_harness::Result;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{Mutex, oneshot};

use crate::clients::Client;
use crate::protocol::{Report, Request};
use crate::workload::Call;

/// A worker, whose process is killed on drop.
#[derive(Debug)]
pub(crate) struct Worker {
    pub(crate) client: Client,
    _process: Child,
    input: Mutex<ChildStdin>,
    output: Mutex<BufReader<ChildStdout>>,
    next_id: Cell<u64>,
    /// The node and the caller of each request without a report.
    pending: RefCell<BTreeMap<u64, (usize, oneshot::Sender<Report>)>>,
}

impl Worker {
    pub(crate) fn spawn(client: Client, command: &mut Command) -> Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let spawned = command.kill_on_drop(true).spawn();
        let mut process =
            spawned.map_err(|error| format!("cannot start {:?}: {error}", command.as_std()))?;
        Ok(Self {
            client,
            input: Mutex::new(process.stdin.take().ok_or("a worker has no input")?),
            output: Mutex::new(BufReader::new(
                process.stdout.take().ok_or("a worker has no output")?,
            )),
            _process: process,
            next_id: Cell::new(0),
            pending: RefCell::default(),
        })
    }

    /// Sends a call and waits for its report. [`receive`](Self::receive) must be running.
    pub(crate) async fn call(&self, call: &Call, node: usize) -> Result<Report> {
        let request = Request {
            id: self.next_id.replace(self.next_id.get() + 1),
            method: call.method,
            statements: call.statements(),
            node,
            cancel: call.cancel,
        };
        let (sender, report) = oneshot::channel();
        self.pending.borrow_mut().insert(request.id, (node, sender));
        let line = serde_json::to_string(&request)? + "\n";
        self.input.lock().await.write_all(line.as_bytes()).await?;
        Ok(report.await?)
    }

    /// Passes reports to their callers. It returns only if the worker fails.
    pub(crate) async fn receive(&self) -> Result<()> {
        let mut output = self.output.lock().await;
        let mut lines = (&mut *output).lines();
        while let Some(line) = lines.next_line().await? {
            let report: Report =
                serde_json::from_str(&line).map_err(|error| format!("{error} in {line}"))?;
            let pending = self.pending.borrow_mut().remove(&report.id);
            let (_, caller) = pending.ok_or_else(|| format!("unexpected report {line}"))?;
            // The caller is gone if the run has been abandoned.
            let _ = caller.send(report);
        }
        Err("the worker has exited".into())
    }

    /// Returns the IDs of the requests to a node that have no report yet.
    pub(crate) fn pending_on(&self, node: usize) -> Vec<u64> {
        let pending = self.pending.borrow();
        let on_node = pending.iter().filter(|(_, (target, _))| *target == node);
        on_node.map(|(id, _)| *id).collect()
    }
}
