//! `sqlite_schema.sql` as clients read it: a column that was declared STORED is shown as STORED, and the module
//! of a virtual table [as it was written](ferrolite_sql_runtime::virtual_tables::as_written).
//!
//! Such a column is emulated as a virtual one, and marked by a comment in the file. A
//! query that reads the text is [patched](crate::guards) to call [`run`] on it.

use std::ops::Range;

use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::{CursorType, Insn, PreparedProgram, RegisterOrLiteral};
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::{Connection, Value};

use super::arguments::{Arguments, Result};

/// The position of `sql` among the columns of `sqlite_schema`.
const SQL_COLUMN: usize = 4;

/// Returns the text to store for the keyword STORED, as it was written.
pub fn mark(stored: &str) -> String {
    format!("/* {stored} */ VIRTUAL")
}

/// Returns the range of each [mark] in the text of a table, and the keyword in it.
pub fn marks(sql: &str) -> impl Iterator<Item = (Range<usize>, &str)> {
    let pairs = Scanner::new(sql).zip(Scanner::new(sql).skip(1));
    pairs.filter_map(|(close, word)| {
        let gap = sql.get(close.end()..word.start)?;
        let (before, keyword) = gap.strip_suffix(" */ ")?.rsplit_once("/* ")?;
        let is_mark =
            close.is(")") && word.text == "VIRTUAL" && keyword.eq_ignore_ascii_case("stored");
        is_mark.then(|| (close.end() + before.len()..word.end(), keyword))
    })
}

/// Returns the register into which an instruction reads the text of a definition.
pub(crate) fn register(instruction: &Insn, program: &PreparedProgram) -> Option<usize> {
    let (cursor, register) = match *instruction {
        Insn::Column {
            cursor_id,
            column: SQL_COLUMN,
            dest,
            ..
        } => (cursor_id, dest),
        Insn::ColumnRange {
            cursor_id,
            start_column,
            dest,
            ref defaults,
        } if start_column + defaults.len() == SQL_COLUMN + 1 => {
            (cursor_id, dest + SQL_COLUMN - start_column)
        }
        _ => return None,
    };
    let CursorType::BTreeTable(table) = programs::cursor(program, cursor)? else {
        return None;
    };
    (table.root_page == 1 && table.name.starts_with("sqlite_")).then_some(register)
}

/// Whether a program writes to a schema table. It may store what it has read, so it must read the text unchanged.
pub(crate) fn writes_schema(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(|instruction| {
        matches!(
            instruction,
            Insn::OpenWrite {
                root_page: RegisterOrLiteral::Literal(1),
                ..
            }
        )
    })
}

/// Returns a stored text with the keyword in place of each mark.
pub(crate) fn run(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let Value::Text(sql) = arguments.get(0) else {
        return Ok(arguments.get(0).clone());
    };
    let sql = sql.as_str();
    let mut declared =
        ferrolite_sql_runtime::virtual_tables::as_written(sql).unwrap_or_else(|| sql.to_owned());
    if sql.contains(" */ VIRTUAL") && declared == sql {
        for (range, keyword) in marks(sql).collect::<Vec<_>>().into_iter().rev() {
            declared.replace_range(range, keyword);
        }
    }
    Ok(Value::build_text(declared))
}
