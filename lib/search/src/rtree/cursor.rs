//! Queries: a depth-first traversal, or lookups by rowid.
//!
//! A write can move rows between the visited and the unvisited part of the tree. The cursor therefore records the
//! rowids that it returns. After its session has written, it searches again for the other matches, and from then on
//! looks each of them up by rowid.

use std::collections::HashSet;
use std::sync::Arc;

use super::filter::Filter;
use super::geometry::{Bounds, Interval};
use super::node::{Node, ROOT};
use super::{RTree, lookup, mapping};
use crate::{Cursor, Error, Result, Store, Value, ValueRef, ensure, metering};

/// A cursor that has returned more rows than this cannot continue after a write, like any cursor in SQLite.
const MAX_RETURNED: usize = 1 << 22;
/// The number of rowids that one repeated search collects.
const BATCH: usize = 1 << 20;

fn read_node(table: &RTree, store: &dyn Store, number: i64) -> Result<Node> {
    store.charge(30)?;
    lookup(store, &table.nodes, number, |data, _| {
        Node::decode(table.layout, data)
    })?
    .ok_or(Error::Corrupt)
}

/// Visits the leaves that can have matches.
#[derive(Default)]
struct Traversal {
    /// The numbers and heights of the nodes to visit.
    pending: Vec<(i64, u16)>,
    visited: HashSet<i64>,
    /// The node size, once the root has been read.
    size: Option<usize>,
}

impl Traversal {
    fn next_leaf(
        &mut self,
        table: &RTree,
        store: &dyn Store,
        filter: &Filter,
    ) -> Result<Option<Node>> {
        loop {
            let (height, node) = if self.size.is_none() {
                let root = read_node(table, store, ROOT)?;
                self.size = Some(root.size);
                (root.tree_depth()?, root)
            } else if let Some((number, height)) = self.pending.pop() {
                let node = read_node(table, store, number)?;
                ensure(
                    number != ROOT && self.visited.insert(number) && Some(node.size) == self.size,
                )?;
                (height, node)
            } else {
                return Ok(None);
            };
            if height == 0 {
                return Ok(Some(node));
            }
            let children = node.cells().rev().filter(|cell| filter.intersects(cell.1));
            self.pending
                .extend(children.map(|(number, _)| (number, height - 1)));
        }
    }
}

enum State {
    Traversing {
        generation: u64,
        traversal: Traversal,
        leaf: Option<Node>,
        next_cell: usize,
    },
    LookingUp {
        /// In descending order.
        rowids: Vec<i64>,
        /// The first rowid of the next batch, if there is one.
        next_batch: Option<i64>,
    },
}

pub(super) struct BoxCursor {
    table: Arc<RTree>,
    filter: Filter,
    state: State,
    /// The rowids that the traversal has returned.
    returned: Vec<i64>,
    row: Row,
}

struct Row {
    id: i64,
    bounds: Bounds,
    auxiliary: Option<Vec<Value>>,
}

impl Row {
    fn set(&mut self, id: i64, bounds: &[Interval]) -> Option<i64> {
        self.id = id;
        self.bounds.copy_from_slice(bounds);
        self.auxiliary = None;
        Some(id)
    }
}

impl BoxCursor {
    pub fn new(table: Arc<RTree>, store: &dyn Store, filter: Filter) -> Self {
        let state = if filter.is_contradictory || filter.rowid.is_some() {
            let rowids = Vec::from_iter(filter.rowid.filter(|_| !filter.is_contradictory));
            State::LookingUp {
                rowids,
                next_batch: None,
            }
        } else {
            State::Traversing {
                generation: store.generation(),
                traversal: Traversal::default(),
                leaf: None,
                next_cell: 0,
            }
        };
        let row = Row {
            id: 0,
            bounds: Bounds::empty(table.layout.dimensions),
            auxiliary: None,
        };
        Self {
            table,
            filter,
            state,
            returned: Vec::new(),
            row,
        }
    }

    /// Collects the smallest matching rowids from `first` on that have not been returned.
    fn search_again(&mut self, store: &dyn Store, first: i64) -> Result {
        if self.returned.len() >= MAX_RETURNED {
            return Err(Error::invalid("database table is locked"));
        }
        metering::sort(store, &mut self.returned)?;
        let (mut rowids, mut next_batch) = (Vec::<i64>::new(), None);
        let mut traversal = Traversal::default();
        while let Some(leaf) = traversal.next_leaf(&self.table, store, &self.filter)? {
            let matches = leaf.cells().filter(|cell| self.filter.accepts(cell.1));
            metering::grow(store, &mut rowids, leaf.cells().count())?;
            rowids.extend(matches.map(|cell| cell.0).filter(|&id| {
                id >= first
                    && next_batch.is_none_or(|it| id < it)
                    && self.returned.binary_search(&id).is_err()
            }));
            if rowids.len() > 2 * BATCH {
                next_batch = Some(*rowids.select_nth_unstable(BATCH).1);
                rowids.truncate(BATCH);
            }
        }
        metering::sort_by(store, &mut rowids, &|a: &i64, b: &i64| b.cmp(a))?;
        ensure(rowids.array_windows().all(|[a, b]| a != b))?;
        self.state = State::LookingUp { rowids, next_batch };
        Ok(())
    }
}

impl Cursor for BoxCursor {
    fn next(&mut self, store: &dyn Store) -> Result<Option<i64>> {
        loop {
            match &mut self.state {
                State::Traversing { generation, .. } if *generation != store.generation() => {
                    self.search_again(store, i64::MIN)?;
                }
                State::Traversing {
                    traversal,
                    leaf,
                    next_cell,
                    ..
                } => {
                    while let Some((id, bounds)) = leaf.as_ref().and_then(|it| it.cell(*next_cell))
                    {
                        *next_cell += 1;
                        if self.filter.accepts(bounds) {
                            if self.returned.len() < MAX_RETURNED {
                                metering::push(store, &mut self.returned, id)?;
                            }
                            return Ok(self.row.set(id, bounds));
                        }
                    }
                    (*leaf, *next_cell) =
                        (traversal.next_leaf(&self.table, store, &self.filter)?, 0);
                    if leaf.is_none() {
                        self.state = State::LookingUp {
                            rowids: Vec::new(),
                            next_batch: None,
                        };
                    }
                }
                State::LookingUp { rowids, next_batch } => match (rowids.pop(), *next_batch) {
                    (Some(id), _) => {
                        store.charge(10)?;
                        let Some(number) = mapping(store, &self.table.rows, id)? else {
                            continue;
                        };
                        let leaf = read_node(&self.table, store, number)?;
                        let bounds = leaf.find(id)?;
                        if self.filter.accepts(bounds) {
                            return Ok(self.row.set(id, bounds));
                        }
                    }
                    (None, Some(first)) => self.search_again(store, first)?,
                    (None, None) => return Ok(None),
                },
            }
        }
    }

    fn column(&mut self, store: &dyn Store, column: usize) -> Result<Value> {
        let row = &mut self.row;
        let Some(index) = column.checked_sub(1) else {
            return Ok(Value::Integer(row.id));
        };
        if let Some(&coordinate) = row.bounds.as_flattened().get(index) {
            return Ok(self.table.layout.kind.value(coordinate).into());
        }
        if row.auxiliary.is_none() {
            row.auxiliary = lookup(store, &self.table.rows, row.id, |_, values| {
                Ok(values.iter().map(|&it| it.into()).collect())
            })?;
        }
        let values = row.auxiliary.as_deref().unwrap_or_default();
        let value = values.get(column - self.table.first_auxiliary());
        metering::owned(store, value.map_or(ValueRef::Null, Value::as_ref))
    }
}
