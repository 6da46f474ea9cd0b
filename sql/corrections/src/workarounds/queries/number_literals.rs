//! Numeric literals: an extreme exponent is rounded correctly, and the smallest integer may be in parentheses.
//!
//! ```sql
//! SELECT 1e-300, -(9223372036854775808)
//! SELECT 0001000000000000000149e-318, -9223372036854775808
//! ```
//!
//! Indexes and generated columns keep the engine's reading, because existing index entries were computed with it. A new
//! one is rejected if it has a literal that the engine [misreads](exact_numbers).

use ferrolite_sql_schema::exact_numbers;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_text::literal::real_in_script;
use limbo_core::LimboError;
use turso_parser::ast::{
    AlterTable, AlterTableBody, ColumnConstraint, ColumnDefinition, CreateTableBody, Expr,
    InsertBody, Literal, Stmt, TableConstraint, UnaryOperator, UpsertIndex,
};

/// Whether the engine misreads an expression.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    misread(expr).is_some() || smallest_integer(expr).is_some()
}

fn misread(expr: &Expr) -> Option<f64> {
    match expr {
        Expr::Literal(Literal::Numeric(digits)) => exact_numbers::misread(digits),
        _ => None,
    }
}

/// Returns the literal in `-(9223372036854775808)`.
fn smallest_integer(expr: &Expr) -> Option<&Expr> {
    let Expr::Unary(UnaryOperator::Negative, operand) = expr else {
        return None;
    };
    let literal = matches!(**operand, Expr::Parenthesized(_)).then(|| unwrapped(operand))?;
    matches!(literal, Expr::Literal(Literal::Numeric(digits)) if digits.replace('_', "").parse() == Ok(i64::MIN.unsigned_abs()))
        .then_some(literal)
}

/// Rewrites a statement. `is_stored` is false for a client's definition, which is rewritten when it is loaded.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, is_stored: bool) -> Result {
    match stmt {
        Stmt::CreateIndex { .. } if is_stored => Ok(()),
        Stmt::CreateIndex { .. } => visit::statement(stmt, scope, &mut Reject),
        Stmt::CreateTable {
            body:
                CreateTableBody::ColumnsAndConstraints {
                    columns,
                    constraints,
                    ..
                },
            ..
        } => {
            for own in constraints.iter_mut().filter(|_| is_stored) {
                if let TableConstraint::Check { expr, .. } = &mut own.constraint {
                    visit::expr(expr, scope, &mut Respell)?;
                }
            }
            let mut columns = columns.iter_mut();
            columns.try_for_each(|column| in_column(column, scope, is_stored))
        }
        Stmt::AlterTable(AlterTable {
            body: AlterTableBody::AddColumn(column),
            ..
        }) => in_column(column, scope, is_stored),
        _ => {
            // A conflict target must remain equal to its index.
            let mut targets = Vec::new();
            each_target(stmt, |target| targets.push(target.take()));
            let done = visit::statement(stmt, scope, &mut Respell);
            let mut targets = targets.into_iter();
            each_target(stmt, |target| *target = targets.next().flatten());
            done
        }
    }
}

fn each_target(stmt: &mut Stmt, mut act: impl FnMut(&mut Option<UpsertIndex>)) {
    if let Stmt::Insert {
        body: InsertBody::Select(_, upsert),
        ..
    } = stmt
    {
        let mut next = upsert.as_deref_mut();
        while let Some(upsert) = next {
            act(&mut upsert.index);
            next = upsert.next.as_deref_mut();
        }
    }
}

fn in_column(column: &mut ColumnDefinition, scope: &Scope<'_>, is_stored: bool) -> Result {
    for own in &mut column.constraints {
        match &mut own.constraint {
            ColumnConstraint::Check { expr, .. } | ColumnConstraint::Default(expr) if is_stored => {
                visit::expr(expr, scope, &mut Respell)?;
            }
            ColumnConstraint::Generated { expr, .. } if !is_stored => {
                visit::expr(expr, scope, &mut Reject)?;
            }
            _ => {}
        }
    }
    Ok(())
}

struct Respell;

impl Visitor for Respell {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Some(value) = misread(expr) {
            let digits = exact_numbers::spelling(value)
                .ok_or_else(|| inexact(expr, "", &real_in_script(value)))?;
            *expr = Expr::Literal(Literal::Numeric(digits));
        } else if let Some(literal) = smallest_integer(expr) {
            *expr = Expr::Unary(UnaryOperator::Negative, Box::new(literal.clone()));
        }
        Ok(Descend::Yes)
    }
}

struct Reject;

impl Visitor for Reject {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        let place = " in an index or generated column";
        match (misread(expr), smallest_integer(expr)) {
            (Some(value), _) => Err(inexact(expr, place, &real_in_script(value))),
            (_, Some(_)) => Err(inexact(expr, place, &i64::MIN.to_string())),
            _ => Ok(Descend::Yes),
        }
    }
}

fn inexact(number: &Expr, place: &str, exact: &str) -> LimboError {
    LimboError::ParseError(format!(
        "the number {number} cannot be read exactly{place}: write {exact}"
    ))
}
