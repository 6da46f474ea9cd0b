//! A correlated subquery in SET or RETURNING evaluates its conditions in SQLite's order, if one of them has an
//! uncorrelated subquery that reads what the statement changes.
//!
//! ```sql
//! UPDATE t SET a = (SELECT count(*) FROM u WHERE u.k = t.k AND (SELECT max(a) FROM t) > 9)
//! … WHERE u.k = t.k AND CASE WHEN (u.id IS u.id) IS NOT TRUE THEN 0 ELSE (SELECT max(a) FROM t) > 9 END
//! ```
//!
//! The order determines the [first use](crate::workarounds::evaluation::first_use) of that subquery. SQLite begins with the terms that need no row,
//! and those that an index serves. For each row it then evaluates the others as they are written, but those with a
//! correlated subquery last. In a join the order depends on its plan, so the statement is rejected.

use ferrolite_sql_syntax::ast::aggregates::contents::subquery;
use ferrolite_sql_syntax::ast::chains::{chain, terms};
use ferrolite_sql_syntax::ast::patterns::is_column;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::{Scope, Source};
use ferrolite_sql_syntax::ast::tables::begins_index;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use limbo_core::LimboError;
use turso_parser::ast::{
    Expr, FromClause, JoinConstraint, Name, OneSelect, Operator, Select, Stmt,
};

use super::{Target, changes_one_row, cte_scope, is_correlated, row_scope, tables, visit_per_row};
use crate::compat::short_circuit::{branch_conditions, filter, guard_operands};

pub(crate) fn rewrite(stmt: &mut Stmt, outer: &Scope<'_>) -> Result {
    let target = Target::of(stmt, outer).filter(|it| !changes_one_row(stmt, it, outer));
    let Some(target) = target else {
        return Ok(());
    };
    let mut others = tables::changed(stmt, &target.table.name, outer.schema);
    others.retain(|it| !it.eq_ignore_ascii_case(&target.table.name));
    let mut rule = NestedConditions {
        target: &target,
        others,
        depth: 0,
    };
    let outside = cte_scope(stmt, outer);
    if let Some(Some(with)) = properties::with_of(stmt) {
        for cte in &mut with.ctes {
            if rule.reads_changes(&mut cte.select, &outside)? {
                rule.others.push(cte.tbl_name.as_str().to_ascii_lowercase());
            }
        }
    }
    let scope = row_scope(stmt, &outside);
    visit_per_row(stmt, &scope, &mut rule)
}

struct NestedConditions<'a> {
    target: &'a Target,
    /// The lowercase names of the other tables that change, and of the statement's CTEs that read a changed one.
    others: Vec<String>,
    /// The number of enclosing queries.
    depth: usize,
}

impl Visitor for NestedConditions<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Some(query) = subquery(expr)
            && !is_correlated(query, scope)?
        {
            if let Expr::InSelect { lhs, .. } = expr {
                visit::expr(lhs, scope, self)?;
            }
            return Ok(Descend::No);
        }
        if self.depth > 0 {
            for condition in branch_conditions(expr) {
                self.guard(condition, scope)?;
            }
            if let Some(condition) = filter(expr) {
                self.guard(condition, scope)?;
            }
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, _: &mut Select, _: &Scope<'_>) -> Result {
        self.depth += 1;
        Ok(())
    }

    fn select_done(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        self.depth -= 1;
        let around = Scope::for_query(query, outer);
        for arm in properties::members(query) {
            let OneSelect::Select {
                from,
                where_clause,
                group_by,
                ..
            } = arm
            else {
                continue;
            };
            let scope = Scope::for_from(from.as_ref(), &around);
            if let Some(having) = group_by.as_mut().and_then(|it| it.having.as_mut()) {
                self.guard(having, &scope)?;
            }
            match (scope.sources.as_slice(), from, where_clause) {
                ([], _, Some(condition)) => self.guard(condition, &scope)?,
                ([source], _, Some(condition)) => self.order(condition, source, &scope)?,
                ([_, _, ..], Some(from), condition) => {
                    self.check_join(from, condition.as_deref(), &scope)?;
                }
                _ => {}
            }
        }
        Ok(())
    }
}

impl NestedConditions<'_> {
    fn reads_changes(&self, query: &mut Select, outer: &Scope<'_>) -> Result<bool> {
        let read = tables::read(query, outer)?;
        Ok(self.others.iter().any(|it| read.contains(it))
            || self.target.is_read_by(query, outer)?)
    }

    fn contents(&self, expr: &mut Expr, own: &Scope<'_>) -> Result<Contents> {
        let mut found = Contents::default();
        visit::exprs(expr, own, Mode::NAMES, |expr, scope| {
            if is_column(expr)
                && let Some(column) = scope.column(expr)
                && own.has(column.source)
            {
                let is_own = own.sources.iter().any(|it| it.contains(column.source));
                found.own_column |= is_own;
                found.outer_column |= !is_own && !column.source.is_row;
            }
            if let Some(query) = subquery(expr) {
                found.query = true;
                match is_correlated(query, scope)? {
                    true => found.correlated_query = true,
                    false => found.kept_query |= self.reads_changes(query, scope)?,
                }
            }
            Ok(Descend::Yes)
        })?;
        Ok(found)
    }

    /// Makes a condition evaluate its operands as they are written.
    fn guard(&self, condition: &mut Expr, scope: &Scope<'_>) -> Result {
        if !self.contents(condition, scope)?.kept_query {
            return Ok(());
        }
        guard_operands(condition, scope, |operand, scope| {
            Ok(ExprProperties::at([operand], scope.schema)?.queries)
        })
    }

    /// Orders the WHERE of a query on one table. The engine evaluates the terms without a subquery first.
    fn order(&self, condition: &mut Expr, source: &Source, scope: &Scope<'_>) -> Result {
        if !self.contents(condition, scope)?.kept_query {
            return Ok(());
        }
        let (mut first, mut ordered, mut last) = (Vec::new(), Vec::new(), Vec::new());
        let (mut searched, mut searches_by_query) = (Vec::new(), false);
        let all = terms(std::mem::take(condition), Operator::And);
        // Every plan prefers an equality on the rowid to any index.
        let mut lookup = None;
        for (nth, term) in all.iter().enumerate() {
            if lookup.is_none() && self.looks_up_rowid(term, scope)? {
                lookup = Some(nth);
            }
        }
        for (nth, mut term) in all.into_iter().enumerate() {
            let contents = self.contents(&mut term, scope)?;
            let column = self.searched_column(&term, scope)?;
            if let Some(column) = column.filter(|_| lookup.is_none_or(|it| it == nth)) {
                searched.push(column);
                searches_by_query |= contents.kept_query;
                first.push(term);
            } else if contents.correlated_query {
                last.push(term);
            } else if contents.query || contents.own_column && !ordered.is_empty() {
                ordered.push(term);
            } else {
                first.push(term);
            }
        }
        searched.dedup();
        if searches_by_query && searched.len() > 1 {
            return Err(self.depends_on_plan());
        }
        ordered.append(&mut last);
        if !ordered.is_empty() {
            // The engine would evaluate a term without a column of the table before it reads a row.
            let all = always(source).into_iter().chain(ordered);
            if let Some(mut all) = chain(all.collect(), Operator::And) {
                guard_operands(&mut all, scope, |_, _| Ok(true))?;
                first.push(all);
            }
        }
        *condition = chain(first, Operator::And).unwrap_or_default();
        Ok(())
    }

    /// Whether a term is an equality between the rowid and a value that does not depend on the row.
    fn looks_up_rowid(&self, term: &Expr, scope: &Scope<'_>) -> Result<bool> {
        let Expr::Binary(left, Operator::Equals, right) =
            ferrolite_sql_syntax::ast::row_values::unwrapped(term)
        else {
            return Ok(false);
        };
        for (key, value) in [(left, right), (right, left)] {
            let key = scope.column(key);
            if key.is_some_and(|it| it.depth == 0 && it.is_rowid())
                && !self.contents(&mut value.clone(), scope)?.own_column
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the name of a column if a term lets the query search an index that begins with it.
    fn searched_column(&self, term: &Expr, scope: &Scope<'_>) -> Result<Option<String>> {
        use Operator::{Equals, Greater, GreaterEquals, Is, Less, LessEquals};
        let sides = match ferrolite_sql_syntax::ast::row_values::unwrapped(term).clone() {
            Expr::Binary(
                left,
                Equals | Is | Less | LessEquals | Greater | GreaterEquals,
                right,
            ) => {
                vec![(left.clone(), vec![right.clone()]), (right, vec![left])]
            }
            Expr::Between {
                lhs,
                not: false,
                start,
                end,
            } => vec![(lhs, vec![start, end])],
            Expr::InList {
                lhs,
                not: false,
                rhs,
            } => vec![(lhs, rhs)],
            Expr::InSelect {
                lhs,
                not: false,
                rhs,
            } => vec![(lhs, vec![Box::new(Expr::Exists(rhs))])],
            _ => Vec::new(),
        };
        for (key, values) in sides {
            let key = scope.column(&key).filter(|it| it.depth == 0);
            let key = key.filter(|it| begins_index(it, scope));
            let values = self.contents(&mut Expr::Parenthesized(values), scope)?;
            if let Some(key) = key.filter(|_| !values.own_column) {
                return Ok(Some(key.shown_name()));
            }
        }
        Ok(None)
    }

    /// Rejects a join in which the outer row may decide whether such a subquery is reached.
    fn check_join(
        &self,
        from: &mut FromClause,
        condition: Option<&Expr>,
        scope: &Scope<'_>,
    ) -> Result {
        let mut all: Vec<Expr> = condition.cloned().into_iter().collect();
        let is_left_join = matches!(&from.joins[..], [only] if properties::is_left(only.operator));
        properties::conditions(from, &mut |on, _| {
            all.extend(terms(on.clone(), Operator::And));
            Ok(())
        })?;
        let list = |all: &[Expr]| Expr::Parenthesized(all.iter().cloned().map(Box::new).collect());
        let is_correlated = self.contents(&mut list(&all), scope)?.outer_column;
        // A LEFT JOIN has one plan, which evaluates the last term of ON last.
        let mut joins = from.joins.iter();
        if is_left_join && joins.all(|it| matches!(it.constraint, Some(JoinConstraint::On(_)))) {
            all.pop();
        }
        match is_correlated && self.contents(&mut list(&all), scope)?.kept_query {
            true => Err(self.depends_on_plan()),
            false => Ok(()),
        }
    }

    fn depends_on_plan(&self) -> LimboError {
        LimboError::ParseError(format!(
            "the conditions of a correlated subquery contain an uncorrelated subquery that reads what the statement \
             changes, so its result would depend on the query plan: compute the values in UPDATE {} SET … FROM \
             (SELECT …), or in a separate statement",
            self.target.table.name
        ))
    }
}

/// Returns a condition on a column of a table that is true for every row.
fn always(source: &Source) -> Option<Expr> {
    let output = source
        .outputs(false)
        .into_iter()
        .find(|it| !it.is_unknown)?;
    let name = Name::exact(output.name);
    let column = Box::new(match source.name.is_empty() {
        true => Expr::Id(name),
        false => Expr::Qualified(Name::exact(source.name.clone()), name),
    });
    Some(Expr::Binary(column.clone(), Operator::Is, column))
}

/// What a condition contains.
#[derive(Default)]
struct Contents {
    /// A column of the condition's own query, and one of an enclosing query or the statement.
    own_column: bool,
    outer_column: bool,
    query: bool,
    correlated_query: bool,
    /// An uncorrelated subquery that reads what the statement changes.
    kept_query: bool,
}
