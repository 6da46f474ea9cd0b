//! Introspection of attached databases. A schema function runs on the attachment's companion connection, where the
//! database is `main`, so its rows get the usual adjustments.

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::attached::{Attachment, has_index, has_relation};
use ferrolite_sql_runtime::context::{self, Result, SessionContext};
use ferrolite_sql_runtime::engine::reader;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_syntax::ast::visit::refuse;
use ferrolite_sql_syntax::expansion;
use limbo_core::schema::Schema;
use limbo_core::{Connection, TEMP_DB_ID, Value};
use turso_parser::ast::{Name, QualifiedName};

use super::schema_functions::{Arguments, Rows, run_pragma};
use super::{Pragma, integrity_check};

/// About this many rows of a schema function fit in 1 MiB.
const ROWS_PER_MIB: usize = 4096;

/// Runs the schema function on a connection.
type Open<'a> = &'a dyn Fn(&Arc<Connection>, &Arguments) -> Result<Box<dyn Rows>>;

/// Refuses a PRAGMA that would change a read-only attachment, or would act on the main database instead.
pub fn check(pragma: &Pragma<'_>, attachment: &Attachment) -> std::result::Result<(), Error> {
    attachment.link.as_ref().map_err(Error::clone)?;
    let name = pragma.name.to_ascii_lowercase();
    match (name.as_str(), pragma.value) {
        ("application_id" | "max_page_count" | "schema_version" | "user_version", Some(_))
            if !attachment.is_private() =>
        {
            Err(attachment.read_only())
        }
        ("data_version", _) | ("cache_size", Some(_)) => {
            let message = format!("PRAGMA {name} is not supported in an attached database");
            Err(Error::statement(code::ERROR, message))
        }
        _ => Ok(()),
    }
}

/// Returns the rows of `database_list`. The file of an attached database is its name in the cluster.
pub(super) fn database_list(connection: &Connection) -> Vec<Vec<Value>> {
    let mut all = connection.list_all_databases();
    all.retain(|(id, ..)| *id <= TEMP_DB_ID);
    if let Some(session) = context::current() {
        let attached = session.attached.list();
        let numbered = (TEMP_DB_ID + 1..).zip(attached.iter());
        all.extend(numbered.map(|(id, it)| (id, it.alias.clone(), it.name.clone())));
    }
    let row = |(id, alias, file): (usize, String, String)| {
        let id = Value::from_i64(i64::try_from(id).unwrap_or_default());
        vec![id, Value::from_text(alias), Value::from_text(file)]
    };
    all.into_iter().map(row).collect()
}

/// Returns the rows of a schema function, if it concerns an attached database.
pub(super) fn rows(
    function: &str,
    requested: &Arguments,
    open: Open<'_>,
) -> Result<Option<Vec<Vec<Value>>>> {
    let Some(session) = context::current().filter(|it| !it.attached.is_empty()) else {
        return Ok(None);
    };
    let attached = session.attached.list();
    let rows_of = |attachment| rows_of(&session, attachment, function, requested, open);
    if function == "table_list" {
        let database = |row: &[Value]| row.first().map(Value::to_string).unwrap_or_default();
        let mut all = collect(open(&session.connection, requested)?)?;
        all.retain(|row| !attached.iter().any(|it| it.is(&database(row))));
        for attachment in attached.iter().filter(|it| it.link.is_ok()) {
            for mut row in rows_of(attachment)? {
                row.splice(..1, [Value::from_text(attachment.alias.clone())]);
                all.push(row);
            }
        }
        return Ok(Some(all));
    }
    let found = match (&requested.schema, &requested.about) {
        (Some(alias), _) => attached.iter().find(|it| it.is(alias)),
        (None, Some(name)) => {
            let has = |schema: &Schema| has_relation(schema, name) || has_index(schema, name);
            let is_own = has(&session.connection.current_schema())
                || session.temporary.schema().is_some_and(|it| has(&it));
            attached.iter().find(|it| !is_own && has(&it.schema))
        }
        (None, None) => None,
    };
    found.map(rows_of).transpose()
}

fn rows_of(
    session: &SessionContext,
    attachment: &Attachment,
    function: &str,
    requested: &Arguments,
    open: Open<'_>,
) -> Result<Vec<Vec<Value>>> {
    let link = session.attached.read(attachment)?;
    // The companion does not see the changes of the session's transaction.
    if attachment.is_private() && !session.connection.get_auto_commit() {
        if matches!(function, "foreign_key_check" | super::dbstat::NAME)
            || integrity_check::is_check(function)
        {
            return refuse(format!(
                "PRAGMA {function} on a private attached database is not supported in a transaction"
            ));
        }
        if attachment.is_changed {
            let about = requested.about.as_deref().unwrap_or_default();
            let name = QualifiedName::single(Name::exact(about.to_owned()));
            expansion::check_view(&attachment.schema, &name)?;
            let alias = Some(&*attachment.alias);
            return run_pragma(&session.connection, function, about, alias);
        }
    }
    let connection = &link.companion.connection;
    let _reader = reader::enter(connection);
    if attachment.is_private() && attachment.schema.views(MAIN).next().is_some() {
        // The engine has loaded the views from its own text.
        connection.force_reparse_schema_without_publish()?;
    }
    let mut snapshot = reader::Snapshot::new(connection)?;
    snapshot.take()?;
    let requested = Arguments {
        about: requested.about.clone(),
        schema: Some("main".to_owned()),
    };
    link.companion
        .enter(0, || collect(open(connection, &requested)?))
}

fn collect(mut rows: Box<dyn Rows>) -> Result<Vec<Vec<Value>>> {
    let mut all = Vec::new();
    while let Some(row) = rows.next()? {
        all.push(row);
        if all.len().is_multiple_of(ROWS_PER_MIB) {
            ferrolite_sql_runtime::budget::admit_memory(1 << 20)?;
        }
    }
    Ok(all)
}
