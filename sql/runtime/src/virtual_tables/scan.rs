//! Execution of a [`Request`] as a sequence of searches.
//!
//! Each side of an OR is a search of its own, and a row belongs to the first side that finds it, as in SQLite. A list
//! of rowids takes one lookup per rowid. With MATCH the list filters a single search instead, because each search would
//! compute the statistics for ranking again.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrolite_search::Store;
use ferrolite_search::{
    Constraint, Cursor, Direction, Operator, Order, Query, Result, Support, Table, Target, ValueRef,
};

use super::Hosted;
use super::request::{Conjunction, Request};
use super::store::SessionStore;

/// The memory of an element of [`Scan::seen`].
const SEEN_BYTES: usize = 24;

#[derive(Default)]
pub(super) struct Scan {
    pub(super) request: Request,
    pub(super) cursor: Option<Box<dyn Cursor>>,
    /// The current side of the OR.
    branch: usize,
    /// The number of searches that were started for that side.
    searches: usize,
    /// The rows that were returned for an OR.
    seen: BTreeSet<i64>,
    is_done: bool,
}

impl Scan {
    pub(super) fn new(request: Request) -> Self {
        Self {
            request,
            ..Self::default()
        }
    }

    /// Moves to the next row and returns its rowid.
    pub(super) fn next(
        &mut self,
        store: &SessionStore<'_>,
        hosted: &Hosted,
    ) -> Result<Option<i64>> {
        if self.is_done {
            return Ok(None);
        }
        loop {
            while let Some(cursor) = &mut self.cursor
                && let Some(rowid) = cursor.next(store)?
            {
                if !self.request.branches.is_empty() {
                    store.reserve(SEEN_BYTES)?;
                }
                if self.accepts(rowid) {
                    self.is_done = self.request.only_first;
                    return Ok(Some(rowid));
                }
                store.charge(1)?;
            }
            self.cursor = None;
            if self.branch >= self.request.branches.len().max(1) {
                return Ok(None);
            }
            self.cursor = self.search(store, hosted)?;
            (self.branch, self.searches) = match self.cursor {
                Some(_) => (self.branch, self.searches + 1),
                None => (self.branch + 1, 0),
            };
        }
    }

    fn conjunctions(&self) -> impl Iterator<Item = &Conjunction> {
        std::iter::once(&self.request.common).chain(self.request.branches.get(self.branch))
    }

    fn accepts(&mut self, rowid: i64) -> bool {
        let allows = |it: &Conjunction| it.lists.iter().all(|it| it.binary_search(&rowid).is_ok());
        let branch = self.request.branches.get(self.branch);
        allows(&self.request.common)
            && branch.is_none_or(|it| allows(it) && self.seen.insert(rowid))
    }

    /// Starts the next search of the current branch, if there is one.
    fn search(&self, store: &SessionStore<'_>, hosted: &Hosted) -> Result<Option<Box<dyn Cursor>>> {
        let Some(constraints) = self.constraints(&*hosted.table) else {
            return Ok(None);
        };
        let query = Query {
            constraints: &constraints,
            order: self.request.order,
        };
        store.charge(constraints.len())?;
        if hosted.table.needs_flush(&query) {
            store.flush(hosted)?;
        }
        Arc::clone(&hosted.table).search(store, &query).map(Some)
    }

    fn constraints(&self, table: &dyn Table) -> Option<Vec<Constraint<'_>>> {
        let given = self.conjunctions().flat_map(|it| &it.constraints);
        let given = given.map(|&(target, operator, ref value)| Constraint {
            target,
            operator,
            value: value.as_ref(),
        });
        let mut constraints: Vec<_> = given.collect();
        let on_rowid = |operator, rowid: &i64| {
            let (target, value) = (Target::Rowid, ValueRef::Integer(*rowid));
            (table.support(target, operator) != Support::None).then_some(Constraint {
                target,
                operator,
                value,
            })
        };
        let lists = self.conjunctions().flat_map(|it| &it.lists);
        if let Some(list) = lists.min_by_key(|list| list.len()) {
            let is_match =
                |it: &Constraint<'_>| table.support(it.target, it.operator) == Support::Required;
            if !constraints.iter().any(is_match)
                && table.support(Target::Rowid, Operator::Equal) == Support::Exact
            {
                let rowid = match self.request.order {
                    Some(Order::Rowid(Direction::Descending)) => {
                        list.iter().nth_back(self.searches)
                    }
                    _ => list.get(self.searches),
                };
                constraints.extend(on_rowid(Operator::Equal, rowid?));
                return Some(constraints);
            }
            constraints.extend(on_rowid(Operator::GreaterOrEqual, list.first()?));
            constraints.extend(on_rowid(Operator::LessOrEqual, list.last()?));
        }
        (self.searches == 0).then_some(constraints)
    }
}
