//! UPDATE and DELETE search an index for the rows in which a column is not NULL.
//!
//! ```sql
//! DELETE FROM book WHERE lost IS NOT NULL
//! DELETE FROM book WHERE lost IS NOT NULL AND lost >= -9e999
//! ```
//!
//! A query reads the index if that covers it, and [skips](super::seek_past_rejected_rows) the NULLs. For a change, the
//! engine scans the table. As in SQLite, the index must have all columns of the condition.

use ferrolite_sql_syntax::ast::chains;
use ferrolite_sql_syntax::ast::clauses::Change;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Expr, Operator, Stmt};

use super::single_table::SingleTable;
use super::{
    compare, conjuncts, keys_on, lower_bound, not_null_operand, own_column, set_conjuncts,
};

pub(crate) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) -> Result {
    let Some(change) = Change::in_any_order(stmt) else {
        return Ok(());
    };
    let scope = change.scope(outer);
    if let Some(range) = range(&SingleTable::changed(&scope, change.condition))? {
        let mut terms = chains::terms(std::mem::take(change.condition), Operator::And);
        terms.push(range);
        set_conjuncts(change.condition, terms);
    }
    Ok(())
}

fn range(table: &SingleTable<'_>) -> Result<Option<Expr>> {
    let constraints = table.constraints()?;
    if constraints.is_none_or(|all| all.iter().any(|it| table.leads_index(&it.column))) {
        return Ok(None);
    }
    let covers = table.covering()?;
    let terms = conjuncts(table.condition).into_iter();
    Ok(terms.filter_map(not_null_operand).find_map(|operand| {
        let column = own_column(operand, table.scope)?;
        let mut keys = keys_on(&column, table.scope.schema).into_iter();
        keys.find(|(index, at, _)| *at == 0 && index.where_clause.is_none() && covers(index))?;
        let lowest = lower_bound(&column.origin()?)?;
        Some(compare(operand, Operator::GreaterEquals, &lowest))
    }))
}
