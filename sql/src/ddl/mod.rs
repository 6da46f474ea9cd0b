//! Changes of the schema leave in `sqlite_schema` what SQLite would show there.
//!
//! SQLite keeps the text of a definition [from its name on](schema_text::kept) and all names as they were written, and ALTER TABLE edits that
//! text: ADD COLUMN appends, DROP COLUMN cuts, RENAME replaces names. The engine finds tables by names in lower case, and puts
//! these and words of its own into the schema. So a change of the schema is run in a transaction, one of its own if the client has
//! none open, and puts names and texts in their places before that ends. An error undoes all of it.
//!
//! What is stored is what the engine reads when it opens the database. A text that would mean something else to it than what it has
//! just carried out is not kept; then its own words stay. A text that stock SQLite could not load fails the change.

mod alter_table;
mod dependents;
mod multi_step;
pub(crate) mod name_case;
mod qualifiers;
mod schema_rows;
mod stored_text;
mod temporary;

use std::sync::Arc;

use limbo_core::schema::Schema;
use limbo_core::{Connection, LimboError, NamespaceId};
use turso_parser::ast::{ColumnConstraint, CreateTableBody, QualifiedName, Stmt, TableConstraint};

use crate::dialect::{self, SessionContext};
use crate::error::Error;
use crate::parser::schema_text;
use crate::schema::sqlite_sequence;
use crate::session::Step;
use alter_table::Alteration;
use multi_step::Steps;
use schema_rows::{Row, has_counters, last_row, put, rows, table_name, temporary_rows};

pub(crate) use multi_step::is_set_aside;
pub(crate) use schema_rows::{has_temporary_schema, nested, remove};
pub(crate) use stored_text::is_equivalent_renamed;
pub(crate) use temporary::{table as temporary_table, tables as temporary_tables};

const MAIN: NamespaceId = NamespaceId::ROOT;
/// How names of indexes begin that a constraint has made.
const AUTOMATIC: &str = "sqlite_autoindex_";

type Result<T = ()> = std::result::Result<T, LimboError>;

/// What a statement does to the schema.
#[derive(Debug)]
pub(crate) enum Definition {
    Create {
        /// The text to keep, if it is that of the statement.
        text: Option<String>,
        name: String,
        /// The table of a trigger, as written.
        on: Option<String>,
        /// It is a table with AUTOINCREMENT.
        counts: bool,
    },
    Alter(Alteration),
    /// What the engine does not do at once.
    Steps(Steps),
    /// DROP VIEW or DROP TRIGGER.
    Drop {
        kind: &'static str,
        name: String,
        is_temporary: bool,
    },
    Vacuum,
}

impl Definition {
    /// What a statement that a client sends defines, in the words `sql`. `schema` holds the object that it changes.
    pub(crate) fn of(
        stmt: &Stmt,
        sql: &str,
        client: &SessionContext,
        schema: &Schema,
    ) -> Option<Self> {
        let is_temporary = dialect::database_of(schema) == "temp";
        let create = |name: &QualifiedName, on: Option<&QualifiedName>, counts| {
            Some(Self::Create {
                text: schema_text::kept(sql),
                name: name.name.as_str().to_owned(),
                on: on.map(|table| table.name.as_str().to_owned()),
                counts,
            })
        };
        match stmt {
            Stmt::CreateTable { tbl_name, body, .. } => create(tbl_name, None, counts(body)),
            Stmt::CreateIndex { idx_name, .. } => create(idx_name, None, false),
            Stmt::CreateView { view_name, .. } => create(view_name, None, false),
            Stmt::CreateTrigger {
                trigger_name,
                tbl_name,
                ..
            } => create(trigger_name, Some(tbl_name), false),
            Stmt::AlterTable(alter) => Some(match Steps::of(alter, sql, client, schema) {
                Some(steps) => Self::Steps(steps),
                None => Self::Alter(Alteration::new(alter, sql)),
            }),
            Stmt::DropView { view_name, .. } => Some(Self::Drop {
                kind: "view",
                name: view_name.name.as_str().to_owned(),
                is_temporary,
            }),
            Stmt::DropTrigger { trigger_name, .. } => Some(Self::Drop {
                kind: "trigger",
                name: trigger_name.name.as_str().to_owned(),
                is_temporary,
            }),
            Stmt::Vacuum { into: None, .. } => Some(Self::Vacuum),
            _ => None,
        }
    }

    /// Whether the engine is not to run the statement.
    pub(crate) fn is_in_steps(&self) -> bool {
        matches!(self, Self::Steps(_))
    }

    /// Runs a statement that defines this, and puts names and texts in their places.
    pub(crate) fn run(
        &self,
        client: &Arc<SessionContext>,
        act: impl FnOnce() -> std::result::Result<Step, Error>,
    ) -> std::result::Result<Step, Error> {
        let connection = &client.connection;
        if let Self::Vacuum = self {
            return vacuum(connection, act);
        }
        let is_autocommit = connection.get_auto_commit();
        begun(connection, "BEGIN", || {
            let done = match self {
                Self::Steps(steps) => steps.run(client),
                Self::Alter(alteration) => alteration.run(client, act),
                _ => self.run_within(client, act),
            }?;
            // In a transaction of the client's, more changes may follow: there it is done before something is written, or committed.
            if is_autocommit {
                dialect::after_change(client)?;
            }
            Ok(done)
        })
    }

    fn run_within(
        &self,
        client: &SessionContext,
        act: impl FnOnce() -> std::result::Result<Step, Error>,
    ) -> std::result::Result<Step, Error> {
        let connection = &client.connection;
        let last = match self {
            Self::Create { .. } => (last_row(connection, false)?, last_row(connection, true)?),
            _ => (0, 0),
        };
        let done = act()?;
        let put = match self {
            Self::Create { .. } => rows(connection, last.0)
                .and_then(|new| self.put_new(client, &new))
                .and_then(|()| self.put_new(client, &temporary_rows(connection, last.1)?)),
            Self::Drop {
                kind,
                name,
                is_temporary,
            } => remove(connection, kind, name, *is_temporary),
            _ => Ok(()),
        };
        if let Err(error) = put {
            // The schema must not stay half as it is to be.
            if !connection.get_auto_commit() {
                connection.execute("ROLLBACK")?;
            }
            return Err(error.into());
        }
        Ok(done)
    }

    /// After a CREATE: `new` are the rows that it has added to one of the schema tables.
    fn put_new(&self, client: &SessionContext, new: &[Row]) -> Result {
        let connection = &client.connection;
        let Self::Create {
            text,
            name,
            on,
            counts,
        } = self
        else {
            return Ok(());
        };
        let is_it = |row: &&Row| row.name.eq_ignore_ascii_case(name);
        let Some(made) = new.iter().find(is_it) else {
            // IF NOT EXISTS: there is one.
            return Ok(());
        };
        let spelled = made.spelled(client, name);
        let table = match (made.kind.as_str(), on) {
            ("index", _) => table_name(connection, made)?,
            (_, Some(on)) => Some(made.spelled(client, on)),
            _ => Some(spelled.clone()),
        };
        for row in new {
            let mut wanted = row.clone();
            if row.rowid == made.rowid {
                wanted.name.clone_from(&spelled);
                if let Some(engine_text) = &row.sql {
                    wanted.sql = match text {
                        // The dialect has seen to it.
                        Some(_) if row.kind == "table" => wanted.sql,
                        Some(text) if row.is_temporary && row.kind == "index" => {
                            stored_text::with_texts_of(text, engine_text).or(wanted.sql)
                        }
                        Some(text) => Some(stored_text::of_new(
                            text,
                            engine_text,
                            &connection.current_schema(),
                        )),
                        None => schema_text::of_query(name, engine_text).or(wanted.sql),
                    };
                }
            }
            if row.table.eq_ignore_ascii_case(&made.table) {
                wanted.table = table.clone().unwrap_or(wanted.table);
                wanted.name = automatic_name(&wanted.name, &wanted.table);
            }
            if let Some(sql) = &wanted.sql {
                dialect::check_stored(sql, row.is_temporary)?;
            }
            put(connection, row, &wanted)?;
            if row.rowid == made.rowid && row.kind == "view" && !row.is_temporary {
                // Of its own words the engine would take other names for the columns.
                let text = wanted.sql.clone().map(|text| (wanted.name.clone(), text));
                dialect::remember_views(connection, text.into_iter())?;
            }
        }
        if *counts {
            let database = made.database();
            let create = format!("CREATE TABLE {database}.sqlite_sequence(name,seq)");
            if !has_counters(connection, made.is_temporary)? {
                nested(connection, &create, &[])?;
            }
            if !made.is_temporary {
                sqlite_sequence::name_counter(connection, &spelled)?;
            }
        }
        Ok(())
    }
}

/// Whether a table has AUTOINCREMENT.
fn counts(body: &CreateTableBody) -> bool {
    let CreateTableBody::ColumnsAndConstraints {
        columns,
        constraints,
        ..
    } = body
    else {
        return false;
    };
    let mut of_columns = columns.iter().flat_map(|column| &column.constraints);
    let mut of_table = constraints.iter();
    of_columns.any(|own| {
        matches!(own.constraint, ColumnConstraint::PrimaryKey { auto_increment, .. } if auto_increment)
    }) || of_table.any(|own| {
        matches!(own.constraint, TableConstraint::PrimaryKey { auto_increment, .. } if auto_increment)
    })
}

/// Does something in the open transaction, or in one that is begun for it. What begins with something [nested] takes
/// `BEGIN IMMEDIATE`.
pub(crate) fn begun<T>(
    connection: &Arc<Connection>,
    begin: &str,
    act: impl FnOnce() -> std::result::Result<T, Error>,
) -> std::result::Result<T, Error> {
    if !connection.get_auto_commit() {
        return act();
    }
    connection.execute(begin)?;
    let done = act().and_then(|done| {
        connection.execute("COMMIT")?;
        Ok(done)
    });
    if done.is_err() && !connection.get_auto_commit() {
        connection.execute("ROLLBACK")?;
    }
    done
}

/// Does something in the open transaction. If it fails, it alone is undone.
fn with_savepoint<T>(
    connection: &Arc<Connection>,
    act: impl FnOnce() -> std::result::Result<T, Error>,
) -> std::result::Result<T, Error> {
    connection.execute("SAVEPOINT ferrolite_definition")?;
    let done = act();
    if !connection.get_auto_commit() {
        if done.is_err() {
            connection.execute("ROLLBACK TO ferrolite_definition")?;
        }
        connection.execute("RELEASE ferrolite_definition")?;
    }
    done
}

/// VACUUM writes the schema anew, in the engine's words. It takes no transaction around it; what comes behind reaches the log with it.
fn vacuum<T>(
    connection: &Arc<Connection>,
    act: impl FnOnce() -> std::result::Result<T, Error>,
) -> std::result::Result<T, Error> {
    let before = rows(connection, 0)?;
    let done = act()?;
    let put_back = || {
        sqlite_sequence::drop_counters(connection)?;
        for now in rows(connection, 0)? {
            let is_it =
                |row: &&Row| row.kind == now.kind && row.name.eq_ignore_ascii_case(&now.name);
            if let Some(row) = before.iter().find(is_it) {
                put(connection, &now, row)?;
            }
        }
        Ok(done)
    };
    begun(connection, "BEGIN IMMEDIATE", put_back)
}

/// The name of an index that a constraint of `table` has made; others stay what they are.
fn automatic_name(name: &str, table: &str) -> String {
    let number = name
        .strip_prefix(AUTOMATIC)
        .and_then(|name| name.rsplit_once('_'));
    number.map_or_else(
        || name.to_owned(),
        |(_, number)| format!("{AUTOMATIC}{table}_{number}"),
    )
}
