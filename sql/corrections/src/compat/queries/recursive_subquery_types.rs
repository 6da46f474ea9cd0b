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
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::row_values::core;
use ferrolite_sql_syntax::ast::scope::collation::like_column;
use ferrolite_sql_syntax::ast::scope::{self, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::edits::nesting::nest_with;
use turso_parser::ast::{
    Expr, Materialized, Name, OneSelect, Select, SelectTable, Stmt, UnaryOperator, With,
};

pub(crate) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) -> Result {
    if let Some(Some(with)) = properties::with_of(stmt) {
        in_with(with, outer)?;
    }
    visit::statement(stmt, outer, &mut Definitions)
}

struct Definitions;

impl Visitor for Definitions {
    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        query.with.iter_mut().try_for_each(|it| in_with(it, outer))
    }
}

fn in_with(with: &mut With, outer: &Scope<'_>) -> Result {
    if !with.ctes.iter().any(|it| scope::initial_arms(it).is_some()) {
        return Ok(());
    }
    let mut around = Scope::within(outer);
    around.define(with);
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
            let OneSelect::Select {
                from: Some(from), ..
            } = arm
            else {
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
        let mut search = ReturnsColumn {
            of: self,
            around,
            found: false,
        };
        visit::select(query, around, &mut search)?;
        if search.found {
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
}

/// Finds a result column that has the affinity or collation of a column of the recursive reference.
struct ReturnsColumn<'a> {
    of: &'a Subqueries<'a>,
    around: &'a Scope<'a>,
    found: bool,
}

impl Visitor for ReturnsColumn<'_> {
    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let around = Scope::for_query(query, outer);
        for arm in properties::members(query) {
            let mut scope = Scope::within(&around);
            let values: Vec<&mut Expr> = match arm {
                OneSelect::Select { columns, from, .. } => {
                    from.iter().for_each(|from| scope.add_from(from));
                    properties::shown(columns).collect()
                }
                OneSelect::Values(rows) => rows.iter_mut().flatten().map(|it| &mut **it).collect(),
            };
            let mut columns = values.iter().filter_map(|it| scope.column(operand(it)));
            self.found |= columns.any(|it| {
                self.around.has(it.source) && self.of.untyped.is_cte(self.of.table, it.source)
            });
        }
        Ok(())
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
