//! The columns of a view in `PRAGMA table_info`, with the names and types that SQLite reports since version 3.41.
//!
//! The engine lists a view's columns once, when it loads the view, and only from the first arm of a compound query.

use std::sync::Arc;

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_corrections::compat::expand_views::columns_of_view;
use ferrolite_sql_runtime::context;
use ferrolite_sql_syntax::ast::description::names_of_view;
use ferrolite_sql_syntax::ast::scope::affinity::type_name;
use ferrolite_sql_syntax::ast::scope::{Origin, Output};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::edits::nesting::unique_names;
use limbo_core::{Connection, Value};
use turso_parser::ast::{Name, QualifiedName};

/// Replaces the rows of `table_info` or `table_xinfo`, if they describe a view whose columns are known.
pub(super) fn replace(
    rows: &mut Vec<Vec<Value>>,
    pragma: &str,
    database: &str,
    view: &str,
    connection: &Arc<Connection>,
) -> Result {
    let name = QualifiedName {
        namespace: Some(Name::exact(database.to_owned())),
        ..QualifiedName::single(Name::exact(view.to_owned()))
    };
    let main = connection.current_schema();
    let schema = match context::current() {
        Some(client) => client.schema_for_views(main)?,
        None => main,
    };
    let Some(outputs) = columns_of_view(&schema, name.clone()) else {
        return Ok(());
    };
    let names = names_of_view(&name, &schema).unwrap_or_else(|| unique_names(&outputs));
    let zero = || Value::from_i64(0);
    let columns = names.into_iter().zip(&*outputs).zip(0..);
    let described = columns.map(|((name, output), position)| {
        let (name, declared) = (Value::from_text(name), declared_type(output));
        let (position, declared) = (Value::from_i64(position), Value::from_text(declared));
        let mut row = vec![position, name, declared, zero(), Value::Null, zero()];
        row.extend((pragma == "table_xinfo").then(zero));
        row
    });
    *rows = described.collect();
    Ok(())
}

/// Returns the declared type of the underlying column, or else a type that has the affinity of the view's column. A
/// column without a type has none in a view either, as in SQLite 3.40; later versions report BLOB.
fn declared_type(output: &Output) -> String {
    let declared = output.origin.as_ref().and_then(Origin::declared);
    let is_untyped = output.origin.is_some() && declared.is_none();
    let Some(value) = output.value.filter(|_| !is_untyped) else {
        return declared.unwrap_or_default().to_owned();
    };
    let declared = declared.filter(|it| Affinity::affinity(it) == value.affinity);
    declared.unwrap_or(type_name(value.affinity)).to_owned()
}
