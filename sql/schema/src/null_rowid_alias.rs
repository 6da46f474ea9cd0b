//! An UPDATE of many rows stores NULL in the place of the INTEGER PRIMARY KEY, as INSERT and SQLite do.
//!
//! ```sql
//! CREATE TABLE t(id INTEGER PRIMARY KEY, n);
//! UPDATE t SET n = n + 1
//! ```
//!
//! The engine stores the rowid there, although it never reads it. Each record then grows, and each full page is split.
//! The register keeps the rowid for the rest of the program. A program without a loop is not worth the edit.

use ferrolite_sql_bytecode::instructions::{copy, copy_at, numbered, set_null, table_of};
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::programs::{append, goto, replace};
use ferrolite_sql_bytecode::{InsertFlags, Insn, PreparedProgram};
use ferrolite_sql_runtime::transaction;
use ferrolite_sql_syntax::ast::visit::Result;

/// A record that contains its rowid.
struct Record {
    /// The address of the `MakeRecord`.
    address: usize,
    /// The register of the rowid, and that of its copy in the record.
    rowid: usize,
    alias: usize,
}

/// Whether a program writes such a record in a loop.
pub fn applies(program: &PreparedProgram) -> bool {
    transaction::loops(program) && find(program).is_some()
}

pub fn edit(program: &mut PreparedProgram) -> Result {
    let Some(record) = find(program) else {
        return Ok(());
    };
    let make = replace(program, record.address, goto(programs::len(program)))?;
    let clear = set_null(record.alias);
    let restore = copy(record.rowid, record.alias, 1);
    append(program, [clear, make, restore, goto(record.address + 1)]);
    Ok(())
}

fn find(program: &PreparedProgram) -> Option<Record> {
    numbered(program).find_map(|(insert, instruction)| {
        let &Insn::Insert {
            cursor,
            key_reg: rowid,
            record_reg,
            flag,
            ..
        } = instruction
        else {
            return None;
        };
        let is_update = flag.has(InsertFlags::SKIP_LAST_ROWID);
        let table = table_of(program, cursor).filter(|_| is_update)?;
        let columns = table.columns().iter();
        let position = columns
            .filter(|column| !column.is_virtual_generated())
            .position(|column| column.is_rowid_alias())?;
        let (address, start) = numbered(program)
            .take(insert)
            .rev()
            .find_map(|(address, it)| match *it {
                Insn::MakeRecord {
                    start_reg,
                    dest_reg,
                    ..
                } if dest_reg as usize == record_reg => Some((address, start_reg as usize)),
                _ => None,
            })?;
        let alias = start + position;
        let is_copied = (0..address).any(|it| copy_at(program, it) == Some((rowid, alias)));
        is_copied.then_some(Record {
            address,
            rowid,
            alias,
        })
    })
}
