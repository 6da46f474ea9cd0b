//! Nesting of a query in the FROM clause of a new one, which has the same result.

use std::collections::HashSet;

use turso_parser::ast::{As, Expr, Name, OneSelect, ResultColumn, Select, SelectTable};

use crate::ast::scope::{Output, ResolvedColumn, Scope};
use crate::ast::{patterns, properties};
use crate::compat::expand_in_table::all_of;
use crate::compat::subquery_column_names::written;

/// Replaces a query with `SELECT * FROM (query)`.
pub(crate) fn nest(query: &mut Select) {
    let inner = std::mem::replace(query, properties::alone(OneSelect::Values(Vec::new())));
    *query = all_of(SelectTable::Select {
        select: inner,
        alias: None,
        lateral: false,
    });
}

/// Like [`nest`], but lists the columns instead of `*` if they are known. `result` receives the position of each column
/// and a reference to it, and returns the expression to select.
pub(crate) fn nest_with(
    query: &mut Select,
    outer: &Scope<'_>,
    mut result: impl FnMut(usize, Expr) -> Expr,
) {
    name_expressions(query, outer);
    let outputs = outer.outputs(query);
    nest(query);
    let OneSelect::Select { columns, .. } = &mut query.body.select else {
        return;
    };
    if outputs.iter().any(|output| output.is_unknown) {
        return;
    }
    let names = unique_names(&outputs).into_iter().zip(&*outputs);
    let listed = names.enumerate().map(|(at, (name, output))| {
        let expr = result(at, Expr::Id(Name::exact(name)));
        let alias = As::As(Name::exact(output.name.clone()));
        ResultColumn::Expr(Box::new(expr), Some(alias))
    });
    *columns = listed.collect();
}

/// Returns the names by which an outer query refers to these columns.
pub(crate) fn unique_names(outputs: &[Output]) -> Vec<String> {
    let mut names: Vec<String> = outputs.iter().map(|output| output.name.clone()).collect();
    number_duplicates(&mut names);
    names
}

/// Numbers duplicate column names as SQLite does: `a`, `a:1`, `a:2`.
pub(crate) fn number_duplicates(names: &mut [String]) {
    let mut taken = HashSet::new();
    for name in names {
        let plain = name.clone();
        let mut nth = 0;
        while !taken.insert(name.to_ascii_lowercase()) {
            nth += 1;
            *name = format!("{plain}:{nth}");
        }
    }
}

/// Gives an alias to each result column that is not a column of the query's tables, so that its name does not depend on the engine.
fn name_expressions(query: &mut Select, outer: &Scope<'_>) {
    let mut scope = Scope::for_query(query, outer);
    let OneSelect::Select { columns, from, .. } = &mut query.body.select else {
        return;
    };
    if let Some(from) = from {
        scope.add_from(from);
    }
    let is_declared = |expr: &Expr| {
        let is_own = |found: ResolvedColumn<'_>| found.depth == 0 && found.column.is_some();
        patterns::is_column(expr) && scope.column(expr).is_none_or(is_own)
    };
    for column in columns {
        let ResultColumn::Expr(expr, alias) = column else {
            continue;
        };
        if alias.as_ref().is_some_and(As::is_explicit) || is_declared(expr) {
            continue;
        }
        let name = match written(expr).or(alias.as_ref().map(As::name)) {
            Some(name) => name.as_str().to_owned(),
            None => expr.to_string(),
        };
        *alias = Some(As::As(Name::exact(name)));
    }
}
