//! `x IN table`: the table name is shorthand for a subquery.
//!
//! ```sql
//! SELECT a FROM t WHERE a IN u
//! SELECT a FROM t WHERE a IN (SELECT * FROM u)
//! ```

use turso_parser::ast::{Expr, FromClause, Literal, ResultColumn, Select, SelectTable};

use crate::ast::properties;
use crate::ast::scope::Scope;
use crate::ast::visit::{Descend, Result, Visitor};

pub(crate) struct ExpandInTable;

impl Visitor for ExpandInTable {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if !matches!(expr, Expr::InTable { .. }) {
            return Ok(Descend::Yes);
        }
        let found = std::mem::replace(expr, Expr::Literal(Literal::Null));
        if let Expr::InTable {
            lhs,
            not,
            rhs,
            args,
        } = found
        {
            let table = if args.is_empty() {
                SelectTable::Table(*rhs, None, None)
            } else {
                SelectTable::TableCall(*rhs, args, None)
            };
            *expr = Expr::InSelect {
                lhs,
                not,
                rhs: Box::new(all_of(table)),
            };
        }
        Ok(Descend::Yes)
    }
}

/// Builds `SELECT * FROM table`.
pub(crate) fn all_of(table: SelectTable) -> Select {
    let from = FromClause {
        select: Box::new(table),
        joins: Vec::new(),
    };
    properties::alone(properties::plain(vec![ResultColumn::Star], Some(from)))
}

#[cfg(test)]
mod tests {
    use crate::dialect::tests::check;

    #[test]
    fn in_table_becomes_a_subquery() {
        check(
            &["CREATE TABLE t(a)", "CREATE TABLE u(b)"],
            &[(
                "DELETE FROM t WHERE a NOT IN main.u",
                "DELETE FROM t WHERE a NOT IN (SELECT * FROM main.u)",
            )],
        );
    }
}
