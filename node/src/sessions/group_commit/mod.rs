//! Group commit: writes from many clients wait in a [`queue`], and one [`session`] runs them in a shared transaction.

pub(crate) mod queue;
pub(crate) mod session;
