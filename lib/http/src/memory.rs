//! Charges to the node's memory account.
//!
//! Whatever grows with a request is allocated through a [`Footprint`] that is stored next to it: a body in a [`Buffer`],
//! a parsed request by the [JSON reader](crate::json::Reader), and unsent results in an [`Output`](crate::body::Output).

use std::io;

use bytes::Bytes;
use ferrolite_memory::{Account, Cause, Charge, Exhausted, Purpose};
use hyper::StatusCode;

use crate::refusal::Refusal;

/// The code of a request that was refused before it touched its session.
pub(crate) const OUT_OF_MEMORY: &str = "OUT_OF_MEMORY";
/// A footprint up to this size is never refused, so that a client can always end its transaction.
pub(crate) const SMALL_BYTES: usize = 16 << 10;
/// What an allocation takes beyond its size: the allocator's header and padding.
pub(crate) const OVERHEAD_BYTES: usize = 24;

/// The memory of one request or response. The default value counts without charging.
#[derive(Debug, Default)]
pub(crate) struct Footprint {
    /// Follows `bytes` upward at once, and downward when it is [settled](Self::settle).
    charge: Option<Charge>,
    bytes: usize,
    /// What other footprints of the same request hold.
    related_bytes: usize,
}

impl Footprint {
    pub(crate) fn new(account: &Account, purpose: Purpose) -> Self {
        Self {
            charge: Some(account.charge(purpose)),
            ..Self::default()
        }
    }

    /// The footprint of data that is derived from `related_bytes` of a request.
    pub(crate) fn of_request(account: &Account, related_bytes: usize) -> Self {
        Self {
            related_bytes,
            ..Self::new(account, Purpose::Requests)
        }
    }

    /// An empty footprint for a response, on the same account.
    pub(crate) fn for_response(&self) -> Self {
        let account = self.charge.as_ref().map(Charge::account);
        account.map_or_else(Self::default, |it| Self::new(it, Purpose::Responses))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds `bytes` that are about to be allocated.
    pub(crate) fn grow(&mut self, bytes: usize) -> Result<(), Refusal> {
        if self.bytes.saturating_add(bytes) > SMALL_BYTES {
            return self.admit(bytes);
        }
        self.bytes += bytes;
        Ok(())
    }

    pub(crate) fn grow_to(&mut self, bytes: usize) -> Result<(), Refusal> {
        self.grow(bytes.saturating_sub(self.bytes))
    }

    /// Like [`grow`](Self::grow), but also refuses a small footprint. For things of which one client can have many.
    pub(crate) fn admit(&mut self, bytes: usize) -> Result<(), Refusal> {
        let wanted = self.bytes.saturating_add(bytes);
        if let Some(charge) = &mut self.charge
            && let Err(exhausted) = charge.grow_to(wanted)
        {
            return Err(refusal(exhausted, charge, wanted, self.related_bytes));
        }
        self.bytes = wanted;
        Ok(())
    }

    /// Grows for data that is optional. Returns false if that would exceed an eighth of the limit, or is refused.
    pub(crate) fn grow_if_spare(&mut self, bytes: usize) -> bool {
        let account = self.charge.as_ref().map(Charge::account);
        let share_bytes = account.map_or(u64::MAX, |it| it.limit_bytes() / 8);
        self.bytes.saturating_add(bytes) as u64 <= share_bytes && self.grow(bytes).is_ok()
    }

    /// Notes that `bytes` were freed. They stay charged for the next allocations.
    pub(crate) fn release(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_sub(bytes);
    }

    /// Adds `bytes` that cannot be refused, and makes the charge exact.
    pub(crate) fn settle(&mut self, bytes: usize) {
        self.bytes += bytes;
        if let Some(charge) = &mut self.charge {
            charge.settle(self.bytes);
        }
    }

    /// Grows `list` so that it has room for `more` items.
    pub(crate) fn make_room<T>(&mut self, list: &mut Vec<T>, more: usize) -> Result<(), Refusal> {
        let (needed, old) = (list.len().saturating_add(more), list.capacity());
        if needed <= old {
            return Ok(());
        }
        self.reallocate(list, needed.max(old + (old / 2).max(old.min(64))))
    }

    fn reallocate<T>(&mut self, list: &mut Vec<T>, capacity: usize) -> Result<(), Refusal> {
        let bytes = |items: usize| match items {
            0 => 0,
            _ => (items.saturating_mul(size_of::<T>())).saturating_add(OVERHEAD_BYTES),
        };
        // The allocator may need both blocks at once.
        self.grow(bytes(capacity))?;
        self.release(bytes(list.capacity()));
        list.reserve_exact(capacity - list.len());
        Ok(())
    }

    /// Keeps the charge for as long as any part of `data` is in use.
    pub(crate) fn attach(mut self, data: Vec<u8>) -> Bytes {
        self.settle(0);
        Bytes::from_owner(Buffer { data, memory: self })
    }
}

/// The status 413 if a request can never fit, and 503 if other work has the memory.
fn refusal(mut exhausted: Exhausted, charge: &Charge, wanted: usize, related: usize) -> Refusal {
    // A growing charge books up to an eighth ahead.
    let own_bytes = (charge.bytes() + charge.bytes() / 8 + related) as u64;
    let foreign_bytes = charge.account().charged_bytes().saturating_sub(own_bytes);
    let is_large = wanted.saturating_add(related) as u64 >= exhausted.limit_bytes / 4;
    if exhausted.cause == Cause::InUse && is_large && foreign_bytes < exhausted.limit_bytes / 64 {
        exhausted.cause = Cause::TooLarge;
    }
    let status = match exhausted.cause {
        Cause::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    Refusal::new(status, exhausted.to_string()).with_code(OUT_OF_MEMORY)
}

/// Bytes whose capacity is charged before it is allocated.
#[derive(Debug)]
pub(crate) struct Buffer {
    /// May be shortened and modified, and grows only through the methods.
    pub(crate) data: Vec<u8>,
    pub(crate) memory: Footprint,
}

impl Buffer {
    pub(crate) fn new(memory: Footprint) -> Self {
        Self {
            data: Vec::new(),
            memory,
        }
    }

    /// Grows the capacity to exactly `bytes`, unless it is larger.
    pub(crate) fn reserve(&mut self, bytes: usize) -> Result<(), Refusal> {
        if bytes <= self.data.capacity() {
            return Ok(());
        }
        self.memory.reallocate(&mut self.data, bytes)
    }

    pub(crate) fn extend(&mut self, bytes: &[u8]) -> Result<(), Refusal> {
        self.memory.make_room(&mut self.data, bytes.len())?;
        self.data.extend_from_slice(bytes);
        Ok(())
    }

    /// Appends `value` as JSON.
    pub(crate) fn serialize(&mut self, value: &impl serde::Serialize) -> Result<(), Refusal> {
        let mut writer = Writer {
            buffer: self,
            refusal: None,
        };
        serde_json::to_writer(&mut writer, value).map_err(|error| {
            let invalid = || Refusal::internal(error.to_string());
            writer.refusal.unwrap_or_else(invalid)
        })
    }

    pub(crate) fn freeze(self) -> Bytes {
        self.memory.attach(self.data)
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

struct Writer<'b> {
    buffer: &'b mut Buffer,
    refusal: Option<Refusal>,
}

impl io::Write for Writer<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Err(refusal) = self.buffer.extend(bytes) {
            self.refusal = Some(refusal);
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
