//! WITHOUT ROWID tables are emulated with ordinary tables.
//!
//! ```sql
//! CREATE TABLE t(a TEXT, b, PRIMARY KEY (a)) WITHOUT ROWID
//! CREATE TABLE t(a TEXT NOT NULL, b, CONSTRAINT "without rowid" PRIMARY KEY (a))
//! ```
//!
//! The engine can only insert into and read tables whose rows are clustered by their key. An ordinary table holds the
//! same rows. This module emulates the differences:
//!
//! - The key cannot be NULL. An `INTEGER PRIMARY KEY` is an ordinary column, not the rowid, so it is stored as `INT`.
//! - The table has no column `rowid`, and an insert does not change `last_insert_rowid()`.
//! - A query of only this table without ORDER BY returns its rows in key order, and aggregates them in that order.
//! - Writes [visit](write_order) the rows in key order.
//!
//! The name of the primary key constraint marks these tables. It is part of the stored text, so it survives every
//! change of the table, copies of the file, and nodes that do not know the mark. An existing constraint name is kept as
//! a prefix.

pub mod write_order;

use ferrolite_sql_functions::{application, refuse};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::scope::{self, Scope};
use ferrolite_sql_syntax::ast::tables::{MARK, has_rowid};
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor};
use ferrolite_sql_syntax::edits::build;
use limbo_core::schema::{BTreeTable, Index, IndexColumn, Schema, Table};
use limbo_core::{WalkControl, walk_expr_mut};
use turso_parser::ast::{
    CreateTableBody, Expr, Indexed, InsertBody, Name, OneSelect, ResultColumn, Select, SelectTable,
    SortOrder, Stmt, Update,
};

use super::composite_key;
use super::create_table_text::{Edits, Part, TableText, Word};

/// Like [`MARK`], for a key that is a single column declared as INTEGER.
const INTEGER_MARK: &str = "integer without rowid";

/// Words that may follow the type of a column.
const AFTER_TYPE: [&str; 12] = [
    "constraint",
    "primary",
    "not",
    "null",
    "unique",
    "check",
    "default",
    "collate",
    "references",
    "generated",
    "as",
    "on",
];

fn lacks_rowid(table: &Table) -> bool {
    table.btree().is_some_and(|table| !has_rowid(&table))
}

/// Edits a WITHOUT ROWID table into an ordinary one.
pub(crate) fn edit(table: &TableText<'_>, edits: &mut Edits) -> Result {
    let is_asked = |option: &&Part<'_>| {
        let mut words = option.outer();
        words.next().is_some_and(|word| word.is("without"))
            && words.next().is_some_and(|word| word.is("rowid"))
            && words.next().is_none()
    };
    if !table.options.iter().any(|option| is_asked(&option)) {
        return Ok(());
    }
    let Some((part, primary)) = primary_key(table) else {
        let name = table.name.text;
        return refuse(format!("PRIMARY KEY missing on table {name}"));
    };
    let mut words = part.outer().chain(part.inner_from(primary.start));
    if words.any(|word| word.is("autoincrement")) {
        return refuse("AUTOINCREMENT not allowed on WITHOUT ROWID tables");
    }
    let options = table.options.iter().filter(|option| !is_asked(option));
    let options: Vec<&str> = options.map(|option| table.text(option.range())).collect();
    let space = if options.is_empty() { "" } else { " " };
    edits.replace(
        table.list_end..table.end,
        format!("{space}{}", options.join(", ")),
    );
    let key = key_columns(table, part, primary);
    for column in &key {
        not_null(column, edits);
    }
    let was_integer = matches!(key.as_slice(), [only] if not_the_rowid(only, edits));
    let mark = if was_integer { INTEGER_MARK } else { MARK };
    name_key(part, primary, mark, edits);
    Ok(())
}

/// Returns the column or constraint that defines the primary key, and its PRIMARY token.
fn primary_key<'w, 't>(table: &'w TableText<'t>) -> Option<(&'w Part<'t>, &'w Word<'t>)> {
    let parts = table.columns.iter().chain(&table.constraints);
    parts.into_iter().find_map(|part| {
        let pairs = part.outer().zip(part.outer().skip(1));
        let mut keys = pairs.filter(|(word, next)| word.is("primary") && next.is("key"));
        keys.next().map(|(primary, _)| (part, primary))
    })
}

/// Adds the mark to the name of the key's constraint.
fn name_key(part: &Part<'_>, primary: &Word<'_>, mark: &str, edits: &mut Edits) {
    let mut before = part
        .outer()
        .rev()
        .skip_while(|word| word.start >= primary.start);
    match (before.next(), before.next()) {
        (Some(name), Some(constraint)) if constraint.is("constraint") => {
            let name = (name.start..name.end(), name.value());
            if !name.1.ends_with(MARK) {
                let marked = Name::exact(format!("{} {mark}", name.1));
                edits.replace(name.0, marked.as_ident());
            }
        }
        _ => edits.insert(primary.start, format!("CONSTRAINT \"{mark}\" ")),
    }
}

/// The columns that the key consists of.
fn key_columns<'w, 't>(
    table: &'w TableText<'t>,
    part: &'w Part<'t>,
    primary: &Word<'_>,
) -> Vec<&'w Part<'t>> {
    if table.columns.iter().any(|it| std::ptr::eq(it, part)) {
        return vec![part];
    }
    let names = part.inner_lists(primary.start);
    names.filter_map(|name| table.column(name)).collect()
}

/// Adds NOT NULL to a key column.
fn not_null(column: &Part<'_>, edits: &mut Edits) {
    let mut pairs = column.outer().zip(column.outer().skip(1));
    if !pairs.any(|(word, next)| word.is("not") && next.is("null")) {
        edits.insert(column.range().end, " NOT NULL");
    }
}

/// Keeps the only key column from becoming the rowid. Returns whether it would have.
fn not_the_rowid(column: &Part<'_>, edits: &mut Edits) -> bool {
    let mut words = column.outer().skip(1);
    if let Some(kind) = words.next()
        && kind.value().eq_ignore_ascii_case("integer")
        && words.next().is_none_or(|next| next.is_any(&AFTER_TYPE))
    {
        edits.replace(kind.start..kind.end(), "INT");
        return true;
    }
    false
}

fn has_integer_key(table: &BTreeTable) -> bool {
    let name = table.primary_key_constraint_name.as_deref();
    name.is_some_and(|name| name.ends_with(INTEGER_MARK))
}

/// Whether the index of a constraint is that of a key which is stored as `INT`.
pub fn is_integer_key(table: &BTreeTable, index: &Index) -> bool {
    let is_key = |it: &IndexColumn| composite_key::contains(table, &it.name);
    has_integer_key(table) && index.columns.iter().all(is_key)
}

/// Restores the declared type of a key that is stored as `INT`.
pub fn restore_type(table: &mut BTreeTable) {
    if !has_integer_key(table) {
        return;
    }
    for column in table.columns_mut().iter_mut() {
        if column.primary_key() && column.ty_str.eq_ignore_ascii_case("int") {
            // This is the type that is written when a change of the table regenerates its text.
            column.written_ty_str =
                Some(std::mem::replace(&mut column.ty_str, "INTEGER".to_owned()));
        }
    }
}

/// Returns the columns of a table's primary key, with their order and collation.
pub fn primary_key_columns(table: &BTreeTable) -> Vec<IndexColumn> {
    let constraint = table.unique_sets.iter().find(|set| set.is_primary_key);
    let columns = table.primary_key_columns.iter().enumerate();
    let columns = columns.filter_map(|(nth, (name, order))| {
        let (position, column) = table.get_column(name)?;
        let own = constraint.and_then(|it| it.columns.get(nth)?.collation);
        let collation = own.unwrap_or_else(|| column.collation());
        Some(IndexColumn {
            order: *order,
            ..IndexColumn::new(name, position, collation)
        })
    });
    columns.collect()
}

/// Whether an index is that of a table's primary key.
pub fn is_primary_key(index: &Index, table: &BTreeTable) -> bool {
    let described = |it: &IndexColumn| (it.pos_in_table, it.collation);
    let columns = index.columns.iter().map(described);
    is_automatic(index)
        && index.table_name.eq_ignore_ascii_case(&table.name)
        && columns.eq(primary_key_columns(table).iter().map(described))
}

/// Whether a constraint has created an index.
pub fn is_automatic(index: &Index) -> bool {
    index.name.starts_with("sqlite_autoindex_")
}

/// Rejects an assignment to `rowid` where SQLite finds no such column.
pub fn check_target(stmt: &Stmt, schema: &Schema) -> Result {
    let is_set = |columns: &[Name]| {
        let mut names = columns.iter().map(Name::as_str);
        names.find(|name| scope::is_rowid(name)).map(str::to_owned)
    };
    let (table, set) = match stmt {
        Stmt::Insert {
            tbl_name, columns, ..
        } => (tbl_name, is_set(columns)),
        Stmt::Update(Update { tbl_name, sets, .. }) => {
            (tbl_name, sets.iter().find_map(|set| is_set(&set.col_names)))
        }
        _ => return Ok(()),
    };
    let Some(column) = set else { return Ok(()) };
    let table = schema.get_table(MAIN, table.name.as_str());
    let has_none =
        |table: &Table| lacks_rowid(table) && table.get_column_by_name(&column).is_none();
    match table.filter(|table| has_none(table)) {
        None => Ok(()),
        Some(table) if matches!(stmt, Stmt::Insert { .. }) => refuse(format!(
            "table {} has no column named {column}",
            table.get_name()
        )),
        Some(_) => refuse(format!("no such column: {column}")),
    }
}

/// Rejects a reference to `rowid` where SQLite finds no such column.
pub struct NoRowid;

impl Visitor for NoRowid {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let (table, name) = match expr {
            Expr::Id(name) => (None, name),
            Expr::Qualified(table, name) | Expr::DoublyQualified(_, table, name) => {
                (Some(table.as_str()), name)
            }
            _ => return Ok(Descend::Yes),
        };
        let column = name.as_str();
        if !scope::is_rowid(column) || !scope.tables(table).any(lacks_rowid) {
            return Ok(Descend::Yes);
        }
        match (scope.find(table, column), table) {
            // The engine would use the rowid of the nearest table, or find several.
            (Some(found), None) if found.column.is_none() => {
                let table = Name::exact(found.source.name.clone());
                *expr = Expr::Qualified(table, name.clone());
            }
            (None, None) if scope.lacks(column) && !scope.is_alias(column) => {
                return refuse(format!("no such column: {column}"));
            }
            (None, Some(table)) => {
                return refuse(format!("no such column: {table}.{column}"));
            }
            _ => {}
        }
        Ok(Descend::Yes)
    }
}

/// Whether a statement inserts into such a table.
pub fn is_target(stmt: &Stmt, schema: &Schema) -> bool {
    let Stmt::Insert { tbl_name, .. } = stmt else {
        return false;
    };
    let table = schema.get_table(MAIN, tbl_name.name.as_str());
    table.is_some_and(|table| lacks_rowid(&table))
}

/// Orders a query of one such table by its key, if the query has no ORDER BY.
pub fn order(stmt: &mut Stmt, schema: &Schema) {
    match stmt {
        Stmt::Select(select) => order_query(select, schema),
        // A table of the statement's WITH may hide the one of the schema.
        Stmt::Insert {
            with: None,
            body: InsertBody::Select(select, _),
            ..
        }
        | Stmt::CreateTable {
            body: CreateTableBody::AsSelect(select),
            ..
        } => order_query(select, schema),
        _ => {}
    }
}

fn order_query(select: &mut Select, schema: &Schema) {
    let OneSelect::Select {
        distinctness: None,
        columns,
        from: Some(from),
        where_clause,
        group_by: None,
        ..
    } = &mut select.body.select
    else {
        return;
    };
    let SelectTable::Table(name, alias, indexed) = &mut *from.select else {
        return;
    };
    let is_alone = select.body.compounds.is_empty() && from.joins.is_empty();
    if !is_alone || !select.order_by.is_empty() || select.with.is_some() {
        return;
    }
    let Some(table) = temporary::table(schema, name, false).and_then(|table| table.btree()) else {
        return;
    };
    if !table.has_rowid || has_rowid(&table) {
        return;
    }
    if where_clause.is_none() && indexed.is_none() && columns.iter_mut().any(depends_on_order) {
        let mut indexes = schema.get_indices(MAIN, &table.name);
        let index = indexes.find(|index| is_primary_key(index, &table));
        // A temporary table may hide this one, and its indexes.
        let index = index.filter(|_| !temporary::hides_tables(schema));
        *indexed = index.map(|index| Indexed::IndexedBy(Name::exact(index.name.clone())));
    }
    if columns.iter_mut().any(aggregates) {
        return;
    }
    let called = alias
        .as_ref()
        .map_or(&name.name, |alias| alias.name())
        .clone();
    let sorted = |key: IndexColumn| {
        let own = table.columns().get(key.pos_in_table);
        let mut expr = Expr::Qualified(called.clone(), Name::exact(key.name));
        if own.is_some_and(|own| own.collation() != key.collation) {
            expr = Expr::Collate(Box::new(expr), Name::exact(key.collation.name()));
        }
        let order = Some(key.order).filter(|order| *order == SortOrder::Desc);
        build::sorted(expr, order)
    };
    select.order_by = primary_key_columns(&table)
        .into_iter()
        .map(sorted)
        .collect();
}

/// Whether a result column calls a window function, or an aggregate that concatenates or is the application's.
fn depends_on_order(column: &mut ResultColumn) -> bool {
    const CONCATENATING: [&str; 4] = ["group_concat", "string_agg", "json_group_", "jsonb_group_"];
    let found = has_part(column, |expr| {
        let Expr::FunctionCall {
            name, filter_over, ..
        } = expr
        else {
            return false;
        };
        let name = name.as_str().to_ascii_lowercase();
        filter_over.over_clause.is_some()
            || CONCATENATING.iter().any(|start| name.starts_with(start))
            || application::find(&name).is_some_and(|it| it.is_aggregate())
    });
    found.unwrap_or(false)
}

/// Whether a result column contains an aggregate.
fn aggregates(column: &mut ResultColumn) -> bool {
    has_part(column, contents::is_aggregate).unwrap_or(true)
}

/// Whether `test` holds for a part of a result column. Subqueries are not entered, because their aggregates are their own.
fn has_part(column: &mut ResultColumn, test: fn(&Expr) -> bool) -> Result<bool> {
    let mut found = false;
    if let ResultColumn::Expr(expr, _) = column {
        walk_expr_mut(expr, &mut |expr| {
            found |= test(expr);
            Ok(WalkControl::Continue)
        })?;
    }
    Ok(found)
}
