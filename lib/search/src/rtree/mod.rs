//! The `rtree` and `rtree_i32` modules: an index of boxes with one to five dimensions.
//!
//! | Shadow table | Key | Content |
//! |---|---|---|
//! | `%_node` | node number; 1 is the root | a [`node`] |
//! | `%_parent` | node number, except the root | the parent's number |
//! | `%_rowid` | rowid | the leaf's number, then the auxiliary columns |

mod cache;
mod check;
mod columns;
mod cursor;
mod filter;
mod geometry;
mod node;
mod tree;
mod writer;

use std::sync::Arc;

pub(crate) use node::CoordinateType;
use node::{Layout, Node, ROOT};

use crate::definition::quote;
use crate::{
    Column, Cursor, Definition, Error, Operator, Order, Query, Relation, Result, Shadow, Store,
    Support, Table, Target, ValueRef, Writer,
};

/// An R*Tree. [`Table::check`] returns the lines of `rtreecheck()`.
#[derive(Debug)]
pub struct RTree {
    name: String,
    columns: Vec<Column>,
    layout: Layout,
    nodes: Arc<Relation>,
    parents: Arc<Relation>,
    rows: Arc<Relation>,
}

pub(crate) fn connect(definition: &Definition, kind: CoordinateType) -> Result<Arc<dyn Table>> {
    let Definition { schema, name, .. } = definition;
    let (columns, dimensions) = columns::parse(&definition.arguments, kind)?;
    let auxiliary = (0..columns.len() - 1 - 2 * dimensions).map(|index| format!("a{index}"));
    let row_columns = std::iter::once("nodeno".to_owned()).chain(auxiliary);
    Ok(Arc::new(RTree {
        name: name.clone(),
        columns,
        layout: Layout { dimensions, kind },
        nodes: Relation::new(schema, &format!("{name}_node"), &["nodeno"], ["data"]),
        parents: Relation::new(
            schema,
            &format!("{name}_parent"),
            &["nodeno"],
            ["parentnode"],
        ),
        rows: Relation::new(schema, &format!("{name}_rowid"), &["rowid"], row_columns),
    }))
}

impl RTree {
    /// The index of the first auxiliary column.
    fn first_auxiliary(&self) -> usize {
        1 + 2 * self.layout.dimensions
    }
}

impl Table for RTree {
    fn columns(&self) -> &[Column] {
        &self.columns
    }

    fn shadows(&self) -> Vec<Shadow> {
        let shadow = |suffix, relation: &Relation| Shadow {
            suffix,
            sql: format!(
                "CREATE TABLE {}({} INTEGER PRIMARY KEY,{})",
                quote(&relation.table),
                relation.key.concat(),
                relation.columns.join(",")
            ),
        };
        vec![
            shadow("rowid", &self.rows),
            shadow("node", &self.nodes),
            shadow("parent", &self.parents),
        ]
    }

    fn initialize(&self, store: &dyn Store, page_size: usize) -> Result {
        let root = Node::new(self.layout, self.layout.node_size(page_size)).encode()?;
        store.put_blob(&self.nodes, ROOT, &root)
    }

    fn support(&self, target: Target, operator: Operator) -> Support {
        match (target, operator) {
            (Target::Column(column), _) if column >= self.first_auxiliary() => Support::None,
            (_, Operator::Like | Operator::Glob) => Support::None,
            // The cursor refuses it by name.
            (_, Operator::Match) => Support::Required,
            (_, Operator::Equal) | (Target::Column(1..), _) => Support::Exact,
            _ => Support::None,
        }
    }

    fn can_order(&self, _order: Order) -> bool {
        false
    }

    fn search(self: Arc<Self>, store: &dyn Store, query: &Query<'_>) -> Result<Box<dyn Cursor>> {
        let filter = filter::Filter::new(query.constraints)?;
        Ok(Box::new(cursor::BoxCursor::new(self, store, filter)))
    }

    fn writer(self: Arc<Self>) -> Option<Box<dyn Writer>> {
        Some(Box::new(writer::BoxWriter::new(self)))
    }

    fn check(&self, store: &dyn Store) -> Result<Vec<String>> {
        check::check(self, store)
    }
}

/// Passes the first column after the key, and the remaining columns, of a shadow row to `read`.
fn lookup<T>(
    store: &dyn Store,
    relation: &Arc<Relation>,
    key: i64,
    mut read: impl FnMut(ValueRef<'_>, &[ValueRef<'_>]) -> Result<T>,
) -> Result<Option<T>> {
    store.find(relation, key, |row| {
        let [_, first, rest @ ..] = row else {
            return Err(Error::Corrupt);
        };
        // A decoded node is twice as large.
        store.reserve(2 * first.payload() + rest.iter().map(|it| it.payload()).sum::<usize>())?;
        read(*first, rest)
    })
}

/// Returns the node that `%_rowid` or `%_parent` maps a key to.
fn mapping(store: &dyn Store, relation: &Arc<Relation>, key: i64) -> Result<Option<i64>> {
    lookup(store, relation, key, |node, _| Ok(node.to_integer()))
}
