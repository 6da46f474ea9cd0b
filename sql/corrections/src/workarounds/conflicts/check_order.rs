//! The checks of a row have SQLite's order wherever it decides between IGNORE, FAIL, ROLLBACK and an aborted statement.
//!
//! ```sql
//! CREATE TABLE t(id INTEGER PRIMARY KEY, n INT) STRICT;
//! INSERT OR FAIL INTO t VALUES (1, 1), (1, 'a');      -- keeps the first row
//! ```
//!
//! SQLite checks the type of the rowid, NOT NULL, CHECK, a conflict of the rowid, and then the other keys. It checks the types
//! of a STRICT table when it first needs them: for generated columns, for a CHECK, or after the rowid.
//!
//! | The engine checks | Edit |
//! |---|---|
//! | The types before a conflict of the rowid | An INSERT also looks up the rowid first. An UPDATE omits the first of two checks |
//! | In an UPDATE, that conflict before CHECK | The lookup is moved |
//! | In an UPDATE, NOT NULL while it loads the row | Those checks are moved |

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::programs::{self, at, goto, target};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::ResolveType;

use super::insert_program;
use crate::workarounds::generated_columns::{RowWrite, all_row_writes};

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    early_checks(program).next().is_some()
        || updates(program).any(|write| {
            early_lookup(program, &write).is_some() || early_null_checks(program, &write).is_some()
        })
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    for (start, mut lookup) in early_checks(program).collect::<Vec<_>>() {
        if let Insn::NotExists { target_pc, .. } = &mut lookup {
            *target_pc = target(programs::len(program) + 2);
        }
        programs::insert_before(program, start, [lookup, goto(start + 3)])?;
    }
    for write in updates(program).collect::<Vec<_>>() {
        let null_checks = early_null_checks(program, &write);
        if let Some(lookup) = early_lookup(program, &write) {
            lookup.postpone(program)?;
        }
        if let Some((checks, last)) = null_checks {
            let take = |address| programs::replace(program, address, Insn::Noop);
            let moved = checks.into_iter().map(take).collect::<Result<Vec<_>>>()?;
            programs::insert_before(program, last + 1, moved)?;
        }
    }
    Ok(Recognition::Complete)
}

/// Whether the response to a violation is another than ABORT.
fn is_resolved(program: &PreparedProgram, response: &Insn) -> bool {
    match response {
        Insn::Goto { .. } | Insn::IsNull { .. } => true,
        Insn::Halt { on_error, .. } | Insn::HaltIfNull { on_error, .. } => matches!(
            on_error.unwrap_or(program.resolve_type),
            ResolveType::Fail | ResolveType::Rollback
        ),
        _ => false,
    }
}

fn updates(program: &PreparedProgram) -> impl Iterator<Item = RowWrite> {
    all_row_writes(program).filter(|write| {
        at(program, write.address).is_some_and(|it| insert_program::inserts(program, it).is_none())
    })
}

/// Returns the addresses of the checks of NOT NULL that precede a type check which SQLite makes first, and that of this check.
fn early_null_checks(program: &PreparedProgram, write: &RowWrite) -> Option<(Vec<usize>, usize)> {
    let (table, first) = (&write.table, write.first_register(program)?);
    let types_first = table.is_strict && table.has_virtual_columns;
    let last = programs::instructions(program).position(|it| match *it {
        Insn::TypeCheck { start_reg, .. } => types_first && start_reg == first,
        Insn::MustBeInt { reg, .. } => !types_first && reg == write.rowid,
        _ => false,
    })?;
    // The engine's type check itself rejects NULL in a primary key.
    let is_column = |register: usize| {
        table.columns().iter().enumerate().any(|(position, it)| {
            first + table.logical_to_physical_column(position) == register
                && !(types_first && it.primary_key())
        })
    };
    let checks = numbered(program).take(last).filter(|(_, it)| match **it {
        Insn::IsNull { reg, target_pc } => {
            is_column(reg) && programs::address(target_pc) > Some(last + 1)
        }
        Insn::HaltIfNull { target_reg, .. } => is_column(target_reg),
        _ => false,
    });
    let checks: Vec<_> = checks.collect();
    let matters = checks.iter().any(|(_, it)| is_resolved(program, it));
    matters.then(|| (checks.iter().map(|it| it.0).collect(), last))
}

/// The lookup of an UPDATE's new rowid: a comparison with the old one, a seek, the response, and the seek back to the row.
struct Lookup {
    start: usize,
    instructions: Vec<Insn>,
    follows_types: bool,
    /// The address after the row's CHECK constraints.
    checks_end: Option<usize>,
}

fn early_lookup(program: &PreparedProgram, write: &RowWrite) -> Option<Lookup> {
    let is_start = |it: &Insn| matches!(*it, Insn::Eq { lhs, .. } if lhs == write.rowid);
    let (start, instructions) = numbered(program).filter(|it| is_start(it.1)).find_map(|(start, _)| {
        let found = programs::range(program, start..start + 4)?;
        matches!(found[..], [_, &Insn::NotExists { cursor, .. }, response, Insn::NotExists { .. }]
            if cursor == write.cursor && is_resolved(program, response))
        .then_some((start, found))
    })?;
    let is_key = |it: &Insn| {
        matches!(
            it,
            Insn::NoConflict { .. } | Insn::IdxDelete { .. } | Insn::Delete { .. }
        )
    };
    let checks = numbered(program)
        .skip(start + 4)
        .take_while(|it| !is_key(it.1));
    let responses = checks.filter(|(_, it)| match (it, instructions.get(2)) {
        (Insn::Halt { err_code, .. }, _) => insert_program::is_conflict(*err_code),
        (Insn::Goto { target_pc }, Some(Insn::Goto { target_pc: skip })) => target_pc == skip,
        _ => false,
    });
    let checks_end = responses.last().map(|it| it.0 + 1);
    let follows_types = !write.table.has_virtual_columns
        && matches!(at(program, start - 1), Some(Insn::TypeCheck { .. }));
    (follows_types || checks_end.is_some()).then(|| Lookup {
        start,
        instructions: instructions.into_iter().cloned().collect(),
        follows_types,
        checks_end,
    })
}

impl Lookup {
    fn postpone(mut self, program: &mut PreparedProgram) -> Result {
        if self.follows_types {
            programs::replace(program, self.start - 1, Insn::Noop)?;
        }
        let Some(end) = self.checks_end else {
            return Ok(());
        };
        for instruction in self.instructions.iter_mut().take(2) {
            if let Insn::Eq { target_pc, .. } | Insn::NotExists { target_pc, .. } = instruction {
                *target_pc = target(programs::len(program) + 3);
            }
        }
        programs::replace(program, self.start, goto(self.start + 3))?;
        programs::insert_before(program, end, self.instructions)
    }
}

/// Finds the pairs of type checks that directly precede an INSERT's lookup of the rowid, each with that lookup.
fn early_checks(program: &PreparedProgram) -> impl Iterator<Item = (usize, Insn)> {
    (0..programs::len(program)).filter_map(|start| {
        let at = |offset: usize| programs::at(program, start + offset);
        let (Insn::TypeCheck { .. }, Insn::TypeCheck { .. }, lookup @ Insn::NotExists { .. }) =
            (at(0)?, at(1)?, at(2)?)
        else {
            return None;
        };
        let matters = match at(3)? {
            Insn::Copy { .. } => at(4).is_some_and(|it| does_nothing(program, it)),
            response => is_resolved(program, response),
        };
        matters.then(|| (start, lookup.clone()))
    })
}

/// Whether an instruction jumps to a last clause DO NOTHING, which the engine also uses for OR IGNORE with several rows.
fn does_nothing(program: &PreparedProgram, instruction: &Insn) -> bool {
    let jump = |instruction: &Insn| match *instruction {
        Insn::Goto { target_pc } => programs::address(target_pc),
        _ => None,
    };
    jump(instruction)
        .is_some_and(|clause| programs::at(program, clause).and_then(jump) == Some(clause + 1))
}
