//! Other spellings of MATCH are replaced with the operator.
//!
//! ```sql
//! SELECT * FROM f WHERE f = 'a' AND match('b', f) AND rank = 'bm25(2)'
//! SELECT * FROM f WHERE f MATCH 'a' AND f MATCH 'b' AND rank MATCH 'bm25(2)'
//! ```
//!
//! Such an `=` does not compare values, so the optimizer must not reason about it. For `rank`, only a conjunct of WHERE
//! or ON has this meaning.

use ferrolite_search::{Operator, Role, Support};
use ferrolite_sql_runtime::virtual_tables;
use ferrolite_sql_syntax::ast::scope::{ResolvedColumn, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor, refuse};
use ferrolite_sql_syntax::ast::{chains, properties};
use turso_parser::ast::{self, Expr, LikeOperator, Stmt};

use super::join;

pub(crate) struct MatchSpellings;

/// Returns the role of a column if only its virtual table can evaluate the operator on it.
fn role(column: &Expr, operator: Operator, scope: &Scope<'_>) -> Option<Role> {
    if matches!(column, Expr::Id(name) if scope.means_alias(name.as_str())) {
        return None;
    }
    let column = scope.column(column).filter(|it| it.depth == 0)?;
    if column.source.table().is_none() {
        return returns_handle(&column).then_some(Role::Handle);
    }
    let hosted = virtual_tables::of(column.source.table()?)?;
    let (target, role) = join::target(&column, &hosted)?;
    (hosted.table.support(target, operator) == Support::Required).then_some(role)
}

/// Returns whether a subquery's column is the column of a full-text table that has the table's name.
fn returns_handle(column: &ResolvedColumn<'_>) -> bool {
    let role = column.origin().and_then(|origin| {
        let name = origin.table.columns().get(origin.column?)?.name.as_ref()?;
        let hosted = virtual_tables::of(&origin.table)?;
        let found = hosted
            .table
            .columns()
            .iter()
            .find(|it| it.name.eq_ignore_ascii_case(name));
        found.map(|it| it.role)
    });
    role == Some(Role::Handle)
}

fn matching(column: &Expr, query: &Expr) -> Expr {
    let query = *properties::bracketed(query.clone());
    Expr::like(column.clone(), false, LikeOperator::Match, query, None)
}

fn replace_equality(expr: &mut Expr, wanted: Role, scope: &Scope<'_>) {
    let mut sides = properties::sides(expr)
        .into_iter()
        .flat_map(|(a, b)| [(a, b), (b, a)]);
    if let Some((column, query)) =
        sides.find(|it| role(it.0, Operator::Equal, scope) == Some(wanted))
    {
        let replacement = matching(column, query);
        drop(sides);
        *expr = replacement;
    }
}

impl Visitor for MatchSpellings {
    const ALIASES_IN_ON: bool = true;

    fn filter(&mut self, condition: &mut Expr, scope: &Scope<'_>) -> Result {
        let mut rest = vec![condition];
        while let Some(next) = rest.pop() {
            match next {
                Expr::Binary(left, ast::Operator::And, right) => rest.extend([&mut **left, right]),
                Expr::Parenthesized(inner) => rest.extend(inner.iter_mut().map(|it| &mut **it)),
                term => replace_equality(term, Role::Rank, scope),
            }
        }
        Ok(())
    }

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let is_handle = |it: &Expr| role(it, Operator::Equal, scope) == Some(Role::Handle);
        match expr {
            Expr::FunctionCall { name, args, .. }
                if name.as_str().eq_ignore_ascii_case("match") =>
            {
                if let [query, column] = args.as_slice()
                    && role(column, Operator::Match, scope).is_some()
                {
                    *expr = matching(column, query);
                }
            }
            Expr::InList {
                lhs,
                not: false,
                rhs,
            } if is_handle(lhs) => {
                let sides = rhs.iter().map(|query| matching(lhs, query)).collect();
                let choice = chains::chain(sides, ast::Operator::Or);
                *expr = *properties::bracketed(choice.unwrap_or_else(properties::nothing));
            }
            Expr::InSelect {
                lhs, not: false, ..
            } if is_handle(lhs) => {
                let message = "IN (SELECT …) is not supported for full-text queries; join the subquery and use MATCH";
                return refuse(message);
            }
            _ => replace_equality(expr, Role::Handle, scope),
        }
        Ok(Descend::Yes)
    }
}

/// Finds a MATCH on a column of a subquery, or any use of a handle column that a subquery returns.
pub(super) fn has_indirect_match(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<bool> {
    let mut found = false;
    visit::all_exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        let derived = |expr: &Expr| scope.column(expr).filter(|it| it.source.table().is_none());
        found |= match &*expr {
            Expr::Like { lhs, .. } if super::is_match(expr) => derived(lhs).is_some(),
            _ => derived(expr).is_some_and(|it| returns_handle(&it)),
        };
    })?;
    Ok(found)
}
