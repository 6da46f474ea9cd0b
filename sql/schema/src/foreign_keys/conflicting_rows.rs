//! Conflicting rows: the rows that REPLACE deletes because they share a unique key with the new row.
//!
//! These deletions fire no triggers. An internal trigger that needs those rows therefore fires for the new row, and
//! looks them up before they are deleted:
//!
//! ```sql
//! CREATE TABLE t(id INTEGER PRIMARY KEY, name TEXT NOT NULL DEFAULT 'a');
//! CREATE UNIQUE INDEX names ON t(lower(name)) WHERE id > 9;
//! … FROM t WHERE id = NEW.id …
//! … FROM t WHERE lower(name) = lower(ifnull(NEW.name, 'a')) AND id > 9 …
//! ```

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::scope::{Scope, is_rowid};
use ferrolite_sql_syntax::ast::tables::rowid_name;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_text::literal;
use limbo_core::schema::{BTreeTable, EXPR_INDEX_SENTINEL, Index, IndexColumn, Schema};
use turso_parser::ast::{Expr, InsertBody, Name, Stmt, TriggerCmd};

/// A unique key of a table.
pub(crate) struct Unique {
    /// Its columns, quoted.
    pub(crate) columns: Vec<String>,
    /// The `FROM` and `WHERE` of a query for the row that has the same key as NEW.
    pub(crate) lookup: String,
}

/// Returns the unique keys of a table.
pub(crate) fn unique_keys(schema: &Schema, table: &str, names_rowid: bool) -> Result<Vec<Unique>> {
    let Some(known) = schema.get_btree_table(MAIN, table) else {
        return Ok(Vec::new());
    };
    let unique = |columns: Vec<String>, same: Vec<String>| Unique {
        lookup: format!(
            "FROM {} WHERE {}",
            literal::identifier(table),
            same.join(" AND ")
        ),
        columns,
    };
    let mut keys = Vec::new();
    let alias = known
        .get_rowid_alias_column()
        .and_then(|(_, column)| column.name.as_deref());
    let rowid = alias.map(literal::identifier).or_else(|| {
        rowid_name(&known)
            .filter(|_| names_rowid)
            .map(str::to_owned)
    });
    if let Some(rowid) = rowid {
        let same = format!("{rowid} = NEW.{rowid}");
        keys.push(unique(vec![rowid], vec![same]));
    }
    for index in schema.get_indices(MAIN, table).filter(|it| it.unique) {
        let columns = index
            .columns
            .iter()
            .filter(|column| column.pos_in_table != EXPR_INDEX_SENTINEL);
        let columns = columns
            .map(|column| literal::identifier(&column.name))
            .collect();
        keys.push(unique(columns, same(&known, index)?));
    }
    Ok(keys)
}

/// Returns the conditions for a row that has the same index entry as NEW.
fn same(table: &BTreeTable, index: &Index) -> Result<Vec<String>> {
    let mut same = Vec::new();
    for column in &index.columns {
        // A generated column has an expression too, which the engine has bound.
        let expr = column
            .expr
            .as_ref()
            .filter(|_| column.pos_in_table == EXPR_INDEX_SENTINEL);
        let (lookup, new) = match expr {
            None => (
                literal::identifier(&column.name),
                given(table, &column.name),
            ),
            Some(expr) => (expr.to_string(), of_new(table, expr)?),
        };
        same.push(format!("{lookup} = {new}{}", collation(table, column)));
    }
    // Whether NEW itself belongs to the partial index is not tested. If it does not, a row is checked needlessly.
    if let Some(condition) = &index.where_clause {
        same.push(format!("({condition})"));
    }
    Ok(same)
}

fn collation(table: &BTreeTable, column: &IndexColumn) -> String {
    let own = table.get_column(&column.name);
    let is_own = own.is_some_and(|(_, own)| own.collation() == column.collation);
    match is_own && column.expr.is_none() {
        true => String::new(),
        false => format!(
            " COLLATE {}",
            literal::identifier(&column.collation.to_string())
        ),
    }
}

/// Returns the value that NEW will have in a column. REPLACE substitutes the default for NULL in a NOT NULL column.
fn given(table: &BTreeTable, column: &str) -> String {
    let new = format!("NEW.{}", literal::identifier(column));
    let own = table.get_column(column).map(|(_, own)| own);
    let own = own.filter(|own| own.notnull() && !own.is_rowid_alias());
    match own.and_then(|own| own.default.as_ref()) {
        Some(default) => format!("ifnull({new}, {default})"),
        None => new,
    }
}

/// Returns an expression with the table's columns replaced by those of NEW.
fn of_new(table: &BTreeTable, expr: &Expr) -> Result<String> {
    let mut expr = expr.clone();
    let scope = Scope::of(&ferrolite_sql_syntax::ast::scope::EMPTY_SCHEMA);
    visit::exprs(&mut expr, &scope, Mode::SYNTAX, |expr, _| {
        let (Expr::Id(name) | Expr::Name(name) | Expr::Qualified(_, name)) = &*expr else {
            return Ok(Descend::Yes);
        };
        let name = name.as_str();
        if table.get_column(name).is_some() || is_rowid(name) {
            *expr = build::qualified("NEW", name);
        }
        Ok(Descend::No)
    })?;
    Ok(expr.to_string())
}

/// Whether a statement, or any trigger, assigns the rowid of a table by one of its built-in names.
pub(crate) fn names_rowid(stmt: &Stmt, schema: &Schema, table: &str) -> bool {
    let is_given = |name: &str, columns: &[Name]| {
        name.eq_ignore_ascii_case(table) && columns.iter().any(|column| is_rowid(column.as_str()))
    };
    let is_its = match stmt {
        Stmt::Insert {
            tbl_name,
            columns,
            body: InsertBody::Select(..),
            ..
        } => is_given(tbl_name.name.as_str(), columns),
        Stmt::Update(update) => update
            .sets
            .iter()
            .any(|set| is_given(update.tbl_name.name.as_str(), &set.col_names)),
        _ => false,
    };
    let mut commands = schema.triggers(MAIN).flat_map(|it| &it.commands);
    is_its
        || commands.any(|command| match command {
            TriggerCmd::Insert {
                tbl_name,
                col_names,
                ..
            } => is_given(tbl_name.as_str(), col_names),
            _ => false,
        })
}
