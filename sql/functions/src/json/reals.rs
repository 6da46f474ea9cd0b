//! A REAL becomes a JSON number that converts back to the same REAL.
//!
//! The engine writes 15 digits. Where those are too few, it gets the number as JSON text with the 17 digits of SQLite 3.55.

use std::borrow::Cow;
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{copy, numbered};
use ferrolite_sql_bytecode::programs::{self, goto, target};
use ferrolite_sql_bytecode::{Insn, PreparedProgram, native};
use ferrolite_sql_runtime::transaction::INFALLIBLE_FUNCTION;
use ferrolite_sql_text::literal;
use limbo_core::types::{Text, ValueType};
use limbo_core::{Connection, Numeric, Value};

use crate::arguments::{Arguments, Result};

/// Returns the value to pass to the engine's JSON functions.
pub(super) fn exact(value: &Value) -> Cow<'_, Value> {
    if matches!(value, Value::Numeric(Numeric::Float(real)) if has_few_digits(f64::from(*real))) {
        return Cow::Borrowed(value);
    }
    text(value).map_or(Cow::Borrowed(value), |it| {
        Cow::Owned(Value::Text(Text::json(it)))
    })
}

/// Passes most numbers that have at most 15 digits, without formatting them.
fn has_few_digits(real: f64) -> bool {
    real.abs() < 1e9 && (real * 1e6).round() / 1e6 == real
}

/// Formats a finite REAL. Returns `None` for any other value.
pub(crate) fn text(value: &Value) -> Option<String> {
    let real = match value {
        Value::Numeric(Numeric::Float(real)) if f64::from(*real).is_finite() => f64::from(*real),
        _ => return None,
    };
    let mut text = String::new();
    if literal::push_short_real(&mut text, real) {
        return Some(text);
    }
    let short = Some(value.to_string()).filter(|it| it.parse() == Ok(real));
    short.or_else(|| long(real))
}

/// Formats a number other than zero with 17 digits.
fn long(real: f64) -> Option<String> {
    let scientific = |real: f64, decimals: usize| {
        let text = format!("{real:.decimals$e}");
        let (mantissa, exponent) = text.split_once('e')?;
        let digits: u64 = mantissa.replace('.', "").parse().ok()?;
        Some((digits, exponent.parse::<i32>().ok()?))
    };
    // SQLite rounds twice. First it keeps the places in which the preceding power of two has 18 digits.
    let (digits, exponent) = scientific(real.abs(), 18)?;
    let power_of_two = f64::from_bits(real.to_bits() & f64::INFINITY.to_bits());
    let rounded = match power_of_two > 0.0 && scientific(power_of_two, 18)?.1 < exponent {
        true => (digits + 50) / 100,
        false => (scientific(real.abs(), 17)?.0 + 5) / 10,
    };
    let digits = rounded.to_string();
    let digits = digits.trim_end_matches('0');
    let sign = if real < 0.0 { "-" } else { "" };
    let with_point = |before: usize| {
        let padded = format!("{digits:0<width$}", width = before + 1);
        let (whole, fraction) = padded.split_at(before);
        format!("{sign}{whole}.{fraction}")
    };
    let places = exponent.unsigned_abs() as usize;
    Some(match exponent {
        -4..0 => format!("{sign}0.{}{digits}", "0".repeat(places - 1)),
        0..17 => with_point(places + 1),
        _ => format!("{}e{exponent:+03}", with_point(1)),
    })
}

/// Makes the engine's aggregates, and its functions that read a document, receive [exact] values.
pub(crate) fn edit(program: &mut PreparedProgram, connection: &Arc<Connection>) -> Result {
    let readers = numbered(program).filter(|(_, it)| is_reader(it));
    for address in readers.map(|(address, _)| address).collect::<Vec<_>>() {
        let original = programs::divert(program, address)?;
        let mut converted = original.clone();
        let (operand, count) = match &mut converted {
            Insn::Function {
                start_reg, func, ..
            } => (start_reg, func.arg_count),
            Insn::AggStep { data } if data.func.as_str().ends_with("object") => {
                (&mut data.delimiter, 1)
            }
            Insn::AggStep { data } => (&mut data.col, 1),
            _ => continue,
        };
        // Other instructions may read the same registers.
        let copied = programs::allocate(program, count);
        let reg = std::mem::replace(operand, copied);
        let convert = |_: &Arc<Connection>, registers: &[_]| {
            Ok(exact(Arguments::Registers(registers).get(0)).into_owned())
        };
        let convert = native::call(connection, INFALLIBLE_FUNCTION, (reg, 1), copied, convert)?;
        let target_pc = target(programs::len(program) + 7);
        let others = [ValueType::Text, ValueType::Blob, ValueType::Integer];
        let skips = others.map(|value_type| Insn::IsType {
            reg,
            target_pc,
            value_type,
        });
        programs::append(program, skips);
        let next = || goto(address + 1);
        let copy = copy(reg, copied, count);
        programs::append(
            program,
            [copy, convert, converted, next(), original, next()],
        );
    }
    Ok(())
}

fn is_reader(instruction: &Insn) -> bool {
    match instruction {
        Insn::AggStep { data } => data.func.as_str().starts_with("json"),
        Insn::Function { func, .. } if func.arg_count > 0 => matches!(
            func.func.to_string().as_str(),
            "->" | "->>" | "json" | "json_extract" | "jsonb" | "jsonb_extract"
        ),
        _ => false,
    }
}
