//! Deliberately broken edits, and the defects that the verifier reports for them.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use limbo_core::vdbe::BranchOffset;
use limbo_core::vdbe::builder::CursorType;
use limbo_core::vdbe::insn::Insn;
use limbo_core::{Database, MemoryIO, OpenFlags, OpenOptions, PreparedProgram, SqliteDialect};

use crate::instructions::{add_cursor, copy, integer};
use crate::programs::{self, allocate, append, goto, insert_before, replace, target};

const SCAN: &str = "SELECT a FROM t";

/// Applies an edit to a statement and the programs that it calls. Returns the verifier's complaint.
fn verdict(sql: &str, edit: impl Fn(&mut PreparedProgram)) -> Option<String> {
    let schema = "CREATE TABLE t(a); CREATE TABLE u(a); CREATE TRIGGER r AFTER INSERT ON u BEGIN DELETE FROM t WHERE a; END";
    let options = OpenOptions::new(Arc::new(SqliteDialect)).flags(OpenFlags::Create);
    let engine = Database::do_open(Arc::new(MemoryIO::new()), ":memory:", options).unwrap();
    let connection = engine.connect(limbo_core::ConnectOpts::new()).unwrap();
    connection.execute(schema).unwrap();
    let mut program = Arc::clone(connection.prepare(sql).unwrap().get_program().prepared());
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
