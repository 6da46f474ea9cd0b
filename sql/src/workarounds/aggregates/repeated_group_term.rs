//! A query whose GROUP BY has a term twice is sorted separately from its grouping.
//!
//! ```sql
//! SELECT a, b FROM t GROUP BY a, a, b ORDER BY a, b DESC
//! SELECT a, b FROM t GROUP BY a, a, b ORDER BY a, b DESC, count(*)
//! ```
//!
//! If GROUP BY contains every term of ORDER BY, the engine sorts only once, and assigns the directions by position. The
//! added term prevents that. It only breaks ties, so it is harmless where the terms merely look alike.

use turso_parser::ast::{Expr, FunctionTail, Name, OneSelect, ResultColumn, Select, SortedColumn};

use crate::ast::aggregates::contents;
use crate::ast::properties::without_collation;
use crate::ast::scope::{Scope, aliased_in};
use crate::ast::visit::{Result, Visitor};
use crate::workarounds::expression_indexes::is_same;

pub(crate) struct RepeatedGroupTerm;

impl Visitor for RepeatedGroupTerm {
    const NEEDS_NAMES: bool = false;

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        if select.order_by.len() > 1
            && select.body.compounds.is_empty()
            && may_repeat(&select.body.select)
        {
            let count = Expr::FunctionCallStar {
                name: Name::exact("count".to_owned()),
                filter_over: FunctionTail {
                    filter_clause: None,
                    over_clause: None,
                },
            };
            select.order_by.push(SortedColumn {
                expr: Box::new(count),
                order: None,
                nulls: None,
            });
        }
        Ok(())
    }
}

/// Whether two terms of a query's GROUP BY may be the same expression.
pub(crate) fn may_repeat(query: &OneSelect) -> bool {
    let OneSelect::Select {
        columns,
        group_by: Some(group_by),
        ..
    } = query
    else {
        return false;
    };
    let mut earlier: Vec<&Expr> = Vec::new();
    group_by.exprs.iter().any(|term| {
        let Some(meanings) = meanings(term, columns) else {
            return group_by.exprs.len() > 2;
        };
        let is_known = |it: &&Expr| earlier.iter().any(|other| is_same(other, it));
        let is_repeated = meanings.iter().any(is_known);
        earlier.extend(meanings);
        is_repeated
    })
}

/// Returns the expressions that a term may stand for, or `None` for a position that depends on `*`.
fn meanings<'e>(term: &'e Expr, columns: &'e [ResultColumn]) -> Option<[&'e Expr; 2]> {
    let term = without_collation(term);
    let shown = match (contents::position(term), term) {
        (Some(at), _) => match columns.get(..=at).filter(|it| !contents::has_star(it))? {
            [.., ResultColumn::Expr(expr, _)] => return Some([without_collation(expr); 2]),
            _ => return None,
        },
        (None, Expr::Id(name)) => aliased_in(columns, name.as_str()),
        (None, _) => None,
    };
    Some([term, shown.map_or(term, without_collation)])
}
