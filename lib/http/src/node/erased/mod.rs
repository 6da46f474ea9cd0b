//! Object-safe forms of the [public traits](crate::node).
//!
//! The server uses only these. It is therefore compiled once, in this crate, and a node runs statements for one type of sink.

mod node;
mod session;
mod sinks;

pub(crate) use self::node::{Caller, DynNode, Stream, caller};
pub(crate) use self::session::AnySession;
use crate::failure::Failure;
use crate::task::Boxed;

type Fallible<'a, T = ()> = Boxed<'a, Result<T, Failure>>;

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
