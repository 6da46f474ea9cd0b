//! Expression indexes: workarounds for the places where the engine uses one although it must not.
//!
//! The engine uses an index for every expression that matches one of its keys, both to search and to read the value.
//! Where that would change the result, the rules of this module [disguise] the expression: they write it in an
//! equivalent form that does not match. The index remains available to the rest of the statement.

pub(crate) mod aggregate;
pub(crate) mod json;
pub(crate) mod seek;

use ferrolite_sql_syntax::ast::equivalence::{is_same, negated};
use ferrolite_sql_syntax::ast::from_clause::{self, update_from};
use ferrolite_sql_syntax::ast::properties::bracketed;
use ferrolite_sql_syntax::ast::row_values::core;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::tables::keys_of;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result, Visitor};
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, Literal, QualifiedName, SelectTable, Stmt, UnaryOperator, Update};

/// The indexed expressions of all tables that a statement reads.
#[derive(Default)]
struct Keys(Vec<Expr>);

impl Keys {
    fn of(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<Self> {
        let (mut keys, schema) = (Self::default(), scope.schema);
        if let Stmt::Update(Update { tbl_name, .. }) | Stmt::Delete { tbl_name, .. } = stmt {
            keys.add(tbl_name, schema);
        }
        let mut add = |table: &mut SelectTable| {
            if let SelectTable::Table(name, ..) = table {
                keys.add(name, schema);
            }
        };
        if let Some(from) = update_from(stmt) {
            from_clause::tables(from, &mut add);
        }
        visit::selects(stmt, scope, Mode::SYNTAX, |select, _| {
            from_clause::each_table(select, &mut add);
            Ok(())
        })?;
        Ok(keys)
    }

    fn add(&mut self, table: &QualifiedName, schema: &Schema) {
        for key in keys_of(table.name.as_str(), schema).map(core) {
            if !self.0.contains(key) {
                self.0.push(key.clone());
            }
        }
    }

    /// Whether an expression may match a key. The table that its columns belong to is not checked, because a disguise is
    /// harmless where there is no index.
    fn has(&self, expr: &Expr) -> bool {
        self.0.iter().any(|key| is_same(key, expr))
    }
}

/// Changes an expression so that it keeps its value, affinity and collation, but no longer matches an index key.
///
/// One operand receives a unary `+`. That would remove the affinity from the operand of a comparison, so a comparison is
/// negated twice instead. The operand of a `+` would still match, so it moves into the engine's node for a merged column,
/// a `coalesce()` that keeps the collation.
fn disguise(expr: &mut Expr) {
    let operand = match expr {
        Expr::Collate(inner, _) => return disguise(inner),
        Expr::Parenthesized(list) => return list.iter_mut().for_each(|inner| disguise(inner)),
        Expr::Between { not, .. } | Expr::InList { not, .. } => {
            *not = !*not;
            return prefix(UnaryOperator::Not, expr);
        }
        Expr::Binary(left, operator, _) => match negated(*operator) {
            Some(opposite) => {
                *operator = opposite;
                return prefix(UnaryOperator::Not, expr);
            }
            None => Some(left),
        },
        Expr::Case {
            when_then_pairs, ..
        } => when_then_pairs.first_mut().map(|(_, then)| then),
        Expr::FunctionCall { args, .. } => args.first_mut(),
        Expr::Cast { expr: one, .. }
        | Expr::IsNull(one)
        | Expr::NotNull(one)
        | Expr::Like { lhs: one, .. } => Some(one),
        Expr::Unary(UnaryOperator::Positive, one) if !matches!(**one, Expr::Literal(_)) => {
            let null = Box::new(Expr::Literal(Literal::Null));
            **one = Expr::MergedColumn(vec![std::mem::take(one), null]);
            return;
        }
        // The sign of a number is part of its literal.
        Expr::Unary(_, one) => Some(one).filter(|one| !matches!(***one, Expr::Literal(_))),
        _ => None,
    };
    if let Some(operand) = operand {
        prefix(UnaryOperator::Positive, operand);
    }
}

fn prefix(operator: UnaryOperator, expr: &mut Expr) {
    let operand = std::mem::take(expr);
    *expr = Expr::Unary(operator, bracketed(operand));
    if operator == UnaryOperator::Not {
        *expr = *bracketed(std::mem::take(expr));
    }
}

/// Disguises the indexed expressions in `expr`, outside of its subqueries and of the parts that `is_exempt` accepts.
fn disguise_all(
    expr: &mut Expr,
    scope: &Scope<'_>,
    keys: &Keys,
    is_exempt: &dyn Fn(&Expr) -> bool,
) -> Result {
    let mut visitor = DisguiseAll {
        keys,
        is_exempt,
        is_revisit: false,
    };
    // The `+` that disguises one key may form another.
    if keys
        .0
        .iter()
        .any(|key| matches!(key, Expr::Unary(UnaryOperator::Positive, _)))
    {
        visit::expr(expr, scope, &mut visitor)?;
    }
    visit::expr(expr, scope, &mut visitor)
}

struct DisguiseAll<'a> {
    keys: &'a Keys,
    is_exempt: &'a dyn Fn(&Expr) -> bool,
    /// The next expression is visited only to reach its operands.
    is_revisit: bool,
}

impl Visitor for DisguiseAll<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<visit::Descend> {
        match expr {
            _ if std::mem::take(&mut self.is_revisit) => return Ok(visit::Descend::Yes),
            Expr::Parenthesized(_) => return Ok(visit::Descend::Yes),
            Expr::Subquery(_) | Expr::Exists(_) => {}
            Expr::InSelect { lhs, .. } => visit::expr(lhs, scope, self)?,
            _ if (self.is_exempt)(expr) => {}
            _ if self.keys.has(expr) => {
                self.is_revisit = true;
                visit::expr(expr, scope, self)?;
                disguise(expr);
            }
            _ => return Ok(visit::Descend::Yes),
        }
        Ok(visit::Descend::No)
    }
}
