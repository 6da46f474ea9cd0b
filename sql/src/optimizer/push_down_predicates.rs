//! What the query around asks of a subquery is asked inside of it.
//!
//! ```sql
//! SELECT n FROM (SELECT kind AS k, count(*) AS n FROM t GROUP BY kind) AS v WHERE v.k = 7
//! SELECT n FROM (SELECT kind AS k, count(*) AS n FROM t WHERE kind = 7 GROUP BY kind) AS v WHERE v.k = 7
//! ```
//!
//! This is for subqueries that cannot be [joined into the query around](super::flatten_subqueries). As in SQLite a condition may go down that is
//! about columns of the subquery and values only, and not into a subquery with a LIMIT. Where rows are counted or numbered, it must
//! leave groups and partitions whole: it is about terms of GROUP BY, or of each PARTITION BY. Into the right side of a LEFT JOIN goes
//! nothing but what its own ON says, also [of the row on its left](super::subquery_to_lateral); where there is a RIGHT or FULL JOIN, nothing moves.
//!
//! `a.x = 7 AND v.k = a.x` [says](super::value_ranges) `v.k = 7`, also where `a` is a table of the query around.
//!
//! Where conditions exclude each other, as `v.k = 7 AND v.k IN (8, 9)`, nothing is read: each query in the FROM gets the condition `0`.
//!
//! The parts of a compound have to [compare alike](super::affinity) with the values of the condition. Texts compare as in the first part, which
//! a COLLATE tells the others.
//!
//! The condition stays outside as well. Names have to be [certain](super::qualify_names).

use limbo_core::schema::Schema;
use turso_parser::ast::{
    CompoundOperator, Distinctness, Expr, FromClause, JoinConstraint, Literal, Name, OneSelect,
    Over, ResultColumn, Select, SelectBody, SelectTable,
};

use super::affinity::{self, Kind, Tables, Values};
use super::value_ranges::Ranges;
use super::{push_down_limit, subquery_to_lateral};
use crate::ast::from_clause;
use crate::ast::properties::{self, ExprProperties, nothing};
use crate::ast::scope::Scope;
use crate::ast::visit::{self, Descend, Result, Visitor};

/// By how many operators, names and values a condition may grow when it moves one level down.
const MAX_GROWTH: usize = 2_000;

/// Moves conditions into subqueries.
pub(crate) struct PushDown<'s> {
    pub(crate) schema: &'s Schema,
    pub(crate) tables: &'s Tables,
    /// What holds for every row of the result, here and further out. No name means two things, so nothing is mistaken.
    known: Vec<Expr>,
    /// How much of that was known at the queries around.
    depths: Vec<usize>,
    /// How much has moved.
    pub(crate) done: usize,
}

impl<'s> PushDown<'s> {
    pub(crate) fn new(tables: &'s Tables, schema: &'s Schema) -> Self {
        Self {
            schema,
            tables,
            known: Vec::new(),
            depths: Vec::new(),
            done: 0,
        }
    }

    fn look(&self, expr: &Expr) -> Result<ExprProperties> {
        ExprProperties::at([&mut expr.clone()], self.schema)
    }
}

impl Visitor for PushDown<'_> {
    const NEEDS_NAMES: bool = false;

    /// From the outside inwards: what has come into a query goes on into those inside of it.
    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        self.depths.push(self.known.len());
        let around = self.known.len();
        let is_whole = self.one(&mut select.body.select)?;
        for part in &mut select.body.compounds {
            // What holds for the rows of one part says nothing of another's, though both may ask the same row around.
            self.known.truncate(around);
            self.one(&mut part.select)?;
        }
        if !select.body.compounds.is_empty() {
            self.known.truncate(around);
        }
        if is_whole
            && select.body.compounds.is_empty()
            && push_down_limit::push_down(select, self.tables, self.schema)?
        {
            self.done += 1;
        }
        Ok(())
    }

    fn select_done(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        self.known.truncate(self.depths.pop().unwrap_or_default());
        for one in properties::members(select) {
            if let OneSelect::Select {
                from: Some(from), ..
            } = one
            {
                subquery_to_lateral::correlate(self, from, None)?;
            }
        }
        Ok(())
    }
}

impl PushDown<'_> {
    /// Whether all conditions of a query are now asked inside of its subqueries, too, is the result.
    fn one(&mut self, one: &mut OneSelect) -> Result<bool> {
        let OneSelect::Select {
            from: Some(from),
            where_clause,
            ..
        } = one
        else {
            return Ok(false);
        };
        if properties::has_right(from) {
            return Ok(false);
        }
        let known = properties::known(from, where_clause.as_deref());
        if known.contains(&nothing())
            || Ranges::of(&known, self.tables, self.schema)?.make_empty(self.tables)
        {
            self.make_empty(from, where_clause);
            return Ok(false);
        }
        self.known.extend(known.iter().cloned());
        let is_subquery = |table: &SelectTable| matches!(table, SelectTable::Select { .. });
        let mut tables =
            std::iter::once(&*from.select).chain(from.joins.iter().map(|join| &*join.table));
        if !tables.any(is_subquery) {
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
                        let mut on_parts = Vec::new();
                        properties::parts(on, &mut on_parts);
                        own = on_parts.into_iter().cloned().collect();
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
        Ok(has_moved.into_iter().all(|has_moved| has_moved))
    }

    /// Has a query whose conditions exclude each other read nothing. What its subqueries give makes no difference then.
    fn make_empty(&mut self, from: &mut FromClause, condition: &mut Option<Box<Expr>>) {
        let add = |condition: &mut Option<Box<Expr>>| {
            let mut parts = Vec::new();
            if let Some(condition) = condition {
                properties::parts(condition, &mut parts);
            }
            if !parts.contains(&&nothing()) {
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

    /// Puts a condition about columns of a subquery into it, if it may go there. The columns have to compare in one way, if it is given.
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

    /// Gives each part of a subquery what a condition [is there](Self::moved).
    pub(crate) fn put(&mut self, select: &mut Select, moved: Vec<Expr>) {
        for (part, condition) in properties::members(select).zip(moved) {
            if let OneSelect::Select { where_clause, .. } = part {
                *where_clause = properties::both(where_clause.take(), Some(Box::new(condition)));
            }
        }
        self.done += 1;
    }

    /// What such a condition is in each part of the subquery.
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
        let SelectBody {
            select: first,
            compounds,
        } = &mut select.body;
        let is_all = compounds
            .iter()
            .all(|part| part.operator == CompoundOperator::UnionAll);
        let Some(names) = names(first) else {
            return Ok(None);
        };
        let mut used = Used {
            called,
            columns: Vec::new(),
            count: 0,
        };
        visit::expr(&mut condition.clone(), &Scope::of(self.schema), &mut used)?;
        let uses = used.count;
        let used: Option<Vec<usize>> = used
            .columns
            .iter()
            .map(|column| names.iter().position(|name| name == column))
            .collect();
        let Some(used) = used else {
            return Ok(None);
        };
        let values = Values::of(condition);
        let collates = self.look(condition)?.collates;
        let mut collation = None;
        let mut inner = Vec::with_capacity(compounds.len() + 1);
        let mut kinds = Vec::new();
        let parts = compounds.iter_mut().map(|part| &mut part.select);
        for part in std::iter::once(&mut *first).chain(parts) {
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
            let mut put = Substitute {
                called,
                names: &names,
                used: &used,
                columns: &columns,
            };
            visit::expr(&mut moved, &Scope::of(self.schema), &mut put)?;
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

    /// What the columns of these numbers are in a part of a subquery, if conditions on them may go there.
    fn columns(
        &self,
        part: &mut OneSelect,
        used: &[usize],
        is_all: bool,
    ) -> Result<Option<Vec<Expr>>> {
        let mut windows = Windows::default();
        let scope = Scope::of(self.schema);
        properties::each(part, &mut |expr, _| visit::expr(expr, &scope, &mut windows))?;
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
        // Each must have the columns whole.
        let mut wholes: Vec<Vec<Expr>> = Vec::new();
        if let Some(group_by) = group_by {
            wholes.push(
                group_by
                    .exprs
                    .iter()
                    .filter_map(|term| place(term))
                    .collect(),
            );
        } else if look.aggregates {
            return Ok(None);
        }
        for over in windows.0 {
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
            // Of values that are alike but not the same, one stands for all.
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

pub(crate) fn column(column: &ResultColumn) -> Option<&Expr> {
    match column {
        ResultColumn::Expr(expr, _) => Some(expr),
        ResultColumn::Star | ResultColumn::TableStar(_) => None,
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

/// The columns of a subquery that a condition is about, each once.
struct Used<'c> {
    called: &'c str,
    columns: Vec<String>,
    /// All references to them.
    count: usize,
}

impl Visitor for Used<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::Qualified(table, column) = expr
            && table.as_str() == self.called
        {
            self.count += 1;
            if !self.columns.iter().any(|known| known == column.as_str()) {
                self.columns.push(column.as_str().to_owned());
            }
        }
        Ok(Descend::Yes)
    }
}

/// The windows of a query, without those of the queries inside.
#[derive(Default)]
struct Windows(Vec<Over>);

impl Visitor for Windows {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        match expr {
            Expr::FunctionCall { filter_over, .. } | Expr::FunctionCallStar { filter_over, .. } => {
                let over = filter_over.over_clause.as_deref();
                self.0.extend(over.cloned());
                Ok(Descend::Yes)
            }
            Expr::Subquery(_) | Expr::Exists(_) => Ok(Descend::No),
            _ => Ok(Descend::Yes),
        }
    }
}

/// Puts what a subquery's columns are in the place of their names.
struct Substitute<'c> {
    called: &'c str,
    names: &'c [String],
    used: &'c [usize],
    columns: &'c [Expr],
}

impl Visitor for Substitute<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        let Expr::Qualified(table, column) = expr else {
            return Ok(Descend::Yes);
        };
        if table.as_str() != self.called {
            return Ok(Descend::No);
        }
        let mut columns = self.used.iter().zip(self.columns);
        let is_it = |at: &usize| {
            self.names
                .get(*at)
                .is_some_and(|name| name == column.as_str())
        };
        if let Some((_, meaning)) = columns.find(|(at, _)| is_it(at)) {
            *expr = *properties::bracketed(meaning.clone());
        }
        Ok(Descend::No)
    }
}
