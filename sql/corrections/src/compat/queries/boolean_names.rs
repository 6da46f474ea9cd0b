//! A column of a subquery, a view or CREATE TABLE AS is never named TRUE or FALSE. It is named after its position.
//!
//! ```sql
//! SELECT * FROM (SELECT a, true FROM t)
//! SELECT * FROM (SELECT a, true AS column2 FROM t)
//! ```
//!
//! Otherwise the column would hide the constant from the queries that read it.

use ferrolite_sql_syntax::ast::naming::{self, written};
use ferrolite_sql_syntax::ast::patterns::{boolean_word, is_boolean_word};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Node, Result};
use ferrolite_sql_syntax::ast::{clauses, from_clause, properties};
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_syntax::edits::nesting::nest_with;
use turso_parser::ast::{
    As, CreateTableBody, Expr, Name, OneSelect, ResultColumn, Select, SelectTable, Stmt, With,
};

/// Whether a query may return such a column.
pub(crate) fn may_apply(query: &mut Select, outer: &Scope<'_>) -> bool {
    let OneSelect::Select { columns, from, .. } = &mut query.body.select else {
        return false;
    };
    let mut has_star = false;
    let mut is_found = columns.iter().any(|column| match column {
        ResultColumn::Expr(_, Some(alias)) if alias.is_explicit() => {
            is_boolean_word(alias.name().as_str())
        }
        ResultColumn::Expr(expr, _) => {
            boolean_word(expr).is_some()
                || written(expr).is_some_and(|name| is_boolean_word(name.as_str()))
        }
        ResultColumn::Star | ResultColumn::TableStar(_) => {
            has_star = true;
            false
        }
    });
    if let Some(from) = from.as_mut().filter(|_| has_star) {
        from_clause::tables(from, &mut |table| {
            if let SelectTable::Table(name, ..) = table
                && let Some(table) = outer.table(name)
            {
                let mut names = table.columns().iter().filter_map(|it| it.name.as_deref());
                is_found |= names.any(is_boolean_word);
            }
        });
    }
    is_found
}

/// Whether the column list of a common table expression has such a name.
pub(crate) fn is_listed(with: Option<&With>) -> bool {
    let tables = with.into_iter().flat_map(|with| &with.ctes);
    let mut columns = tables.flat_map(|table| &table.columns);
    columns.any(|column| is_boolean_word(column.col_name.as_str()))
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    rename_inside(stmt, scope)?;
    if let Some(Some(with)) = properties::with_of(stmt) {
        rename_ctes(with, scope);
    }
    match stmt {
        Stmt::CreateTable {
            body: CreateTableBody::AsSelect(query),
            ..
        } => rename(query, scope),
        Stmt::Update(update) => {
            if let Some(from) = &mut update.from {
                from_clause::tables(from, &mut |table| rename_table(table, scope));
            }
        }
        _ => {}
    }
    Ok(())
}

/// Renames the columns of the queries inside a statement or a query.
pub(crate) fn rename_inside(node: &mut impl Node, outer: &Scope<'_>) -> Result {
    visit::selects_done(node, outer, Mode::CTES, |query, outer| {
        let mut scope = Scope::within(outer);
        if let Some(with) = &mut query.with {
            rename_ctes(with, outer);
            scope.define(with);
        }
        if !is_renaming(query) {
            from_clause::each_table(query, |table| rename_table(table, &scope));
        }
        Ok(())
    })
}

/// Whether a rule has nested a query in this one, which reads such a column by its name. No client can write that
/// name without quotes.
fn is_renaming(query: &Select) -> bool {
    let arm = &query.body.select;
    let (columns, Some(from)) = (clauses::columns(arm), clauses::from(arm)) else {
        return false;
    };
    let reads_word = |column: &ResultColumn| {
        matches!(column, ResultColumn::Expr(expr, _)
            if matches!(&**expr, Expr::Id(name) if is_boolean_word(name.as_str()) && !name.quoted()))
    };
    query.body.compounds.is_empty()
        && from.joins.is_empty()
        && matches!(*from.select, SelectTable::Select { .. })
        && columns.iter().any(reads_word)
}

fn rename_table(table: &mut SelectTable, scope: &Scope<'_>) {
    if let SelectTable::Select { select, .. } = table {
        rename(select, scope);
    }
}

fn positional(at: usize) -> String {
    format!("column{}", at + 1)
}

/// Returns the new names of a query's columns, if they are known and one of them changes.
fn new_names(query: &Select, scope: &Scope<'_>) -> Option<Vec<String>> {
    let outputs = scope.outputs(query);
    if outputs.iter().any(|it| it.is_unknown) || !outputs.iter().any(|it| is_boolean_word(&it.name))
    {
        return None;
    }
    let mut names: Vec<String> = outputs.iter().map(|it| it.name.clone()).collect();
    naming::as_table(&mut names);
    Some(names)
}

/// Uses column lists, because a recursive query cannot be nested.
fn rename_ctes(with: &mut With, outer: &Scope<'_>) {
    let scope = Scope::for_with(Some(with), outer);
    for table in &mut with.ctes {
        if table.columns.is_empty() {
            let names = new_names(&table.select, &scope).into_iter().flatten();
            table.columns = names.map(Name::exact).map(build::listed).collect();
        }
        for (at, column) in table.columns.iter_mut().enumerate() {
            if is_boolean_word(column.col_name.as_str()) {
                column.col_name = Name::exact(positional(at));
            }
        }
    }
}

/// Renames the columns of a query. It is nested if it has a `*`, or an alias that its own clauses may use.
pub(crate) fn rename(query: &mut Select, scope: &Scope<'_>) {
    let Some(names) = new_names(query, scope) else {
        return;
    };
    let needs_nesting = |column: &ResultColumn| match column {
        ResultColumn::Expr(_, Some(alias)) => {
            alias.is_explicit() && is_boolean_word(alias.name().as_str())
        }
        ResultColumn::Expr(_, None) => false,
        ResultColumn::Star | ResultColumn::TableStar(_) => true,
    };
    let outputs = scope.outputs(query);
    if matches!(&query.body.select, OneSelect::Select { columns, .. } if columns.iter().any(needs_nesting))
    {
        nest_with(query, scope, |_, column| column);
    }
    let OneSelect::Select { columns, .. } = &mut query.body.select else {
        return;
    };
    for ((column, output), name) in columns.iter_mut().zip(&*outputs).zip(names) {
        if let ResultColumn::Expr(_, alias) = column
            && output.name != name
        {
            *alias = Some(As::As(Name::exact(name)));
        }
    }
}
