//! Verifies each edit of a compiled [program](super::programs), in tests and debug builds.
//!
//! After an edit, every jump target must exist, every register and cursor must be in range, every register must be
//! written before it is read, and every cursor must be open when it is used. The [analysis](flow) does not know the
//! values of flags, so it reports a use only if no path to it writes the register or leaves the cursor open.
//!
//! The engine's own programs rely on registers being NULL at the start. An edit therefore fails only for a defect that
//! the program did not have before.
//!
//! An edit must also keep each check of a [foreign key](keys). The results of subqueries are
//! [verified](crate::regions::has_stale_read) in all builds.

pub(crate) mod effects;
pub(crate) mod flow;
pub mod keys;
pub mod stages;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

use limbo_core::{LimboError, PreparedProgram};

use effects::{Access, Effect, Summary};

const IS_ENABLED: bool = cfg!(any(test, debug_assertions));

/// A fault of an instruction. It does not include the address, which an edit may change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Defect {
    UnresolvedLabel,
    MissingTarget(usize),
    MissingRegister(usize),
    MissingCursor(usize),
    MissingEnd,
    UnwrittenRegister(usize),
    ClosedCursor(usize),
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnresolvedLabel => write!(f, "jumps to an unresolved label"),
            Self::MissingTarget(it) => write!(f, "jumps to address {it}, which does not exist"),
            Self::MissingRegister(it) => write!(f, "uses register {it}, which is out of range"),
            Self::MissingCursor(it) => write!(f, "uses cursor {it}, which is out of range"),
            Self::MissingEnd => write!(f, "continues past the end of the program"),
            Self::UnwrittenRegister(it) => write!(f, "reads register {it} before it is written"),
            Self::ClosedCursor(it) => write!(f, "uses cursor {it} while it is not open"),
        }
    }
}

/// Defects, each with the address of an instruction that has it.
type Defects = BTreeMap<Defect, usize>;

/// A program as it was before an edit. Empty in a release build.
pub struct Baseline(Option<Summary>);

impl Baseline {
    #[inline]
    pub fn of(program: &PreparedProgram) -> Self {
        Self(IS_ENABLED.then(|| Summary::of(program)))
    }

    /// Fails if the program has gained a defect. `editor` names the rule or the code that has edited it.
    #[inline]
    pub fn verify(
        self,
        edited: &PreparedProgram,
        editor: &dyn fmt::Display,
    ) -> Result<(), LimboError> {
        match self.0 {
            Some(before) if IS_ENABLED => compare(&before, edited, editor),
            _ => Ok(()),
        }
    }
}

/// The registers that the instructions of a program use.
pub struct Operands(Summary);

impl Operands {
    pub fn of(program: &PreparedProgram) -> Self {
        Self(Summary::of(program))
    }

    /// Returns the registers that an instruction may read, once for each operand.
    pub fn read_at(&self, address: usize) -> impl Iterator<Item = usize> {
        self.at(address, false)
    }

    pub fn written_at(&self, address: usize) -> impl Iterator<Item = usize> {
        self.at(address, true)
    }

    pub fn uses_cursor(&self, address: usize) -> bool {
        self.0
            .at(address)
            .iter()
            .any(|it| matches!(it, Effect::Cursor(..)))
    }

    fn at(&self, address: usize, is_written: bool) -> impl Iterator<Item = usize> {
        self.0
            .at(address)
            .iter()
            .flat_map(move |effect| match *effect {
                Effect::Registers(access, first, count)
                    if (access == Access::Provide) == is_written =>
                {
                    first..first + count
                }
                _ => 0..0,
            })
    }
}

/// Returns, for each register, how many operands of a program's instructions may read it.
pub fn count_readers(program: &PreparedProgram) -> Vec<usize> {
    let operands = Operands::of(program);
    let mut readers = vec![0; program.max_registers];
    for register in (0..program.insns.len()).flat_map(|address| operands.read_at(address)) {
        readers
            .get_mut(register)
            .into_iter()
            .for_each(|it| *it += 1);
    }
    readers
}

fn compare(
    before: &Summary,
    edited: &PreparedProgram,
    editor: &dyn fmt::Display,
) -> Result<(), LimboError> {
    let after = Summary::of(edited);
    if after == *before {
        return Ok(());
    }
    if key_checks(&after) < key_checks(before) {
        return Err(LimboError::InternalError(format!(
            "{editor} has broken the compiled program: a check of a foreign key is lost"
        )));
    }
    let mut found = defects(&after);
    if !found.is_empty() {
        let known = defects(before);
        found.retain(|defect, _| !known.contains_key(defect));
    }
    let Some((defect, address)) = found.pop_first() else {
        return Ok(());
    };
    Err(LimboError::InternalError(format!(
        "{editor} has broken the compiled program: instruction {address} {defect}"
    )))
}

/// Counts the checks of foreign keys that can run, and those that an edit has waived or refused.
fn key_checks(program: &Summary) -> usize {
    if program.key_checks.is_empty() {
        return program.waived_checks;
    }
    let reached = keys::reached(program, [&[0], &*program.refused].concat(), |_| false);
    let checks = program.key_checks.iter();
    program.waived_checks + checks.filter(|it| reached.get(**it) == Some(&true)).count()
}

fn defects(program: &Summary) -> Defects {
    let mut found = Defects::new();
    for address in 0..program.len() {
        for effect in program.at(address) {
            let defect = match *effect {
                Effect::Unresolved => Defect::UnresolvedLabel,
                Effect::Jump(target) | Effect::Link { target, .. } if target >= program.len() => {
                    Defect::MissingTarget(target)
                }
                Effect::Registers(_, first, count)
                    if count > 0 && first.saturating_add(count) > program.registers =>
                {
                    Defect::MissingRegister(first.max(program.registers))
                }
                Effect::Cursor(_, cursor) if cursor >= program.cursors => {
                    Defect::MissingCursor(cursor)
                }
                _ => continue,
            };
            found.entry(defect).or_insert(address);
        }
    }
    flow::add_defects(program, &mut found);
    found
}
