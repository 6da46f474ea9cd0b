//! The INTEGER PRIMARY KEY of the row that an INSERT proposes is its rowid, and has no default.
//!
//! ```sql
//! INSERT INTO t(name) VALUES ('a') ON CONFLICT DO UPDATE SET other = excluded.id
//! INSERT INTO t(name) VALUES ('a') ON CONFLICT DO UPDATE SET other = excluded.rowid
//!
//! INSERT INTO t DEFAULT VALUES        -- id INTEGER PRIMARY KEY DEFAULT 0
//! INSERT INTO t(id) VALUES (NULL)
//! ```
//!
//! If the statement omits the column or the table is STRICT, the engine reads `excluded.id` from the record, in which
//! it is NULL. For DEFAULT VALUES it takes the column's default.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::scope::{ROWID, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use ferrolite_sql_syntax::ast::{properties, upserts};
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, InsertBody, Literal, Name, OneSelect, Stmt};

pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(
        stmt,
        Stmt::Insert {
            body: InsertBody::DefaultValues | InsertBody::Select(_, Some(_)),
            ..
        }
    )
}

pub(crate) fn rewrite(stmt: &mut Stmt, schema: &Schema) -> Result {
    let Stmt::Insert {
        tbl_name,
        columns,
        body,
        ..
    } = stmt
    else {
        return Ok(());
    };
    let table = schema.get_btree_table(MAIN, tbl_name.name.as_str());
    let Some((table, (_, column))) = table
        .as_ref()
        .and_then(|it| Some((it, it.get_rowid_alias_column()?)))
    else {
        return Ok(());
    };
    let alias = column.name.as_deref().unwrap_or_default();
    let InsertBody::Select(_, clauses) = body else {
        if column.default.is_some() && columns.is_empty() {
            let mut row = properties::select_value(Expr::Literal(Literal::Null));
            row.body.select = OneSelect::Values(vec![vec![Box::new(Expr::Literal(Literal::Null))]]);
            columns.push(Name::exact(alias.to_owned()));
            *body = InsertBody::Select(row, None);
        }
        return Ok(());
    };
    let is_given = columns.is_empty()
        || columns
            .iter()
            .any(|it| it.as_str().eq_ignore_ascii_case(alias));
    if is_given && !table.is_strict {
        return Ok(());
    }
    let mut names = ROWID.into_iter();
    let rowid = names
        .find(|it| table.get_column(it).is_none())
        .unwrap_or("rowid");
    for expr in upserts::update_exprs(clauses.as_deref_mut()) {
        visit::exprs(expr, &Scope::of(schema), Mode::SYNTAX, |expr, _| {
            if let Expr::Qualified(row, name) | Expr::DoublyQualified(_, row, name) = expr
                && row.as_str().eq_ignore_ascii_case("excluded")
                && name.as_str().eq_ignore_ascii_case(alias)
            {
                *name = Name::exact(rowid.to_owned());
            }
            Ok(Descend::Yes)
        })?;
    }
    Ok(())
}
