//! Insertion and deletion. The *height* of a node is its distance from the leaves.
//!
//! An overfull node is split. A node that is less than a third full is dissolved, and its cells are inserted again at
//! the same height. The root keeps its number, so its cells move when the tree grows or shrinks.

use super::RTree;
use super::cache::{Cache, Mapping};
use super::geometry::{Interval, contains, enlarge, least_enlarged};
use super::node::{Layout, MAX_DEPTH, Node, ROOT};
use crate::{Error, Result, Store, Value, ensure};

/// The work of examining one node.
const NODE_WORK: usize = 20;

/// The three shadow tables, as a writer sees them.
pub(super) struct Tree {
    layout: Layout,
    has_auxiliary: bool,
    pub nodes: Cache<Node>,
    pub parents: Cache<Mapping>,
    pub rows: Cache<Mapping>,
}

impl Tree {
    pub fn new(table: &RTree) -> Self {
        Self {
            layout: table.layout,
            has_auxiliary: table.columns.len() > table.first_auxiliary(),
            nodes: Cache::new(&table.nodes, table.layout),
            parents: Cache::new(&table.parents, table.layout),
            rows: Cache::new(&table.rows, table.layout),
        }
    }

    /// Inserts a row with an unused rowid.
    pub fn insert(
        &mut self,
        store: &dyn Store,
        rowid: i64,
        bounds: &[Interval],
        auxiliary: Box<[Value]>,
    ) -> Result {
        self.rows.set(
            rowid,
            Some(Mapping {
                node: ROOT,
                auxiliary,
            }),
        );
        self.insert_cell(store, rowid, bounds, 0)
    }

    /// Deletes a row if it exists.
    pub fn delete(&mut self, store: &dyn Store, rowid: i64) -> Result {
        // Dissolving the root's only child would leave no node to insert its cells into.
        self.shrink(store)?;
        let Some(leaf) = self.rows.get(store, rowid)?.map(|it| it.node) else {
            return Ok(());
        };
        let path = self.path_to_root(store, leaf)?;
        self.nodes.modify(store, leaf)?.remove(rowid)?;
        self.rows.set(rowid, None);
        let mut dissolved = Vec::new();
        for (height, &[number, parent]) in (0..).zip(path.array_windows()) {
            let node = self.nodes.require(store, number)?;
            if node.len() < node.capacity() / 3 {
                dissolved.push((height, node.clone()));
                self.free(number);
                self.nodes.modify(store, parent)?.remove(number)?;
                continue;
            }
            let bounds = node.bounds();
            if *self.nodes.require(store, parent)?.find(number)? == *bounds {
                break;
            }
            self.nodes
                .modify(store, parent)?
                .find_mut(number)?
                .copy_from_slice(&bounds);
        }
        for (height, node) in dissolved.iter().rev() {
            for (id, bounds) in node.cells() {
                self.insert_cell(store, id, bounds, *height)?;
            }
        }
        self.shrink(store)
    }

    /// Returns the tree's depth and its node size.
    fn shape(&mut self, store: &dyn Store) -> Result<(u16, usize)> {
        let root = self.nodes.require(store, ROOT)?;
        Ok((root.tree_depth()?, root.size))
    }

    /// Appends a node to a path, unless it closes a cycle or has the wrong size.
    fn enter(
        &mut self,
        store: &dyn Store,
        path: &mut Vec<i64>,
        number: i64,
        size: usize,
    ) -> Result<&Node> {
        store.charge(NODE_WORK)?;
        let node = self.nodes.require(store, number)?;
        ensure(node.size == size && !path.contains(&number))?;
        path.push(number);
        Ok(node)
    }

    fn path_to_root(&mut self, store: &dyn Store, leaf: i64) -> Result<Vec<i64>> {
        let (depth, size) = self.shape(store)?;
        let (mut path, mut number) = (Vec::new(), leaf);
        self.enter(store, &mut path, number, size)?;
        for _ in 0..depth {
            number = self.parents.require(store, number)?.node;
            self.enter(store, &mut path, number, size)?;
        }
        (number == ROOT).then_some(path).ok_or(Error::Corrupt)
    }

    fn insert_cell(
        &mut self,
        store: &dyn Store,
        id: i64,
        bounds: &[Interval],
        height: u16,
    ) -> Result {
        let (depth, size) = self.shape(store)?;
        let (mut path, mut number) = (Vec::new(), ROOT);
        for _ in height..depth {
            let node = self.enter(store, &mut path, number, size)?;
            let (child, enclosing) = node
                .cell(least_enlarged(node.boxes(), bounds))
                .ok_or(Error::Corrupt)?;
            if !contains(enclosing, bounds) {
                enlarge(self.nodes.modify(store, number)?.find_mut(child)?, bounds);
            }
            number = child;
        }
        self.enter(store, &mut path, number, size)?;
        self.nodes.modify(store, number)?.push(id, bounds);
        self.remap(store, &[id], number, height)?;
        self.split_overfull(store, path, height)
    }

    /// Splits the last node of a path from the root, and then its ancestors, while they are overfull.
    fn split_overfull(&mut self, store: &dyn Store, mut path: Vec<i64>, mut height: u16) -> Result {
        while let Some(number) = path.pop() {
            let node = self.nodes.require(store, number)?;
            if node.len() <= node.capacity() {
                break;
            }
            store.charge(NODE_WORK * node.len())?;
            let [first, second] = node.split();
            let parent = path.last().copied().unwrap_or(ROOT);
            if number != ROOT {
                self.nodes
                    .modify(store, parent)?
                    .find_mut(number)?
                    .copy_from_slice(&first.bounds());
                self.nodes.set(number, Some(first));
            } else {
                ensure(height < MAX_DEPTH)?;
                let mut root = Node::new(self.layout, first.size);
                root.depth = height + 1;
                self.nodes.set(ROOT, Some(root));
                self.attach(store, ROOT, first, height)?;
            }
            self.attach(store, parent, second, height)?;
            height += 1;
        }
        Ok(())
    }

    /// Stores a new node as a child of `parent`.
    fn attach(&mut self, store: &dyn Store, parent: i64, node: Node, height: u16) -> Result {
        let number = self.nodes.unused_key(store)?;
        self.nodes
            .modify(store, parent)?
            .push(number, &node.bounds());
        self.remap(store, &[number], parent, height + 1)?;
        self.remap(store, node.ids(), number, height)?;
        self.nodes.set(number, Some(node));
        Ok(())
    }

    /// Records that these cells are in `node`, which has this height.
    fn remap(&mut self, store: &dyn Store, ids: &[i64], node: i64, height: u16) -> Result {
        for &id in ids {
            let mapping = Some(Mapping {
                node,
                auxiliary: Box::default(),
            });
            match height {
                0 if self.has_auxiliary => self.rows.modify(store, id)?.node = node,
                0 => self.rows.set(id, mapping),
                _ => self.parents.set(id, mapping),
            }
        }
        Ok(())
    }

    /// Replaces the root with its child while it has only one.
    fn shrink(&mut self, store: &dyn Store) -> Result {
        loop {
            let root = self.nodes.require(store, ROOT)?;
            let (depth @ 1.., size, &[number]) = (root.tree_depth()?, root.size, root.ids()) else {
                return Ok(());
            };
            let mut child = self.enter(store, &mut vec![ROOT], number, size)?.clone();
            child.depth = depth - 1;
            self.remap(store, child.ids(), ROOT, child.depth)?;
            self.nodes.set(ROOT, Some(child));
            self.free(number);
        }
    }

    fn free(&mut self, number: i64) {
        self.nodes.set(number, None);
        self.parents.set(number, None);
    }
}
