//! One user's part of the account.

use crate::account::Entry;
use crate::retained::Claim;
use crate::{Account, Exhausted, Headroom, Purpose};

/// A growing charge books an eighth of its size ahead, up to this much, so that small steps touch no shared state.
const MAX_STEP_BYTES: u64 = 1 << 20;

/// Memory that an [`Account`] has granted. Dropping the charge returns it.
#[derive(Debug)]
pub struct Charge {
    account: Account,
    purpose: Purpose,
    /// What the user has asked for. The entry may be somewhat larger.
    bytes: u64,
    entry: Entry,
    claim: Option<Claim>,
}

impl Charge {
    pub(crate) fn new(account: Account, purpose: Purpose) -> Self {
        Self {
            account,
            purpose,
            bytes: 0,
            entry: Entry::default(),
            claim: None,
        }
    }

    /// The account of this charge.
    #[must_use]
    pub fn account(&self) -> &Account {
        &self.account
    }

    /// The size of the charge.
    #[must_use]
    pub fn bytes(&self) -> usize {
        usize::try_from(self.bytes).unwrap_or(usize::MAX)
    }

    /// Adds `bytes` that the caller is about to allocate. What it has charged before counts as allocated.
    ///
    /// # Errors
    ///
    /// Fails, and leaves the charge as it was, if the account has no room.
    pub fn grow(&mut self, bytes: usize) -> Result<(), Exhausted> {
        let wanted = self.bytes.saturating_add(bytes as u64);
        if wanted > self.entry.total() {
            let step = (self.bytes / 8).min(MAX_STEP_BYTES);
            let entry = Entry {
                held: self.bytes,
                promised: step.max(bytes as u64),
            };
            self.account.admit(self.purpose, self.entry, entry, None)?;
            self.entry = entry;
        }
        self.bytes = wanted;
        Ok(())
    }

    /// Grows the charge to `bytes`, unless it is larger.
    ///
    /// # Errors
    ///
    /// See [`grow`](Self::grow).
    pub fn grow_to(&mut self, bytes: usize) -> Result<(), Exhausted> {
        self.grow(bytes.saturating_sub(self.bytes()))
    }

    /// Like [`grow_to`](Self::grow_to), for memory that the calling thread allocates at once, in blocks of about a page. If
    /// the process cannot grow by that much, memory that the allocator retains for this thread counts as available.
    /// Only one charge of a process gets that credit, until it is dropped.
    ///
    /// # Errors
    ///
    /// See [`grow`](Self::grow).
    pub fn grow_to_reusing(&mut self, bytes: usize) -> Result<(), Exhausted> {
        let wanted = Entry {
            held: self.bytes,
            promised: (bytes as u64).saturating_sub(self.bytes),
        };
        let is_short = self.account.has_only_reserve(self.entry, wanted);
        let Some(claim) = is_short.then(|| Claim::take(&self.account)).flatten() else {
            return self.grow_to(bytes);
        };
        claim.with_retained(wanted.promised, |retained_bytes| {
            self.revise(
                wanted.held + retained_bytes,
                wanted.promised - retained_bytes,
                None,
            )
        })?;
        self.claim = Some(claim);
        Ok(())
    }

    /// Sets the charge to `bytes` that are allocated already. This cannot fail: use it to release memory, to correct an
    /// estimate, and for bounded work that must complete.
    pub fn settle(&mut self, bytes: usize) {
        let entry = Entry {
            held: bytes as u64,
            promised: 0,
        };
        if self.entry.total() > 0 || bytes > 0 {
            self.account.book(self.purpose, self.entry, entry);
        }
        (self.bytes, self.entry) = (entry.held, entry);
    }

    /// Replaces the charge of work whose memory is measured instead of counted. It has allocated `held_bytes`, and may
    /// allocate `promised_bytes` before its next measurement.
    ///
    /// # Errors
    ///
    /// See [`grow`](Self::grow).
    pub fn revise(
        &mut self,
        held_bytes: u64,
        promised_bytes: u64,
        now: Option<Headroom>,
    ) -> Result<(), Exhausted> {
        let entry = Entry {
            held: held_bytes,
            promised: promised_bytes,
        };
        if entry.total() == 0 {
            self.settle(0);
            return Ok(());
        }
        self.account.admit(self.purpose, self.entry, entry, now)?;
        (self.bytes, self.entry) = (entry.total(), entry);
        Ok(())
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.settle(0);
    }
}
