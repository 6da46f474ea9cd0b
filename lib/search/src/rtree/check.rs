//! The integrity check, with the messages of `rtreecheck()`.

use std::collections::HashSet;
use std::sync::Arc;

use super::geometry::Interval;
use super::node::{MAX_DEPTH, Node, ROOT, header};
use super::{RTree, lookup, mapping};
use crate::{Direction, KeyRange, Relation, Result, Store, ensure};

const MAX_PROBLEMS: usize = 100;

struct Checker<'a> {
    table: &'a RTree,
    store: &'a dyn Store,
    problems: Vec<String>,
    visited: HashSet<i64>,
    node_size: usize,
    leaf_cells: u64,
    interior_cells: u64,
}

pub(super) fn check(table: &RTree, store: &dyn Store) -> Result<Vec<String>> {
    let mut checker = Checker {
        table,
        store,
        problems: Vec::new(),
        visited: HashSet::new(),
        node_size: 0,
        leaf_cells: 0,
        interior_cells: 0,
    };
    match checker.read(ROOT)? {
        Some(root) if root.depth > MAX_DEPTH => {
            checker.report(format!("Rtree depth out of range ({})", root.depth));
        }
        Some(root) => {
            checker.node_size = root.size;
            checker.subtree(ROOT, &root, root.tree_depth()?, &[])?;
        }
        None => {}
    }
    checker.count(&table.rows, "%_rowid", checker.leaf_cells)?;
    checker.count(&table.parents, "%_parent", checker.interior_cells)?;
    Ok(checker.problems)
}

impl Checker<'_> {
    fn report(&mut self, problem: String) {
        if self.problems.len() < MAX_PROBLEMS {
            self.problems.push(problem);
        }
    }

    /// Reads a node, or reports why it is unreadable.
    fn read(&mut self, number: i64) -> Result<Option<Node>> {
        if !self.visited.insert(number) {
            self.report(format!("Node {number} is referenced more than once"));
            return Ok(None);
        }
        let found = lookup(self.store, &self.table.nodes, number, |data, _| {
            Ok(Node::decode(self.table.layout, data).map_err(|_| {
                let bytes = data.to_bytes().unwrap_or_default();
                let count = header(&bytes).map(|(_, count)| format!(" for cell count of {count}"));
                format!(
                    "Node {number} is too small{} ({} bytes)",
                    count.unwrap_or_default(),
                    bytes.len()
                )
            }))
        })?;
        let found = found.unwrap_or_else(|| Err(format!("Node {number} missing from database")));
        Ok(found.map_err(|problem| self.report(problem)).ok())
    }

    /// Recurses at most [`MAX_DEPTH`] times.
    fn subtree(&mut self, number: i64, node: &Node, height: u16, enclosing: &[Interval]) -> Result {
        ensure(node.size == self.node_size)?;
        for (index, (id, bounds)) in node.cells().enumerate() {
            self.store.charge(20)?;
            for (dimension, &[low, high]) in bounds.iter().enumerate() {
                let problem =
                    || format!("Dimension {dimension} of cell {index} on node {number} is corrupt");
                if low > high {
                    self.report(problem());
                }
                if enclosing
                    .get(dimension)
                    .is_some_and(|it| low < it[0] || high > it[1])
                {
                    self.report(problem() + " relative to parent");
                }
            }
            if height == 0 {
                self.leaf_cells += 1;
                self.mapping(&self.table.rows, "%_rowid", id, number)?;
                continue;
            }
            self.interior_cells += 1;
            self.mapping(&self.table.parents, "%_parent", id, number)?;
            if let Some(child) = self.read(id)? {
                self.subtree(id, &child, height - 1, bounds)?;
            }
        }
        Ok(())
    }

    fn mapping(&mut self, relation: &Arc<Relation>, name: &str, id: i64, expected: i64) -> Result {
        match mapping(self.store, relation, id)? {
            Some(found) if found == expected => {}
            Some(found) => self.report(format!(
                "Found ({id} -> {found}) in {name} table, expected ({id} -> {expected})"
            )),
            None => self.report(format!(
                "Mapping ({id} -> {expected}) missing from {name} table"
            )),
        }
        Ok(())
    }

    fn count(&mut self, relation: &Arc<Relation>, name: &str, expected: u64) -> Result {
        let mut actual = 0;
        self.store
            .scan(relation, KeyRange::ALL, Direction::Ascending, &mut |_| {
                actual += 1;
                self.store.charge(1).map(|()| true)
            })?;
        if actual != expected {
            self.report(format!(
                "Wrong number of entries in {name} table - expected {expected}, actual {actual}"
            ));
        }
        Ok(())
    }
}
