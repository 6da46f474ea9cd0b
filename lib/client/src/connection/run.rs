//! RUN requests, which can be interrupted without losing their outcome.

use std::pin::pin;

use ferrolite_wire::run::ResultPart;
use ferrolite_wire::{Request, Response};

use super::{Connection, Expectation, Kind, TransactionState, check};
use crate::error::CallError;
use crate::sql::Effect;
use crate::{Error, Result};

/// A server that knows RUN reports the state with every outcome.
const REPORTED: Expectation = Expectation {
    meanwhile: TransactionState::Unknown,
    on_success: TransactionState::Unknown,
};

impl Connection {
    /// Sends a RUN request, and returns the first part of its result.
    pub(crate) async fn run(
        &mut self,
        request: &Request,
        effect: Effect,
        interrupt: impl Future<Output = ()>,
    ) -> Result<ResultPart, CallError> {
        self.liveness.runs_query = effect == Effect::Read;
        self.send(request, Kind::Statement(REPORTED)).await?;
        // BEGIN may wait long for the write lock, but does no work.
        let mut guard = self.begin_wait(effect != Effect::Transaction);
        let first = guard.connection.next_part(interrupt).await;
        guard.armed = false;
        first.map_err(CallError::Sent)
    }

    /// Receives the next part. When `interrupt` completes, the server is asked to stop, and its response still decides.
    pub(crate) async fn next_part(
        &mut self,
        interrupt: impl Future<Output = ()>,
    ) -> Result<ResultPart> {
        let mut interrupt = pin!(interrupt);
        let answer = loop {
            let is_interrupting = self.is_interrupting;
            tokio::select! {
                biased;
                () = &mut interrupt, if !is_interrupting => self.send_interrupt(),
                answer = self.next_answer() => break answer?,
            }
        };
        match answer {
            // The statement has stopped between two parts.
            Response::Empty if self.is_interrupting => {
                self.is_interrupting = false;
                return Err(Error::interrupted());
            }
            _ if self.is_interrupting && !self.is_awaiting() => self.discard_until_interrupted(),
            _ => {}
        }
        match check(answer)? {
            Response::Part(part) => Ok(part),
            other => {
                self.close();
                Err(Error::UnexpectedAnswer {
                    request: "RUN",
                    answer: other.name(),
                })
            }
        }
    }

    fn send_interrupt(&mut self) {
        self.is_interrupting = true;
        self.write_now(&Request::Interrupt { db: 0 });
    }
}
