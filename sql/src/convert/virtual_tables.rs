//! Conversion of virtual tables, which clusters do not support, to ordinary tables with their readable content.
//!
//! ```sql
//! CREATE VIRTUAL TABLE docs USING fts5(title, body UNINDEXED, tokenize = 'porter')
//! CREATE TABLE "docs"("title", "body")
//! ```
//!
//! SQLite's modules store their rows in shadow tables. FTS5 and FTS4 keep the text in `NAME_content`, unless they are
//! configured to keep none. Their other shadow tables hold the search index and are omitted.

use std::sync::Arc;

use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_text::lexer::{LexemeKind, Scanner};
use ferrolite_sql_text::literal;
use limbo_core::{Dialect as _, SqliteDialect};
use turso_parser::ast::{Cmd, CreateTableBody, CreateVirtualTable, Stmt};

use super::Stop;
use super::layout::Layout;
use super::plan::{Object, Rows, uses};
use crate::import_check::{Unsupported, exclusion_remedy};

/// The suffixes of each module's shadow tables.
const SHADOW_TABLES: [(&str, &[&str]); 4] = [
    ("fts5", &["content", "data", "idx", "docsize", "config"]),
    ("fts4", FTS4),
    ("fts3", FTS4),
    ("rtree", &["node", "rowid", "parent"]),
];
const FTS4: &[&str] = &["content", "segments", "segdir", "docsize", "stat"];

/// Returns whether the entry is a virtual table.
pub(super) fn is_virtual(entry: &SchemaEntry) -> bool {
    entry.kind == "table" && entry.root == 0
}

fn module(entry: &SchemaEntry) -> Option<CreateVirtualTable> {
    match SqliteDialect.parse(entry.sql.as_deref()?).ok()?.0? {
        Cmd::Stmt(Stmt::CreateVirtualTable(table)) => Some(table),
        _ => None,
    }
}

/// Returns the names of a virtual table's shadow tables.
pub(super) fn shadow_tables(entry: &SchemaEntry) -> Vec<String> {
    let Some(module) = module(entry) else {
        return Vec::new();
    };
    let name = module.module_name.as_str().to_ascii_lowercase();
    // R*Tree also has an integer variant.
    let name = name.strip_suffix("_i32").unwrap_or(&name);
    let known = SHADOW_TABLES.iter().find(|(module, _)| *module == name);
    let names = known.map_or(&[][..], |(_, names)| names);
    names
        .iter()
        .map(|name| format!("{}_{name}", entry.name))
        .collect()
}

/// Returns the ordinary table that replaces a virtual one.
pub(super) fn table(entry: &SchemaEntry, entries: &[SchemaEntry]) -> Result<Object, Stop> {
    let refuse = || {
        let name = &entry.name;
        let users = entries.iter().filter(|user| uses(user, name));
        let names = std::iter::once(name).chain(users.map(|user| &user.name));
        let names = names.map(String::as_str);
        Stop::Unsupported(Unsupported {
            object: format!("virtual table {name}"),
            reason: "virtual tables are not supported, and the rows of this table cannot be read without its module".to_owned(),
            remedy: format!("{}, run: DROP TABLE {}", exclusion_remedy(names), literal::identifier(name)),
        })
    };
    let module = module(entry).ok_or_else(refuse)?;
    let kind = module.module_name.as_str().to_ascii_lowercase();
    if !["fts5", "fts4", "fts3"].contains(&kind.as_str()) {
        return Err(refuse());
    }
    let content = format!("{}_content", entry.name);
    let content = entries
        .iter()
        .find(|other| other.kind == "table" && other.name.eq_ignore_ascii_case(&content))
        .ok_or_else(refuse)?;
    let kept = column_names(content).ok_or_else(refuse)?;
    let given: Vec<String> = module.args.iter().filter_map(|it| column(it)).collect();
    // The first column is the rowid. FTS5 names the others c0, c1 …, and the older modules c0title, c1body ….
    let columns = kept
        .iter()
        .enumerate()
        .skip(1)
        .filter_map(|(position, kept)| {
            let rest = kept.strip_prefix('c')?;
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
    if names.is_empty() || module.args.iter().any(|it| is_option(it, "compress")) {
        return Err(refuse());
    }
    let names: Vec<String> = names.iter().map(|name| literal::identifier(name)).collect();
    let layout = Layout {
        root: u32::try_from(content.root).unwrap_or(0),
        old: positions.into_iter().map(Some).collect(),
        stored: (0..names.len()).collect(),
        keeps_row_ids: true,
        key: Vec::new(),
    };
    Ok(Object {
        kind: "table".to_owned(),
        name: entry.name.clone(),
        table: entry.name.clone(),
        sql: Some(format!(
            "CREATE TABLE {}({})",
            literal::identifier(&entry.name),
            names.join(", ")
        )),
        rows: Rows::Table(Arc::new(layout)),
    })
}

fn column_names(entry: &SchemaEntry) -> Option<Vec<String>> {
    match SqliteDialect.parse(entry.sql.as_deref()?).ok()?.0? {
        Cmd::Stmt(Stmt::CreateTable {
            body: CreateTableBody::ColumnsAndConstraints { columns, .. },
            ..
        }) => Some(
            columns
                .iter()
                .map(|column| column.col_name.as_str().to_owned())
                .collect(),
        ),
        _ => None,
    }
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
