//! Nesting of a query in the FROM clause of a new one, which has the same result.

use turso_parser::ast::{As, Expr, Name, OneSelect, ResultColumn, Select};

use crate::ast::naming::{number_duplicates, written};
use crate::ast::patterns;
use crate::ast::properties::{self, all_of};
use crate::ast::scope::{Output, ResolvedColumn, Scope};
use crate::edits::build;

/// Replaces a query with `SELECT * FROM (query)`.
pub fn nest(query: &mut Select) {
    let inner = std::mem::replace(query, properties::alone(OneSelect::Values(Vec::new())));
    *query = all_of(build::derived(inner, None));
}

/// Like [`nest`], but lists the columns instead of `*` if they are known. `result` receives the position of each column
/// and a reference to it, and returns the expression to select.
pub fn nest_with(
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
pub fn unique_names(outputs: &[Output]) -> Vec<String> {
    let mut names: Vec<String> = outputs.iter().map(|output| output.name.clone()).collect();
    number_duplicates(&mut names);
    names
}

/// Gives an alias to each result column that is not a column of the query's tables, so that its name does not depend on the engine.
fn name_expressions(query: &mut Select, outer: &Scope<'_>) {
    let scope = Scope::for_first_arm(query, outer);
    let OneSelect::Select { columns, from, .. } = &mut query.body.select else {
        return;
    };
    // A parenthesized join numbers the columns that share a name.
    let is_nested = from.as_ref().is_some_and(properties::has_nested_join);
    let is_declared = |expr: &Expr| {
        let is_own = |found: ResolvedColumn<'_>| found.depth == 0 && found.column.is_some();
        !is_nested && patterns::is_column(expr) && scope.column(expr).is_none_or(is_own)
    };
    for column in columns {
        let ResultColumn::Expr(expr, alias) = column else {
            continue;
        };
        // A name that is not the text has been chosen by `subquery_column_names`, which adds the alias where it can.
        let is_named =
            |text: &As| written(expr).is_some_and(|it| it.as_str() == text.name().as_str());
        let is_collated =
            matches!(**expr, Expr::Collate(..)) && alias.as_ref().is_some_and(is_named);
        if alias.as_ref().is_some_and(As::is_explicit) || is_declared(expr) || is_collated {
            continue;
        }
        let name = match written(expr).or(alias.as_ref().map(As::name)) {
            Some(name) => name.as_str().to_owned(),
            None => expr.to_string(),
        };
        *alias = Some(As::As(Name::exact(name)));
    }
}
