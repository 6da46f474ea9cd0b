//! Keyset pagination that is written with OR: the bound that it implies for the first column is added.
//!
//! ```sql
//! … WHERE made < 7 OR (made = 7 AND id < 9)
//! … WHERE made <= 7 AND (0 OR made < 7 OR (made = 7 AND id < 9))
//! ```
//!
//! The engine would search an index for each disjunct, and sort all rows that follow the key. With the bound it reads
//! one range in order. One disjunct must be a plain inequality, so that range has no more rows than the searches.
//!
//! Anonymous parameters may have a different value in each disjunct. The bound is then their maximum or minimum, after
//! conversion to the column's affinity.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions as functions;
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::properties::nothing;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::edits::build::number;
use turso_parser::ast::{Expr, Operator, Stmt, UnaryOperator};

use super::{
    collate, compare, conjuncts, disjuncts, each_filter, filtering_or, is_copyable, is_value,
    own_column, replace_terms,
};

/// A disjunction with more terms is not a key.
const MAX_DISJUNCTS: usize = 16;

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    each_filter(stmt, scope, &mut |terms, scope| {
        let is_plain = |term: &&Expr| bounds(term).any(|it| it.operator != Operator::Equals);
        let inequalities: Vec<Expr> = terms.iter().filter(is_plain).cloned().collect();
        replace_terms(terms, scope, |term| bounded(term, &inequalities, scope))
    })
}

/// A comparison, read as a bound on one of its operands.
#[derive(Clone, Copy)]
struct Bound<'e> {
    key: &'e Expr,
    /// `=`, `>=` or `<=`, which the comparison implies with the key on the left.
    operator: Operator,
    value: &'e Expr,
    /// The key is written on the right, so the collation of the value takes precedence.
    is_swapped: bool,
}

/// Returns the readings of a comparison: with the key on the left, and with a column on the right.
fn bounds(condition: &Expr) -> impl Iterator<Item = Bound<'_>> {
    use Operator::{Equals, Greater, GreaterEquals, Less, LessEquals};
    let comparison = match unwrapped(condition) {
        Expr::Binary(left, Equals, right) => Some((left, right, Equals, Equals)),
        Expr::Binary(left, Less | LessEquals, right) => {
            Some((left, right, LessEquals, GreaterEquals))
        }
        Expr::Binary(left, Greater | GreaterEquals, right) => {
            Some((left, right, GreaterEquals, LessEquals))
        }
        _ => None,
    };
    let readings = comparison.into_iter();
    let readings = readings.flat_map(|(left, right, operator, mirrored)| {
        [
            (left, operator, right, false),
            (right, mirrored, left, true),
        ]
    });
    let readings = readings.map(|(key, operator, value, is_swapped)| Bound {
        key: unwrapped(key),
        operator,
        value: unwrapped(value),
        is_swapped,
    });
    readings.filter(|it| is_column(it.key) || !it.is_swapped && !is_value(it.key))
}

impl Bound<'_> {
    /// Whether `other` bounds the same key on the same side.
    fn is_like(&self, other: &Bound<'_>) -> bool {
        [self.operator, Operator::Equals].contains(&other.operator) && is_same(self.key, other.key)
    }

    /// Whether `other` is the same comparison, apart from its operator.
    fn has_operands_of(&self, other: &Bound<'_>) -> bool {
        self.key == other.key
            && self.value == other.value
            && (self.is_swapped == other.is_swapped || is_value(self.value))
    }
}

/// Returns the conjuncts that replace a disjunction. `inequalities` are those among the other conjuncts.
fn bounded(
    condition: &Expr,
    inequalities: &[Expr],
    scope: &Scope<'_>,
) -> Result<Option<Vec<Expr>>> {
    if !matches!(condition, Expr::Binary(_, Operator::Or, _)) {
        return Ok(None);
    }
    let terms = disjuncts(condition);
    if terms.len() > MAX_DISJUNCTS || terms.first() == Some(&&nothing()) {
        return Ok(None);
    }
    let plain = terms.iter().enumerate();
    let plain = plain.flat_map(|(at, term)| bounds(term).map(move |bound| (at, bound)));
    for (at, first) in plain.filter(|(_, it)| it.operator != Operator::Equals) {
        let mut written = inequalities.iter().flat_map(bounds);
        let is_bounded = written.any(|it| first.is_like(&it) && is_same_kind(&first, &it));
        let implied = implied(&first, &terms, scope)?;
        if is_bounded || implied.is_some() {
            // The plain inequality accepts most rows.
            let mut terms = terms.clone();
            let plain = terms.remove(at);
            let filter = filtering_or(std::iter::once(plain).chain(terms).cloned());
            return Ok(Some(implied.into_iter().chain(filter).collect()));
        }
    }
    Ok(None)
}

/// Whether two bounds are presumably the same value of a key.
fn is_same_kind(one: &Bound<'_>, other: &Bound<'_>) -> bool {
    one.value == other.value || matches!(one.value, Expr::Variable(_) | Expr::Subquery(_))
}

/// Returns the bound that all disjuncts imply for the key of `first`.
fn implied(first: &Bound<'_>, terms: &[&Expr], scope: &Scope<'_>) -> Result<Option<Expr>> {
    let all = terms.iter().map(|term| {
        let mut found = conjuncts(term).into_iter().flat_map(bounds);
        found.find(|it| first.is_like(it))
    });
    let Some(all) = all.collect::<Option<Vec<Bound<'_>>>>() else {
        return Ok(None);
    };
    for bound in &all {
        if !is_copyable(bound.key, scope.schema)? || !is_copyable(bound.value, scope.schema)? {
            return Ok(None);
        }
    }
    if !all.iter().all(|it| first.has_operands_of(it)) {
        let has_tiebreaker = terms.iter().any(|term| conjuncts(term).len() > 1);
        let value = extreme(first, &all, scope).filter(|_| has_tiebreaker);
        return Ok(value.map(|value| compare(first.key, first.operator, &value)));
    }
    Ok(Some(match (first.is_swapped, first.operator) {
        (false, operator) => compare(first.key, operator, first.value),
        (true, Operator::LessEquals) => compare(first.value, Operator::GreaterEquals, first.key),
        (true, _) => compare(first.value, Operator::LessEquals, first.key),
    }))
}

/// Builds the weakest of several bounds on a column, in the order in which the column is compared with them.
fn extreme(first: &Bound<'_>, all: &[Bound<'_>], scope: &Scope<'_>) -> Option<Expr> {
    let column = own_column(first.key, scope)?;
    let (_, declared) = column.source.table()?.get_column_by_name(column.name())?;
    let affinity = column.affinity()?;
    // A disjunct whose value is NULL is never true, so that value is replaced by one that bounds nothing else.
    let lowest = || Expr::Unary(UnaryOperator::Negative, Box::new(number("9e999")));
    let (function, neutral) = match first.operator {
        Operator::LessEquals => ("max", lowest()),
        _ => ("min", functions::pattern_bound::empty_blob()),
    };
    let values = all.iter().map(|bound| {
        let is_converted_alike = match bound.value {
            Expr::Subquery(_) => affinity.is_numeric() || scope.affinity(bound.value)? == affinity,
            value => is_value(value),
        };
        // An unqualified name may refer to another table than a qualified one.
        if !is_converted_alike || !std::ptr::eq(own_column(bound.key, scope)?.source, column.source)
        {
            return None;
        }
        let value = bound.value.clone();
        let value = match affinity {
            Affinity::Blob | Affinity::None => value,
            Affinity::Text => functions::expr(functions::affinity::TEXT, vec![value]),
            _ => functions::expr(functions::affinity::NUMBER, vec![value]),
        };
        let value = functions::expr("ifnull", vec![value, neutral.clone()]);
        Some(match declared.collation_opt() {
            Some(collation) => collate(value, &collation.name()),
            None => value,
        })
    });
    Some(functions::expr(function, values.collect::<Option<_>>()?))
}
