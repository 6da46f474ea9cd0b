//! Affinities in a comparison with a row subquery that cannot be split into its columns.
//!
//! ```sql
//! (a + 0, b) = (SELECT p, q FROM u ORDER BY random())                              -- p TEXT
//! (coalesce(CAST(NULL AS TEXT), a + 0), b) = (SELECT p, q FROM u ORDER BY random())
//! ```
//!
//! The engine uses only the affinities of the list, so each of its values [gets](with_affinity) that of the comparison.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions::Collation;
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::row_values::{unwrapped, values};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::scope::affinity::{compares_like, with_affinity};
use ferrolite_sql_syntax::ast::scope::collation::like_column;
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use turso_parser::ast::Expr;

/// Corrects a comparison of a row subquery with another row.
pub(super) fn correct(query: &Expr, other: &mut Expr, scope: &Scope<'_>) -> Result {
    let pairs = affinities(other, scope).into_iter();
    let pairs = pairs.zip(affinities(query, scope));
    let mut pairs = pairs.map(|(own, theirs)| own.zip(theirs));
    if values(other).is_none() {
        return match pairs.any(|it| it.is_some_and(|(one, other)| converts(one, other))) {
            true => refuse(
                "two row subqueries that call a nondeterministic function such as random() cannot be compared if \
                 their columns have different types: move one of them into FROM, and list its columns",
            ),
            false => Ok(()),
        };
    }
    *other = unwrapped(other).clone();
    let Expr::Parenthesized(list) = other else {
        return Ok(());
    };
    for (value, pair) in list.iter_mut().zip(pairs) {
        let changed = pair.map(|(own, theirs)| (own, common(own, theirs)));
        if let Some((_, wanted)) = changed.filter(|(own, wanted)| !compares_like(*own, *wanted)) {
            let collation = scope.collation(value);
            let collation = collation.filter(|it| *it != Collation::Binary || is_column(value));
            let plain = std::mem::take(&mut **value);
            **value = match collation {
                Some(collation) => like_column(plain, wanted, collation),
                None => with_affinity(plain, wanted),
            };
        }
    }
    Ok(())
}

/// Returns the affinities of a list or a subquery. An entry is `None` if a name cannot be resolved.
fn affinities(row: &Expr, scope: &Scope<'_>) -> Vec<Option<Affinity>> {
    if let Expr::Subquery(query) = unwrapped(row) {
        let outputs = scope.outputs(query);
        return outputs.iter().map(|it| Some(it.value?.affinity)).collect();
    }
    let list = values(row).unwrap_or_default();
    list.iter().map(|it| scope.affinity(it)).collect()
}

/// Returns the affinity that a comparison applies to both operands.
fn common(one: Affinity, other: Affinity) -> Affinity {
    match (one, other) {
        _ if one.is_numeric() || other == Affinity::None => one,
        _ if other.is_numeric() || one == Affinity::None => other,
        _ if one == other => one,
        _ => Affinity::Blob,
    }
}

/// Whether a comparison may convert one of its operands.
fn converts(one: Affinity, other: Affinity) -> bool {
    !compares_like(one, other) && common(one, other) != Affinity::Blob
}
