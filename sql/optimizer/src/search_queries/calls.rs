//! Calls of auxiliary functions, and of `rtreecheck`.
//!
//! As in SQLite, a table overrides a function only where the first argument is its own column, so other calls reach an
//! application's function of the same name. With constant arguments the call becomes a result column of the table.
//! Otherwise it becomes a function that searches the row again.

use ferrolite_search::Role;
use ferrolite_sql_functions as functions;
use ferrolite_sql_runtime::engine::packed;
use ferrolite_sql_runtime::virtual_tables::functions::{CALL_AT, CHECK, CHECK_IN_SNAPSHOT};
use ferrolite_sql_runtime::virtual_tables::{self, reading, request};
use ferrolite_sql_syntax::ast::aggregates::contents::Contents;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::edits::build::{qualified, select_from};
use turso_parser::ast::{Expr, Name, QualifiedName, SelectTable, UnaryOperator};

use super::join::{self, Join};
use super::string;

/// Replaces the calls that belong to the tables of a join.
pub(super) fn rewrite(expr: &mut Expr, join: &mut Join<'_>) -> Result {
    visit::expr(expr, join.scope, &mut Calls(join))
}

struct Calls<'j, 'a>(&'j mut Join<'a>);

impl Visitor for Calls<'_, '_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Expr::FunctionCall {
            name,
            args,
            filter_over,
            ..
        } = expr
            && (&filter_over.filter_clause, &filter_over.over_clause) == (&None, &None)
            && let Some((first, rest)) = args.split_first()
            && let Some(column) = scope.column(first)
            && let Some(at) = self.0.position(column.source)
            && let Some(hosted) = column.source.table().and_then(|it| virtual_tables::of(it))
            && let Some((_, Role::Handle)) = join::target(&column, &hosted)
            && let Some(name) = hosted
                .table
                .functions()
                .iter()
                .find(|it| it.eq_ignore_ascii_case(name.as_str()))
            && !matches!(&**first, Expr::Id(name) if scope.is_ambiguous(name.as_str()))
        {
            let arguments: Vec<_> = rest.iter().map(|it| (**it).clone()).collect();
            let table = &column.source.name;
            *expr = match self.result_column(at, name, arguments.clone())? {
                // Unlike a column, a call has no affinity.
                Some(nth) => Expr::Unary(
                    UnaryOperator::Positive,
                    Box::new(qualified(table, &reading::result_column(nth))),
                ),
                None => {
                    let leading = [qualified(table, reading::POSITION), string(name)];
                    functions::expr(CALL_AT, leading.into_iter().chain(arguments).collect())
                }
            };
        }
        Ok(Descend::Yes)
    }
}

impl Calls<'_, '_> {
    /// Assigns a result column to a call, if its arguments are constant and a column is free.
    fn result_column(
        &mut self,
        table: usize,
        name: &str,
        arguments: Vec<Expr>,
    ) -> Result<Option<usize>> {
        let mut arguments = functions::expr(packed::FUNCTION, arguments);
        let has = ExprProperties::at([&mut arguments], self.0.scope.schema)?;
        let is_constant =
            has.is_constant() && !has.windows && !Contents::of(&mut arguments)?.column;
        let Some(table) = self
            .0
            .tables
            .get_mut(table)
            .filter(|it| is_constant && it.hosted.is_some())
        else {
            return Ok(None);
        };
        let call = [string(request::CALL), string(name), arguments];
        if !table.calls.contains(&call) && table.calls.len() < reading::RESULT_COLUMNS {
            table.calls.push(call.clone());
        }
        Ok(table.calls.iter().position(|it| *it == call))
    }
}

pub(super) fn is_check(expr: &Expr) -> bool {
    matches!(expr, Expr::FunctionCall { name, .. }
        if name.as_str().eq_ignore_ascii_case(CHECK) && functions::application::find(CHECK).is_none())
}

/// Passes `rtreecheck` a subquery, because a statement that reads no table has no snapshot.
pub(super) fn rewrite_check(expr: &mut Expr) -> Result {
    if is_check(expr)
        && let Expr::FunctionCall { name, args, .. } = expr
    {
        match args.len() {
            1 => args.insert(0, Box::new(string("main"))),
            2 => {}
            _ => return Err(functions::wrong_count(CHECK)),
        }
        let schema = QualifiedName::single(Name::exact("sqlite_schema".to_owned()));
        let table = SelectTable::Table(schema, None, None);
        let query = select_from(properties::nothing(), table);
        args.push(Box::new(Expr::Subquery(query.into())));
        *name = Name::exact(CHECK_IN_SNAPSHOT.to_owned());
    }
    Ok(())
}
