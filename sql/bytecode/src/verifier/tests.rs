//! Deliberately broken edits, and the defects that the verifier reports for them.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use limbo_core::vdbe::BranchOffset;
use limbo_core::vdbe::builder::CursorType;
use limbo_core::vdbe::insn::Insn;
use limbo_core::{Database, MemoryIO, OpenFlags, OpenOptions, PreparedProgram, SqliteDialect};

use super::keys;
use crate::instructions::{add_cursor, copy, integer};
use crate::programs::{self, allocate, append, goto, insert_before, replace, target};

const SCAN: &str = "SELECT a FROM t";

fn compiled(sql: &str) -> Arc<PreparedProgram> {
    let schema = "CREATE TABLE t(a); CREATE TABLE u(a); CREATE TRIGGER r AFTER INSERT ON u BEGIN DELETE FROM t WHERE a; END;
        CREATE TABLE parent(id INTEGER PRIMARY KEY); CREATE TABLE child(p REFERENCES parent); CREATE TABLE item(id INTEGER PRIMARY KEY);
        CREATE TRIGGER updated AFTER UPDATE ON item BEGIN INSERT INTO child VALUES (4); END;
        CREATE TRIGGER deleted AFTER DELETE ON item BEGIN DELETE FROM parent; SELECT RAISE(IGNORE); END;
        PRAGMA foreign_keys = ON";
    let options = OpenOptions::new(Arc::new(SqliteDialect)).flags(OpenFlags::Create);
    let engine = Database::do_open(Arc::new(MemoryIO::new()), ":memory:", options).unwrap();
    let connection = engine.connect(limbo_core::ConnectOpts::new()).unwrap();
    connection.execute(schema).unwrap();
    Arc::clone(connection.prepare(sql).unwrap().get_program().prepared())
}

/// Applies an edit to a statement and the programs that it calls. Returns the verifier's complaint.
fn verdict(sql: &str, edit: impl Fn(&mut PreparedProgram)) -> Option<String> {
    let mut program = compiled(sql);
    let edited = programs::edit_all_as(&"the edit", &mut program, &mut |program| {
        edit(program);
        Ok(())
    });
    edited.err().map(|error| error.to_string())
}

#[track_caller]
fn assert_reported(sql: &str, defect: &str, edit: impl Fn(&mut PreparedProgram)) {
    let message = verdict(sql, edit).unwrap();
    assert!(
        message.contains("the edit has broken") && message.contains(defect),
        "{message}"
    );
}

fn find(program: &PreparedProgram, test: impl Fn(&Insn) -> bool) -> usize {
    programs::instructions(program).position(test).unwrap()
}

fn before_row(program: &mut PreparedProgram, block: impl IntoIterator<Item = Insn>) {
    let row = find(program, |it| matches!(it, Insn::ResultRow { .. }));
    insert_before(program, row, block).unwrap();
}

fn remove(program: &mut PreparedProgram, test: impl Fn(&Insn) -> bool) {
    replace(program, find(program, test), Insn::Noop).unwrap();
}

#[test]
fn jump_targets_must_exist() {
    assert_reported(SCAN, "address 999, which does not exist", |it| {
        before_row(it, [goto(999)])
    });
    let target_pc = BranchOffset::Placeholder;
    assert_reported(SCAN, "unresolved label", |it| {
        before_row(it, [Insn::Goto { target_pc }])
    });
}

#[test]
fn a_program_must_not_run_past_its_end() {
    assert_reported(SCAN, "past the end", |it| {
        replace(it, 1, goto(it.insns.len())).unwrap();
        append(
            it,
            [Insn::Rewind {
                cursor_id: 0,
                pc_if_empty: target(0),
            }],
        );
    });
}

#[test]
fn operands_must_be_in_range() {
    assert_reported(SCAN, "register 99, which is out of range", |it| {
        before_row(it, [integer(1, 99)])
    });
    assert_reported(SCAN, "out of range", |it| {
        let pair = allocate(it, 2);
        before_row(
            it,
            [Insn::Null {
                dest: pair,
                dest_end: Some(pair + 2),
            }],
        );
    });
    assert_reported(SCAN, "cursor 9, which is out of range", |it| {
        before_row(it, [Insn::Close { cursor_id: 9 }])
    });
}

#[test]
fn registers_must_be_written_before_they_are_read() {
    let defect = "before it is written";
    assert_reported(SCAN, defect, |it| {
        remove(it, |it| matches!(it, Insn::Column { .. }))
    });
    assert_reported("SELECT 1", defect, |it| {
        let new = allocate(it, 2);
        before_row(it, [copy(new, new + 1, 1), integer(1, new)]);
    });
    assert_reported(SCAN, defect, |it| {
        let reg = allocate(it, 1);
        before_row(
            it,
            [Insn::IsNull {
                reg,
                target_pc: target(0),
            }],
        );
    });
}

#[test]
fn cursors_must_be_open() {
    let defect = "while it is not open";
    assert_reported(SCAN, defect, |it| {
        remove(it, |it| matches!(it, Insn::OpenRead { .. }))
    });
    assert_reported(SCAN, defect, |it| {
        before_row(it, [Insn::Close { cursor_id: 0 }])
    });
    assert_reported(SCAN, defect, |it| {
        let cursor_id = add_cursor(it, CursorType::Sorter);
        before_row(it, [Insn::ResetSorter { cursor_id }]);
    });
}

#[test]
fn an_open_that_is_skipped_does_not_count() {
    assert_reported(SCAN, "while it is not open", |it| {
        let open = find(it, |it| matches!(it, Insn::OpenRead { .. }));
        insert_before(it, open, [goto(open + 1)]).unwrap();
    });
}

#[test]
fn triggers_are_verified() {
    assert_reported("INSERT INTO u VALUES (1)", "before it is written", |it| {
        if it.trigger.is_some() {
            remove(it, |it| matches!(it, Insn::Column { .. }));
        }
    });
}

#[test]
fn subroutines_and_coroutines_are_followed() {
    let queries = [
        "SELECT (SELECT max(a) FROM u WHERE u.a < t.a) FROM t",
        "SELECT a + 1 FROM (SELECT a FROM t GROUP BY a)",
        "SELECT u.a FROM t FULL JOIN u ON t.a < u.a",
        "SELECT sum(a) OVER (ORDER BY a) FROM t",
    ];
    for sql in queries {
        assert_eq!(
            verdict(sql, |it| before_row(it, [Insn::Noop])),
            None,
            "{sql}"
        );
        assert_reported(sql, "before it is written", |it| {
            let new = allocate(it, 2);
            before_row(it, [copy(new, new + 1, 1)]);
        });
    }
}

#[test]
fn a_large_program_is_verified_without_its_flow() {
    let sql = format!("SELECT a FROM t WHERE a IN ({}a)", "a + 1, ".repeat(5000));
    assert_eq!(verdict(&sql, |it| before_row(it, [Insn::Noop])), None);
    assert_reported(&sql, "while it is not open", |it| {
        remove(it, |it| matches!(it, Insn::OpenRead { .. }))
    });
}

/// Like [`verdict`], and also follows the counted violations.
fn key_verdict(sql: &str, edit: impl Fn(&mut PreparedProgram)) -> Result<(), String> {
    let mut program = compiled(sql);
    let edited = programs::edit_all_as(&"the edit", &mut program, &mut |program| {
        edit(program);
        Ok(())
    });
    edited
        .and_then(|()| keys::verify(&program))
        .map_err(|error| error.to_string())
}

#[test]
fn an_edit_must_keep_or_waive_each_check_of_a_key() {
    for sql in ["DELETE FROM parent", "INSERT INTO child VALUES (1)"] {
        assert_eq!(key_verdict(sql, |_| {}), Ok(()));
        let removed = key_verdict(sql, |it| remove(it, keys::is_check));
        assert!(
            removed
                .unwrap_err()
                .contains("a check of a foreign key is lost")
        );
        let bypassed = key_verdict(sql, |it| {
            let end = find(it, |it| matches!(it, Insn::Halt { err_code: 0, .. }));
            replace(it, 1, goto(end)).unwrap();
        });
        assert!(
            bypassed
                .unwrap_err()
                .contains("a check of a foreign key is lost")
        );
        assert_eq!(
            key_verdict(sql, |it| programs::instructions_mut(it)
                .for_each(keys::waive)),
            Ok(())
        );
    }
}

#[test]
fn a_counted_violation_must_be_tested_before_each_exit() {
    let test = |it: &Insn| matches!(it, Insn::FkCheck { .. });
    let returning = "DELETE FROM parent RETURNING id";
    assert_eq!(key_verdict(returning, |_| {}), Ok(()));
    assert!(
        key_verdict(returning, |it| remove(it, test))
            .unwrap_err()
            .contains("could keep")
    );

    let ignoring = "DELETE FROM item";
    assert!(
        key_verdict(ignoring, |_| {})
            .unwrap_err()
            .contains("could keep")
    );
    let tested = key_verdict(ignoring, |it| {
        let exit = programs::instructions(it).position(keys::ignores);
        if let Some(exit) = exit {
            insert_before(it, exit, [Insn::FkCheck { deferred: false }]).unwrap();
        }
    });
    assert_eq!(tested, Ok(()));
}

/// The text of this statement does not show that it writes to `child`.
#[test]
fn a_retry_must_count_the_orphans_of_each_written_table() {
    let upsert = compiled("INSERT INTO item VALUES (1), (2) ON CONFLICT DO UPDATE SET id = 3");
    let error = keys::verify_counted(&upsert, &["item".to_owned()]).unwrap_err();
    assert!(error.to_string().contains("after a write to child"));
    assert_eq!(keys::written_tables(&upsert), ["child", "item"]);
}
