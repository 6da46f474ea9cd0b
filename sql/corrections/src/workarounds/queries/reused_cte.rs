//! A common table expression that is read several times is materialized where the engine would not do so.
//!
//! ```sql
//! WITH w AS (SELECT DISTINCT a FROM t),
//!      v AS (SELECT (WITH r AS (SELECT min(a) AS n FROM w WHERE x.a) SELECT n FROM r) FROM w AS x)
//! SELECT * FROM v
//! ```
//!
//! The engine does not count the references in the definitions of an inner WITH, and does not materialize a correlated
//! table. References from other definitions then share one plan with its cursors, so that an inner loop ends the outer one.
//! It also computes a table again for each part of a compound query, which shows if it calls `random()` or similar.

use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Node, Result, Visitor};
use ferrolite_sql_syntax::edits::nesting::nest;
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, Materialized, Select, Stmt, With};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let mut rule = ReusedCte::default();
    if let Some(mut with) = properties::with_of(stmt).and_then(Option::take) {
        let mut inner = TableReferences::default();
        add_inner(stmt, scope, &mut inner)?;
        let all = TableReferences::in_statement(stmt, scope.schema)?;
        mark(&mut with, all, inner, &mut rule, scope.schema)?;
        if let Some(place) = properties::with_of(stmt) {
            *place = Some(with);
        }
    }
    visit::statement(stmt, scope, &mut rule)
}

#[derive(Default)]
struct ReusedCte {
    /// The traversal has reached a subquery in an expression, so a WITH may be correlated.
    follows_subquery: bool,
    /// It has reached a nondeterministic table, which later ones may read.
    follows_volatile: bool,
}

impl Visitor for ReusedCte {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        self.follows_subquery |= contents::is_subquery(expr);
        Ok(Descend::Yes)
    }

    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let Some(mut with) = query.with.take() else {
            return Ok(());
        };
        let mut inner = TableReferences::default();
        add_inner(query, &Scope::of(outer.schema), &mut inner)?;
        let all = TableReferences::within(query, outer.schema)?;
        // The parts of a compound query share a table only if its WITH is further out.
        if mark(&mut with, all, inner, self, outer.schema)? && !query.body.compounds.is_empty() {
            nest(query);
        }
        query.with = Some(with);
        Ok(())
    }
}

/// Marks the tables of a WITH. `all` and `inner` have the references of its query. Returns whether a marked table may be nondeterministic.
fn mark(
    with: &mut With,
    mut all: TableReferences,
    mut inner: TableReferences,
    rule: &mut ReusedCte,
    schema: &Schema,
) -> Result<bool> {
    let mut has_marked = false;
    for table in &mut with.ctes {
        add_inner(&mut table.select, &Scope::of(schema), &mut inner)?;
        rule.follows_volatile |= ExprProperties::inside(&mut table.select, schema)?.volatile;
    }
    let is_uncounted = rule.follows_subquery || rule.follows_volatile;
    if !is_uncounted && inner.names().next().is_none() {
        return Ok(false);
    }
    for table in &mut with.ctes {
        all.add(&mut table.select, schema)?;
    }
    for table in &mut with.ctes {
        let name = &table.tbl_name;
        if (is_uncounted || inner.of(name) > 0)
            && all.of(name) > 1
            && TableReferences::within(&mut table.select, schema)?.of(name) == 0
        {
            table.materialized = Materialized::Yes;
            has_marked = true;
        }
    }
    Ok(has_marked && rule.follows_volatile)
}

/// Collects the references in the definitions of every WITH.
fn add_inner(node: &mut impl Node, scope: &Scope<'_>, inner: &mut TableReferences) -> Result {
    visit::selects(node, scope, Mode::SYNTAX, |query, outer| {
        let mut tables = query.with.iter_mut().flat_map(|with| &mut with.ctes);
        tables.try_for_each(|table| inner.add(&mut table.select, outer.schema))
    })
}
