//! Parameter binding, with few copies of large values.
//!
//! Small parameters are copied, so they remain available for a retry. For a value of many megabytes every copy matters,
//! so the buffer from the socket is moved into the engine. The engine makes two more copies while it builds the row and
//! keeps them until the statement is dropped, and a commit needs the changed pages twice. A large write is therefore
//! wrapped in a transaction, and its statement is dropped before the commit. At most three copies then exist at a time
//! instead of six.

mod combine;
mod runs;

use std::sync::Arc;

use ferrolite_sql::error::code;
use ferrolite_sql::{Error, Session};
use ferrolite_wire::Value;
use parking_lot::Mutex;

pub(super) use self::runs::Runs;
use super::engines::Program;
use super::route::Load;
use super::values::value_ref;

/// Parameters are large if their strings and blobs exceed this many bytes.
pub(crate) const LARGE_BYTES: usize = 1 << 20;
const TINY_BYTES: usize = 8 << 10;

/// See the [module](self).
#[derive(Debug)]
pub(crate) enum Params {
    Small(Vec<Value>),
    /// `None` once the values have been moved into the engine.
    Large(Mutex<Option<Vec<Value>>>),
    Many(Arc<Mutex<Runs>>),
}

impl Params {
    pub(crate) fn new(values: Vec<Value>) -> Self {
        if content_bytes(&values) > LARGE_BYTES {
            Self::Large(Mutex::new(Some(values)))
        } else {
            Self::Small(values)
        }
    }

    pub(super) fn load(&self) -> Load {
        match self {
            Self::Small(values) if content_bytes(values) <= TINY_BYTES => Load::Tiny,
            Self::Small(_) => Load::Small,
            Self::Large(_) => Load::Large,
            Self::Many(_) => Load::Many,
        }
    }

    /// The values, unless they are large or belong to several runs.
    pub(super) fn values(&self) -> Option<&[Value]> {
        match self {
            Self::Small(values) => Some(values),
            Self::Large(_) | Self::Many(_) => None,
        }
    }

    pub(super) fn is_large(&self) -> bool {
        matches!(self, Self::Large(_))
    }

    /// Whether the values have been moved into the engine.
    pub(super) fn is_spent(&self) -> bool {
        matches!(self, Self::Large(values) if values.lock().is_none())
    }

    /// The memory that [`bind`](Self::bind) allocates.
    pub(super) fn copied_bytes(&self, last: bool) -> usize {
        let bytes = |values: &[Value], moves: bool| {
            let copied = values.iter().map(len);
            let copied = copied.filter(|len| !moves || *len <= LARGE_BYTES / 16);
            // Of several blobs in one message, only the last can be moved.
            let blobs = values
                .iter()
                .filter(|it| moves && matches!(it, Value::Blob(_)));
            let shared = blobs.rev().skip(1).map(len);
            size_of_val(values) + copied.chain(shared).sum::<usize>()
        };
        match self {
            Self::Small(values) => bytes(values, false),
            Self::Large(values) => bytes(values.lock().as_deref().unwrap_or_default(), last),
            Self::Many(_) => 0,
        }
    }

    /// Binds the parameters to a statement. On the `last` attempt, large values are moved instead of copied.
    pub(super) fn bind(
        &self,
        session: &Session,
        program: &mut Program,
        last: bool,
    ) -> Result<(), Error> {
        let statement = &mut program.statement;
        let values = match self {
            Self::Small(values) => return statement.bind(values.iter().map(value_ref)),
            Self::Large(values) => values,
            Self::Many(runs) => return runs.lock().advance(session, program),
        };
        let mut values = values.lock();
        let Some(kept) = values.as_ref() else {
            return Err(Error::Refused(
                "the statement's large parameters are no longer available; send it again"
                    .to_owned(),
            ));
        };
        if !last {
            return statement.bind(kept.iter().map(value_ref));
        }
        let small = |value| {
            if len(value) > LARGE_BYTES / 16 {
                &Value::Null
            } else {
                value
            }
        };
        statement.bind(kept.iter().map(small).map(value_ref))?;
        for (nth, value) in values.take().into_iter().flatten().enumerate() {
            if len(&value) <= LARGE_BYTES / 16 {
                continue;
            }
            match value {
                Value::Text(text) | Value::Iso8601(text) => statement.bind_text(nth, text)?,
                // This does not copy, unless the message contains several blobs.
                Value::Blob(blob) => statement.bind_blob(nth, blob.into())?,
                _ => {}
            }
        }
        Ok(())
    }
}

/// The size of the strings and blobs.
pub(super) fn content_bytes(values: &[Value]) -> usize {
    values.iter().map(len).sum()
}

fn len(value: &Value) -> usize {
    match value {
        Value::Text(text) | Value::Iso8601(text) => text.len(),
        Value::Blob(blob) => blob.len(),
        _ => 0,
    }
}

/// Commits the transaction around an autocommit write, or rolls it back.
pub(super) fn end<T>(session: &Session, written: Result<T, Error>) -> Result<T, Error> {
    // This commit cannot be retried on another thread.
    session.set_allowance(None);
    let ended = match is_kept(session, &written) {
        true => session.control("COMMIT").and(written),
        false => written,
    };
    if ended.is_err() && session.in_transaction() {
        session.control("ROLLBACK")?;
    }
    ended
}

/// Whether such a transaction is to be committed. OR FAIL keeps the rows before the one that violates a constraint.
pub(super) fn is_kept<T>(session: &Session, written: &Result<T, Error>) -> bool {
    let error = written.as_ref().err();
    error.is_none_or(|it| it.code() & 0xff == code::CONSTRAINT && session.in_transaction())
}
