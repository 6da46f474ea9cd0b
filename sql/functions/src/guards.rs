//! Bytecode patching: adds the checks of the function [table](super::table) to a compiled program.
//!
//! The engine has no hook for operators and aggregates, and some functions need state that only the engine has. By the
//! time a statement is compiled, its views, triggers, defaults, constraints, generated columns and index expressions
//! are all instructions, so one pass over them reaches every use. An instruction is either replaced by a call of a
//! function of this crate, or moved to the end of the program between two checks:
//!
//! ```text
//!  7 Function strftime        7 Goto 20        20 Function (admit the arguments)
//!                                              21 Function strftime
//!                                              22 Function (check the result)
//!                                              23 Goto 8
//! ```
//!
//! No other instruction changes its address. A program without such instructions is only read.

use std::panic::Location;
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::native::{self};
use ferrolite_sql_bytecode::programs::{self, Handle, goto};
use ferrolite_sql_bytecode::{Affinity, CursorType, Insn, PreparedProgram};
use ferrolite_sql_runtime::budget::admit_value;
use limbo_core::schema::Table;
use limbo_core::{Connection, Func, QueryMode, Value};

use super::arguments::{Arguments, Result, bytes, check_size, checked, sum, text_size};
use super::extensions::vectors;
use super::invalid_text::{self, Check, Treatment};
use super::table::{self, Admit, Guard, Run};
use super::{declared_text, json, strings};

/// Returns a statement that has just been prepared, with checks around its functions and operators.
pub fn guard<S: Handle>(statement: S) -> Result<S> {
    edit_programs(statement, |program, _| needs_changes(program), patch)
}

/// Edits all programs of a statement that has just been prepared, if one of them needs that. EXPLAIN remains unedited.
#[track_caller]
pub fn edit_programs<S: Handle>(
    statement: S,
    is_needed: impl Fn(&PreparedProgram, &Connection) -> bool,
    edit: impl Fn(&mut PreparedProgram, &Arc<Connection>) -> Result,
) -> Result<S> {
    let program = statement.get().get_program();
    if statement.get().get_query_mode() != QueryMode::Normal
        || !programs::any(program.prepared(), &|it| is_needed(it, &program.connection))
    {
        return Ok(statement);
    }
    let (connection, editor) = (Arc::clone(&program.connection), Location::caller());
    programs::with_program(statement, |mut program| {
        programs::edit_all_as(editor, &mut program, &mut |it| edit(it, &connection))?;
        Ok(program)
    })
}

/// Wraps a function of this crate in the form in which the engine calls extensions. It reads its arguments in place.
pub(crate) fn native(name: &str, run: Run) -> Result<Func> {
    native::function(name, move |connection, registers| {
        checked(run(connection, Arguments::Registers(registers))?)
    })
}

#[derive(Debug, Clone, Copy)]
enum Native {
    Run(Run),
    Admit(Admit),
}

impl Native {
    fn call(
        self,
        connection: &Arc<Connection>,
        check: Option<Check>,
        arguments: Span,
        result: usize,
    ) -> Result<Insn> {
        native::call(
            connection,
            "ferrolite_guard",
            arguments,
            result,
            move |connection, registers| {
                let arguments = Arguments::Registers(registers);
                check.map_or(Ok(()), |check| check.run(arguments))?;
                match self {
                    Self::Run(run) => checked(run(connection, arguments)?),
                    Self::Admit(admit) => admit(arguments).map(|()| Value::Null),
                }
            },
        )
    }
}

/// Consecutive registers: the first, and how many.
pub(crate) type Span = (usize, usize);

/// What replaces an instruction.
enum Change {
    /// A call that writes to the same register.
    Swap {
        run: Run,
        arguments: Span,
        result: usize,
    },
    /// The same instruction between checks.
    Surround {
        before: Option<(Admit, Span)>,
        after: Option<(Admit, Span)>,
    },
    /// The same instruction, and then a call that replaces the value in a register.
    Convert { run: Run, register: usize },
}

/// Returns the change of an instruction. Its first call also makes the check of `treatment`.
fn treated(
    instruction: &Insn,
    program: &PreparedProgram,
    treatment: Option<Treatment>,
) -> Option<Change> {
    let is_binary = matches!(treatment, Some(Treatment::Binary));
    let change = change(instruction, program, is_binary);
    let Some(Treatment::Checked(_, operands)) = treatment else {
        return change;
    };
    let (before, after) = (None, None);
    let mut change = change.unwrap_or(Change::Surround { before, after });
    if let Change::Surround { before, .. } = &mut change {
        before.get_or_insert(((|_| Ok(())) as Admit, operands));
    }
    Some(change)
}

fn change(instruction: &Insn, program: &PreparedProgram, is_binary: bool) -> Option<Change> {
    let surround = |before, after| Some(Change::Surround { before, after });
    let result = |register: usize| Some((check_result as Admit, (register, 1)));
    match *instruction {
        Insn::Column { .. } | Insn::ColumnRange { .. } => Some(Change::Convert {
            run: declared_text::run,
            register: declared_text::register(instruction, program)?,
        }),
        Insn::Concat { lhs, rhs, dest } => Some(Change::Swap {
            // The operands are the two ends of the span.
            run: match (lhs <= rhs, is_binary) {
                (true, false) => join_ends::<false, false>,
                (false, false) => join_ends::<true, false>,
                (true, true) => join_ends::<false, true>,
                (false, true) => join_ends::<true, true>,
            },
            arguments: (lhs.min(rhs), lhs.abs_diff(rhs) + 1),
            result: dest,
        }),
        Insn::Cast {
            reg,
            affinity: Affinity::Text,
        } => surround(Some((admit_cast, (reg, 1))), None),
        Insn::Function {
            start_reg,
            dest,
            ref func,
            ..
        } => {
            let arguments = (start_reg, func.arg_count);
            let run = match table::find(&func.func.to_string())?.1 {
                Guard::Swapped(run) => run,
                Guard::Distance(metric) => {
                    vectors::distance_function(metric, vectors::summation(program))
                }
                // In a nested statement the engine resolves names without the dialect.
                Guard::Replaced(run, ..) | Guard::Volatile(run, ..)
                    if !matches!(func.func, Func::Dialect(_) | Func::External(_)) =>
                {
                    run
                }
                Guard::Admitted(admit) => return surround(Some((admit, arguments)), result(dest)),
                Guard::Checked => return surround(None, result(dest)),
                _ => return None,
            };
            Some(Change::Swap {
                run,
                arguments,
                result: dest,
            })
        }
        Insn::AggStep { ref data } if accumulates(data.func.as_str()) => {
            surround(None, Some((check_accumulator, (data.acc_reg, 1))))
        }
        Insn::AggFinal {
            register: state @ dest,
            ref func,
        }
        | Insn::AggValue {
            acc_reg: state,
            dest_reg: dest,
            ref func,
        } if accumulates(func.as_str()) => {
            let admit = match func.as_str().starts_with("json_") {
                true => json::admit_accumulated,
                false => admit_accumulated,
            };
            surround(Some((admit, (state, 1))), result(dest))
        }
        Insn::VFilter {
            cursor_id,
            args_reg,
            arg_count,
            ..
        } if reads_json(program, cursor_id) => {
            surround(Some((json::admit_selected, (args_reg, arg_count))), None)
        }
        // Ferrolite's own function needs neither of the following.
        Insn::VColumn { cursor_id, .. }
            if json_table(program, cursor_id)
                .is_some_and(|it| it.get_name() == json::each::NAME) =>
        {
            None
        }
        Insn::VColumn {
            cursor_id,
            column: 0,
            dest,
        } if reads_json(program, cursor_id) => Some(Change::Convert {
            run: json::unescape_key,
            register: dest,
        }),
        Insn::VColumn {
            cursor_id, dest, ..
        } if reads_json(program, cursor_id) => surround(None, result(dest)),
        _ => None,
    }
}

fn accumulates(aggregate: &str) -> bool {
    matches!(table::find(aggregate), Some((_, Guard::Accumulated)))
}

/// Whether a cursor belongs to `json_each()` or `json_tree()`. The other table-valued functions return numbers or parts of the schema.
pub(crate) fn reads_json(program: &PreparedProgram, cursor: usize) -> bool {
    json_table(program, cursor).is_some()
}

pub(crate) fn json_table(program: &PreparedProgram, cursor: usize) -> Option<Table> {
    let CursorType::VirtualTable(table) = programs::cursor(program, cursor)? else {
        return None;
    };
    let table = Table::Virtual(Arc::clone(table));
    (table.get_name().starts_with("json")
        && ferrolite_sql_runtime::virtual_tables::of(&table).is_none())
    .then_some(table)
}

/// Returns the operands at the two ends of a span. With `REVERSED`, the left one is last.
pub(crate) fn operands<const REVERSED: bool>(arguments: Arguments<'_>) -> [&Value; 2] {
    let last = arguments.len().saturating_sub(1);
    let order = if REVERSED { [last, 0] } else { [0, last] };
    order.map(|index| arguments.get(index))
}

fn join_ends<const REVERSED: bool, const BINARY: bool>(
    _: &Connection,
    arguments: Arguments<'_>,
) -> Result<Value> {
    let [left, right] = operands::<REVERSED>(arguments);
    match BINARY {
        true => strings::join_bytes(left, right),
        false => strings::join(left, right),
    }
}

/// Only a blob grows when it is cast to text.
fn admit_cast(arguments: Arguments<'_>) -> Result {
    match arguments.get(0) {
        blob @ Value::Blob(_) => admit_value(text_size(blob)),
        _ => Ok(()),
    }
}

fn check_result(arguments: Arguments<'_>) -> Result {
    check_size(bytes(arguments.get(0)).len())
}

/// A lower bound of the size that a part of an accumulator has in the result. Blobs are JSONB, which can be longer than its text.
fn accumulated_size(part: &Value) -> usize {
    match part {
        Value::Blob(blob) => blob.len() / 2,
        _ => bytes(part).len(),
    }
}

/// Stops an aggregate at the row that makes it too large. The first part of an accumulator is the result so far.
fn check_accumulator(arguments: Arguments<'_>) -> Result {
    check_size(arguments.accumulator().first().map_or(0, accumulated_size))
}

fn admit_accumulated(arguments: Arguments<'_>) -> Result {
    admit_value(match arguments.accumulator() {
        // `array_agg()` keeps a count and the elements.
        [Value::Numeric(_), elements @ ..] => sum(elements.iter().map(|it| bytes(it).len() + 1)),
        parts => parts.first().map_or(0, accumulated_size),
    })
}

fn needs_changes(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(|instruction| change(instruction, program, false).is_some())
        || invalid_text::treatments(program)
            .iter()
            .any(Option::is_some)
}

fn patch(program: &mut PreparedProgram, connection: &Arc<Connection>) -> Result {
    json::hidden_columns::edit(program)?;
    let scratch = programs::allocate(program, 1);
    let writes_schema = declared_text::writes_schema(program);
    let treatments = invalid_text::treatments(program);
    let changes = numbered(program).filter_map(|(address, instruction)| {
        let treatment = treatments.get(address).copied().flatten();
        let change = treated(instruction, program, treatment)?;
        let is_kept = writes_schema
            && matches!(change, Change::Convert { .. })
            && !matches!(instruction, Insn::VColumn { .. });
        (!is_kept).then_some((address, change, treatment))
    });
    for (address, change, treatment) in changes.collect::<Vec<_>>() {
        let check = match treatment {
            Some(Treatment::Checked(check, _)) => Some(check),
            _ => None,
        };
        let (before, after) = match change {
            Change::Swap {
                run,
                arguments,
                result,
            } => {
                let call = Native::Run(run).call(connection, check, arguments, result)?;
                programs::replace(program, address, call)?;
                continue;
            }
            Change::Convert { run, register } => (
                None,
                Some(Native::Run(run).call(connection, None, (register, 1), register)),
            ),
            Change::Surround { before, after } => {
                let call = |(admit, span), check| {
                    Native::Admit(admit).call(connection, check, span, scratch)
                };
                (
                    before.map(|it| call(it, check)),
                    after.map(|it| call(it, None)),
                )
            }
        };
        let moved = programs::replace(program, address, goto(programs::len(program)))?;
        let block = [
            before.transpose()?,
            Some(moved),
            after.transpose()?,
            Some(goto(address + 1)),
        ];
        programs::append(program, block.into_iter().flatten());
    }
    Ok(())
}
