//! Columns named TRUE or FALSE: these words are constants only if no table in scope has such a column.
//!
//! ```sql
//! SELECT true FROM answers     -- answers(true, false)
//! SELECT "true" FROM answers
//! ```
//!
//! The engine's parser always takes them for constants. SQLite renames such columns of subqueries and views, so only
//! tables count.
//!
//! A new CHECK, generated column or index must quote such a column. Those of earlier releases are corrected when
//! they are loaded, and their entries rebuilt.

use ferrolite_sql_schema::definitions::check_boolean_word;
use ferrolite_sql_schema::table_syntax;
use ferrolite_sql_syntax::ast::definitions::{self, Role};
use ferrolite_sql_syntax::ast::patterns::boolean_word;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result};
use turso_parser::ast::{Expr, Name, Operator, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::all_exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        if let Some(word) = boolean_word(expr)
            && let Some(found) = scope.find(None, word)
            && found.source.table().is_some()
        {
            *expr = Expr::Id(Name::exact(found.name().to_owned()));
        }
    })
}

/// Rewrites a stored table or index.
pub(crate) fn rewrite_stored(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let Stmt::CreateTable { body, .. } = stmt else {
        return visit::exprs(stmt, scope, Mode::NAMES, resolve);
    };
    let columns = table_syntax::parts_mut(body).0.iter();
    let mut table = Scope::within(scope);
    table.add_derived("", columns.map(|it| it.col_name.as_str().to_owned()));
    let exprs = definitions::exprs(stmt).into_iter().flatten();
    let mut exprs = exprs.filter(|(role, _)| *role != Role::Default);
    exprs.try_for_each(|(_, expr)| visit::exprs(expr, &table, Mode::NAMES, resolve))
}

fn resolve(expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
    // An index is rewritten repeatedly, and `short_circuit` adds such tests.
    if let Expr::Binary(tested, Operator::Is | Operator::IsNot, truth) = expr
        && matches!(
            (&**tested, boolean_word(truth)),
            (Expr::Parenthesized(_), Some(_))
        )
    {
        return visit::exprs(&mut **tested, scope, Mode::NAMES, resolve).map(|()| Descend::No);
    }
    if let Some(found) = boolean_word(expr).and_then(|word| scope.find(None, word)) {
        *expr = Expr::Id(Name::exact(found.name().to_owned()));
    }
    Ok(Descend::Yes)
}

/// Applies [`check_boolean_word`] to a CREATE INDEX.
pub fn check_index(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::exprs(stmt, scope, Mode::NAMES, |expr, scope| {
        check_boolean_word(expr, |word| scope.find(None, word).is_some())?;
        Ok(Descend::Yes)
    })
}
