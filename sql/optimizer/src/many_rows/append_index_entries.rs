//! CREATE INDEX and REINDEX append the sorted entries to the index.
//!
//! ```sql
//! CREATE INDEX by_shelf ON book(shelf)
//! ```
//!
//! The engine sorts the entries without their rowids, and then searches the index for the position of each. The edited
//! program sorts by rowid too, so that each entry belongs at the end. A unique index needs no such key: only entries with
//! a NULL can tie, and the engine always searches for those.

use ferrolite_sql_bytecode::instructions::{at_mut, index_of, numbered};
use ferrolite_sql_bytecode::programs::{self, at};
use ferrolite_sql_bytecode::{CollationSeq, Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::SortOrder;

/// The instructions that fill an index.
struct Build {
    /// The addresses of the `SorterOpen` and the `IdxInsert`.
    open: usize,
    insert: usize,
    is_unique: bool,
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    builds(program).next().is_some()
}

fn builds(program: &PreparedProgram) -> impl Iterator<Item = Build> {
    numbered(program).filter_map(|(address, instruction)| {
        let &Insn::SorterData {
            cursor_id: sorter, ..
        } = instruction
        else {
            return None;
        };
        let insert = address + 2;
        let index = match (at(program, address + 1)?, at(program, insert)?) {
            (Insn::SeekEnd { .. }, &Insn::IdxInsert { cursor_id, .. }) => {
                index_of(program, cursor_id).filter(|index| index.has_rowid)?
            }
            _ => return None,
        };
        let mut before = numbered(program)
            .rev()
            .skip(programs::len(program) - address);
        let (open, keys) = before.find_map(|(open, it)| match it {
            Insn::SorterOpen { data } if data.cursor_id == sorter => Some((open, data)),
            _ => None,
        })?;
        let order = index.columns.iter();
        let order = order.map(|it| (it.order, it.collation, it.nulls_order));
        let is_sorted = order.eq(keys.order_collations_nulls.iter().copied());
        is_sorted.then_some(Build {
            open,
            insert,
            is_unique: index.unique,
        })
    })
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    for build in builds(program).collect::<Vec<_>>() {
        if !build.is_unique
            && let Some(Insn::SorterOpen { data }) = at_mut(program, build.open)
        {
            let rowid = (SortOrder::Asc, CollationSeq::Binary, None);
            data.order_collations_nulls.push(rowid);
            data.columns += 1;
        }
        if let Some(Insn::IdxInsert { flags, .. }) = at_mut(program, build.insert) {
            *flags = flags.use_seek(true);
        }
    }
    Ok(())
}
