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

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Result, Visitor};
use turso_parser::ast::{Expr, OneSelect, Select, SortOrder, SortedColumn};

use super::join_order_for_limit;
use super::query::{self, Key, Operand, Query, Set, Test};

pub(crate) struct GroupByRowid;

/// The new terms of GROUP BY, of which the last is the rowid.
struct Groups {
    terms: Vec<Expr>,
    /// The direction in which the rowid must be added to ORDER BY.
    added: Option<SortOrder>,
}

impl Visitor for GroupByRowid {
    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let sorted = select.order_by.len();
        if matches!(
            select.body.select,
            OneSelect::Select {
                group_by: Some(_),
                ..
            }
        ) && let Some(Groups { terms, added }) =
            query::analyse(select, outer, |it| groups(it, sorted))?
            && let OneSelect::Select {
                group_by: Some(group_by),
                ..
            } = &mut select.body.select
        {
            select.order_by.truncate(terms.len());
            let rowid = terms.last().zip(added);
            select
                .order_by
                .extend(rowid.map(|(rowid, order)| SortedColumn {
                    expr: Box::new(rowid.clone()),
                    order: Some(order),
                    nulls: None,
                }));
            group_by.exprs = terms.into_iter().map(Box::new).collect();
        }
        Ok(())
    }
}

/// `sorted` is the number of terms of ORDER BY.
fn groups(query: &Query<'_>, sorted: usize) -> Option<Groups> {
    let table = query.keys.first()?.table;
    let is_rowid = |key: &Key<'_>| key.table == table && key.operand == Operand::Rowid;
    let rowid = *query.groups.iter().find(|key| is_rowid(key))?;
    let determined = determined(query, table);
    let is_determined = |key: &Key<'_>| {
        determined & 1 << key.table != 0 && !matches!(key.operand, Operand::Expr(_))
    };
    if !query.keys.iter().all(is_determined) {
        return None;
    }
    // Without ORDER BY, the groups keep their order.
    let mut keys = query.keys.get(..sorted.max(1))?.to_vec();
    let position = keys.iter().position(is_rowid);
    let directions = match position {
        Some(at) => {
            keys.truncate(at + 1);
            vec![None]
        }
        None if sorted == 0 => return None,
        None => vec![Some(SortOrder::Asc), Some(SortOrder::Desc)],
    };
    if position.is_some() && keys.len() == query.groups.len() && !query.sorts_groups {
        return None;
    }
    directions.into_iter().find_map(|added| {
        let rowid = added.map(|order| Key {
            descends: order == SortOrder::Desc,
            ..rowid
        });
        let keys: Vec<_> = keys.iter().copied().chain(rowid).collect();
        join_order_for_limit::ordered_path(query, &keys, keys.len())?;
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
            let conditions = table.joined_by();
            // With further conditions in its ON, the row may be missing in a part of the group.
            let is_certain = !table.is_left || conditions.count == 1;
            let mut terms = conditions.terms.iter();
            found & 1 << at == 0
                && is_certain
                && table.table.is_some()
                && terms.any(|term| {
                    (term.operand, term.test) == (Operand::Rowid, Test::Equal)
                        && term.is_column
                        && term.needs & !found == 0
                })
        });
        match next {
            Some((at, _)) => found |= 1 << at,
            None => return found,
        }
    }
}
