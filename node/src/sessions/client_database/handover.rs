//! A session's part in a planned handover of leadership: when it takes and returns its [ticket](crate::replica::drain).

use ferrolite_sql::Error;

use super::ClientDatabase;
use crate::sessions::failure::Failure;
use crate::sessions::text::Text;

impl ClientDatabase {
    /// Takes a ticket for a statement. A query does not wait for one: it can be repeated on the next leader, and an application may
    /// need its result to finish a transaction on another connection.
    pub(super) async fn admit(&mut self, text: &Text) -> Result<(), Failure> {
        if self.try_admit() {
            return Ok(());
        }
        if self.begins_with(text, &["select", "values", "explain"]) {
            return Ok(());
        }
        Box::pin(self.admit_writes()).await
    }

    /// Takes a ticket for statements that may write, and waits for it while a handover is being prepared.
    pub(crate) async fn admit_writes(&mut self) -> Result<(), Failure> {
        if !self.try_admit() {
            let interrupts = &self.interrupts;
            let ticket = self.handle.wait_for_ticket(|| interrupts.pending()).await;
            self.ticket = Some(ticket.ok_or(Error::Interrupted)?);
        }
        Ok(())
    }

    /// Takes a ticket if one is available. Returns whether the session may continue without waiting.
    fn try_admit(&mut self) -> bool {
        if self.ticket.is_some() || self.in_transaction() {
            return true;
        }
        let is_stale = self.staleness.is_some();
        if !is_stale || self.handle.status.borrow().serves {
            self.ticket = self.handle.try_ticket();
        }
        // Stale reads continue on this node after the handover.
        is_stale || self.ticket.is_some()
    }

    /// Sets whether the ticket is kept between statements, so that a handover does not split a request. Returns the previous setting.
    pub(crate) fn keep_ticket(&mut self, keeps: bool) -> bool {
        let kept = std::mem::replace(&mut self.keeps_ticket, keeps);
        self.return_ticket();
        kept
    }

    /// Returns the ticket unless a request or a transaction continues.
    pub(super) fn return_ticket(&mut self) {
        if !self.keeps_ticket && !self.in_transaction() {
            self.ticket = None;
        }
    }
}
