//! Requests for whole databases: export, dump and listing.
//!
//! A parameter after the database name can allow a [stale](crate::sessions::staleness) copy.

use std::sync::Arc;

use bytes::Bytes;
use ferrolite_wire::{DatabaseInfo, DumpFraming, Response};

use super::Connection;
use super::rows::BatchSink;
use crate::changes::resume::position_after;
use crate::sessions::export::{Export, PageSink, Pages, has_database, run_blocking};
use crate::sessions::failure::Failure;
use crate::sessions::staleness::Staleness;

/// Sends the pages as the responses to EXPORT.
impl PageSink for Connection {
    async fn take(&mut self, pages: Pages) -> Result<(), Failure> {
        self.out.push(&Response::ExportPages {
            page_size: u64::from(self.context.options.page_size),
            total_pages: u64::from(pages.total),
            first_page: u64::from(pages.first),
            more: pages.has_more,
            pages: pages.content,
        })?;
        let flushed = self.out.flush().await;
        flushed.map_err(|error| super::output::gone(&error))
    }
}

/// Sends the pages of a dump to the client, as pieces of one message.
struct DumpSink<'c> {
    connection: &'c mut Connection,
    /// The start of the message, until it is sent.
    head: Option<Bytes>,
}

impl DumpSink<'_> {
    async fn send(&mut self, piece: Bytes) -> Result<(), Failure> {
        if let Some(head) = self.head.take() {
            self.connection.report_state(false);
            self.connection.out.begin_message();
            self.connection.out.send(head).await?;
        }
        self.connection.out.send(piece).await
    }
}

impl PageSink for DumpSink<'_> {
    async fn take(&mut self, pages: Pages) -> Result<(), Failure> {
        self.send(pages.content).await
    }
}

impl Connection {
    /// Splits the staleness parameter off a name, as in OPEN, unless a database has exactly that name. OPEN cannot
    /// address such a database, so an export is the only way to recover it.
    async fn read_name<'n>(&self, name: &'n str) -> Result<(&'n str, Option<Staleness>), Failure> {
        if name.contains('?') && has_database(&self.context.handle, name).await? {
            return Ok((name, None));
        }
        Staleness::of_name(name)
    }

    async fn copy(&self, name: &str, staleness: Option<Staleness>) -> Result<Export, Failure> {
        let context = &self.context;
        if let Some(staleness) = staleness {
            let interrupts = Arc::clone(&self.interrupts);
            let (handle, busy_timeout) = (&context.handle, context.settings().busy_timeout);
            return Export::stale(handle, name, staleness, busy_timeout, interrupts).await;
        }
        self.wait_until_serving().await?;
        Export::newest(&context.handle, name, context.settings().busy_timeout).await
    }

    pub(super) async fn export(&mut self, name: String) -> Result<(), Failure> {
        let (name, staleness) = self.read_name(&name).await?;
        self.positions.exported = None;
        let copied = self.copy(name, staleness).await?;
        let position = position_after(&self.context.handle, copied.index).await?;
        copied.send(self).await?;
        self.positions.exported = Some(position);
        Ok(())
    }

    pub(super) async fn dump(&mut self, name: String) -> Result<(), Failure> {
        let (name, staleness) = self.read_name(&name).await?;
        // dqlite clients send DUMP to any node.
        let follows = !self.context.handle.status.borrow().leads;
        let staleness = staleness.or(follows.then_some(Staleness::Unlimited));
        let copied = match self.copy(name, staleness).await {
            // The leader has lost its quorum, but can still return its local data.
            Err(failure) if staleness.is_none() && failure.code.is_leadership_error() => {
                self.copy(name, Some(Staleness::Unlimited)).await?
            }
            copied => copied?,
        };
        let DumpFraming { head, tail, .. } = DumpFraming::new(name, copied.len_bytes())?;
        let mut sink = DumpSink {
            connection: self,
            head: Some(head),
        };
        if let Err(failure) = std::sync::Arc::new(copied).send_unmodified(&mut sink).await {
            // A FAILURE cannot be sent in the middle of a message.
            self.closes_silently = sink.head.is_none();
            return Err(failure);
        }
        sink.send(tail).await?;
        self.out.end_message().await
    }

    pub(super) async fn list_databases(&mut self, may_be_stale: bool) -> Result<Response, Failure> {
        let handle = self.context.handle.clone();
        if !may_be_stale {
            self.wait_until_serving().await?;
            handle.confirm().await?;
        } else if handle.status.borrow().is_spare {
            return Err(Failure::spare());
        }
        let list = run_blocking(move || handle.databases())
            .await??
            .into_iter()
            .map(|(name, size_bytes)| DatabaseInfo { name, size_bytes });
        Ok(Response::Databases(list.collect()))
    }
}
