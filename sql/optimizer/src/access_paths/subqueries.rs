//! Estimates for the subqueries and common table expressions that a query joins.

use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::scope::{Scope, initial_arms};
use ferrolite_sql_syntax::ast::{clauses, properties, work_limit};
use turso_parser::ast::{OneSelect, Select, SelectTable, With};

use super::cost::Estimate;
use super::paths::Paths;
use super::plan::Plan;
use super::query::{Clauses, Demand, Kind, Query};

/// The rows that a LIMIT leaves.
const LIMITED_ROWS: f64 = 100.0;

/// The common table expressions that have been seen so far: the name, the query and the estimate of each.
#[derive(Default)]
pub(crate) struct Ctes(Vec<(String, *const Select, Estimate)>);

impl Ctes {
    /// Adds the tables of a WITH, which `scope` has too.
    pub(crate) fn add(&mut self, with: Option<&With>, scope: &Scope<'_>) {
        for cte in with.iter().flat_map(|it| &it.ctes) {
            let whole = match initial_arms(cte) {
                Some(_) => Estimate::SOME,
                None => self.estimate(&cte.select, scope),
            };
            let name = cte.tbl_name.as_str().to_owned();
            self.0.push((name, &raw const cte.select, whole));
        }
    }

    /// Estimates the subqueries of a query, which is an arm of `select`. Returns `None` if it has a source of unknown size.
    pub(crate) fn estimate_sources(
        &self,
        query: &mut Query<'_>,
        select: Option<*const Select>,
        outer: &Scope<'_>,
    ) -> Option<()> {
        for table in &mut query.tables {
            match (table.kind, table.written) {
                (Kind::Table | Kind::Function, _) => {}
                (Kind::Subquery, Some(SelectTable::Select { select, .. })) => {
                    table.whole = self.estimate(select, outer);
                }
                (Kind::Subquery, Some(SelectTable::Table(name, ..))) => {
                    let mut ctes = self.0.iter();
                    let (_, own, whole) =
                        ctes.rfind(|it| it.0.eq_ignore_ascii_case(name.name.as_str()))?;
                    match select == Some(*own) {
                        true => table.kind = Kind::Recursive,
                        false => table.whole = *whole,
                    }
                }
                _ => return None,
            }
        }
        Some(())
    }

    /// Estimates one run of a query.
    fn estimate(&self, select: &Select, outer: &Scope<'_>) -> Estimate {
        let around = Scope::for_query(select, outer);
        let mut all = Estimate::default();
        for one in clauses::arms(select) {
            let part = self.estimate_arm(one, &around).unwrap_or(Estimate::UNKNOWN);
            all.cost += part.cost;
            all.rows += part.rows;
        }
        if select.limit.is_some() {
            all.rows = all.rows.min(LIMITED_ROWS);
        }
        all
    }

    fn estimate_arm(&self, one: &OneSelect, outer: &Scope<'_>) -> Option<Estimate> {
        work_limit::step().ok()?;
        let Some(clauses) = Clauses::of(one, &[], Demand::First) else {
            return Some(Estimate::read(1.0));
        };
        let scope = Scope::for_from(clauses.from, outer);
        let mut query = Query::of(clauses, &scope)?;
        if query
            .conjuncts
            .iter()
            .any(|it| *it.expr == properties::nothing())
        {
            return Some(Estimate::default());
        }
        // Without GROUP BY and windows, only an aggregate keeps a LIMIT from applying.
        let is_total = !query.is_limited && (query.key_count == 0 || query.stops_early);
        query.stops_early = false;
        self.estimate_sources(&mut query, None, outer)?;
        let mut whole = Plan::best(&Paths::of(&query))?.whole();
        if contents::is_grouped(one) {
            whole.rows = whole.rows.sqrt();
        } else if is_total {
            whole.rows = 1.0;
        }
        Some(whole)
    }
}
