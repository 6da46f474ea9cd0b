//! Import check: finds what the engine does not support in a database written by another program.
//!
//! An SQLite file may contain objects that only SQLite or a particular application understands: modules,
//! collations, functions. Loading only part of such a schema is worse than refusing it, because the engine does not
//! maintain indexes that it does not know. [`examine`] therefore opens a file as a node would, and compares the
//! engine's schema with the file's. It then compiles a write to every table, to find errors that appear only there: an
//! index with an unsupported expression leaves its table readable but not writable.
//!
//! The engine's errors seldom name the object. It is found by executing the schema's statements one by one in an empty
//! in-memory database, until the first one fails.

mod application_functions;
mod depth_check;
pub(crate) mod virtual_tables;

use std::collections::HashSet;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use ferrolite_pager::validate::{self, SchemaEntry};
use ferrolite_pager::{PageFile, ScratchPath, auto_vacuum};
use ferrolite_sql_dialect::connections::{connect, open_engine};
use ferrolite_sql_dialect::ddl;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_syntax::ast::scope::EMPTY_SCHEMA;
use ferrolite_sql_text::literal;
use ferrolite_wal::view::{NoPages, WalView};
use limbo_core::{Connection, MemoryIO, Numeric, Value};

use crate::database::Database;
use crate::session::Session;
use virtual_tables::is_virtual;

pub(crate) use depth_check::{find_unsafe_definition, is_safe_to_parse};

/// The name prefix of indexes that a constraint creates.
const AUTOMATIC: &str = "sqlite_autoindex_";
/// The first schema format that supports descending indexes. Older formats ignore DESC.
/// <https://www.sqlite.org/fileformat2.html#schema_format>
const DESCENDING_FORMAT: u32 = 4;
/// The transaction size limit while a file is examined. Nothing is written.
pub(crate) const NO_LOG_BYTES: u64 = 1 << 20;

/// A schema object that the engine does not support.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unsupported {
    /// The type and name of the object.
    pub object: String,
    /// Why it is unsupported.
    pub reason: String,
    /// How to resolve the problem, usually in a copy of the file.
    pub remedy: String,
}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            object,
            reason,
            remedy,
        } = self;
        write!(f, "{object}: {reason}; {remedy}")
    }
}

/// Opens the database file at `path`, which must be valid and in WAL mode, and returns the first object that the engine
/// does not support. `schema_format` is the format with which the file was written.
///
/// # Errors
/// Returns an I/O error if the file cannot be read.
pub fn examine(
    path: &Path,
    page_size: u32,
    schema_format: u32,
) -> Result<Option<Unsupported>, Error> {
    examine_at(&path.into(), page_size, schema_format)
}

/// Like [`examine`], for a file that may be stored through a layer.
///
/// # Errors
/// Same as [`examine`].
pub fn examine_at(
    path: &ScratchPath,
    page_size: u32,
    schema_format: u32,
) -> Result<Option<Unsupported>, Error> {
    let unreadable = |error: &dyn fmt::Display| Error::io(&error.to_string());
    let file = Arc::new(path.page_file().map_err(|error| unreadable(&error))?);
    let entries = validate::schema(&file).map_err(|error| unreadable(&error))?;
    let found = find_unsafe_definition(&entries)
        .or_else(|| virtual_tables::find_unloadable(&entries))
        .or_else(|| application_functions::find_dependent(&entries));
    if found.is_some() {
        return Ok(found);
    }
    let view = Arc::new(WalView::new(page_size, NO_LOG_BYTES, Box::new(NoPages)));
    let database = match Database::open(&path.path().display().to_string(), file, view) {
        Ok(database) => database,
        Err(error) if is_unrelated_to_schema(&error) => return Err(error),
        Err(error) => return Ok(Some(explain(&entries, &error))),
    };
    let connection = connect(database.engine()?)?;
    // A file may have invalid foreign keys. It remains usable with foreign keys off.
    connection.set_foreign_keys_enabled(false);
    let session = entries
        .iter()
        .any(is_virtual)
        .then(|| database.connect())
        .transpose()?;
    if let Some(session) = &session {
        session.connection().set_foreign_keys_enabled(false);
    }
    Ok(unknown(&entries, &connection)
        .or_else(|| virtual_tables::find_rejected(&entries, &connection))
        .or_else(|| descending(&entries, &connection, schema_format))
        .or_else(|| unwritable(&entries, &database, &connection, session.as_ref())))
}

/// Returns whether opening a database has failed for a reason that is unrelated to its content.
pub(crate) fn is_unrelated_to_schema(error: &Error) -> bool {
    error.is_io() || error.is_full() || error.is_busy() || error.is_closed()
}

/// Turns the `error` from opening the database in `file` into one that gives the cause and a remedy.
pub(crate) fn unusable(file: &PageFile, error: &Error) -> Error {
    let unsupported = match validate::schema(file) {
        Ok(entries) => explain(&entries, error).to_string(),
        Err(_) => error.to_string(),
    };
    Error::statement(
        error.code(),
        format!(
            "this database cannot be used and was left unchanged: {unsupported}. To repair it, export it, edit the \
             copy, run REINDEX on the copy (older releases may have left indexes out of date), and import it with \
             --replace"
        ),
    )
}

fn explain(entries: &[SchemaEntry], error: &Error) -> Unsupported {
    let found = find_unsafe_definition(entries)
        .or_else(|| virtual_tables::find_unloadable(entries))
        .or_else(|| first_rejected(entries));
    found.unwrap_or_else(|| Unsupported {
        object: "its schema".to_owned(),
        reason: error.to_string(),
        remedy: dump_remedy("the affected definition"),
    })
}

/// Returns the first object whose statement the engine rejects.
fn first_rejected<'e>(
    entries: impl IntoIterator<Item = &'e SchemaEntry> + Clone,
) -> Option<Unsupported> {
    let scratch = open_engine(Arc::new(MemoryIO::new()), ":memory:").ok()?;
    let connection = connect(&scratch).ok()?;
    // Objects may precede those that they depend on.
    for kind in ["table", "index", "view", "trigger"] {
        for entry in entries.clone() {
            if entry.kind != kind || is_internal(entry) || is_virtual(entry) {
                continue;
            }
            let Some(sql) = &entry.sql else { continue };
            // The engine loads a table with double-quoted strings, but does not create one.
            let plain_table =
                (kind == "table").then(|| ddl::with_string_literals(sql, &EMPTY_SCHEMA));
            if let Err(error) = connection.execute(plain_table.flatten().as_ref().unwrap_or(sql)) {
                return Some(unsupported(entry, plain(error)));
            }
        }
    }
    None
}

/// Returns whether the object is internal to SQLite or to the engine.
pub(crate) fn is_internal(entry: &SchemaEntry) -> bool {
    ["sqlite_", "__turso_internal"]
        .iter()
        .any(|start| entry.name.get(..start.len()) == Some(start))
}

/// Returns the first part of a remedy: import the file without these objects, or change a copy of it.
pub(crate) fn exclusion_remedy<'n>(names: impl IntoIterator<Item = &'n str>) -> String {
    let options = names.into_iter().map(|name| {
        let is_plain = name.chars().all(|c| c.is_alphanumeric() || c == '_');
        match is_plain && !name.is_empty() {
            true => format!("--without {name}"),
            false => format!("--without '{}'", name.replace('\'', "'\\''")),
        }
    });
    let options: Vec<String> = options.collect();
    format!(
        "import the file with {}; or in a copy of the file",
        options.join(" ")
    )
}

pub(crate) fn unsupported(entry: &SchemaEntry, reason: String) -> Unsupported {
    let name = literal::identifier(&entry.name);
    let remedy = match entry.kind.as_str() {
        "table" => dump_remedy(suggested_edit(entry.sql.as_deref().unwrap_or_default())),
        "index" => without_index(&entry.name),
        kind => format!(
            "{}, run: DROP {} {name}; if you need it, recreate it after the import",
            exclusion_remedy([entry.name.as_str()]),
            kind.to_uppercase()
        ),
    };
    let remedy = match reason.split_once("no such collation sequence: ") {
        Some((_, name)) => format!("import the file with --collation {name}=NOCASE; or {remedy}"),
        None => remedy,
    };
    Unsupported {
        object: format!("{} {}", entry.kind, entry.name),
        reason,
        remedy,
    }
}

fn without_index(name: &str) -> String {
    format!(
        "{}, run: DROP INDEX {}; if you need it, recreate it after the import, with strings in single quotes and \
         without application-defined functions or collations",
        exclusion_remedy([name]),
        literal::identifier(name)
    )
}

/// Describes an unsupported index.
pub(crate) fn unsupported_index(name: &str, reason: &str) -> Unsupported {
    Unsupported {
        object: format!("index {name}"),
        reason: reason.to_owned(),
        remedy: without_index(name),
    }
}

/// Suggests an edit after which the engine may accept a table's statement.
fn suggested_edit(sql: &str) -> &'static str {
    let sql = sql.to_ascii_uppercase();
    let has = |word| {
        sql.split(|c: char| !c.is_ascii_alphanumeric())
            .any(|w| w == word)
    };
    if has("STORED") {
        "that table (VIRTUAL instead of STORED)"
    } else if has("WITHOUT") && has("ROWID") {
        "that table (remove WITHOUT ROWID)"
    } else if has("COLLATE") {
        "that table (COLLATE accepts BINARY, NOCASE or RTRIM)"
    } else {
        "that table"
    }
}

pub(crate) fn dump_remedy(what: &str) -> String {
    format!(
        "run: sqlite3 FILE .dump > dump.sql, change {what} in dump.sql, and run: sqlite3 NEWFILE < dump.sql"
    )
}

/// Returns the engine's message without the prefix for the kind of error.
pub(crate) fn plain(error: impl Into<Error>) -> String {
    let text = error.into().to_string();
    let text = text.strip_prefix("Parse error: ").unwrap_or(&text);
    text.strip_prefix("Error: ")
        .unwrap_or(text)
        .replace('\n', " ")
}

/// Returns the first object that is in the file but not in the engine's schema.
fn unknown(entries: &[SchemaEntry], connection: &Connection) -> Option<Unsupported> {
    let schema = connection.current_schema();
    let root = MAIN;
    let tables = schema.table_names(root).map(|name| ("table", name));
    let indexes = schema.indexes(root);
    let indexes = indexes.map(|index| ("index", index.name.as_str()));
    let views = schema.views(root).map(|(name, _)| ("view", name));
    let triggers = schema.triggers(root);
    let triggers = triggers.map(|trigger| ("trigger", trigger.name.as_str()));
    // A file may have very many objects.
    let known: HashSet<(&str, String)> = tables
        .chain(indexes)
        .chain(views)
        .chain(triggers)
        .map(|(kind, name)| (kind, name.to_ascii_lowercase()))
        .collect();
    let is_known = |entry: &SchemaEntry| {
        known.contains(&(entry.kind.as_str(), entry.name.to_ascii_lowercase()))
    };
    let missing = entries.iter().find(|entry| !is_known(entry))?;
    Some(
        first_rejected([missing])
            .unwrap_or_else(|| unsupported(missing, "its definition is not supported".to_owned())),
    )
}

/// Returns the first index of an old-format file that is declared descending but stored ascending.
fn descending(
    entries: &[SchemaEntry],
    connection: &Arc<Connection>,
    schema_format: u32,
) -> Option<Unsupported> {
    if schema_format >= DESCENDING_FORMAT {
        return None;
    }
    let descends = |entry: &&SchemaEntry| {
        let columns = connection
            .prepare(format!(
                "PRAGMA index_xinfo({})",
                literal::identifier(&entry.name)
            ))
            .and_then(|mut statement| statement.run_collect_rows());
        // Each row has the column's rank, its position in the table, its name, and whether it is descending.
        let is_one = |column: &Vec<Value>| {
            matches!(column.get(3), Some(Value::Numeric(Numeric::Integer(1))))
        };
        columns.is_ok_and(|columns| columns.iter().any(is_one))
    };
    let mut indexes = entries.iter().filter(|entry| entry.kind == "index");
    let entry = indexes.find(descends)?;
    Some(Unsupported {
        object: format!("index {} of table {}", entry.name, entry.table),
        reason: format!(
            "it is declared DESC in a file with the old schema format {schema_format}, in which SQLite stores it in \
             ascending order"
        ),
        remedy: "create a new file: sqlite3 FILE .dump | sqlite3 NEWFILE".to_owned(),
    })
}

/// Returns the first table that the engine can read but not write. A file with virtual tables needs a `session`, because
/// only a session can compile the triggers that use them.
fn unwritable(
    entries: &[SchemaEntry],
    database: &Arc<Database>,
    connection: &Arc<Connection>,
    session: Option<&Session>,
) -> Option<Unsupported> {
    let tables = entries.iter().filter(|entry| entry.kind == "table");
    for table in tables.filter(|table| !is_internal(table) && !is_virtual(table)) {
        let name = literal::identifier(&table.name);
        let insert = format!("INSERT INTO {name} DEFAULT VALUES");
        let error = match session {
            Some(session) => session.prepare(&insert).err(),
            None => connection.prepare(&insert).err().map(Error::from),
        };
        let Some(reason) = error.map(plain) else {
            continue;
        };
        // A trigger may name dropped tables. That fails in SQLite too.
        if reason.contains("no such table") {
            continue;
        }
        let belongs = |entry: &&SchemaEntry| entry.table.eq_ignore_ascii_case(&table.name);
        let its_own: Vec<&SchemaEntry> = entries
            .iter()
            .filter(belongs)
            .filter(|entry| entry.kind != "trigger")
            .collect();
        // The error for writing a row is clearer than the error for the object's definition.
        if let Some(first_rejected) = first_rejected(its_own) {
            return Some(Unsupported {
                reason,
                ..first_rejected
            });
        }
        // A trigger may also name dropped columns, or need the rewrites of a session.
        if reason.contains("no such column") || compiles(database, &insert) {
            continue;
        }
        // The triggers of a GeoPackage call the application's functions. As in SQLite, the table is read-only without
        // them. Omitting the triggers instead would let the index become stale.
        if reason.contains("no such function")
            && virtual_tables::is_indexed_by_trigger(table, entries)
        {
            continue;
        }
        // The last word of the message names the missing item.
        let missing = reason.rsplit(' ').next().unwrap_or_default();
        let names = |entry: &&SchemaEntry| {
            let sql = entry.sql.as_deref().unwrap_or_default();
            entry.kind == "trigger" && belongs(entry) && sql.contains(missing)
        };
        let trigger = entries.iter().find(names);
        return Some(unsupported(trigger.unwrap_or(table), reason));
    }
    None
}

fn compiles(database: &Arc<Database>, sql: &str) -> bool {
    database.connect().is_ok_and(|session| {
        session.connection().set_foreign_keys_enabled(false);
        session.prepare(sql).is_ok()
    })
}

impl Database {
    fn first_page_of_file(&self) -> Result<Vec<u8>, Error> {
        let mut page = vec![0; usize::try_from(self.view().page_size()).unwrap_or(0)];
        let read = self.view().while_open(|| self.file().read_at(0, &mut page));
        let read = read.map_err(|_| Error::Closed)?;
        read.map_err(|error| Error::io(&error.to_string()))?;
        Ok(page)
    }

    /// Returns whether the database file still has a pointer map that is to be [removed](Self::remove_pointer_map). A
    /// [copy](Self::copy) then contains unused pages.
    ///
    /// # Errors
    /// Returns [`Error::Closed`] if the database is closed, or an I/O error if the file cannot be read.
    pub fn has_pointer_map(&self) -> Result<bool, Error> {
        Ok(auto_vacuum::has_pointer_map(&self.first_page_of_file()?))
    }

    /// Removes the pointer map, which the engine does not maintain, from a database that has just been opened. Returns
    /// the transaction to replicate, and the write lock, which the caller must hold until it has submitted the
    /// transaction.
    ///
    /// # Errors
    /// Returns an I/O error if the file cannot be read, or the engine's error. The database must not be used then.
    pub fn remove_pointer_map(
        self: &Arc<Self>,
    ) -> Result<Option<(crate::WriteLock, ferrolite_wal::view::TakenTransaction)>, Error> {
        let mut first_page = self.first_page_of_file()?;
        if !auto_vacuum::has_pointer_map(&first_page) || self.engine().is_err() {
            return Ok(None);
        }
        let unused = validate::unused_without_pointer_map(self.file().as_ref());
        let Some(mut unused) = unused.map_err(|error| Error::io(&error.to_string()))? else {
            log::warn!(database = self.name(); "this database is corrupt; PRAGMA integrity_check lists the problems");
            return Ok(None);
        };
        let lock = self.write_queue().try_take().ok_or(Error::Busy)?;
        let pages = self.copy()?.pages();
        // After a VACUUM the file may be longer than the database.
        unused.retain(|page| *page <= pages);
        let freed = auto_vacuum::FreedPages::new(&mut first_page, unused);
        let images = freed
            .pages()
            .iter()
            .filter_map(|page| Some((*page, freed.image(*page)?)));
        let changed = std::iter::once((1, first_page)).chain(images);
        let transaction = self
            .applier()?
            .apply(&lock, pages, changed.map(Ok::<_, Error>))?;
        log::info!(
            database = self.name(), pages = freed.pages().len();
            "disabled auto-vacuum in a database"
        );
        Ok(Some((lock, transaction)))
    }
}
