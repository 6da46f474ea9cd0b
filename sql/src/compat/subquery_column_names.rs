//! Column names of subqueries: a column has the name that was written in the subquery, however its table spells it.
//!
//! ```sql
//! SELECT * FROM (SELECT id, rowid FROM t)                    -- Id INTEGER PRIMARY KEY
//! SELECT * FROM (SELECT id AS id, rowid AS rowid FROM t)
//! ```
//!
//! Applications that read a row by column name depend on this. The engine uses the table's spelling. In views and in
//! the outermost result, SQLite does so as well. The difference is visible only through `*`, or through a double-quoted
//! name, which becomes a string if it is not found. In a trigger, the engine gives no name at all to `NEW.a` and `OLD.a`.

use turso_parser::ast::{As, Expr, Name, OneSelect, ResultColumn, Select, SelectTable, Stmt};

use super::min_max_bare_columns;
use crate::ast::scope::{Scope, is_rowid};
use crate::ast::visit::{Result, Visitor};
use crate::ast::{from_clause, properties};

pub(crate) struct SubqueryColumnNames;

pub(crate) fn may_apply(select: &Select) -> bool {
    let OneSelect::Select { columns, .. } = &select.body.select else {
        return false;
    };
    columns
        .iter()
        .any(|column| matches!(column, ResultColumn::Star | ResultColumn::TableStar(_)))
}

impl Visitor for SubqueryColumnNames {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let mut scope = Scope::within(outer);
        if let Some(with) = &mut select.with {
            scope.define(with);
            for defined in &mut with.ctes {
                if defined.columns.is_empty() {
                    name(&mut defined.select, &scope);
                }
            }
        }
        for from in from_clause::froms(select) {
            from_clause::tables(from, &mut |table| {
                if let SelectTable::Select { select, .. } = table {
                    name(select, &scope);
                }
            });
        }
        Ok(())
    }
}

fn name(select: &mut Select, outer: &Scope<'_>) {
    let mut scope = Scope::for_query(select, outer);
    let OneSelect::Select { columns, from, .. } = &mut select.body.select else {
        return;
    };
    if let Some(from) = from {
        scope.add_from(from);
    }
    for column in columns {
        if let ResultColumn::Expr(shown, alias) = column
            && !alias.as_ref().is_some_and(As::is_explicit)
            && let Some(written) = written(shown)
            && let Some(found) = scope.column(shown_column(shown))
            && (!std::ptr::eq(shown_column(shown), &**shown)
                || found.column.is_none()
                || found.depth > 0
                || found.source.table().is_none()
                || found.name() != written.as_str())
        {
            *alias = Some(As::As(Name::exact(written.as_str().to_owned())));
        }
    }
}

/// Names the columns of a view that are a rowid, or a column with COLLATE or parentheses around it, as their table does.
pub(crate) fn name_in_view(select: &mut Select, outer: &Scope<'_>) {
    let needs_name = |column: &ResultColumn| match column {
        ResultColumn::Expr(shown, alias) if !alias.as_ref().is_some_and(As::is_explicit) => {
            let is_wrapped = !std::ptr::eq(shown_column(shown), &**shown);
            written(shown).is_some_and(|name| is_wrapped || is_rowid(name.as_str()))
        }
        _ => false,
    };
    let OneSelect::Select {
        columns,
        from: Some(from),
        ..
    } = &mut select.body.select
    else {
        return;
    };
    if !columns.iter().any(needs_name) {
        return;
    }
    let mut scope = Scope::within(outer);
    if let Some(with) = &select.with {
        scope.define(with);
    }
    scope.add_from(from);
    for column in columns.iter_mut().filter(|column| needs_name(column)) {
        if let ResultColumn::Expr(shown, alias) = column
            && let Some(found) = scope.column(shown_column(shown))
        {
            *alias = Some(As::As(Name::exact(found.shown_name())));
        }
    }
}

/// Keeps the letter case of the column list of a WITH in the statement's result. The engine makes these names lowercase.
pub(crate) fn keep_case(stmt: &mut Stmt, outer: &Scope<'_>) {
    let Stmt::Select(Select {
        with: Some(with),
        body,
        ..
    }) = stmt
    else {
        return;
    };
    let has_capitals = |name: &str| name.contains(char::is_uppercase);
    let mut listed = with.ctes.iter().flat_map(|table| &table.columns);
    let OneSelect::Select {
        columns,
        from: Some(from),
        ..
    } = &mut body.select
    else {
        return;
    };
    // After a RIGHT JOIN, `*` may return a column of either table.
    if !listed.any(|column| has_capitals(column.col_name.as_str())) || properties::has_right(from) {
        return;
    }
    let mut scope = Scope::within(outer);
    scope.define(with);
    scope.add_from(from);
    if !scope.has_distinct_names() {
        return;
    }
    min_max_bare_columns::show_each(columns, &scope);
    for column in columns {
        if let ResultColumn::Expr(_, Some(alias)) = column
            && let As::ImplicitColumnName(name) = alias
            && has_capitals(name.as_str())
        {
            *alias = As::As(name.clone());
        }
    }
}

/// Strips the parentheses and COLLATE around a column, which are not part of its name.
fn shown_column(expr: &Expr) -> &Expr {
    match expr {
        Expr::Collate(inner, _) => shown_column(inner),
        Expr::Parenthesized(inner) => match inner.as_slice() {
            [inner] => shown_column(inner),
            _ => expr,
        },
        _ => expr,
    }
}

/// Returns the name of the column that an expression consists of, as it was written.
pub(crate) fn written(expr: &Expr) -> Option<&Name> {
    match shown_column(expr) {
        Expr::Id(name) | Expr::Qualified(_, name) | Expr::DoublyQualified(_, _, name) => Some(name),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use crate::dialect::tests::check;

    #[test]
    fn columns_of_subqueries_are_called_as_written() {
        check(
            &["CREATE TABLE t(Id INTEGER PRIMARY KEY, b)"],
            &[
                (
                    "SELECT * FROM (SELECT id, (B), rowid FROM t)",
                    "SELECT t.Id AS id, (t.b) AS B, t.Id AS rowid FROM t",
                ),
                (
                    "WITH c AS (SELECT ID FROM t), d(x) AS (SELECT ID FROM t) SELECT c.* FROM c",
                    "SELECT t.Id AS ID FROM t",
                ),
                ("SELECT b FROM (SELECT B FROM t)", "SELECT t.b FROM t"),
            ],
        );
    }
}
