//! `PRAGMA case_sensitive_like = ON` also applies to the triggers and CHECK constraints that a statement runs.
//!
//! Their ASTs are shared by all sessions, so the calls are replaced in the compiled programs. Indexes and generated
//! columns must not depend on a session's settings, and their calls look the same. The statement's own program
//! therefore remains unchanged if it uses a table that has such a call, and a trigger that does is rejected.

use limbo_core::vdbe::builder::CursorType;
use limbo_core::vdbe::insn::Insn;
use limbo_core::{Func, LimboError, PreparedProgram};
use turso_parser::ast::{Expr, LikeOperator};

use crate::ast::scope::{EMPTY_SCHEMA, Scope};
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::engine::programs;
use crate::functions::like::FUNCTION;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(is_like)
}

fn is_like(instruction: &Insn) -> bool {
    matches!(instruction, Insn::Function { func, .. } if func.func.to_string() == "like")
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    if !applies(program) {
        return Ok(());
    }
    for mut expr in stored_expressions(program).cloned().collect::<Vec<_>>() {
        let mut found = HasLike(false);
        visit::expr(&mut expr, &Scope::of(&EMPTY_SCHEMA), &mut found)?;
        if found.0 && program.is_subprogram {
            return Err(LimboError::ParseError(
                "under case_sensitive_like, a trigger cannot use an index or generated column that contains LIKE"
                    .to_owned(),
            ));
        }
        if found.0 {
            return Ok(());
        }
    }
    for (instruction, _) in program.insns.iter_mut().filter(|(it, _)| is_like(it)) {
        if let Insn::Function { func, .. } = instruction {
            func.func = Func::Dialect(FUNCTION.to_owned());
        }
    }
    Ok(())
}

/// Returns the expressions of the indexes and generated columns that a program may compute.
fn stored_expressions(program: &PreparedProgram) -> impl Iterator<Item = &Expr> {
    program
        .cursor_ref
        .iter()
        .flat_map(|(_, cursor)| match cursor {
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

struct HasLike(bool);

impl Visitor for HasLike {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        self.0 |= match expr {
            Expr::FunctionCall { name, .. } => name.as_str().eq_ignore_ascii_case("like"),
            Expr::Like { op, .. } => *op == LikeOperator::Like,
            _ => false,
        };
        Ok(Descend::Yes)
    }
}
