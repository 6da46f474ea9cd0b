//! An UPDATE computes the key of a partial index only for a row that belongs into it.
//!
//! ```sql
//! CREATE INDEX by_user ON event(body ->> 'user') WHERE json_valid(body); UPDATE event SET body = 'plain'
//! ```
//!
//! The engine evaluates the condition, builds the key, and tests the condition only before it inserts the key. The edited program also tests
//! it before each call in the key that can fail.

use ferrolite_sql_bytecode::instructions::{if_false, index_of, numbered};
use ferrolite_sql_bytecode::operands::expression_output;
use ferrolite_sql_bytecode::programs::{self, at, instructions, target};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

use super::first_use::is_fallible;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    calls(program).next().is_some()
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    for (call, reg) in calls(program).collect::<Vec<_>>() {
        let skip = if_false(reg, target(call + 1));
        programs::insert_before(program, call, [skip])?;
    }
    Ok(Recognition::Complete)
}

/// Returns the address of each such call, and the register with the condition of its index.
fn calls(program: &PreparedProgram) -> impl Iterator<Item = (usize, usize)> {
    let keys = numbered(program)
        .zip(instructions(program).skip(1))
        .filter_map(|pair| {
            let (
                (test, &Insn::IfNot { reg, .. }),
                &Insn::IdxInsert {
                    cursor_id,
                    record_reg,
                    ..
                },
            ) = pair
            else {
                return None;
            };
            index_of(program, cursor_id)?.where_clause.as_ref()?;
            let last_writer = |before: usize, register| {
                (0..before).rfind(|it| match at(program, *it) {
                    Some(&Insn::MakeRecord { dest_reg, .. }) => dest_reg as usize == register,
                    other => other
                        .and_then(expression_output)
                        .is_some_and(|it| it.contains(&register)),
                })
            };
            let record = last_writer(test, record_reg)?;
            Some((last_writer(record, reg)? + 1..record).map(move |it| (it, reg)))
        });
    keys.flatten()
        .filter(|(it, _)| at(program, *it).is_some_and(is_fallible))
}
