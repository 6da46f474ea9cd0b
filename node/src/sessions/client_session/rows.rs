//! Steps a statement and buffers its result, within memory limits.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ferrolite_memory::Purpose;
use ferrolite_sql::{Error, Exceeded};

use super::super::params::{self, control};
use super::super::result_set::may_change_rows;
use super::super::statements::CachedStatement;
use super::super::streaming::RowFormat;
use super::ClientSession;

/// Maximum size of the rows of a RETURNING clause, which are buffered until the commit.
const MAX_HELD_BYTES: usize = 64 << 20;

impl ClientSession {
    /// Buffers a small result. Fails with [`Error::AllowanceExceeded`] if it is too large.
    pub(crate) fn inline_rows<F: RowFormat>(
        &mut self,
        cached: &mut CachedStatement,
    ) -> Result<Vec<F::Part>, Error> {
        if cached.statement.needs_write_lock() {
            return self.held_rows::<F>(cached);
        }
        let mut parts = Vec::new();
        let mut bytes = 0;
        let limit_bytes = self.thresholds.inline_result_bytes;
        let last = F::make(self, cached, &mut |part: F::Part| {
            bytes += F::bytes(&part);
            parts.push(part);
            if bytes > limit_bytes {
                return Err(Error::AllowanceExceeded);
            }
            Ok(())
        })?;
        parts.push(last);
        Ok(parts)
    }

    /// Buffers the rows of a statement that also writes, until it is committed.
    pub(crate) fn held_rows<F: RowFormat>(
        &mut self,
        cached: &mut CachedStatement,
    ) -> Result<Vec<F::Part>, Error> {
        let statement = &mut cached.statement;
        let has_rows = |_: &_| may_change_rows(statement) && !statement.columns().names.is_empty();
        let Some(check) = F::CHECK.filter(has_rows) else {
            return self.hold::<F>(cached);
        };
        // The engine cannot undo a statement that has completed, so it runs in a transaction or a savepoint.
        if !self.sql.in_transaction() {
            control(&self.sql, "BEGIN IMMEDIATE")?;
            let held = self.hold::<F>(cached);
            let checked = held.iter().flatten().try_for_each(check);
            return params::end(&self.sql, checked.and(held));
        }
        control(&self.sql, "SAVEPOINT ferrolite_rows")?;
        let held = self.hold::<F>(cached);
        let checked = held.iter().flatten().try_for_each(check);
        if checked.is_err() && control(&self.sql, "ROLLBACK TO ferrolite_rows").is_err() {
            self.sql.abort_transaction();
        }
        // The savepoint is gone if an error has ended the transaction.
        let _ = control(&self.sql, "RELEASE ferrolite_rows");
        checked.and(held)
    }

    fn hold<F: RowFormat>(&mut self, cached: &mut CachedStatement) -> Result<Vec<F::Part>, Error> {
        let mut held = Vec::new();
        let mut held_bytes = 0;
        let overflows = Arc::clone(&self.result_overflowed);
        let (account, mut refusal) = (self.account().clone(), None);
        // Returning an error would only reset the statement, and the engine commits a write that has begun to return
        // rows. An interrupt undoes it.
        let last = F::make(self, cached, &mut |part: F::Part| {
            let (bytes, mut charge) = (F::bytes(&part), account.charge(Purpose::Responses));
            held_bytes += bytes;
            refusal = refusal.or_else(|| charge.grow(bytes).err());
            charge.settle(bytes);
            held.push(F::hold(part, charge));
            let is_too_much = held_bytes > MAX_HELD_BYTES || refusal.is_some();
            overflows.store(is_too_much, Ordering::Relaxed);
            Ok(())
        });
        if overflows.swap(false, Ordering::Relaxed) && matches!(last, Err(Error::Interrupted)) {
            if let Some(refusal) = refusal {
                return Err(Exceeded::from(refusal).into());
            }
            return Err(Error::Refused(format!(
                "RETURNING produced more than {MAX_HELD_BYTES} bytes, the limit for rows buffered until commit; \
                 return fewer rows or columns"
            )));
        }
        // The statement has completed, so its last rows cannot be refused.
        let (last, mut charge) = (last?, account.charge(Purpose::Responses));
        charge.settle(F::bytes(&last));
        held.push(F::hold(last, charge));
        Ok(held)
    }
}
