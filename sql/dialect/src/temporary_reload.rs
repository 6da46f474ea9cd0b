//! Reload of the engine's in-memory temporary schema.
//!
//! The engine has no function for this, but it has two instructions: one removes a table from the schema, and one loads
//! the objects that a query returns. A program made of these reads and writes no page.

use std::cell::RefCell;
use std::sync::Arc;

use ferrolite_sql_bytecode::programs::{self, Handle};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::budget;
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_runtime::virtual_tables::{Hosted, module, stand_in};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::edits::respell;
use ferrolite_sql_syntax::parser;
use ferrolite_sql_text::literal;
use limbo_core::schema::{BTreeTable, Schema, Table};
use limbo_core::{Connection, LimboError, MAIN_DB_ID, QueryMode, TEMP_DB_ID};
use turso_parser::ast::{Name, Stmt};

thread_local! {
    /// The tables of the [`Reload`] that is running.
    static TABLES: RefCell<Vec<Arc<BTreeTable>>> = const { RefCell::new(Vec::new()) };
}

/// The table that is being loaded under this name. The engine passes the name where it would pass the table's text.
pub(crate) fn loaded_table(name: &str) -> Option<BTreeTable> {
    TABLES.with_borrow(|tables| {
        let table = tables.iter().find(|table| table.name == name)?;
        Some(BTreeTable::clone(table))
    })
}

/// Empties [`TABLES`], also when the engine panics.
struct Loading;

impl Drop for Loading {
    fn drop(&mut self) {
        TABLES.take();
    }
}

/// The objects to remove from the engine's schema, and those to load instead.
#[derive(Default)]
pub(crate) struct Reload<'a> {
    /// The visible schema, if the objects are loaded with [respelled](respell) columns.
    respelled: Option<&'a Schema>,
    forgotten: Vec<Insn>,
    tables: Vec<Arc<BTreeTable>>,
    /// The rows of the tables and their constraints' indexes, which are loaded together.
    rows: Vec<String>,
    /// Other indexes, views and triggers, which are loaded one by one afterwards.
    others: Vec<Insn>,
}

impl<'a> Reload<'a> {
    pub(crate) fn new(respelled: Option<&'a Schema>) -> Self {
        Self {
            respelled,
            ..Self::default()
        }
    }

    /// Returns the text from which the engine loads an index or a trigger.
    fn text(&self, sql: &str) -> String {
        let own = |name: &Name| {
            let mut tables = self.tables.iter();
            tables.find(|it| it.name.eq_ignore_ascii_case(name.as_str()))
        };
        let respelled = self.respelled.and_then(|visible| {
            let mut stmt = parser::definition(sql)?;
            match &mut stmt {
                Stmt::CreateIndex {
                    tbl_name,
                    columns,
                    where_clause,
                    ..
                } => {
                    let keys = columns.iter_mut().map(|it| &mut it.expr);
                    for expr in keys.chain(where_clause) {
                        respell::expression(expr, own(tbl_name)?).ok()?;
                    }
                }
                Stmt::CreateTrigger {
                    tbl_name,
                    event,
                    when_clause,
                    commands,
                    ..
                } => {
                    // The stand-in table of a view is not in the visible schema.
                    let mut rows = Scope::of(visible);
                    let stand_in =
                        || own(&tbl_name.name).map(|it| Arc::new(Table::BTree(Arc::clone(it))));
                    if let Some(table) = rows.table(tbl_name).or_else(stand_in) {
                        rows.add_row("old", Arc::clone(&table));
                        rows.add_row("new", table);
                    }
                    respell::trigger(event, when_clause.as_deref_mut(), commands, &rows);
                }
                _ => return None,
            }
            Some(stmt.to_string())
        });
        respelled.unwrap_or_else(|| sql.to_owned())
    }

    /// Removes a table, its indexes, and the triggers on any table or view of this name.
    pub(crate) fn forget_table(&mut self, name: &str) {
        self.forgotten.push(Insn::DropTable {
            db: TEMP_DB_ID,
            namespace: MAIN,
            _p2: 0,
            _p3: 0,
            table_name: name.to_ascii_lowercase(),
        });
    }

    pub(crate) fn table(&mut self, table: Arc<BTreeTable>) {
        let name = &table.name;
        self.rows
            .push(row("table", name, name, table.root_page, Some(name)));
        self.tables.push(table);
    }

    /// Loads a virtual table of the session's copy, and replaces its stand-in.
    pub(crate) fn virtual_table(&mut self, table: &Hosted) -> Result {
        let (name, text) = (&table.definition.name, module::reference(table));
        self.rows.push(row("table", name, name, 0, Some(&text)));
        self.forget_table(&stand_in::name(name));
        self.table(stand_in::table(table)?);
        Ok(())
    }

    pub(crate) fn index(&mut self, name: &str, table: &str, root_page: i64, sql: Option<&str>) {
        let [name, table] = [name, table].map(str::to_ascii_lowercase);
        let marked =
            sql.and_then(ferrolite_sql_corrections::compat::dates_in_definitions::marked_text);
        let sql = marked.as_deref().or(sql).map(|it| self.text(it));
        let row = row("index", &name, &table, root_page, sql.as_deref());
        match sql {
            // As in SQLite, a later index is checked before the constraints of its table.
            Some(_) => self.others.push(load(&row, None)),
            None => self.rows.push(row),
        }
    }

    /// Replaces a view.
    pub(crate) fn view(&mut self, name: &str, sql: &str) {
        let name = name.to_ascii_lowercase();
        let row = row("view", &name, &name, 0, Some(sql));
        self.others.push(Insn::DropView {
            db: TEMP_DB_ID,
            namespace: MAIN,
            view_name: name,
        });
        self.others.push(load(&row, None));
    }

    /// Adds a trigger, which runs before those that were added earlier.
    pub(crate) fn trigger(&mut self, name: &str, sql: &str, is_on_permanent: bool) {
        let target = if is_on_permanent {
            MAIN_DB_ID
        } else {
            TEMP_DB_ID
        };
        let row = row("trigger", name, "", 0, Some(&self.text(sql)));
        self.others.push(load(&row, Some(target)));
    }

    /// Applies the change. Statements that were prepared earlier are compiled again.
    pub(crate) fn run(mut self, connection: &Arc<Connection>) -> Result {
        for table in self.tables.iter_mut().filter(|_| self.respelled.is_some()) {
            *table = Arc::new(respell::table(table)?);
        }
        let tables = (!self.rows.is_empty()).then(|| load(&self.rows.join(", "), None));
        let instructions = self.forgotten.into_iter().chain(tables).chain(self.others);
        let _loading = Loading;
        TABLES.set(self.tables);
        let in_transaction = !connection.get_auto_commit();
        let _nested = in_transaction.then(|| Nested::query(connection));
        budget::unstoppable(|| {
            // This query begins and ends the transaction in which the instructions run.
            let query = connection.prepare("SELECT 1 FROM temp.sqlite_schema WHERE 0")?;
            edited(query, |program| append(program, instructions))?.run_ignore_rows()
        })
    }
}

fn row(kind: &str, name: &str, table: &str, root_page: i64, sql: Option<&str>) -> String {
    let sql = sql.map_or_else(|| "NULL".to_owned(), literal::text);
    let [name, table] = [name, table].map(literal::text);
    format!("('{kind}', {name}, {table}, {root_page}, {sql})")
}

/// The instruction that loads these rows instead of those of the schema table.
fn load(rows: &str, trigger_target_database_id: Option<usize>) -> Insn {
    Insn::ParseSchema {
        db: TEMP_DB_ID,
        where_clause: Some(format!("0 UNION ALL SELECT * FROM (VALUES {rows})")),
        trigger_target_database_id,
    }
}

/// Adds instructions that run just before the program halts.
fn append(program: &mut PreparedProgram, instructions: impl Iterator<Item = Insn>) -> Result {
    let halt = programs::instructions(program).position(|it| matches!(it, Insn::Halt { .. }));
    let halt = halt.ok_or_else(|| LimboError::InternalError("a query never halts".to_owned()))?;
    programs::insert_before(program, halt, instructions)
}

/// Returns a statement that has just been prepared, with an edited program.
#[track_caller]
pub(crate) fn edited<S: Handle>(
    statement: S,
    edit: impl FnOnce(&mut PreparedProgram) -> Result,
) -> Result<S> {
    programs::with_program(statement, |mut program| {
        edit(Arc::make_mut(&mut program))?;
        Ok(program)
    })
}

/// Lets a write to a temporary table fail without ending its transaction. The engine undoes a statement by itself only if it is
/// declared to write to the main database; the declaration takes no lock.
pub(crate) fn undoable<S: Handle>(statement: S) -> Result<S> {
    let program = statement.get().get_program().prepared();
    let written = &program.write_databases;
    if written.is_empty()
        || written.get(MAIN_DB_ID)
        || !program.change_cnt_on
        || statement.get().get_query_mode() != QueryMode::Normal
    {
        return Ok(statement);
    }
    edited(statement, |program| {
        Ok(program.write_databases.set(MAIN_DB_ID)?)
    })
}
