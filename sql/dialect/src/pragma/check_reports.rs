//! The reports of `integrity_check` and `quick_check`, as SQLite makes them.
//!
//! The engine names tables and indexes in lowercase. It also reports violations of CHECK constraints while
//! `ignore_check_constraints` is on; the jump over each such report is made unconditional.

use std::collections::HashMap;

use ferrolite_sql_bytecode::Insn;
use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::programs::{self, Handle};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_schema::schema_rows;
use ferrolite_sql_syntax::ast::visit::Result;

/// Edits a statement that has just been compiled, if it is one of these PRAGMAs.
pub(crate) fn edit<S: Handle>(statement: S) -> Result<S> {
    let program = statement.get().get_program();
    let is_check = |it: &Insn| matches!(it, Insn::IntegrityCk { .. });
    if super::pragma(statement.get().get_sql()).is_none()
        || !programs::instructions(program.prepared()).any(is_check)
    {
        return Ok(statement);
    }
    let ignores_checks = program.connection.check_constraints_ignored();
    // A damaged schema table is for the check to report.
    let rows = schema_rows::all_rows(&program.connection).unwrap_or_default();
    let names = rows
        .into_iter()
        .map(|it| (it.name.to_ascii_lowercase(), it.name));
    let names: HashMap<String, String> = names.collect();
    crate::edited(statement, |edited| {
        for instruction in programs::instructions_mut(edited) {
            if let Insn::String8 { value, .. } = instruction
                && let Some(report) = with_written_name(value, &names)
            {
                *value = report;
            }
        }
        if !ignores_checks {
            return Ok(());
        }
        let reports = numbered(edited).filter(|(_, it)| {
            matches!(it, Insn::String8 { value, .. } if value.starts_with("CHECK constraint failed in "))
        });
        for report in reports.map(|(address, _)| address).collect::<Vec<_>>() {
            let test = report.saturating_sub(1);
            match programs::at(edited, test) {
                Some(&Insn::If { target_pc, .. }) => {
                    drop(programs::replace(edited, test, Insn::Goto { target_pc })?)
                }
                _ => Recognition::Failed.require(&"ignore_check_constraints")?,
            }
        }
        Ok(())
    })
}

/// Returns a report with the name of its table or index as it was written.
fn with_written_name(report: &str, names: &HashMap<String, String>) -> Option<String> {
    let mut starts = [" in index ", " from index ", " failed in ", " value in "].into_iter();
    let (before, start, rest) = starts.find_map(|start| {
        let (before, rest) = report.split_once(start)?;
        Some((before, start, rest))
    })?;
    let column = rest.find('.').filter(|_| !names.contains_key(rest));
    let (name, column) = rest.split_at(column.unwrap_or(rest.len()));
    Some(format!("{before}{start}{}{column}", names.get(name)?))
}
