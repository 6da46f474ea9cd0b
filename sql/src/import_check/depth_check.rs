//! Detection of schema statements that are unsafe for the engine to parse.
//!
//! SQLite does not let a client nest a statement deeply enough to overflow the stack. A file may still contain such a
//! statement, and it would crash every node that opens the database. Stored definitions are therefore checked like
//! client statements, before the engine sees them.

use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_dialect as dialect;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::guard;

use super::{AUTOMATIC, Unsupported, unsupported};

/// Returns the first object with such a statement.
pub(crate) fn find_unsafe_definition<'e>(
    entries: impl IntoIterator<Item = &'e SchemaEntry>,
) -> Option<Unsupported> {
    let entries: Vec<_> = entries.into_iter().collect();
    let alone = entries.iter().find_map(|entry| {
        let is_automatic = entry.kind == "index" && entry.name.starts_with(AUTOMATIC);
        let reason = match &entry.sql {
            Some(sql) => reason(sql),
            None => (!is_automatic).then(|| "its statement is too long".to_owned()),
        };
        Some(unsupported(entry, reason?))
    });
    alone.or_else(|| expands_too_far(&entries))
}

/// Returns the first view whose expansion is too large to compile.
fn expands_too_far(entries: &[&SchemaEntry]) -> Option<Unsupported> {
    let objects = entries
        .iter()
        .filter_map(|entry| match entry.kind.as_str() {
            "table" => Some((entry.name.as_str(), None)),
            "view" => Some((entry.name.as_str(), entry.sql.as_deref())),
            _ => None,
        });
    let (name, error) = dialect::check_stored_views(&objects.collect::<Vec<_>>())?;
    let entry = entries.iter().find(|entry| entry.name == name)?;
    Some(unsupported(entry, Error::from(error).to_string()))
}

pub(crate) fn is_safe_to_parse(sql: &str) -> bool {
    reason(sql).is_none()
}

/// Returns the reason why a statement must not be parsed, if there is one.
fn reason(sql: &str) -> Option<String> {
    let looked_at = guard::inspect(sql)
        .and_then(|_| Ok(ferrolite_sql_syntax::parser::bracket_identifiers::with_quotes(sql)?));
    match looked_at {
        Ok(None) => None,
        Ok(Some(_)) => Some(
            "the SQL engine misparses a name in brackets that follows an expression without AS"
                .to_owned(),
        ),
        Err(error) => Some(error.to_string()),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// Such a schema would overflow the engine's stack each time the database is opened.
    #[test]
    fn what_is_nested_too_deep() {
        let deep = "(SELECT * FROM ".repeat(200);
        for (sql, why) in [
            (format!("CREATE VIEW v AS SELECT * FROM {deep}"), "too deep"),
            (format!("CREATE VIEW v AS SELECT 1[{deep}]"), "in brackets"),
            (format!("CREATE VIEW v AS SELECT 1[{deep}"), "unrecognized"),
        ] {
            let reason = reason(&sql).unwrap();
            assert!(reason.contains(why), "{reason:.100}");
        }
    }

    /// The engine would expand these views while it loads the schema, on every node that opens the database.
    #[test]
    fn views_that_double_at_each_level() {
        let view = |level: usize| {
            let below = level - 1;
            (
                format!("v{level}"),
                format!("CREATE VIEW v{level} AS SELECT * FROM v{below} a, v{below} b"),
            )
        };
        let views: Vec<_> = (1..40).map(view).collect();
        let mut objects = vec![("v0", None)];
        objects.extend(views.iter().map(|(name, sql)| (&**name, Some(&**sql))));
        let (_, error) = dialect::check_stored_views(&objects).unwrap();
        assert!(error.to_string().contains("too many"), "{error}");
        objects.truncate(6);
        assert!(dialect::check_stored_views(&objects).is_none());
    }

    /// Databases that came from Access or SQL Server are accepted.
    #[test]
    fn what_sqlite_keeps_is_read() {
        for sql in [
            "CREATE TABLE [t] ([a b] [int] NOT NULL, c [nvarchar](50), CHECK ([a b] > 1))",
            "CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; DELETE FROM t WHERE c IN ('[', ']'); END",
        ] {
            assert_eq!(reason(sql), None);
        }
    }
}
