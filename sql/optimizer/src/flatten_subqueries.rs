//! Subquery flattening: merges a subquery in FROM into the outer query.
//!
//! ```sql
//! SELECT v.n FROM (SELECT t.id AS id, t.name AS n FROM t WHERE t.kind = 1) AS v WHERE v.id = 7
//! SELECT t.name AS n FROM t WHERE t.kind = 1 AND t.id = 7
//! ```
//!
//! A query on a view can then use the indexes of the view's tables. As in SQLite, the subquery must have a FROM clause
//! and no aggregates, windows, GROUP BY, DISTINCT, LIMIT or compound operators. On the right side of a LEFT JOIN it
//! must have a single table, and its condition becomes part of ON; other such subqueries
//! [become LATERAL](super::subquery_to_lateral). Nothing is flattened if there is a RIGHT or FULL JOIN. The outer query
//! takes over the subquery's ORDER BY if it has none; in a join that ORDER BY is dropped. An arm of a compound query
//! cannot have an ORDER BY, so its sorted subquery remains.
//!
//! The expression of a column is then evaluated at each reference. A volatile expression therefore stays in its
//! subquery, and a statement grows by at most [`MAX_GROWTH`]. In a comparison, a subquery column that is an expression
//! has BINARY collation, whereas the expression itself takes the collation of the other side. If any table has columns
//! with another collation, only plain columns are substituted.
//!
//! Names must be [qualified](super::qualify_names).

mod joins;
mod substitute;
mod uses;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::properties::{self, Clause, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Result, Visitor};
use ferrolite_sql_syntax::ast::{clauses, from_clause};
use limbo_core::schema::{self, Schema};
use turso_parser::ast::{
    Distinctness, Expr, JoinConstraint, JoinedSelectTable, Literal, OneSelect, Operator,
    ResultColumn, Select, SelectTable, SortedColumn,
};

use super::search_queries::is_searched;
use joins::left_last;
use substitute::{Flattened, substitute, substitute_in_order};
use uses::{Counted, Uses};

pub(crate) use joins::{add_compared, make_inner, null_with};
/// The maximum number of operators, names and values by which a statement may grow.
const MAX_GROWTH: usize = 20_000;

/// The maximum number of tables in a join, somewhat below the engine's limit.
pub(crate) const MAX_TABLES: usize = 60;

/// Merges subqueries into their outer queries.
pub(crate) struct Flatten<'s> {
    schema: &'s Schema,
    /// Some column has a collation other than BINARY.
    has_collations: bool,
    remaining_growth: usize,
    /// The number of flattened subqueries.
    pub(crate) done: usize,
}

impl<'s> Flatten<'s> {
    pub(crate) fn new(schema: &'s Schema) -> Self {
        Self {
            schema,
            has_collations: false,
            remaining_growth: MAX_GROWTH,
            done: 0,
        }
    }
}

impl Visitor for Flatten<'_> {
    const NEEDS_NAMES: bool = false;

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        for from in from_clause::froms(select) {
            from_clause::tables(from, &mut |table| {
                if let SelectTable::Table(name, ..) = table
                    && let Some(table) = self.schema.get_table(MAIN, name.name.as_str())
                {
                    let mut columns = table.columns().iter();
                    self.has_collations |= columns.any(schema::Column::has_explicit_collation);
                }
            });
        }
        Ok(())
    }

    fn select_done(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        properties::sorted_members(select).try_for_each(|(part, order_by)| self.one(part, order_by))
    }
}

impl Flatten<'_> {
    /// Flattens the subqueries of one query. `order_by` is `None` for an arm of a compound query.
    fn one(&mut self, one: &mut OneSelect, mut order_by: Option<&mut Vec<SortedColumn>>) -> Result {
        // A flattened subquery may contain a LEFT JOIN that is an inner join here.
        while self.once(one, order_by.as_deref_mut())? {}
        Ok(())
    }

    /// Makes one pass over the subqueries. Returns whether any was flattened.
    fn once(
        &mut self,
        one: &mut OneSelect,
        mut order_by: Option<&mut Vec<SortedColumn>>,
    ) -> Result<bool> {
        let Some((_, from, where_clause)) = from_clause::of_arm(one) else {
            return Ok(false);
        };
        let has_subquery =
            clauses::tables(from).any(|it| matches!(it.0, SelectTable::Select { .. }));
        if !has_subquery || properties::has_right(from) {
            return Ok(false);
        }
        make_inner(from, where_clause.as_deref());
        let mut uses = Counted::default();
        let scope = Scope::of(self.schema);
        properties::each(one, &mut |expr, place| {
            if let (Clause::Grouped, Expr::Qualified(table, column)) = (place, unsigned(expr)) {
                uses.used(table, column).is_group = true;
            }
            visit::expr(expr, &scope, &mut uses)
        })?;
        for term in order_by.as_deref_mut().into_iter().flatten() {
            visit::expr(&mut term.expr, &scope, &mut uses)?;
        }
        let around = Outer::of(one, order_by.as_deref(), self.schema)?;
        let OneSelect::Select {
            from, where_clause, ..
        } = one
        else {
            return Ok(false);
        };
        let Some(tables) = from.take().map(properties::flatten_joins) else {
            return Ok(false);
        };
        let mut count = tables.len();
        let mut gone = Flattened::new();
        let mut condition = None;
        let mut sorted = Vec::new();
        let mut row = Vec::with_capacity(count);
        for mut table in tables {
            let is_left = properties::is_left(table.operator);
            let Some(inner) = self.fits(&mut table, &uses.0, &around, count, is_left)? else {
                row.push(table);
                continue;
            };
            count += inner.tables.len() - 1;
            self.done += 1;
            if around.takes_order {
                sorted = inner.order_by;
            }
            gone.insert(inner.name, inner.columns);
            let on = properties::on(table.constraint.take());
            let is_single = inner.tables.len() == 1;
            let mut tables = inner.tables.into_iter();
            if let Some(first) = tables.next() {
                let on = if is_left {
                    properties::both(inner.condition, on)
                } else {
                    condition = properties::both(condition, inner.condition);
                    if is_single || row.is_empty() {
                        on
                    } else {
                        condition = properties::both(condition, on);
                        None
                    }
                };
                row.push(JoinedSelectTable {
                    operator: table.operator,
                    table: first.table,
                    constraint: on.map(JoinConstraint::On),
                });
            }
            row.extend(tables);
        }
        *from = properties::joined(row);
        *where_clause = properties::both(condition, where_clause.take());
        if !gone.is_empty() {
            if let Some(order_by) = order_by {
                substitute_in_order(one, order_by, &gone, &scope)?;
                if order_by.is_empty() {
                    *order_by = sorted;
                }
            }
            substitute(one, &gone, &scope)?;
            // A condition may now refer to tables that were inside a subquery.
            if let Some((_, from, where_clause)) = from_clause::of_arm(one) {
                make_inner(from, where_clause.as_deref());
                left_last(from, where_clause, self.schema)?;
            }
        }
        Ok(!gone.is_empty())
    }

    /// Takes a subquery apart if it can be flattened.
    fn fits(
        &mut self,
        table: &mut JoinedSelectTable,
        uses: &Uses,
        around: &Outer,
        count: usize,
        is_left: bool,
    ) -> Result<Option<Inner>> {
        let SelectTable::Select {
            select,
            alias: Some(alias),
            ..
        } = &mut *table.table
        else {
            return Ok(None);
        };
        if !properties::is_plain(select, self.schema)?
            || !select.order_by.is_empty() && !around.takes_order && !around.drops_order
        {
            return Ok(None);
        }
        let OneSelect::Select {
            columns,
            from: Some(from),
            where_clause,
            ..
        } = &mut select.body.select
        else {
            return Ok(None);
        };
        if count + from.joins.len() > MAX_TABLES {
            return Ok(None);
        }
        let condition = ExprProperties::at(where_clause.as_deref_mut(), self.schema)?;
        if condition.volatile || condition.aggregates || is_left && condition.queries {
            return Ok(None);
        }
        if is_left && clauses::only_table(from).is_none() {
            return Ok(None);
        }
        // A virtual table would repeat its search for each row of the left side.
        if is_left && where_clause.is_some() && is_searched(&from.select, &Scope::of(self.schema)) {
            return Ok(None);
        }
        let name = alias.name().as_str();
        let uses = uses.get(name);
        let own = clauses::table_names(from);
        let mut growth = 0;
        for column in &mut *columns {
            let ResultColumn::Expr(expr, Some(alias)) = column else {
                return Ok(None);
            };
            let column = alias.name().as_str();
            let used = uses.and_then(|uses| uses.get(column)).copied();
            let is_column =
                matches!(&**expr, Expr::Qualified(table, _) if own.contains(table.as_str()));
            let (Some(used), false) = (used, is_column) else {
                continue;
            };
            let look = ExprProperties::at([&mut **expr], self.schema)?;
            // A column of an enclosing query does not become NULL in the unmatched rows of a LEFT JOIN, and the engine
            // does not find it in GROUP BY.
            if is_left
                || used.is_group && !look.tables.is_subset(&own)
                || look.collates
                || self.has_collations && used.is_compared && !is_number(expr)
                || used.is_group && look.is_constant()
            {
                return Ok(None);
            }
            growth += used.count * look.size;
        }
        let Some(remaining_growth) = self.remaining_growth.checked_sub(growth) else {
            return Ok(None);
        };
        self.remaining_growth = remaining_growth;
        let mut order_by = std::mem::take(&mut select.order_by);
        order_by.retain_mut(|term| resolve_position(&mut term.expr, columns));
        let columns = std::mem::take(columns).into_iter();
        let columns = columns.filter_map(|column| match column {
            ResultColumn::Expr(expr, Some(alias)) => {
                Some((alias.name().as_str().to_owned(), *expr))
            }
            _ => None,
        });
        Ok(Some(Inner {
            name: name.to_owned(),
            columns: columns.collect(),
            condition: where_clause.take(),
            tables: properties::flatten_joins(from.clone()),
            order_by,
        }))
    }
}

/// Whether an expression is certainly a number or NULL, so that no collation applies to it.
fn is_number(expr: &Expr) -> bool {
    match expr {
        Expr::Literal(Literal::Numeric(_) | Literal::Null) | Expr::FunctionCallStar { .. } => true,
        Expr::Binary(_, operator, _) => matches!(
            operator,
            Operator::Add | Operator::Subtract | Operator::Multiply | Operator::Divide
        ),
        Expr::Subquery(query) => match &query.body.select {
            OneSelect::Select { columns, .. } => {
                let mut columns = columns.iter().map(clauses::column);
                query.body.compounds.is_empty() && columns.all(|it| it.is_some_and(is_number))
            }
            OneSelect::Values(_) => false,
        },
        _ => false,
    }
}

/// The parts of a subquery.
struct Inner {
    name: String,
    columns: Vec<(String, Expr)>,
    condition: Option<Box<Expr>>,
    tables: Vec<JoinedSelectTable>,
    order_by: Vec<SortedColumn>,
}

/// How the outer query treats the ORDER BY of a subquery.
#[derive(Default)]
struct Outer {
    /// It has no ORDER BY, and takes over the subquery's.
    takes_order: bool,
    /// The subquery's order has no effect.
    drops_order: bool,
}

impl Outer {
    fn of(
        one: &mut OneSelect,
        order_by: Option<&Vec<SortedColumn>>,
        schema: &Schema,
    ) -> Result<Self> {
        let OneSelect::Select {
            distinctness,
            columns,
            from: Some(from),
            group_by,
            ..
        } = one
        else {
            return Ok(Self::default());
        };
        let look = ExprProperties::at(properties::shown(columns), schema)?;
        let is_plain = group_by.is_none()
            && !look.aggregates
            && !look.windows
            && !look.volatile
            && !matches!(distinctness, Some(Distinctness::Distinct));
        Ok(Self {
            takes_order: is_plain && from.joins.is_empty() && order_by.is_some_and(Vec::is_empty),
            drops_order: is_plain
                && (!from.joins.is_empty()
                    || order_by.is_some_and(|order_by| !order_by.is_empty())),
        })
    }
}

/// Replaces a term of ORDER BY that is a column position with that column's expression. Returns false if that is a
/// number, which does not affect the order and would be read as another position.
fn resolve_position(term: &mut Expr, columns: &[ResultColumn]) -> bool {
    if let Expr::Collate(inner, _) = term {
        return resolve_position(inner, columns);
    }
    if let Some(ResultColumn::Expr(expr, _)) = clauses::numbered(term, columns) {
        *term = (**expr).clone();
    }
    !is_position(term)
}

/// Whether a term of ORDER BY or GROUP BY may be read as a column position.
pub(crate) fn is_position(term: &Expr) -> bool {
    matches!(unsigned(term), Expr::Literal(Literal::Numeric(_)))
}

/// Strips the unary operators, COLLATE and parentheses around an expression; a number inside them is still a column
/// position.
fn unsigned(expr: &Expr) -> &Expr {
    match expr {
        Expr::Unary(_, inner) | Expr::Collate(inner, _) => unsigned(inner),
        Expr::Parenthesized(inner) => match inner.as_slice() {
            [inner] => unsigned(inner),
            _ => expr,
        },
        _ => expr,
    }
}
