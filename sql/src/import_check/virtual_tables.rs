//! Detection of virtual tables whose module, options or spelling are not supported.

use ferrolite_pager::validate::SchemaEntry;
use ferrolite_search::{Definition, MODULES};
use ferrolite_sql_runtime::virtual_tables::{loadable_text, named};
use ferrolite_sql_text::literal;
use limbo_core::Connection;

use super::{Unsupported, exclusion_remedy, plain};

/// Returns whether the entry is a virtual table.
pub(crate) fn is_virtual(entry: &SchemaEntry) -> bool {
    entry.kind == "table" && entry.root == 0
}

/// Returns a virtual table's definition as a cluster stores it, or the reason why the engine cannot load it.
pub(crate) fn stored_text(entry: &SchemaEntry) -> Result<String, String> {
    let sql = entry.sql.as_deref().unwrap_or_default();
    let definition = Definition::parse("main", sql);
    let definition =
        definition.filter(|it| it.schema == "main" && it.name.eq_ignore_ascii_case(&entry.name));
    let module = definition.ok_or("its definition is malformed")?.module;
    if !MODULES.iter().any(|it| it.eq_ignore_ascii_case(&module)) {
        return Err(format!("no such module: {module}"));
    }
    loadable_text(sql).map_err(plain)
}

/// Returns the first virtual table that keeps the engine from opening the file.
pub(super) fn find_unloadable(entries: &[SchemaEntry]) -> Option<Unsupported> {
    entries
        .iter()
        .filter(|it| is_virtual(it))
        .find_map(|entry| {
            let reason = match stored_text(entry) {
                Ok(text) if Some(&text) == entry.sql.as_ref() => return None,
                Ok(_) => "the SQL engine misparses its definition unless an import converts it"
                    .to_owned(),
                Err(reason) => reason,
            };
            Some(refusal(entry, entries, reason))
        })
}

/// Returns the first virtual table whose module rejects its arguments.
pub(super) fn find_rejected(
    entries: &[SchemaEntry],
    connection: &Connection,
) -> Option<Unsupported> {
    let schema = connection.current_schema();
    entries
        .iter()
        .filter(|it| is_virtual(it))
        .find_map(|entry| {
            let reason = named(&schema, &entry.name)?.error()?.to_owned();
            Some(refusal(entry, entries, reason))
        })
}

/// Describes an unsupported virtual table. The remedy also covers the views and triggers that use it.
pub(crate) fn refusal(entry: &SchemaEntry, entries: &[SchemaEntry], reason: String) -> Unsupported {
    let name = &entry.name;
    let users = entries.iter().filter(|user| uses(user, name));
    let names = std::iter::once(entry)
        .chain(users)
        .map(|it| it.name.as_str());
    Unsupported {
        object: format!("virtual table {name}"),
        reason,
        remedy: format!(
            "{}, run: DROP TABLE {}",
            exclusion_remedy(names),
            literal::identifier(name)
        ),
    }
}

/// Returns whether a trigger on `table` mentions a virtual table.
pub(super) fn is_indexed_by_trigger(table: &SchemaEntry, entries: &[SchemaEntry]) -> bool {
    let mut own = entries
        .iter()
        .filter(|it| it.table.eq_ignore_ascii_case(&table.name));
    own.any(|trigger| {
        entries
            .iter()
            .any(|it| is_virtual(it) && uses(trigger, &it.name))
    })
}

/// Returns whether `entry` is a view, or a trigger on another table, that mentions `table`.
pub(crate) fn uses(entry: &SchemaEntry, table: &str) -> bool {
    if !matches!(entry.kind.as_str(), "view" | "trigger") || entry.table.eq_ignore_ascii_case(table)
    {
        return false;
    }
    let sql = entry
        .sql
        .as_deref()
        .unwrap_or_default()
        .to_ascii_lowercase();
    let table = table.to_ascii_lowercase();
    let is_part = |c: char| c.is_alphanumeric() || c == '_';
    match table.chars().all(is_part) {
        true => sql.split(|c| !is_part(c)).any(|word| word == table),
        false => sql.contains(&table),
    }
}
