//! `PRAGMA case_sensitive_like = ON` also applies to the triggers and CHECK constraints that a statement runs.
//!
//! Their ASTs are shared by all sessions, so the calls are replaced in the compiled programs. Indexes and generated
//! columns must not depend on a session's settings, and their calls look the same. The statement's own program
//! therefore remains unchanged if it uses a table that has such a call, and a trigger that does is rejected. So is such a
//! statement if one of its constraints or WHEN conditions has LIKE too.

use ferrolite_sql_bytecode::instructions::table_of;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{CursorType, Insn, PreparedProgram, programs};
use ferrolite_sql_functions::like::FUNCTION;
use ferrolite_sql_syntax::ast::scope::{EMPTY_SCHEMA, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result, refuse};
use limbo_core::Func;
use turso_parser::ast::{Expr, LikeOperator};

use crate::workarounds::triggers::called_trigger;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(is_like)
}

fn is_like(instruction: &Insn) -> bool {
    matches!(instruction, Insn::Function { func, .. } if func.func.to_string() == "like")
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    if !applies(program) {
        return Ok(Recognition::Complete);
    }
    if has_like(stored_expressions(program))? {
        if program.is_subprogram {
            return refuse(
                "under case_sensitive_like, a trigger cannot use an index or generated column that contains LIKE",
            );
        }
        if has_like(shared_conditions(program))? {
            return refuse(
                "under case_sensitive_like, a statement cannot use LIKE both in an index or generated column and in a \
                 CHECK constraint or a trigger's WHEN; use GLOB in the constraint or trigger",
            );
        }
        return Ok(Recognition::Complete);
    }
    for instruction in programs::instructions_mut(program).filter(|it| is_like(it)) {
        if let Insn::Function { func, .. } = instruction {
            func.func = Func::Dialect(FUNCTION.to_owned());
        }
    }
    Ok(Recognition::Complete)
}

fn has_like<'a>(expressions: impl Iterator<Item = &'a Expr>) -> Result<bool> {
    let (mut found, scope) = (false, Scope::of(&EMPTY_SCHEMA));
    for expr in expressions {
        visit::all_exprs(&mut expr.clone(), &scope, Mode::SYNTAX, |expr, _| {
            found |= match expr {
                Expr::FunctionCall { name, .. } => name.as_str().eq_ignore_ascii_case("like"),
                Expr::Like { op, .. } => *op == LikeOperator::Like,
                _ => false,
            };
        })?;
    }
    Ok(found)
}

/// Returns the CHECK constraints and the conditions of triggers that may be compiled into a program.
fn shared_conditions(program: &PreparedProgram) -> impl Iterator<Item = &Expr> {
    programs::instructions(program).flat_map(|instruction| match instruction {
        Insn::Insert { cursor, .. } => {
            let checks = table_of(program, *cursor)
                .into_iter()
                .flat_map(|it| &it.check_constraints);
            checks.map(|it| &it.expr).collect()
        }
        _ => Vec::from_iter(called_trigger(instruction).and_then(|it| it.when_clause.as_ref())),
    })
}

/// Returns the expressions of the indexes and generated columns that a program may compute.
fn stored_expressions(program: &PreparedProgram) -> impl Iterator<Item = &Expr> {
    programs::cursors(program).flat_map(|cursor| match cursor {
        CursorType::BTreeTable(table) => {
            let columns = table.columns().iter();
            columns.filter_map(|it| it.generated_expr()).collect()
        }
        CursorType::BTreeIndex(index) => {
            let keys = index.columns.iter().filter_map(|it| it.expr.as_deref());
            keys.chain(index.where_clause.as_deref()).collect()
        }
        _ => Vec::new(),
    })
}
