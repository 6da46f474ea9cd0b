//! Futures whose type is erased.

use std::pin::Pin;

pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Erases the type of a task, for each of which the runtime is compiled again.
pub(crate) fn boxed<T>(task: impl Future<Output = T> + Send + 'static) -> Boxed<'static, T> {
    Box::pin(task)
}
