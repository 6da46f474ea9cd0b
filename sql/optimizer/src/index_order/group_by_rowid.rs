//! GROUP BY a rowid: the groups are formed in the order of an index, so that LIMIT ends the query early.
//!
//! ```sql
//! SELECT b.name, count(*) FROM book AS b JOIN loan ON book = b.id GROUP BY b.id, b.name ORDER BY b.added DESC LIMIT 5
//! SELECT b.name, count(*) FROM book AS b JOIN loan ON book = b.id GROUP BY b.added, b.id
//!     ORDER BY b.added DESC, b.id DESC LIMIT 5
//! ```
//!
//! The engine returns groups as it reads them only if one index provides all terms of GROUP BY, and these include the
//! terms of ORDER BY. A rowid determines the other columns of its table, and those of the tables that are joined by
//! their rowids. Such columns can therefore be added to GROUP BY, or removed from it, without changing the groups.
//! If the rowid is the first term, they are removed even without LIMIT, which saves a sort of all rows.

use ferrolite_sql_syntax::ast::clauses;
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{Expr, Select, SortOrder};

use crate::access_paths::plan::ends_early;
use crate::access_paths::query::{self, Key, Operand, Query, Set, Test};

/// The new terms of GROUP BY, of which the last is the rowid.
struct Groups {
    terms: Vec<Expr>,
    /// The direction in which the rowid must be added to ORDER BY.
    added: Option<SortOrder>,
}

pub(crate) fn rewrite(select: &mut Select, outer: &Scope<'_>) -> Result {
    let count = clauses::group_by(&select.body.select).map_or(0, |it| it.exprs.len());
    if count > 0
        && query::has_limit(select)
        && let Some(Groups { terms, added }) = query::analyse(select, outer, groups)
        && let Some(group_by) = clauses::group_by_mut(&mut select.body.select)
    {
        select.order_by.truncate(terms.len());
        let rowid = terms.last().zip(added);
        select
            .order_by
            .extend(rowid.map(|(rowid, order)| build::sorted(rowid.clone(), Some(order))));
        group_by.exprs = terms.into_iter().map(Box::new).collect();
    } else if count > 1
        && query::analyse(select, outer, is_grouped_by_first) == Some(true)
        && let Some(group_by) = clauses::group_by_mut(&mut select.body.select)
    {
        group_by.exprs.truncate(1);
    }
    Ok(())
}

/// Whether the first term of GROUP BY is a rowid that determines the others, and ORDER BY does not reorder those.
fn is_grouped_by_first(query: &Query<'_>) -> Option<bool> {
    let terms: Vec<_> = query.group_terms().collect::<Option<_>>()?;
    let first = terms.first().filter(|it| it.operand == Operand::Rowid)?;
    let determined = determined(query, first.table);
    // The groups may be formed in the order of ORDER BY, which then decides among rows that it considers equal.
    let is_sorted_later = query
        .sort_terms()
        .any(|key| key.is_none_or(|key| !terms.iter().any(|it| it.is(&key))));
    let is_determined = |key: &Key<'_>| is_among(key, determined);
    Some(terms.iter().all(is_determined) && (is_sorted_later || query.clauses.order_by.is_empty()))
}

/// Whether a key is a column of one of the tables.
fn is_among(key: &Key<'_>, tables: Set) -> bool {
    tables & 1 << key.table != 0 && !matches!(key.operand, Operand::Expr(_))
}

fn groups(query: &Query<'_>) -> Option<Groups> {
    let grouped: Vec<_> = query
        .group_terms()
        .collect::<Option<_>>()
        .filter(|_| query.is_limited)?;
    let mut keys: Vec<_> = query.sort_terms().collect::<Option<_>>()?;
    let sorted = keys.len();
    let is_repeated = |(nth, key): (usize, &Key<'_>)| keys.iter().take(nth).any(|it| it.is(key));
    if keys.iter().enumerate().any(is_repeated) {
        return None;
    }
    // Without ORDER BY, the groups keep their order.
    keys.extend(grouped.first().filter(|_| sorted == 0));
    let table = keys.first()?.table;
    let is_rowid = |key: &Key<'_>| key.table == table && key.operand == Operand::Rowid;
    let rowid = *grouped.iter().find(|key| is_rowid(key))?;
    let determined = determined(query, table);
    if !keys
        .iter()
        .chain(&grouped)
        .all(|key| is_among(key, determined))
    {
        return None;
    }
    let position = keys.iter().position(is_rowid);
    let directions = match position {
        Some(at) => {
            keys.truncate(at + 1);
            vec![None]
        }
        None if sorted == 0 => return None,
        None => vec![Some(SortOrder::Asc), Some(SortOrder::Desc)],
    };
    if position.is_some() && keys.len() == grouped.len() && query.stops_early {
        return None;
    }
    directions.into_iter().find_map(|added| {
        let rowid = added.map(|order| Key {
            descends: order == SortOrder::Desc,
            ..rowid
        });
        let keys: Vec<_> = keys.iter().copied().chain(rowid).collect();
        ends_early(query, &keys).then_some(())?;
        let terms = keys.iter().map(|key| key.expr.clone()).collect();
        Some(Groups { terms, added })
    })
}

/// Returns the tables of which a row of `first` is joined with at most one row, and always with the same.
fn determined(query: &Query<'_>, first: usize) -> Set {
    let mut found: Set = 1 << first;
    loop {
        let mut tables = query.tables.iter().enumerate();
        let next = tables.find(|(at, table)| {
            // With further conditions in its ON, the row may be missing in a part of the group.
            let is_certain = !table.is_left
                || query
                    .conjuncts
                    .iter()
                    .filter(|it| it.on == Some(*at))
                    .count()
                    == 1;
            let mut terms = table.terms.iter();
            found & 1 << at == 0
                && is_certain
                && table.table.is_some()
                && terms.any(|term| {
                    (term.operand, term.test) == (Operand::Rowid, Test::Equal)
                        && term.value().is_some_and(is_column)
                        && term.needs & !found == 0
                })
        });
        match next {
            Some((at, _)) => found |= 1 << at,
            None => return found,
        }
    }
}
