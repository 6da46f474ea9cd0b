//! What the clients of a database know about a statement before they have an engine for it.
//!
//! A [`Plan`] is made when a statement is first compiled. It lives while an engine has its [program](super::engines::Program), or a client
//! has prepared it. Statements that differ only in literals share a plan ([`shapes`]).
//!
//! A plan only guides the [route](super::route). The engine that runs the statement checks its own program, and then updates the plan.
//! After a schema change, an outdated plan can thus cost time, but cannot change a result.

pub(super) mod shapes;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};

use ferrolite_sql::Statement;
use ferrolite_users::schema::is_internal;
use parking_lot::Mutex;

use self::shapes::Shapes;
use super::text::has_tail;
use crate::metrics::statement_stats::{Entry, StatementTable};

/// Longer SQL is compiled for each use, unless it is prepared.
pub(super) const MAX_TEXT_BYTES: usize = 16 << 10;
/// At least this many statements are remembered beyond those that have a plan.
const REMEMBERED: usize = 1024;

/// The cost of a statement's last run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cost {
    /// The statement has not been run.
    Unknown,
    /// Cheap enough to run on a network thread.
    Light,
    /// Needs a blocking thread.
    Heavy,
}

/// What a compiled program does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Control,
    ShareableWrite,
    OtherWrite,
    Other,
}

/// The properties of a statement's last program and run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Traits {
    pub(super) kind: Kind,
    pub(super) needs_lock: bool,
    /// It needs little stack.
    pub(super) is_shallow: bool,
    pub(super) cost: Cost,
}

impl Traits {
    fn of(statement: &mut Statement, cost: Cost) -> Self {
        // First, because it caches the analysis that `is_shareable` needs too.
        let is_shallow = statement.is_shallow();
        let kind = if statement.is_transaction_control() {
            Kind::Control
        } else if statement.is_shareable() {
            Kind::ShareableWrite
        } else if may_change_rows(statement) {
            Kind::OtherWrite
        } else {
            Kind::Other
        };
        Self {
            kind,
            needs_lock: statement.needs_write_lock(),
            is_shallow,
            cost,
        }
    }
}

/// Whether a statement is an INSERT, UPDATE or DELETE, or a query that writes as a side effect.
pub(super) fn may_change_rows(statement: &Statement) -> bool {
    statement.needs_write_lock() && statement.is_ordinary() && !statement.is_transaction_control()
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Plan {
    /// Unique in the process.
    pub(super) id: u64,
    /// The SQL of this statement, without any following statements.
    pub(super) sql: Arc<str>,
    /// The SQL by which it is found, if it is. That may end in blanks and comments.
    key: Option<Arc<str>>,
    pub(super) parameters: usize,
    traits: Mutex<Traits>,
    is_repeated: AtomicBool,
    /// The number of [prepared statements](Pinned).
    pins: AtomicUsize,
    stats: OnceLock<Option<Arc<Entry>>>,
}

impl Plan {
    fn new(sql: Arc<str>, key: Option<Arc<str>>, parameters: usize, traits: Traits) -> Arc<Self> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Arc::new(Self {
            id: NEXT_ID.fetch_add(1, Relaxed),
            sql,
            key,
            parameters,
            traits: Mutex::new(traits),
            is_repeated: AtomicBool::new(false),
            pins: AtomicUsize::new(0),
            stats: OnceLock::new(),
        })
    }

    pub(super) fn traits(&self) -> Traits {
        *self.traits.lock()
    }

    /// Follows a program that has been compiled anew.
    pub(super) fn follow(&self, statement: &mut Statement) {
        let traits = Traits::of(statement, self.traits().cost);
        *self.traits.lock() = traits;
    }

    /// Records a run, and returns the cost of the one before.
    pub(super) fn ran(&self, cost: Cost) -> Cost {
        std::mem::replace(&mut self.traits.lock().cost, cost)
    }

    /// Whether clients have asked for the statement more than once, or will.
    pub(super) fn is_repeated(&self) -> bool {
        self.is_repeated.load(Relaxed) || self.is_pinned()
    }

    pub(super) fn is_pinned(&self) -> bool {
        self.pins.load(Relaxed) > 0
    }

    /// Whether a later statement can refer to this plan.
    pub(super) fn is_reachable(&self) -> bool {
        self.key.is_some() || self.is_pinned()
    }

    /// Finds the statement's entry in `table`, once. The cluster's own databases have no statistics.
    pub(super) fn look_up_stats(
        &self,
        table: &StatementTable,
        database: &str,
        statement: &Statement,
    ) {
        let look_up = || table.entry(database, statement.normalized(&self.sql));
        self.stats
            .get_or_init(|| (!is_internal(database)).then(look_up));
    }

    pub(super) fn stats(&self) -> Option<&Arc<Entry>> {
        self.stats.get()?.as_ref()
    }
}

/// The plan of a prepared statement. Only a lack of memory evicts its programs.
#[derive(Debug)]
pub(crate) struct Pinned(pub(super) Arc<Plan>);

impl Pinned {
    pub(super) fn new(plan: &Arc<Plan>) -> Self {
        plan.pins.fetch_add(1, Relaxed);
        Self(Arc::clone(plan))
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        self.0.pins.fetch_sub(1, Relaxed);
    }
}

/// The plans of a database, or of one client whose statements have a meaning of their own.
#[derive(Debug, Default)]
pub(crate) struct Plans {
    /// By the hash of the SQL. An entry whose plan has ended shows that the statement was seen before.
    known: Mutex<Known>,
    pub(super) shapes: Shapes,
}

#[derive(Debug, Default)]
struct Known {
    plans: BTreeMap<u64, Weak<Plan>>,
    /// The number of plans that may be added before the ended ones are forgotten.
    room: usize,
}

impl Plans {
    /// Returns the plan of `sql`, and records that use.
    pub(super) fn find(&self, sql: &str) -> Option<Arc<Plan>> {
        let plan = self.peek(sql)?;
        if !plan.is_repeated.load(Relaxed) {
            plan.is_repeated.store(true, Relaxed);
        }
        Some(plan)
    }

    pub(crate) fn peek(&self, sql: &str) -> Option<Arc<Plan>> {
        let key = (sql.len() <= MAX_TEXT_BYTES).then(|| hash(sql))?;
        let plan = self.known.lock().plans.get(&key)?.upgrade()?;
        (plan.key.as_deref() == Some(sql)).then_some(plan)
    }

    /// Returns the plan of the statement that was compiled from `sql` at the offset `at`.
    pub(super) fn add(&self, statement: &mut Statement, sql: &Arc<str>, at: usize) -> Arc<Plan> {
        let (rest, tail) = (sql.get(at..).unwrap_or_default(), statement.tail());
        let part = |part: &str| match part.len() < sql.len() {
            true => Arc::from(part),
            false => Arc::clone(sql),
        };
        // No program of a PRAGMA is kept, and the node handles some of them itself.
        let is_findable =
            rest.len() <= MAX_TEXT_BYTES && !has_tail(rest, tail) && !statement.is_pragma();
        let plan = Plan::new(
            part(rest.get(..tail).unwrap_or(rest)),
            is_findable.then(|| part(rest)),
            statement.parameter_count(),
            Traits::of(statement, Cost::Unknown),
        );
        match is_findable {
            true => self.known.lock().add(hash(rest), plan),
            false => plan,
        }
    }
}

impl Known {
    /// Returns the plan, or that of another client that has just compiled the same statement.
    fn add(&mut self, key: u64, plan: Arc<Plan>) -> Arc<Plan> {
        let earlier = self.plans.get(&key);
        plan.is_repeated.store(earlier.is_some(), Relaxed);
        if let Some(other) = earlier.and_then(Weak::upgrade)
            && other.key == plan.key
        {
            return other;
        }
        if self.room == 0 {
            self.plans.retain(|_, it| it.strong_count() > 0);
            self.room = REMEMBERED.max(self.plans.len());
        }
        self.room -= 1;
        self.plans.insert(key, Arc::downgrade(&plan));
        plan
    }
}

fn hash(text: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(text)
}

#[cfg(test)]
impl Plan {
    /// The plan of a repeated write that has not been compiled.
    pub(super) fn unlisted(sql: &str) -> Arc<Self> {
        let traits = Traits {
            kind: Kind::ShareableWrite,
            needs_lock: true,
            is_shallow: false,
            cost: Cost::Unknown,
        };
        let plan = Self::new(sql.into(), Some(sql.into()), 0, traits);
        plan.is_repeated.store(true, Relaxed);
        plan
    }
}
