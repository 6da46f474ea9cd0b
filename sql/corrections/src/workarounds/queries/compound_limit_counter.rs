//! LIMIT and OFFSET of a compound query count from the start each time that the query runs.
//!
//! ```sql
//! SELECT * FROM t AS x WHERE id IN (SELECT id FROM t WHERE box = x.box UNION SELECT id FROM u ORDER BY 1 LIMIT ?)
//! ```
//!
//! Unless they are plain numbers, the engine loads them with the program's other constants, directly into the registers
//! that it decrements. A correlated query would then continue with the remainder of its previous run. The edited program
//! keeps a copy of each, and restores it where the query checks that it is an integer.

use ferrolite_sql_bytecode::instructions::{copy, numbered};
use ferrolite_sql_bytecode::operands::expression_output;
use ferrolite_sql_bytecode::programs::{self, address, allocate, at, insert_before, instructions};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

/// A counter that is loaded as a constant.
struct Counter {
    register: usize,
    /// The address of its `MustBeInt`.
    check: usize,
    /// The address of the jump that follows the constants, or `None` if the layout is unknown.
    loaded: Option<usize>,
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    counters(program).next().is_some()
}

fn counters(program: &PreparedProgram) -> impl Iterator<Item = Counter> {
    numbered(program).filter_map(|(check, instruction)| match *instruction {
        Insn::MustBeInt {
            reg,
            target_pc: None,
        } => counter(program, check, reg),
        _ => None,
    })
}

fn counter(program: &PreparedProgram, check: usize, register: usize) -> Option<Counter> {
    let &Insn::Init { target_pc } = at(program, 0)? else {
        return None;
    };
    // A program without constants starts at its second instruction.
    let first = address(target_pc).filter(|first| *first > 1)?;
    let loaded = (first..programs::len(program)).find(
        |it| matches!(at(program, *it), Some(Insn::Goto { target_pc }) if *target_pc == programs::target(1)),
    );
    if loaded.is_some_and(|loaded| (first..loaded).contains(&check)) {
        return None;
    }
    // A check after the constants has been moved by another edit.
    let loaded = loaded.filter(|_| check < first);
    let mut outputs = (first..loaded.unwrap_or(programs::len(program)))
        .filter_map(|it| expression_output(at(program, it)?));
    let is_decremented = |instruction: &Insn| match instruction {
        Insn::DecrJumpZero { reg, .. } | Insn::IfPos { reg, .. } => *reg == register,
        _ => false,
    };
    let is_counter =
        outputs.any(|it| it.contains(&register)) && instructions(program).any(is_decremented);
    is_counter.then_some(Counter {
        register,
        check,
        loaded,
    })
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    for counter in counters(program).collect::<Vec<_>>() {
        let Some(loaded) = counter.loaded else {
            return Ok(Recognition::Failed);
        };
        let initial = allocate(program, 1);
        insert_before(program, loaded, [copy(counter.register, initial, 1)])?;
        insert_before(program, counter.check, [copy(initial, counter.register, 1)])?;
    }
    Ok(Recognition::Complete)
}
