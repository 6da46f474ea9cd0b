//! The reference database: a standalone engine that replays the cluster's transactions in commit order.

use std::path::Path;
use std::sync::Arc;

use ferrolite_pager::{Directory, PageFile};
use ferrolite_sql::{Database, Error, Session, Step, ValueRef};
use ferrolite_wal::backend::MemBackend;
use ferrolite_wal::view::{NoPages, WalView};
use ferrolite_workloads::Value;

const PAGE_BYTES: u32 = 4096;
const LIMIT_BYTES: u64 = 1 << 30;

/// A standalone in-memory database.
pub(crate) struct Reference {
    session: Session,
    database: Arc<Database>,
}

impl Reference {
    pub(crate) fn new() -> Result<Self, Error> {
        let directory = Directory::on(Arc::new(MemBackend::new()), Path::new("/reference"));
        let unable = |error: ferrolite_pager::Error| Error::io(&error.to_string());
        let file = Arc::new(PageFile::open_in(&directory, "reference").map_err(unable)?);
        // The view never evicts a frame, so it needs no page source.
        let view = WalView::new(PAGE_BYTES, LIMIT_BYTES, Box::new(NoPages));
        let database = Database::open("/reference", file, Arc::new(view))?;
        let session = database.connect()?;
        Ok(Self { session, database })
    }

    pub(crate) fn in_transaction(&self) -> bool {
        self.session.in_transaction()
    }

    /// Runs a statement, and returns its rows and the number of changed rows.
    pub(crate) fn run(
        &mut self,
        sql: &str,
        params: &[Value],
    ) -> Result<(Vec<Vec<Value>>, u64), Error> {
        if !self.session.has_write_lock()
            && let Some(lock) = self.database.write_queue().try_take()
        {
            self.session.take_write_lock(lock);
        }
        let ran = self.try_run(sql, params);
        self.session.settle(drop);
        ran
    }

    fn try_run(&mut self, sql: &str, params: &[Value]) -> Result<(Vec<Vec<Value>>, u64), Error> {
        let Some(mut statement) = self.session.prepare(sql)? else {
            return Ok((Vec::new(), 0));
        };
        statement.bind(params.iter().map(lend))?;
        let mut rows = Vec::new();
        while self.session.step(&mut statement)? == Step::Row {
            rows.push(statement.row().map(own).collect());
        }
        statement.reset()?;
        let changed = u64::try_from(self.session.changes()).unwrap_or(0);
        Ok((rows, changed))
    }
}

fn lend(value: &Value) -> ValueRef<'_> {
    match value {
        Value::Null => ValueRef::Null,
        Value::Integer(integer) => ValueRef::Integer(*integer),
        Value::Real(real) => ValueRef::Real(*real),
        Value::Text(text) => ValueRef::Text(text),
        Value::Blob(blob) => ValueRef::Blob(blob),
    }
}

fn own(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(integer) => Value::Integer(integer),
        ValueRef::Real(real) => Value::Real(real),
        // Match the wire protocol, in which strings are NUL-terminated.
        ValueRef::Text(text) if text.contains('\0') => Value::Blob(text.as_bytes().to_vec()),
        ValueRef::Text(text) => Value::Text(text.to_owned()),
        ValueRef::Blob(blob) => Value::Blob(blob.to_vec()),
    }
}
