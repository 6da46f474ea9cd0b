//! Read-only tables that compute their rows, and so have nothing to store or check.

use std::fmt::Debug;
use std::sync::Arc;

use crate::{
    Column, Cursor, Operator, Order, Query, Result, Role, Shadow, Store, Support, Table, Target,
    Writer,
};

/// The origin of such a table's rows.
pub(crate) trait Source: Debug + Send + Sync + 'static {
    /// See [`Table::support`]. By default, comparisons of the first column narrow the rows.
    fn support(target: Target, operator: Operator) -> Support {
        match (target, operator) {
            (_, Operator::Match | Operator::Like | Operator::Glob) => Support::None,
            (Target::Column(0), _) => Support::Narrows,
            _ => Support::None,
        }
    }

    fn search(&self, store: &dyn Store, query: &Query<'_>) -> Result<Box<dyn Cursor>>;
}

/// Returns a table with the `visible` columns, followed by the `hidden` ones.
pub(crate) fn listing(source: impl Source, visible: &[&str], hidden: &[&str]) -> Arc<dyn Table> {
    let column = |name: &&str| Column::new(name, hidden.contains(name), Role::Data);
    let columns = visible.iter().chain(hidden).map(column).collect();
    Arc::new(Listing { source, columns })
}

#[derive(Debug)]
struct Listing<S> {
    source: S,
    columns: Vec<Column>,
}

impl<S: Source> Table for Listing<S> {
    fn columns(&self) -> &[Column] {
        &self.columns
    }

    fn shadows(&self) -> Vec<Shadow> {
        Vec::new()
    }

    fn initialize(&self, _store: &dyn Store, _page_size: usize) -> Result {
        Ok(())
    }

    fn support(&self, target: Target, operator: Operator) -> Support {
        S::support(target, operator)
    }

    fn can_order(&self, _order: Order) -> bool {
        false
    }

    fn search(self: Arc<Self>, store: &dyn Store, query: &Query<'_>) -> Result<Box<dyn Cursor>> {
        self.source.search(store, query)
    }

    fn writer(self: Arc<Self>) -> Option<Box<dyn Writer>> {
        None
    }

    fn check(&self, _store: &dyn Store) -> Result<Vec<String>> {
        Ok(Vec::new())
    }
}
