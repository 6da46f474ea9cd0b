//! An index on an expression serves `IN (SELECT …)`.
//!
//! ```sql
//! SELECT id FROM person WHERE lower(email) IN (SELECT value FROM json_each(?))
//! SELECT id FROM person INDEXED BY person_lower WHERE lower(email) IN (SELECT value FROM json_each(?1))
//! ```
//!
//! The engine searches only indexes on columns for such values. The scan of the index
//! [skips](super::seek_past_rejected_rows) to each of them. The rule applies to a single table, and only if no other
//! search is possible and the comparison does not convert the expression's value.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_syntax::ast::equivalence::is_same;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Expr, Indexed, Name};

use super::conjuncts;
use super::single_table::SingleTable;

pub(crate) fn choose(table: &SingleTable<'_>) -> Result<Option<Indexed>> {
    let found = conjuncts(table.condition).into_iter().find_map(|term| {
        let Expr::InSelect {
            lhs,
            not: false,
            rhs,
        } = term
        else {
            return None;
        };
        let affinity = table.scope.outputs(rhs).first()?.value?.affinity;
        let is_unconverted = matches!(affinity, Affinity::Blob | Affinity::None);
        table.indexes().find(|index| {
            let key = index.columns.first().and_then(|it| it.expr.as_deref());
            is_unconverted
                && index.where_clause.is_none()
                && key.is_some_and(|key| is_same(key, lhs))
        })
    });
    let Some(index) = found else {
        return Ok(None);
    };
    let is_alone = table
        .constraints()?
        .is_some_and(|all| !all.iter().any(|it| table.leads_index(&it.column)));
    Ok(is_alone.then(|| Indexed::IndexedBy(Name::exact(index.name.clone()))))
}
