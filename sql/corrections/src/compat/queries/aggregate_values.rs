//! Aggregates and window functions in VALUES: each row is a query without FROM.
//!
//! ```sql
//! VALUES (count(*)), (2)
//! SELECT * FROM (SELECT count(*) AS column1 UNION ALL SELECT 2 AS column1)
//! ```
//!
//! The engine treats the rows as plain expressions. SQLite does so only for the single row of an INSERT.

use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::edits::nesting::nest;
use turso_parser::ast::{
    As, CompoundOperator, CompoundSelect, Expr, InsertBody, Name, OneSelect, ResultColumn, Select,
    Stmt,
};

/// Whether a VALUES of this query may contain an aggregate or a window function.
pub(crate) fn may_apply(query: &mut Select, scope: &Scope<'_>) -> Result<bool> {
    for arm in properties::members(query) {
        if aggregates(arm, scope)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn aggregates(arm: &mut OneSelect, scope: &Scope<'_>) -> Result<bool> {
    let OneSelect::Values(rows) = arm else {
        return Ok(false);
    };
    let values = rows.iter_mut().flatten().map(|value| &mut **value);
    let mut computed = values
        .filter(|value| !matches!(value, Expr::Literal(_) | Expr::Variable(_)))
        .peekable();
    if computed.peek().is_none() {
        return Ok(false);
    }
    let found = ExprProperties::at(computed, scope.schema)?;
    Ok(found.windows || found.direct_aggregates)
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    if let Stmt::Insert {
        body: InsertBody::Select(query, _),
        ..
    } = stmt
        && query.body.compounds.is_empty()
        && matches!(&query.body.select, OneSelect::Values(rows) if rows.len() == 1)
    {
        return Ok(());
    }
    visit::selects(stmt, scope, Mode::SYNTAX, |query, outer| {
        for arm in properties::members(query) {
            if aggregates(arm, outer)?
                && let OneSelect::Values(rows) = arm
            {
                let mut rows = std::mem::take(rows).into_iter().map(select_row);
                let Some(first) = rows.next() else {
                    continue;
                };
                let mut all = properties::alone(first);
                all.body.compounds.extend(rows.map(|select| CompoundSelect {
                    operator: CompoundOperator::UnionAll,
                    select,
                }));
                if !all.body.compounds.is_empty() {
                    nest(&mut all);
                }
                *arm = all.body.select;
            }
        }
        Ok(())
    })
}

fn select_row(values: impl IntoIterator<Item = Box<Expr>>) -> OneSelect {
    let columns = values.into_iter().zip(1_usize..).map(|(value, nth)| {
        let name = Name::exact(format!("column{nth}"));
        ResultColumn::Expr(value, Some(As::As(name)))
    });
    properties::plain(columns.collect(), None)
}
