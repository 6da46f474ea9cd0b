//! Recursive triggers: with `PRAGMA recursive_triggers`, a trigger may fire itself, directly or through others.
//!
//! ```sql
//! CREATE TRIGGER g AFTER INSERT ON t WHEN NEW.a < 3 BEGIN INSERT INTO t VALUES (NEW.a + 1); END;
//! INSERT INTO t VALUES (1);    -- three rows
//! ```
//!
//! The engine omits the call of a trigger inside that trigger. A subprogram with such a gap is replaced by that of its
//! [carrier](super::carriers), which has none. Each is compiled once per conflict clause, so the calls form a cycle, as
//! those of recursive foreign key actions do.
//!
//! Each subprogram receives the number of levels that remain as an additional parameter. The [budget](ferrolite_sql_runtime::budget)
//! also monitors the stack.

use std::num::NonZero;

use ferrolite_sql_bytecode::instructions::{halt, integer};
use ferrolite_sql_bytecode::programs::target;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::verifier::stages::{self, Stage};
use ferrolite_sql_bytecode::{Insn, PreparedProgram, Subprogram};
use ferrolite_sql_runtime::budget::Exceeded;
use ferrolite_sql_runtime::error::code;
use ferrolite_sql_syntax::ast::patterns;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{ResolveType, Stmt, TriggerCmd, TriggerEvent};

use super::Call;
use super::carriers::{self, Carriers};
use super::editor::{Editor, calls, firings};

const RULE: &str = "the rule recursive_triggers";

/// SQLite's limit for nested triggers and foreign key actions.
const MAX_DEPTH: i64 = 1_000;

/// What the triggers of a statement inherit from it.
#[derive(Debug)]
pub struct Recursion {
    pub(super) on_conflict: Option<ResolveType>,
    inserts: bool,
}

impl Recursion {
    pub(crate) fn of(stmt: &Stmt) -> Self {
        Self {
            on_conflict: patterns::or_conflict(stmt),
            inserts: matches!(stmt, Stmt::Insert { .. }),
        }
    }

    /// Determines the conflict clause of the call at `address`, and replaces its program if that lacks a call or was
    /// compiled for another clause.
    pub(super) fn complete(
        &self,
        call: &mut Call,
        caller: &Call,
        address: usize,
        carriers: &mut Carriers<'_>,
    ) -> Result {
        let Some(trigger) = call.program.trigger.clone() else {
            call.on_conflict = Some(ResolveType::Abort);
            return Ok(());
        };
        let inserts = match caller.program.is_subprogram {
            true => matches!(
                command_at(caller, address)?,
                Some(TriggerCmd::Insert { .. })
            ),
            false => self.inserts,
        };
        call.on_conflict = match trigger.event {
            TriggerEvent::Delete => caller.part.map(|_| ResolveType::Replace),
            // This is the DO UPDATE of an upsert.
            TriggerEvent::Update | TriggerEvent::UpdateOf(_) if inserts => Some(ResolveType::Abort),
            _ => clause_at(caller, address)?,
        };
        let is_replaced_row = caller.part.is_some() && trigger.event == TriggerEvent::Delete;
        if carriers::has_body(&trigger) && (is_replaced_row || lacks_call(&call.program)) {
            call.program = carriers.body(&trigger, call.on_conflict)?;
        }
        Ok(())
    }
}

/// Returns the conflict clause that is in effect at an address of a program.
pub(super) fn clause_at(call: &Call, address: usize) -> Result<Option<ResolveType>> {
    if call.on_conflict.is_some() {
        return Ok(call.on_conflict);
    }
    Ok(match command_at(call, address)? {
        Some(TriggerCmd::Insert { or_conflict, .. } | TriggerCmd::Update { or_conflict, .. }) => {
            *or_conflict
        }
        _ => None,
    })
}

/// Returns the trigger command that writes at an address, or `None` if the program is no trigger or never gets there.
fn command_at(call: &Call, address: usize) -> Result<Option<&TriggerCmd>> {
    let Some(trigger) = &call.program.trigger else {
        return Ok(None);
    };
    // Each command that writes ends with this instruction.
    let of_commands = || stages::of(&call.program, |it| matches!(it, Insn::ResetCount));
    let commands = trigger.commands.iter();
    let mut writes = commands.filter(|it| !matches!(it, TriggerCmd::Select(_)));
    let command = match call.stages.get_or_init(of_commands).get(address) {
        Some(Stage::Unreachable) => return Ok(None),
        Some(Stage::After(position)) => writes.nth(*position),
        _ => None,
    };
    Recognition::complete_if(command.is_some()).require(&RULE)?;
    Ok(command)
}

/// Fails unless each call of a trigger belongs to a firing, without which a missing call could not be noticed.
pub(super) fn recognize(program: &PreparedProgram) -> Result {
    let is_trigger = |(_, called): &(usize, &Subprogram)| matches!(called, Subprogram::PreparedProgram(it) if it.trigger.is_some());
    let triggers = calls(program).filter(is_trigger).count();
    Recognition::complete_if(firings(program).count() >= triggers).require(&RULE)
}

/// Whether the engine has omitted a call in a program or in its foreign key actions.
fn lacks_call(program: &PreparedProgram) -> bool {
    firings(program).any(|firing| firing.trigger(program).is_none())
        || calls(program).any(|(_, called)| {
            matches!(called, Subprogram::PreparedProgram(it) if it.trigger.is_none() && lacks_call(it))
        })
}

/// Makes a program fail where it would exceed [`MAX_DEPTH`]. Returns the register of the levels that remain.
pub(super) fn limit_depth(editor: &mut Editor<'_>, call: &Call) -> usize {
    let (original, levels) = (editor.original, editor.register());
    if original.is_subprogram {
        let index = NonZero::<usize>::MIN.saturating_add(call.parameters);
        let receive = Insn::Variable {
            index,
            dest: levels,
        };
        // In SQLite, the deletion for REPLACE is part of its caller.
        let descend = call.part.is_none().then_some(Insn::AddImm {
            register: levels,
            value: -1,
        });
        editor.at_start([receive].into_iter().chain(descend));
    } else {
        editor.at_start([integer(MAX_DEPTH, levels)]);
    }
    let check = |editor: &Editor<'_>| {
        let test = Insn::IfPos {
            reg: levels,
            target_pc: target(editor.end() + 2),
            decrement_by: 0,
        };
        [test, halt(code::ERROR, Exceeded::Recursion.to_string())]
    };
    // SQLite evaluates WHEN inside the subprogram, so a false condition needs a level too.
    let mut trigger_calls = Vec::new();
    for firing in firings(original) {
        editor.before_firing(firing, check(editor));
        trigger_calls.push(firing.end - 1);
    }
    for (address, _) in calls(original) {
        if !trigger_calls.contains(&address) {
            editor.before(address, check(editor));
        }
    }
    levels
}
