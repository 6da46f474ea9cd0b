//! Aggregate splitting: moves the aggregation into a subquery in FROM, so that other subqueries run on the finished
//! groups.
//!
//! ```sql
//! SELECT max(at), (SELECT name FROM u WHERE u.id = t.by) FROM t GROUP BY dev
//! SELECT g.c0, (SELECT name FROM u WHERE u.id = g.c1) FROM (SELECT max(at) AS c0, … AS c1 FROM t GROUP BY dev) AS g
//! ```
//!
//! The engine accepts no outer aggregate in the WHERE of a subquery, and a [bare column](super::min_max_bare_columns)
//! has become such an aggregate. Every expression that depends on the rows of a group moves into the subquery in FROM;
//! the rest is unchanged.

use turso_parser::ast::{
    As, Expr, FromClause, Name, OneSelect, ResultColumn, Select, SelectBody, SelectTable,
    SortedColumn,
};

use crate::ast::scope::Scope;
use crate::ast::visit::{self, Descend, Result, Visitor};

const GROUPED: &str = "ferrolite_grouped";

/// Extracts the expressions that depend on groups from a query.
struct Lift<'b, F> {
    /// Returns the form of an expression in the aggregating subquery, if it belongs there.
    of_group: F,
    lifted: &'b mut Vec<Expr>,
}

impl<F: FnMut(&Expr, &Scope<'_>) -> Result<Option<Expr>>> Visitor for Lift<'_, F> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let Some(of_group) = (self.of_group)(expr, scope)? else {
            return Ok(Descend::Yes);
        };
        let known = self.lifted.iter().position(|known| *known == of_group);
        let position = known.unwrap_or_else(|| {
            self.lifted.push(of_group);
            self.lifted.len() - 1
        });
        *expr = Expr::Qualified(
            Name::exact(GROUPED.to_owned()),
            Name::exact(format!("c{position}")),
        );
        Ok(Descend::No)
    }
}

/// Splits an aggregate query in two. `scope` is the query's scope.
pub(crate) fn split(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    scope: &Scope<'_>,
    of_group: impl FnMut(&Expr, &Scope<'_>) -> Result<Option<Expr>>,
) -> Result {
    let OneSelect::Select {
        columns,
        from,
        where_clause,
        group_by,
        window_clause,
        ..
    } = one
    else {
        return Ok(());
    };
    let mut lifted = Vec::new();
    let mut lift = Lift {
        of_group,
        lifted: &mut lifted,
    };
    let mut having = group_by.as_mut().and_then(|group| group.having.take());
    let shown = columns.iter_mut().filter_map(|column| match column {
        ResultColumn::Expr(shown, _) => Some(&mut **shown),
        _ => None,
    });
    let order = order_by.iter_mut().map(|term| &mut *term.expr);
    let windows = window_clause.iter_mut().flat_map(|definition| {
        let parts = definition.window.partition_by.iter_mut();
        let order = definition.window.order_by.iter_mut();
        parts
            .map(|part| &mut **part)
            .chain(order.map(|term| &mut *term.expr))
    });
    for expr in shown
        .chain(order)
        .chain(windows)
        .chain(having.as_deref_mut())
    {
        visit::expr(expr, scope, &mut lift)?;
    }
    // Pins the name of each column that now refers to the subquery.
    for column in columns {
        if let ResultColumn::Expr(shown, Some(alias)) = column
            && matches!(&**shown, Expr::Qualified(table, _) if table.as_str() == GROUPED)
        {
            *alias = As::As(alias.name().clone());
        }
    }
    let inner = lifted.into_iter().enumerate().map(|(nth, expr)| {
        let name = Name::exact(format!("c{nth}"));
        ResultColumn::Expr(Box::new(expr), Some(As::As(name)))
    });
    let inner = OneSelect::Select {
        distinctness: None,
        columns: inner.collect(),
        from: from.take(),
        where_clause: where_clause.take(),
        group_by: group_by.take().filter(|group| !group.exprs.is_empty()),
        window_clause: Vec::new(),
    };
    let select = Select {
        with: None,
        body: SelectBody {
            select: inner,
            compounds: Vec::new(),
        },
        order_by: Vec::new(),
        limit: None,
    };
    *from = Some(FromClause {
        select: Box::new(SelectTable::Select {
            select,
            alias: Some(As::As(Name::exact(GROUPED.to_owned()))),
            lateral: false,
        }),
        joins: Vec::new(),
    });
    *where_clause = having;
    Ok(())
}
