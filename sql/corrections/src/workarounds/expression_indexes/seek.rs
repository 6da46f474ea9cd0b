//! Comparisons with an indexed expression: the index is searched only if that finds the same rows as a scan.
//!
//! ```sql
//! CREATE INDEX i ON b(coalesce(c, 0));
//! SELECT * FROM a LEFT JOIN b ON b.id = a.id WHERE coalesce(c, 0) = 0
//! SELECT * FROM a LEFT JOIN b ON b.id = a.id WHERE coalesce(+c, 0) = 0
//! ```
//!
//! The engine searches the index in three cases where SQLite does not:
//!
//! - WHERE filters the right side of a LEFT JOIN, and the expression need not be NULL for a row of NULLs. A row that the
//!   search skips then counts as missing, and the row of NULLs that replaces it passes the filter.
//! - The affinity of the other operand converts the value, as in `doc ->> 'id' = u.id`. The index holds unconverted values.
//! - The key is `a = b` and the statement has `b = a`, which compares by the collation of the other column.

use std::collections::HashSet;

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_syntax::ast::equivalence::{column, operands};
use ferrolite_sql_syntax::ast::equivalence::{is_same, negated};
use ferrolite_sql_syntax::ast::from_clause::{self, update_from};
use ferrolite_sql_syntax::ast::row_values::{core, unwrapped};
use ferrolite_sql_syntax::ast::scope::{Origin, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::ast::{clauses, properties};
use turso_parser::ast::{
    Expr, FromClause, JoinConstraint, Operator, ResultColumn, Select, SelectTable, Stmt,
};

use super::{Keys, disguise};

/// Functions that never return a number.
const TEXT_FUNCTIONS: &str = "char concat concat_ws date datetime format hex json json_type lower ltrim printf quote rtrim \
                              soundex strftime substr substring time trim typeof upper";
/// Functions that never return a string.
const NUMBER_FUNCTIONS: &str = "abs ceil ceiling floor instr json_array_length julianday length octet_length round sign trunc \
                                unicode unixepoch";
/// Functions that return NULL if an argument is NULL.
const STRICT_FUNCTIONS: &str = "abs date datetime instr json json_extract julianday length lower ltrim replace round rtrim \
                                strftime substr substring time trim unixepoch upper";

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let mut comparisons = Comparisons {
        keys: Keys::of(stmt, scope)?,
        nullable: HashSet::new(),
        in_on: HashSet::new(),
        computed: Vec::new(),
    };
    if let Some(from) = update_from(stmt) {
        comparisons.add_joins(from);
    }
    visit::statement(stmt, scope, &mut comparisons)
}

struct Comparisons {
    keys: Keys,
    /// The lowercase names of the tables that an outer join can replace with NULLs, in any query seen so far.
    nullable: HashSet<String>,
    /// The addresses of the conditions in ON. They decide what a match is, so they may use the index.
    in_on: HashSet<*const Expr>,
    /// The result columns that have an affinity although they are not table columns, in any query seen so far.
    computed: Vec<(String, Affinity)>,
}

impl Visitor for Comparisons {
    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        from_clause::froms(select).for_each(|from| self.add_joins(from));
        Ok(())
    }

    fn select_done(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        for (expr, alias) in results(select) {
            if let (Some(affinity), Some(alias)) = (cast_affinity(core(expr)), alias) {
                self.computed.push((alias.to_owned(), affinity));
            }
        }
        Ok(())
    }

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if self.is_swapped_key(expr) {
            disguise(expr);
            return Ok(Descend::No);
        }
        let is_filter = !self.in_on.contains(&std::ptr::from_ref(expr));
        let compare = |one: &mut Expr, other: &mut Expr| {
            self.guard(one, other, is_filter, scope);
            self.guard(other, one, is_filter, scope);
        };
        match expr {
            Expr::Binary(left, operator, right) if negated(*operator).is_some() => {
                compare(left, right);
            }
            Expr::Between {
                lhs, start, end, ..
            } => {
                compare(lhs, start);
                compare(lhs, end);
            }
            _ => {}
        }
        Ok(Descend::Yes)
    }
}

impl Comparisons {
    fn add_joins(&mut self, from: &mut FromClause) {
        let has_right = properties::has_right(from);
        for (table, operator) in properties::tables(from) {
            let mut add = |table: &mut SelectTable| {
                let name = properties::called(table).map(|name| name.as_str().to_ascii_lowercase());
                self.nullable.extend(name);
            };
            let is_nullable = has_right || properties::is_left(operator);
            match table {
                SelectTable::Sub(group, _) => {
                    if is_nullable {
                        from_clause::tables(group, &mut add);
                    }
                    self.add_joins(group);
                }
                table if is_nullable => add(table),
                _ => {}
            }
        }
        for join in &from.joins {
            if let Some(JoinConstraint::On(condition)) = &join.constraint {
                let mut rest = vec![&**condition];
                while let Some(part) = rest.pop() {
                    self.in_on.insert(part);
                    rest.extend(operands(part));
                }
            }
        }
    }

    /// Disguises one operand of a comparison if its index must not be searched.
    fn guard(&self, operand: &mut Expr, other: &Expr, is_filter: bool, scope: &Scope<'_>) {
        let aliased = aliased(operand, scope);
        let key = core(aliased.unwrap_or(operand));
        if !self.keys.has(key) {
            return;
        }
        let is_unsafe = is_filter && !is_strict(key) && self.is_nullable(key, scope)
            || self
                .affinity(other, scope)
                .is_some_and(|affinity| converts(affinity, key));
        if is_unsafe {
            if let Some(aliased) = aliased {
                *operand = *properties::bracketed(aliased.clone());
            }
            disguise(operand);
        }
    }

    fn is_nullable(&self, expr: &Expr, scope: &Scope<'_>) -> bool {
        if column(expr).is_none() {
            let mut operands = operands(expr).into_iter();
            return operands.any(|operand| self.is_nullable(operand, scope));
        }
        match scope.column(expr) {
            Some(found) => (self.nullable).contains(&found.source.name.to_ascii_lowercase()),
            None => !self.nullable.is_empty(),
        }
    }

    fn affinity(&self, expr: &Expr, scope: &Scope<'_>) -> Option<Affinity> {
        let expr = core(aliased(expr, scope).unwrap_or(expr));
        if let Expr::Subquery(query) = expr {
            let origin = scope.outputs(query).first()?.origin.clone();
            let cast = || cast_affinity(core(results(query).next()?.0));
            return origin.and_then(|it| column_affinity(&it)).or_else(cast);
        }
        let Some(found) = scope.column(expr) else {
            return cast_affinity(expr);
        };
        // In the row of a trigger, only the rowid has an affinity.
        if found.source.is_new_or_old() && !found.is_rowid() {
            return None;
        }
        found.origin().map_or_else(
            || {
                let mut computed = self.computed.iter().rev();
                let named = computed.find(|(name, _)| name.eq_ignore_ascii_case(found.name()));
                named.map(|(_, affinity)| *affinity)
            },
            |origin| column_affinity(&origin),
        )
    }

    /// Whether the expression is a key that compares two columns, with the columns exchanged.
    fn is_swapped_key(&self, expr: &Expr) -> bool {
        let Expr::Binary(left, Operator::Equals | Operator::NotEquals, right) = expr else {
            return false;
        };
        let is_swapped = |key: &Expr| {
            matches!(key, Expr::Binary(first, ..) if !is_same(first, left)) && is_same(key, expr)
        };
        column(left).is_some() && column(right).is_some() && self.keys.0.iter().any(is_swapped)
    }
}

/// Returns the expression that an operand stands for, if the operand is a result alias.
fn aliased<'s>(operand: &Expr, scope: &'s Scope<'_>) -> Option<&'s Expr> {
    let (None, name) = column(unwrapped(operand))? else {
        return None;
    };
    let (_, expr) = scope.aliased(name.as_str())?;
    scope.lacks(name.as_str()).then_some(expr)
}

/// Returns the result expressions of a query's first arm, with their names.
fn results(select: &Select) -> impl Iterator<Item = (&Expr, Option<&str>)> {
    let columns = clauses::columns(&select.body.select);
    columns.iter().filter_map(|column| match column {
        ResultColumn::Expr(expr, alias) => {
            Some((&**expr, alias.as_ref().map(|it| it.name().as_str())))
        }
        ResultColumn::Star | ResultColumn::TableStar(_) => None,
    })
}

fn cast_affinity(expr: &Expr) -> Option<Affinity> {
    match expr {
        Expr::Cast { type_name, .. } => Some(Affinity::of_written_type(&type_name.as_ref()?.name)),
        _ => None,
    }
}

fn column_affinity(origin: &Origin) -> Option<Affinity> {
    match origin.column {
        None => Some(Affinity::Integer),
        Some(column) => Some(origin.table.columns().get(column)?.affinity()),
    }
}

/// Whether a comparison with an operand of this affinity may convert the value of `key`.
fn converts(affinity: Affinity, key: &Expr) -> bool {
    match cast_affinity(key) {
        Some(own) => affinity.is_numeric() && own == Affinity::Text,
        None if affinity.is_numeric() => !is_only(Class::Number, key),
        None => affinity == Affinity::Text && !is_only(Class::Text, key),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    Number,
    Text,
}

/// Whether every value of an expression that an affinity could convert is of this class.
fn is_only(class: Class, expr: &Expr) -> bool {
    match core(expr) {
        Expr::Binary(_, Operator::Concat | Operator::ArrowRight, _) => class == Class::Text,
        Expr::Binary(_, Operator::ArrowRightShift, _) => false,
        Expr::Binary(..) => class == Class::Number,
        Expr::FunctionCall { name, .. } => match class {
            Class::Number => is_in(NUMBER_FUNCTIONS, name.as_str()),
            Class::Text => is_in(TEXT_FUNCTIONS, name.as_str()),
        },
        _ => false,
    }
}

/// Whether an expression is NULL if all of its columns are.
fn is_strict(expr: &Expr) -> bool {
    let passes_null = match expr {
        Expr::Binary(_, operator, _) => !matches!(
            operator,
            Operator::And | Operator::Or | Operator::Is | Operator::IsNot
        ),
        Expr::FunctionCall { name, args, .. } => {
            // `replace()` ignores its last argument if the pattern is empty.
            let mut leading = args.iter().take(2);
            return is_in(STRICT_FUNCTIONS, name.as_str()) && leading.any(|it| is_strict(it));
        }
        Expr::Cast { .. } | Expr::Collate(..) | Expr::Unary(..) => true,
        Expr::Parenthesized(list) => list.len() == 1,
        _ => return column(expr).is_some(),
    };
    passes_null && operands(expr).into_iter().any(is_strict)
}

fn is_in(names: &str, name: &str) -> bool {
    names.split(' ').any(|one| one.eq_ignore_ascii_case(name))
}
