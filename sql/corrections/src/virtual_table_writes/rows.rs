//! Replaces each INSERT into a [stand-in](stand_in) with calls of the virtual table's writer.
//!
//! ```text
//! OpenWrite                      removed
//! Yield                          only for a query
//! NewRowid                       calls the writer, and continues after Insert
//! the check of NOT NULL
//! MakeRecord
//! Insert
//! ```
//!
//! Rows stream from the query to the writer. If the query may read the table, as those of UPDATE and DELETE do, its rows
//! are first collected in a [`Queue`], which spills to a file.

use std::sync::Arc;

use ferrolite_sql_bytecode::assembler::assemble;
use ferrolite_sql_bytecode::instructions::{
    add_cursor, at_mut, copy, integer, numbered, read_column, table_of,
};
use ferrolite_sql_bytecode::programs::{self, allocate, at, goto, target};
use ferrolite_sql_bytecode::queue::Queue;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{CursorType, Insn, PreparedProgram};
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::virtual_tables::stand_in::{self, opens_stand_in};
use ferrolite_sql_runtime::virtual_tables::{self, Hosted};
use limbo_core::schema::Table;
use limbo_core::{Connection, LimboError, MAIN_DB_ID, TEMP_DB_ID};
use turso_parser::ast::ResolveType;

use super::{calls, flushing, last_rowid};

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(opens_stand_in)
}

/// Fails if the program uses a stand-in in any other way.
pub(crate) fn edit(
    program: &mut PreparedProgram,
    connection: &Arc<Connection>,
) -> Result<Recognition> {
    let opens = numbered(program).filter(|(_, it)| opens_stand_in(it));
    let sites = opens.map(|(address, _)| Site::at(program, address, connection));
    let sites = sites.collect::<Option<Vec<_>>>();
    for site in sites.ok_or_else(stand_in::misuse)? {
        site.edit(program, connection)?;
    }
    Ok(Recognition::Complete)
}

/// The addresses and registers of one INSERT.
struct Site {
    table: Arc<Hosted>,
    resolution: ResolveType,
    open: usize,
    new_rowid: usize,
    insert: usize,
    /// The `ResetCount` that ends a command of a trigger.
    end: Option<usize>,
    key: usize,
    /// The first register of the row, and their number without the last column.
    row: (usize, usize),
}

impl Site {
    fn at(program: &PreparedProgram, open: usize, connection: &Connection) -> Option<Self> {
        let (cursor_id, database) = match *at(program, open)? {
            Insn::OpenWrite {
                cursor_id,
                db: MAIN_DB_ID,
                ..
            } => (cursor_id, "main"),
            Insn::OpenWrite {
                cursor_id,
                db: TEMP_DB_ID,
                ..
            } => (cursor_id, "temp"),
            _ => return None,
        };
        let stand_in = table_of(program, cursor_id)?;
        let name = stand_in.name.strip_prefix(stand_in::PREFIX)?;
        let mut rest = numbered(program).skip(open);
        let (new_rowid, _) = rest
            .find(|(_, it)| matches!(it, Insn::NewRowid { cursor, .. } if *cursor == cursor_id))?;
        // A client's own clause is a property of its program.
        let default = program.trigger.is_none().then_some(program.resolve_type);
        let (mut resolution, mut first) = (None, None);
        let (insert, key) = loop {
            match rest.next()? {
                (_, Insn::IsNull { .. }) => resolution = Some(ResolveType::Ignore),
                (_, Insn::NotNull { .. }) => resolution = Some(ResolveType::Replace),
                (_, Insn::HaltIfNull { on_error, .. }) => resolution = resolution.or(*on_error),
                (_, Insn::MakeRecord { start_reg, .. }) => first = Some(*start_reg as usize),
                (address, Insn::Insert { key_reg, .. }) => break (address, *key_reg),
                // A given rowid would bypass `NewRowid`.
                (_, Insn::NotExists { .. }) => return None,
                _ => {}
            }
        };
        Some(Self {
            table: virtual_tables::find(connection, database, name)?,
            resolution: resolution.or(default).unwrap_or(ResolveType::Abort),
            open,
            new_rowid,
            insert,
            end: rest
                .find(|(_, it)| matches!(it, Insn::ResetCount))
                .map(|it| it.0),
            key,
            row: (first?, stand_in.columns().len() - 1),
        })
    }

    fn edit(&self, program: &mut PreparedProgram, connection: &Arc<Connection>) -> Result {
        let mut resume = Vec::new();
        if program.trigger.is_none() && !program.result_columns.is_empty() {
            let rowid = (self.row.0 + self.table.table.columns().len(), 1);
            resume.push(calls::instruction(connection, rowid, self.key, |_, it| {
                Ok(calls::returned_rowid(it))
            })?);
        }
        resume.push(goto(self.insert + 1));
        let streams = matches!(at(program, self.open + 1), Some(Insn::Yield { .. }));
        if streams && may_read_target(program, connection) {
            self.collect_first(program, connection, &resume)?;
        } else {
            let write = self.write(program, connection, self.row.0)?;
            programs::replace(program, self.open, Insn::Noop)?;
            programs::replace(program, self.insert, Insn::Noop)?;
            divert(program, self.new_rowid, write.into_iter().chain(resume))?;
        }
        if let Some(end) = self.end {
            let count = calls::instruction(connection, (self.key, 0), self.key, calls::count_rows)?;
            divert(program, end, [Insn::ResetCount, count, goto(end + 1)])?;
        }
        Ok(())
    }

    /// Returns the instructions that write the row in the registers from `first` on.
    fn write(
        &self,
        program: &mut PreparedProgram,
        connection: &Arc<Connection>,
        first: usize,
    ) -> Result<[Insn; 2]> {
        let (rowid, set_last_rowid) = last_rowid::setter(program)?;
        let (table, resolution) = (Arc::clone(&self.table), self.resolution);
        let write = calls::instruction(
            connection,
            (first, self.row.1),
            rowid,
            move |connection, row| calls::write(connection, &table, resolution, row),
        )?;
        Ok([write, set_last_rowid])
    }

    /// Queues the rows, and writes them when the query has ended. That loop takes the addresses of `Insert` and the
    /// instruction before it, which are otherwise unreachable.
    fn collect_first(
        &self,
        program: &mut PreparedProgram,
        connection: &Arc<Connection>,
        resume: &[Insn],
    ) -> Result {
        let Some(Insn::Yield { end_offset, .. }) = at_mut(program, self.open + 1) else {
            return Err(LimboError::InternalError(
                "an INSERT has no query".to_owned(),
            ));
        };
        let (pop, body) = (self.insert, self.insert - 1);
        let done = std::mem::replace(end_offset, target(pop));
        let (first, count) = self.row;
        let cursor_id = add_cursor(program, CursorType::Sorter);
        let queue = Queue::replacing(program, cursor_id, count + 1);
        let sequence = allocate(program, count + 1);
        let write = self.write(program, connection, sequence + 1)?;
        assemble(program, |code| {
            code.divert(self.open);
            queue.open(code);
            code.push(integer(0, sequence));
            code.goto(target(self.open + 1));

            code.divert(self.new_rowid);
            code.push(Insn::AddImm {
                register: sequence,
                value: 1,
            });
            code.push(copy(first, sequence + 1, count));
            let push = queue.push(code, sequence);
            push.iter()
                .chain(resume)
                .for_each(|it| code.push(it.clone()));
            queue.define_push(code);

            queue.pop(code, pop, target(body), done);
            code.divert(body);
            for column in 1..=count {
                code.push(read_column(cursor_id, column, sequence + column));
            }
            write.iter().for_each(|it| code.push(it.clone()));
            code.goto(target(pop));
        })
    }
}

/// Any virtual table counts, because it may show the content or the vocabulary of another.
fn may_read_target(program: &PreparedProgram, connection: &Connection) -> bool {
    let is_hosted = |table| virtual_tables::of(&Table::Virtual(Arc::clone(table))).is_some();
    programs::cursors(program)
        .any(|it| matches!(it, CursorType::VirtualTable(table) if is_hosted(table)))
        || flushing::uses_shadow_table(program, connection)
}

/// Replaces the instruction at an address with a sequence that ends with a jump.
fn divert(
    program: &mut PreparedProgram,
    address: usize,
    instructions: impl IntoIterator<Item = Insn>,
) -> Result {
    programs::replace(program, address, goto(programs::len(program)))?;
    programs::append(program, instructions);
    Ok(())
}
