//! Virtual tables, which clusters do not have, as ordinary ones with what can be read from them.
//!
//! ```sql
//! CREATE VIRTUAL TABLE docs USING fts5(title, body UNINDEXED, tokenize = 'porter')
//! CREATE TABLE "docs"("title", "body")
//! ```
//!
//! SQLite's modules keep their rows in ordinary tables beside. FTS5 and FTS4 have the texts in `NAME_content`, unless they were told to
//! keep none. All else that such a module has is there to find them, and is left out.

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

/// What the modules call their own tables, behind the name of the virtual one.
const SHADOW_TABLES: [(&str, &[&str]); 4] = [
    ("fts5", &["content", "data", "idx", "docsize", "config"]),
    ("fts4", FTS4),
    ("fts3", FTS4),
    ("rtree", &["node", "rowid", "parent"]),
];
const FTS4: &[&str] = &["content", "segments", "segdir", "docsize", "stat"];

/// Whether this is a virtual table.
pub(super) fn is_virtual(entry: &SchemaEntry) -> bool {
    entry.kind == "table" && entry.root == 0
}

fn module(entry: &SchemaEntry) -> Option<CreateVirtualTable> {
    match SqliteDialect.parse(entry.sql.as_deref()?).ok()?.0? {
        Cmd::Stmt(Stmt::CreateVirtualTable(table)) => Some(table),
        _ => None,
    }
}

/// The tables in which a virtual one keeps what it has.
pub(super) fn shadow_tables(entry: &SchemaEntry) -> Vec<String> {
    let Some(module) = module(entry) else {
        return Vec::new();
    };
    let name = module.module_name.as_str().to_ascii_lowercase();
    // There is an R*Tree for integers, too.
    let name = name.strip_suffix("_i32").unwrap_or(&name);
    let known = SHADOW_TABLES.iter().find(|(module, _)| *module == name);
    let names = known.map_or(&[][..], |(_, names)| names);
    names
        .iter()
        .map(|name| format!("{}_{name}", entry.name))
        .collect()
}

/// The ordinary table that a virtual one becomes.
pub(super) fn table(entry: &SchemaEntry, entries: &[SchemaEntry]) -> Result<Object, Stop> {
    let refuse = || {
        let name = &entry.name;
        let users = entries.iter().filter(|user| uses(user, name));
        let names = std::iter::once(name).chain(users.map(|user| &user.name));
        let names = names.map(String::as_str);
        Stop::Unsupported(Unsupported {
            object: format!("virtual table {name}"),
            reason: "clusters have no virtual tables, and the rows of this one cannot be read without its module".to_owned(),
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
    // The first is the row id. Then there is c0, c1 … of FTS5, and c0title, c1body … of the others.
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

/// The column that an argument of FTS5 names, unless it is an option.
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
