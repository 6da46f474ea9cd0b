//! The limits of one run: instructions, stack, time and memory.

use std::time::Instant;

use super::{
    Exceeded, LARGE_VALUE_BYTES, MANY_COPIES, MEASURE_INTERVAL, NOTICE_BYTES, Run, State,
    Stoppable, TICKS_PER_POLL, long_instructions, stack_position, value_copies,
};
use crate::error::Error;

impl State {
    pub(super) fn instructions(&self) -> u64 {
        self.run.ticks.saturating_mul(self.run.tick_instructions)
    }

    /// Runs `check` unless the statement was stopped already. Records its error as the reason for the stop.
    pub(super) fn enforce(&mut self, check: impl FnOnce(&mut Self) -> Result<(), Error>) -> bool {
        if self.run.stop.is_some() {
            return false;
        }
        self.run.stop = check(self).err();
        self.run.stop.is_some()
    }

    pub(super) fn tick(&mut self) -> Result<(), Error> {
        self.advance(1)
    }

    #[inline]
    pub(super) fn advance(&mut self, ticks: u64) -> Result<(), Error> {
        self.run.ticks = self.run.ticks.saturating_add(ticks);
        if self.run.kind == Stoppable::Never {
            return Ok(());
        }
        long_instructions::note_tick();
        let allowance = self.run.allowance;
        if allowance.is_some_and(|allowance| self.instructions() > allowance) {
            return Err(Error::AllowanceExceeded);
        }
        let is_writer = self.run.kind != Stoppable::Anywhere;
        if is_writer && self.run.stack_start.abs_diff(stack_position()) > self.limits.stack_bytes {
            return Err(Exceeded::Recursion.into());
        }
        if is_writer || self.run.is_heavy || self.run.ticks % TICKS_PER_POLL < ticks {
            self.check_callback()?;
        }
        let is_timed = self.limits.time.or(self.limits.allowance_time).is_some();
        if !is_timed && self.limits.resources.is_none() {
            return Ok(());
        }
        let now = Instant::now();
        self.check_allowance_time(now)?;
        let measured = self.check_time(now)?;
        if now - *measured < MEASURE_INTERVAL {
            return Ok(());
        }
        *measured = now;
        self.reserve(0)
    }

    pub(super) fn check_callback(&self) -> Result<(), Error> {
        match &self.interrupted {
            Some(is_interrupted) if is_interrupted() => Err(Error::Interrupted),
            _ => Ok(()),
        }
    }

    /// Instructions alone do not bound a statement's duration: they may handle large values, or wait for a slow disk.
    pub(super) fn check_allowance_time(&mut self, now: Instant) -> Result<(), Error> {
        let may_restart = self.run.allowance.is_some() && self.run.kind != Stoppable::Never;
        let (began, _) = *self.run.clock.get_or_insert((now, now));
        match self.limits.allowance_time {
            Some(limit) if may_restart && now - began >= limit => Err(Error::AllowanceExceeded),
            _ => Ok(()),
        }
    }

    /// Checks the time limit, and returns the time of the last memory measurement.
    pub(super) fn check_time(&mut self, now: Instant) -> Result<&mut Instant, Error> {
        let (began, measured) = self.run.clock.get_or_insert((now, now));
        match self.limits.time {
            Some(limit) if now - *began > limit => Err(Exceeded::Time { limit }.into()),
            _ => Ok(measured),
        }
    }

    /// Checks that the statement may allocate `bytes` more.
    pub(super) fn reserve(&mut self, bytes: u64) -> Result<(), Error> {
        self.run.is_heavy |= bytes >= LARGE_VALUE_BYTES as u64;
        self.give_notice(bytes.saturating_add(self.run.meter.held_bytes()));
        let Some(resources) = &self.limits.resources else {
            return Ok(());
        };
        let limit = self.limits.memory_bytes;
        let Run {
            meter,
            program,
            concatenates,
            ..
        } = &mut self.run;
        let held_bytes = meter.held_bytes();
        let find = || program.as_deref().is_some_and(value_copies::concatenates);
        if held_bytes >= LARGE_VALUE_BYTES as u64 && *concatenates.get_or_insert_with(find) {
            let result_bytes = held_bytes.min(self.limits.value_bytes);
            meter.expect(held_bytes + result_bytes * value_copies::OF_AGGREGATE);
        }
        Ok(self.run.meter.reserve(resources, limit, bytes)?)
    }

    pub(super) fn give_notice(&mut self, bytes: u64) {
        if bytes >= NOTICE_BYTES
            && !std::mem::replace(&mut self.run.has_given_notice, true)
            && let Some(notice) = &self.notice
        {
            notice();
        }
    }

    /// How many copies of one value the program can make without a call to this module.
    pub(super) fn copies(&mut self) -> u64 {
        let Run {
            copies, program, ..
        } = &mut self.run;
        *copies.get_or_insert_with(|| program.as_deref().map_or(1, value_copies::count))
    }

    /// Checks that the statement may hold a value of `bytes`, and its copies.
    pub(super) fn reserve_value(&mut self, bytes: usize) -> Result<(), Error> {
        // With large values, the next tick may be seconds away. A write must wait for it.
        if self.run.kind == Stoppable::Anywhere {
            self.check_allowance_time(Instant::now())?;
        }
        if self.limits.resources.is_none() {
            return Ok(());
        }
        let bytes = (bytes as u64).saturating_mul(self.copies());
        // Once a write has made the copies, they must not count as memory that it may double.
        if self.run.kind != Stoppable::Anywhere {
            self.run.meter.expect(bytes);
        }
        self.reserve(bytes)
    }

    /// Checks that the statement may hold a stored record of which it has read `bytes`, and the copies of its values.
    pub(super) fn reserve_record(&mut self, bytes: usize) -> Result<(), Error> {
        if self.run.kind == Stoppable::Anywhere {
            self.check_allowance_time(Instant::now())?;
        }
        if self.limits.resources.is_none() {
            return Ok(());
        }
        self.run.is_heavy = true;
        // A write that builds no record may read such pages only to free or move them, which takes no memory.
        let builds_records = self
            .run
            .program
            .as_deref()
            .is_some_and(value_copies::builds_records);
        if self.run.kind == Stoppable::Anywhere || builds_records || self.copies() > MANY_COPIES {
            let copies = value_copies::OF_RECORD.max(1 + self.copies());
            let expected_bytes = (bytes as u64).saturating_mul(copies);
            self.give_notice(expected_bytes);
            self.run.meter.expect(expected_bytes);
        }
        self.reserve(0)
    }
}
