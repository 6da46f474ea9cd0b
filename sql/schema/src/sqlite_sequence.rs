//! `sqlite_sequence`: an AUTOINCREMENT counter has the name of its table as it was written.
//!
//! Applications look up a counter by its table's name, and so does SQLite when it opens the file. The engine finds a
//! counter in any letter case, but writes the name of a new one in lower case. Each program that inserts into a table with
//! upper-case letters in its name is therefore edited to write that name whenever it changes the counter.

use std::sync::{Arc, Weak};

use ferrolite_sql_bytecode::instructions::{copy_at, numbered, table_of};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{CollationSeq, CursorType, Insn, PreparedProgram, programs};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_text::literal;
use limbo_core::schema::{AUTOINCREMENT_SEQ_PREFIX, Schema, Sequence, autoincrement_sequence_name};
use limbo_core::{Connection, LimboError, MAIN_DB_ID, TEMP_DB_ID};

use super::schema_rows::{begun, nested};

/// The name prefix of the engine's own counter tables, which duplicate `sqlite_sequence`.
const ENGINE_COUNTER_PREFIX: &str = "__turso_internal_seq___turso_internal_autoincrement_";

/// The schemas in which the names of tables are looked up: the main one, and the others by their numbers.
pub type Schemas<'a> = (&'a Connection, &'a [(usize, Weak<Schema>)]);

/// An instruction that compares the name of a counter with the one that the engine would write.
struct Lookup {
    address: usize,
    /// The address at which the engine's name is loaded.
    load: usize,
    register: usize,
    written: String,
}

/// Whether a program changes a counter whose name the engine would spell differently.
pub fn applies(program: &PreparedProgram, schemas: Schemas<'_>) -> bool {
    let is_counters = |it: &CursorType| matches!(it, CursorType::BTreeTable(table) if table.name == "sqlite_sequence");
    programs::cursors(program).any(is_counters) && !lookups(program, schemas).is_empty()
}

fn lookups(program: &PreparedProgram, (connection, others): Schemas<'_>) -> Vec<Lookup> {
    let lookup = |(address, instruction): (usize, &Insn)| {
        let &Insn::Ne {
            lhs: register,
            collation: CollationSeq::NoCase,
            ..
        } = instruction
        else {
            return None;
        };
        let &Insn::Column {
            cursor_id: cursor, ..
        } = programs::at(program, address.checked_sub(1)?)?
        else {
            return None;
        };
        table_of(program, cursor).filter(|it| it.name == "sqlite_sequence")?;
        // The engine keeps the spelling of a counter that it has found.
        copy_at(program, address + 1).filter(|it| it.1 == register)?;
        let schema = programs::instructions(program).find_map(|it| match *it {
            Insn::OpenWrite { cursor_id, db, .. } if cursor_id == cursor => match db {
                MAIN_DB_ID => Some(connection.current_schema()),
                TEMP_DB_ID => others.iter().find(|it| it.0 == db)?.1.upgrade(),
                _ => None,
            },
            _ => None,
        })?;
        let (load, table) = numbered(program).find_map(|(load, it)| match it {
            Insn::String8 { value, dest } if *dest == register => Some((load, value)),
            _ => None,
        })?;
        let sequence = schema.get_sequence(MAIN, &autoincrement_sequence_name(table))?;
        let written = sequence.name.strip_prefix(AUTOINCREMENT_SEQ_PREFIX)?;
        (written != table).then(|| Lookup {
            address,
            load,
            register,
            written: written.to_owned(),
        })
    };
    numbered(program).filter_map(lookup).collect()
}

pub fn edit(
    program: &mut PreparedProgram,
    schemas: Schemas<'_>,
) -> Result<Recognition, LimboError> {
    for Lookup {
        address,
        load,
        register: dest,
        written: value,
    } in lookups(program, schemas)
    {
        programs::replace(program, load, Insn::String8 { value, dest })?;
        programs::replace(program, address + 1, Insn::Noop)?;
    }
    Ok(Recognition::Complete)
}

/// Makes the engine remember the name of an AUTOINCREMENT table as it was written; see the
/// [module documentation](self).
pub fn name_counter(connection: &Arc<Connection>, table: &str) -> Result<(), LimboError> {
    let name = autoincrement_sequence_name(table);
    let has_one = connection.current_schema().has_sequence(MAIN, &name);
    if has_one && table.contains(|c: char| c.is_ascii_uppercase()) {
        let sequence = Sequence::new(name, Some(1), Some(1), None, None, false)?;
        connection.with_schema_mut(|schema| schema.add_sequence(MAIN, sequence))?;
    }
    Ok(())
}

/// Runs [`drop_counters`] in a transaction, for a database in which the engine has created such tables.
pub fn drop_engine_counters(connection: &Arc<Connection>) -> Result<(), Error> {
    begun(connection, "BEGIN IMMEDIATE", || {
        Ok(drop_counters(connection)?)
    })
}

/// Drops the engine's own counter tables. Nothing reads them: the counters are in `sqlite_sequence`.
pub fn drop_counters(connection: &Arc<Connection>) -> Result<(), LimboError> {
    let schema = connection.current_schema();
    let names: Vec<String> = counters(&schema).map(literal::identifier).collect();
    drop(schema);
    names
        .iter()
        .try_for_each(|name| nested(connection, &format!("DROP TABLE {name}"), &[]))
}

/// Whether there are such tables.
pub fn has_counters(connection: &Arc<Connection>) -> bool {
    counters(&connection.current_schema()).next().is_some()
}

fn counters(schema: &Schema) -> impl Iterator<Item = &str> {
    schema
        .table_names(MAIN)
        .filter(|name| name.starts_with(ENGINE_COUNTER_PREFIX))
}
