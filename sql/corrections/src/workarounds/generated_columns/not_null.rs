//! NOT NULL on a generated column is checked once the new row is complete.
//!
//! ```sql
//! CREATE TABLE line(total AS (qty * 2) NOT NULL, qty);
//! UPDATE line SET qty = qty + 1;
//! ```
//!
//! In an UPDATE the engine checks such a column while it is still loading the row, so the value may be computed from
//! registers that are empty or outdated. With a BEFORE trigger, and in an upsert, it does not check the column at all.
//!
//! The engine's in-memory table therefore gets a CHECK constraint for the column, and loses NOT NULL if that could fail
//! wrongly. In the program, the error of that CHECK is turned into the error of NOT NULL.
//!
//! A CHECK has no conflict clause, so the error says that the column's own clause was not applied. Under
//! `ignore_check_constraints` the engine omits the CHECK, and a write that depends on it is rejected.

use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::programs::{self, at};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{InsertFlags, Insn, PreparedProgram};
use ferrolite_sql_runtime::error::code;
use ferrolite_sql_runtime::transaction;
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use limbo_core::Statement;
use limbo_core::schema::{
    BTreeTable, CheckConstraint, Column, collect_column_dependencies_of_expr,
};
use turso_parser::ast::{Expr, Name, ResolveType};

use super::row_writes;

/// Precedes `table.column` in the name of such a CHECK, and the note on a conflict clause that may follow. No declared name contains it.
const MARK: char = '\0';

/// Adds the CHECK constraints to a table. They precede the declared ones, as NOT NULL does.
pub(crate) fn add_checks(table: &mut Arc<BTreeTable>) {
    let declared = Arc::clone(table);
    for (position, column) in declared.columns().iter().enumerate().rev() {
        let (Some(name), Some(expr)) = (&column.name, column.generated_expr()) else {
            continue;
        };
        if !column.notnull() {
            continue;
        }
        let table = Arc::make_mut(table);
        let note = match column.notnull_conflict_clause {
            Some(ResolveType::Ignore | ResolveType::Fail | ResolveType::Rollback) => format!(
                "{MARK}; the statement was aborted, because the ON CONFLICT clause of this generated column is not \
                 supported here; use the statement's OR clause"
            ),
            _ => String::new(),
        };
        let check = CheckConstraint {
            name: Some(format!("{MARK}{}.{name}{note}", table.name)),
            expr: Expr::NotNull(Box::new(Expr::Id(Name::exact(name.clone())))),
            source: None,
            column: Some(name.clone()),
        };
        table.check_constraints.insert(0, check);
        let is_loaded = |(nth, source): (usize, &Column)| {
            nth < position && !source.is_generated() && !source.is_rowid_alias()
        };
        let sources = collect_column_dependencies_of_expr(expr, declared.columns());
        if !sources
            .iter()
            .all(|it| declared.get_column(it).is_some_and(is_loaded))
        {
            set_not_null(table, name, false);
        }
    }
}

/// Restores the declared form of a table.
pub(crate) fn restore(table: &mut Arc<BTreeTable>) {
    for name in checked_columns(table)
        .map(str::to_owned)
        .collect::<Vec<_>>()
    {
        let table = Arc::make_mut(table);
        table.check_constraints.retain(|check| !is_added(check));
        set_not_null(table, &name, true);
    }
}

/// The columns whose NOT NULL a CHECK enforces.
fn checked_columns(table: &BTreeTable) -> impl Iterator<Item = &str> {
    let added = table.check_constraints.iter().filter(|it| is_added(it));
    added.filter_map(|check| check.column.as_deref())
}

fn is_added(check: &CheckConstraint) -> bool {
    check.name.as_ref().is_some_and(|it| it.starts_with(MARK))
}

fn set_not_null(table: &mut BTreeTable, name: &str, value: bool) {
    let mut columns = table.columns_mut();
    if let Some(column) = columns
        .iter_mut()
        .find(|it| it.name.as_deref() == Some(name))
    {
        column.set_notnull(value);
    }
}

fn is_check_error(instruction: &Insn) -> bool {
    matches!(instruction, Insn::Halt { description, .. } if description.starts_with(MARK))
}

pub(crate) fn has_check_errors(program: &PreparedProgram) -> bool {
    numbered(program).any(|(_, it)| is_check_error(it))
}

/// Makes the added constraints fail as NOT NULL does.
pub(crate) fn edit_errors(program: &mut PreparedProgram) -> Result<Recognition> {
    let has_or_clause = program.resolve_type != ResolveType::Abort;
    for instruction in programs::instructions_mut(program).filter(|it| is_check_error(it)) {
        if let Insn::Halt {
            constraint_info,
            err_code,
            description,
            ..
        } = instruction
        {
            *constraint_info = None;
            *err_code = code::CONSTRAINT_NOTNULL as usize;
            let parts = if has_or_clause { 1 } else { 2 };
            *description = description.split(MARK).skip(1).take(parts).collect();
        }
    }
    Ok(Recognition::Complete)
}

/// Rejects a client's statement that needs one of the added constraints while `ignore_check_constraints` is on.
pub fn check_enforced(statement: &Statement) -> Result {
    let program = statement.get_program();
    let prepared = program.prepared();
    if program.connection.check_constraints_ignored()
        && prepared.change_cnt_on
        && programs::any(prepared, &needs_check)
    {
        return refuse(
            "this statement is not supported under PRAGMA ignore_check_constraints, because the SQL engine would not \
             check NOT NULL on a generated column; switch the PRAGMA off",
        );
    }
    Ok(())
}

/// Whether a program writes a generated column whose NOT NULL the engine itself may not check.
fn needs_check(program: &PreparedProgram) -> bool {
    row_writes(program).any(|write| {
        let is_update = matches!(
            at(program, write.address),
            Some(Insn::Insert { flag, .. }) if flag.has(InsertFlags::SKIP_LAST_ROWID)
        );
        // The engine checks an INSERT, and a plain UPDATE without triggers.
        let is_skipped =
            is_update && (transaction::calls(program) || row_writes(program).count() > 1);
        let mut columns = checked_columns(&write.table).filter_map(|it| write.table.get_column(it));
        columns.any(|(_, column)| is_skipped || !column.notnull())
    })
}
