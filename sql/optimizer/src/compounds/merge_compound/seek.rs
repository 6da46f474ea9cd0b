//! Lets an arm seek to the first key of the other side, instead of returning all rows before it.

use ferrolite_sql_bytecode::instructions::{copy, if_null, numbered, read_column};
use ferrolite_sql_bytecode::operands::expression_output;
use ferrolite_sql_bytecode::programs::{self, allocate, at, goto, target};
use ferrolite_sql_bytecode::seeks::Bound;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use limbo_core::types::ValueType;
use turso_parser::ast::SortOrder;

use super::layout::{Arm, Key};
use crate::index_order::scan::{self, Scan};

/// Another entry into the coroutine of an arm. It continues with the first row that does not sort before a value.
pub(super) struct Seek {
    /// The register of the coroutine.
    coroutine: usize,
    entry: usize,
    /// The register of the value.
    value: usize,
    /// A table would convert any other value than an integer.
    needs_integer: bool,
}

impl Seek {
    /// Appends the entry, if the outermost loop of the arm is ordered by the key.
    pub(super) fn of(program: &mut PreparedProgram, arm: &Arm, key: &Key) -> Option<Self> {
        let scan = ordered_loop(program, arm, key)?;
        let (entry, fixed) = (programs::len(program), scan.fixed_columns());
        let register = allocate(program, fixed + 1);
        let prefix = (0..fixed).map(|column| read_column(scan.cursor, column, register + column));
        let from = Bound {
            register,
            count: fixed + 1,
            is_inclusive: true,
        };
        let seek = scan.seek(scan.is_forward, Some(from), scan.exit);
        programs::append(program, prefix.chain([seek, goto(scan.top)]));
        Some(Self {
            coroutine: arm.register,
            entry,
            value: register + fixed,
            needs_integer: scan.index.is_none(),
        })
    }

    /// Returns the code for the address `start` that makes the arm seek to the value in a register when it is resumed next.
    /// The code continues at `done`.
    pub(super) fn prepare(&self, start: usize, value: usize, done: usize) -> Vec<Insn> {
        let mut code = vec![if_null(value, target(done))];
        if self.needs_integer {
            let is_integer = Insn::IsType {
                reg: value,
                target_pc: target(start + 3),
                value_type: ValueType::Integer,
            };
            code.extend([is_integer, goto(done)]);
        }
        let enter = Insn::InitCoroutine {
            yield_reg: self.coroutine,
            jump_on_definition: target(done),
            start_offset: target(self.entry),
        };
        code.extend([copy(value, self.value, 1), enter]);
        code
    }
}

fn ordered_loop(program: &PreparedProgram, arm: &Arm, key: &Key) -> Option<Scan> {
    let register = arm.columns + key.column;
    let code = || numbered(program).take(arm.end).skip(arm.start);
    let outputs = code().filter_map(|(address, it)| Some((address, expression_output(it)?)));
    let mut writes = outputs.filter(|(_, output)| output.contains(&register));
    let ((address, output), None) = (writes.next()?, writes.next()) else {
        return None;
    };
    let (loads, _) = scan::loads(program, address + 1, output.clone())?;
    let load = loads.get(register - output.start)?;
    let scan = Scan::around(program, load.cursor, address)?;
    let columns = scan.index.as_ref().map_or(&[][..], |it| &it.columns);
    let order = match (load.column, columns.get(scan.fixed_columns())) {
        (None, None) if key.info.nulls_order.is_none() => SortOrder::Asc,
        (Some(position), Some(column))
            if position == scan.fixed_columns()
                && column.collation == key.info.collation
                && column.nulls_order.is_none()
                && key.info.nulls_order.is_none() =>
        {
            column.order
        }
        _ => return None,
    };
    let mut yields = code().filter(
        |(_, it)| matches!(it, Insn::Yield { yield_reg, .. } if *yield_reg == arm.register),
    );
    let is_ordered = scan.is_forward == (order == key.info.sort_order)
        && yields.all(|(at, _)| (address..scan.step).contains(&at))
        && matches!(at(program, scan.exit)?, Insn::EndCoroutine { yield_reg } if *yield_reg == arm.register);
    is_ordered.then_some(scan)
}
