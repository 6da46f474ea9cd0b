//! The instructions that convert strings to real numbers.

use std::collections::BTreeSet;

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::{Affinity, Insn, PreparedProgram, programs};
use limbo_core::Func;

use super::Extent;

/// Why an instruction converts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// It converts values in place, for later instructions to store or to search for.
    Affinity,
    Comparison,
    /// Arithmetic, CAST, a function or an aggregate.
    Computation,
}

/// An instruction, and the registers that it converts.
pub(super) struct Site {
    pub(super) address: usize,
    pub(super) kind: Kind,
    pub(super) extent: Extent,
    pub(super) registers: Vec<usize>,
}

pub(super) fn all(program: &PreparedProgram) -> Vec<Site> {
    let applied = applied_affinities(program);
    let sites = numbered(program).filter_map(|(address, instruction)| {
        let (kind, extent, registers) =
            computation(instruction).or_else(|| affinities(instruction, &applied))?;
        Some(Site {
            address,
            kind,
            extent,
            registers,
        })
    });
    sites.collect()
}

#[rustfmt::skip]
fn computation(instruction: &Insn) -> Option<(Kind, Extent, Vec<usize>)> {
    use Insn::{Add, AggInverse, AggStep, Cast, Divide, Eq, Function, Ge, Gt, Le, Lt, Multiply, Ne, Subtract};
    let adds = |aggregate: &str| matches!(aggregate, "sum" | "total" | "avg");
    Some(match *instruction {
        Eq { lhs, rhs, ref flags, .. } | Ne { lhs, rhs, ref flags, .. } | Lt { lhs, rhs, ref flags, .. }
        | Le { lhs, rhs, ref flags, .. } | Gt { lhs, rhs, ref flags, .. } | Ge { lhs, rhs, ref flags, .. }
            if flags.get_affinity().is_numeric() => (Kind::Comparison, Extent::Whole, vec![lhs, rhs]),
        Add { lhs, rhs, .. } | Subtract { lhs, rhs, .. } | Multiply { lhs, rhs, .. } | Divide { lhs, rhs, .. } => {
            (Kind::Computation, Extent::Prefix, vec![lhs, rhs])
        }
        Cast { reg, affinity: Affinity::Real | Affinity::Numeric } => (Kind::Computation, Extent::Prefix, vec![reg]),
        AggStep { ref data } if adds(data.func.as_str()) => (Kind::Computation, Extent::Prefix, vec![data.col]),
        AggInverse { col, ref func, .. } if adds(func.as_str()) => (Kind::Computation, Extent::Prefix, vec![col]),
        Function { start_reg, ref func, .. } => {
            let (extent, count) = match &func.func {
                Func::Math(_) => (Extent::Whole, func.arg_count),
                Func::Scalar(it) if matches!(it.to_string().as_str(), "abs" | "round") => (Extent::Prefix, 1),
                _ => return None,
            };
            (Kind::Computation, extent, (start_reg..start_reg + count).collect())
        }
        _ => return None,
    })
}

fn affinities<'a>(
    instruction: &'a Insn,
    applied: &Applied<'a>,
) -> Option<(Kind, Extent, Vec<usize>)> {
    let listed = |first: usize, count: usize, affinities: &str| -> Vec<usize> {
        let registers = (first..first + count).zip(affinities.chars().map(Affinity::from_char));
        let registers = registers.filter(|(_, affinity)| affinity.is_numeric());
        registers.map(|(register, _)| register).collect()
    };
    let is_converted = |first: usize, affinities: &'a str| {
        applied.contains(&(first, Some(affinities))) || applied.contains(&(first, None))
    };
    let registers = match *instruction {
        Insn::Affinity {
            start_reg,
            count,
            ref affinities,
        } => listed(start_reg, count.get(), affinities),
        Insn::MakeRecord {
            start_reg,
            count,
            affinity_str: Some(ref affinities),
            ..
        } if !is_converted(start_reg as usize, affinities) => {
            listed(start_reg as usize, count as usize, affinities)
        }
        Insn::TypeCheck {
            start_reg,
            count,
            ref table_reference,
            ..
        } => {
            let columns = table_reference.columns().iter();
            let columns =
                (start_reg..start_reg + count).zip(columns.filter(|it| !it.is_generated()));
            // Any other column of a STRICT table rejects a real number, or does not convert.
            let reals = columns.filter(|(_, column)| column.affinity() == Affinity::Real);
            reals.map(|(register, _)| register).collect()
        }
        _ => return None,
    };
    Some((Kind::Affinity, Extent::Whole, registers))
}

/// The affinities that a separate instruction applies to a record, by their first register. `None` is a type check.
type Applied<'a> = BTreeSet<(usize, Option<&'a str>)>;

fn applied_affinities(program: &PreparedProgram) -> Applied<'_> {
    let instructions = programs::instructions(program).take_while(|_| !program.readonly);
    let applied = instructions.filter_map(|instruction| match instruction {
        Insn::Affinity {
            start_reg,
            affinities,
            ..
        } => Some((*start_reg, Some(affinities.as_str()))),
        Insn::TypeCheck { start_reg, .. } => Some((*start_reg, None)),
        _ => None,
    });
    applied.collect()
}
