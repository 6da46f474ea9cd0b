//! Data flow analysis: which registers are written and which cursors are open when an instruction runs.
//!
//! Registers and cursors are numbered together as slots. Subroutines return and coroutines resume through a register.
//! Such a jump may lead to any address that a reachable instruction stores there.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use super::effects::{Access, Effect, Summary};
use super::{Defect, Defects};

/// The limit of instructions times slots, which keeps the states below 2 MB. In a larger program, a slot counts as ready
/// everywhere if any instruction provides it.
const MAX_STATE_BITS: usize = 1 << 24;

/// A set of slots.
#[derive(Clone)]
struct Slots(Vec<u64>);

impl Slots {
    fn new(program: &Summary) -> Self {
        Self(vec![0; (program.registers + program.cursors).div_ceil(64)])
    }

    fn contains(&self, slot: usize) -> bool {
        (self.0.get(slot / 64)).is_some_and(|word| word >> (slot % 64) & 1 == 1)
    }

    fn set(&mut self, slots: Range<usize>, is_ready: bool) {
        for slot in slots {
            if let Some(word) = self.0.get_mut(slot / 64) {
                *word = *word & !(1 << (slot % 64)) | u64::from(is_ready) << (slot % 64);
            }
        }
    }

    /// Adds this set to a state. Returns whether the state has changed.
    fn add_to(&self, state: &mut Option<Self>) -> bool {
        let Some(state) = state else {
            *state = Some(self.clone());
            return true;
        };
        let mut has_changed = false;
        for (word, added) in state.0.iter_mut().zip(&self.0) {
            has_changed |= added & !*word != 0;
            *word |= added;
        }
        has_changed
    }
}

/// Returns the accesses of an instruction to slots that are in range.
pub(crate) fn accesses(
    program: &Summary,
    address: usize,
) -> impl Iterator<Item = (Access, Range<usize>)> {
    let registers = program.registers;
    (program.at(address).iter()).filter_map(move |effect| match *effect {
        Effect::Registers(access, first, count) => {
            Some((access, first..first.saturating_add(count).min(registers)))
        }
        Effect::Cursor(access, cursor) if cursor < program.cursors => {
            Some((access, registers + cursor..registers + cursor + 1))
        }
        _ => None,
    })
}

/// The slots that may be ready before each instruction, or `None` for an instruction that is unreachable.
struct States {
    before: Vec<Option<Slots>>,
    /// The instructions whose state has changed since their last visit, each with its rank.
    pending: BTreeSet<(usize, usize)>,
    /// The rank of the current instruction. Ranks follow the order of execution, so that most states change only once.
    rank: usize,
    /// The address of the constants. They and all appended code take the rank of the instruction that leads there.
    appended: usize,
}

/// The jumps through one register.
#[derive(Default)]
struct Indirection {
    targets: BTreeSet<usize>,
    ready: Option<Slots>,
}

impl States {
    /// Tracks as many slots as `start` has room for.
    fn of(program: &Summary, start: &Slots) -> Self {
        let mut states = Self {
            before: vec![None; program.len()],
            pending: BTreeSet::new(),
            rank: 0,
            appended: match program.at(0) {
                [Effect::Jump(constants), ..] => *constants,
                _ => 0,
            },
        };
        let mut indirections = HashMap::<usize, Indirection>::new();
        states.reach(0, start);
        while let Some((rank, address)) = states.pending.pop_first() {
            states.rank = rank;
            let Some(mut ready) = states.before.get(address).cloned().flatten() else {
                continue;
            };
            for (access, slots) in accesses(program, address) {
                if let Access::Provide | Access::Withdraw = access {
                    ready.set(slots, access == Access::Provide);
                }
            }
            for effect in program.at(address) {
                match *effect {
                    Effect::Jump(target) => states.reach(target, &ready),
                    Effect::Link { register, target } => {
                        let jumps = indirections.entry(register).or_default();
                        if let (true, Some(ready)) = (jumps.targets.insert(target), &jumps.ready) {
                            states.reach(target, ready);
                        }
                    }
                    Effect::Indirect(register) => {
                        let jumps = indirections.entry(register).or_default();
                        if ready.add_to(&mut jumps.ready) {
                            jumps
                                .targets
                                .iter()
                                .for_each(|it| states.reach(*it, &ready));
                        }
                    }
                    _ => {}
                }
            }
            if !program.at(address).contains(&Effect::Stop) {
                states.reach(address + 1, &ready);
            }
        }
        states
    }

    fn reach(&mut self, address: usize, ready: &Slots) {
        if self
            .before
            .get_mut(address)
            .is_some_and(|it| ready.add_to(it))
        {
            let rank = if address < self.appended {
                address
            } else {
                self.rank
            };
            self.pending.insert((rank, address));
        }
    }
}

/// Adds the defects of the instructions that can run.
pub(super) fn add_defects(program: &Summary, found: &mut Defects) {
    let mut provided = Slots::new(program);
    for (access, slots) in (0..program.len()).flat_map(|address| accesses(program, address)) {
        if access == Access::Provide {
            provided.set(slots, true);
        }
    }
    let bits = program
        .len()
        .saturating_mul(program.registers + program.cursors);
    let is_small = bits <= MAX_STATE_BITS;
    let start = match is_small {
        true => Slots::new(program),
        false => Slots(Vec::new()),
    };
    let states = States::of(program, &start);
    for address in 0..program.len() {
        let ready = match states.before.get(address) {
            Some(Some(ready)) if is_small => ready,
            Some(Some(_)) => &provided,
            _ => continue,
        };
        let mut add = |defect| _ = found.entry(defect).or_insert(address);
        if address + 1 == program.len() && !program.at(address).contains(&Effect::Stop) {
            add(Defect::MissingEnd);
        }
        for (access, slots) in accesses(program, address) {
            let available = match access {
                Access::Need => ready,
                Access::Test => &provided,
                _ => continue,
            };
            for slot in slots.filter(|slot| !available.contains(*slot)) {
                let cursor = slot.checked_sub(program.registers);
                add(cursor.map_or(Defect::UnwrittenRegister(slot), Defect::ClosedCursor));
            }
        }
    }
}
