//! Indexes whose keys are computed: by an expression, or through a generated column.
//!
//! An earlier release may have computed another key for the same row, such as a misread number. If the entry of a row is
//! missing, the index is therefore searched for its rowid, so that the row can still be changed or deleted.
//!
//! A key must not depend on the clock either. Nested date functions cannot be
//! [marked](dates), so their calls are checked here.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{index_of, numbered};
use ferrolite_sql_bytecode::native;
use ferrolite_sql_bytecode::programs::{self, goto, target};
use ferrolite_sql_bytecode::{CmpInsFlags, CollationSeq, CursorType, Insn, PreparedProgram};
use limbo_core::schema::Index;
use limbo_core::{Connection, Func, Register, Value, WalkControl, walk_expr_mut};
use turso_parser::ast::Expr;

use crate::arguments::{Result, bytes};
use crate::{dates, refuse};

/// Whether a program has a cursor on an index whose keys, or whose choice of rows, may be computed.
pub(super) fn are_used(program: &PreparedProgram) -> bool {
    programs::cursors(program).any(|cursor| {
        matches!(cursor, CursorType::BTreeIndex(index)
            if !index.ephemeral && (index.where_clause.is_some() || is_computed(index, program)))
    })
}

fn is_computed(index: &Index, program: &PreparedProgram) -> bool {
    let has_generated_key = |cursor: &CursorType| {
        matches!(cursor, CursorType::BTreeTable(table)
            if table.has_virtual_columns
                && table.name.eq_ignore_ascii_case(&index.table_name)
                && (index.columns.iter().filter_map(|it| table.columns().get(it.pos_in_table)))
                    .any(|column| column.is_generated()))
    };
    index.columns.iter().any(|key| key.expr.is_some())
        || programs::cursors(program).any(has_generated_key)
}

pub(super) fn is_needed(program: &PreparedProgram) -> bool {
    deletions(program).next().is_some() || !date_calls(program).is_empty()
}

pub(super) fn edit(program: &mut PreparedProgram, connection: &Arc<Connection>) -> Result {
    for (address, first, check) in date_calls(program) {
        let (arguments, unused) = (
            (first, check.is_of_row.len()),
            programs::allocate(program, 1),
        );
        let check = native::call(
            connection,
            "ferrolite_check_date",
            arguments,
            unused,
            move |_, it| check.run(it),
        )?;
        programs::insert_before(program, address, [check])?;
    }
    let deletions: Vec<_> = deletions(program).collect();
    (deletions.into_iter()).try_for_each(|it| search_if_missing(program, it))
}

/// An instruction that removes an entry with a computed key.
struct Deletion {
    address: usize,
    cursor_id: usize,
    /// The registers of the entry. The last one holds the rowid.
    first: usize,
    count: usize,
}

fn deletions(program: &PreparedProgram) -> impl Iterator<Item = Deletion> {
    numbered(program).filter_map(|(address, instruction)| {
        let Insn::IdxDelete {
            start_reg: first,
            num_regs: count,
            cursor_id,
            raise_error_if_no_matching_entry: must_exist,
            ..
        } = *instruction
        else {
            return None;
        };
        let index = index_of(program, cursor_id)?;
        let is_b_tree = !index.ephemeral && index.has_rowid && index.index_method.is_none();
        // The engine also tries to remove the entry of a row that a partial index lacks.
        (is_b_tree && must_exist && count == index.columns.len() + 1 && is_computed(index, program))
            .then_some(Deletion {
                address,
                cursor_id,
                first,
                count,
            })
    })
}

/// If no entry has the rowid either, the original instruction reports the corruption.
#[rustfmt::skip]
fn search_if_missing(program: &mut PreparedProgram, deletion: Deletion) -> Result {
    let Deletion { address, cursor_id, first, count } = deletion;
    let (start, rowid) = (programs::len(program), programs::allocate(program, 1));
    let (compare, next, original) = (start + 2, start + 6, start + 7);
    let moved = programs::replace(program, address, goto(start))?;
    programs::append(program, [
        Insn::Found { cursor_id, target_pc: target(original), record_reg: first, num_regs: count },
        Insn::Rewind { cursor_id, pc_if_empty: target(original) },
        Insn::IdxRowId { cursor_id, dest: rowid },
        Insn::Ne {
            lhs: rowid,
            rhs: first + count - 1,
            target_pc: target(next),
            flags: CmpInsFlags::default(),
            collation: CollationSeq::Binary,
        },
        Insn::Delete { cursor_id, table_name: String::new(), is_part_of_update: true },
        goto(address + 1),
        Insn::Next { cursor_id, pc_if_next: target(compare), fullscan: false, is_index: true },
        moved,
        goto(address + 1),
    ]);
    Ok(())
}

/// Returns the calls that may compute a new key with an unmarked date function: the address, the first argument and a check.
fn date_calls(program: &PreparedProgram) -> Vec<(usize, usize, DateCheck)> {
    let mut names = BTreeSet::new();
    for instruction in programs::instructions(program) {
        if let Insn::IdxInsert { cursor_id, .. } = *instruction
            && let Some(index) = index_of(program, cursor_id).filter(|it| !it.ephemeral)
        {
            let keys = index.columns.iter().filter_map(|it| it.expr.as_deref());
            (keys.chain(index.where_clause.as_deref())).for_each(|it| add_names(it, &mut names));
        }
    }
    if names.is_empty() {
        return Vec::new();
    }
    // A column reaches a call through a copy, so these arguments belong to the text of a statement or a definition.
    let given = programs::instructions(program).filter_map(|instruction| match *instruction {
        Insn::String8 { dest, .. } | Insn::Variable { dest, .. } => Some(dest),
        _ => None,
    });
    let given: BTreeSet<usize> = given.collect();
    let calls = numbered(program).filter_map(|(address, instruction)| {
        let Insn::Function {
            start_reg, func, ..
        } = instruction
        else {
            return None;
        };
        let name = func.func.to_string();
        let arguments = *start_reg..start_reg + func.arg_count;
        let is_of_row: Vec<bool> = arguments.map(|it| !given.contains(&it)).collect();
        (matches!(func.func, Func::Scalar(_)) && names.contains(&name) && is_of_row.contains(&true))
            .then_some((address, *start_reg, DateCheck { name, is_of_row }))
    });
    calls.collect()
}

/// Adds the names of the nested date functions that an expression calls without a literal `'now'`.
fn add_names(tree: &Expr, names: &mut BTreeSet<String>) {
    // Only the visitors could fail.
    let _ = walk_expr_mut(&mut tree.clone(), &mut |outer: &mut Expr| {
        if !dates::hides_calls(outer) {
            return Ok(WalkControl::Continue);
        }
        let mut is_nested = false;
        walk_expr_mut(outer, &mut |expr: &mut Expr| {
            if std::mem::replace(&mut is_nested, true)
                && let Expr::FunctionCall { name, args, .. } = expr
                && dates::is_date_call(name, args)
            {
                names.insert(name.as_str().to_ascii_lowercase());
            }
            Ok(WalkControl::Continue)
        })?;
        Ok(WalkControl::SkipChildren)
    });
}

/// Fails if a value of a row makes a date function read the clock or the time zone.
#[derive(Debug, Clone)]
struct DateCheck {
    name: String,
    is_of_row: Vec<bool>,
}

impl DateCheck {
    fn run(&self, registers: &[Register]) -> Result<Value> {
        let arguments = registers.iter().zip(&self.is_of_row);
        let arguments = arguments.map(|(register, is_of_row)| match is_of_row {
            true => bytes(register.get_value()),
            false => &[],
        });
        if dates::reads_clock(&self.name, arguments) {
            return refuse(format!(
                "non-deterministic use of {}() in an index",
                self.name
            ));
        }
        Ok(Value::Null)
    }
}
