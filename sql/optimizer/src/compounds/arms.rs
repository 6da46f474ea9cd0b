//! Sorts each arm of a compound query in the order of the whole query.
//!
//! UNION, INTERSECT and EXCEPT return their rows sorted by all columns, so these follow the terms of ORDER BY as further
//! keys. Names must be [qualified](crate::qualify_names).

use ferrolite_sql_syntax::ast::clauses::{self, column};
use ferrolite_sql_syntax::ast::equivalence::may_repeat_group_term;
use ferrolite_sql_syntax::ast::patterns::is_literal_or_parameter;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::{from_clause, row_values};
use ferrolite_sql_syntax::edits::build::limit;
use limbo_core::schema::Schema;
use turso_parser::ast::{
    CompoundOperator, Distinctness, Expr, Name, OneSelect, Select, SelectTable,
};

use super::columns::{self, Key};
use super::merge_compound;
use super::nesting::{self, unlimited};
use crate::affinity::Tables;

/// A row passes through up to one merge for each arm.
const MAX_MERGED_ARMS: usize = 16;

/// How the arms of a compound query are sorted.
pub(super) struct Arms<'t> {
    tables: &'t Tables,
    arms: Vec<Arm>,
    /// The terms of ORDER BY.
    keys: Vec<Key>,
    /// The names of the result columns.
    names: Vec<Name>,
    /// LIMIT plus OFFSET.
    rows: Option<Expr>,
    /// The query or its reader has a LIMIT, even if `rows` is unknown.
    has_limit: bool,
    is_merged: bool,
}

struct Arm {
    /// It precedes or follows an operator other than UNION ALL, so its duplicates do not count.
    is_in_set: bool,
    /// It can move into a subquery.
    is_movable: bool,
    /// Its first rows suffice for the first rows of the query.
    is_limited: bool,
    /// For each column, the collation of the compound query if the arm's own differs.
    collations: Vec<Option<Name>>,
}

impl<'t> Arms<'t> {
    /// Plans the sorts of a compound query of which the first `rows` in the order of `keys` are needed. Returns `None` if
    /// no arm can be limited, and the arms cannot be merged.
    pub(super) fn of(
        compound: &mut Select,
        keys: Vec<Key>,
        rows: Option<Expr>,
        tables: &'t Tables,
        schema: &Schema,
    ) -> Result<Option<Self>> {
        for arm in properties::members(compound) {
            if !is_plain(arm, tables, schema)? || may_repeat_group_term(arm) {
                return Ok(None);
            }
        }
        Ok(Self::plan(compound, keys, rows, tables))
    }

    fn plan(
        compound: &Select,
        keys: Vec<Key>,
        rows: Option<Expr>,
        tables: &'t Tables,
    ) -> Option<Self> {
        let others = &compound.body.compounds;
        let arms_through = |is_it: fn(CompoundOperator) -> bool| {
            let last = others.iter().rposition(|arm| is_it(arm.operator));
            last.map_or(0, |last| last + 2)
        };
        let in_set = arms_through(|it| it != CompoundOperator::UnionAll);
        let filtered =
            arms_through(|it| matches!(it, CompoundOperator::Intersect | CompoundOperator::Except));
        let selects = clauses::arms(compound);
        let arms = selects.clone().enumerate().map(|(nth, select)| Arm {
            is_in_set: nth < in_set,
            is_movable: true,
            is_limited: rows.is_some()
                && nth >= filtered
                && (nth < in_set || !keys.is_empty())
                && has_table(select),
            collations: Vec::new(),
        });
        let first = clauses::columns(&compound.body.select);
        let names = first.iter().map(|it| columns::shown_name(it, tables));
        let mut plan = Self {
            tables,
            arms: arms.collect(),
            names: names.collect::<Option<_>>()?,
            keys,
            has_limit: rows.is_some() || compound.limit.is_some(),
            rows,
            is_merged: false,
        };
        let width = plan.names.len();
        let results: Vec<Vec<&Expr>> = selects.clone().map(results).collect();
        if results.iter().any(|it| it.len() != width)
            || plan.keys.iter().any(|it| it.column >= width)
        {
            return None;
        }
        for at in 0..width {
            let values = results.iter().filter_map(|it| it.get(at).copied());
            plan.add_column(at, &values.collect::<Vec<_>>(), in_set > 0)?;
        }
        let has_order = !plan.keys.is_empty() || in_set == plan.arms.len();
        plan.is_merged = has_order
            && selects.clone().any(has_table)
            && plan.arms.len() <= MAX_MERGED_ARMS
            && plan.arms.iter().all(|arm| arm.is_movable);
        (plan.is_merged || plan.arms.iter().any(|arm| arm.is_limited)).then_some(plan)
    }

    /// Accounts for the types and collations of the `values` that the arms have in a column. Returns `None` if the query
    /// must remain as it is.
    fn add_column(&mut self, at: usize, values: &[&Expr], has_set: bool) -> Option<()> {
        let has_affinity = values.iter().any(|it| nesting::has_affinity(it));
        let keys = || self.keys.iter().filter(|key| key.column == at);
        let is_compared = has_set || keys().next().is_some();
        let is_overridden = keys().any(|key| key.collation.is_some());
        // The first COLLATE or column other than the rowid determines the collation. In a subquery, any value but a constant does.
        let first = values.iter().find(|it| !is_literal_or_parameter(it));
        let first = first.filter(|_| is_compared);
        for (arm, value) in self.arms.iter_mut().zip(values) {
            let mut other = None;
            if let Some(first) = first.filter(|_| !is_literal_or_parameter(value)) {
                let collation = columns::collation(first, self.tables)?;
                // Another collation in ORDER BY would separate rows that count as duplicates.
                if has_set && is_overridden && collation != "BINARY" {
                    return None;
                }
                if columns::collation(value, self.tables).as_ref() != Some(&collation) {
                    let is_column = matches!(first, Expr::Qualified(..) | Expr::Collate(..));
                    (is_column && !columns::is_rowid(first, self.tables)).then_some(())?;
                    other = Some(Name::exact(collation));
                }
            }
            arm.is_movable &= !has_affinity || nesting::keeps_type(value);
            // DISTINCT would use the arm's own collation.
            arm.is_limited &= arm.is_movable && !(arm.is_in_set && other.is_some());
            arm.collations.push(other);
        }
        Some(())
    }

    /// Rewrites the compound query that this was planned for.
    pub(super) fn sort(self, compound: &mut Select) {
        let operators = compound.body.compounds.iter().map(|arm| arm.operator);
        let marker = merge_compound::marker(operators);
        let mut names = self.names.clone();
        for (nth, (select, arm)) in properties::members(compound).zip(&self.arms).enumerate() {
            if self.is_merged
                && nth + 1 == self.arms.len()
                && let Some(first) = names.first_mut()
            {
                first.clone_from(&marker);
            }
            if self.is_merged || arm.is_limited {
                let written = std::mem::replace(select, OneSelect::Values(Vec::new()));
                *select = nesting::nest(self.sorted(written, arm), nth, &names);
            }
        }
        compound.order_by = self.keys.iter().map(Key::term).collect();
        if self.is_merged && self.keys.is_empty() {
            compound.order_by.push(Key::ascending(0).term());
        }
    }

    /// Returns the query that sorts and limits one arm.
    fn sorted(&self, mut select: OneSelect, arm: &Arm) -> Select {
        let values = results(&select);
        let from = clauses::from(&select).filter(|it| it.joins.is_empty());
        let own = from.and_then(|it| properties::called(&it.select));
        let is_unique = |it: &Expr| {
            matches!(it, Expr::Qualified(table, _) if Some(table) == own)
                && columns::is_rowid(it, self.tables)
        };
        let is_key = |at: &usize| {
            let mut keys = self.keys.iter();
            keys.any(|key| key.column == *at && key.collation.is_none())
        };
        let rest = (0..values.len()).filter(|at| arm.is_in_set && !is_key(at));
        let mut order_by = Vec::new();
        for mut key in self.keys.iter().cloned().chain(rest.map(Key::ascending)) {
            let value = values.get(key.column);
            if key.collation.is_none() {
                key.collation = arm.collations.get(key.column).cloned().flatten();
            }
            if !value.is_some_and(|it| is_literal_or_parameter(it)) {
                order_by.push(key.term());
            }
            if value.is_some_and(|it| is_unique(it)) {
                break;
            }
        }
        if arm.is_limited
            && arm.is_in_set
            && !values.iter().any(|it| is_unique(it))
            && let OneSelect::Select { distinctness, .. } = &mut select
        {
            *distinctness = Some(Distinctness::Distinct);
        }
        // Any LIMIT keeps the order. The choice of access paths expects a query to stop early unless it is a bare `-1`.
        let rows = match &self.rows {
            Some(rows) if arm.is_limited => Box::new(rows.clone()),
            _ if self.has_limit => properties::bracketed(*unlimited()),
            _ => unlimited(),
        };
        Select {
            order_by,
            limit: Some(limit(rows)),
            ..properties::alone(select)
        }
    }
}

fn has_table(arm: &OneSelect) -> bool {
    matches!(arm, OneSelect::Select { from: Some(_), .. })
}

/// Returns the expressions of the result columns.
fn results(arm: &OneSelect) -> Vec<&Expr> {
    let exprs = clauses::columns(arm).iter().filter_map(column);
    exprs.map(row_values::unwrapped).collect()
}

/// Whether a compound query sorts by a key as a query that reads it does. The reader takes the collation from the first
/// arm, even if that returns a constant.
pub(super) fn sorts_like_reader(compound: &Select, key: &Key, tables: &Tables) -> bool {
    let value = |arm| results(arm).get(key.column).copied();
    let is_binary = |it| columns::collation(it, tables).is_some_and(|name| name == "BINARY");
    let mut others = compound.body.compounds.iter().map(|arm| &arm.select);
    key.collation.is_some()
        || !value(&compound.body.select).is_some_and(is_literal_or_parameter)
        || others.all(|arm| value(arm).is_some_and(is_binary))
}

/// Whether an arm reads no common table expression, and has no volatile function and no nested COLLATE in its result. The
/// reference of a recursive common table expression to itself must not be nested.
fn is_plain(arm: &mut OneSelect, tables: &Tables, schema: &Schema) -> Result<bool> {
    let OneSelect::Select { columns, from, .. } = arm else {
        return Ok(false);
    };
    let mut reads_cte = false;
    if let Some(from) = from {
        from_clause::tables(from, &mut |table| {
            let called = properties::called(table);
            reads_cte |= matches!(table, SelectTable::Table(..))
                && called.is_none_or(|it| tables.table(it.as_str()).is_none());
        });
    }
    let values = properties::shown(columns).map(|value| match value {
        Expr::Collate(inner, _) => &mut **inner,
        value => value,
    });
    let found = ExprProperties::at(values, schema)?;
    Ok(!reads_cte && !found.collates && !found.volatile)
}
