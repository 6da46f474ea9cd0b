//! Names of expression columns: a column without an alias is named after its text.
//!
//! ```sql
//! SELECT (SELECT max(b) FROM u) FROM t
//! SELECT (SELECT max(b) FROM u) AS "(SELECT max(b) FROM u)" FROM t
//! ```
//!
//! The engine does this itself, except where it turns a subquery into a join; the column is then called `max(b)`. In a
//! subquery it even drops unnamed aggregates that appear next to a window function.

use turso_parser::ast::{As, Expr, Name, OneSelect, ResultColumn, Select, Stmt};

use crate::ast::scope::Scope;
use crate::ast::visit::{self, Descend, Result, Visitor};

pub(crate) struct ExpressionColumnNames {
    /// The current depth of queries.
    depth: usize,
}

impl ExpressionColumnNames {
    pub(crate) fn new(stmt: &Stmt) -> Self {
        let is_write = matches!(
            stmt,
            Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. }
        );
        // All queries of a write are subqueries.
        Self {
            depth: usize::from(is_write),
        }
    }
}

pub(crate) fn may_apply(expr: &Expr) -> bool {
    matches!(expr, Expr::Subquery(_)) || has_window(expr)
}

fn has_window(expr: &Expr) -> bool {
    match expr {
        Expr::FunctionCall { filter_over, .. } | Expr::FunctionCallStar { filter_over, .. } => {
            filter_over.over_clause.is_some()
        }
        _ => false,
    }
}

/// Uses the text of an unaliased column as its alias, if `needs` selects the column.
fn name(columns: &mut [ResultColumn], needs: impl Fn(&Expr) -> bool) {
    for column in columns {
        if let ResultColumn::Expr(shown, alias) = column
            && !alias.as_ref().is_some_and(As::is_explicit)
            && !matches!(**shown, Expr::Id(_) | Expr::Qualified(..))
            && needs(shown)
        {
            let written = alias.as_ref().map(|alias| alias.name().clone());
            let name = written.unwrap_or_else(|| Name::exact(shown.to_string()));
            *alias = Some(As::As(name));
        }
    }
}

impl Visitor for ExpressionColumnNames {
    const NEEDS_NAMES: bool = false;

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        self.depth += 1;
        let OneSelect::Select { columns, .. } = &mut select.body.select else {
            return Ok(());
        };
        let mut windows = Windows(false);
        for column in &mut *columns {
            if let ResultColumn::Expr(shown, _) = column {
                visit::expr(shown, outer, &mut windows)?;
            }
        }
        for term in &mut select.order_by {
            visit::expr(&mut term.expr, outer, &mut windows)?;
        }
        let needs_all = self.depth > 1 && windows.0;
        name(columns, |shown| {
            needs_all || matches!(shown, Expr::Subquery(_))
        });
        Ok(())
    }

    fn select_done(&mut self, _: &mut Select, _: &Scope<'_>) -> Result {
        self.depth -= 1;
        Ok(())
    }
}

struct Windows(bool);

impl Visitor for Windows {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        self.0 |= has_window(expr);
        let is_query = matches!(expr, Expr::Exists(_) | Expr::Subquery(_));
        Ok(if is_query { Descend::No } else { Descend::Yes })
    }
}

#[cfg(test)]
mod tests {
    use crate::dialect::tests::check;

    #[test]
    fn columns_are_called_by_their_text() {
        check(
            &["CREATE TABLE t(a)"],
            &[
                (
                    "SELECT (SELECT a  FROM t), a + 1 FROM t",
                    "SELECT (SELECT a FROM t) AS \"(SELECT a  FROM t)\", a + 1 FROM t",
                ),
                (
                    "SELECT * FROM (SELECT count(*), max(a) AS m, count(*) OVER () FROM t) AS s",
                    "SELECT * FROM (SELECT count (*) AS \"count(*)\", max (a) AS m, count (*) OVER () AS \"count(*) OVER ()\" FROM t) AS s",
                ),
            ],
        );
    }
}
