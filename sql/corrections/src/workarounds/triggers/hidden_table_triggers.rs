//! DROP TABLE of a temporary table keeps the temporary triggers on the permanent table that it hides.
//!
//! ```sql
//! CREATE TEMP TRIGGER r AFTER INSERT ON main.t BEGIN … END;
//! CREATE TEMP TABLE t(a);
//! DROP TABLE temp.t;                          -- r remains
//! ```
//!
//! The engine deletes every row of the temporary schema table that has the table's name. The compiled program is edited
//! to skip those of such triggers. The engine still removes them from its in-memory schema, which is then reloaded.

use ferrolite_sql_bytecode::instructions::{numbered, read_column};
use ferrolite_sql_bytecode::programs::{self, target};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary::Temporary;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::MAIN_DB_ID;
use turso_parser::ast::Stmt;

/// Returns the names of the triggers that a DROP TABLE of a temporary table must keep.
pub fn find(stmt: &Stmt, temporary: &Temporary) -> Vec<String> {
    let (Stmt::DropTable { tbl_name, .. }, Some(own)) = (stmt, temporary.schema()) else {
        return Vec::new();
    };
    let table = tbl_name.name.as_str();
    let cache = temporary.cache();
    // The rows are in the order of their creation.
    let position = |kind: &str, name: &str| {
        cache.rows.iter().position(|row| {
            let mut values = row.iter().map(|it| it.to_text().unwrap_or_default());
            values.next() == Some(kind)
                && (values.next()).is_some_and(|it| it.eq_ignore_ascii_case(name))
        })
    };
    own.get_triggers_for_table(MAIN, table)
        .filter(|trigger| match trigger.target_database_id {
            Some(database) => database == MAIN_DB_ID,
            None => position("trigger", &trigger.name) < position("table", table),
        })
        .map(|trigger| trigger.name.clone())
        .collect()
}

pub(crate) fn edit(program: &mut PreparedProgram, triggers: &[String]) -> Result<Recognition> {
    // The loop compares a row's table name, reads its rowid, and deletes it.
    let deletion = numbered(program).find_map(|(address, instruction)| match *instruction {
        Insn::Delete { cursor_id, .. } => {
            let comparison = programs::at(program, address.checked_sub(2)?)?;
            Some((address, cursor_id, comparison.clone()))
        }
        _ => None,
    });
    let Some((
        delete,
        cursor_id,
        Insn::Ne {
            target_pc: next_row,
            flags,
            collation,
            ..
        },
    )) = deletion
    else {
        return Ok(Recognition::Failed);
    };
    let (lhs, rhs) = (
        programs::allocate(program, 1),
        programs::allocate(program, 1),
    );
    let read = |column| read_column(cursor_id, column, lhs);
    let text = |value: &str| Insn::String8 {
        value: value.to_owned(),
        dest: rhs,
    };
    let mut by_name = vec![read(1)];
    for name in triggers {
        let keep = Insn::Eq {
            lhs,
            rhs,
            target_pc: next_row,
            flags,
            collation,
        };
        by_name.extend([text(name), keep]);
    }
    let mut checks = vec![read(0), text("trigger")];
    checks.push(Insn::Ne {
        lhs,
        rhs,
        // The address to which the deletion is moved.
        target_pc: target(programs::len(program) + checks.len() + 1 + by_name.len()),
        flags,
        collation,
    });
    checks.extend(by_name);
    programs::insert_before(program, delete, checks)?;
    Ok(Recognition::Complete)
}
