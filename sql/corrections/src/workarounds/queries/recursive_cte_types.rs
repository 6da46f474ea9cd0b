//! The columns of a recursive common table expression have the affinity and collation of its first SELECT.
//!
//! ```sql
//! WITH d(id) AS (SELECT id FROM t UNION SELECT n.id FROM n JOIN d ON n.parent = d.id)     -- id INTEGER, parent TEXT
//! WITH d(id) AS (SELECT id FROM t UNION SELECT n.id FROM n JOIN d ON n.parent = coalesce(CAST(NULL AS INT), d.id))
//! ```
//!
//! The engine gives the recursive reference no affinity, takes the types from the last of several initial SELECTs, and
//! returns integers from a REAL column. The `coalesce()` is one that [compares like a column](like_column). It
//! costs three instructions per row, so it is omitted in arithmetic and in a comparison of two numeric columns.

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions as functions;
use ferrolite_sql_functions::Collation;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::aggregates::ownership::Query;
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::scope::affinity::{ValueType, compares_like, with_affinity};
use ferrolite_sql_syntax::ast::scope::collation::like_column;
use ferrolite_sql_syntax::ast::scope::{self, Output, ResolvedColumn, Scope, Source};
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor, refuse};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use ferrolite_sql_syntax::edits::nesting::nest_with;
use ferrolite_sql_syntax::edits::result_columns::show_each;
use ferrolite_sql_syntax::edits::{build, split};
use turso_parser::ast::{
    As, CommonTableExpr, Expr, FromClause, JoinConstraint, JoinOperator, JoinType, Name, OneSelect,
    Operator, ResultColumn, Select, SelectBody, Stmt, With,
};

use crate::compat::queries::recursive_subquery_types::each_recursive_with;

pub(crate) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) -> Result {
    each_recursive_with(stmt, outer, in_with)
}

fn in_with(with: &mut With, outer: &Scope<'_>) -> Result {
    define_before_use(with, outer)?;
    let scope = Scope::for_with(Some(with), outer);
    with.ctes.iter_mut().try_for_each(|it| correct(it, &scope))
}

/// Moves each definition after those that it reads, whose types are then known.
fn define_before_use(with: &mut With, outer: &Scope<'_>) -> Result {
    if with.ctes.len() == 1 {
        return Ok(());
    }
    let mut pending = Vec::new();
    for mut table in std::mem::take(&mut with.ctes) {
        let reads = TableReferences::within(&mut table.select, outer.schema)?;
        pending.push((table, reads));
    }
    while !pending.is_empty() {
        let is_ready = |(at, (_, reads)): &(usize, &(CommonTableExpr, TableReferences))| {
            let mut others = pending.iter().enumerate().filter(|(other, _)| other != at);
            others.all(|(_, (other, _))| reads.of(&other.tbl_name) == 0)
        };
        let next = pending.iter().enumerate().find(is_ready);
        let next = next.map_or(0, |(at, _)| at);
        ferrolite_sql_syntax::ast::work_limit::step()?;
        with.ctes.push(pending.remove(next).0);
    }
    Ok(())
}

fn correct(table: &mut CommonTableExpr, outer: &Scope<'_>) -> Result {
    let Some(initial) = scope::initial_arms(table) else {
        return Ok(());
    };
    let query = &mut table.select;
    let arms = outer.arms(query);
    let Some(first) = arms.first().filter(|it| !it.iter().any(|it| it.is_unknown)) else {
        return Ok(());
    };
    let scope = Scope::for_query(query, outer);
    split::sort_compound_by_position(query);
    for (at, (arm, outputs)) in properties::members(query).zip(&arms).enumerate() {
        convert_to_real(arm, outputs, first, &scope)?;
        if at >= initial {
            type_references(arm, &table.tbl_name, &scope)?;
        }
    }
    let is_like_first = |arm: &std::rc::Rc<[Output]>| {
        let mut columns = first.iter().zip(&**arm);
        columns.all(|(one, other)| {
            affinity(one) == affinity(other) && one.collation == other.collation
        })
    };
    if !arms.iter().take(initial).all(is_like_first) {
        merge_initial_arms(&mut query.body, initial, first, &scope);
    }
    Ok(())
}

fn affinity(output: &Output) -> Option<Affinity> {
    Some(output.value?.affinity)
}

/// Converts the integers that an arm returns for a REAL column.
fn convert_to_real(
    arm: &mut OneSelect,
    outputs: &[Output],
    first: &[Output],
    outer: &Scope<'_>,
) -> Result {
    let is_mixed = |at: usize| {
        let value = outputs.get(at).and_then(|it| it.value);
        first.get(at).and_then(affinity) == Some(Affinity::Real)
            && value.is_none_or(ValueType::may_be_integer)
    };
    if !(0..first.len()).any(is_mixed) {
        return Ok(());
    }
    if let Some(query) = Query::of(arm, outer) {
        split::resolve_result_references(arm, &mut [], &query)?;
    }
    let values: Vec<(usize, &mut Expr)> = match arm {
        OneSelect::Select { columns, .. } if contents::has_star(columns) => Vec::new(),
        OneSelect::Select { columns, .. } => properties::shown(columns).enumerate().collect(),
        OneSelect::Values(rows) => {
            let rows = rows.iter_mut();
            rows.flat_map(|row| row.iter_mut().map(|it| &mut **it).enumerate())
                .collect()
        }
    };
    for (_, value) in values.into_iter().filter(|(at, _)| is_mixed(*at)) {
        *value = functions::expr(functions::affinity::REAL, vec![std::mem::take(value)]);
    }
    Ok(())
}

/// Replaces the initial arms with one that reads them as a subquery, and has the types of the first.
fn merge_initial_arms(body: &mut SelectBody, initial: usize, first: &[Output], scope: &Scope<'_>) {
    let select = std::mem::replace(&mut body.select, OneSelect::Values(Vec::new()));
    let mut query = properties::alone(select);
    query.body.compounds = body.compounds.drain(..initial - 1).collect();
    nest_with(&mut query, scope, |at, column| {
        match first.get(at).and_then(|it| affinity(it).zip(it.collation)) {
            Some((affinity, collation)) => like_column(column, affinity, collation),
            None => column,
        }
    });
    body.select = query.body.select;
}

/// Gives the columns of the recursive reference in an arm their affinities.
fn type_references(arm: &mut OneSelect, table: &Name, outer: &Scope<'_>) -> Result {
    let Some((columns, from, _)) = from_clause::of_arm(arm) else {
        return Ok(());
    };
    let scope = Scope::for_from(Some(from), outer);
    let Some(own) = scope.sources.iter().find(|it| outer.is_cte(table, it)) else {
        return Ok(());
    };
    let mut merged = Vec::new();
    if merges_differently(own, &scope) {
        show_each(columns, &scope);
        merged = scope.sources.iter().flat_map(|it| &it.merged).collect();
        if contents::has_star(columns) || !using_to_on(from, &scope) {
            return refuse(format!(
                "USING or NATURAL cannot join the recursive table {} here, because the columns have different types: use ON",
                table.as_str()
            ));
        }
    }
    let mut references = References {
        table,
        outer,
        own,
        merged,
        depth: 0,
    };
    let mut query = properties::alone(std::mem::replace(arm, OneSelect::Values(Vec::new())));
    let done = visit::select(&mut query, outer, &mut references);
    *arm = query.body.select;
    done
}

/// Whether USING or NATURAL compares a column of `own` with one of another affinity.
fn merges_differently(own: &Source, scope: &Scope<'_>) -> bool {
    let affinity = |source: &Source, name: &str| source.column(name, 0)?.affinity();
    let mut names = scope.sources.iter().flat_map(|it| &it.merged);
    names.any(|name| {
        let mut others = scope.sources.iter().filter_map(|it| affinity(it, name));
        affinity(own, name).is_some_and(|own| {
            others.any(|other| match own {
                Affinity::Blob => false,
                Affinity::None => other == Affinity::Text,
                Affinity::Text => other == Affinity::None,
                _ => !compares_like(own, other),
            })
        })
    })
}

/// Replaces USING and NATURAL with ON. Returns false if a merged column is not simply that of a named table.
fn using_to_on(from: &mut FromClause, scope: &Scope<'_>) -> bool {
    let is_nested = properties::has_nested_join(from);
    if is_nested || properties::has_right(from) || !scope.has_distinct_names() {
        return false;
    }
    for (join, right) in from.joins.iter_mut().zip(scope.sources.iter().skip(1)) {
        if right.merged.is_empty() {
            continue;
        }
        let mut condition = None;
        for name in &right.merged {
            let left = scope.sources.iter().find(|it| it.position(name).is_some());
            let Some(left) = left.filter(|it| !std::ptr::eq(*it, right)) else {
                return false;
            };
            let [left, right] = [left, right].map(|it| Box::new(build::qualified(&it.name, name)));
            let equal = Expr::Binary(left, Operator::Equals, right);
            condition = properties::both(condition, Some(Box::new(equal)));
        }
        join.constraint = condition.map(JoinConstraint::On);
        if let JoinOperator::TypedJoin(Some(kind)) = join.operator {
            let kind = kind - JoinType::NATURAL;
            join.operator = JoinOperator::TypedJoin(Some(kind).filter(|it| !it.is_empty()));
        }
    }
    true
}

/// Visits an arm, and rewrites the columns of its recursive reference.
struct References<'r> {
    table: &'r Name,
    /// The scope that defines the table.
    outer: &'r Scope<'r>,
    own: &'r Source,
    /// The columns that USING has merged. They are ambiguous once it has become ON.
    merged: Vec<&'r String>,
    /// The number of enclosing queries, including the arm.
    depth: usize,
}

impl References<'_> {
    /// Resolves a column of the recursive reference that has another affinity than the engine's BLOB.
    fn typed<'s>(&'s self, expr: &Expr, scope: &'s Scope<'_>) -> Option<ResolvedColumn<'s>> {
        let found = match expr {
            Expr::Id(name) | Expr::Name(name) if scope.means_alias(name.as_str()) => None,
            // The other tables of a FROM clause are not in the scope of a LATERAL subquery.
            Expr::Qualified(table, name)
                if table.as_str().eq_ignore_ascii_case(&self.own.name)
                    && scope.lacks_table(table.as_str()) =>
            {
                self.own.column(name.as_str(), 0)
            }
            _ => scope.column_through_joins(expr),
        };
        found.filter(|it| {
            self.outer.is_cte(self.table, it.source)
                && it.affinity().is_some_and(|it| it != Affinity::Blob)
        })
    }

    /// Whether a numeric column of the reference meets one of a stored table, whose affinity alone converts both.
    fn compare_as_numbers(&self, left: &Expr, right: &Expr, scope: &Scope<'_>) -> bool {
        let is_numeric = |it: &ResolvedColumn<'_>| {
            it.affinity().is_some_and(|it| it.is_numeric())
                && it.collation() == Some(Collation::Binary)
        };
        let is_stored = |it: &ResolvedColumn<'_>| !it.source.is_row && it.source.table().is_some();
        [(left, right), (right, left)].iter().any(|(own, other)| {
            is_column(own)
                && is_column(other)
                && self.typed(own, scope).is_some_and(|it| is_numeric(&it))
                && (scope.column(other)).is_some_and(|it| is_stored(&it) && is_numeric(&it))
        })
    }

    /// Qualifies a name that USING has merged.
    fn qualify(&self, expr: &mut Expr, scope: &Scope<'_>) {
        if let Expr::Id(name) | Expr::Name(name) = expr
            && let name = name.as_str()
            && self.merged.iter().any(|it| it.eq_ignore_ascii_case(name))
            && !scope.means_alias(name)
            && let Some(found) = scope.find(None, name)
            && scope.is_ambiguous(name)
        {
            *expr = build::qualified(&found.source.name, name);
        }
    }

    /// Visits an operand whose affinity does not matter.
    fn operand(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result {
        if is_column(expr) {
            self.qualify(expr, scope);
            return Ok(());
        }
        visit::expr(expr, scope, self)
    }
}

impl Visitor for References<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match expr {
            Expr::Binary(left, operator, right)
                if is_arithmetic(*operator)
                    || operator.is_comparison() && self.compare_as_numbers(left, right, scope) =>
            {
                self.operand(left, scope)?;
                self.operand(right, scope)?;
                return Ok(Descend::No);
            }
            _ if !is_column(expr) => return Ok(Descend::Yes),
            _ => self.qualify(expr, scope),
        }
        let found = self.typed(expr, scope);
        match found.map(|it| (it.affinity(), it.collation())) {
            // This form keeps the collation, and costs nothing.
            Some((Some(Affinity::None), _)) => {
                *expr = with_affinity(std::mem::take(expr), Affinity::None);
            }
            Some((Some(affinity), Some(collation))) => {
                *expr = like_column(std::mem::take(expr), affinity, collation);
            }
            _ => {}
        }
        Ok(Descend::No)
    }

    /// Pins the names of the result columns of subqueries.
    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        self.depth += 1;
        if self.depth == 1 {
            return Ok(());
        }
        split::sort_compound_by_position(query);
        let around = Scope::for_query(query, outer);
        for arm in properties::members(query) {
            let OneSelect::Select { columns, from, .. } = arm else {
                continue;
            };
            let scope = Scope::for_from(from.as_ref(), &around);
            for column in columns {
                if let ResultColumn::Expr(expr, alias) = column
                    && !alias.as_ref().is_some_and(As::is_explicit)
                    && let Some(found) = self.typed(expr, &scope)
                {
                    *alias = Some(As::As(Name::exact(found.name().to_owned())));
                }
            }
        }
        Ok(())
    }

    fn select_done(&mut self, _: &mut Select, _: &Scope<'_>) -> Result {
        self.depth -= 1;
        Ok(())
    }
}

fn is_arithmetic(operator: Operator) -> bool {
    use Operator::{Add, Concat, Divide, Modulus, Multiply, Subtract};
    matches!(
        operator,
        Add | Concat | Divide | Modulus | Multiply | Subtract
    )
}
