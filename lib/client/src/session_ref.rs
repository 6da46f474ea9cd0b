//! A reference to a session that is either borrowed or checked out of a pool.

use std::ops::{Deref, DerefMut};

use crate::Session;
use crate::pool::PooledSession;

#[derive(Debug)]
pub(crate) enum SessionRef<'a> {
    Borrowed(&'a mut Session),
    Pooled(Box<PooledSession>),
}

impl SessionRef<'_> {
    /// Reborrows the session.
    pub(crate) fn reborrow(&mut self) -> SessionRef<'_> {
        SessionRef::Borrowed(self)
    }
}

impl Deref for SessionRef<'_> {
    type Target = Session;

    fn deref(&self) -> &Session {
        match self {
            Self::Borrowed(session) => session,
            Self::Pooled(session) => session,
        }
    }
}

impl DerefMut for SessionRef<'_> {
    fn deref_mut(&mut self) -> &mut Session {
        match self {
            Self::Borrowed(session) => session,
            Self::Pooled(session) => session,
        }
    }
}
