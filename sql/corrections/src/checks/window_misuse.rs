//! Invalid frames, and misplaced window functions.
//!
//! ```sql
//! SELECT rank() OVER (ROWS BETWEEN 1 FOLLOWING AND 1 PRECEDING) FROM t      -- unsupported frame specification
//! SELECT rank() OVER () AS r FROM t ORDER BY (SELECT r)                     -- misuse of aliased window function r
//! ```
//!
//! The engine checks a frame only for a function that uses it. It would notice a window function in a subquery or in
//! another window function, but the rewrites that move subqueries can hide these from it.

use ferrolite_sql_syntax::ast::aggregates::contents::{self, Contents, Shape};
use ferrolite_sql_syntax::ast::aggregates::ownership::{Query, Role};
use ferrolite_sql_syntax::ast::scope::{Scope, aliased_in};
use ferrolite_sql_syntax::ast::visit::{Descend, Result, Visitor, refuse};
use turso_parser::ast::{
    Expr, FrameBound, FrameMode, OneSelect, Over, Select, SortedColumn, Window,
};

pub(crate) struct WindowMisuse {
    pub(crate) has_subqueries: bool,
}

impl Visitor for WindowMisuse {
    const NEEDS_NAMES: bool = false;
    const NEEDS_DEFINED: bool = true;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Some((_, _, tail)) = contents::call(expr)
            && let Some(Over::Window(window)) = tail.over_clause.as_deref()
        {
            check_bounds(window)?;
            check_range(window)?;
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let scope = self.has_subqueries.then(|| Scope::for_query(select, outer));
        for (one, order_by) in contents::arms(select) {
            if let OneSelect::Select { window_clause, .. } = one {
                let mut definitions = window_clause.iter();
                definitions.try_for_each(|it| check_bounds(&it.window))?;
            }
            if let Some(scope) = &scope {
                check_positions(one, order_by, scope)?;
            }
        }
        Ok(())
    }
}

/// Rejects a frame whose end is of an earlier kind than its start.
fn check_bounds(window: &Window) -> Result {
    use FrameBound::{CurrentRow, Following, Preceding};
    let frame = window.frame_clause.as_ref();
    match frame.map(|frame| (&frame.start, &frame.end)) {
        Some(
            (CurrentRow | Following(_), Some(Preceding(_)))
            | (Following(_), Some(CurrentRow) | None),
        ) => refuse("unsupported frame specification"),
        _ => Ok(()),
    }
}

fn check_range(window: &Window) -> Result {
    let Some(frame) = &window.frame_clause else {
        return Ok(());
    };
    let mut bounds = std::iter::once(&frame.start).chain(&frame.end);
    if frame.mode == FrameMode::Range
        && window.base.is_none()
        && window.order_by.len() != 1
        && bounds.any(|it| matches!(it, FrameBound::Preceding(_) | FrameBound::Following(_)))
    {
        return refuse("RANGE with offset PRECEDING/FOLLOWING requires one ORDER BY expression");
    }
    Ok(())
}

/// Rejects a window function in the operands of another, and its alias in a subquery.
fn check_positions(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    outer: &Scope<'_>,
) -> Result {
    let all = Shape::of(one, order_by)?.all;
    let query = (all.window && all.subquery).then(|| Query::of(one, outer));
    let (Some(query), OneSelect::Select { columns, .. }) = (query.flatten(), &*one) else {
        return Ok(());
    };
    let columns = columns.clone();
    contents::each(one, order_by, &mut |expr, clause| {
        query.walk(expr, clause, |expr, role, at| {
            if let (Role::Alias, Expr::Id(name) | Expr::Name(name)) = (role, &*expr)
                && at.is_in_subquery
                && let Some(shown) = aliased_in(&columns, name.as_str())
                && Contents::of(&mut shown.clone())?.window
            {
                return refuse(format!(
                    "misuse of aliased window function {}",
                    name.as_str()
                ));
            }
            if !at.is_in_subquery && contents::is_window(expr) {
                let mut is_root = true;
                query.walk_at(expr, at, |operand, _, at| {
                    let is_nested = !std::mem::take(&mut is_root) && !at.is_in_subquery;
                    match contents::call(operand) {
                        Some((name, ..)) if is_nested && contents::is_window(operand) => {
                            refuse(format!("misuse of window function {name}()"))
                        }
                        _ => Ok(Descend::Yes),
                    }
                })?;
            }
            Ok(Descend::Yes)
        })
    })
}
