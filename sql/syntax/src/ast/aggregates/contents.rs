//! Where a statement has aggregates and window functions, as far as that can be determined without resolving names.

use ferrolite_sql_functions as functions;
use ferrolite_sql_runtime::engine::packed;
use turso_parser::ast::{
    Expr, FunctionTail, Literal, OneSelect, ResultColumn, Select, SortedColumn, UnaryOperator,
};

use crate::ast::patterns;
use crate::ast::properties::{self, window_terms};
use crate::ast::scope::{EMPTY_SCHEMA, Scope};
use crate::ast::visit::{self, Descend, Result, Visitor};

/// Returns the name, the number of arguments, and the FILTER and OVER clauses of a function call.
pub fn call(expr: &Expr) -> Option<(&str, usize, &FunctionTail)> {
    match expr {
        Expr::FunctionCall {
            name,
            args,
            filter_over,
            ..
        } => Some((name.as_str(), args.len(), filter_over)),
        Expr::FunctionCallStar { name, filter_over } => Some((name.as_str(), 0, filter_over)),
        _ => None,
    }
}

/// Whether the arguments of a call are packed into one.
pub fn is_packed(arguments: &[Box<Expr>]) -> bool {
    matches!(arguments, [only] if call(only).is_some_and(|it| it.0 == packed::FUNCTION))
}

/// Whether an expression is a call of an aggregate function without OVER.
pub fn is_aggregate(expr: &Expr) -> bool {
    call(expr).is_some_and(|(name, arguments, tail)| {
        tail.over_clause.is_none() && functions::is_aggregate(name, arguments)
    })
}

/// Whether an expression is a call with OVER.
pub fn is_window(expr: &Expr) -> bool {
    call(expr).is_some_and(|(_, _, tail)| tail.over_clause.is_some())
}

pub fn is_subquery(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::Subquery(_) | Expr::Exists(_) | Expr::InSelect { .. }
    )
}

/// Returns the query of a scalar subquery, of EXISTS or of IN.
pub fn subquery(expr: &mut Expr) -> Option<&mut Select> {
    match expr {
        Expr::Subquery(query) | Expr::Exists(query) | Expr::InSelect { rhs: query, .. } => {
            Some(query)
        }
        _ => None,
    }
}

/// The constructs of a whole statement that determine which rules on aggregates and windows apply.
#[derive(Debug, Default, Clone, Copy)]
pub struct Usage {
    pub aggregate: bool,
    pub window: bool,
    /// A subquery in an expression.
    pub subquery: bool,
    pub collate: bool,
    pub group_by: bool,
    /// HAVING without GROUP BY.
    lone_having: bool,
    /// ORDER BY without GROUP BY.
    sorts_rows: bool,
    /// A plain column or `*` in the result of a query without GROUP BY.
    shows_column: bool,
    pub window_clause: bool,
}

impl Usage {
    pub fn has_call(self) -> bool {
        self.aggregate || self.window
    }

    pub fn has_groups(self) -> bool {
        self.aggregate || self.group_by
    }

    /// Whether an aggregate or HAVING may be in a position where the engine accepts it, and SQLite does not.
    pub fn may_be_misplaced(self) -> bool {
        self.lone_having || self.aggregate && (self.subquery || self.sorts_rows)
    }

    pub(crate) fn add_expr(&mut self, expr: &Expr) {
        self.aggregate = self.aggregate || is_aggregate(expr);
        self.window |= is_window(expr);
        self.subquery |= is_subquery(expr) || matches!(expr, Expr::InTable { .. });
        self.collate |= matches!(expr, Expr::Collate(..));
    }

    pub(crate) fn add_select(&mut self, select: &mut Select) {
        let is_sorted = !select.order_by.is_empty();
        for one in properties::members(select) {
            let OneSelect::Select {
                columns,
                group_by,
                window_clause,
                ..
            } = &*one
            else {
                continue;
            };
            self.window_clause |= !window_clause.is_empty();
            self.group_by |= is_grouped(one);
            if !is_grouped(one) {
                self.lone_having |= group_by.is_some();
                self.sorts_rows |= is_sorted;
                self.shows_column |= columns.iter().any(|column| match column {
                    ResultColumn::Expr(shown, _) => patterns::is_column(shown),
                    ResultColumn::Star | ResultColumn::TableStar(_) => true,
                });
            }
        }
    }
}

/// Whether a query has GROUP BY. The parser also uses that clause for a lone HAVING.
pub fn is_grouped(one: &OneSelect) -> bool {
    matches!(one, OneSelect::Select { group_by: Some(group), .. } if !group.exprs.is_empty())
}

/// What an expression contains, without the contents of its subqueries.
#[derive(Debug, Default, Clone, Copy)]
pub struct Contents {
    pub aggregate: bool,
    /// The aggregate `max()` or `min()`.
    pub extreme: bool,
    pub window: bool,
    /// A name outside of aggregates.
    pub column: bool,
    /// A subquery outside of aggregates.
    pub subquery: bool,
    pub subquery_in_aggregate: bool,
    pub subquery_in_window: bool,
    /// An aggregate on the left of `IN (SELECT …)`, or in a row value that is compared with a subquery.
    pub aggregate_before_in: bool,
    /// A window function on the left of `IN (SELECT …)`.
    pub window_before_in: bool,
    /// An aggregate in the operands of a JSON function with OVER.
    pub aggregate_in_json_window: bool,
    /// A subquery that is an operand of a comparison, outside of aggregates and window functions.
    pub compared_subquery: bool,
}

impl Contents {
    pub fn of(expr: &mut Expr) -> Result<Self> {
        Collect::run(expr, &[], false)
    }

    fn add_window_operands(&mut self, operands: Self) {
        self.add(Self {
            subquery_in_window: operands.subquery,
            // No split between the windows and the result would separate these.
            window_before_in: false,
            compared_subquery: false,
            ..operands
        });
    }

    fn add(&mut self, other: Self) {
        self.aggregate |= other.aggregate;
        self.extreme |= other.extreme;
        self.window |= other.window;
        self.column |= other.column;
        self.subquery |= other.subquery;
        self.subquery_in_aggregate |= other.subquery_in_aggregate;
        self.subquery_in_window |= other.subquery_in_window;
        self.aggregate_before_in |= other.aggregate_before_in;
        self.window_before_in |= other.window_before_in;
        self.aggregate_in_json_window |= other.aggregate_in_json_window;
        self.compared_subquery |= other.compared_subquery;
    }
}

/// A result alias, and the contents of its expression.
type Alias<'c> = (&'c str, Contents);

struct Collect<'c> {
    found: Contents,
    aliases: &'c [Alias<'c>],
    /// Only the operands of the next expression count.
    skips_root: bool,
}

impl<'c> Collect<'c> {
    fn run(expr: &mut Expr, aliases: &'c [Alias<'c>], skips_root: bool) -> Result<Contents> {
        let mut collect = Self {
            found: Contents::default(),
            aliases,
            skips_root,
        };
        visit::expr(expr, &Scope::of(&EMPTY_SCHEMA), &mut collect)?;
        Ok(collect.found)
    }
}

impl Visitor for Collect<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if std::mem::take(&mut self.skips_root) {
            return Ok(Descend::Yes);
        }
        let found = &mut self.found;
        let is_compared = compares_subquery(expr);
        found.compared_subquery |= is_compared;
        match expr {
            Expr::Binary(left, _, right) if is_compared => {
                for operand in [left, right] {
                    let its = Self::run(operand, self.aliases, false)?;
                    let is_row = matches!(&**operand, Expr::Parenthesized(row) if row.len() > 1);
                    found.add(its);
                    found.aggregate_before_in |= is_row && its.aggregate;
                }
            }
            Expr::Subquery(_) | Expr::Exists(_) => found.subquery = true,
            Expr::InSelect { lhs, .. } => {
                let left = Self::run(lhs, self.aliases, false)?;
                found.add(left);
                found.subquery = true;
                found.aggregate_before_in |= left.aggregate;
                found.window_before_in |= left.window;
            }
            Expr::Id(name) | Expr::Name(name) => {
                found.column = true;
                let mut aliases = self.aliases.iter();
                if let Some((_, named)) =
                    aliases.find(|(alias, _)| alias.eq_ignore_ascii_case(name.as_str()))
                {
                    found.add(*named);
                }
            }
            Expr::Qualified(..) | Expr::DoublyQualified(..) => found.column = true,
            _ if is_window(expr) => {
                let operands = Self::run(expr, self.aliases, true)?;
                found.add_window_operands(operands);
                found.aggregate_in_json_window |= operands.aggregate
                    && call(expr).is_some_and(|(name, ..)| crate::ast::json::is_json(name));
                found.window = true;
            }
            _ if is_aggregate(expr) => {
                found.aggregate = true;
                found.extreme |= patterns::extreme(expr).is_some();
                found.subquery_in_aggregate |= Self::run(expr, self.aliases, true)?.subquery;
            }
            _ => return Ok(Descend::Yes),
        }
        Ok(Descend::No)
    }
}

/// Whether an expression is a subquery, or a row value with one.
fn is_subquery_value(expr: &Expr) -> bool {
    match expr {
        Expr::Subquery(_) => true,
        Expr::Collate(inner, _) => is_subquery_value(inner),
        Expr::Parenthesized(inner) => inner.iter().any(|it| is_subquery_value(it)),
        _ => false,
    }
}

/// Whether an expression is a comparison that applies the affinity of a subquery.
fn compares_subquery(expr: &Expr) -> bool {
    match expr {
        Expr::Binary(left, operator, right) => {
            operator.is_comparison() && (is_subquery_value(left) || is_subquery_value(right))
        }
        Expr::Between {
            lhs, start, end, ..
        } => [lhs, start, end]
            .into_iter()
            .any(|it| is_subquery_value(it)),
        Expr::InList { lhs, .. } => is_subquery_value(lhs),
        Expr::Case {
            base: Some(base),
            when_then_pairs,
            ..
        } => {
            is_subquery_value(base)
                || when_then_pairs
                    .iter()
                    .any(|(when, _)| is_subquery_value(when))
        }
        _ => false,
    }
}

/// The contents of the clauses that a query evaluates after it has grouped its rows.
#[derive(Debug, Default, Clone, Copy)]
pub struct Shape {
    /// The result, WINDOW, HAVING and ORDER BY together.
    pub all: Contents,
    /// HAVING, with the result columns that it refers to.
    pub having: Contents,
    /// ORDER BY, with the result columns that it refers to.
    pub order_by: Contents,
    /// A result column combines an aggregate with a column or a subquery.
    pub is_mixed: bool,
    pub is_grouped: bool,
}

impl Shape {
    pub fn of(one: &mut OneSelect, order_by: &mut [SortedColumn]) -> Result<Self> {
        let mut shape = Self {
            is_grouped: is_grouped(one),
            ..Self::default()
        };
        let OneSelect::Select {
            columns,
            group_by,
            window_clause,
            ..
        } = one
        else {
            return Ok(shape);
        };
        let having = group_by.as_mut().and_then(|it| it.having.as_deref_mut());
        let has_references = having.is_some() || !order_by.is_empty();
        let has_star = has_star(columns);
        let mut aliases = Vec::new();
        for column in columns {
            let ResultColumn::Expr(shown, alias) = column else {
                continue;
            };
            let found = Contents::of(shown)?;
            shape.all.add(found);
            shape.is_mixed |= found.aggregate && (found.column || found.subquery);
            if has_references {
                aliases.push((alias.as_ref().map_or("", |it| it.name().as_str()), found));
            }
        }
        if let Some(having) = having {
            shape.having = Collect::run(having, &aliases, false)?;
        }
        for term in order_by {
            let found = match position(&term.expr) {
                Some(_) if has_star => shape.all,
                Some(nth) => aliases.get(nth).map(|it| it.1).unwrap_or_default(),
                None => Collect::run(&mut term.expr, &aliases, false)?,
            };
            shape.order_by.add(found);
        }
        for term in window_terms(window_clause) {
            shape.all.add_window_operands(Contents::of(term)?);
        }
        shape.all.add(shape.having);
        shape.all.add(shape.order_by);
        Ok(shape)
    }

    /// Whether the query returns one row per group, or one row in all.
    pub fn is_aggregate(&self) -> bool {
        self.is_grouped || self.all.aggregate
    }
}

pub fn has_star(columns: &[ResultColumn]) -> bool {
    !columns
        .iter()
        .all(|it| matches!(it, ResultColumn::Expr(..)))
}

/// Returns the index of the result column that a term of GROUP BY or ORDER BY refers to by its position.
pub fn position(term: &Expr) -> Option<usize> {
    match term {
        Expr::Literal(Literal::Numeric(number)) => {
            Some(number.parse::<usize>().ok()?.wrapping_sub(1))
        }
        Expr::Collate(inner, _) | Expr::Unary(UnaryOperator::Positive, inner) => position(inner),
        Expr::Parenthesized(inner) if inner.len() == 1 => position(inner.first()?),
        _ => None,
    }
}

/// Returns a term without the COLLATE and the parentheses around it.
pub fn unwrapped(term: &mut Expr) -> &mut Expr {
    if matches!(term, Expr::Parenthesized(inner) if inner.len() != 1) {
        return term;
    }
    match term {
        Expr::Collate(inner, _) => unwrapped(inner),
        // The length is checked above; a pattern would keep `term` borrowed in the last arm.
        #[allow(clippy::indexing_slicing)]
        Expr::Parenthesized(inner) => unwrapped(&mut inner[0]),
        term => term,
    }
}

/// Returns the arms of a query, each with the terms of ORDER BY that refer to its tables.
pub fn arms(select: &mut Select) -> impl Iterator<Item = (&mut OneSelect, &mut [SortedColumn])> {
    properties::sorted_members(select)
        .map(|(one, order_by)| (one, order_by.map(Vec::as_mut_slice).unwrap_or_default()))
}

/// A clause of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Clause {
    /// The result, or WINDOW.
    Result,
    OrderBy,
    Having,
    /// WHERE, ON, or the arguments of a table-valued function.
    Where,
    GroupBy,
}

impl Clause {
    /// Whether the clause is evaluated after the rows are grouped.
    pub fn follows_grouping(self) -> bool {
        !matches!(self, Self::Where | Self::GroupBy)
    }
}

/// Calls `act` for each expression of a query, in the order of [`Clause`], except in the subqueries of FROM.
pub fn each(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    act: &mut dyn FnMut(&mut Expr, Clause) -> Result,
) -> Result {
    let OneSelect::Select {
        columns,
        from,
        where_clause,
        group_by,
        window_clause,
        ..
    } = one
    else {
        return Ok(());
    };
    for expr in properties::shown(columns).chain(window_terms(window_clause)) {
        act(expr, Clause::Result)?;
    }
    for term in order_by {
        act(&mut term.expr, Clause::OrderBy)?;
    }
    if let Some(having) = group_by.as_mut().and_then(|it| it.having.as_mut()) {
        act(having, Clause::Having)?;
    }
    if let Some(from) = from {
        properties::conditions(from, &mut |expr, _| act(expr, Clause::Where))?;
    }
    if let Some(condition) = where_clause {
        act(condition, Clause::Where)?;
    }
    let mut terms = group_by.iter_mut().flat_map(|group| &mut group.exprs);
    terms.try_for_each(|term| act(term, Clause::GroupBy))
}
