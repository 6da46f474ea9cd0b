//! The rule interface, and the driver that runs a list of rules.
//!
//! A [`Rule`] is a named check or rewrite. The crates for corrections, the optimizer and the dialect each
//! list their own rules in order. Through a [`Trace`], tests can switch a rule off, run it regardless of its
//! precondition, and see which rules fired. A session without a trace pays for one atomic load per statement.

use std::fmt;
use std::sync::{Arc, Weak};

use limbo_core::LimboError;
use limbo_core::schema::Schema;
use parking_lot::Mutex;

type Result = std::result::Result<(), LimboError>;

/// The reason why a rule exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum RuleKind {
    /// Rejects a statement that SQLite rejects and the engine would accept, or that is too large to compile.
    Check,
    /// Provides a feature of SQLite that the engine lacks.
    Compatibility,
    /// Enforces foreign keys where the engine does not, or miscounts violations.
    ForeignKeys,
    /// Avoids a feature that the engine implements incorrectly.
    Workaround,
    /// Makes a statement faster. The result is the same without the rule.
    Optimization,
}

/// The name and kind of a rule; see `Rewriter::rules`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct RuleInfo {
    /// The name of the rule. Names are not stable across releases.
    pub name: &'static str,
    /// The reason why the rule exists.
    pub kind: RuleKind,
}

/// A stage of the pipeline. It determines what its rules can read and change.
pub trait Stage {
    /// The statement, and what is known about it at this stage.
    type Input<'a>;

    /// Captures everything that a rule of this stage can change. Only called for a [`Trace`].
    fn snapshot(input: &Self::Input<'_>) -> Snapshot;

    /// Returns whether optimizations may run on this input. If not, a [`Trace`] cannot force them.
    fn may_optimize(_input: &Self::Input<'_>) -> bool {
        true
    }
}

/// A named check or rewrite.
pub struct Rule<S: Stage> {
    pub name: &'static str,
    pub kind: RuleKind,
    /// A cheap test of whether the rule can have any effect. It only saves time: `apply` must be correct without it.
    pub applies: fn(&S::Input<'_>) -> bool,
    /// Rewrites the input, or rejects the statement.
    pub apply: fn(&mut S::Input<'_>) -> Result,
}

impl<S: Stage> Rule<S> {
    pub fn info(&self) -> RuleInfo {
        RuleInfo {
            name: self.name,
            kind: self.kind,
        }
    }
}

/// Evaluates an expression four times.
macro_rules! four_times {
    ($body:expr) => {{
        $body;
        $body;
        $body;
        $body;
    }};
}

/// Like [`run`], for a constant list that every statement passes through.
///
/// The loop is unrolled, so that the compiler knows each gate and inlines it. A rule that does not apply then costs a
/// comparison instead of an indirect call. Without optimization, inlining would only enlarge the caller's stack frame.
#[cfg_attr(not(debug_assertions), inline(always))]
pub fn run_unrolled<S: Stage>(
    mut rules: &[Rule<S>],
    input: &mut S::Input<'_>,
    trace: Option<&Trace>,
) -> Result {
    if trace.is_none() {
        four_times!(four_times!(four_times!({
            run_first(&mut rules, input)?;
            run_first(&mut rules, input)?;
        })));
    }
    match rules {
        [] => Ok(()),
        rest => run(rest, input, trace),
    }
}

/// Removes the first of `rules`, if there is one, and runs it.
#[cfg_attr(not(debug_assertions), inline(always))]
fn run_first<S: Stage>(rules: &mut &[Rule<S>], input: &mut S::Input<'_>) -> Result {
    let [rule, rest @ ..] = *rules else {
        return Ok(());
    };
    *rules = rest;
    match (rule.applies)(input) {
        true => (rule.apply)(input),
        false => Ok(()),
    }
}

/// Runs `rules` in order, and stops at the first error.
pub fn run<S: Stage>(rules: &[Rule<S>], input: &mut S::Input<'_>, trace: Option<&Trace>) -> Result {
    for rule in rules {
        match trace {
            None if (rule.applies)(input) => (rule.apply)(input)?,
            None => {}
            Some(trace) => trace.run(rule, input)?,
        }
    }
    Ok(())
}

/// The state of a stage's input. A rule has fired if it failed, or if the snapshots before and after it differ.
pub struct Snapshot {
    state: String,
    schemas: Vec<Weak<Schema>>,
}

impl Snapshot {
    pub fn of(state: impl fmt::Debug) -> Self {
        Self {
            state: format!("{state:?}"),
            schemas: Vec::new(),
        }
    }

    /// Adds the identity of a schema. While the weak reference exists, a change moves the schema to a new address.
    pub fn with_schema(mut self, schema: Option<Arc<Schema>>) -> Self {
        self.schemas.extend(schema.as_ref().map(Arc::downgrade));
        self
    }

    fn equals(&self, other: &Self) -> bool {
        let schemas = self.schemas.iter().map(Weak::as_ptr);
        self.state == other.state && schemas.eq(other.schemas.iter().map(Weak::as_ptr))
    }
}

/// The rules that are switched off or forced for a session, and those that have fired.
#[derive(Debug, Default)]
pub struct Trace {
    disabled: Mutex<Vec<&'static str>>,
    forced: Mutex<Vec<&'static str>>,
    fired: Mutex<Vec<&'static str>>,
}

impl Trace {
    /// Switches exactly the `disabled` rules off, and clears the list of fired rules. The `forced` rules run even if their
    /// preconditions do not hold; fired rules are then not recorded.
    pub fn reset(&self, disabled: Vec<&'static str>, forced: Vec<&'static str>) {
        *self.disabled.lock() = disabled;
        *self.forced.lock() = forced;
        self.fired.lock().clear();
    }

    /// Returns whether any rule is forced.
    pub fn forces(&self) -> bool {
        !self.forced.lock().is_empty()
    }

    /// Returns the rules that have fired since the last call, in order.
    pub fn take_fired(&self) -> Vec<&'static str> {
        std::mem::take(&mut *self.fired.lock())
    }

    /// Returns the current position in the list of fired rules, for [`rewind`](Self::rewind).
    pub fn position(&self) -> usize {
        self.fired.lock().len()
    }

    /// Forgets the rules that have fired since `position`, because their result is discarded.
    pub fn rewind(&self, position: usize) {
        self.fired.lock().truncate(position);
    }

    #[cold]
    fn run<S: Stage>(&self, rule: &Rule<S>, input: &mut S::Input<'_>) -> Result {
        let is_forced = self.forced.lock().contains(&rule.name)
            && (rule.kind != RuleKind::Optimization || S::may_optimize(input));
        if !(is_forced || (rule.applies)(input)) || self.disabled.lock().contains(&rule.name) {
            return Ok(());
        }
        if self.forces() {
            return (rule.apply)(input);
        }
        let before = S::snapshot(input);
        let result = (rule.apply)(input);
        if result.is_err() || !S::snapshot(input).equals(&before) {
            self.fired.lock().push(rule.name);
        }
        result
    }
}
