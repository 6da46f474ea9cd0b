//! Application-defined SQL functions: their definitions, and which of them the current thread can see.
//!
//! Functions belong to a database, so two databases in one process can have different ones. Rules and the engine's
//! callbacks have no reference to the database, so a session [enters](Functions::enter) its functions while it compiles or
//! runs a statement. [`crate::functions::application`] resolves and calls them.

use std::cell::RefCell;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::value::{OwnedValue, ValueRef};

thread_local! {
    static CURRENT: RefCell<Functions> = const { RefCell::new(Functions(None)) };
}

/// What an application promises about its function. Each kind promises more than the one before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum FunctionKind {
    /// The result may differ between calls with the same arguments. The optimizer treats the function like `random()`.
    /// It may block.
    Volatile,
    /// The result depends only on the arguments, so the optimizer may move, repeat or omit a call. It may block.
    Deterministic,
    /// Like `Deterministic`, and a call takes microseconds and never blocks. Its statements may then run on a network
    /// thread and take part in group commit.
    Fast,
}

/// The state of an aggregate function for one group of rows. An error is a message for the client.
pub trait Accumulator: Send {
    /// Adds a row.
    ///
    /// # Errors
    /// An error fails the statement.
    fn step(&mut self, arguments: &[ValueRef<'_>]) -> Result<(), String>;

    /// Returns the result of the group, which may have no rows.
    ///
    /// # Errors
    /// An error fails the statement.
    fn finish(self: Box<Self>) -> Result<OwnedValue, String>;
}

type Scalar = dyn Fn(&[ValueRef<'_>]) -> Result<OwnedValue, String> + Send + Sync;

pub(crate) enum Body {
    Scalar(Box<Scalar>),
    Aggregate(Box<dyn Fn() -> Box<dyn Accumulator> + Send + Sync>),
}

pub(crate) struct Definition {
    /// In lower case.
    pub(crate) name: String,
    pub(crate) arity: RangeInclusive<usize>,
    pub(crate) kind: FunctionKind,
    pub(crate) body: Body,
}

/// An application-defined function. An error or a panic in it fails only the statement that has called it.
#[derive(Clone)]
pub struct Function(pub(crate) Arc<Definition>);

impl Function {
    /// Defines a scalar function. `arity` is its possible numbers of arguments.
    pub fn scalar(
        name: &str,
        arity: RangeInclusive<usize>,
        kind: FunctionKind,
        call: impl Fn(&[ValueRef<'_>]) -> Result<OwnedValue, String> + Send + Sync + 'static,
    ) -> Self {
        Self::new(name, arity, kind, Body::Scalar(Box::new(call)))
    }

    /// Defines an aggregate function. `begin` is called for each group.
    pub fn aggregate(
        name: &str,
        arity: RangeInclusive<usize>,
        kind: FunctionKind,
        begin: impl Fn() -> Box<dyn Accumulator> + Send + Sync + 'static,
    ) -> Self {
        Self::new(name, arity, kind, Body::Aggregate(Box::new(begin)))
    }

    fn new(name: &str, arity: RangeInclusive<usize>, kind: FunctionKind, body: Body) -> Self {
        Self(Arc::new(Definition {
            name: name.to_ascii_lowercase(),
            arity,
            kind,
            body,
        }))
    }

    pub(crate) fn is_aggregate(&self) -> bool {
        matches!(self.0.body, Body::Aggregate(_))
    }

    pub(crate) fn is_volatile(&self) -> bool {
        self.0.kind == FunctionKind::Volatile
    }

    pub(crate) fn may_block(&self) -> bool {
        self.0.kind != FunctionKind::Fast
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}({:?})", self.0.name, self.0.arity)
    }
}

/// The application-defined functions of a database. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Functions(
    /// Sorted by name. Without functions, a clone touches no reference count.
    pub(crate) Option<Arc<[Function]>>,
);

/// Restores the previous functions of the thread when it is dropped.
#[must_use]
pub(crate) struct Scope(Functions);

impl Drop for Scope {
    fn drop(&mut self) {
        CURRENT.set(std::mem::take(&mut self.0));
    }
}

impl Functions {
    /// Runs `act`. Each [database](crate::Database) that it opens on this thread has these functions, including those
    /// that it opens to [examine](crate::import_check::examine) or [convert](crate::convert) a file.
    pub fn provide<T>(&self, act: impl FnOnce() -> T) -> T {
        let _scope = self.enter();
        act()
    }

    /// Returns the name and arity of each function, sorted by name.
    pub fn signatures(&self) -> impl Iterator<Item = (&str, &RangeInclusive<usize>)> {
        self.iter().map(|it| (it.0.name.as_str(), &it.0.arity))
    }

    /// Makes these the functions of the current thread.
    pub(crate) fn enter(&self) -> Scope {
        Scope(CURRENT.replace(self.clone()))
    }

    /// Returns the functions of the current thread.
    pub(crate) fn current() -> Self {
        CURRENT.with_borrow(Self::clone)
    }

    pub(crate) fn iter(&self) -> std::slice::Iter<'_, Function> {
        self.0.as_deref().unwrap_or_default().iter()
    }
}

/// Looks up a function of the current thread, in any case.
pub(crate) fn find(name: &str) -> Option<Function> {
    CURRENT.with_borrow(|current| {
        let functions = current.0.as_deref()?;
        let lowercase = || name.bytes().map(|byte| byte.to_ascii_lowercase());
        let index = functions.binary_search_by(|it| it.0.name.bytes().cmp(lowercase()));
        functions.get(index.ok()?).cloned()
    })
}
