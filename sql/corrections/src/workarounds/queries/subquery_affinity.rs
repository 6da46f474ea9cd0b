//! Affinity of a scalar subquery: it is that of the subquery's column, also in a result and in the choice of an index.
//!
//! ```sql
//! SELECT * FROM (SELECT DISTINCT (SELECT n FROM u) AS n FROM t) WHERE n = '7'     -- n INTEGER
//! SELECT * FROM (SELECT DISTINCT coalesce(CAST(NULL AS INT), (SELECT n FROM u)) AS n FROM t) WHERE n = '7'
//! ```
//!
//! The engine knows this affinity only when it emits a comparison. Outer queries, `IN (SELECT …)` and CREATE TABLE AS see none. Nor does
//! its planner, which searches an index of strings for the number in `text_column = (SELECT n FROM u)`. The `coalesce()` is one that [sets the affinity](with_affinity).

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_syntax::ast::aggregates::contents::has_star;
use ferrolite_sql_syntax::ast::row_values::{core, values};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::scope::affinity::{compares_like, with_affinity};
use ferrolite_sql_syntax::ast::scope::collation::like_column;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::ast::{clauses, patterns, properties};
use ferrolite_sql_syntax::edits::nesting::nest_with;
use turso_parser::ast::{CreateTableBody, Expr, OneSelect, ResultColumn, Select, Stmt};

use super::compound_real_column::each_table;
use crate::compat::queries::compound_subquery::is_compound;

/// Whether a query returns a scalar subquery.
pub(crate) fn may_apply(query: &Select) -> bool {
    subquery_columns(query).next().is_some()
}

/// Returns the positions at which an arm returns a value whose affinity the engine misses. Beside a `*`, they are `None`.
fn subquery_columns(query: &Select) -> impl Iterator<Item = Option<usize>> {
    // Other rules set affinities too.
    let is_typed = |value: &Expr| {
        is_subquery(core(value)) || is_compound(query) && matches!(value, Expr::MergedColumn(_))
    };
    clauses::arms(query).flat_map(move |arm| {
        let (columns, rows) = match arm {
            OneSelect::Select { columns, .. } => (columns.as_slice(), [].as_slice()),
            OneSelect::Values(rows) => ([].as_slice(), rows.as_slice()),
        };
        let results = columns
            .iter()
            .enumerate()
            .filter_map(move |(at, it)| match it {
                ResultColumn::Expr(expr, _) if is_typed(expr) => {
                    Some((!has_star(columns)).then_some(at))
                }
                _ => None,
            });
        let values = rows.iter().flat_map(|row| row.iter().enumerate());
        results.chain(
            values
                .filter(move |(_, it)| is_typed(it))
                .map(|(at, _)| Some(at)),
        )
    })
}

/// Sets the affinities of a table's columns from outside, where its own result cannot do so: the engine assumes that
/// [`with_affinity`] in an arm of a compound query may return any type.
fn type_table(query: &mut Select, scope: &Scope<'_>) {
    let columns: Vec<_> = subquery_columns(query).collect();
    if columns.is_empty() {
        return;
    }
    let (arms, outputs) = (scope.arms(query), scope.outputs(query));
    let types = outputs.iter().enumerate().map(|(at, output)| {
        let affinity = output.value?.affinity;
        // A CAST in the first arm determines the numeric type that CREATE TABLE AS declares.
        let first = arms.first()?.get(at)?.value?.affinity;
        let is_needed =
            affinity != Affinity::None && columns.iter().any(|it| it.is_none_or(|it| it == at));
        let affinity = if compares_like(first, affinity) {
            first
        } else {
            affinity
        };
        is_needed.then_some((affinity, output.collation?))
    });
    let types: Vec<_> = types.collect();
    if types.iter().any(Option::is_some) {
        nest_with(query, scope, |at, column| match types.get(at) {
            Some(&Some((affinity, collation))) => like_column(column, affinity, collation),
            _ => column,
        });
    }
}

/// Whether an expression may compare a scalar subquery that has an affinity.
pub(crate) fn may_compare(expr: &Expr) -> bool {
    let may_have_affinity = |operand: &Expr| {
        let Some(query) = subquery(operand) else {
            return false;
        };
        !query.body.compounds.is_empty()
            || !matches!(&query.body.select, OneSelect::Select { columns, .. }
                if matches!(columns.first(), Some(ResultColumn::Expr(first, _))
                    if matches!(**first, Expr::FunctionCall { .. } | Expr::FunctionCallStar { .. })))
    };
    match expr {
        Expr::Binary(left, operator, right) if operator.is_comparison() => {
            may_have_affinity(left) || may_have_affinity(right)
        }
        Expr::Between { start, end, .. } => may_have_affinity(start) || may_have_affinity(end),
        Expr::InSelect { lhs, .. } => match values(lhs) {
            Some(row) => row.iter().any(|it| may_have_affinity(it)),
            None => may_have_affinity(lhs),
        },
        _ => false,
    }
}

/// Shows the planner that a numeric subquery converts `other`, so that no index on `other` can be searched.
fn compare(operand: &mut Expr, other: &Expr, scope: &Scope<'_>) {
    if is_subquery(operand)
        && !is_subquery(other)
        && !patterns::is_literal_or_parameter(other)
        && scope.affinity(other).is_some_and(|it| !it.is_numeric())
        && let Some(affinity) = scalar_affinity(operand, scope).filter(Affinity::is_numeric)
    {
        *operand = with_affinity(std::mem::take(operand), affinity);
    }
}

/// Shows the affinity of a scalar subquery, or of those in a row value.
fn show(expr: &mut Expr, scope: &Scope<'_>) {
    if let Some(affinity) = scalar_affinity(expr, scope).filter(|it| *it != Affinity::None) {
        *expr = with_affinity(std::mem::take(expr), affinity);
    } else if let Expr::Parenthesized(row) = expr {
        row.iter_mut().for_each(|it| show(it, scope));
    }
}

/// Returns the affinity of a subquery that has one column. The engine panics if [`with_affinity`] gets a row value.
fn scalar_affinity(expr: &Expr, scope: &Scope<'_>) -> Option<Affinity> {
    let arms = scope.arms(subquery(expr)?);
    match &**arms.last()? {
        [only] => Some(only.value?.affinity),
        _ => None,
    }
}

fn is_subquery(expr: &Expr) -> bool {
    subquery(expr).is_some()
}

fn subquery(expr: &Expr) -> Option<&Select> {
    match expr {
        Expr::Parenthesized(list) if list.len() == 1 => subquery(list.first()?),
        Expr::Subquery(query) => Some(query),
        _ => None,
    }
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let depth = usize::from(!matches!(stmt, Stmt::Select(_)));
    visit::statement(stmt, scope, &mut SubqueryAffinity { depth })?;
    each_table(stmt, scope, type_table)?;
    if let Stmt::CreateTable {
        body: CreateTableBody::AsSelect(query),
        ..
    } = stmt
    {
        type_table(query, scope);
    }
    Ok(())
}

struct SubqueryAffinity {
    /// The number of enclosing queries and other statements.
    depth: usize,
}

impl Visitor for SubqueryAffinity {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match expr {
            Expr::Binary(left, operator, right) if operator.is_comparison() => {
                compare(left, right, scope);
                compare(right, left, scope);
            }
            Expr::Between {
                lhs, start, end, ..
            } => {
                compare(start, lhs, scope);
                compare(end, lhs, scope);
            }
            Expr::InSelect { lhs, .. } => show(lhs, scope),
            _ => {}
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, _: &mut Select, _: &Scope<'_>) -> Result {
        self.depth += 1;
        Ok(())
    }

    fn select_done(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        self.depth -= 1;
        if self.depth == 0 || is_compound(query) || !may_apply(query) {
            return Ok(());
        }
        let scope = Scope::for_first_arm(query, outer);
        let OneSelect::Select { columns, .. } = &mut query.body.select else {
            return Ok(());
        };
        properties::shown(columns).for_each(|it| show(it, &scope));
        Ok(())
    }
}
