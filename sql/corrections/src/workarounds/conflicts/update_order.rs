//! An UPDATE that reads the whole table changes the rows in rowid order.
//!
//! ```sql
//! UPDATE OR IGNORE t SET a = 0
//! UPDATE OR IGNORE t NOT INDEXED SET a = 0
//! ```
//!
//! The order decides which rows conflict, and which of them IGNORE and REPLACE keep. The engine scans any index that
//! has the columns which the statement reads. The rule adds NOT INDEXED, unless the condition may allow a search. If a
//! constraint then has ON CONFLICT REPLACE, the rows are collected first, as in SQLite.
//!
//! The same holds for the DELETE of a parent table, whose order shows in its foreign key actions.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_schema::foreign_keys::keys_to;
use ferrolite_sql_schema::without_rowid::write_order::with_collection;
use ferrolite_sql_syntax::ast::scope::{Scope, is_rowid};
use ferrolite_sql_syntax::ast::tables::{
    compares_columns, finds_one_row, has_rowid, replaces_always,
};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, Indexed, Literal, Operator, Stmt, Update};

/// With `is_command`, the statement belongs to a trigger, and cannot have NOT INDEXED.
pub(crate) fn rewrite(stmt: &mut Stmt, schema: &Schema, is_command: bool) -> Result {
    let is_update = matches!(stmt, Stmt::Update(_));
    let (Stmt::Update(Update {
        tbl_name,
        indexed: indexed @ None,
        from: None,
        where_clause,
        ..
    })
    | Stmt::Delete {
        tbl_name,
        indexed: indexed @ None,
        where_clause,
        ..
    }) = stmt
    else {
        return Ok(());
    };
    let name = tbl_name.name.as_str();
    if schema.get_indices(MAIN, name).next().is_none() {
        return Ok(());
    }
    let Some(table) = schema
        .get_btree_table(MAIN, name)
        .filter(|it| has_rowid(it))
    else {
        return Ok(());
    };
    // Whether the condition names the rowid, or the first column of an index.
    let mut is_possible = false;
    if let Some(condition) = where_clause {
        let mut indexes = schema.get_indices(MAIN, name);
        is_possible = indexes.any(|index| {
            index.where_clause.is_some() || index.columns.iter().any(|it| it.expr.is_some())
        });
        let scope = Scope::of(schema);
        visit::exprs(&mut **condition, &scope, Mode::SYNTAX, |expr, scope| {
            if is_possible || cannot_search(expr) || compares_columns(expr, &table) {
                return Ok(Descend::No);
            }
            if let Expr::Id(name) | Expr::Qualified(_, name) | Expr::DoublyQualified(_, _, name) =
                expr
            {
                is_possible = match table.get_column(name.as_str()) {
                    None => is_rowid(name.as_str()),
                    Some((_, column)) if column.is_rowid_alias() => true,
                    Some((position, _)) => {
                        let indexes = scope.schema.get_indices(MAIN, &table.name);
                        let mut first = indexes.filter_map(|index| index.columns.first());
                        first.any(|column| column.pos_in_table == position)
                    }
                };
            }
            Ok(Descend::Yes)
        })?;
    }
    if !is_possible && !is_command && (is_update || !keys_to(schema, name).is_empty()) {
        *indexed = Some(Indexed::NotIndexed);
    } else if is_update
        && replaces_always(schema, name)
        && !where_clause
            .as_deref()
            .is_some_and(|it| finds_one_row(it, schema, &table))
    {
        with_collection(where_clause);
    }
    Ok(())
}

/// Whether an expression is a comparison that no index on a column serves.
fn cannot_search(expr: &Expr) -> bool {
    match expr {
        Expr::Binary(_, Operator::NotEquals, _) => true,
        Expr::Binary(_, Operator::IsNot, right) => **right != Expr::Literal(Literal::Null),
        _ => false,
    }
}
