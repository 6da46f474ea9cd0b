//! LIMIT pushdown: no arm of a compound query needs to return more rows than the whole query.
//!
//! ```sql
//! SELECT a FROM t UNION SELECT b FROM u ORDER BY 1 LIMIT 5 OFFSET 10
//! SELECT a FROM (SELECT DISTINCT a FROM t ORDER BY 1 LIMIT 15)
//!     UNION SELECT b FROM (SELECT DISTINCT b FROM u ORDER BY 1 LIMIT 15) ORDER BY 1 LIMIT 5 OFFSET 10
//! ```
//!
//! An index can then provide the first rows of each arm. ORDER BY and LIMIT may also belong to a query that reads the
//! compound query without filtering it. UNION, INTERSECT and EXCEPT return their rows sorted by all columns, so these
//! break ties, and LIMIT needs no ORDER BY. An arm whose columns have another collation remains unlimited.
//!
//! The right side of INTERSECT or EXCEPT cannot be limited. If an index finds its rows, it becomes a condition on each
//! arm to its left:
//!
//! ```sql
//! SELECT a FROM t EXCEPT SELECT b FROM u LIMIT 5
//! SELECT a FROM (SELECT DISTINCT a FROM t ORDER BY 1) WHERE NOT EXISTS (SELECT 1 FROM u WHERE b IS a) LIMIT 5
//! ```
//!
//! Names must be [qualified](crate::optimizer::qualify_names).

use limbo_core::schema::{IndexColumn, Schema};
use limbo_core::vdbe::affinity::Affinity;
use turso_parser::ast::{
    As, CompoundOperator, CompoundSelect, Distinctness, Expr, Limit, Literal, Name, OneSelect,
    Operator, ResultColumn, Select, SelectTable, SortedColumn, UnaryOperator,
};

use super::build::{first_row, limit, number, subquery};
use crate::ast::aggregates::contents;
use crate::ast::patterns::is_literal_or_parameter;
use crate::ast::properties::{self, ExprProperties, MAIN, bracketed};
use crate::ast::scope::affinity::cast;
use crate::ast::scope::is_rowid;
use crate::ast::visit::Result;
use crate::ast::{from_clause, row_values};
use crate::functions;
use crate::optimizer::affinity::Tables;
use crate::optimizer::push_down_predicates::{PushDown, column};
use crate::rule::{self, Rule, RuleKind, Snapshot, Stage};

/// The number of conditions that INTERSECT and EXCEPT may become.
const MAX_PROBES: usize = 16;

/// Runs within [predicate pushdown](crate::optimizer::push_down_predicates), for each compound query and each query
/// whose conditions have all moved down.
pub(in crate::optimizer) const RULE: Rule<Query<'static>> = Rule {
    name: "push_down_limit",
    kind: RuleKind::Optimization,
    applies: |it| it.query.limit.is_some(),
    apply: |it| {
        let rule = PushLimit {
            tables: it.push.tables,
            schema: it.push.schema,
        };
        it.push.done += usize::from(rule.query(it.query)?);
        Ok(())
    },
};

/// One query of a statement.
pub(in crate::optimizer) struct Query<'a> {
    query: &'a mut Select,
    push: PushDown<'a>,
}

impl Stage for Query<'static> {
    type Input<'a> = Query<'a>;

    fn snapshot(input: &Query<'_>) -> Snapshot {
        Snapshot::of(input.push.done)
    }
}

/// Whether a query is a compound query with LIMIT that is sorted, or removes duplicates.
pub(crate) fn may_apply(query: &Select) -> bool {
    let mut arms = query.body.compounds.iter();
    query.limit.is_some()
        && arms.any(|arm| !query.order_by.is_empty() || arm.operator != CompoundOperator::UnionAll)
}

/// Runs [`RULE`] for a query.
pub(in crate::optimizer) fn run(push: &mut PushDown<'_>, query: &mut Select) -> Result {
    let mut input = Query {
        query,
        push: push.nested(),
    };
    rule::run(&[RULE], &mut input, push.trace)?;
    push.done += input.push.done;
    Ok(())
}

struct PushLimit<'a> {
    tables: &'a Tables,
    schema: &'a Schema,
}

/// A term of ORDER BY, and the index of the result column that it refers to.
type Key = (usize, SortedColumn);

impl PushLimit<'_> {
    /// Returns whether it has changed the query.
    fn query(&self, query: &mut Select) -> Result<bool> {
        let Some(rows) = self.needed_rows(query.limit.clone())? else {
            return Ok(false);
        };
        if !query.body.compounds.is_empty() {
            return self.in_own_order(query, &rows);
        }
        let OneSelect::Select {
            distinctness: None,
            columns,
            from: Some(from),
            group_by: None,
            ..
        } = &mut query.body.select
        else {
            return Ok(false);
        };
        let SelectTable::Select {
            select,
            alias: Some(alias),
            ..
        } = &mut *from.select
        else {
            return Ok(false);
        };
        let found = ExprProperties::at(properties::shown(columns), self.schema)?;
        if select.body.compounds.is_empty()
            || select.limit.is_some()
            || !from.joins.is_empty()
            || found.aggregates
            || found.windows
            || found.volatile
        {
            return Ok(false);
        }
        if query.order_by.is_empty() {
            return self.in_own_order(select, &rows);
        }
        let keys = query.order_by.iter().map(|term| {
            let expr = match contents::position(&term.expr) {
                Some(at) => column(columns.get(at)?)?,
                None => properties::without_collation(&term.expr),
            };
            match expr {
                Expr::Qualified(table, name) if table == alias.name() => {
                    Some(key(self.position(name, &select.body.select)?, term))
                }
                _ => None,
            }
        });
        match keys.collect::<Option<Vec<Key>>>() {
            Some(keys) if select.order_by.is_empty() => self.limit_arms(select, &keys, &rows),
            _ => Ok(false),
        }
    }

    /// Returns LIMIT plus OFFSET, unless the number of rows is unlimited or cannot be computed twice.
    fn needed_rows(&self, clause: Option<Limit>) -> Result<Option<Expr>> {
        let Some(Limit {
            mut expr,
            mut offset,
        }) = clause
        else {
            return Ok(None);
        };
        let operands = std::iter::once(&mut *expr).chain(offset.as_deref_mut());
        if !ExprProperties::at(operands, self.schema)?.is_constant()
            || matches!(*expr, Expr::Unary(UnaryOperator::Negative, _))
        {
            return Ok(None);
        }
        let Some(offset) = offset else {
            return Ok(Some(*expr));
        };
        let literal = |expr: &Expr| expr.to_string().parse::<u32>().ok().map(u64::from);
        if let Some((count, offset)) = literal(&expr).zip(literal(&offset)) {
            return Ok(Some(*number(count + offset)));
        }
        // Either may be a string. A negative LIMIT means no limit, and a negative OFFSET means none.
        let numeric = |expr: Expr| Expr::Binary(bracketed(expr), Operator::Add, number(0));
        let (count, offset) = (numeric(*expr), numeric(*offset));
        let skipped = functions::expr("max", vec![offset, *number(0)]);
        let sum = Expr::Binary(Box::new(count.clone()), Operator::Add, Box::new(skipped));
        let is_negative = Expr::Binary(Box::new(count), Operator::Less, number(0));
        let rows = functions::expr("iif", vec![is_negative, *unlimited(), sum]);
        Ok(Some(cast(rows, Affinity::Integer)))
    }

    fn in_own_order(&self, compound: &mut Select, rows: &Expr) -> Result<bool> {
        let keys = compound.order_by.iter().map(|term| {
            let at = match properties::without_collation(&term.expr) {
                Expr::Id(name) => self.position(name, &compound.body.select),
                other => contents::position(other),
            };
            Some(key(at?, term))
        });
        let Some(keys) = keys.collect::<Option<Vec<Key>>>() else {
            return Ok(false);
        };
        let has_changed = self.limit_arms(compound, &keys, rows)?;
        if has_changed {
            compound.order_by = keys.into_iter().map(|(_, term)| term).collect();
        }
        Ok(has_changed)
    }

    /// Returns the index of the result column that has a name. An alias takes precedence.
    fn position(&self, name: &Name, arm: &OneSelect) -> Option<usize> {
        let OneSelect::Select { columns, .. } = arm else {
            return None;
        };
        let is_named = |column: &ResultColumn| {
            let shown = self.shown_name(column);
            shown.is_some_and(|it| it.as_str().eq_ignore_ascii_case(name.as_str()))
        };
        let has_alias = |it: &ResultColumn| matches!(it, ResultColumn::Expr(_, Some(alias)) if alias.is_explicit());
        let aliased = columns.iter().position(|it| has_alias(it) && is_named(it));
        aliased.or_else(|| columns.iter().position(is_named))
    }

    /// Returns the name that a result column has for the client.
    fn shown_name(&self, column: &ResultColumn) -> Option<Name> {
        let ResultColumn::Expr(expr, alias) = column else {
            return None;
        };
        Some(match (row_values::unwrapped(expr), alias) {
            (_, Some(alias)) if alias.is_explicit() => alias.name().clone(),
            (Expr::Qualified(table, name), _) if self.is_rowid(expr) => {
                let table = self.tables.table(table.as_str())?.btree()?;
                let alias = table.get_rowid_alias_column();
                let alias = alias.and_then(|(_, column)| column.name.clone());
                alias.map_or_else(|| name.clone(), Name::exact)
            }
            (Expr::Qualified(_, name), _) => name.clone(),
            (_, Some(alias)) => alias.name().clone(),
            (expr, None) => Name::exact(expr.to_string()),
        })
    }

    fn is_rowid(&self, expr: &Expr) -> bool {
        let Expr::Qualified(table, name) = expr else {
            return false;
        };
        let table = self.tables.table(table.as_str());
        table.is_some_and(|table| match table.get_column_by_name(name.as_str()) {
            Some((_, column)) => column.is_rowid_alias(),
            None => is_rowid(name.as_str()) && table.btree().is_some(),
        })
    }

    /// Limits the arms of a compound query to their first `rows` in the order of `keys`.
    fn limit_arms(&self, compound: &mut Select, keys: &[Key], rows: &Expr) -> Result<bool> {
        let first = CompoundSelect {
            operator: CompoundOperator::UnionAll,
            select: compound.body.select.clone(),
        };
        let others = compound.body.compounds.iter().cloned();
        let mut arms: Vec<CompoundSelect> = std::iter::once(first).chain(others).collect();
        // The arms up to the last operator that removes duplicates form a set.
        let is_set = |arm: &CompoundSelect| arm.operator != CompoundOperator::UnionAll;
        let in_set = arms.iter().rposition(is_set).map_or(0, |last| last + 1);
        if keys.is_empty() && in_set == 0 {
            return Ok(false);
        }
        let Some(movable) = self.movable(&mut arms, keys, in_set > 0)? else {
            return Ok(false);
        };
        if !movable.contains(&true) || movable.contains(&false) && arms.iter().any(is_filter) {
            return Ok(false);
        }
        let OneSelect::Select { columns, .. } = &compound.body.select else {
            return Ok(false);
        };
        let names = columns.iter().map(|column| self.shown_name(column));
        let Some(names) = names.collect::<Option<Vec<Name>>>() else {
            return Ok(false);
        };
        // The side with an equality probably has fewer rows.
        if let [left, right, ..] = arms.as_mut_slice()
            && right.operator == CompoundOperator::Intersect
            && !has_equality(&left.select)
            && has_equality(&right.select)
            && self.can_probe(&mut left.select, &right.select)?
        {
            std::mem::swap(&mut left.select, &mut right.select);
        }
        let mut limited = Vec::new();
        let mut probes = 0;
        for (nth, arm) in arms.iter().enumerate().filter(|(_, it)| !is_filter(it)) {
            let alias = Name::exact(format!("part:{nth}"));
            let mut condition = None;
            for filter in arms.iter().skip(nth).filter(|it| is_filter(it)) {
                let mut probed = filter.select.clone();
                probes += 1;
                if probes > MAX_PROBES || !self.can_probe(&mut probed, &arm.select)? {
                    return Ok(false);
                }
                let probe = probe(probed, filter.operator, &alias);
                condition = properties::both(condition, Some(Box::new(probe)));
            }
            let is_in_set = nth < in_set;
            let has_table = matches!(arm.select, OneSelect::Select { from: Some(_), .. });
            let is_sorted = is_in_set || !keys.is_empty();
            let select = if condition.is_some()
                || has_table && is_sorted && movable.get(nth) == Some(&true)
            {
                let sorted = self.sorted(arm.select.clone(), keys, is_in_set);
                first_rows(sorted, condition, rows, &alias, &names)
            } else {
                arm.select.clone()
            };
            let operator = match is_in_set {
                true => CompoundOperator::Union,
                false => CompoundOperator::UnionAll,
            };
            limited.push(CompoundSelect { operator, select });
        }
        compound.body.select = limited.remove(0).select;
        compound.body.compounds = limited;
        Ok(true)
    }

    /// Returns for each arm whether it sorts its rows as the whole query does, and can move into a subquery. Returns
    /// `None` if the query must remain as it is.
    fn movable(
        &self,
        arms: &mut [CompoundSelect],
        keys: &[Key],
        compares_all: bool,
    ) -> Result<Option<Vec<bool>>> {
        let mut results: Vec<Vec<&Expr>> = Vec::new();
        for arm in arms {
            let OneSelect::Select { columns, from, .. } = &mut arm.select else {
                return Ok(None);
            };
            // The reference of a recursive common table expression to itself must not be nested.
            let mut reads_cte = false;
            if let Some(from) = from {
                from_clause::tables(from, &mut |table| {
                    let called = properties::called(table);
                    reads_cte |= matches!(table, SelectTable::Table(..))
                        && called.is_none_or(|it| self.tables.table(it.as_str()).is_none());
                });
            }
            let found = ExprProperties::at(properties::shown(columns), self.schema)?;
            if reads_cte || found.collates || found.volatile {
                return Ok(None);
            }
            results.push(
                columns
                    .iter()
                    .filter_map(column)
                    .map(row_values::unwrapped)
                    .collect(),
            );
        }
        let width = results.first().map_or(0, Vec::len);
        if results.iter().any(|it| it.len() != width) || keys.iter().any(|(at, _)| *at >= width) {
            return Ok(None);
        }
        let mut movable = vec![true; results.len()];
        for at in 0..width {
            let values: Vec<&Expr> = results
                .iter()
                .filter_map(|it| it.get(at).copied())
                .collect();
            if values.iter().any(|it| has_affinity(it)) {
                for (is_movable, value) in movable.iter_mut().zip(&values) {
                    *is_movable &= with_type_of(value, Expr::default()).is_some();
                }
            }
            let terms = keys.iter().filter(|(key, _)| *key == at);
            let terms: Vec<&Expr> = terms.map(|(_, term)| &*term.expr).collect();
            if terms.is_empty() && !compares_all {
                continue;
            }
            let collations: Vec<_> = values.iter().map(|it| self.collation(it)).collect();
            let Some(Some(first)) = collations.first() else {
                return Ok(None);
            };
            // Another collation in ORDER BY would separate rows that count as duplicates.
            let is_overridden = terms.iter().any(|it| matches!(it, Expr::Collate(..)));
            if compares_all && is_overridden && first != "BINARY" {
                return Ok(None);
            }
            // The first arm that has a column other than the rowid determines the collation.
            let is_determined = values
                .first()
                .is_some_and(|it| matches!(it, Expr::Qualified(..)) && !self.is_rowid(it));
            for (is_movable, collation) in movable.iter_mut().zip(&collations) {
                let is_same = collation.as_ref() == Some(first);
                if !is_same && !is_determined {
                    return Ok(None);
                }
                *is_movable &= is_same;
            }
        }
        Ok(Some(movable))
    }

    /// Returns the collation of an expression without COLLATE.
    fn collation(&self, expr: &Expr) -> Option<String> {
        match row_values::unwrapped(expr) {
            Expr::Cast { expr: inner, .. } | Expr::Unary(UnaryOperator::Positive, inner) => {
                self.collation(inner)
            }
            column @ Expr::Qualified(..) => {
                self.tables.kind(column)?;
                Some(self.tables.collation(column)?.to_ascii_uppercase())
            }
            Expr::MergedColumn(_) | Expr::Parenthesized(_) => None,
            _ => Some("BINARY".to_owned()),
        }
    }

    /// Whether an index finds each distinct row of `left` in `right`, without reading any row of `right` twice.
    fn can_probe(&self, right: &mut OneSelect, left: &OneSelect) -> Result<bool> {
        let (
            OneSelect::Select {
                columns,
                from: Some(from),
                where_clause,
                group_by: None,
                ..
            },
            OneSelect::Select { columns: left, .. },
        ) = (right, left)
        else {
            return Ok(false);
        };
        let called = properties::called(&from.select);
        let Some(table) = called.and_then(|it| self.tables.table(it.as_str())) else {
            return Ok(false);
        };
        let mut names = Vec::new();
        for (right, left) in columns.iter().zip(left) {
            match (column(right), column(left)) {
                (Some(right @ Expr::Qualified(table, name)), Some(left))
                    if Some(table) == called
                        && self.tables.kind(right) == self.tables.kind(left) =>
                {
                    names.push((right, name.as_str()));
                }
                _ => return Ok(false),
            }
        }
        let has_all = self
            .schema
            .get_indices(MAIN, table.get_name())
            .any(|index| {
                let is_compared = |key: &&IndexColumn| {
                    let declared = table.columns().get(key.pos_in_table);
                    key.expr.is_none()
                        && declared.is_some_and(|it| it.collation() == key.collation)
                        && names
                            .iter()
                            .any(|(_, it)| it.eq_ignore_ascii_case(&key.name))
                };
                let compared = index.columns.iter().take_while(is_compared).count();
                index.where_clause.is_none()
                    && (compared == names.len() || index.unique && compared == index.columns.len())
            });
        Ok((has_all || names.iter().any(|(it, _)| self.is_rowid(it)))
            && from.joins.is_empty()
            && matches!(*from.select, SelectTable::Table(_, _, None))
            && !ExprProperties::at(where_clause.as_deref_mut(), self.schema)?.volatile)
    }

    /// Returns the rows of an arm in the order of `keys`. Those of a set are distinct, and sorted by all columns.
    fn sorted(&self, mut arm: OneSelect, keys: &[Key], is_in_set: bool) -> Select {
        let mut order_by = Vec::new();
        if let OneSelect::Select {
            distinctness,
            columns,
            from,
            ..
        } = &mut arm
        {
            let own = from.as_ref().filter(|from| from.joins.is_empty());
            let own = own.and_then(|from| properties::called(&from.select));
            let is_unique = |it: &Expr| {
                matches!(it, Expr::Qualified(table, _) if Some(table) == own) && self.is_rowid(it)
            };
            if is_in_set && !columns.iter().filter_map(column).any(is_unique) {
                *distinctness = Some(Distinctness::Distinct);
            }
            let is_key = |at: usize| {
                let mut keys = keys.iter();
                keys.any(|(key, term)| *key == at && !matches!(*term.expr, Expr::Collate(..)))
            };
            let rest = (0..columns.len()).filter(|at| is_in_set && !is_key(*at));
            let rest = rest.map(|at| {
                let term = SortedColumn {
                    expr: number(at + 1),
                    order: None,
                    nulls: None,
                };
                (at, term)
            });
            for (at, term) in keys.iter().cloned().chain(rest) {
                let expr = columns.get(at).and_then(column);
                if !expr.is_some_and(is_literal_or_parameter) {
                    order_by.push(term);
                }
                if expr.is_some_and(is_unique) {
                    break;
                }
            }
            for (at, column) in columns.iter_mut().enumerate() {
                if let ResultColumn::Expr(_, alias) = column {
                    *alias = Some(As::As(inner_name(at)));
                }
            }
        }
        Select {
            order_by,
            ..properties::alone(arm)
        }
    }
}

/// Returns a term of ORDER BY that refers to a result column by its position.
fn key(at: usize, term: &SortedColumn) -> Key {
    let expr = match &*term.expr {
        Expr::Collate(_, name) => Box::new(Expr::Collate(number(at + 1), name.clone())),
        _ => number(at + 1),
    };
    let (order, nulls) = (term.order, term.nulls);
    (at, SortedColumn { expr, order, nulls })
}

fn is_filter(arm: &CompoundSelect) -> bool {
    matches!(
        arm.operator,
        CompoundOperator::Intersect | CompoundOperator::Except
    )
}

fn has_equality(arm: &OneSelect) -> bool {
    let mut terms = Vec::new();
    if let OneSelect::Select {
        where_clause: Some(condition),
        ..
    } = arm
    {
        properties::parts(condition, &mut terms);
    }
    terms
        .into_iter()
        .any(|term| properties::sides(term).is_some())
}

fn has_affinity(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::Qualified(..) | Expr::Cast { .. } | Expr::Subquery(_) | Expr::MergedColumn(_)
    )
}

/// Returns an expression that has the value of `column`, which a subquery defines as `expr`, and the type of `expr`. The
/// affinity of a compound query depends on such types, for example on a sum never being a string.
fn with_type_of(expr: &Expr, column: Expr) -> Option<Expr> {
    let column = Box::new(column);
    match row_values::unwrapped(expr) {
        constant if is_literal_or_parameter(constant) => Some(constant.clone()),
        Expr::Cast { type_name, .. } => {
            let name = type_name.as_ref().map_or("", |it| it.name.as_str());
            (Affinity::of_written_type(name) != Affinity::Real).then_some(*column)
        }
        Expr::FunctionCall { .. }
        | Expr::FunctionCallStar { .. }
        | Expr::Binary(_, Operator::ArrowRight | Operator::ArrowRightShift, _) => Some(*column),
        Expr::Binary(_, Operator::Concat, _) => {
            let empty = Box::new(Expr::Literal(Literal::String("''".to_owned())));
            Some(Expr::Binary(column, Operator::Concat, empty))
        }
        Expr::Binary(..) | Expr::Unary(UnaryOperator::Negative, _) => {
            Some(Expr::Binary(column, Operator::Multiply, number(1)))
        }
        other => has_affinity(other).then_some(*column),
    }
}

#[allow(clippy::unnecessary_box_returns)]
fn unlimited() -> Box<Expr> {
    Box::new(Expr::Unary(UnaryOperator::Negative, number(1)))
}

/// Returns the name of a result column in the subquery that an arm becomes.
fn inner_name(at: usize) -> Name {
    Name::exact(format!("column:{at}"))
}

/// Builds the condition that the current row of the subquery `left` is in `right`, or for EXCEPT that it is not.
fn probe(mut right: OneSelect, operator: CompoundOperator, left: &Name) -> Expr {
    if let OneSelect::Select {
        distinctness,
        columns,
        where_clause,
        ..
    } = &mut right
    {
        // An index on the arm's own condition could return the same rows for every probe.
        let own = where_clause.take().map(|it| properties::not_indexed(*it));
        let equal = properties::shown(columns).enumerate().map(|(at, column)| {
            let value = Box::new(Expr::Qualified(left.clone(), inner_name(at)));
            Expr::Binary(Box::new(column.clone()), Operator::Is, value)
        });
        let terms = equal.chain(own).map(|term| Some(Box::new(term)));
        *where_clause = terms.fold(None, properties::both);
        *columns = vec![ResultColumn::Expr(number(1), None)];
        *distinctness = None;
    }
    let mut query = properties::alone(right);
    query.limit = Some(first_row());
    let exists = Expr::Exists(Box::new(query));
    match operator {
        CompoundOperator::Except => Expr::Unary(UnaryOperator::Not, Box::new(exists)),
        _ => exists,
    }
}

/// Builds an arm that returns the first rows of `sorted` that meet a condition on the table `alias`.
fn first_rows(
    mut sorted: Select,
    condition: Option<Box<Expr>>,
    rows: &Expr,
    alias: &Name,
    names: &[Name],
) -> OneSelect {
    let values: Vec<Expr> = match &sorted.body.select {
        OneSelect::Select { columns, .. } => columns.iter().filter_map(column).cloned().collect(),
        OneSelect::Values(_) => Vec::new(),
    };
    let read = |query: Select, alias: &Name, name: &dyn Fn(usize, &Name) -> Name, where_clause| {
        let columns = names.iter().enumerate().map(|(at, shown)| {
            let column = Expr::Qualified(alias.clone(), inner_name(at));
            let typed = values
                .get(at)
                .and_then(|it| with_type_of(it, column.clone()));
            let column = typed.unwrap_or(column);
            ResultColumn::Expr(Box::new(column), Some(As::As(name(at, shown))))
        });
        OneSelect::Select {
            distinctness: None,
            columns: columns.collect(),
            from: Some(subquery(query, Some(alias.clone()))),
            where_clause,
            group_by: None,
            window_clause: Vec::new(),
        }
    };
    let mut alias = alias.clone();
    if condition.is_some() {
        // The LIMIT keeps the order, and keeps the condition from being evaluated for duplicates.
        sorted.limit = Some(limit(unlimited()));
        sorted = properties::alone(read(sorted, &alias, &|at, _| inner_name(at), condition));
        alias = Name::exact(format!("{}:first", alias.as_str()));
    }
    sorted.limit = Some(limit(Box::new(rows.clone())));
    read(sorted, &alias, &|_, shown| shown.clone(), None)
}
