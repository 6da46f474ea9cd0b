//! Name precedence in HAVING and within an expression of ORDER BY: a column comes before a result alias.
//!
//! ```sql
//! SELECT upper(a) AS a FROM t ORDER BY length(a)
//! SELECT upper(a) AS a FROM t ORDER BY length(t.a)
//! ```
//!
//! A whole term of ORDER BY, with or without COLLATE, refers to the alias. There the engine agrees with SQLite.

use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::scope::{self, Scope, Source};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor, refuse};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use turso_parser::ast::{
    As, Expr, Name, OneSelect, ResultColumn, Select, SelectTable, SortedColumn,
};

#[derive(Default)]
pub(crate) struct OrderByNames {
    /// The number of subqueries that have been given an alias.
    named: usize,
}

/// Whether a part of a query has a result alias, and has HAVING or sorts by an expression.
pub(crate) fn may_apply(select: &Select) -> bool {
    let others = &select.body.compounds;
    let order_by: &[_] = if others.is_empty() {
        &select.order_by
    } else {
        &[]
    };
    may_apply_to(&select.body.select, order_by)
        || others.iter().any(|part| may_apply_to(&part.select, &[]))
}

fn may_apply_to(one: &OneSelect, order_by: &[SortedColumn]) -> bool {
    let is_name =
        |expr: &Expr| matches!(expr, Expr::Id(_) | Expr::Qualified(..) | Expr::Literal(_));
    let OneSelect::Select {
        from: Some(_),
        group_by,
        ..
    } = one
    else {
        return false;
    };
    let has_having = group_by.as_ref().is_some_and(|it| it.having.is_some());
    let mut terms = order_by.iter();
    (has_having || terms.any(|term| !is_name(properties::without_collation(&term.expr))))
        && scope::has_aliases(one)
}

impl Visitor for OrderByNames {
    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        if !may_apply(select) {
            return Ok(());
        }
        let around = Scope::for_query(select, outer);
        contents::arms(select).try_for_each(|(one, order_by)| self.one(one, order_by, &around))
    }
}

impl OrderByNames {
    fn one(
        &mut self,
        one: &mut OneSelect,
        order_by: &mut [SortedColumn],
        around: &Scope<'_>,
    ) -> Result {
        if !may_apply_to(one, order_by) {
            return Ok(());
        }
        let OneSelect::Select {
            columns,
            from: Some(from),
            group_by,
            ..
        } = one
        else {
            return Ok(());
        };
        // A column can only be qualified if its subquery has a name.
        from_clause::tables(from, &mut |table| {
            if let SelectTable::Select {
                alias: alias @ None,
                ..
            } = table
            {
                self.named += 1;
                let name = format!("ferrolite_sorted_{}", self.named);
                *alias = Some(As::As(Name::exact(name)));
            }
        });
        let scope = Scope::for_from(Some(from), around);
        let having = group_by.iter_mut().filter_map(|it| it.having.as_mut());
        let terms = order_by.iter_mut().map(|term| &mut term.expr);
        let terms = terms.filter(|it| !matches!(properties::without_collation(it), Expr::Id(_)));
        let mut all = having.chain(terms);
        all.try_for_each(|expr| qualify(expr, columns, &scope))
    }
}

fn qualify(expr: &mut Expr, columns: &[ResultColumn], query: &Scope<'_>) -> Result {
    visit::exprs(expr, query, Mode::NAMES, |expr, scope| {
        if let Expr::Id(name) = expr
            && scope::aliased_in(columns, name.as_str()).is_some()
            && let Some(found) = scope.find(None, name.as_str())
            && found.depth == scope.depth_below(query)
            && !found.source.name.is_empty()
        {
            if found.column.is_some() && scope.is_ambiguous(name.as_str()) {
                return refuse(format!("ambiguous column name: {}", name.as_str()));
            }
            let of =
                |source: &Source| Expr::Qualified(Name::exact(source.name.clone()), name.clone());
            *expr = match query.coalesced(name.as_str()) {
                Some(sources) => {
                    Expr::MergedColumn(sources.into_iter().map(of).map(Box::new).collect())
                }
                None => of(found.source),
            };
        }
        Ok(Descend::Yes)
    })
}
