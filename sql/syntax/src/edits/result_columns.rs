//! Spells out `*`, and the terms that refer to result columns.

use turso_parser::ast::{As, Expr, Name, ResultColumn};

use crate::ast::aggregates::contents;
use crate::ast::scope::{Scope, aliased_in};
use crate::edits::split;

/// Expands each `*`, and pins the names of the result columns so that later changes keep them.
pub fn show_each(columns: &mut Vec<ResultColumn>, scope: &Scope<'_>) {
    let shown = std::mem::take(columns).into_iter();
    *columns = shown
        .flat_map(|column| match column {
            ResultColumn::Expr(..) => vec![column],
            ResultColumn::Star => {
                let columns = scope.starred(None).into_iter();
                columns.map(|column| merged(column, scope)).collect()
            }
            ResultColumn::TableStar(table) => scope.starred(Some(&table)),
        })
        .collect();
    for column in columns {
        if let ResultColumn::Expr(shown, alias) = column
            && !alias.as_ref().is_some_and(As::is_explicit)
            && let Some(found) = scope.column_through_joins(shown)
        {
            *alias = Some(As::ImplicitColumnName(Name::exact(found.shown_name())));
        }
    }
}

/// Removes the qualifier from a column of `*` that USING has merged. After a RIGHT or FULL JOIN its value may come from
/// either table.
fn merged(column: ResultColumn, scope: &Scope<'_>) -> ResultColumn {
    let mut names = scope.sources.iter().flat_map(|source| &source.merged);
    if let ResultColumn::Expr(shown, _) = &column
        && let Expr::Qualified(_, name) = &**shown
        && names.any(|it| it.eq_ignore_ascii_case(name.as_str()))
        && scope.resolve(None, name.as_str()).is_some()
    {
        return ResultColumn::Expr(Box::new(Expr::Id(name.clone())), None);
    }
    column
}

/// Replaces a term of GROUP BY that is the position or alias of a result column with that column's expression.
pub fn spell_out(term: &mut Expr, columns: &[ResultColumn], scope: &Scope<'_>) {
    let position = contents::position(term);
    let term = contents::unwrapped(term);
    let column = match term {
        Expr::Id(name) | Expr::Name(name) => {
            let found = scope.find(None, name.as_str());
            let is_here = found.is_some_and(|found| found.depth == 0);
            aliased_in(columns, name.as_str()).filter(|_| !is_here)
        }
        _ => match position.and_then(|index| columns.get(index)) {
            Some(ResultColumn::Expr(shown, _)) => Some(&**shown),
            _ => None,
        },
    };
    if let Some(shown) = column {
        *term = split::copied(shown);
    }
}
