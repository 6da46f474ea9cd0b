//! Conversion of virtual tables.
//!
//! A supported table keeps its definition, and its shadow tables are copied like all others. A full-text table with an
//! unsupported tokenizer or option, or an excluded shadow table, becomes an ordinary table if `NAME_content` has its text:
//!
//! ```sql
//! CREATE VIRTUAL TABLE docs USING fts5(title, body UNINDEXED, tokenize = 'icu')
//! CREATE TABLE "docs"(/* imported without its full-text index: no such tokenizer: icu */ "title", "body")
//! ```

use std::sync::Arc;

use ferrolite_pager::validate::SchemaEntry;
use ferrolite_search::Definition;
use ferrolite_sql_text::lexer::{LexemeKind, Scanner};
use ferrolite_sql_text::literal;
use ferrolite_sql_text::virtual_table::{CONVERSION_NOTE, VirtualTable};

use super::Stop;
use super::layout::{Layout, parse_table};
use super::plan::{Object, Rows};
use crate::import_check::virtual_tables::{refusal, stored_text};

/// Returns the names of a virtual table's shadow tables.
pub(super) fn shadow_tables(entry: &SchemaEntry) -> Vec<String> {
    let table = entry.sql.as_deref().and_then(VirtualTable::parse);
    table.iter().flat_map(VirtualTable::shadow_tables).collect()
}

fn stores_text(entry: &SchemaEntry) -> bool {
    shadow_tables(entry)
        .iter()
        .any(|name| name.ends_with("_content"))
}

/// Returns the new definition of a table that remains virtual, or the reason why it cannot. `excluded` has the
/// lower-case names of the tables that the user has excluded.
pub(super) fn kept_text(entry: &SchemaEntry, excluded: &[String]) -> Result<String, String> {
    let mut shadows = shadow_tables(entry).into_iter();
    if let Some(shadow) = shadows.find(|name| excluded.contains(&name.to_ascii_lowercase())) {
        return Err(format!("its shadow table {shadow} is excluded"));
    }
    let text = stored_text(entry)?;
    // The arguments of other tables may depend on the schema, and are checked when the engine has loaded it.
    if let Some(definition) = Definition::parse("main", &text).filter(|_| stores_text(entry)) {
        ferrolite_search::connect(&definition, &|_| None).map_err(|error| error.to_string())?;
    }
    Ok(text)
}

/// Returns a virtual table, or the ordinary table that replaces it.
pub(super) fn table(
    entry: &SchemaEntry,
    entries: &[SchemaEntry],
    excluded: &[String],
) -> Result<Object, Stop> {
    match kept_text(entry, excluded) {
        Ok(sql) => Ok(Object {
            sql: Some(sql),
            ..Object::new(entry, Rows::None)
        }),
        Err(reason) => replacement(entry, entries, &reason)
            .ok_or_else(|| Stop::Unsupported(refusal(entry, entries, reason))),
    }
}

fn replacement(entry: &SchemaEntry, entries: &[SchemaEntry], reason: &str) -> Option<Object> {
    let module = Definition::parse("main", entry.sql.as_deref()?).filter(|_| stores_text(entry))?;
    let kind = module.module.to_ascii_lowercase();
    let content = format!("{}_content", entry.name);
    let content = entries
        .iter()
        .find(|other| other.kind == "table" && other.name.eq_ignore_ascii_case(&content))?;
    let (kept, _) = parse_table(content.sql.as_deref()?)?;
    let given: Vec<String> = module
        .arguments
        .iter()
        .filter_map(|it| column(it))
        .collect();
    // The first column is the rowid. FTS5 names the others c0, c1 …, and the older modules c0title, c1body ….
    let columns = kept
        .iter()
        .enumerate()
        .skip(1)
        .filter_map(|(position, kept)| {
            let rest = kept.col_name.as_str().strip_prefix('c')?;
            let digits = rest
                .find(|c: char| !c.is_ascii_digit())
                .unwrap_or(rest.len());
            let (number, name) = rest.split_at_checked(digits)?;
            let name = match kind.as_str() {
                "fts5" => given.get(number.parse::<usize>().ok()?)?.as_str(),
                _ => name,
            };
            Some((name.to_owned(), position))
        });
    let (names, positions): (Vec<String>, Vec<usize>) = columns.unzip();
    if names.is_empty() || module.arguments.iter().any(|it| is_option(it, "compress")) {
        return None;
    }
    let names: Vec<String> = names.iter().map(|name| literal::identifier(name)).collect();
    let layout = Layout {
        root: u32::try_from(content.root).unwrap_or(0),
        old: positions.into_iter().map(Some).collect(),
        stored: (0..names.len()).collect(),
        keeps_row_ids: true,
        key: Vec::new(),
    };
    // The reason may quote the file, and must not end the comment.
    let reason = reason.replace(['*', '\0'], " ");
    Some(Object {
        kind: "table".to_owned(),
        name: entry.name.clone(),
        table: entry.name.clone(),
        sql: Some(format!(
            "CREATE TABLE {}({CONVERSION_NOTE}{reason} */ {})",
            literal::identifier(&entry.name),
            names.join(", ")
        )),
        rows: Rows::Table(Arc::new(layout)),
    })
}

/// Returns the column that an FTS5 argument names, or `None` if the argument is an option.
fn column(argument: &str) -> Option<String> {
    let first = Scanner::new(argument).next()?;
    match first.kind {
        LexemeKind::Quoted => Some(first.value().into_owned()),
        LexemeKind::UnclosedQuote => None,
        _ if argument.contains('=') => None,
        _ => argument.split_whitespace().next().map(str::to_owned),
    }
}

fn is_option(argument: &str, name: &str) -> bool {
    let option = argument.split_once('=').map(|(option, _)| option.trim());
    option.is_some_and(|option| option.eq_ignore_ascii_case(name))
}
