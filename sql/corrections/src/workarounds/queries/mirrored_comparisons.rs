//! `a = b` and `b = a` are different conditions if their operands have different collations.
//!
//! ```sql
//! SELECT * FROM x JOIN y ON x.a = y.a OR y.a = x.a
//! SELECT * FROM x JOIN y ON x.a BETWEEN y.a AND y.a OR y.a = x.a
//! ```
//!
//! The left operand determines the collation. The engine takes the two for one expression: it drops a branch of OR, and
//! reuses a group, a sort key or a partial index. One of two mirror images in a statement, and a comparison that mirrors
//! an index of its table, becomes a BETWEEN, which has the same affinity and collation. Rows are compared value by value.

use std::collections::HashSet;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::equivalence;
use ferrolite_sql_syntax::ast::properties::bracketed;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::{Scope, collation};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{Expr, Operator, Stmt, UnaryOperator};

/// Whether an expression is a comparison whose collation may depend on the order of its operands.
pub(crate) fn may_apply(expr: &Expr) -> bool {
    matches!(expr, Expr::Binary(left, Operator::Equals | Operator::NotEquals, right) if may_collate(left) && may_collate(right))
}

fn may_collate(operand: &Expr) -> bool {
    !matches!(
        operand,
        Expr::Literal(_) | Expr::Variable(_) | Expr::Subquery(_)
    )
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    // For most joins the names alone show that there is no mirror image.
    let mut names = ComparedNames::default();
    visit::statement(stmt, scope, &mut names)?;
    match names.needs_resolution {
        true => respell(stmt, scope),
        false => Ok(()),
    }
}

/// Returns the column from which an operand takes its collation if it has no COLLATE.
fn column(operand: &Expr) -> &Expr {
    match unwrapped(operand) {
        Expr::Cast { expr: inner, .. } | Expr::Unary(UnaryOperator::Positive, inner) => {
            column(inner)
        }
        other => other,
    }
}

/// Returns the name of an operand's column in lowercase. It is empty for any other expression.
fn name(operand: &Expr) -> String {
    let found = equivalence::column(column(operand));
    found.map_or_else(String::new, |(_, name)| name.as_str().to_ascii_lowercase())
}

#[derive(Default)]
struct ComparedNames {
    pairs: HashSet<(String, String)>,
    needs_resolution: bool,
}

impl Visitor for ComparedNames {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if may_apply(expr)
            && let Expr::Binary(left, _, right) = expr
        {
            // Any other operands may be aliases, or the columns of one index.
            let joins_tables = matches!((column(left), column(right)),
                (Expr::Qualified(one, _), Expr::Qualified(other, _)) if !one.as_str().eq_ignore_ascii_case(other.as_str()));
            self.needs_resolution |=
                !joins_tables || self.pairs.contains(&(name(right), name(left)));
            self.pairs.insert((name(left), name(right)));
        }
        Ok(Descend::Yes)
    }
}

/// Whether a partial index on the table of `left` has the condition `right = left`.
fn mirrors_index(left: &Expr, right: &Expr, scope: &Scope<'_>) -> Result<bool> {
    let Some(table) = scope.column(column(left)).and_then(|it| it.source.table()) else {
        return Ok(false);
    };
    let mut names = ComparedNames::default();
    let indexes = scope.schema.get_indices(MAIN, table.get_name());
    for condition in indexes.filter_map(|index| index.where_clause.as_deref()) {
        visit::expr(&mut condition.clone(), scope, &mut names)?;
    }
    Ok(names.pairs.contains(&(name(right), name(left))))
}

/// The origin of an operand's collation.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Operand {
    /// A COLLATE clause, which outranks a column.
    Explicit(String),
    /// The name of a column, and its collation if that is one of SQLite's.
    Column(String, Option<&'static str>),
    Row(Vec<Operand>),
    /// An expression that has no collation.
    Other,
}

impl Operand {
    fn of(operand: &Expr, scope: &Scope<'_>) -> Self {
        if let Expr::Parenthesized(values) = unwrapped(operand) {
            return Self::Row(values.iter().map(|it| Self::of(it, scope)).collect());
        }
        if let Some(collation) = collation::explicit(operand) {
            return Self::Explicit(collation.as_str().to_ascii_lowercase());
        }
        let name = name(operand);
        if matches!(column(operand), Expr::Id(_))
            && scope.column(column(operand)).is_none()
            && let Some((outer, aliased)) = scope.aliased(&name)
            && (collation::explicit(aliased).is_some() || outer.column(column(aliased)).is_some())
        {
            return Self::of(aliased, outer);
        }
        match name.is_empty() {
            true => Self::Other,
            false => Self::Column(name, scope.collation(operand).map(|it| it.name())),
        }
    }

    /// Whether the collation of a comparison may depend on the order of these operands.
    fn competes(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Explicit(one), Self::Explicit(other)) => one != other,
            (Self::Column(_, one), Self::Column(_, other)) => one != other || one.is_none(),
            (Self::Row(one), Self::Row(other)) => {
                one.len() == other.len()
                    && one
                        .iter()
                        .zip(other)
                        .any(|(one, other)| one.competes(other))
            }
            _ => false,
        }
    }
}

fn respell(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    // The operands of the comparisons that remain.
    let mut kept = HashSet::new();
    visit::exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        if may_apply(expr)
            && let Expr::Binary(left, operator, right) = expr
            && let (first, second) = (Operand::of(left, scope), Operand::of(right, scope))
            && first.competes(&second)
        {
            if kept.contains(&(second.clone(), first.clone())) || mirrors_index(left, right, scope)?
            {
                *expr = respelled(left, *operator, right);
            } else {
                kept.insert((first, second));
            }
        }
        Ok(Descend::Yes)
    })
}

/// Returns a comparison in a form that the engine does not take for its mirror image.
fn respelled(left: &Expr, operator: Operator, right: &Expr) -> Expr {
    let not = operator == Operator::NotEquals;
    let (Expr::Parenthesized(lefts), Expr::Parenthesized(rights)) =
        (unwrapped(left), unwrapped(right))
    else {
        return Expr::Between {
            lhs: bracketed(left.clone()),
            not,
            start: bracketed(right.clone()),
            end: bracketed(right.clone()),
        };
    };
    let connective = if not { Operator::Or } else { Operator::And };
    let pairs = lefts.iter().zip(rights);
    let pairs = pairs.map(|(left, right)| build::binary(*left.clone(), operator, *right.clone()));
    let all = pairs.reduce(|all, next| Expr::Binary(Box::new(all), connective, Box::new(next)));
    *bracketed(all.unwrap_or_default())
}
