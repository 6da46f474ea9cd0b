//! The table-valued function `vector_top_k(index, vector, k)`: the `k` nearest rows of a vector index, nearest first.
//!
//! Its column `id` and its rowid are the rowid of the row, or the primary key in a WITHOUT ROWID table.

use std::sync::Arc;

use ferrolite_search::Store;
use ferrolite_search::vector::Nearest;
use ferrolite_sql_functions::table_arguments::{passing, usable_equalities};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::virtual_tables::State;
use ferrolite_sql_runtime::virtual_tables::store::{SessionStore, borrowed, engine_error, owned};
use limbo_core::schema::Schema;
use limbo_core::{Connection, InternalVirtualTable, InternalVirtualTableCursor, LimboError, Value};
use parking_lot::RwLock;
use turso_ext::{ConstraintInfo, IndexInfo, OrderByInfo, ResultCode};

use super::row_query::Visitor;
use super::{RowQuery, VectorIndex, page_scan};

pub fn register(schema: &mut Schema) -> Result {
    schema.register_internal_vtab(TopK).map(drop)
}

#[derive(Debug)]
struct TopK;

impl InternalVirtualTable for TopK {
    fn name(&self) -> String {
        "vector_top_k".to_owned()
    }

    fn sql(&self) -> String {
        "CREATE TABLE x(id, idx HIDDEN, vector HIDDEN, k HIDDEN)".to_owned()
    }

    fn open(
        &self,
        connection: Arc<Connection>,
    ) -> Result<Arc<RwLock<dyn InternalVirtualTableCursor>>> {
        Ok(Arc::new(RwLock::new(Cursor {
            connection,
            arguments: Vec::new(),
            index: None,
            keys: Vec::new(),
            position: 0,
        })))
    }

    fn best_index(
        &self,
        constraints: &[ConstraintInfo],
        _: &[OrderByInfo],
    ) -> std::result::Result<IndexInfo, ResultCode> {
        let mut given = Vec::new();
        for column in 1..=3 {
            given.extend(usable_equalities(constraints, column)?.next());
        }
        Ok(IndexInfo {
            constraint_usages: passing(constraints, &given),
            estimated_rows: 10,
            ..IndexInfo::default()
        })
    }
}

struct Cursor {
    connection: Arc<Connection>,
    /// The arguments of the last search. The inner loop of a join repeats them.
    arguments: Vec<Value>,
    index: Option<(VectorIndex, RowQuery)>,
    keys: Vec<Value>,
    position: usize,
}

impl Cursor {
    fn search(&mut self, arguments: &[Value]) -> Result {
        let [name, vector, k] = arguments else {
            return Err(invalid(&format!(
                "got {} parameters, expected 3",
                arguments.len()
            )));
        };
        if arguments == self.arguments {
            return Ok(());
        }
        let known = self
            .index
            .take()
            .filter(|_| self.arguments.first() == Some(name));
        let (index, query) = known.map_or_else(|| find(&self.connection, name), Ok)?;
        let nearest = Nearest::new(
            index.column_type,
            index.metric,
            borrowed(vector),
            borrowed(k),
        );
        let mut nearest = nearest.map_err(engine_error)?;
        let store = SessionStore::new(&self.connection)?;
        let offer: Visitor<'_> = &mut |key, vector| nearest.offer_within(&store, key, vector);
        if !page_scan::scan(&self.connection, &index, offer)? {
            query.run(&self.connection, None, offer)?;
        }
        let keys = nearest.finish_within(&store).map_err(engine_error)?;
        let bytes = keys.len() * size_of::<Value>() + borrowed(vector).payload();
        store.reserve(bytes).map_err(engine_error)?;
        self.keys = keys.into_iter().map(owned).collect();
        self.index = Some((index, query));
        self.arguments = arguments.to_vec();
        Ok(())
    }
}

impl InternalVirtualTableCursor for Cursor {
    fn filter(&mut self, arguments: &[Value], _: Option<String>, _: i32) -> Result<bool> {
        self.search(arguments)?;
        self.position = 0;
        Ok(!self.keys.is_empty())
    }

    fn next(&mut self) -> Result<bool> {
        self.position += 1;
        Ok(self.position < self.keys.len())
    }

    fn rowid(&self) -> i64 {
        let key = self.keys.get(self.position).and_then(Value::as_int);
        key.unwrap_or(self.position as i64)
    }

    fn column(&self, column: usize) -> Result<Value> {
        let value = match column.checked_sub(1) {
            None => self.keys.get(self.position),
            Some(argument) => self.arguments.get(argument),
        };
        Ok(value.cloned().unwrap_or(Value::Null))
    }
}

/// Finds an index by its name, which may begin with `main.` or `temp.`.
fn find(connection: &Connection, name: &Value) -> Result<(VectorIndex, RowQuery)> {
    let Value::Text(name) = name else {
        return Err(invalid("first parameter (index) must be a string"));
    };
    let name = name.as_str();
    let temporary = State::of(connection)?.temporary.lock().clone();
    for (database, schema) in [
        ("temp", temporary),
        ("main", Some(connection.current_schema())),
    ] {
        let qualified = name
            .split_once('.')
            .filter(|it| it.0.eq_ignore_ascii_case(database));
        let name = qualified.map_or(name, |it| it.1);
        if let Some(schema) = schema
            && let Some(index) = schema
                .indexes(MAIN)
                .find(|it| it.name.eq_ignore_ascii_case(name))
            && let Some(table) = schema.get_btree_table(MAIN, &index.table_name)
            && let Some(index) = VectorIndex::of(index, &table, database == "temp")?
        {
            return index.query(false).map(|query| (index, query));
        }
    }
    Err(invalid(&format!(
        "failed to parse vector index parameters: no vector index {name} in main or temp"
    )))
}

fn invalid(reason: &str) -> LimboError {
    LimboError::ExtensionError(format!("vector index(search): {reason}"))
}
