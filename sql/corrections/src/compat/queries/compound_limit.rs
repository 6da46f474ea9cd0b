//! LIMIT and OFFSET of a compound query may be any expression.
//!
//! ```sql
//! SELECT a FROM t UNION SELECT b FROM u LIMIT (SELECT n FROM page)
//! SELECT a AS a FROM (SELECT a FROM t UNION SELECT b FROM u) LIMIT (SELECT n FROM page)
//! ```
//!
//! The engine evaluates no subquery there, and reads only decimal numbers. The outer query keeps the order of the
//! compound query, and stops it at the limit. A recursive common table expression must remain a compound query, so it
//! moves into a WITH of its own. Beside a LIMIT such as `-1`, the engine applies OFFSET only the first time that it
//! runs a correlated compound query, so that one is nested too.

use ferrolite_sql_functions::Collation;
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::properties::all_of;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor, refuse};
use ferrolite_sql_syntax::ast::{from_clause, row_values};
use ferrolite_sql_syntax::edits::nesting::nest_with;
use ferrolite_sql_syntax::edits::result_columns::show_each;
use limbo_core::schema::Schema;
use turso_parser::ast::{
    Expr, Limit, Literal, OneSelect, QualifiedName, Select, SelectTable, Stmt, With,
};

use super::compound_subquery::{is_compound, nest_operand};

/// Whether a compound query has a LIMIT or OFFSET other than a decimal number or a parameter.
pub(crate) fn may_apply(query: &Select) -> bool {
    let is_simple = |expr: &Expr| match expr {
        Expr::Literal(Literal::Numeric(number)) => number.parse::<f64>().is_ok(),
        other => matches!(other, Expr::Variable(_)),
    };
    let is_simple = |it: &Limit| is_simple(&it.expr) && it.offset.as_deref().is_none_or(is_simple);
    is_compound(query) && !query.limit.as_ref().is_none_or(is_simple)
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    if let Some(Some(with)) = properties::with_of(stmt) {
        nest_recursive(with, scope.schema)?;
    }
    visit::statement(stmt, scope, &mut CompoundLimit)
}

struct CompoundLimit;

impl Visitor for CompoundLimit {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Expr::InSelect { lhs, rhs, .. } = expr
            && needs_outer_query(rhs, scope.schema)?
        {
            check_collations(lhs, rhs, scope)?;
        }
        if let Expr::Subquery(query) | Expr::InSelect { rhs: query, .. } = expr
            && needs_outer_query(query, scope.schema)?
        {
            move_limit_out(query, |query| nest_operand(query, scope));
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        if let Some(with) = &mut query.with {
            nest_recursive(with, outer.schema)?;
        }
        if needs_outer_query(query, outer.schema)? {
            move_limit_out(query, |query| nest_with(query, outer, |_, column| column));
        } else if may_apply(query) {
            for operand in operands(query) {
                if matches!(operand, Expr::Literal(_)) {
                    *operand = Expr::Parenthesized(vec![Box::new(std::mem::take(operand))]);
                }
            }
        }
        Ok(())
    }
}

/// Rejects an IN that must compare by the collation of the last arm, if that differs from the first arm's, which the
/// nested query has. A column on the left overrides both, unless the last arm has COLLATE.
fn check_collations(left: &Expr, query: &Select, outer: &Scope<'_>) -> Result {
    let scope = Scope::for_query(query, outer);
    let first = collations(&query.body.select, &scope);
    let last = query.body.compounds.last();
    let last = last.map(|arm| collations(&arm.select, &scope));
    let row = row_values::values(left);
    for (at, (first, last)) in first.iter().zip(last.iter().flatten()).enumerate() {
        let left = row.and_then(|row| row.get(at)).map_or(left, |value| value);
        let differs = match row_values::unwrapped(left) {
            Expr::Collate(..) => false,
            left if is_column(left) => last.is_explicit && outer.collation(left) != last.collation,
            _ => first.collation != last.collation,
        };
        if differs {
            return refuse(
                "a subquery in the LIMIT of a compound query after IN is not supported if its last part determines \
                 the collation; add COLLATE to the left side of IN",
            );
        }
    }
    Ok(())
}

struct ColumnCollation {
    collation: Option<Collation>,
    is_explicit: bool,
}

/// Returns the collations of the result columns of an arm.
fn collations(arm: &OneSelect, outer: &Scope<'_>) -> Vec<ColumnCollation> {
    let mut scope = Scope::within(outer);
    let values: Vec<Expr> = match arm {
        OneSelect::Values(rows) => rows
            .last()
            .into_iter()
            .flatten()
            .map(|value| (**value).clone())
            .collect(),
        OneSelect::Select { columns, from, .. } => {
            from.iter().for_each(|from| scope.add_from(from));
            let mut columns = columns.clone();
            show_each(&mut columns, &scope);
            properties::shown(&mut columns)
                .map(std::mem::take)
                .collect()
        }
    };
    let collations = values.iter().map(|value| ColumnCollation {
        is_explicit: ferrolite_sql_syntax::ast::scope::collation::explicit(value).is_some(),
        collation: scope.collation(value),
    });
    collations.collect()
}

fn operands(query: &mut Select) -> impl Iterator<Item = &mut Expr> {
    let limits = query.limit.iter_mut();
    limits.flat_map(|it| std::iter::once(&mut *it.expr).chain(it.offset.as_deref_mut()))
}

fn needs_outer_query(query: &mut Select, schema: &Schema) -> Result<bool> {
    let has_offset = query.limit.as_ref().is_some_and(|it| it.offset.is_some());
    Ok(may_apply(query) && (has_offset || ExprProperties::at(operands(query), schema)?.queries))
}

/// Nests a query, and moves its LIMIT to the outer query, together with the WITH that LIMIT may use.
fn move_limit_out(query: &mut Select, nest: impl FnOnce(&mut Select)) {
    let limit = query.limit.take();
    nest(query);
    query.limit = limit;
    let mut with = None;
    for from in from_clause::froms(query) {
        if let SelectTable::Select { select, .. } = &mut *from.select {
            with = select.with.take();
        }
    }
    query.with = with;
}

/// Rewrites `c AS (query LIMIT …)` to `c AS (WITH c AS (query) SELECT * FROM c LIMIT …)` where `c` is recursive.
fn nest_recursive(with: &mut With, schema: &Schema) -> Result {
    for table in &mut with.ctes {
        if needs_outer_query(&mut table.select, schema)?
            && TableReferences::within(&mut table.select, schema)?.of(&table.tbl_name) > 0
        {
            let limit = table.select.limit.take();
            let name = QualifiedName::single(table.tbl_name.clone());
            table.select = Select {
                with: Some(With {
                    recursive: true,
                    ctes: vec![table.clone()],
                }),
                limit,
                ..all_of(SelectTable::Table(name, None, None))
            };
        }
    }
    Ok(())
}
