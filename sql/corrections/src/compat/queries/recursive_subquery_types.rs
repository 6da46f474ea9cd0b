//! A column of a recursive reference has no affinity or collation in the result of a subquery in FROM.
//!
//! ```sql
//! WITH d(x) AS (SELECT id FROM t UNION SELECT x + 1 FROM d WHERE (SELECT x = '1' FROM (SELECT d.x))) …
//! … (SELECT x = '1' FROM (SELECT coalesce(NULL COLLATE BINARY, x) AS x FROM (SELECT d.x))) …
//! ```
//!
//! SQLite derives the types of such a subquery before those of the recursive table. They have no effect if it
//! [flattens](ferrolite_sql_syntax::ast::flattening) the subquery. The `coalesce()` is one that [compares like a column](like_column).

use ferrolite_sql_syntax::ast::flattening::{self, Arm, Flattening, Treatment};
use ferrolite_sql_syntax::ast::row_values::core;
use ferrolite_sql_syntax::ast::scope::collation::like_column;
use ferrolite_sql_syntax::ast::scope::{self, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use ferrolite_sql_syntax::edits::nesting::nest_with;
use turso_parser::ast::{
    Expr, Materialized, Name, OneSelect, Select, SelectTable, Stmt, UnaryOperator, With,
};

pub(crate) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) -> Result {
    each_recursive_with(stmt, outer, in_with)
}

/// Calls `edit` for each WITH of a statement that has a recursive table, the outer ones first.
pub(crate) fn each_recursive_with(
    stmt: &mut Stmt,
    outer: &Scope<'_>,
    edit: fn(&mut With, &Scope<'_>) -> Result,
) -> Result {
    let is_recursive = |with: &With| with.ctes.iter().any(|it| scope::initial_arms(it).is_some());
    let edit = |with: &mut Option<With>, outer: &Scope<'_>| match with {
        Some(with) if is_recursive(with) => edit(with, outer),
        _ => Ok(()),
    };
    properties::with_of(stmt).map_or(Ok(()), |with| edit(with, outer))?;
    visit::selects(stmt, outer, Mode::NAMES, |query, outer| {
        edit(&mut query.with, outer)
    })
}

fn in_with(with: &mut With, outer: &Scope<'_>) -> Result {
    let around = Scope::for_with(Some(with), outer);
    for table in &mut with.ctes {
        if scope::initial_arms(table).is_some() {
            let untyped = Scope::without_types(&table.tbl_name, &around);
            let mut subqueries = Subqueries {
                table: &table.tbl_name,
                untyped: &untyped,
                flattening: Flattening::default(),
                decisions: Vec::new(),
            };
            visit::select(&mut table.select, &untyped, &mut subqueries)?;
        }
    }
    Ok(())
}

/// Visits the query of a recursive table.
struct Subqueries<'a> {
    table: &'a Name,
    /// The scope that defines the table without types.
    untyped: &'a Scope<'a>,
    flattening: Flattening,
    /// Those of each enclosing query.
    decisions: Vec<Vec<Arm>>,
}

impl Visitor for Subqueries<'_> {
    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        self.flattening.expr(expr);
        Ok(Descend::Yes)
    }

    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let around = Scope::for_query(query, outer);
        self.decisions.push(self.flattening.select(query, &around)?);
        Ok(())
    }

    fn select_done(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let around = Scope::for_query(query, outer);
        for cte in query.with.iter_mut().flat_map(|it| &mut it.ctes) {
            if scope::initial_arms(cte).is_none()
                && (cte.materialized == Materialized::Yes
                    || !flattening::is_possible(&mut cte.select, &around)?)
            {
                self.pin_types(&mut cte.select, &around)?;
            }
        }
        let decisions = self.decisions.pop().unwrap_or_default();
        for (arm, decided) in properties::members(query).zip(decisions) {
            let Some((_, from, _)) = from_clause::of_arm(arm) else {
                continue;
            };
            for ((table, _), treatment) in properties::tables(from).zip(decided) {
                if let (SelectTable::Select { select, .. }, Treatment::Kept) = (table, treatment) {
                    self.pin_types(select, &around)?;
                }
            }
        }
        Ok(())
    }
}

impl Subqueries<'_> {
    /// Gives the columns of a subquery the types that they have in `around`.
    fn pin_types(&self, query: &mut Select, around: &Scope<'_>) -> Result {
        if self.returns_column(query, around)? {
            let outputs = around.outputs(query);
            nest_with(query, around, |at, column| {
                match outputs.get(at).and_then(|it| it.value.zip(it.collation)) {
                    Some((value, collation)) => like_column(column, value.affinity, collation),
                    None => column,
                }
            });
        }
        Ok(())
    }

    /// Whether a result column has the affinity or collation of a column of the recursive reference.
    fn returns_column(&self, query: &mut Select, enclosing: &Scope<'_>) -> Result<bool> {
        let mut found = false;
        visit::selects(query, enclosing, Mode::NAMES, |query, outer| {
            let around = Scope::for_query(query, outer);
            for arm in properties::members(query) {
                let mut scope = Scope::within(&around);
                let values: Vec<&mut Expr> = match arm {
                    OneSelect::Select { columns, from, .. } => {
                        from.iter().for_each(|from| scope.add_from(from));
                        properties::shown(columns).collect()
                    }
                    OneSelect::Values(rows) => {
                        rows.iter_mut().flatten().map(|it| &mut **it).collect()
                    }
                };
                let mut columns = values.iter().filter_map(|it| scope.column(operand(it)));
                found |= columns.any(|it| {
                    enclosing.has(it.source) && self.untyped.is_cte(self.table, it.source)
                });
            }
            Ok(())
        })?;
        Ok(found)
    }
}

/// Strips the operators that pass on an affinity or a collation.
fn operand(expr: &Expr) -> &Expr {
    match core(expr) {
        Expr::Cast { expr: inner, .. } | Expr::Unary(UnaryOperator::Positive, inner) => {
            operand(inner)
        }
        expr => expr,
    }
}
