//! libSQL's vector indexes become [ours](ferrolite_sql_schema::vector_index). Their own B-trees are empty, and the graphs in their
//! shadow tables are omitted.

use std::collections::HashSet;

use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_schema::vector_index::text;

/// Returns the converted indexes. An invalid definition stays unchanged, so the import check reports it.
pub(super) fn convert(entries: &mut Vec<SchemaEntry>) -> Vec<SchemaEntry> {
    let mut converted = Vec::new();
    let mut shadows = HashSet::new();
    for entry in entries.iter_mut().filter(|entry| entry.kind == "index") {
        if let Some(sql) = &mut entry.sql
            && ferrolite_sql_runtime::guard::inspect(sql).is_ok()
            && let Ok(Some(stored)) = text::stored(sql)
        {
            *sql = stored.text;
            converted.push(entry.clone());
            shadows.insert(format!("{}_shadow", entry.name.to_ascii_lowercase()));
            shadows.insert("libsql_vector_meta_shadow".to_owned());
        }
    }
    entries.retain(|entry| !shadows.contains(&entry.table.to_ascii_lowercase()));
    converted
}
