//! Access to the schema during ALTER TABLE: the definitions before the change, and the storing of new ones.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ferrolite_sql_corrections::compat::instead_of_ddl;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_runtime::virtual_tables::State;
use ferrolite_sql_runtime::virtual_tables::{self, Hosted, stand_in};
use ferrolite_sql_schema::create_table_text::{self, TableText};
use ferrolite_sql_schema::schema_rows::{self, Row, all_rows, put};
use ferrolite_sql_schema::temporary_tables::find_table;
use ferrolite_sql_text::literal;
use limbo_core::schema::{BTreeTable, Schema};
use limbo_core::{Connection, Dialect as _, LimboError, Statement};

use super::{Alteration, Result};
use crate::Dialect;
use crate::ddl::reload;
use crate::temporary_schema::refresh_copy;

/// A table that is being altered, in a transaction that may write to its schema.
pub(super) struct Editor<'a> {
    pub(super) client: &'a Arc<SessionContext>,
    /// The rows before the change that may refer to the table. Permanent objects cannot refer to a temporary table.
    pub(super) rows: Vec<Row>,
    /// The table's row before the change.
    pub(super) target: Row,
    /// The table before the change, or the stand-in of `virtual_table`.
    pub(super) table: Arc<BTreeTable>,
    pub(super) virtual_table: Option<Arc<Hosted>>,
}

/// The schemas in which stored definitions resolve their names.
pub(super) struct Schemas {
    main: Arc<Schema>,
    visible: Arc<Schema>,
}

impl Schemas {
    /// The session's current schemas.
    pub(super) fn of(client: &SessionContext) -> Result<Self> {
        let main = client.connection.current_schema();
        let visible = client.temporary.visible(Arc::clone(&main))?;
        Ok(Self { main, visible })
    }

    pub(super) fn for_row(&self, row: &Row) -> &Schema {
        match row.is_temporary {
            true => &self.visible,
            false => &self.main,
        }
    }
}

/// Returns the name of a table or view as SQL, qualified with its database.
pub(super) fn quoted(row: &Row) -> String {
    format!("{}.{}", row.database(), literal::identifier(&row.name))
}

impl<'a> Editor<'a> {
    pub(super) fn open(client: &'a Arc<SessionContext>, alteration: &Alteration) -> Result<Self> {
        let connection = &client.connection;
        // Reading the rows also brings the engine's schema up to date.
        let mut rows = all_rows(connection)?;
        refresh_copy(client, &instead_of_ddl::nothing())?;
        let table = alteration.find_table(&Schemas::of(client)?.visible)?;
        let name = &alteration.table;
        let target = find_table(&rows, name.namespace.as_ref(), &name.name);
        let virtual_table = virtual_tables::of(&table);
        let stand_in = virtual_table.as_deref().map(stand_in::table).transpose()?;
        let (Some(table), Some(target)) = (table.btree().or(stand_in), target.cloned()) else {
            return Err(unreadable(name.name.as_str()));
        };
        rows.retain(|row| row.is_temporary || !target.is_temporary);
        if !target.is_temporary {
            schema_rows::begin_write(connection)?;
        }
        if rows.iter().any(|row| row.is_temporary) {
            schema_rows::begin_temporary_change(connection)?;
        }
        Ok(Self {
            client,
            rows,
            target,
            table,
            virtual_table,
        })
    }

    pub(super) fn connection(&self) -> &'a Arc<Connection> {
        &self.client.connection
    }

    /// The table's text before the change.
    pub(super) fn text(&self) -> &str {
        self.target.sql.as_deref().unwrap_or_default()
    }

    pub(super) fn parts(&self) -> Result<TableText<'_>> {
        TableText::of(self.text()).ok_or_else(|| self.unreadable())
    }

    pub(super) fn unreadable(&self) -> LimboError {
        unreadable(&self.target.name)
    }

    /// Returns the database of the table or view that an index or trigger is on.
    pub(super) fn database_of_table(&self, row: &Row) -> &'static str {
        // A temporary trigger is on a permanent table unless a temporary table or view of that name predates it.
        let is_on_temporary = self.rows.iter().any(|it| {
            it.is_temporary
                && it.rowid <= row.rowid
                && matches!(it.kind.as_str(), "table" | "view")
                && it.name.eq_ignore_ascii_case(&row.table)
        });
        schema_rows::database(row.is_temporary && is_on_temporary)
    }

    /// Returns the text to store for a new definition of the table, and the table that it defines. Fails if CREATE TABLE
    /// would.
    pub(super) fn validate(&self, text: &str) -> Result<(String, BTreeTable)> {
        // Earlier releases stored definitions that are now respelled or rejected. They can still be altered.
        let is_current = create_table_text::kept(self.text())?.is_none();
        let respelled = create_table_text::kept(text)?.filter(|_| is_current);
        let text = respelled.map_or_else(|| text.to_owned(), |it| it.text);
        if let Err(error) = self.check_creation(&text)
            && self.check_creation(self.text()).is_ok()
        {
            return Err(error);
        }
        let table = Dialect.parse_table_sql(&text, self.table.root_page)?;
        Ok((text, table))
    }

    fn check_creation(&self, text: &str) -> Result {
        crate::check_stored(text, self.target.is_temporary)?;
        let (connection, name) = (self.connection(), &self.table.name);
        // The statement is only compiled, which needs its name to be free.
        let taken = connection.with_schema_mut(|schema| schema.take_table(MAIN, name))?;
        let compiled = crate::replaying(|| connection.prepare(text).map(drop));
        if let Some(table) = taken {
            connection.with_schema_mut(|schema| schema.insert_table(MAIN, name.clone(), table))?;
        }
        compiled
    }

    /// Stores a new text for the table, and reloads the schema.
    pub(super) fn store_table(&self, text: &str) -> Result {
        let with = |sql| Row {
            sql,
            ..self.target.clone()
        };
        // The stored text may be the engine's by now.
        self.replace(&[(&with(None), &with(Some(text.to_owned())))])
    }

    /// Stores new versions of rows, and reloads the schema.
    pub(super) fn store(&self, rows: &[Row]) -> Result {
        let stored = all_rows(self.connection())?;
        let stored: HashMap<_, _> = stored.iter().map(|row| (key(row), row)).collect();
        let pairs = rows.iter().map(|row| {
            let now = stored.get(&key(row)).ok_or_else(|| unreadable(&row.name))?;
            Ok((*now, row))
        });
        self.replace(&pairs.collect::<Result<Vec<_>>>()?)
    }

    /// Replaces the first row of each pair with the second.
    fn replace(&self, pairs: &[(&Row, &Row)]) -> Result {
        let (mut tables, mut renames) = (BTreeSet::from([&*self.target.name]), false);
        for (now, row) in pairs.iter().filter(|(now, row)| now != row) {
            put(self.connection(), now, row)?;
            renames |= now.name != row.name;
            if !row.is_temporary && matches!(&*row.kind, "table" | "index") {
                tables.insert(&row.table);
            }
        }
        match self.target.is_temporary {
            true => {}
            // Sequences and virtual tables refer to tables by name.
            false
                if renames
                    && (self.table.has_autoincrement
                        || virtual_tables::exist(self.connection())) =>
            {
                reload::everything(self.connection())?
            }
            false => reload::tables(self.client, &tables)?,
        }
        let temporary = self.rows.iter().filter(|row| row.is_temporary);
        if temporary.clone().next().is_none() {
            return Ok(());
        }
        let is_edited = |row: &Row| {
            pairs
                .iter()
                .any(|(_, it)| key(it) == key(row) && *it != row)
        };
        let views = temporary.filter(|row| {
            row.kind == "view" && (row.mentions(&self.target.name) || is_edited(row))
        });
        let changed = views.chain([&self.target]).map(|row| row.name.clone());
        crate::reload_temporary(self.client, &changed.collect::<Vec<_>>())
    }

    /// Like [`run`](Self::run), for a statement that is compiled as if the client had sent it.
    pub(super) fn execute(&self, sql: &str) -> Result<bool> {
        let (statement, _) = crate::ddl::prepare(self.client, sql)?;
        self.run(statement)
    }

    /// Runs a statement as part of the change, so that its errors do not end the transaction. Returns whether it has rows.
    pub(super) fn run(&self, mut statement: Statement) -> Result<bool> {
        // The savepoint of the change undoes a failure. A nested statement that fails would keep its journal locked.
        let journal = &statement
            .get_program()
            .prepared()
            .needs_stmt_subtransactions;
        journal.store(false, Ordering::Relaxed);
        // The session sees only a placeholder, whose program does not show that a temporary table is written.
        if let Some(savepoints) = State::of(self.connection())?.savepoints.get() {
            savepoints.private.writing(statement.get_program(), false)?;
        }
        let _nested = Nested::part(self.connection());
        let text = statement.get_sql().as_ptr().addr();
        let (rows, _) = crate::with_context(self.client, text, || statement.run_collect_rows());
        drop(statement);
        Ok(!rows?.is_empty())
    }
}

fn key(row: &Row) -> (bool, i64) {
    (row.is_temporary, row.rowid)
}

fn unreadable(name: &str) -> LimboError {
    LimboError::Corrupt(format!("cannot read the definition of {name}"))
}
