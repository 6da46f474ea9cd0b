//! Date and time functions in definitions: they are allowed, and fail for a row that makes them depend on the clock or the
//! time zone.
//!
//! ```sql
//! CREATE INDEX i ON t(date(a)) WHERE date(b) > '2020'
//! CREATE INDEX i ON t(datE(a)) WHERE concaT('date', b) > '2020'
//! ```
//!
//! The engine would index the value `'now'` by today's date, and not find the entry again tomorrow. Calls are therefore
//! [marked](ferrolite_sql_functions::dates). In the condition of a new partial index the engine rejects these functions
//! altogether, although it loads such an index. There they are called indirectly until the index exists. The stored text
//! remains as written.
//!
//! Two kinds of call are not marked. One has a literal `'now'`: new definitions with it are rejected, and those that
//! earlier releases accepted keep working. The other is in a part of an index that the engine matches with queries only
//! if the names have the same case, such as the argument of another function. The program checks those calls.

use ferrolite_sql_functions::dates::{self, INDIRECT, Place, hides_calls, is_date_call};
use ferrolite_sql_syntax::ast::definitions::{self, Role};
use ferrolite_sql_syntax::ast::scope::{EMPTY_SCHEMA, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use turso_parser::ast::{Expr, Literal, Name, Stmt};

/// Marks the calls in a table, an added column or an index.
pub(crate) fn mark(stmt: &mut Stmt) -> Result {
    make_direct(stmt)?;
    if let Stmt::CreateIndex {
        columns,
        where_clause,
        ..
    } = stmt
    {
        let keys = columns.iter_mut().map(|key| &mut key.expr);
        let mut exprs = keys.chain(where_clause);
        return exprs.try_for_each(|expr| mark_calls(expr, Place::Index));
    }
    let mut exprs = definitions::exprs(stmt).into_iter().flatten();
    exprs.try_for_each(|(role, expr)| match role {
        Role::Check => mark_calls(expr, Place::Check),
        Role::Generated => mark_calls(expr, Place::Generated),
        Role::Default => Ok(()),
    })
}

/// Returns the text of a definition with its calls marked, or `None` if it has none.
pub fn marked_text(sql: &str) -> Option<String> {
    let written = ferrolite_sql_syntax::parser::definition(sql)?;
    let mut stmt = written.clone();
    mark(&mut stmt).ok()?;
    (stmt != written).then(|| stmt.to_string())
}

/// Makes the calls in the condition of a new partial index indirect.
pub(crate) fn make_indirect(stmt: &mut Stmt) -> Result {
    in_condition(stmt, |expr, _| {
        if let Expr::FunctionCall { name, args, .. } = expr
            && is_date_call(name, args)
        {
            let called = std::mem::replace(name, Name::exact(INDIRECT.to_owned()));
            let called = Literal::String(called.as_literal());
            args.insert(0, Box::new(Expr::Literal(called)));
        }
    })
}

/// Undoes [`make_indirect`].
pub fn make_direct(stmt: &mut Stmt) -> Result {
    in_condition(stmt, |expr, _| {
        if let Expr::FunctionCall { name, args, .. } = expr
            && name.as_str() == INDIRECT
            && let Some(Expr::Literal(Literal::String(called))) = args.first().map(AsRef::as_ref)
            && dates::is_date_function(called.trim_matches('\''))
        {
            *name = Name::exact(called.trim_matches('\'').to_owned());
            args.remove(0);
        }
    })
}

/// Calls `act` for each expression in the condition of a partial index.
fn in_condition(stmt: &mut Stmt, act: fn(&mut Expr, &Scope<'_>)) -> Result {
    let condition = match stmt {
        Stmt::CreateIndex { where_clause, .. } => where_clause.as_deref_mut(),
        _ => None,
    };
    condition.map_or(Ok(()), |it| {
        visit::all_exprs(it, &Scope::of(&EMPTY_SCHEMA), Mode::SYNTAX, act)
    })
}

fn mark_calls(expr: &mut Expr, place: Place) -> Result {
    let scope = Scope::of(&EMPTY_SCHEMA);
    visit::exprs(expr, &scope, Mode::SYNTAX, |expr, _| {
        if let Expr::FunctionCall { name, args, .. } = expr
            && is_date_call(name, args)
        {
            *name = Name::exact(place.marked(name.as_str()));
        }
        Ok(Descend::unless(place == Place::Index && hides_calls(expr)))
    })
}
