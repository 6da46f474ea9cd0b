//! A subquery runs when its result is first needed. So does a constant expression that can fail.
//!
//! ```sql
//! SELECT * FROM post WHERE ?1 = '' OR id IN (SELECT rowid FROM words WHERE words MATCH ?1)
//! UPDATE t SET a = CASE WHEN id = 1 THEN 0 ELSE (SELECT max(a) FROM t) END
//! UPDATE t SET body = json(?1) WHERE json_valid(?1)
//! ```
//!
//! The engine runs them in advance, whichever branch is taken. They then fail or take time for nothing, and miss the rows that have
//! changed before their first use. This rule chooses the [regions](regions::first_use) to defer.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use ferrolite_sql_bytecode::instructions::{index_of, numbered, table_of};
use ferrolite_sql_bytecode::programs::{self, address, at, instructions};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::regions::{self, Region};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_functions::can_fail;
use ferrolite_sql_runtime::virtual_tables::stand_in;
use ferrolite_sql_syntax::ast::visit::Result;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    instructions(program).any(|it| matches!(it, Insn::Once { .. } | Insn::BeginSubrtn { .. }))
        || fallible_constants(program).next().is_some()
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let mut found = regions::subqueries(program);
    let mut known = HashMap::new();
    let mut is_written = |address| {
        let table = match at(program, address) {
            Some(&Insn::OpenRead { cursor_id, .. }) => table(program, cursor_id),
            Some(Insn::VOpen { .. }) => None,
            _ => return false,
        };
        *known.entry(table).or_insert_with(|| {
            table.map_or_else(|| stand_in::is_used(program), |it| writes(program, it))
        })
    };
    // SQLite completes the query of an INSERT first if it reads a changed table. The engine may write while it still runs.
    for source in streamed_sources(program) {
        found
            .retain(|it| !source.contains(&it.code.start) || !it.code.clone().any(&mut is_written));
    }
    found.extend(fallible_constants(program));
    regions::first_use::mark(program, found);
    Ok(Recognition::Complete)
}

/// Whether an instruction fails for some values.
pub(super) fn is_fallible(instruction: &Insn) -> bool {
    match instruction {
        Insn::Function { func, .. } => can_fail(&func.func.to_string(), func.arg_count),
        other => matches!(other, Insn::Halt { .. }),
    }
}

fn fallible_constants(program: &PreparedProgram) -> impl Iterator<Item = Region> {
    regions::constants(program).filter(|it| {
        it.code
            .clone()
            .filter_map(|it| at(program, it))
            .any(is_fallible)
    })
}

/// Returns the code of each coroutine whose rows are written to a table one by one.
fn streamed_sources(program: &PreparedProgram) -> Vec<Range<usize>> {
    let (mut written, mut coroutines, mut found) = (HashSet::new(), Vec::new(), Vec::new());
    for (here, instruction) in numbered(program) {
        match *instruction {
            Insn::OpenWrite { cursor_id, .. } => _ = written.insert(cursor_id),
            Insn::InitCoroutine {
                yield_reg,
                jump_on_definition,
                ..
            } => {
                coroutines.extend(address(jump_on_definition).map(|end| (yield_reg, here..end)));
            }
            Insn::Yield {
                yield_reg,
                end_offset,
                ..
            } if !written.is_empty() => {
                let mut body =
                    (here..address(end_offset).unwrap_or(0)).filter_map(|it| at(program, it));
                if body
                    .any(|it| matches!(it, Insn::Insert { cursor, .. } if written.contains(cursor)))
                {
                    found.extend(
                        coroutines
                            .extract_if(.., |it| it.0 == yield_reg)
                            .map(|it| it.1),
                    );
                }
            }
            _ => {}
        }
    }
    found
}

/// The name of the table of a cursor on a table or an index.
fn table(program: &PreparedProgram, cursor: usize) -> Option<&str> {
    let indexed = || index_of(program, cursor).map(|it| it.table_name.as_str());
    (table_of(program, cursor).map(|it| it.name.as_str())).or_else(indexed)
}

/// Whether a program or its triggers write a table.
fn writes(program: &PreparedProgram, name: &str) -> bool {
    programs::any(program, &|one| {
        instructions(one).any(|it| {
            matches!(*it, Insn::OpenWrite { cursor_id, .. }
                if table(one, cursor_id).is_some_and(|it| it.eq_ignore_ascii_case(name)))
        })
    })
}
