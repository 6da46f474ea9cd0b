//! A statement is planned again without hash joins if it could read the result of a subquery for the wrong row.
//!
//! ```sql
//! SELECT * FROM customer c JOIN orders o ON o.id = (SELECT max(id) FROM orders WHERE customer = c.id) JOIN line ON of_order = o.id
//! ```
//!
//! The engine may run a correlated subquery after the search that needs it, if that is part of the input of a hash join. It also
//! hashes a key with a subquery once, and not for each outer row. Every program is therefore [verified](has_stale_read). Nested loops
//! have neither fault, and use automatic indexes instead. If their program is rejected too, no term with a correlated subquery remains a
//! search key.
//!
//! The commands of a trigger are rewritten once for all statements, so they get the safe form wherever a program could be rejected.

use std::cell::Cell;

use ferrolite_sql_bytecode::instructions::{index_of, numbered};
use ferrolite_sql_bytecode::programs::{self, address, instructions};
use ferrolite_sql_bytecode::regions::has_stale_read;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result, refuse};
use ferrolite_sql_syntax::edits::hash_joins::reading;
use turso_parser::ast::{Expr, FromClause, Operator, Stmt};

use super::terms::{Contents, conjuncts};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    First,
    Rejected,
    NestedLoops,
    WithoutKeys,
}

thread_local! {
    static ATTEMPT: Cell<Attempt> = const { Cell::new(Attempt::First) };
}

/// Restores the attempt of an enclosing compilation, also when the engine panics.
struct Restore(Attempt);

impl Drop for Restore {
    fn drop(&mut self) {
        ATTEMPT.set(self.0);
    }
}

/// Runs `compile`, and repeats it with safer forms while its program is [rejected](verify).
pub fn with_fallback<T>(mut compile: impl FnMut() -> T) -> T {
    let _restore = Restore(ATTEMPT.replace(Attempt::First));
    for next in [Attempt::NestedLoops, Attempt::WithoutKeys] {
        let compiled = compile();
        if ATTEMPT.replace(next) != Attempt::Rejected {
            return compiled;
        }
    }
    compile()
}

/// Whether the statement that is being compiled needs the safe form.
pub(crate) fn is_required() -> bool {
    matches!(ATTEMPT.get(), Attempt::NestedLoops | Attempt::WithoutKeys)
}

/// Rejects a program, with those that it calls, unless each result of a subquery is current wherever it is read.
pub fn verify(program: &PreparedProgram) -> Result {
    if !programs::any(program, &|it| {
        has_stale_read(it) || abandons_unmatched_rows(it) || reads_finished_index(it)
    }) {
        return Ok(());
    }
    ATTEMPT.set(Attempt::Rejected);
    refuse(
        "this statement is not supported, because a correlated subquery could be evaluated for the wrong row; move the subquery \
         into FROM, and report this error",
    )
}

/// Whether the subroutine for an unmatched row of a hash join may not return. An EXISTS that has become a join leaves it for an outer loop.
fn abandons_unmatched_rows(program: &PreparedProgram) -> bool {
    let mut pairs = instructions(program).zip(instructions(program).skip(1));
    pairs.any(|pair| {
        let (
            &Insn::Gosub {
                target_pc,
                return_reg: own,
            },
            Insn::HashNextUnmatched { .. },
        ) = pair
        else {
            return false;
        };
        let mut furthest = None;
        for (here, instruction) in numbered(program).skip(address(target_pc).unwrap_or(0)) {
            match *instruction {
                Insn::Goto { target_pc } => furthest = furthest.max(address(target_pc)),
                Insn::Return { return_reg, .. } if return_reg == own => {
                    return furthest > Some(here);
                }
                _ => {}
            }
        }
        false
    })
}

/// Whether a hash join takes an expression from an index whose loop has ended with the join's materialized input.
fn reads_finished_index(program: &PreparedProgram) -> bool {
    let (mut opened, mut finished) = (Vec::new(), Vec::new());
    instructions(program).any(|instruction| {
        match instruction {
            Insn::OpenRead { cursor_id, .. } => {
                finished.retain(|it| it != cursor_id);
                opened.push(*cursor_id);
            }
            Insn::Insert { table_name, .. } if table_name.starts_with("hash_build_input") => {
                finished.append(&mut opened)
            }
            Insn::Column { cursor_id, .. } | Insn::ColumnRange { cursor_id, .. }
                if finished.contains(cursor_id) =>
            {
                return index_of(program, *cursor_id)
                    .is_some_and(|index| index.columns.iter().any(|it| it.expr.is_some()));
            }
            _ => {}
        }
        false
    })
}

/// Gives each join the safe form if that is required. Otherwise only those for which the engine may panic, before there is a program.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, is_trigger: bool) -> Result {
    let mut is_correlated = false;
    if is_trigger {
        visit::all_exprs(stmt, scope, Mode::NAMES, |expr, scope| {
            let column = scope.column_through_joins(expr);
            is_correlated |= column.is_some_and(|it| it.depth > 0);
        })?;
    }
    match is_correlated || is_required() {
        true => super::each_filter(stmt, scope, use_nested_loops),
        false if is_trigger => super::each_filter(stmt, scope, avoid_indexed_expressions),
        false => super::each_filter(stmt, scope, avoid_mixed_keys),
    }
}

fn use_nested_loops(
    from: Option<&mut FromClause>,
    condition: &mut Option<Box<Expr>>,
    scope: &Scope<'_>,
) -> Result {
    // The subquery of a search key would not run for the unmatched rows of a RIGHT JOIN.
    if ATTEMPT.get() == Attempt::WithoutKeys || from.as_deref().is_some_and(properties::has_right) {
        for (term, _) in conjuncts(from, condition.as_deref_mut(), scope) {
            if Contents::of(term, scope)?.has_correlated_query {
                *term = properties::not_indexed(std::mem::take(term));
            }
        }
    }
    let joined = scope
        .sources
        .iter()
        .filter(|_| scope.sources.len() > 1 || is_required());
    for read in joined.filter_map(|source| reading(source, scope)) {
        *condition = properties::both(condition.take(), Some(Box::new(read)));
    }
    Ok(())
}

/// See [`reads_finished_index`]. The input of a hash join is materialized only if it is a join itself.
fn avoid_indexed_expressions(
    from: Option<&mut FromClause>,
    condition: &mut Option<Box<Expr>>,
    scope: &Scope<'_>,
) -> Result {
    let tables = scope.sources.iter().filter_map(|it| it.table());
    let indexes = tables.flat_map(|it| scope.schema.get_indices(MAIN, it.get_name()));
    match scope.sources.len() > 2
        && indexes
            .flat_map(|it| &it.columns)
            .any(|it| it.expr.is_some())
    {
        true => use_nested_loops(from, condition, scope),
        false => Ok(()),
    }
}

/// The engine attributes a key to one table even if its subqueries read others.
fn avoid_mixed_keys(
    mut from: Option<&mut FromClause>,
    condition: &mut Option<Box<Expr>>,
    scope: &Scope<'_>,
) -> Result {
    let mut is_mixed = false;
    for (term, _) in conjuncts(from.as_deref_mut(), condition.as_deref_mut(), scope) {
        if let Expr::Binary(left, Operator::Equals, right) = term
            && scope.sources.len() > 2
        {
            let keys = [Contents::of(left, scope)?, Contents::of(right, scope)?];
            is_mixed |= keys.iter().all(|it| it.direct.len() == 1)
                && keys.iter().any(|it| it.tables.len() > 1);
        }
    }
    match is_mixed {
        true => use_nested_loops(from, condition, scope),
        false => Ok(()),
    }
}
