//! Object-safe forms of the [public traits](crate::node).
//!
//! The server uses only these. It is therefore compiled once, in this crate, and a node runs statements for one type of sink.

mod node;
mod session;
mod sinks;

use std::pin::Pin;

pub(crate) use self::node::{Caller, DynNode, Stream, caller};
pub(crate) use self::session::AnySession;
use crate::node::Failure;

pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
type Fallible<'a, T = ()> = Boxed<'a, Result<T, Failure>>;

/// Erases the type of a task, for each of which the runtime is compiled again.
pub(crate) fn boxed<T>(task: impl Future<Output = T> + Send + 'static) -> Boxed<'static, T> {
    Box::pin(task)
}

/// Declares a trait, and implements it for all types that have another one.
macro_rules! object_safe {
    ($name:ident $(: $bound:ident)? for $type:ty where $generic:ident: $original:ident { $(fn $method:ident $(<$lifetime:lifetime>)? ($($parameter:tt)*) $(-> $result:ty)? $body:block)* }) => {
        pub(crate) trait $name: Send $(+ $bound)? {
            $(fn $method $(<$lifetime>)? ($($parameter)*) $(-> $result)?;)*
        }

        impl<$generic: $original> $name for $type {
            $(fn $method $(<$lifetime>)? ($($parameter)*) $(-> $result)? $body)*
        }
    };
}
use object_safe;
