//! A common table expression that returns `value` of `json_each()` becomes a subquery if SQLite treats it as one, so
//! that its [subtype](super::elements) can be added.

use ferrolite_sql_syntax::ast::from_clause::{self, update_from};
use ferrolite_sql_syntax::ast::json::Subtype;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result, Visitor};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{
    As, CommonTableExpr, FromClause, Materialized, Select, SelectTable, Stmt, With,
};

use crate::compat::expand_views::name_columns;

pub(super) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) -> Result {
    if let Some(with) = properties::with_of(stmt).and_then(Option::take) {
        let uses = TableReferences::in_statement(stmt, outer.schema)?;
        let remaining = inline(with, uses, outer, &mut |rule, scope| {
            visit::statement(stmt, scope, rule)?;
            if let Some(from) = update_from(stmt) {
                rule.replace(from, scope);
            }
            Ok(())
        })?;
        if let Some(place) = properties::with_of(stmt) {
            *place = remaining;
        }
    }
    visit::selects(stmt, outer, Mode::NAMES, |query, outer| {
        if let Some(with) = query.with.take() {
            let uses = TableReferences::within(query, outer.schema)?;
            query.with = inline(with, uses, outer, &mut |rule, scope| {
                visit::select(query, scope, rule)
            })?;
        }
        Ok(())
    })
}

/// Returns the definitions that remain. `uses` are the references outside the WITH, which `in_body` visits.
fn inline(
    mut with: With,
    mut uses: TableReferences,
    outer: &Scope<'_>,
    in_body: &mut dyn FnMut(&mut Replace, &Scope<'_>) -> Result,
) -> Result<Option<With>> {
    let around = Scope::for_with(Some(&with), outer);
    for cte in &mut with.ctes {
        uses.add(&mut cte.select, outer.schema)?;
    }
    let empty = Scope::of(outer.schema);
    for at in (0..with.ctes.len()).rev() {
        let Some(mut cte) = with.ctes.get(at).cloned() else {
            continue;
        };
        let reads = TableReferences::within(&mut cte.select, outer.schema)?;
        let outputs = around.outputs(&cte.select);
        if cte.materialized == Materialized::Yes
            || uses.of(&cte.tbl_name) != 1
            || reads.of(&cte.tbl_name) > 0
            || !outputs.iter().any(|it| it.subtype == Subtype::Element)
            || ![0, outputs.len()].contains(&cte.columns.len())
        {
            continue;
        }
        let names = cte.columns.iter().map(|it| it.col_name.as_str().to_owned());
        let names: Vec<String> = names.collect();
        if !names.is_empty() {
            name_columns(&mut cte.select, &names, &around);
        }
        let mut rule = Replace {
            cte: Some(cte),
            reads,
        };
        in_body(&mut rule, &empty)?;
        for other in &mut with.ctes {
            visit::select(&mut other.select, &empty, &mut rule)?;
        }
        if rule.cte.is_none() {
            with.ctes.remove(at);
        }
    }
    Ok(Some(with).filter(|it| !it.ctes.is_empty()))
}

/// Replaces the reference to a definition, unless a WITH in between hides a table that the definition reads.
struct Replace {
    /// `None` once it has been moved.
    cte: Option<CommonTableExpr>,
    reads: TableReferences,
}

impl Replace {
    fn replace(&mut self, from: &mut FromClause, scope: &Scope<'_>) {
        if self.reads.names().any(|it| scope.is_defined(it)) {
            return;
        }
        from_clause::tables(from, &mut |table| {
            if let SelectTable::Table(name, alias, _) = table
                && name.namespace.is_none()
                && scope.cte(name).is_none()
                && let Some(cte) = self
                    .cte
                    .take_if(|it| (it.tbl_name.as_str()).eq_ignore_ascii_case(name.name.as_str()))
            {
                *table = build::derived(cte.select, alias.take().or(Some(As::As(cte.tbl_name))));
            }
        });
    }
}

impl Visitor for Replace {
    const NEEDS_NAMES: bool = false;
    const NEEDS_CTE_NAMES: bool = true;

    fn select_done(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let scope = Scope::for_cte_names(query, outer);
        from_clause::froms(query).for_each(|from| self.replace(from, &scope));
        Ok(())
    }
}
