//! Row values in BETWEEN and CASE, and subqueries as row values.
//!
//! ```sql
//! SELECT (y, m) BETWEEN (2026, 1) AND (2026, 6), CASE (y, m) WHEN (2026, 1) THEN 'first' END FROM t
//! SELECT ((y, m) >= (2026, 1) AND (y, m) <= (2026, 6)), CASE WHEN (y, m) = (2026, 1) THEN 'first' END FROM t
//!
//! … (a, b) = (SELECT p, q FROM u)
//! … (a, b) = ((WITH r(c1, c2) AS (SELECT p, q FROM u LIMIT 1) SELECT c1 FROM r), (WITH … SELECT c2 FROM r))
//!
//! … (SELECT p, q FROM u) IN (…)
//! … (WITH r(c1, c2) AS (SELECT p, q FROM u LIMIT 1) SELECT (c1, c2) IN (…) FROM (SELECT 1) LEFT JOIN r)
//! ```
//!
//! The engine compares two lists correctly, so everything else is reduced to that. It ignores the affinities of a
//! subquery with several columns, loses its values in a query with groups, and rejects it before IN and in DO UPDATE.
//! Except before IN, such a subquery is run once for each column. Each copy contains the whole query, so that all have
//! the same plan and find the same row.
//!
//! An operand that calls a volatile function is not copied. Where the engine cannot use it, the statement is rejected.

mod comparison_types;

use ferrolite_sql_syntax::ast::properties::{ExprProperties, bracketed, members, select_value};
use ferrolite_sql_syntax::ast::row_values::{may_be_row, unwrapped, width, written_width};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::upserts;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor, refuse};
use ferrolite_sql_syntax::edits::build::{self, column};
use limbo_core::LimboError;
use limbo_core::schema::Schema;
use turso_parser::ast::{
    CommonTableExpr, Expr, JoinOperator, JoinType, Materialized, Name, OneSelect, Operator,
    QualifiedName, ResultColumn, Select, SelectTable, Set, Stmt, UnaryOperator, With,
};

use super::queries::compound_subquery::{is_compound, nest_operand};

/// The number of terms that may be copied: a fixed number, plus a number per term of the statement. Nested rows multiply.
const COPIED_TERMS: u64 = 200_000;
const COPIES_PER_TERM: u64 = 8;

/// `terms` is the size of the statement.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, terms: u64) -> Result {
    let mut rows = RowValues {
        schema: scope.schema,
        remaining_terms: COPIED_TERMS + COPIES_PER_TERM * terms,
        tables: 0,
    };
    upserts::assignments(stmt).try_for_each(|set| rows.assignment(set, "in DO UPDATE"))?;
    visit::statement(stmt, scope, &mut rows)
}

/// Replaces each subquery that an UPDATE of a view assigns to several columns by a list.
pub(crate) fn split_view_assignments(sets: &mut [Set], schema: &Schema) -> Result {
    let mut rows = RowValues {
        schema,
        remaining_terms: COPIED_TERMS,
        tables: 0,
    };
    let mut sets = sets.iter_mut();
    sets.try_for_each(|set| rows.assignment(set, "in an UPDATE of a view or virtual table"))
}

struct RowValues<'s> {
    schema: &'s Schema,
    remaining_terms: u64,
    /// The number of tables that have been defined, which makes their names unique.
    tables: usize,
}

impl RowValues<'_> {
    /// Accounts for copies of an operand. Returns `false` if it is volatile, and must not be copied.
    fn admit_copies(&mut self, operand: &mut Expr, copies: usize) -> Result<bool> {
        let properties = ExprProperties::at([operand], self.schema)?;
        if properties.volatile {
            return Ok(false);
        }
        let terms = properties.size.saturating_mul(copies) as u64;
        let too_complex = || LimboError::ParseError("statement is too complex to compile".into());
        self.remaining_terms = (self.remaining_terms.checked_sub(terms)).ok_or_else(too_complex)?;
        Ok(true)
    }

    /// Replaces a subquery that has `width` columns by a list. Returns `false` if it is volatile.
    fn split(&mut self, operand: &mut Expr, width: usize) -> Result<bool> {
        let Expr::Subquery(query) = unwrapped(operand) else {
            return Ok(true);
        };
        if let Some(values) = only_row(query) {
            let scalar = |value: &Expr| Box::new(build::scalar(value.clone()));
            *operand = Expr::Parenthesized(values.into_iter().map(scalar).collect());
            return Ok(true);
        }
        let query = (**query).clone();
        if !self.admit_copies(operand, width)? {
            return Ok(false);
        }
        let columns = (1..=width).map(|nth| {
            let (with, table) = self.first_row(query.clone(), width);
            let from = build::from_table(table);
            let query = build::select([Expr::Id(column(nth))], Some(from), None);
            Box::new(Expr::Subquery(Box::new(Select { with, ..query })))
        });
        *operand = Expr::Parenthesized(columns.collect());
        Ok(true)
    }

    /// Returns a WITH that defines the first row of a query as a table, and that table.
    fn first_row(&mut self, mut query: Select, width: usize) -> (Option<With>, SelectTable) {
        // VALUES takes no LIMIT.
        if members(&mut query).all(|member| matches!(member, OneSelect::Select { .. })) {
            query
                .limit
                .get_or_insert_with(|| build::limit(build::number(1)));
        }
        self.tables += 1;
        let name = Name::exact(format!("ferrolite_row_{}", self.tables));
        let columns = (1..=width).map(column).map(build::listed);
        let row = CommonTableExpr {
            tbl_name: name.clone(),
            columns: columns.collect(),
            materialized: Materialized::Any,
            select: query,
        };
        let with = With {
            recursive: false,
            ctes: vec![row],
        };
        let table = SelectTable::Table(QualifiedName::single(name), None, None);
        (Some(with), table)
    }

    /// Moves an IN whose left side is a row subquery into a query on that row. The row is all NULL if there is none.
    fn membership(&mut self, expr: &mut Expr, scope: &Scope<'_>) {
        let Expr::InSelect { lhs, .. } = expr else {
            return;
        };
        keep_affinities(lhs, scope);
        let (Expr::Subquery(query), Some(width)) = (unwrapped(lhs), row_width(lhs, scope)) else {
            return;
        };
        let (with, row) = self.first_row((**query).clone(), width);
        let columns = (1..=width).map(|nth| Box::new(Expr::Id(column(nth))));
        **lhs = Expr::Parenthesized(columns.collect());
        let mut from = build::from_table(build::derived(select_value(build::number(1)), None));
        let left = JoinOperator::TypedJoin(Some(JoinType::LEFT | JoinType::OUTER));
        from.joins.push(build::join(left, Box::new(row)));
        let query = build::select([std::mem::take(expr)], Some(from), None);
        *expr = Expr::Subquery(Box::new(Select { with, ..query }));
    }

    /// Splits the operands of a comparison that are row subqueries. The engine accepts a volatile one as it is.
    fn comparison(&mut self, left: &mut Expr, right: &mut Expr, scope: &Scope<'_>) -> Result {
        let is_left_split = self.operand(left, scope)?;
        match (is_left_split, self.operand(right, scope)?) {
            (true, true) => Ok(()),
            (false, _) => comparison_types::correct(left, right, scope),
            (true, false) => comparison_types::correct(right, left, scope),
        }
    }

    /// Returns `false` if the operand remains a row subquery.
    fn operand(&mut self, operand: &mut Expr, scope: &Scope<'_>) -> Result<bool> {
        keep_affinities(operand, scope);
        row_width(operand, scope).map_or(Ok(true), |width| self.split(operand, width))
    }

    /// Makes the right side of `DO UPDATE SET (a, b) = …` a list.
    fn assignment(&mut self, set: &mut Set, position: &str) -> Result {
        let columns = set.col_names.len();
        if columns == 1 {
            return Ok(());
        }
        *set.expr = unwrapped(&set.expr).clone();
        if let Expr::Subquery(query) = &*set.expr
            && let Some(values) = written_width(query).filter(|values| *values != columns)
        {
            return refuse(format!("{columns} columns assigned {values} values"));
        }
        supported(self.split(&mut set.expr, columns)?, position)
    }
}

impl Visitor for RowValues<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match expr {
            Expr::Binary(left, operator, right) if operator.is_comparison() => {
                self.comparison(left, right, scope)?;
            }
            Expr::InSelect { .. } => self.membership(expr, scope),
            Expr::Between {
                lhs,
                not,
                start,
                end,
            } => {
                if row_width(lhs, scope).is_none() || !self.admit_copies(lhs, 1)? {
                    return Ok(Descend::Yes);
                }
                let above = compare(lhs, Operator::GreaterEquals, start);
                let below = compare(lhs, Operator::LessEquals, end);
                let within = Expr::Binary(Box::new(above), Operator::And, Box::new(below));
                *expr = *bracketed(match not {
                    true => Expr::Unary(UnaryOperator::Not, bracketed(within)),
                    false => within,
                });
            }
            Expr::Case {
                base,
                when_then_pairs,
                ..
            } => {
                if let Some(mut row) = base.take_if(|base| row_width(base, scope).is_some()) {
                    let is_copied = self.admit_copies(&mut row, when_then_pairs.len())?;
                    supported(is_copied, "after CASE")?;
                    for (when, _) in when_then_pairs {
                        **when = compare(&row, Operator::Equals, when);
                    }
                }
            }
            _ => {}
        }
        Ok(Descend::Yes)
    }
}

/// Nests a row that is a compound query. It has the affinities of its last arm, which it would lose as a table.
fn keep_affinities(operand: &mut Expr, scope: &Scope<'_>) {
    if matches!(unwrapped(operand), Expr::Subquery(query) if is_compound(query))
        && row_width(operand, scope).is_some()
    {
        *operand = unwrapped(operand).clone();
        if let Expr::Subquery(query) = operand {
            nest_operand(query, scope);
        }
    }
}

/// Returns the number of values of an operand that is known to be a row.
fn row_width(operand: &Expr, scope: &Scope<'_>) -> Option<usize> {
    let width = may_be_row(unwrapped(operand)).then(|| width(operand, scope))?;
    width.filter(|width| *width > 1)
}

fn supported(is_copied: bool, position: &str) -> Result {
    match is_copied {
        true => Ok(()),
        false => refuse(format!(
            "a row value {position} is not supported if it calls a nondeterministic function such as random(); \
             compute it in a separate statement"
        )),
    }
}

/// Builds a comparison with a copy of `row`. It takes the expression out of `other`.
fn compare(row: &Expr, operator: Operator, other: &mut Expr) -> Expr {
    let other = bracketed(std::mem::take(other));
    Expr::Binary(Box::new(row.clone()), operator, other)
}

/// Returns the values of a query that consists of nothing else.
fn only_row(query: &Select) -> Option<Vec<&Expr>> {
    let has_clauses = query.with.is_some() || query.limit.is_some() || !query.order_by.is_empty();
    if has_clauses || !query.body.compounds.is_empty() {
        return None;
    }
    match &query.body.select {
        OneSelect::Values(rows) if rows.len() == 1 => {
            Some(rows.iter().flatten().map(|value| &**value).collect())
        }
        OneSelect::Select {
            columns,
            from: None,
            where_clause: None,
            group_by: None,
            window_clause,
            ..
        } if window_clause.is_empty() => {
            let values = columns.iter().map(|column| match column {
                ResultColumn::Expr(value, _) => Some(&**value),
                ResultColumn::Star | ResultColumn::TableStar(_) => None,
            });
            values.collect()
        }
        _ => None,
    }
}
