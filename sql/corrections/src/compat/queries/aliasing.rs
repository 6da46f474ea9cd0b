//! Naming of result columns by alias, without changing what the names in the query's other clauses refer to.
//!
//! ```sql
//! SELECT a COLLATE NOCASE FROM t ORDER BY a
//! SELECT a COLLATE NOCASE AS a FROM t ORDER BY t.a
//! ```
//!
//! Every rule and the engine preserve an alias. But ORDER BY prefers it to a column, and the other clauses prefer it to
//! a column of an enclosing query.

use ferrolite_sql_syntax::ast::naming::{self, Naming};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::{Scope, aliased_in};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result, refuse};
use turso_parser::ast::{As, Expr, Name, OneSelect, ResultColumn, Select, UnaryOperator};

/// Names the result columns of a query for which `name_of` returns a name. It receives the position, the expression
/// and the text of each column without an alias. `outer` must have the common table expressions.
///
/// # Errors
/// Refuses a rowid if the query uses the wanted name for something else.
pub(crate) fn name_columns(
    query: &mut Select,
    outer: &Scope<'_>,
    mut name_of: impl FnMut(usize, &Expr, Option<&As>) -> Option<String>,
) -> Result {
    let OneSelect::Select { columns, .. } = &query.body.select else {
        return Ok(());
    };
    let wanted = columns.iter().enumerate().filter_map(|(position, column)| {
        let ResultColumn::Expr(expr, alias) = column else {
            return None;
        };
        let is_free = !alias.as_ref().is_some_and(As::is_explicit);
        let name = is_free.then(|| name_of(position, expr, alias.as_ref()))??;
        let is_aliased = aliased_in(columns, &name).is_some();
        Some((position, name, is_aliased))
    });
    let wanted: Vec<_> = wanted.collect();
    if wanted.is_empty() {
        return Ok(());
    }
    let mentions = mentions(query, outer)?;
    let scope = Scope::for_first_arm(query, outer);
    let OneSelect::Select { columns, .. } = &mut query.body.select else {
        return Ok(());
    };
    for (position, name, is_aliased) in wanted {
        let Some(ResultColumn::Expr(expr, alias)) = columns.get_mut(position) else {
            continue;
        };
        let is_same = is_name(unwrapped(expr), &name);
        let mut uses = mentions
            .iter()
            .filter(|it| it.0.eq_ignore_ascii_case(&name));
        if uses.any(|(_, is_own)| is_aliased || !is_own && !is_same) {
            // The engine uses an implicit name for any expression but a column.
            if scope.column(expr).is_some_and(|it| it.column.is_none()) {
                return refuse(format!(
                    "ambiguous column name: {name}; give the rowid an alias with AS"
                ));
            }
            *alias = Some(As::ImplicitColumnName(Name::exact(name)));
            continue;
        }
        if !is_same && query.body.compounds.is_empty() {
            for term in &mut query.order_by {
                keep_column(&mut term.expr, &name, &scope);
            }
        }
        *alias = Some(As::As(Name::exact(name)));
    }
    Ok(())
}

/// Returns the name that an expression has as a column of a subquery.
pub(crate) fn in_subquery(expr: &Expr, text: Option<&As>) -> String {
    naming::name(expr, text, Naming::Subquery, |_| None)
}

fn is_name(expr: &Expr, name: &str) -> bool {
    matches!(expr, Expr::Id(it) | Expr::Name(it) if it.as_str().eq_ignore_ascii_case(name))
}

/// Respells a term of ORDER BY that is the column `name`, so that it does not refer to an alias of that name.
fn keep_column(term: &mut Expr, name: &str, scope: &Scope<'_>) {
    match term {
        Expr::Collate(inner, _) => keep_column(inner, name, scope),
        Expr::Parenthesized(inner) => inner.iter_mut().for_each(|it| keep_column(it, name, scope)),
        _ if is_name(term, name) => {
            let is_plain = !scope.is_ambiguous(name) && scope.coalesced(name).is_none();
            let table = scope.find(None, name).map(|it| it.source.name.clone());
            let column = Name::exact(name.to_owned());
            *term = match table.filter(|table| is_plain && !table.is_empty()) {
                Some(table) => Expr::Qualified(Name::exact(table), column),
                None => Expr::Unary(UnaryOperator::Positive, Box::new(Expr::Id(column))),
            };
        }
        _ => {}
    }
}

/// Returns the unqualified names in the clauses of a query, and whether each is a column of that query or of one
/// inside it.
fn mentions(query: &mut Select, outer: &Scope<'_>) -> Result<Vec<(String, bool)>> {
    let mut mentions = Vec::new();
    let OneSelect::Select { columns, .. } = &mut query.body.select else {
        return Ok(mentions);
    };
    // Aliases are not in scope in the result itself, nor in the other arms.
    let results = std::mem::take(columns);
    let arms = std::mem::take(&mut query.body.compounds);
    let visited = visit::all_exprs(query, outer, Mode::NAMES, |expr, scope| {
        if let Expr::Id(name) | Expr::Name(name) = expr {
            let found = scope.find(None, name.as_str());
            let is_own = found.is_some_and(|it| !outer.has(it.source));
            // The name is an alias of a query further in.
            if !scope.is_alias(name.as_str()) || outer.is_alias(name.as_str()) {
                mentions.push((name.as_str().to_owned(), is_own));
            }
        }
    });
    query.body.compounds = arms;
    if let OneSelect::Select { columns, .. } = &mut query.body.select {
        *columns = results;
    }
    visited.map(|()| mentions)
}
