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

use ferrolite_sql_bytecode::instructions::{if_false, numbered};
use ferrolite_sql_bytecode::native::{self};
use ferrolite_sql_bytecode::programs::{self, Handle, goto, target};
use ferrolite_sql_bytecode::{Affinity, CursorType, Insn, PreparedProgram};
use ferrolite_sql_runtime::budget::admit_value;
use limbo_core::schema::Table;
use limbo_core::types::ValueType;
use limbo_core::{Connection, Func, QueryMode, Value};

use super::arguments::{Arguments, Result, bytes, check_size, checked, sum};
use super::extensions::vectors;
use super::invalid_text::{self, Check};
use super::table::{self, Admit, Guard, Run};
use super::{declared_text, json, strings};

/// The name of the calls that this module adds.
pub(crate) const NAME: &str = "ferrolite_guard";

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

/// Returns an instruction that calls a closure with the values in a span.
fn call(
    connection: &Arc<Connection>,
    span: Span,
    result: usize,
    run: impl Fn(&Connection, Arguments<'_>) -> Result<Value> + Send + Sync + 'static,
) -> Result<Insn> {
    let run = move |it: &Arc<Connection>, registers: &[_]| run(it, Arguments::Registers(registers));
    native::call(connection, NAME, span, result, run)
}

/// Consecutive registers: the first, and how many.
type Span = (usize, usize);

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

/// `is_checked` tells whether the instruction has a [`Check`].
fn change(instruction: &Insn, program: &PreparedProgram, is_checked: bool) -> Option<Change> {
    let surround = |before, after| Some(Change::Surround { before, after });
    let result = |register: usize| Some((check_result as Admit, (register, 1)));
    match *instruction {
        Insn::Column { .. } | Insn::ColumnRange { .. } => Some(Change::Convert {
            run: declared_text::run,
            register: declared_text::register(instruction, program)?,
        }),
        Insn::Concat { lhs, rhs, dest } => Some(Change::Swap {
            // The operands are the two ends of the span.
            run: match lhs <= rhs {
                true => |_, it| strings::join(it.get(0), it.get(it.len() - 1)),
                false => |_, it| strings::join(it.get(it.len() - 1), it.get(0)),
            },
            arguments: (lhs.min(rhs), lhs.abs_diff(rhs) + 1),
            result: dest,
        }),
        Insn::Cast {
            reg,
            affinity: Affinity::Text,
        } => Some(Change::Swap {
            run: strings::cast_to_text,
            arguments: (reg, 1),
            result: reg,
        }),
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
                // The engine copies the arguments of the dialect's functions, and in a nested statement resolves names without it.
                Guard::Replaced(run, ..) | Guard::Volatile(run, ..)
                    if is_checked || !matches!(func.func, Func::External(_)) =>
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
        _ => None,
    }
}

fn accumulates(aggregate: &str) -> bool {
    matches!(table::find(aggregate), Some((_, Guard::Accumulated)))
}

/// Whether a cursor belongs to `json_each()` or `json_tree()`. The other table-valued functions return numbers or parts of the schema.
pub(crate) fn reads_json(program: &PreparedProgram, cursor: usize) -> bool {
    let Some(CursorType::VirtualTable(table)) = programs::cursor(program, cursor) else {
        return false;
    };
    let table = Table::Virtual(Arc::clone(table));
    table.get_name().starts_with("json")
        && ferrolite_sql_runtime::virtual_tables::of(&table).is_none()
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
    programs::instructions(program)
        .any(|it| change(it, program, false).is_some() || invalid_text::may_compute(it))
}

fn patch(program: &mut PreparedProgram, connection: &Arc<Connection>) -> Result {
    json::hidden_columns::edit(program)?;
    let lookups = numbered(program).filter_map(|(at, it)| Some((at, json::lookup::Call::of(it)?)));
    let lookups: Vec<_> = lookups.collect();
    json::group::edit(program)?;
    json::reals::edit(program, connection)?;
    let scratch = programs::allocate(program, 1);
    let writes_schema = declared_text::writes_schema(program);
    let checks = invalid_text::checks(program);
    let changes = numbered(program).filter_map(|(address, instruction)| {
        let check = checks.get(address).copied().flatten();
        let (before, after) = (None, None);
        let change = change(instruction, program, check.is_some())
            .or_else(|| check.map(|_| Change::Surround { before, after }))?;
        let is_kept = writes_schema && matches!(change, Change::Convert { .. });
        (!is_kept).then_some((address, change, check.unwrap_or_default()))
    });
    for (address, change, check) in changes.collect::<Vec<_>>() {
        match change {
            Change::Swap {
                run,
                arguments,
                result,
            } => {
                let call = call(connection, arguments, result, move |connection, it| {
                    check.always.map_or(Ok(()), |check| check(it))?;
                    let result = checked(run(connection, it)?)?;
                    let check = check.if_result.filter(|(test, _)| test(&result));
                    check.map_or(Ok(()), |(_, check)| check(it))?;
                    Ok(result)
                })?;
                programs::replace(program, address, call)?;
            }
            Change::Convert { run, register } => {
                let run = move |connection: &_, it: Arguments<'_>| checked(run(connection, it)?);
                let call = call(connection, (register, 1), register, run)?;
                let moved = programs::divert(program, address)?;
                programs::append(program, [moved, call, goto(address + 1)]);
            }
            Change::Surround { before, after } => {
                surround(
                    program,
                    connection,
                    address,
                    [before, after],
                    check,
                    scratch,
                )?;
            }
        }
    }
    // Last, so that a shortcut also skips the checks.
    let mut lookups = lookups.into_iter();
    lookups.try_for_each(|(address, call)| call.add(program, connection, address))
}

/// Moves an instruction between its checks.
fn surround(
    program: &mut PreparedProgram,
    connection: &Arc<Connection>,
    address: usize,
    [before, after]: [Option<(Admit, Span)>; 2],
    check: Check,
    scratch: usize,
) -> Result {
    let admit = |span: Span, first: Option<Admit>, second: Admit| {
        call(connection, span, scratch, move |_, it| {
            first.map_or(Ok(()), |first| first(it))?;
            second(it).map(|()| Value::Null)
        })
    };
    let moved = programs::divert(program, address)?;
    for (reg, check) in check.if_blob.into_iter().flatten() {
        // The second also jumps for an integer.
        let target_pc = target(programs::len(program) + 3);
        let skips = [ValueType::Text, ValueType::Float].map(|value_type| Insn::IsType {
            reg,
            target_pc,
            value_type,
        });
        programs::append(program, skips);
        programs::append(program, [admit((reg, 1), None, check)?]);
    }
    if let Some((run, span)) = before {
        programs::append(program, [admit(span, check.always, run)?]);
    }
    programs::append(program, [moved]);
    if let Some((run, span)) = after {
        let call = call(connection, span, scratch, move |_, it| {
            let is_suspect = check.if_result.is_some_and(|(test, _)| test(it.get(0)));
            run(it).map(|()| Value::from_i64(is_suspect.into()))
        })?;
        programs::append(program, [call]);
    }
    if let Some(((_, check), (_, operands))) = check.if_result.zip(before) {
        let skip = if_false(scratch, target(address + 1));
        programs::append(program, [skip, admit(operands, None, check)?]);
    }
    programs::append(program, [goto(address + 1)]);
    Ok(())
}
