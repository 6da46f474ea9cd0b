//! Partial indexes must not be used to look for the children of a parent row.
//!
//! ```sql
//! CREATE TABLE post(author REFERENCES author(id), deleted_at);
//! CREATE INDEX live ON post(author) WHERE deleted_at IS NULL;
//! DELETE FROM author WHERE id = 5;            -- must also find the posts that the index omits
//! ```
//!
//! The engine searches the first index whose columns are named like the child key, even if it is partial. While a
//! statement that may remove a parent key is compiled, the session's schema therefore describes such an index as one on
//! `+author`. That index has the same entries and is maintained as usual, but the engine skips it in favour of a full
//! index or a scan. All other statements see the index as declared.
//!
//! The engine loads temporary indexes only from their texts, so such an index on a temporary table is created on
//! `+author`.

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::{chains, properties};
use limbo_core::Connection;
use limbo_core::schema::{BTreeTable, EXPR_INDEX_SENTINEL, ForeignKey, Index, IndexColumn, Schema};
use turso_parser::ast::{Expr, Literal, Name, Operator, Stmt, UnaryOperator};

use super::hazards::Parent;
use crate::temporary_tables;

/// Precedes the name of the first column of a hidden index.
const HIDDEN: char = '\0';

/// A partial index that the engine would search for children.
pub(super) struct Misleading {
    index: String,
    child: String,
    is_hidden: bool,
    pub(super) parents: Vec<Parent>,
}

/// All such indexes of a schema.
pub(super) fn find(schema: &Schema) -> Vec<Misleading> {
    let partial = schema.indexes(MAIN).filter(|it| it.where_clause.is_some());
    let found = partial.filter_map(|index| {
        let child = schema.get_btree_table(MAIN, &index.table_name)?;
        let names: Vec<&str> = index.columns.iter().map(declared_name).collect();
        let condition = index.where_clause.as_deref()?;
        let keys = child.foreign_keys.iter();
        let keys = keys.filter(|key| misleads(key, &names, condition));
        let parents: Vec<Parent> = keys.map(|key| Parent::of(key, schema)).collect();
        (!parents.is_empty()).then(|| Misleading {
            index: index.name.clone(),
            child: child.name.clone(),
            is_hidden: index.columns.iter().any(|it| it.name.starts_with(HIDDEN)),
            parents,
        })
    });
    found.collect()
}

/// If an index is hidden, returns the name of its first column and the expression that has replaced it.
pub fn hidden_column(index: &Index) -> Option<(&str, &Expr)> {
    let first = index
        .columns
        .first()
        .filter(|it| it.pos_in_table == EXPR_INDEX_SENTINEL)?;
    Some((first.name.strip_prefix(HIDDEN)?, first.expr.as_deref()?))
}

fn declared_name(column: &IndexColumn) -> &str {
    column.name.strip_prefix(HIDDEN).unwrap_or(&column.name)
}

/// Whether an index on these columns looks suitable for a foreign key, though its condition may omit children.
fn misleads(key: &ForeignKey, columns: &[&str], condition: &Expr) -> bool {
    let mut pairs = key.child_columns.iter().zip(columns);
    let is_key_column = |expr: &Expr| matches!(expr, Expr::Id(name) if columns.iter().any(|it| it.eq_ignore_ascii_case(name.as_str())));
    // A row with NULL in its key is not a child.
    let keeps_children = |term: &Expr| match term {
        Expr::NotNull(column) => is_key_column(column),
        Expr::Binary(column, Operator::IsNot, null) => {
            is_key_column(column) && **null == Expr::Literal(Literal::Null)
        }
        _ => false,
    };
    key.child_columns.len() == columns.len()
        && pairs.all(|(own, indexed)| own.eq_ignore_ascii_case(indexed))
        && !chains::terms(condition.clone(), Operator::And)
            .iter()
            .all(keeps_children)
}

/// Hides the indexes that `hides` selects, and shows the others.
pub(super) fn arrange(
    client: &SessionContext,
    indexes: &[Misleading],
    hides: impl Fn(&Misleading) -> bool,
) -> Result {
    let changed: Vec<_> = indexes
        .iter()
        .filter(|it| it.is_hidden != hides(it))
        .collect();
    if changed.is_empty() {
        return Ok(());
    }
    let connection = &client.connection;
    let was_rewritten = client.is_rewritten(&connection.current_schema());
    connection.with_schema_mut(|schema| {
        for one in changed {
            let Some(table) = schema.get_btree_table(MAIN, &one.child) else {
                continue;
            };
            let mut indexes = schema.indices_of_table_mut(MAIN, &one.child);
            if let Some(index) = indexes.find(|index| index.name == one.index) {
                toggle(Arc::make_mut(index), &table);
            }
        }
    })?;
    if was_rewritten {
        client.mark_rewritten(&connection.current_schema());
    }
    Ok(())
}

fn toggle(index: &mut Index, table: &BTreeTable) {
    let Some(first) = index.columns.first_mut() else {
        return;
    };
    let name = declared_name(first).to_owned();
    let Some((position, column)) = table.get_column(&name) else {
        return;
    };
    let hides = !first.name.starts_with(HIDDEN);
    // A generated column is indexed as an expression already.
    if !column.is_generated() {
        first.pos_in_table = if hides { EXPR_INDEX_SENTINEL } else { position };
        first.expr = hides.then(|| Box::new(plus(Expr::Id(Name::exact(name.clone())))));
    }
    first.name = if hides {
        format!("{HIDDEN}{name}")
    } else {
        name
    };
}

fn plus(column: Expr) -> Expr {
    Expr::Unary(UnaryOperator::Positive, Box::new(column))
}

/// Puts a plus sign before the first column of such an index, if `stmt` creates one on a temporary table.
pub fn on_temporary_table(connection: &Arc<Connection>, stmt: &mut Stmt) -> Result {
    let Stmt::CreateIndex {
        idx_name,
        tbl_name,
        columns,
        where_clause: Some(condition),
        ..
    } = stmt
    else {
        return Ok(());
    };
    let Some(text) =
        temporary_tables::temporary_table(connection, idx_name.namespace.as_ref(), tbl_name)?
    else {
        return Ok(());
    };
    let table = connection.dialect().parse_table_sql(&text, 1)?;
    let names = columns.iter().map(|column| column_name(&column.expr));
    let Some(names) = names.collect::<Option<Vec<String>>>() else {
        return Ok(());
    };
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut keys = table.foreign_keys.iter();
    if keys.any(|key| misleads(key, &names, condition))
        && let (Some(first), Some(name)) = (columns.first_mut(), names.first())
        && let Some((_, column)) = table.get_column(name)
    {
        let collation = match &*first.expr {
            Expr::Collate(_, name) => name.clone(),
            _ => Name::exact(column.collation().name()),
        };
        let value = plus(Expr::Id(Name::exact((*name).to_owned())));
        *first.expr = Expr::Collate(Box::new(value), collation);
    }
    Ok(())
}

/// The column that a term of an index names, in any of the spellings that the engine resolves.
fn column_name(term: &Expr) -> Option<String> {
    match properties::without_collation(term) {
        Expr::Id(name) | Expr::Name(name) => Some(name.as_str().to_owned()),
        Expr::Literal(Literal::String(name)) => Some(Name::from_string(name).as_str().to_owned()),
        Expr::Parenthesized(inner) => column_name(inner.first()?),
        _ => None,
    }
}
