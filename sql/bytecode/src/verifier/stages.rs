//! Divides a program into consecutive stages by its flow of control.
//!
//! Addresses cannot tell which part of a program an instruction belongs to, because an edit may have moved it to the end.

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::Insn;

use super::effects::{Effect, Summary};
use crate::programs::at;

/// The number of boundaries that have been passed when an instruction runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    Unreachable,
    After(usize),
    /// The number depends on the path.
    Ambiguous,
}

/// Returns the stage of each instruction.
pub fn of(program: &PreparedProgram, is_boundary: fn(&Insn) -> bool) -> Vec<Stage> {
    let summary = Summary::of(program);
    let mut stages = vec![Stage::Unreachable; summary.len()];
    let mut open = vec![(0, Stage::After(0))];
    while let Some((address, reached)) = open.pop() {
        let Some(stage) = stages.get_mut(address) else {
            continue;
        };
        *stage = match *stage {
            Stage::Unreachable => reached,
            Stage::After(_) if *stage != reached => Stage::Ambiguous,
            _ => continue,
        };
        let next = match *stage {
            Stage::After(passed) if at(program, address).is_some_and(is_boundary) => {
                Stage::After(passed + 1)
            }
            same => same,
        };
        let effects = summary.at(address);
        open.extend(effects.iter().filter_map(|effect| match *effect {
            Effect::Jump(target) | Effect::Link { target, .. } => Some((target, next)),
            _ => None,
        }));
        if !effects.contains(&Effect::Stop) {
            open.push((address + 1, next));
        }
    }
    stages
}
