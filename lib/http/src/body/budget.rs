//! The fixed [limits](Limits) on buffered bodies, which apply besides the node's [memory account](crate::memory).

use std::sync::Arc;

use hyper::StatusCode;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits::Limits;
use crate::refusal::Refusal;

/// Bytes per semaphore permit.
const UNIT: usize = 1 << 10;

/// A semaphore that limits the total size of buffered bodies.
#[derive(Debug, Clone)]
pub(crate) struct BodyBudget {
    semaphore: Arc<Semaphore>,
    /// Maximum size of one body.
    pub(crate) max_body_bytes: usize,
}

/// One body's share of the budget, released on drop.
#[derive(Debug)]
pub(crate) struct Reservation {
    budget: BodyBudget,
    permit: OwnedSemaphorePermit,
    /// The place of a large body in the node's queue.
    pub(crate) turn: Option<ferrolite_memory::Turn>,
}

impl BodyBudget {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            semaphore: Arc::new(Semaphore::new(limits.all_bodies_bytes / UNIT)),
            max_body_bytes: limits.body_bytes,
        }
    }

    /// The separate budget for WebSocket responses, which are buffered because all streams share one connection. Results
    /// are often larger than requests.
    pub(crate) fn for_responses(limits: &Limits) -> Self {
        Self::new(&Limits {
            body_bytes: limits.body_bytes.saturating_mul(4),
            all_bodies_bytes: limits.all_bodies_bytes.saturating_mul(4),
            ..limits.clone()
        })
    }

    fn take(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Refusal> {
        let units = u32::try_from(bytes.div_ceil(UNIT)).unwrap_or(u32::MAX);
        let taken = Arc::clone(&self.semaphore).try_acquire_many_owned(units);
        taken.map_err(|_| Refusal::unavailable("too many large requests in progress; retry later"))
    }

    /// Returns an empty reservation. Fails if the `announced` length exceeds the limit for one body.
    pub(crate) fn reserve(&self, announced: u64) -> Result<Reservation, Refusal> {
        if usize::try_from(announced).is_ok_and(|announced| announced <= self.max_body_bytes) {
            return Ok(Reservation {
                budget: self.clone(),
                permit: self.take(0)?,
                turn: None,
            });
        }
        Err(self.too_large())
    }

    fn too_large(&self) -> Refusal {
        Refusal::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!(
                "request body exceeds the limit of {} bytes",
                self.max_body_bytes
            ),
        )
    }
}

impl Reservation {
    /// Grows the reservation to at least `bytes` in total.
    pub(crate) fn grow_to(&mut self, bytes: usize) -> Result<(), Refusal> {
        let has = self.permit.num_permits() * UNIT;
        if bytes > self.budget.max_body_bytes {
            return Err(self.budget.too_large());
        }
        if bytes > has {
            // Mirrors the buffer, which doubles its capacity when it is full.
            let more = bytes.min(self.budget.max_body_bytes - has).max(bytes - has);
            self.permit.merge(self.budget.take(more)?);
        }
        Ok(())
    }
}
