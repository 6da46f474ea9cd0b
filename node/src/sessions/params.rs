//! A statement's parameters on their way into the engine.
//!
//! Small ones are copied, and are there for another try. Of a value of many megabytes each copy counts: what came from the
//! socket is given to the engine as it is. The engine makes two more while it puts the value into a row, and keeps them until
//! the statement is dropped; and to commit it needs the changed pages twice. So a large write gets a transaction around it, and
//! its statement is dropped before that is committed: then there are three copies at any time, not six.

use std::sync::Arc;

use ferrolite_sql::{Error, Session, Statement};
use ferrolite_wire::Value;
use parking_lot::Mutex;

use super::values::value_ref;

/// Parameters with more bytes of texts and blobs are large.
pub(crate) const LARGE_BYTES: usize = 1 << 20;

/// See the [module](self).
#[derive(Debug)]
pub(crate) enum Params {
    Small(Vec<Value>),
    /// None once the engine has them.
    Large(Mutex<Option<Vec<Value>>>),
}

impl Params {
    pub(super) fn new(values: Vec<Value>) -> Self {
        if values.iter().map(len).sum::<usize>() > LARGE_BYTES {
            Self::Large(Mutex::new(Some(values)))
        } else {
            Self::Small(values)
        }
    }

    pub(super) fn is_large(&self) -> bool {
        matches!(self, Self::Large(_))
    }

    /// The values for another session. There are none that are large.
    pub(super) fn into_small(self: Arc<Self>) -> Vec<Value> {
        match Arc::try_unwrap(self) {
            Ok(Self::Small(values)) => values,
            Ok(Self::Large(_)) => Vec::new(),
            Err(shared) => match &*shared {
                Self::Small(values) => values.clone(),
                Self::Large(_) => Vec::new(),
            },
        }
    }

    /// Gives the parameters to a statement. Those that are large are gone afterwards, if this is the `last` try.
    pub(super) fn bind(&self, statement: &mut Statement, last: bool) -> Result<(), Error> {
        let values = match self {
            Self::Small(values) => return statement.bind(values.iter().map(value_ref)),
            Self::Large(values) => values,
        };
        let mut values = values.lock();
        let Some(kept) = values.as_ref() else {
            return Err(Error::Refused(
                "the statement's large values are not there any more; send it again".to_owned(),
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
                Value::Text(text) | Value::Iso8601(text) => statement.give_text(nth, text)?,
                // Without a copy, unless there are several in one message.
                Value::Blob(blob) => statement.give_blob(nth, blob.into())?,
                _ => {}
            }
        }
        Ok(())
    }
}

fn len(value: &Value) -> usize {
    match value {
        Value::Text(text) | Value::Iso8601(text) => text.len(),
        Value::Blob(blob) => blob.len(),
        _ => 0,
    }
}

/// Runs a statement that only controls a transaction.
pub(super) fn control(session: &Session, sql: &str) -> Result<(), Error> {
    let Some(mut statement) = session.prepare(sql)? else {
        return Ok(());
    };
    session.step(&mut statement).map(drop)
}

/// Commits the transaction around a large write, or rolls it back if the write has failed.
pub(super) fn end<T>(session: &Session, written: Result<T, Error>) -> Result<T, Error> {
    let ended = written.and_then(|value| control(session, "COMMIT").map(|()| value));
    if ended.is_err() && session.in_transaction() {
        control(session, "ROLLBACK")?;
    }
    ended
}
