//! `integrity_check` and `quick_check` skip CHECK constraints while `ignore_check_constraints` is on.
//!
//! The engine always reports violations. The jump over each such report is made unconditional.

use ferrolite_sql_bytecode::Insn;
use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::programs::{self, Handle};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_syntax::ast::visit::Result;

/// Edits a statement that has just been compiled, if it is one of these PRAGMAs.
pub(crate) fn skip<S: Handle>(statement: S) -> Result<S> {
    let connection = &statement.get().get_program().connection;
    if !connection.check_constraints_ignored() || super::pragma(statement.get().get_sql()).is_none()
    {
        return Ok(statement);
    }
    crate::edited(statement, |edited| {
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
