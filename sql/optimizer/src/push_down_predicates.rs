//! Predicate pushdown: conditions of the outer query are also evaluated inside a subquery.
//!
//! ```sql
//! SELECT n FROM (SELECT kind AS k, count(*) AS n FROM t GROUP BY kind) AS v WHERE v.k = 7
//! SELECT n FROM (SELECT kind AS k, count(*) AS n FROM t WHERE kind = 7 GROUP BY kind) AS v WHERE v.k = 7
//! ```
//!
//! This applies to subqueries that cannot be [flattened](super::flatten_subqueries). As in SQLite, a condition is
//! pushed down only if it refers to nothing but columns of the subquery and constants, and never into a subquery with
//! LIMIT. With aggregates or window functions it must keep groups and partitions whole, so it may refer only to terms
//! of GROUP BY, or of every PARTITION BY. The right side of a LEFT JOIN receives only the conditions of its own ON,
//! including those [on the row to its left](super::subquery_to_lateral). Nothing is pushed down if there is a RIGHT or
//! FULL JOIN.
//!
//! `a.x = 7 AND v.k = a.x` [implies](super::value_ranges) `v.k = 7`, even if `a` is a table of an enclosing query. If
//! conditions are contradictory, as in `v.k = 7 AND v.k IN (8, 9)`, nothing is read: each subquery in FROM gets the
//! condition `0`.
//!
//! All arms of a compound query must apply the [same affinity](super::affinity) to the values of the condition. Strings
//! use the collation of the first arm, which a COLLATE passes to the others.
//!
//! The condition also remains in the outer query, except for a MATCH in WHERE, which only its table can evaluate. Names
//! must be [qualified](super::qualify_names).

use ferrolite_sql_runtime::rule::Trace;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::clauses::{self, column};
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties, nothing};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use ferrolite_sql_syntax::ast::{chains, from_clause};
use limbo_core::schema::Schema;
use turso_parser::ast::{
    CompoundOperator, Distinctness, Expr, FromClause, JoinConstraint, Literal, Name, OneSelect,
    Operator, Over, ResultColumn, Select, SelectTable,
};

use super::affinity::{self, Kind, Tables, Values};
use super::compounds::push_down_limit;
use super::subquery_to_lateral;
use super::value_ranges::Ranges;
use crate::conditions::{conjuncts, conjuncts_of};
use crate::flatten_subqueries::make_inner;
use crate::search_queries::is_match;

/// The maximum number of operators, names and values by which a condition may grow when it moves down one level.
const MAX_GROWTH: usize = 2_000;

/// Pushes conditions into subqueries.
pub(crate) struct PushDown<'s> {
    pub(crate) schema: &'s Schema,
    pub(crate) tables: &'s Tables,
    /// For the rules that run within this one.
    pub(crate) trace: Option<&'s Trace>,
    /// The conditions that hold for every row of this query and the enclosing ones. Names are unique, so they cannot be
    /// confused.
    known: Vec<Expr>,
    /// The length of `known` at each enclosing query.
    depths: Vec<usize>,
    /// The number of changes.
    pub(crate) done: usize,
}

impl<'s> PushDown<'s> {
    pub(crate) fn new(tables: &'s Tables, schema: &'s Schema, trace: Option<&'s Trace>) -> Self {
        Self {
            schema,
            tables,
            trace,
            known: Vec::new(),
            depths: Vec::new(),
            done: 0,
        }
    }

    /// Returns the state for a rule that runs within this one, and counts its own changes.
    pub(crate) fn nested(&self) -> Self {
        Self::new(self.tables, self.schema, self.trace)
    }

    fn look(&self, expr: &Expr) -> Result<ExprProperties> {
        ExprProperties::at([&mut expr.clone()], self.schema)
    }
}

impl Visitor for PushDown<'_> {
    const NEEDS_NAMES: bool = false;

    /// Top-down: a condition that was pushed into a query continues into its subqueries.
    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        self.depths.push(self.known.len());
        let around = self.known.len();
        let is_whole = self.one(&mut select.body.select)?;
        for part in &mut select.body.compounds {
            // The conditions of one arm do not hold for another, although both may refer to the same outer row.
            self.known.truncate(around);
            self.one(&mut part.select)?;
        }
        if !select.body.compounds.is_empty() {
            self.known.truncate(around);
        }
        if is_whole || !select.body.compounds.is_empty() {
            push_down_limit::run(self, select)?;
        }
        Ok(())
    }

    fn select_done(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        self.known.truncate(self.depths.pop().unwrap_or_default());
        from_clause::froms(select)
            .try_for_each(|from| subquery_to_lateral::correlate(self, from, None))
    }
}

impl PushDown<'_> {
    /// Returns whether all conditions of the query are now also evaluated inside its subqueries.
    fn one(&mut self, one: &mut OneSelect) -> Result<bool> {
        let Some((_, from, where_clause)) = from_clause::of_arm(one) else {
            return Ok(false);
        };
        if properties::has_right(from) {
            return Ok(false);
        }
        // A condition that was pushed into this query may reject the unmatched rows of a LEFT JOIN.
        make_inner(from, where_clause.as_deref());
        let known = properties::known(from, where_clause.as_deref());
        if known.contains(&nothing())
            || Ranges::of(&known, self.tables, self.schema)?.is_contradictory(self.tables)
        {
            self.make_empty(from, where_clause);
            return Ok(false);
        }
        self.known.extend(known.iter().cloned());
        if !clauses::tables(from).any(|it| matches!(it.0, SelectTable::Select { .. })) {
            return Ok(false);
        }
        let mut has_moved = vec![false; known.len()];
        let ranges = Ranges::of(&self.known, self.tables, self.schema)?;
        let first = std::iter::once((&mut from.select, None));
        let joined = from.joins.iter_mut();
        let joined = joined.map(|join| {
            let on = properties::is_left(join.operator).then_some(&join.constraint);
            (&mut join.table, on)
        });
        for (table, left_on) in first.chain(joined) {
            let SelectTable::Select {
                select,
                alias: Some(alias),
                ..
            } = &mut **table
            else {
                continue;
            };
            let mut own = Vec::new();
            let asked = match left_on {
                None => &known,
                Some(on) => {
                    if let Some(JoinConstraint::On(on)) = on {
                        own = conjuncts(on).into_iter().cloned().collect();
                    }
                    &own
                }
            };
            let name = alias.name().as_str();
            let mut moved = Vec::new();
            for (nth, condition) in asked.iter().enumerate() {
                let look = self.look(condition)?;
                let is_own = look.tables.contains(name) && look.tables.len() == 1;
                if is_own && !look.volatile && !look.queries {
                    let pushed = self.push(select, name, condition, None)?;
                    if let (Some(has_moved), None) = (has_moved.get_mut(nth), left_on) {
                        *has_moved = pushed;
                    }
                }
                // v.k = a.x, where a.x = 7
                let Some((left, right)) = properties::sides(condition) else {
                    continue;
                };
                for (inner, outer) in [(left, right), (right, left)] {
                    let is_own =
                        matches!(inner, Expr::Qualified(table, _) if table.as_str() == name);
                    let Some(kind) = self.tables.kind(outer).filter(|_| is_own) else {
                        continue;
                    };
                    let inner_kind = self.tables.kind(inner);
                    for range in ranges.about(outer) {
                        let condition = range.about(inner);
                        if !asked.contains(&condition) && !moved.contains(&condition) {
                            let is_value =
                                range.is_value() && affinity::is_same_value(kind, inner_kind);
                            self.push(select, name, &condition, (!is_value).then_some(kind))?;
                            moved.push(condition);
                        }
                    }
                }
            }
        }
        subquery_to_lateral::correlate(self, from, Some(&known))?;
        let moved = known
            .iter()
            .zip(&has_moved)
            .filter_map(|(it, has_moved)| has_moved.then_some(it));
        let matches: Vec<_> = moved.filter(|it| is_match(it)).collect();
        if let Some(condition) = where_clause.take_if(|_| !matches.is_empty()) {
            let mut terms = chains::terms(*condition, Operator::And);
            terms.retain(|term| !matches.contains(&unwrapped(term)));
            *where_clause = chains::chain(terms, Operator::And).map(Box::new);
        }
        Ok(has_moved.into_iter().all(|has_moved| has_moved))
    }

    /// Makes a query with contradictory conditions read nothing. The results of its subqueries are then irrelevant.
    fn make_empty(&mut self, from: &mut FromClause, condition: &mut Option<Box<Expr>>) {
        let add = |condition: &mut Option<Box<Expr>>| {
            if !conjuncts_of(condition.as_deref()).contains(&&nothing()) {
                *condition = properties::both(Some(Box::new(nothing())), condition.take());
            }
        };
        add(condition);
        from_clause::tables(from, &mut |table| {
            if let SelectTable::Select { select, .. } = table {
                for part in properties::members(select) {
                    if let OneSelect::Select { where_clause, .. } = part {
                        add(where_clause);
                    }
                }
            }
        });
        self.done += 1;
    }

    /// Pushes a condition on a subquery's columns into it, if that is allowed. If `kind` is given, the columns must
    /// compare in that way.
    fn push(
        &mut self,
        select: &mut Select,
        called: &str,
        condition: &Expr,
        kind: Option<Kind>,
    ) -> Result<bool> {
        let Some(moved) = self.moved(select, called, condition, kind)? else {
            return Ok(false);
        };
        self.put(select, moved);
        Ok(true)
    }

    /// Adds the [translated](Self::moved) condition to each arm of a subquery.
    pub(crate) fn put(&mut self, select: &mut Select, moved: Vec<Expr>) {
        for (part, condition) in properties::members(select).zip(moved) {
            clauses::add_condition(part, condition);
        }
        self.done += 1;
    }

    /// Translates a condition for each arm of a subquery, if it may be pushed down.
    pub(crate) fn moved(
        &self,
        select: &mut Select,
        called: &str,
        condition: &Expr,
        kind: Option<Kind>,
    ) -> Result<Option<Vec<Expr>>> {
        if select.limit.is_some() {
            return Ok(None);
        }
        let mut operators = select.body.compounds.iter().map(|part| part.operator);
        let is_all = operators.all(|it| it == CompoundOperator::UnionAll);
        let Some(names) = names(&select.body.select) else {
            return Ok(None);
        };
        let scope = Scope::of(self.schema);
        // The distinct columns of the subquery that the condition refers to, and the number of references to them.
        let (mut referred, mut uses) = (Vec::<String>::new(), 0);
        visit::all_exprs(&mut condition.clone(), &scope, Mode::SYNTAX, |expr, _| {
            if let Some(column) = column_of(called, expr) {
                uses += 1;
                if !referred.iter().any(|known| known == column) {
                    referred.push(column.to_owned());
                }
            }
        })?;
        let position = |column| names.iter().position(|name| name == column);
        let Some(used) = referred.iter().map(position).collect::<Option<Vec<_>>>() else {
            return Ok(None);
        };
        let values = Values::of(condition);
        let collates = self.look(condition)?.collates;
        let mut collation = None;
        let mut inner = Vec::with_capacity(select.body.compounds.len() + 1);
        let mut kinds = Vec::new();
        for part in properties::members(select) {
            let Some(mut columns) = self.columns(part, &used, is_all)? else {
                return Ok(None);
            };
            if let ([column], Some(values), None) = (columns.as_mut_slice(), values, kind) {
                let mut found = self.tables.affinity(column, values);
                let own = self.tables.collation(column);
                let first = collation.get_or_insert_with(|| own.clone());
                match first {
                    _ if collates => {}
                    Some(first) if own.as_ref() != Some(first) => {
                        let compared = properties::bracketed(column.clone());
                        *column = Expr::Collate(compared, Name::exact(first.clone()));
                    }
                    Some(_) => {}
                    None => found = None,
                }
                kinds.push(vec![found.map(|affinity| (affinity, true))]);
            } else {
                let found = columns.iter().map(|column| self.tables.kind(column));
                kinds.push(found.collect());
            }
            let mut largest = 0;
            for column in &mut columns {
                largest = largest.max(ExprProperties::at([column], self.schema)?.size);
            }
            if uses * largest.saturating_sub(1) > MAX_GROWTH {
                return Ok(None);
            }
            let mut moved = condition.clone();
            visit::substitute(&mut moved, &scope, |expr| {
                let column = column_of(called, expr)?;
                columns.get(referred.iter().position(|it| it == column)?)
            })?;
            inner.push(moved);
        }
        let wanted: Vec<Option<Kind>> = match kind {
            Some(kind) => vec![Some(kind); used.len()],
            None => kinds.first().cloned().unwrap_or_default(),
        };
        let is_one = kinds.len() == 1 && kind.is_none();
        let is_same = |kinds: &Vec<Option<Kind>>| *kinds == wanted && !kinds.contains(&None);
        if !is_one && !kinds.iter().all(is_same) {
            return Ok(None);
        }
        Ok(Some(inner))
    }

    /// Returns the expressions of the columns at these positions in one arm, if conditions on them may be pushed down.
    fn columns(
        &self,
        part: &mut OneSelect,
        used: &[usize],
        is_all: bool,
    ) -> Result<Option<Vec<Expr>>> {
        let windows = windows(part, &Scope::of(self.schema))?;
        let OneSelect::Select {
            distinctness,
            columns,
            from: Some(_),
            group_by,
            window_clause,
            ..
        } = part
        else {
            return Ok(None);
        };
        let look = ExprProperties::at(properties::shown(columns), self.schema)?;
        let shown: Vec<&Expr> = columns.iter().filter_map(column).collect();
        let place = |term: &Expr| match term {
            Expr::Literal(Literal::Numeric(place)) => {
                let place = place.parse::<usize>().ok()?.checked_sub(1)?;
                shown.get(place).map(|shown| (*shown).clone())
            }
            term => Some(term.clone()),
        };
        // The columns must be among the terms of each grouping.
        let mut wholes: Vec<Vec<Expr>> = Vec::new();
        if let Some(group_by) = group_by {
            wholes.push(group_by.exprs.iter().filter_map(|it| place(it)).collect());
        } else if look.aggregates {
            return Ok(None);
        }
        for over in windows {
            let window = match over {
                Over::Window(window) => window,
                Over::Name(name) => {
                    let mut defined = window_clause.iter();
                    let Some(found) = defined.find(|window| {
                        let found = window.name.as_str();
                        found.eq_ignore_ascii_case(name.as_str())
                    }) else {
                        return Ok(None);
                    };
                    found.window.clone()
                }
            };
            wholes.push(window.partition_by.into_iter().map(|part| *part).collect());
        }
        let is_distinct = matches!(distinctness, Some(Distinctness::Distinct));
        let mut found = Vec::with_capacity(used.len());
        for at in used {
            let Some(column) = shown.get(*at) else {
                return Ok(None);
            };
            let look = self.look(column)?;
            let is_whole = wholes.iter().all(|whole| whole.contains(column));
            // Of values that compare equal but are not identical, one represents all.
            let is_shared = is_distinct || !is_all || !wholes.is_empty();
            let by_bytes = self.tables.is_binary(column);
            if !is_whole
                || is_shared && !by_bytes
                || look.volatile
                || look.queries
                || look.aggregates
                || look.windows
                || look.collates
            {
                return Ok(None);
            }
            found.push((*column).clone());
        }
        Ok(Some(found))
    }
}

/// The names of a subquery's columns.
pub(crate) fn names(one: &OneSelect) -> Option<Vec<String>> {
    let OneSelect::Select { columns, .. } = one else {
        return None;
    };
    let name = |column: &ResultColumn| match column {
        ResultColumn::Expr(_, Some(alias)) => Some(alias.name().as_str().to_owned()),
        _ => None,
    };
    columns.iter().map(name).collect()
}

/// Returns the name of the column that an expression refers to, if that belongs to the table `called`.
fn column_of<'e>(called: &str, expr: &'e Expr) -> Option<&'e str> {
    match expr {
        Expr::Qualified(table, column) if table.as_str() == called => Some(column.as_str()),
        _ => None,
    }
}

/// Returns the windows of a query, without those of its subqueries.
fn windows(one: &mut OneSelect, scope: &Scope<'_>) -> Result<Vec<Over>> {
    let mut found = Vec::new();
    properties::each(one, &mut |expr, _| {
        visit::exprs(expr, scope, Mode::SYNTAX, |expr, _| {
            let over = contents::call(expr).and_then(|(.., tail)| tail.over_clause.as_deref());
            found.extend(over.cloned());
            let is_subquery = matches!(expr, Expr::Subquery(_) | Expr::Exists(_));
            Ok(Descend::unless(is_subquery))
        })
    })?;
    Ok(found)
}
