//! The column names of CREATE TABLE AS are those of its [description](crate::ast::description).
//!
//! ```sql
//! CREATE TABLE n AS SELECT DISTINCT(name), likely(id) FROM t
//! CREATE TABLE n(name TEXT, id)
//! ```
//!
//! The engine derives the definition from the rewritten query, and fills the table by position. The names are replaced
//! in the text that its program stores, from which it then loads the table.

use ferrolite_sql_text::literal;
use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::Insn;

use crate::ast::description::Described;
use crate::engine::instructions::{at_mut, numbered};
use crate::engine::recognition::Recognition;
use crate::schema::create_table_text::{Edits, TableText};

/// The position of `sql` among the columns of `sqlite_schema`.
const SQL_COLUMN: usize = 4;

/// Renames the columns of the table that a program creates.
pub(crate) fn edit(program: &mut PreparedProgram, columns: &[Described]) -> Recognition {
    // With IF NOT EXISTS, the program may do nothing.
    if !numbered(program).any(|(_, it)| matches!(it, Insn::CreateBtree { .. })) {
        return Recognition::Complete;
    }
    let address = text_address(program);
    if let Some(Insn::String8 { value, .. }) = address.and_then(|it| at_mut(program, it))
        && let Some(renamed) = renamed(value, columns)
    {
        *value = renamed;
        return Recognition::Complete;
    }
    Recognition::Failed
}

/// Returns the address of the instruction that loads the definition.
fn text_address(program: &PreparedProgram) -> Option<usize> {
    let creation = numbered(program).take_while(|(_, it)| !matches!(it, Insn::ParseSchema { .. }));
    let rows = creation.filter_map(|(_, it)| match it {
        Insn::MakeRecord { start_reg, .. } => usize::try_from(*start_reg).ok(),
        _ => None,
    });
    let register = rows.last()? + SQL_COLUMN;
    let mut all = numbered(program);
    let found = all.find(|(_, it)| matches!(it, Insn::String8 { dest, .. } if *dest == register));
    Some(found?.0)
}

fn renamed(definition: &str, columns: &[Described]) -> Option<String> {
    let table = TableText::of(definition).filter(|it| it.columns.len() == columns.len())?;
    let mut edits = Edits::default();
    for (part, column) in table.columns.iter().zip(columns) {
        let name = part.outer().next()?;
        if name.value() != column.name {
            edits.replace(name.start..name.end(), literal::identifier(&column.name));
        }
    }
    Some(edits.apply(definition))
}
