//! Finds the tables on whose order of rowids a compiled [program](super::programs) may depend.
//!
//! A program is independent of that order if it reaches rows only by a unique key, and only copies what it reads there or tests it for
//! equality. The analysis follows values through registers, triggers and foreign key actions, without regard to the flow of control. An
//! instruction that is not listed here counts as a dependence.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use limbo_core::PreparedProgram;
use limbo_core::schema::Table;
use limbo_core::vdbe::builder::CursorType;
use limbo_core::vdbe::insn::{Insn, Subprogram};

use crate::instructions::{index_of, numbered};
use crate::operands::{expression_output, jump_targets};
use crate::programs::{self, instructions};
use crate::verifier::effects::{Access, Summary};
use crate::verifier::flow::accesses;

macro_rules! is_any {
    ($instruction:expr, $($name:ident)*) => { matches!($instruction, $(Insn::$name { .. })|*) };
}

/// The table-valued functions that read only their arguments.
const PURE_TABLES: [&str; 5] = [
    "generate_series",
    "json_each",
    "json_tree",
    "jsonb_each",
    "jsonb_tree",
];

/// The hash of a table's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableKey(u64);

impl TableKey {
    /// Stands for every table. Virtual tables, `sqlite_sequence` and `last_insert_rowid()` may show the rowids of any.
    pub const ANY: Self = Self(0);

    pub fn of(name: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        name.to_ascii_lowercase().hash(&mut hasher);
        Self(hasher.finish())
    }
}

pub type Tables = BTreeSet<TableKey>;

/// How a program, with those that it calls, uses tables.
#[derive(Debug, Default)]
pub struct TableUse {
    pub opened: Tables,
    pub written: Tables,
    /// It reaches their rows otherwise than by a unique key.
    pub scanned: Tables,
    /// It compares, sorts or aggregates their values, which may be the rowids of another table.
    pub compared: Tables,
    /// It visits their rows in the order of their rowids, or compares those or computes with them.
    pub by_rowid: Tables,
    /// It updates their rows with values of other tables.
    pub derived: Tables,
    /// Its constants that could be rowids.
    pub constants: BTreeSet<i64>,
}

impl TableUse {
    pub fn of(program: &PreparedProgram) -> Self {
        let mut analysis = Analysis::default();
        analysis.add(program, &[]);
        analysis.found
    }
}

/// Where a value comes from.
#[derive(Clone, Copy, PartialEq)]
enum Source {
    Rowid(TableKey),
    Column(TableKey),
    /// A sorter or another structure of the program itself.
    Intermediate,
    /// The row of `sqlite_sequence` that an INSERT maintains.
    Counter,
}

/// A set of positions in [`Analysis::sources`]. The last bit stands for all further ones.
type Sources = u64;

#[derive(Default)]
struct Analysis {
    sources: Vec<Source>,
    found: TableUse,
}

/// What a cursor reads.
#[derive(Clone, Copy, PartialEq)]
enum Target {
    Table(TableKey),
    Intermediate,
    Counter,
}

impl Analysis {
    fn bit(&mut self, source: Source) -> Sources {
        let known = self.sources.iter().position(|it| *it == source);
        bit_at(known.unwrap_or_else(|| {
            self.sources.push(source);
            self.sources.len() - 1
        }))
    }

    fn add(&mut self, program: &PreparedProgram, parameters: &[Sources]) {
        let summary = Summary::of(program);
        let targets = targets(program);
        // An additional register stands for all rows that the program buffers.
        let mut registers = vec![0; summary.registers + 1];
        while self.propagate(program, &summary, &targets, parameters, &mut registers) {}
        let key_checks = key_checks(program);
        for (address, instruction) in numbered(program) {
            let used = used(&summary, address, &registers);
            let of = |register: &usize| registers.get(*register).copied().unwrap_or(0);
            match instruction {
                Insn::Program {
                    program: Subprogram::PreparedProgram(called),
                    param_registers,
                    ..
                } => self.add(called, &param_registers.iter().map(of).collect::<Vec<_>>()),
                Insn::Le { rhs, .. } if of(rhs) == self.bit(Source::Counter) => {}
                // This only sets the last rowid.
                Insn::VUpdate { .. } => {}
                Insn::Insert {
                    cursor, key_reg, ..
                } if targets.get(*cursor) == Some(&Target::Intermediate) => {
                    self.add_use(instruction, of(key_reg));
                }
                Insn::Integer { value, .. } => _ = self.found.constants.insert(*value),
                Insn::String8 { value, .. } => {
                    self.found.constants.extend(value.parse::<i64>().ok());
                }
                _ => match cursor_of(&summary, address).map(|it| (it, targets.get(it))) {
                    Some((cursor, Some(Target::Table(table)))) => {
                        self.found.opened.insert(*table);
                        if is_any!(instruction, Insert)
                            && self.is_update_from_other(*table, used, program, cursor)
                        {
                            self.found.derived.insert(*table);
                        }
                        if !key_checks.contains(&cursor) {
                            self.add_access(program, instruction, (cursor, *table), used);
                        }
                    }
                    Some((_, Some(Target::Counter))) => {}
                    _ => self.add_use(instruction, used),
                },
            }
        }
    }

    fn sources_in(&self, set: Sources) -> impl Iterator<Item = Source> {
        let sources = self.sources.iter().enumerate();
        sources.filter_map(move |(nth, it)| (set & bit_at(nth) != 0).then_some(*it))
    }

    fn is_update_from_other(
        &self,
        table: TableKey,
        row: Sources,
        program: &PreparedProgram,
        cursor: usize,
    ) -> bool {
        self.sources_in(row)
            .any(|it| matches!(it, Source::Column(other) if other != table))
            && !instructions(program)
                .any(|it| matches!(it, Insn::NewRowid { cursor: of, .. } if *of == cursor))
    }

    /// Passes the sources of each instruction's operands on to its results. Returns whether a register has gained one.
    fn propagate(
        &mut self,
        program: &PreparedProgram,
        summary: &Summary,
        targets: &[Target],
        parameters: &[Sources],
        registers: &mut [Sources],
    ) -> bool {
        let mut has_changed = false;
        for (address, instruction) in numbered(program) {
            let mut add = |registers: &mut [Sources], register: usize, sources: Sources| {
                if let Some(known) = registers.get_mut(register) {
                    has_changed |= sources & !*known != 0;
                    *known |= sources;
                }
            };
            let target = cursor_of(summary, address).and_then(|it| targets.get(it));
            let sources = match (instruction, target) {
                (Insn::Insert { key_reg, .. }, Some(Target::Table(table))) => {
                    add(registers, *key_reg, self.bit(Source::Rowid(*table)));
                    continue;
                }
                (
                    Insn::Copy {
                        src_reg,
                        dst_reg,
                        extra_amount,
                    },
                    _,
                ) => {
                    for nth in 0..=*extra_amount {
                        let sources = registers.get(src_reg + nth).copied().unwrap_or(0);
                        add(registers, dst_reg + nth, sources);
                    }
                    continue;
                }
                (Insn::Variable { index, .. }, _) => {
                    parameters.get(index.get() - 1).copied().unwrap_or(0)
                }
                (Insn::Function { func, .. }, _)
                    if func.func.to_string() == "last_insert_rowid" =>
                {
                    self.found.opened.insert(TableKey::ANY);
                    self.bit(Source::Rowid(TableKey::ANY))
                }
                (
                    Insn::NewRowid { .. } | Insn::RowId { .. } | Insn::IdxRowId { .. },
                    Some(Target::Table(table)),
                ) => self.bit(Source::Rowid(*table)),
                (_, Some(Target::Table(table))) => self.bit(Source::Column(*table)),
                (Insn::Insert { .. }, Some(Target::Intermediate)) => {
                    add(
                        registers,
                        summary.registers,
                        used(summary, address, registers),
                    );
                    continue;
                }
                (Insn::NewRowid { .. } | Insn::Sequence { .. }, Some(Target::Intermediate)) => 0,
                (_, Some(Target::Intermediate)) => {
                    self.bit(Source::Intermediate) | registers.last().copied().unwrap_or(0)
                }
                (_, Some(Target::Counter)) => self.bit(Source::Counter),
                (_, None) => used(summary, address, registers),
            };
            let results = accesses(summary, address).filter(|it| it.0 == Access::Provide);
            for register in results
                .flat_map(|it| it.1)
                .filter(|it| *it < summary.registers)
            {
                add(registers, register, sources);
            }
        }
        has_changed
    }

    /// Notes an instruction that uses a cursor on a table or one of its indexes. `key` has the sources of its operands.
    fn add_access(
        &mut self,
        program: &PreparedProgram,
        instruction: &Insn,
        (cursor, table): (usize, TableKey),
        key: Sources,
    ) {
        let unique = index_of(program, cursor).filter(|it| it.unique);
        let (is_equality, is_lookup) = match instruction {
            Insn::SeekGE {
                eq_only,
                num_regs,
                null_matching_mask,
                ..
            }
            | Insn::SeekLE {
                eq_only,
                num_regs,
                null_matching_mask,
                ..
            } => {
                let is_whole = unique.is_some_and(|it| it.columns.len() <= *num_regs);
                (
                    *eq_only,
                    *eq_only && is_whole && null_matching_mask.is_empty(),
                )
            }
            _ if is_any!(instruction, SeekRowid) => (true, true),
            _ if is_any!(instruction, Insert IdxInsert Delete IdxDelete) => {
                self.found.written.insert(table);
                return;
            }
            _ if is_any!(instruction, NotExists NoConflict Found NotFound) => return,
            // These follow the instruction that has positioned the cursor.
            _ if is_any!(instruction, OpenRead OpenWrite VOpen Close NullRow IfNullRow NewRowid SeekEnd DeferredSeek FinishSeek Next Prev
                IdxGE IdxGT IdxLE IdxLT Column ColumnRange ColumnHasField RowId IdxRowId RowData) =>
            {
                return;
            }
            _ => (is_any!(instruction, Rewind Last Count), false),
        };
        // The keys of `IN (…)` arrive in their order.
        if is_lookup && key & self.bit(Source::Intermediate) == 0 {
            return;
        }
        self.found.scanned.insert(table);
        if unique.is_none() {
            self.found.by_rowid.insert(table);
        }
        if !is_equality {
            self.found.compared.insert(table);
            self.add_use(instruction, key);
        }
    }

    /// Notes any other instruction, whose operands come from `used`.
    fn add_use(&mut self, instruction: &Insn, used: Sources) {
        let is_neutral = match instruction {
            // Most internal functions check, convert or store a value.
            Insn::Function { func, .. } => (func.func.to_string().strip_prefix("ferrolite_"))
                .is_some_and(|it| {
                    !["min", "max", "sort"]
                        .iter()
                        .any(|name| it.starts_with(name))
                }),
            _ => {
                is_any!(instruction, Copy Move MakeRecord Affinity RealAffinity Cast Concat MustBeInt TypeCheck IsType GetSubtype SetSubtype
                Eq Ne IsNull NotNull ZeroOrNull HaltIfNull If IfNot IsTrue Not And Or ResultRow Program RowSetAdd RowSetRead AddImm MemMax)
            }
        };
        if is_neutral {
            return;
        }
        let is_arithmetic = is_any!(instruction, Add Subtract Multiply Divide Remainder);
        for source in self.sources_in(used).collect::<Vec<_>>() {
            match source {
                Source::Rowid(table) => {
                    self.found.compared.insert(table);
                    self.found.by_rowid.insert(table);
                }
                Source::Column(table) if !is_arithmetic => _ = self.found.compared.insert(table),
                _ => {}
            }
        }
    }
}

fn bit_at(position: usize) -> Sources {
    1 << position.min(63)
}

/// Returns the sources of the registers that an instruction reads.
fn used(summary: &Summary, address: usize, registers: &[Sources]) -> Sources {
    let reads = accesses(summary, address).filter(|it| it.0 != Access::Provide);
    let reads = reads.filter_map(|(_, slots)| registers.get(..summary.registers)?.get(slots));
    reads.flatten().fold(0, |all, it| all | it)
}

fn cursor_of(summary: &Summary, address: usize) -> Option<usize> {
    let mut slots = accesses(summary, address).filter_map(|(_, slots)| slots.min());
    slots.find_map(|it| it.checked_sub(summary.registers))
}

/// Returns what each cursor reads.
fn targets(program: &PreparedProgram) -> Vec<Target> {
    let (mut opened, mut appended) = (BTreeSet::new(), BTreeSet::new());
    for instruction in instructions(program) {
        match *instruction {
            Insn::OpenRead { cursor_id, .. } | Insn::OpenWrite { cursor_id, .. } => {
                opened.insert(cursor_id)
            }
            Insn::NewRowid { cursor, .. } => appended.insert(cursor),
            _ => false,
        };
    }
    let cursors = programs::cursors(program).enumerate();
    let target = |(cursor, kind): (usize, &CursorType)| match kind {
        CursorType::VirtualTable(table) => {
            match PURE_TABLES.contains(&Table::Virtual(table.clone()).get_name()) {
                true => Target::Intermediate,
                false => Target::Table(TableKey::ANY),
            }
        }
        _ if !opened.contains(&cursor) => Target::Intermediate,
        CursorType::BTreeTable(table) if table.name != "sqlite_sequence" => {
            Target::Table(TableKey::of(&table.name))
        }
        CursorType::BTreeTable(_) if appended.contains(&cursor) => Target::Counter,
        CursorType::BTreeIndex(index) => Target::Table(TableKey::of(&index.table_name)),
        _ => Target::Table(TableKey::ANY),
    };
    cursors.map(target).collect()
}

/// Returns the cursors whose loops only count the violations of a foreign key.
fn key_checks(program: &PreparedProgram) -> BTreeSet<usize> {
    let only_counts = |start: usize, end: usize| {
        let (mut pending, mut seen, mut counts) =
            (vec![start], BTreeSet::from([end, end + 1]), false);
        while let Some(address) = pending.pop() {
            let Some(instruction) = programs::at(program, address).filter(|_| seen.insert(address))
            else {
                continue;
            };
            counts |= is_any!(instruction, FkCounter);
            if expression_output(instruction).is_none()
                && !is_any!(instruction, FkCounter FkIfZero IdxGT DeferredSeek MustBeInt IsType)
            {
                return false;
            }
            pending.extend(jump_targets(instruction));
            pending.extend((!is_any!(instruction, Goto)).then_some(address + 1));
        }
        counts
    };
    let loops = numbered(program).filter_map(|(end, instruction)| match *instruction {
        Insn::Next {
            cursor_id,
            pc_if_next,
            ..
        } => only_counts(programs::address(pc_if_next)?, end).then_some(cursor_id),
        _ => None,
    });
    loops.collect()
}
