//! AUTOINCREMENT counts in `sqlite_sequence`, and nowhere else.
//!
//! ```sql
//! CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT)
//! CREATE TABLE t(id INTEGER PRIMARY KEY)
//! ```
//!
//! For such a table the engine makes another one, with a counter that it only reads in a mode of its own. So it is not told of the
//! word when the table is made, and reads it in the text that [is kept](crate::parser::schema_text::kept).
//!
//! A counter has the name of its table as it was written, by which programs and SQLite find it; the engine would write it in lower
//! case. See [`super::sqlite_sequence`].

use limbo_core::NamespaceId;
use limbo_core::schema::{
    AUTOINCREMENT_SEQ_PREFIX, BTreeTable, Schema, autoincrement_sequence_name,
};
use turso_parser::ast::{ColumnConstraint, CreateTableBody, Stmt, TableConstraint, Update};

use super::sqlite_sequence::Counter;
use crate::ast::visit::Result;

const MAIN: NamespaceId = NamespaceId::ROOT;

/// What a table says of AUTOINCREMENT, at each place where it may stand.
fn words(body: &mut CreateTableBody) -> impl Iterator<Item = &mut bool> {
    let (columns, constraints) = match body {
        CreateTableBody::ColumnsAndConstraints {
            columns,
            constraints,
            ..
        } => (columns.as_mut_slice(), constraints.as_mut_slice()),
        CreateTableBody::AsSelect(_) => Default::default(),
    };
    let of_columns = columns
        .iter_mut()
        .flat_map(|column| &mut column.constraints);
    let of_columns = of_columns.filter_map(|own| match &mut own.constraint {
        ColumnConstraint::PrimaryKey { auto_increment, .. } => Some(auto_increment),
        _ => None,
    });
    let of_table = constraints
        .iter_mut()
        .filter_map(|own| match &mut own.constraint {
            TableConstraint::PrimaryKey { auto_increment, .. } => Some(auto_increment),
            _ => None,
        });
    of_columns.chain(of_table)
}

/// Takes the word out of a CREATE TABLE, if it may stand there. Says whether it did.
pub(crate) fn take(stmt: &mut Stmt) -> Result<bool> {
    let Stmt::CreateTable { tbl_name, body, .. } = stmt else {
        return Ok(false);
    };
    if !words(body).any(|word| *word) {
        return Ok(false);
    }
    let table = BTreeTable::from_create_table_ast(tbl_name, body, 0, false)?;
    // The engine refuses it where there is no rowid.
    if table.has_rowid {
        words(body).for_each(|word| *word = false);
    }
    Ok(table.has_rowid)
}

/// Puts the word back that was taken out.
pub(crate) fn put_back(body: &mut CreateTableBody) {
    words(body).for_each(|word| *word = true);
}

/// The counter of the table that a statement inserts into, if the engine would give it another name.
pub(crate) fn counter(stmt: &Stmt, schema: &Schema) -> Option<Counter> {
    let Stmt::Insert { tbl_name, .. } = stmt else {
        return None;
    };
    let table = schema.get_btree_table(MAIN, tbl_name.name.as_str())?;
    if !table.has_autoincrement {
        return None;
    }
    let sequence = schema.get_sequence(MAIN, &autoincrement_sequence_name(&table.name))?;
    let written = sequence.name.strip_prefix(AUTOINCREMENT_SEQ_PREFIX)?;
    (written != table.name).then(|| Counter {
        database: crate::context::temporary::database_of(schema),
        table: written.to_owned(),
        seen: None,
    })
}

/// Whether a statement changes counters by itself.
pub(crate) fn changes_counters(stmt: &Stmt) -> bool {
    let (Stmt::Insert { tbl_name, .. }
    | Stmt::Delete { tbl_name, .. }
    | Stmt::Update(Update { tbl_name, .. })) = stmt
    else {
        return false;
    };
    tbl_name
        .name
        .as_str()
        .eq_ignore_ascii_case("sqlite_sequence")
}
