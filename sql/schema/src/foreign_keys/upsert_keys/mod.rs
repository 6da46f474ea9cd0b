//! DO UPDATE checks a child key that includes the rowid or a generated column.
//!
//! ```sql
//! CREATE TABLE profile(id INTEGER PRIMARY KEY REFERENCES person);
//! INSERT INTO profile VALUES (1) ON CONFLICT DO UPDATE SET id = 5;        -- fails without the person 5
//! ```
//!
//! The engine checks only the keys of which the clause assigns an ordinary column. An internal trigger therefore fires
//! when such a key changes to one without a parent. It does nothing, unless an INSERT calls it: then it is edited to
//! count the violation.

use std::sync::Arc;

use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{InsertFlags, Insn, PreparedProgram, Subprogram, programs};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_text::literal::identifier;
use limbo_core::schema::{Schema, Trigger};

use super::parent_affinity::is_internal;
use super::trigger_text::{self, enforcing, list};
use super::{ResolvedKey, is_generated, resolved_keys};

/// The ends of the triggers' names.
const IMMEDIATE: &str = "upserted";
const DEFERRED: &str = "upserted_deferred";

/// The triggers that the schema needs.
pub(super) fn triggers(schema: &Schema) -> Result<Vec<Trigger>> {
    let keys = resolved_keys(schema, |child, key| {
        let mut columns = key
            .child_columns
            .iter()
            .filter_map(|it| child.get_column(it));
        columns.any(|(_, it)| it.is_rowid_alias() || it.is_generated())
    });
    keys.map(|key| trigger(&key)).collect()
}

fn trigger(key: &ResolvedKey) -> Result<Trigger> {
    let event = match is_generated(key) {
        true => "AFTER UPDATE".to_owned(),
        false => format!(
            "AFTER UPDATE OF {}, rowid, oid, _rowid_",
            list(key, ", ", |child, _| child.to_owned())
        ),
    };
    let changed = list(key, " OR ", |child, _| {
        format!("OLD.{child} IS NOT NEW.{child}")
    });
    let given = list(key, " AND ", |child, _| format!("NEW.{child} IS NOT NULL"));
    let same = list(key, " AND ", |child, it| format!("{it} = +NEW.{child}"));
    let parent = identifier(&key.fk.parent_table);
    let when =
        format!("({changed}) AND {given} AND NOT EXISTS (SELECT 1 FROM {parent} WHERE {same})");
    let name = trigger_text::name(key, if key.fk.deferred { DEFERRED } else { IMMEDIATE });
    enforcing(&name, &event, &key.child_table.name, &when, "SELECT 1")
}

/// If a program is one of these triggers, returns whether its key is deferred.
fn is_deferred(program: &PreparedProgram) -> Option<bool> {
    let name = &program.trigger.as_ref().filter(|it| is_internal(it))?.name;
    (name.ends_with(IMMEDIATE) || name.ends_with(DEFERRED)).then(|| name.ends_with(DEFERRED))
}

/// Whether a program inserts rows and calls one of these triggers.
pub fn applies(program: &PreparedProgram) -> bool {
    let calls = |it: &Insn| matches!(it, Insn::Program { program: Subprogram::PreparedProgram(called), .. } if is_deferred(called).is_some());
    let inserts = |it: &Insn| matches!(it, Insn::Insert { flag, .. } if !flag.has(InsertFlags::SKIP_LAST_ROWID) && !flag.has(InsertFlags::EPHEMERAL_TABLE_INSERT));
    programs::instructions(program).any(calls) && programs::instructions(program).any(inserts)
}

pub fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    if !applies(program) {
        return Ok(Recognition::Complete);
    }
    for instruction in programs::instructions_mut(program) {
        if let Insn::Program {
            program: Subprogram::PreparedProgram(called),
            ..
        } = instruction
            && let Some(deferred) = is_deferred(called)
        {
            let Some(row) =
                programs::instructions(called).position(|it| matches!(it, Insn::ResultRow { .. }))
            else {
                return Ok(Recognition::Failed);
            };
            let count = Insn::FkCounter {
                constraint_info: None,
                increment_value: 1,
                deferred,
            };
            programs::replace(Arc::make_mut(called), row, count)?;
        }
    }
    Ok(Recognition::Complete)
}
