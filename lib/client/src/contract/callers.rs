//! Tasks that share a connection. One of them may end a lost transaction before another, which has written in it, commits.

use std::collections::{BTreeMap, BTreeSet};

use super::Loss;
use crate::Error;

#[derive(Debug, Clone, Default)]
pub(crate) struct Callers {
    /// The task that makes the current call, or 0 if the connection is not shared.
    pub(crate) current: u64,
    /// Those that have written in the open transaction.
    writers: BTreeSet<u64>,
    /// Those whose writes were lost, and whether they have been told.
    losses: BTreeMap<u64, (Loss, bool)>,
}

impl Callers {
    pub(super) fn write(&mut self) {
        if self.current != 0 {
            self.writers.insert(self.current);
        }
    }

    pub(super) fn lose(&mut self, loss: &Loss) {
        let writers = self
            .writers
            .iter()
            .map(|it| (*it, (loss.clone(), *it == self.current)));
        self.losses.extend(writers);
    }

    pub(super) fn end_transaction(&mut self) {
        self.writers.clear();
    }

    pub(super) fn has_loss(&self) -> bool {
        self.losses.contains_key(&self.current)
    }

    /// Returns the error for the current caller's lost writes.
    pub(super) fn report(&mut self) -> Option<Error> {
        let (loss, is_told) = self.losses.get_mut(&self.current)?;
        *is_told = true;
        Some(loss.error())
    }

    /// The current caller begins other work.
    pub(super) fn move_on(&mut self) {
        if self.losses.get(&self.current).is_some_and(|it| it.1) {
            self.roll_back();
        }
    }

    pub(super) fn roll_back(&mut self) {
        self.losses.remove(&self.current);
    }
}
