//! Application-defined SQL functions: their definitions, and which of them the current thread can see.
//!
//! Functions belong to a database, so two databases in one process can have different ones. Rules and the engine's
//! callbacks have no reference to the database, so a session [enters](FunctionSet::enter) its functions while it compiles or
//! runs a statement. The crate `ferrolite-sql-functions` resolves and calls them.

use std::cell::RefCell;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use limbo_core::Func;

use crate::engine::subquery;
use crate::value::{OwnedValue, ValueRef};

/// The engine's name for each aggregate that is not one of its own.
const EXTERNAL_AGGREGATE: &str = "extension function";

thread_local! {
    static CURRENT: RefCell<FunctionSet> = const { RefCell::new(FunctionSet(None)) };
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

pub enum Body {
    Scalar(Box<Scalar>),
    Aggregate(Box<dyn Fn() -> Box<dyn Accumulator> + Send + Sync>),
}

pub struct Definition {
    /// In lower case.
    pub name: String,
    pub arity: RangeInclusive<usize>,
    pub(crate) kind: FunctionKind,
    pub body: Body,
    /// Whether only one session has the function, so that the engine does not know it.
    pub is_of_session: bool,
    /// The name by which the client calls it, if that has another meaning for the engine. `name` is then generated.
    pub replaces: Option<String>,
}

/// An application-defined function. An error or a panic in it fails only the statement that has called it.
#[derive(Clone)]
pub struct Function(#[doc(hidden)] pub Arc<Definition>);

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
            is_of_session: false,
            replaces: None,
        }))
    }

    /// Marks a function that has just been defined as one that only a session has.
    #[doc(hidden)]
    #[must_use]
    pub fn of_session(mut self, is_name_taken: bool) -> Self {
        if let Some(definition) = Arc::get_mut(&mut self.0) {
            definition.is_of_session = true;
            if is_name_taken {
                let digits = definition.name.bytes().map(|it| format!("{it:02x}"));
                let generated = format!("ferrolite_own_{}", digits.collect::<String>());
                definition.replaces = Some(std::mem::replace(&mut definition.name, generated));
            }
        }
        self
    }

    /// The name by which clients call it, in lower case.
    #[must_use]
    pub fn name(&self) -> &str {
        self.0.replaces.as_ref().unwrap_or(&self.0.name)
    }

    #[doc(hidden)]
    pub fn is_aggregate(&self) -> bool {
        matches!(self.0.body, Body::Aggregate(_))
    }

    #[doc(hidden)]
    pub fn is_volatile(&self) -> bool {
        self.0.kind == FunctionKind::Volatile
    }

    #[doc(hidden)]
    pub fn may_block(&self) -> bool {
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
pub struct FunctionSet(
    /// Sorted by name. Without functions, a clone touches no reference count.
    pub Option<Arc<[Function]>>,
);

/// Restores the previous functions of the thread when it is dropped.
#[must_use]
pub struct Scope(FunctionSet);

impl Drop for Scope {
    fn drop(&mut self) {
        CURRENT.set(std::mem::take(&mut self.0));
    }
}

impl FunctionSet {
    /// Whether a program may call a function that is not [fast](crate::context::functions::FunctionKind::Fast).
    pub fn may_block(&self, program: &PreparedProgram) -> bool {
        let blocking = || self.iter().filter(|it| it.may_block());
        let may_call = |instruction: &Insn| match instruction {
            Insn::Function { func, .. } => match &func.func {
                Func::External(called) => blocking().any(|it| it.0.name == called.name),
                // The query is not compiled until it runs.
                Func::Dialect(name) => {
                    [subquery::FUNCTION, subquery::UNCORRELATED].contains(&&**name)
                }
                _ => false,
            },
            // The instruction does not show which aggregate it is.
            Insn::AggStep { data } if data.func.as_str() == EXTERNAL_AGGREGATE => {
                blocking().any(Function::is_aggregate)
            }
            _ => false,
        };
        blocking().next().is_some()
            && programs::any(program, &|one| programs::instructions(one).any(may_call))
    }

    /// Makes these the functions of the current thread.
    pub fn enter(&self) -> Scope {
        Scope(CURRENT.replace(self.clone()))
    }

    /// Returns the functions of the current thread.
    pub fn current() -> Self {
        CURRENT.with_borrow(Self::clone)
    }

    pub fn iter(&self) -> std::slice::Iter<'_, Function> {
        self.0.as_deref().unwrap_or_default().iter()
    }
}

/// Looks up a function of the current thread, in any case.
pub fn find(name: &str) -> Option<Function> {
    CURRENT.with_borrow(|current| {
        let functions = current.0.as_deref()?;
        let lowercase = || name.bytes().map(|byte| byte.to_ascii_lowercase());
        let index = functions.binary_search_by(|it| it.0.name.bytes().cmp(lowercase()));
        functions.get(index.ok()?).cloned()
    })
}
