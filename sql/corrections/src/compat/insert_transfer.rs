//! `INSERT INTO t SELECT * FROM u` between tables with the same generated columns.
//!
//! ```sql
//! CREATE TABLE t(a, b AS (a * 2)); CREATE TABLE u(a, b AS (a * 2));
//! INSERT INTO t SELECT * FROM u
//! INSERT INTO t SELECT a FROM u
//! ```
//!
//! `*` includes the generated columns, so the statement has too many values. SQLite accepts it nevertheless in exactly
//! this form, because its transfer optimization copies the records.

use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_syntax::ast::tables::has_rowid;
use limbo_core::schema::{BTreeTable, Column, Schema, render_gencol_expr_sql_with_new_names};
use turso_parser::ast::{
    Expr, InsertBody, Name, OneSelect, QualifiedName, ResultColumn, Select, SelectTable, Stmt,
};

pub(crate) fn rewrite(stmt: &mut Stmt, schema: &Schema) {
    let Stmt::Insert {
        with: None,
        tbl_name,
        columns: assigned,
        body:
            InsertBody::Select(
                Select {
                    with: None,
                    body,
                    order_by,
                    limit: None,
                },
                None,
            ),
        returning,
        ..
    } = stmt
    else {
        return;
    };
    let OneSelect::Select {
        distinctness: None,
        columns,
        from: Some(from),
        where_clause: None,
        group_by: None,
        ..
    } = &mut body.select
    else {
        return;
    };
    let (SelectTable::Table(source, ..), [ResultColumn::Star]) = (&*from.select, &**columns) else {
        return;
    };
    let is_plain = assigned.is_empty()
        && returning.is_empty()
        && order_by.is_empty()
        && body.compounds.is_empty()
        && from.joins.is_empty();
    let table = |name: &QualifiedName| temporary::table(schema, name, false)?.btree();
    if is_plain
        && let (Some(target), Some(source)) = (table(tbl_name), table(source))
        && !std::sync::Arc::ptr_eq(&target, &source)
        && target.has_virtual_columns
        && is_transferable(&source, &target)
    {
        let stored = source.columns().iter().filter(|it| !it.is_generated());
        let names = stored.filter_map(|column| column.name.clone());
        let names = names.map(|name| Box::new(Expr::Id(Name::exact(name))));
        *columns = names.map(|name| ResultColumn::Expr(name, None)).collect();
    }
}

fn is_transferable(source: &BTreeTable, target: &BTreeTable) -> bool {
    // Expressions refer to columns by position, so both are written with the names of one table.
    let formula = |column: &Column| {
        let text =
            render_gencol_expr_sql_with_new_names(column.generated_expr()?, target.columns());
        Some(text.ok()?.to_ascii_lowercase())
    };
    let is_alike = |(source, target): (&Column, &Column)| {
        formula(source) == formula(target)
            && source.affinity() == target.affinity()
            && source.collation() == target.collation()
            && source.is_rowid_alias() == target.is_rowid_alias()
    };
    has_rowid(source) == has_rowid(target)
        && source.columns().len() == target.columns().len()
        && source.columns().iter().zip(target.columns()).all(is_alike)
}
