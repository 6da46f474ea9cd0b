//! Protects the cluster's own databases from being dropped, or replaced by a file that cannot take their place.
//!
//! Importing them stays possible, because that is how a backup is restored.

use std::sync::Arc;

use ferrolite_pager::ScratchPath;
use ferrolite_sql::{Database, Error, Session, Step};
use ferrolite_users::schema::{COLUMNS, DATABASE as USERS, LIMITS_DATABASE};
use ferrolite_wal::view::{NoPages, WalView};

use super::{Import, refused};
use crate::journal::SWITCH;
use crate::sessions::client_database::UNUSED_LOG_BYTES;
use crate::sessions::export::run_blocking;
use crate::sessions::failure::Failure;

/// What a replacement users database must contain if the current one does, and the query that finds it.
const REQUIRED_ROWS: [(&str, &str); 2] = [
    (
        "user or key",
        "SELECT 1 FROM user UNION ALL SELECT 1 FROM public_key",
    ),
    (
        "administrator",
        "SELECT 1 FROM allowed WHERE database = '*' AND level = 'admin' AND (user = '*' OR user IN (SELECT name FROM user))",
    ),
];
/// The tables of [`SWITCH`] and their columns. Each is created on first use.
const SWITCH_TABLES: [(&str, &str); 2] =
    [("followed", "database"), ("posted", "service, position")];

/// The cluster's own database that a name refers to. Some file systems ignore case.
fn reserved(name: &str) -> Option<&'static str> {
    let mut names = [USERS, SWITCH, LIMITS_DATABASE].into_iter();
    names.find(|reserved| reserved.eq_ignore_ascii_case(name))
}

impl Import {
    /// Refuses a prepared file that cannot replace one of the cluster's own databases.
    pub(super) async fn check_reserved(&self) -> Result<(), Failure> {
        let Some(name) = reserved(&self.database.name) else {
            return Ok(());
        };
        let (path, page_size) = (self.staging.path().to_owned(), self.cluster_page_size);
        let present = Arc::clone(&self.database.sql);
        let examine = move || {
            let file = open(&path, page_size)?;
            Ok::<_, Error>(match name {
                USERS => defect_of_users(&file, present.connect().ok().as_ref()),
                LIMITS_DATABASE => defect_of_limits(&file),
                _ => defect_of_switch(&file),
            })
        };
        match run_blocking(examine).await?? {
            Some(defect) => Err(refused(&format!("it cannot replace {name}: {defect}"))),
            None => Ok(()),
        }
    }
}

fn open(path: &ScratchPath, page_size: u32) -> Result<Session, Error> {
    let file = path
        .page_file()
        .map_err(|error| Error::io(&error.to_string()))?;
    let view = WalView::new(page_size, UNUSED_LOG_BYTES, Box::new(NoPages));
    Database::open(
        &path.path().display().to_string(),
        Arc::new(file),
        Arc::new(view),
    )?
    .connect()
}

fn has_row(session: &Session, sql: &str) -> Result<bool, Error> {
    let Some(mut statement) = session.prepare(sql)? else {
        return Ok(false);
    };
    let found = matches!(session.step(&mut statement)?, Step::Row);
    statement.reset()?;
    Ok(found)
}

/// A file must not open the cluster to everyone, nor leave it without an administrator.
fn defect_of_users(file: &Session, present: Option<&Session>) -> Option<String> {
    for (table, columns) in COLUMNS {
        if let Err(error) = has_row(file, &format!("SELECT {} FROM {table}", columns.join(", "))) {
            return Some(error.to_string());
        }
    }
    let has = |session, sql| has_row(session, sql).unwrap_or(false);
    let is_lost = |(_, sql): &(&str, &'static str)| {
        present.is_some_and(|present| has(present, *sql)) && !has(file, *sql)
    };
    let (lost, _) = REQUIRED_ROWS.into_iter().find(is_lost)?;
    Some(format!("it has no {lost}"))
}

fn defect_of_limits(file: &Session) -> Option<String> {
    let read = has_row(file, "SELECT database, max_bytes, read_only FROM limits");
    read.err().map(|error| error.to_string())
}

fn defect_of_switch(file: &Session) -> Option<String> {
    let mut has_any = false;
    for (table, columns) in SWITCH_TABLES {
        let exists = format!("SELECT 1 FROM sqlite_schema WHERE name = '{table}'");
        if has_row(file, &exists).unwrap_or(false) {
            has_any = true;
            if let Err(error) = has_row(file, &format!("SELECT {columns} FROM {table}")) {
                return Some(error.to_string());
            }
        }
    }
    (!has_any).then(|| "it has neither a `followed` nor a `posted` table".to_owned())
}
