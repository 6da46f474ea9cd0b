//! UPDATE and DELETE search an index for the rows in which a column is not NULL.
//!
//! ```sql
//! DELETE FROM book WHERE lost IS NOT NULL
//! DELETE FROM book WHERE lost IS NOT NULL AND lost >= -9e999
//! ```
//!
//! A query reads the index if that covers it, and [skips](super::seek_past_rejected_rows) the NULLs. For a change, the
//! engine scans the table. As in SQLite, the index must have all columns of the condition.

use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Expr, Operator, Stmt, Update};

use super::single_table::SingleTable;
use super::{compare, conjuncts, keys_on, lower_bound, not_null_operand, own_column};

pub(crate) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) -> Result {
    // With an OR clause, the order of the rows decides which of them are changed.
    let (Stmt::Update(Update {
        tbl_name,
        indexed: None,
        from: None,
        or_conflict: None,
        where_clause,
        ..
    })
    | Stmt::Delete {
        tbl_name,
        indexed: None,
        where_clause,
        ..
    }) = stmt
    else {
        return Ok(());
    };
    let mut scope = Scope::within(outer);
    scope.add_target(tbl_name);
    if let Some(condition) = where_clause.as_deref()
        && let Some(range) = range(&SingleTable::changed(&scope, condition))?
    {
        *where_clause = properties::both(where_clause.take(), Some(Box::new(range)));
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
