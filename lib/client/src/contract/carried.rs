//! The state that a new connection needs or lacks.

use crate::driver::Sql;
use crate::sql::Effect;
use crate::{Error, Result};

const LOST_OBJECTS: &str = "its temporary objects and attached databases are gone";
const LOST_COUNTERS: &str = "last_insert_rowid() and changes() no longer know the last write";

/// The state of a connection outside its transaction.
#[derive(Debug, Default)]
pub(crate) struct Carried {
    /// The latest assignment of each setting, in their order, because one setting can change another.
    settings: Vec<Sql>,
    /// It has temporary objects, attachments, or a setting whose value is not known.
    pub(crate) has_objects: bool,
    /// The loss of temporary objects has not been reported yet.
    has_lost_objects: bool,
    /// They were lost at some time, so the connection is not as its pool has set it up.
    pub(crate) is_degraded: bool,
    has_written: bool,
    /// The last write ran on an earlier connection.
    lacks_counters: bool,
}

impl Carried {
    pub(crate) fn settings(&self) -> impl Iterator<Item = &Sql> {
        self.settings.iter()
    }

    pub(crate) fn lacks_counters(&self) -> bool {
        self.lacks_counters
    }

    /// Records a statement that has succeeded.
    pub(crate) fn record(&mut self, sql: &Sql, in_transaction: bool) {
        for (name, assignment) in sql.assignments() {
            // It has no effect in a transaction.
            if !(name == "foreign_keys" && in_transaction && assignment.is_some()) {
                self.assign(name, assignment);
            }
        }
        self.has_objects |= sql.creates_state();
        self.has_written |= sql.outline().may_write();
        self.lacks_counters &= !sql.outline().may_write();
    }

    /// Records a failure, after which any part of a script may be in effect.
    pub(crate) fn record_failure(&mut self, sql: &Sql) {
        if sql.outline().effect == Effect::Script {
            sql.assignments()
                .for_each(|(name, _)| self.assign(name, None));
            self.has_objects |= sql.creates_state();
        }
    }

    fn assign(&mut self, name: &str, assignment: Option<&Sql>) {
        self.settings.retain(|it| it.setting() != Some(name));
        self.settings.extend(assignment.cloned());
        self.has_objects |= assignment.is_none();
    }

    pub(crate) fn disconnect(&mut self) {
        self.is_degraded |= self.has_objects;
        self.has_lost_objects |= std::mem::take(&mut self.has_objects);
        self.lacks_counters = self.has_written;
    }

    /// Fails if the statement could silently mean something else than on the earlier connection.
    pub(crate) fn admit(&mut self, sql: &Sql) -> Result<()> {
        if std::mem::take(&mut self.has_lost_objects) {
            return Err(Error::StateLost(LOST_OBJECTS));
        }
        if self.lacks_counters && sql.reads_counters() {
            return Err(Error::StateLost(LOST_COUNTERS));
        }
        Ok(())
    }
}
