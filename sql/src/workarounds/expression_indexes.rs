//! Expression indexes: workarounds for the places where the engine uses one although it must not.
//!
//! The engine uses an index for every expression that matches one of its keys, both to search and to read the value.
//! Where that would change the result, the rules of this module [disguise] the expression: they write it in an
//! equivalent form that does not match. The index remains available to the rest of the statement.

pub(crate) mod aggregate;
pub(crate) mod hash_join;
pub(crate) mod json;
pub(crate) mod seek;

use limbo_core::schema::{EXPR_INDEX_SENTINEL, Schema};
use turso_parser::ast::{
    Expr, Literal, Name, Operator, QualifiedName, Select, SelectTable, Stmt, UnaryOperator, Update,
};

use crate::ast::from_clause;
use crate::ast::properties::{MAIN, bracketed};
use crate::ast::row_values::{core, unwrapped};
use crate::ast::scope::Scope;
use crate::ast::visit::{self, Result, Visitor};

/// Whether a table in FROM has an expression index.
pub(crate) fn is_indexed(table: &SelectTable, schema: &Schema) -> bool {
    matches!(table, SelectTable::Table(name, ..) if keys_of(name.name.as_str(), schema).next().is_some())
}

/// Whether an UPDATE or DELETE reads a table that has an expression index, outside of its subqueries.
pub(crate) fn is_target_indexed(stmt: &mut Stmt, schema: &Schema) -> bool {
    let mut keys = Keys::default();
    keys.add_targets(stmt, schema);
    !keys.0.is_empty()
}

pub(crate) fn keys_of<'s>(table: &str, schema: &'s Schema) -> impl Iterator<Item = &'s Expr> {
    let indexes = schema.get_indices(MAIN, table);
    let columns = indexes.flat_map(|index| &index.columns);
    columns
        .filter(|column| column.pos_in_table == EXPR_INDEX_SENTINEL)
        .filter_map(|column| column.expr.as_deref())
}

/// The indexed expressions of all tables that a statement reads.
#[derive(Default)]
struct Keys(Vec<Expr>);

impl Keys {
    fn of(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<Self> {
        let mut keys = Self::default();
        keys.add_targets(stmt, scope.schema);
        visit::statement(stmt, scope, &mut keys)?;
        Ok(keys)
    }

    fn add_targets(&mut self, stmt: &mut Stmt, schema: &Schema) {
        if let Stmt::Update(Update { tbl_name, .. }) | Stmt::Delete { tbl_name, .. } = stmt {
            self.add(tbl_name, schema);
        }
        if let Stmt::Update(Update {
            from: Some(from), ..
        }) = stmt
        {
            from_clause::tables(from, &mut |table| self.add_table(table, schema));
        }
    }

    fn add_table(&mut self, table: &SelectTable, schema: &Schema) {
        if let SelectTable::Table(name, ..) = table {
            self.add(name, schema);
        }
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

impl Visitor for Keys {
    const NEEDS_NAMES: bool = false;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        for from in from_clause::froms(select) {
            from_clause::tables(from, &mut |table| self.add_table(table, outer.schema));
        }
        Ok(())
    }
}

/// Returns the table qualifier and the name of a column reference.
fn column(expr: &Expr) -> Option<(Option<&Name>, &Name)> {
    match expr {
        Expr::Id(name) | Expr::Name(name) => Some((None, name)),
        Expr::Qualified(table, name) | Expr::DoublyQualified(_, table, name) => {
            Some((Some(table), name))
        }
        _ => None,
    }
}

/// Whether two expressions are equal apart from their spelling. This holds wherever the engine finds a match.
pub(crate) fn is_same(one: &Expr, other: &Expr) -> bool {
    let (one, other) = (unwrapped(one), unwrapped(other));
    let is_named = |one: &Name, other: &Name| one.as_str().eq_ignore_ascii_case(other.as_str());
    if let (Some((table, name)), Some((other_table, other_name))) = (column(one), column(other)) {
        let tables = table.zip(other_table);
        return is_named(name, other_name) && tables.is_none_or(|(a, b)| is_named(a, b));
    }
    let is_same_node = match (one, other) {
        (Expr::Binary(a, operator, b), Expr::Binary(c, other, d)) => {
            return operator == other
                && (is_same(b, d) && is_same(a, c)
                    || operator.is_commutative() && is_same(b, c) && is_same(a, d));
        }
        (Expr::Literal(one), Expr::Literal(other)) => return is_same_literal(one, other),
        (Expr::FunctionCall { name: a, .. }, Expr::FunctionCall { name: b, .. })
        | (Expr::Collate(_, a), Expr::Collate(_, b)) => is_named(a, b),
        (Expr::Unary(a, _), Expr::Unary(b, _)) => a == b,
        (Expr::Cast { type_name: a, .. }, Expr::Cast { type_name: b, .. }) => {
            let types = a.as_ref().zip(b.as_ref());
            types.is_none_or(|(a, b)| a.name.eq_ignore_ascii_case(&b.name))
        }
        (Expr::Between { not: a, .. }, Expr::Between { not: b, .. })
        | (Expr::InList { not: a, .. }, Expr::InList { not: b, .. }) => a == b,
        (Expr::Like { not: a, op: c, .. }, Expr::Like { not: b, op: d, .. }) => a == b && c == d,
        (Expr::Case { .. }, Expr::Case { .. })
        | (Expr::IsNull(_), Expr::IsNull(_))
        | (Expr::NotNull(_), Expr::NotNull(_))
        | (Expr::Parenthesized(_), Expr::Parenthesized(_)) => true,
        _ => return one == other,
    };
    is_same_node && {
        let (one, other) = (operands(one), operands(other));
        one.len() == other.len() && one.into_iter().zip(other).all(|(a, b)| is_same(a, b))
    }
}

fn is_same_literal(one: &Literal, other: &Literal) -> bool {
    match (one, other) {
        (Literal::Numeric(a), Literal::Numeric(b)) => {
            let value = |text: &str| Some((text.parse::<f64>().ok()?, text.parse::<i128>().ok()));
            a == b || value(a).is_some_and(|a| Some(a) == value(b))
        }
        (Literal::Blob(a), Literal::Blob(b)) => a.eq_ignore_ascii_case(b),
        _ => one == other,
    }
}

/// Returns the operands of an expression that can be part of an index key.
fn operands(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::Between {
            lhs, start, end, ..
        } => vec![lhs, start, end],
        Expr::Binary(left, _, right) => vec![left, right],
        Expr::Case {
            base,
            when_then_pairs,
            else_expr,
        } => {
            let pairs = when_then_pairs.iter().flat_map(|(when, then)| [when, then]);
            let all = base.iter().chain(pairs).chain(else_expr);
            all.map(AsRef::as_ref).collect()
        }
        Expr::Cast { expr: one, .. }
        | Expr::Collate(one, _)
        | Expr::IsNull(one)
        | Expr::NotNull(one)
        | Expr::Unary(_, one) => vec![one],
        Expr::FunctionCall { args: list, .. } | Expr::Parenthesized(list) => {
            list.iter().map(AsRef::as_ref).collect()
        }
        Expr::InList { lhs, rhs, .. } => {
            std::iter::once(lhs).chain(rhs).map(AsRef::as_ref).collect()
        }
        Expr::Like {
            lhs, rhs, escape, ..
        } => {
            let all = [lhs, rhs].into_iter().chain(escape);
            all.map(AsRef::as_ref).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the comparison that is true where the given one is false.
pub(crate) fn negated(operator: Operator) -> Option<Operator> {
    Some(match operator {
        Operator::Equals => Operator::NotEquals,
        Operator::NotEquals => Operator::Equals,
        Operator::Less => Operator::GreaterEquals,
        Operator::GreaterEquals => Operator::Less,
        Operator::Greater => Operator::LessEquals,
        Operator::LessEquals => Operator::Greater,
        Operator::Is => Operator::IsNot,
        Operator::IsNot => Operator::Is,
        _ => return None,
    })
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
    let operand = std::mem::replace(expr, Expr::Literal(Literal::Null));
    *expr = Expr::Unary(operator, bracketed(operand));
    if operator == UnaryOperator::Not {
        *expr = *bracketed(std::mem::replace(expr, Expr::Literal(Literal::Null)));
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
