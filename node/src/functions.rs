//! SQL functions written in Rust: see [`NodeBuilder::function`] and [`NodeBuilder::aggregate`].
//!
//! A function runs on the node that runs the statement: the leader, or the follower that serves a read. Only the pages
//! that the statement changes are replicated. A member [refuses to start](NodeBuilder::change_setting) without a function that all
//! had. One that lacks a newer function fails the statements that need it with "no such function".
//!
//! Functions work in statements, views, triggers and default values. They are refused in CHECK constraints, generated
//! columns and indexes, and as window functions. Every client that may run a query may call them.

use std::ops::{RangeFrom, RangeFull, RangeInclusive};
use std::sync::Arc;

use ferrolite_sql::{Accumulator, Function, OwnedValue, ValueRef};

use crate::node::NodeBuilder;
use crate::sessions::functions::Relay;

#[doc(hidden)]
pub use crate::node::ClientFunctions;
#[doc(hidden)]
pub use crate::sessions::functions::Declared;
pub use ferrolite_sql::FunctionKind;
pub use ferrolite_wire::Value;

/// The error of a function. It fails the statement, and the client receives `name(): message`.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// The result of a function.
pub type Result<T> = std::result::Result<T, Error>;

impl NodeBuilder {
    /// Defines a scalar SQL function. `arity` is a number of arguments, or a range such as `1..=3` or `..`. The result
    /// is anything that converts into a [`Value`].
    ///
    /// An error or a panic fails only the calling statement. A function may be called for a statement that is then
    /// rolled back or repeated. It must not wait for a write to the same database, whose lock its statement may hold.
    ///
    /// Names are not case-sensitive. The node refuses to start if a name is not an identifier, is that of a function
    /// of SQLite or the engine, or is defined twice.
    ///
    /// ```no_run
    /// # fn example() -> Result<(), ferrolite_node::Error> {
    /// use ferrolite_node::Node;
    /// use ferrolite_node::functions::FunctionKind;
    ///
    /// let node = Node::builder(1, "10.0.0.1:9001", "/var/lib/app")
    ///     .function("celsius", 1, FunctionKind::Fast, |args| {
    ///         let fahrenheit: Option<f64> = args.get(0)?;
    ///         Ok(fahrenheit.map(|degrees| (degrees - 32.0) / 1.8))
    ///     })
    ///     .launch()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn function<R: Into<Value>>(
        mut self,
        name: &str,
        arity: impl Into<Arity>,
        kind: FunctionKind,
        call: impl Fn(&Arguments<'_>) -> Result<R> + Send + Sync + 'static,
    ) -> Self {
        let definition = Definition::scalar(name, arity, kind, call);
        self.functions.push(definition.0);
        self
    }

    /// Defines an aggregate SQL function. For each group, `begin` creates a state, `step` adds each row to it, and
    /// `finish` computes the result, also if there was no row. The rules of [`function`](Self::function) apply.
    ///
    /// ```no_run
    /// # fn example() -> Result<(), ferrolite_node::Error> {
    /// use ferrolite_node::Node;
    /// use ferrolite_node::functions::FunctionKind;
    ///
    /// let node = Node::builder(1, "10.0.0.1:9001", "/var/lib/app")
    ///     .aggregate(
    ///         "weighted_mean",
    ///         2,
    ///         FunctionKind::Fast,
    ///         || (0.0, 0.0),
    ///         |(sum, weights), args| {
    ///             let (value, weight): (f64, f64) = (args.get(0)?, args.get(1)?);
    ///             *sum += value * weight;
    ///             *weights += weight;
    ///             Ok(())
    ///         },
    ///         |(sum, weights)| Ok((weights > 0.0).then(|| sum / weights)),
    ///     )
    ///     .launch()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn aggregate<S: Send + 'static, R: Into<Value>>(
        mut self,
        name: &str,
        arity: impl Into<Arity>,
        kind: FunctionKind,
        begin: impl Fn() -> S + Send + Sync + 'static,
        step: impl Fn(&mut S, &Arguments<'_>) -> Result<()> + Send + Sync + 'static,
        finish: impl Fn(S) -> Result<R> + Send + Sync + 'static,
    ) -> Self {
        let definition = Definition::aggregate(name, arity, kind, begin, step, finish);
        self.functions.push(definition.0);
        self
    }

    /// Defines a function. Not part of the stable API.
    #[doc(hidden)]
    pub fn define(mut self, definition: Definition) -> Self {
        self.functions.push(definition.0);
        self
    }

    /// For a node whose clients are other processes of its application: `relay` returns a function that calls theirs, and a shutdown
    /// waits for their transactions. Not part of the stable API.
    #[doc(hidden)]
    pub fn shared_between_processes(
        mut self,
        relay: impl Fn(&Declared) -> Definition + Send + Sync + 'static,
    ) -> Self {
        self.relay = Some(Relay(Arc::new(move |declared| relay(declared).0)));
        self
    }
}

impl ClientFunctions {
    /// Defines, replaces or removes the function `name`.
    ///
    /// # Errors
    /// Returns the reason if the arity is an empty range.
    pub fn set(&self, name: &str, definition: Option<Definition>) -> Outcome<()> {
        let function = definition.map(|it| it.0);
        let set = self.of_client.set(&self.of_node, name, function);
        set.map_err(|error| error.to_string())
    }
}

/// A function for a node or a client. Not part of the stable API.
#[doc(hidden)]
#[derive(Debug)]
pub struct Definition(Function);

impl Definition {
    /// See [`NodeBuilder::function`].
    pub fn scalar<R: Into<Value>>(
        name: &str,
        arity: impl Into<Arity>,
        kind: FunctionKind,
        call: impl Fn(&Arguments<'_>) -> Result<R> + Send + Sync + 'static,
    ) -> Self {
        let call = move |values: &[ValueRef<'_>]| output(call(&Arguments(values)));
        Self(Function::scalar(name, arity.into().0, kind, call))
    }

    /// See [`NodeBuilder::aggregate`].
    pub fn aggregate<S: Send + 'static, R: Into<Value>>(
        name: &str,
        arity: impl Into<Arity>,
        kind: FunctionKind,
        begin: impl Fn() -> S + Send + Sync + 'static,
        step: impl Fn(&mut S, &Arguments<'_>) -> Result<()> + Send + Sync + 'static,
        finish: impl Fn(S) -> Result<R> + Send + Sync + 'static,
    ) -> Self {
        let closures = Arc::new(Closures {
            step: Box::new(step),
            finish: Box::new(move |state| output(finish(state))),
        });
        let begin = move || -> Box<dyn Accumulator> {
            Box::new(Group {
                state: begin(),
                closures: Arc::clone(&closures),
            })
        };
        Self(Function::aggregate(name, arity.into().0, kind, begin))
    }
}

/// A result, or a message for the client.
type Outcome<T> = std::result::Result<T, String>;
type Step<S> = dyn Fn(&mut S, &Arguments<'_>) -> Result<()> + Send + Sync;

struct Closures<S> {
    step: Box<Step<S>>,
    finish: Box<dyn Fn(S) -> Outcome<OwnedValue> + Send + Sync>,
}

struct Group<S> {
    state: S,
    closures: Arc<Closures<S>>,
}

impl<S: Send> Accumulator for Group<S> {
    fn step(&mut self, values: &[ValueRef<'_>]) -> Outcome<()> {
        (self.closures.step)(&mut self.state, &Arguments(values)).map_err(|error| error.to_string())
    }

    fn finish(self: Box<Self>) -> Outcome<OwnedValue> {
        (self.closures.finish)(self.state)
    }
}

fn output(result: Result<impl Into<Value>>) -> Outcome<OwnedValue> {
    Ok(match result.map_err(|error| error.to_string())?.into() {
        Value::Null => OwnedValue::Null,
        Value::Integer(integer) | Value::UnixTime(integer) => OwnedValue::Integer(integer),
        Value::Boolean(boolean) => OwnedValue::Integer(boolean.into()),
        Value::Float(real) => OwnedValue::Real(real),
        Value::Text(text) | Value::Iso8601(text) => OwnedValue::Text(text),
        Value::Blob(blob) => OwnedValue::Blob(blob.into()),
    })
}

/// The numbers of arguments that a function accepts: `2`, `1..=3`, `1..` or `..`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arity(RangeInclusive<usize>);

impl From<usize> for Arity {
    fn from(count: usize) -> Self {
        Self(count..=count)
    }
}

impl From<RangeInclusive<usize>> for Arity {
    fn from(counts: RangeInclusive<usize>) -> Self {
        Self(counts)
    }
}

impl From<RangeFrom<usize>> for Arity {
    fn from(counts: RangeFrom<usize>) -> Self {
        Self(counts.start..=usize::MAX)
    }
}

impl From<RangeFull> for Arity {
    fn from(_: RangeFull) -> Self {
        Self(0..=usize::MAX)
    }
}

/// The arguments of a call.
#[derive(Debug, Clone, Copy)]
pub struct Arguments<'a>(&'a [ValueRef<'a>]);

impl<'a> Arguments<'a> {
    /// Returns the number of arguments.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether there are no arguments.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the argument at `index`, counted from 0. One that was not given reads as NULL.
    ///
    /// | Type | Accepts |
    /// |---|---|
    /// | `i64` and the other integer types | an integer in the type's range |
    /// | `f64` | a real or an integer |
    /// | `bool` | an integer; all but 0 are true |
    /// | `&str`, `String` | text |
    /// | `&[u8]`, `Vec<u8>` | a blob or text |
    /// | `Option<T>` | NULL, or what `T` accepts |
    /// | [`Value`] | anything |
    ///
    /// # Errors
    /// Returns an error that names the argument if `T` does not accept it.
    pub fn get<T: FromArgument<'a>>(&self, index: usize) -> Result<T> {
        let value = self.0.get(index).copied().unwrap_or(ValueRef::Null);
        T::read(value).map_err(|wanted| {
            let found = match value {
                _ if index >= self.len() => "missing".to_owned(),
                ValueRef::Null => "NULL".to_owned(),
                ValueRef::Integer(integer) => integer.to_string(),
                ValueRef::Real(real) => format!("{real:?}"),
                ValueRef::Text(_) => "text".to_owned(),
                ValueRef::Blob(_) => "a blob".to_owned(),
            };
            let position = index.saturating_add(1);
            format!("argument {position} must be {wanted}, but is {found}").into()
        })
    }
}

/// A type that [`Arguments::get`] can return.
pub trait FromArgument<'a>: sealed::Read<'a> {}

impl<'a, T: sealed::Read<'a>> FromArgument<'a> for T {}

mod sealed {
    use super::{Value, ValueRef};

    pub trait Read<'a>: Sized {
        /// The error describes the values that the type accepts.
        fn read(value: ValueRef<'a>) -> Result<Self, &'static str>;
    }

    macro_rules! integers {
        ($($integer:ty),*) => {$(
            impl Read<'_> for $integer {
                fn read(value: ValueRef<'_>) -> Result<Self, &'static str> {
                    let ValueRef::Integer(integer) = value else {
                        return Err("an integer");
                    };
                    Self::try_from(integer).map_err(|_| concat!("in the range of ", stringify!($integer)))
                }
            }
        )*};
    }

    integers!(i8, i16, i32, i64, isize, u8, u16, u32, u64, usize);

    impl Read<'_> for f64 {
        fn read(value: ValueRef<'_>) -> Result<Self, &'static str> {
            match value {
                ValueRef::Real(real) => Ok(real),
                ValueRef::Integer(integer) => Ok(integer as Self),
                _ => Err("a number"),
            }
        }
    }

    impl Read<'_> for bool {
        fn read(value: ValueRef<'_>) -> Result<Self, &'static str> {
            i64::read(value).map(|integer| integer != 0)
        }
    }

    impl<'a> Read<'a> for &'a str {
        fn read(value: ValueRef<'a>) -> Result<Self, &'static str> {
            match value {
                ValueRef::Text(text) => Ok(text),
                _ => Err("text"),
            }
        }
    }

    impl Read<'_> for String {
        fn read(value: ValueRef<'_>) -> Result<Self, &'static str> {
            <&str>::read(value).map(Self::from)
        }
    }

    impl<'a> Read<'a> for &'a [u8] {
        fn read(value: ValueRef<'a>) -> Result<Self, &'static str> {
            match value {
                ValueRef::Blob(blob) => Ok(blob),
                ValueRef::Text(text) => Ok(text.as_bytes()),
                _ => Err("a blob or text"),
            }
        }
    }

    impl Read<'_> for Vec<u8> {
        fn read(value: ValueRef<'_>) -> Result<Self, &'static str> {
            <&[u8]>::read(value).map(Self::from)
        }
    }

    impl<'a, T: Read<'a>> Read<'a> for Option<T> {
        fn read(value: ValueRef<'a>) -> Result<Self, &'static str> {
            match value {
                ValueRef::Null => Ok(None),
                value => T::read(value).map(Some),
            }
        }
    }

    impl Read<'_> for Value {
        fn read(value: ValueRef<'_>) -> Result<Self, &'static str> {
            Ok(match value {
                ValueRef::Null => Self::Null,
                ValueRef::Integer(integer) => integer.into(),
                ValueRef::Real(real) => real.into(),
                ValueRef::Text(text) => text.into(),
                ValueRef::Blob(blob) => blob.into(),
            })
        }
    }
}
