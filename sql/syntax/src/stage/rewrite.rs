//! The stage of the rules that rewrite an AST.
//!
//! Corrections and optimizations are in separate crates. They take turns in a fixed series of [rounds](Round).

use std::fmt::Debug;

use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::context::temporary::Schemas;
use ferrolite_sql_runtime::rule::{Snapshot, Stage, Trace};
use limbo_core::schema::Schema;
use turso_parser::ast::Stmt;

use super::features::{Features, OwnFeatures};
use crate::ast::scope::Scope;
use crate::ast::visit::{self, Result, Visitor};
use crate::expansion::Measured;
use crate::stage::schema_features::SchemaFeatures;

/// In each round the corrections run first, and then the optimizations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Round {
    /// Expands views, and settles what each name refers to.
    Names,
    /// Corrects expressions where they were written, and sets the subqueries of upserts aside.
    Expressions,
    /// Settles conflict resolution, and which query each aggregate belongs to.
    Meaning,
    /// Moves conditions and tables between queries.
    Structure,
    /// Chooses indexes.
    Indexes,
    /// Separates compound queries, groups and windows from their subqueries.
    Groups,
    /// Completes joins and common table expressions.
    Order,
    /// Fixes the order in which a write visits its rows.
    Writes,
    /// Adds calls that no other rule may see. It has no work limit.
    Final,
}

impl Round {
    /// The rounds before [`Final`](Self::Final), in order.
    pub const LIMITED: [Self; 8] = [
        Self::Names,
        Self::Expressions,
        Self::Meaning,
        Self::Structure,
        Self::Indexes,
        Self::Groups,
        Self::Order,
        Self::Writes,
    ];
}

/// Any statement while its AST is rewritten. `F` and `I` belong to the crate whose rules are running.
pub struct Rewrite<'a, F, I> {
    pub stmt: &'a mut Stmt,
    pub owner: Owner<'a>,
    /// What is in scope around the statement: the schema, and NEW and OLD in a trigger.
    pub scope: &'a Scope<'a>,
    /// The schema of the table that the statement changes.
    pub target: &'a Schema,
    pub schema_has: SchemaFeatures,
    /// Set by the rule `expansion_limit`.
    pub measured: Measured,
    /// Set before the first round.
    pub features: Features,
    /// The constructs that only these rules look for.
    pub own: F,
    /// A rule has built new constructs, which the other crate's features lack.
    pub(crate) is_reshaped: bool,
    /// What the rules report to the session.
    pub info: &'a mut I,
    pub trace: Option<&'a Trace>,
}

/// What a statement belongs to.
#[derive(Clone, Copy)]
pub enum Owner<'a> {
    /// A permanent trigger, index or table. All sessions share its AST.
    Schema,
    /// A temporary trigger.
    TemporaryTrigger(&'a Schemas, Validity),
    /// A client's own statement.
    Session {
        session: &'a SessionContext,
        schemas: &'a Schemas,
        schema_has: SchemaFeatures,
        optimizes: bool,
    },
}

/// How long the rewritten AST of a temporary trigger is used.
#[derive(Clone, Copy, PartialEq)]
pub enum Validity {
    /// It outlives schema changes, so nothing may be copied into it from the schema.
    AnySchema,
    /// It is replaced when the schema changes.
    ThisSchema,
}

impl<'a, F: OwnFeatures, I> Rewrite<'a, F, I> {
    pub fn new(
        owner: Owner<'a>,
        stmt: &'a mut Stmt,
        scope: &'a Scope<'a>,
        info: &'a mut I,
        trace: Option<&'a Trace>,
    ) -> Self {
        let (target, schema_has) = match owner {
            Owner::Schema => (scope.schema, SchemaFeatures::UNKNOWN),
            Owner::TemporaryTrigger(schemas, _) => {
                (schemas.of_target(stmt), SchemaFeatures::UNKNOWN)
            }
            Owner::Session {
                schemas,
                schema_has,
                ..
            } => (schemas.of_target(stmt), schema_has),
        };
        Self {
            stmt,
            owner,
            scope,
            target,
            schema_has,
            measured: Measured::default(),
            features: Features::given(schema_has),
            own: F::default(),
            is_reshaped: false,
            info,
            trace,
        }
    }

    /// Determines the features again, after a rule has built new constructs.
    pub fn refresh(&mut self) -> Result {
        (self.features, self.own) = Default::default();
        self.extend()
    }

    /// Like [`refresh`](Self::refresh), and keeps the features that the statement had before.
    pub fn extend(&mut self) -> Result {
        self.is_reshaped = true;
        self.features.add(self.stmt, self.scope, &mut self.own)
    }

    /// Runs the rules of the other crate on the same statement. `theirs` are that crate's features.
    #[inline]
    pub fn lend<G: OwnFeatures>(
        &mut self,
        theirs: &mut G,
        run: impl FnOnce(&mut Rewrite<'_, G, ()>) -> Result,
    ) -> Result {
        if std::mem::take(&mut self.is_reshaped) {
            self.features.add(self.stmt, self.scope, theirs)?;
        }
        let mut lent = Rewrite {
            stmt: self.stmt,
            owner: self.owner,
            scope: self.scope,
            target: self.target,
            schema_has: self.schema_has,
            measured: self.measured,
            features: self.features,
            own: *theirs,
            is_reshaped: false,
            info: &mut (),
            trace: self.trace,
        };
        run(&mut lent)?;
        (self.features, *theirs) = (lent.features, lent.own);
        match lent.is_reshaped {
            true => self.features.add(self.stmt, self.scope, &mut self.own),
            false => Ok(()),
        }
    }

    /// Runs a visitor over the statement.
    pub fn visit(&mut self, mut visitor: impl Visitor) -> Result {
        visit::statement(self.stmt, self.scope, &mut visitor)
    }

    #[inline]
    pub fn optimizes(&self) -> bool {
        match self.owner {
            Owner::Schema => true,
            Owner::TemporaryTrigger(..) => false,
            Owner::Session { optimizes, .. } => optimizes,
        }
    }

    /// Like [`optimizes`](Self::optimizes), but false for a command of a trigger or a definition.
    #[inline]
    pub fn optimizes_client_statement(&self) -> bool {
        matches!(self.owner, Owner::Session { .. }) && self.optimizes()
    }

    pub fn outlives_schema(&self) -> bool {
        matches!(self.owner, Owner::TemporaryTrigger(_, Validity::AnySchema))
    }

    /// Returns whether the client has switched a setting on. It is off for statements of the schema.
    pub fn is_on(&self, setting: &str) -> bool {
        matches!(self.owner, Owner::Session { session, .. } if session.is_on(setting))
    }

    /// Returns whether foreign keys are enforced. They are assumed to be for statements of the schema.
    pub fn enforces_keys(&self) -> bool {
        match self.owner {
            Owner::Session { session, .. } => session.connection.foreign_keys_enabled(),
            Owner::Schema | Owner::TemporaryTrigger(..) => true,
        }
    }

    /// Returns whether the statement's stored text is generated from its AST, which must then remain as written.
    #[inline]
    pub fn is_definition(&self) -> bool {
        matches!(
            self.stmt,
            Stmt::CreateTable { .. } | Stmt::CreateIndex { .. } | Stmt::AlterTable(_)
        )
    }
}

impl<F: OwnFeatures, I: Debug + 'static> Stage for Rewrite<'static, F, I> {
    type Input<'a> = Rewrite<'a, F, I>;

    fn snapshot(input: &Rewrite<'_, F, I>) -> Snapshot {
        Snapshot::of((&input.stmt, &input.info))
    }

    fn may_optimize(input: &Rewrite<'_, F, I>) -> bool {
        input.optimizes()
    }
}
