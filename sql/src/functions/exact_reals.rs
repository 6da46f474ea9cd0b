//! Strings with an extreme exponent, such as `'1e-300'`, are rounded correctly by CAST and when they are stored in a REAL
//! or NUMERIC column. The engine can miss their last bit, so such a string is converted before it sees it.
//!
//! A CAST stays unchanged in a program that may compute an index key with it: existing entries have the engine's value.

use std::ops::Range;

use limbo_core::vdbe::affinity::Affinity;
use limbo_core::vdbe::builder::CursorType;
use limbo_core::vdbe::insn::Insn;
use limbo_core::{Connection, PreparedProgram, Value};
use turso_parser::ast::Expr;

use super::arguments::{Arguments, Result};
use super::table::Run;
use crate::engine::programs;

/// Between these magnitudes the engine parses a decimal as exactly as SQLite does.
pub(crate) const MODERATE: Range<f64> = 1e-80..1e110;

/// Returns the function to apply before an instruction, and the registers to apply it to.
pub(super) fn conversions(
    instruction: &Insn,
    program: &PreparedProgram,
) -> Option<(Run, Vec<usize>)> {
    let is_real = |affinity: Affinity| matches!(affinity, Affinity::Real | Affinity::Numeric);
    let stored = |first: usize, affinities: &mut dyn Iterator<Item = Affinity>| {
        let registers = (first..).zip(affinities).filter(|(_, it)| is_real(*it));
        let registers: Vec<_> = registers.map(|(register, _)| register).collect();
        (!registers.is_empty()).then_some((convert::<true> as Run, registers))
    };
    match instruction {
        Insn::Cast { reg, affinity } if is_real(*affinity) && !may_cast_keys(program) => {
            Some((convert::<false>, vec![*reg]))
        }
        Insn::Affinity {
            start_reg,
            count,
            affinities,
        } if !program.readonly => {
            let mut affinities = affinities.chars().map(Affinity::from_char);
            stored(*start_reg, &mut affinities).filter(|_| is_row(program, *start_reg, count.get()))
        }
        // Rows that are collected before they are inserted.
        Insn::MakeRecord {
            start_reg,
            dest_reg,
            index_name: None,
            affinity_str: Some(affinities),
            ..
        } if !program.readonly => {
            let mut affinities = affinities.chars().map(Affinity::from_char);
            stored(*start_reg as usize, &mut affinities)
                .filter(|_| is_collected(program, *start_reg as usize, *dest_reg as usize))
        }
        // A later edit of the triggers must find the type check in its place.
        Insn::TypeCheck {
            start_reg,
            table_reference,
            ..
        } if !program.readonly && !calls_programs(program) => {
            let columns = table_reference.columns().iter();
            let columns = columns.filter(|column| !column.is_generated());
            let mut affinities = columns.map(|it| match it.affinity() {
                // The affinity of ANY, which converts nothing in a STRICT table.
                Affinity::Numeric => Affinity::Blob,
                other => other,
            });
            stored(*start_reg, &mut affinities)
        }
        _ => None,
    }
}

/// Whether these registers become the record of a table.
fn is_row(program: &PreparedProgram, first: usize, length: usize) -> bool {
    programs::instructions(program).any(|it| {
        matches!(it, Insn::MakeRecord { start_reg, count, index_name: None, .. }
            if *start_reg as usize == first && *count as usize == length)
    })
}

/// Whether a record is inserted into a table, although no other instruction has converted its values.
fn is_collected(program: &PreparedProgram, first: usize, record: usize) -> bool {
    let is_converted = |it: &Insn| matches!(it, Insn::Affinity { start_reg, .. } | Insn::TypeCheck { start_reg, .. } if *start_reg == first);
    let inserts =
        |it: &Insn| matches!(it, Insn::Insert { record_reg, .. } if *record_reg == record);
    !programs::instructions(program).any(is_converted)
        && programs::instructions(program).any(inserts)
}

fn calls_programs(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(|it| matches!(it, Insn::Program { .. }))
}

fn may_cast_keys(program: &PreparedProgram) -> bool {
    let casts = |expr: &Expr| expr.to_string().contains("CAST");
    program.cursor_ref.iter().any(|(_, cursor)| match cursor {
        CursorType::BTreeTable(table) if table.has_virtual_columns => {
            let columns = table.columns().iter();
            columns.filter_map(|it| it.generated_expr()).any(casts)
        }
        CursorType::BTreeIndex(index) => {
            let keys = index.columns.iter().filter_map(|it| it.expr.as_deref());
            keys.chain(index.where_clause.as_deref()).any(casts)
        }
        _ => false,
    })
}

/// Converts a string that is an extreme number or, unless `WHOLE`, begins with one.
#[allow(clippy::unnecessary_wraps)]
fn convert<const WHOLE: bool>(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let value = arguments.get(0);
    let Value::Text(text) = value else {
        return Ok(value.clone());
    };
    let text = text.as_str().trim_ascii();
    let number = text.get(..number_length(text.as_bytes()));
    let number = number.filter(|it| !WHOLE || it.len() == text.len());
    Ok(match number.and_then(|it| it.parse::<f64>().ok()) {
        Some(real) if real != 0.0 && !MODERATE.contains(&real.abs()) => Value::from_f64(real),
        _ => value.clone(),
    })
}

/// Returns the length of the decimal at the start of a string.
fn number_length(text: &[u8]) -> usize {
    let skip =
        |at: usize, set: &[u8]| at + usize::from(text.get(at).is_some_and(|it| set.contains(it)));
    let digits = |at: usize| {
        at + text
            .iter()
            .skip(at)
            .take_while(|it| it.is_ascii_digit())
            .count()
    };
    let mantissa = digits(skip(digits(skip(0, b"+-")), b"."));
    let letter = skip(mantissa, b"eE");
    let sign = skip(letter, b"+-");
    match digits(sign) {
        end if letter > mantissa && end > sign => end,
        _ => mantissa,
    }
}
