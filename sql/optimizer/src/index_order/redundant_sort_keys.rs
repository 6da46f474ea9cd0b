//! Redundant sort keys: a query with LIMIT loses the terms of ORDER BY and GROUP BY that cannot distinguish two rows.
//!
//! ```sql
//! SELECT name FROM book WHERE shelf = 7 ORDER BY shelf, code, price LIMIT 5    -- code is UNIQUE and NOT NULL
//! SELECT name FROM book WHERE shelf = 7 ORDER BY code LIMIT 5
//! ```
//!
//! These are the columns that WHERE makes constant, and in ORDER BY the columns of a table that follow one of its unique
//! keys. An index can then provide the order without containing them.

use ferrolite_sql_syntax::ast::clauses;
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::row_values::core;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Result, Visitor};
use turso_parser::ast::{Expr, Operator, Select};

use crate::access_paths::query::{self, Key, Operand, Query, Test};
use crate::conditions::conjuncts;

#[derive(Default)]
pub(crate) struct RedundantSortKeys {
    /// The number of removed terms.
    pub(crate) done: usize,
}

impl Visitor for RedundantSortKeys {
    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        if query::has_limit(select)
            && may_apply(select)
            && let Some((sorted, grouped)) =
                query::analyse(select, outer, |it| it.is_limited.then(|| needed(it)))
        {
            self.done += retain(&mut select.order_by, &sorted);
            if let Some(group_by) = clauses::group_by_mut(&mut select.body.select)
                && grouped.contains(&true)
            {
                self.done += retain(&mut group_by.exprs, &grouped);
            }
        }
        Ok(())
    }
}

/// Whether a query has several keys, or a single one that WHERE compares for equality.
fn may_apply(select: &Select) -> bool {
    let one = &select.body.select;
    match (select.order_by.as_slice(), clauses::condition(one)) {
        ([_, _, ..], _) => true,
        (_, Some(_)) if clauses::group_by(one).is_some_and(|it| it.exprs.len() > 1) => true,
        ([only], Some(condition)) => {
            conjuncts(condition).into_iter().any(|part| {
                matches!(part, Expr::Binary(left, Operator::Equals | Operator::Is, _) if is_same(left, core(&only.expr)))
            })
        }
        _ => false,
    }
}

/// Returns for each term of ORDER BY, and for each of GROUP BY, whether it is needed.
fn needed(query: &Query<'_>) -> (Vec<bool>, Vec<bool>) {
    let groups = query
        .group_terms()
        .map(|key| key.is_none_or(|it| !is_constant(query, &it)));
    let groups: Vec<bool> = groups.collect();
    let mut earlier = Vec::new();
    let sorted = query.sort_terms().map(|key| {
        let Some(key) = key.filter(|it| !matches!(it.operand, Operand::Expr(_))) else {
            return true;
        };
        let is_determined = groups.is_empty() && query.is_unique(key.table, &earlier);
        earlier.push(key);
        !is_determined && !is_constant(query, &key)
    });
    let sorted = sorted.collect();
    (sorted, groups)
}

/// Whether a key is a column of a stored table, and all rows of the result tie in it.
fn is_constant(query: &Query<'_>, key: &Key<'_>) -> bool {
    let table = query
        .tables
        .get(key.table)
        .filter(|it| it.table.is_some() && !it.is_left);
    let mut terms = table.into_iter().flat_map(|it| &it.terms);
    !matches!(key.operand, Operand::Expr(_))
        && terms.any(|term| {
            let is_equal = term.is_given() && term.collation == key.collation;
            term.operand == key.operand && (is_equal || term.test == Test::Null)
        })
}

/// Returns the number of removed terms.
fn retain<T>(terms: &mut Vec<T>, needed: &[bool]) -> usize {
    let (written, mut needed) = (terms.len(), needed.iter());
    terms.retain(|_| needed.next() != Some(&false));
    written - terms.len()
}
