//! Analysis of a query with LIMIT: its tables, its sort keys, and the conditions that an index can serve.
//!
//! Names need not be qualified. A query with a name that cannot be resolved is not analysed.

use limbo_core::schema::{Column, Schema, Table};
use limbo_core::vdbe::CollationSeq;
use limbo_core::vdbe::affinity::Affinity;
use turso_parser::ast::{
    Expr, FromClause, Indexed, JoinConstraint, JoinOperator, JoinType, LikeOperator, Literal,
    NullsOrder, OneSelect, Operator, ResultColumn, Select, SelectTable, SortOrder, UnaryOperator,
};

use crate::ast::patterns;
use crate::ast::properties::{self, ExprProperties};
use crate::ast::row_values::unwrapped;
use crate::ast::scope::{ResolvedColumn, Scope, Source, aliased_in};
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::optimizer::top_n_sort;
use crate::workarounds::expression_indexes::is_same;

/// A bit set of the tables of a query.
pub(super) type Set = u32;

/// The assumed number of rows of a subquery after IN.
const LISTED: u32 = 25;

pub(super) struct Query<'a> {
    pub(super) schema: &'a Schema,
    pub(super) tables: Vec<QueryTable<'a>>,
    /// The leading terms of the order that the tables must be read in: those of ORDER BY, then of GROUP BY.
    pub(super) keys: Vec<Key<'a>>,
    /// The number of all such terms.
    pub(super) key_count: usize,
    /// The terms of GROUP BY.
    pub(super) groups: Vec<Key<'a>>,
    /// ORDER BY has a term that GROUP BY lacks, so all groups are sorted.
    pub(super) sorts_groups: bool,
    /// CROSS JOIN or USING fixes the order of the tables.
    pub(super) is_fixed: bool,
    scope: &'a Scope<'a>,
    columns: &'a [ResultColumn],
}

/// A table or subquery in FROM.
pub(super) struct QueryTable<'a> {
    /// `None` unless it is an ordinary table.
    pub(super) table: Option<&'a Table>,
    pub(super) hint: Option<&'a Indexed>,
    /// It is the right side of a LEFT JOIN.
    pub(super) is_left: bool,
    /// It is a subquery or a function that refers to tables on its left.
    pub(super) is_lateral: bool,
    /// The conditions that hold for every row of the result.
    pub(super) filters: Conditions<'a>,
    /// The conditions in the ON of its LEFT JOIN.
    pub(super) on: Conditions<'a>,
}

/// A conjunction of conditions on one table.
#[derive(Default)]
pub(super) struct Conditions<'a> {
    pub(super) terms: Vec<Term<'a>>,
    /// The sides of each OR.
    pub(super) choices: Vec<Vec<Conditions<'a>>>,
    /// All conjuncts that refer to this table only.
    pub(super) written: Vec<&'a Expr>,
    /// The number of conjuncts, on whichever tables.
    pub(super) count: usize,
}

/// A value of a row that an index may contain.
#[derive(Clone, Copy)]
pub(super) enum Operand<'a> {
    Rowid,
    Column(usize),
    Expr(&'a Expr),
}

impl PartialEq for Operand<'_> {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Rowid, Self::Rowid) => true,
            (Self::Column(one), Self::Column(other)) => one == other,
            (Self::Expr(one), Self::Expr(other)) => is_same(one, other),
            _ => false,
        }
    }
}

/// A comparison of an operand with values that do not depend on its row.
pub(super) struct Term<'a> {
    pub(super) operand: Operand<'a>,
    pub(super) test: Test,
    pub(super) collation: CollationSeq,
    /// The tables that the values come from.
    pub(super) needs: Set,
    /// The value is a column.
    pub(super) is_column: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Test {
    Equal,
    Null,
    /// IN, with this many values.
    List(u32),
    Above,
    Below,
}

/// A sort key that depends on one table.
#[derive(Clone, Copy)]
pub(super) struct Key<'a> {
    pub(super) table: usize,
    pub(super) operand: Operand<'a>,
    /// The key without COLLATE.
    pub(super) expr: &'a Expr,
    pub(super) collation: CollationSeq,
    pub(super) descends: bool,
    /// NULLS FIRST or NULLS LAST differs from the default, and the key can be NULL.
    pub(super) moves_nulls: bool,
    /// A unary `+` keeps the engine from using the order of an index.
    pub(super) has_plus: bool,
}

/// Whether a query has a LIMIT, and an order or a join.
pub(crate) fn may_apply(select: &Select) -> bool {
    let (
        Some(limit),
        OneSelect::Select {
            from: Some(from),
            group_by,
            ..
        },
    ) = (&select.limit, &select.body.select)
    else {
        return false;
    };
    let is_join = !from.joins.is_empty() || matches!(*from.select, SelectTable::Sub(..));
    let is_negative = matches!(*limit.expr, Expr::Unary(UnaryOperator::Negative, _));
    !is_negative
        && select.body.compounds.is_empty()
        && (!select.order_by.is_empty() || group_by.is_some() || is_join)
}

/// Returns what `decide` concludes about a query, if the query can stop early.
pub(super) fn analyse<T>(
    select: &mut Select,
    outer: &Scope<'_>,
    decide: impl FnOnce(&Query<'_>) -> Option<T>,
) -> Result<Option<T>> {
    if !may_apply(select) || reads_all_rows(select, outer.schema)? {
        return Ok(None);
    }
    let OneSelect::Select {
        columns,
        from: Some(from),
        where_clause,
        ..
    } = &select.body.select
    else {
        return Ok(None);
    };
    let around = Scope::for_query(select, outer);
    let mut scope = Scope::within(&around);
    scope.add_from(from);
    let mut query = Query {
        schema: outer.schema,
        tables: Vec::new(),
        keys: Vec::new(),
        key_count: 0,
        groups: Vec::new(),
        sorts_groups: false,
        is_fixed: false,
        scope: &scope,
        columns,
    };
    let is_known = query.add_tables(from).is_some()
        && query.add_keys(select).is_some()
        && query
            .add_conditions(from, where_clause.as_deref())
            .is_some();
    Ok(is_known.then(|| decide(&query)).flatten())
}

/// Whether a query has window functions, or aggregates without GROUP BY.
fn reads_all_rows(select: &mut Select, schema: &Schema) -> Result<bool> {
    let OneSelect::Select {
        columns, group_by, ..
    } = &mut select.body.select
    else {
        return Ok(true);
    };
    let sorted = select.order_by.iter_mut().map(|term| &mut *term.expr);
    let computed = properties::shown(columns).chain(sorted);
    let look = ExprProperties::at(computed.filter(|it| !patterns::is_column(it)), schema)?;
    Ok(look.windows
        || group_by
            .as_ref()
            .map_or(look.direct_aggregates, |it| it.exprs.is_empty()))
}

impl<'a> Query<'a> {
    fn add_tables(&mut self, from: &'a FromClause) -> Option<()> {
        let sources = &self.scope.sources;
        if sources.len() != from.joins.len() + 1 || sources.len() > Set::BITS as usize {
            return None;
        }
        let joined = from.joins.iter().map(|join| (&*join.table, join.operator));
        let written = std::iter::once((&*from.select, JoinOperator::Comma)).chain(joined);
        for ((written, operator), source) in written.zip(sources) {
            let is_natural = matches!(operator, JoinOperator::TypedJoin(Some(kind)) if kind.contains(JoinType::NATURAL));
            if properties::is_right(operator) || matches!(written, SelectTable::Sub(..)) {
                return None;
            }
            self.is_fixed |=
                properties::is_cross(operator) || is_natural || !source.merged.is_empty();
            let table = source.table().filter(|table| table.btree().is_some());
            let is_lateral = match written {
                SelectTable::Select { lateral, .. } => *lateral,
                SelectTable::TableCall(_, arguments, _) => {
                    let mut uses = arguments.iter().filter_map(|it| self.uses(it));
                    uses.any(|it| it.tables != 0)
                }
                SelectTable::Table(..) | SelectTable::Sub(..) => false,
            };
            self.tables.push(QueryTable {
                table: table.map(|table| &**table),
                hint: match written {
                    SelectTable::Table(_, _, hint) => hint.as_ref(),
                    _ => None,
                },
                is_left: properties::is_left(operator),
                is_lateral,
                filters: Conditions::default(),
                on: Conditions::default(),
            });
        }
        Some(())
    }

    /// Returns `None` if no index can provide the order.
    fn add_keys(&mut self, select: &'a Select) -> Option<()> {
        let sorted = select.order_by.iter().map_while(|term| {
            let descends = term.order == Some(SortOrder::Desc);
            self.key(&term.expr, descends, term.nulls)
        });
        let mut keys: Vec<Key<'a>> = Vec::new();
        for key in sorted {
            // The engine omits a repeated key, which changes the positions of the later ones.
            if keys.iter().any(|earlier| earlier.is(&key)) {
                break;
            }
            keys.push(key);
        }
        self.key_count = select.order_by.len();
        if let OneSelect::Select {
            group_by: Some(group_by),
            ..
        } = &select.body.select
        {
            let groups = group_by.exprs.iter();
            let groups = groups.map(|term| self.key(term, false, None));
            let mut groups: Vec<Key<'a>> = groups.collect::<Option<_>>()?;
            (keys.len() == self.key_count).then_some(())?;
            self.groups.clone_from(&groups);
            self.sorts_groups = keys.iter().any(|key| !groups.iter().any(|it| it.is(key)));
            groups.retain(|group| !keys.iter().any(|key| key.is(group)));
            keys.append(&mut groups);
            self.key_count = keys.len();
        }
        self.keys = keys;
        match self.keys.first() {
            Some(first) => self.is_indexed(first).then_some(()),
            None => (self.key_count == 0).then_some(()),
        }
    }

    fn key(&self, term: &'a Expr, descends: bool, nulls: Option<NullsOrder>) -> Option<Key<'a>> {
        let shown = top_n_sort::shown(core(term), self.columns)?;
        let (expr, has_plus) = match core(shown) {
            Expr::Unary(UnaryOperator::Positive, inner) => (core(inner), true),
            expr => (expr, false),
        };
        // Whether such a name refers to the alias or to the column depends on the clause.
        let uses = self.uses(expr).filter(|uses| !uses.may_use_alias)?;
        let (table, operand) = self.operand(expr, uses.tables)?;
        let column = self.column(table, operand);
        let may_be_null = operand != Operand::Rowid && column.is_none_or(|it| !it.notnull());
        let moved = match descends {
            true => NullsOrder::First,
            false => NullsOrder::Last,
        };
        let collation = explicit_collation(term).or_else(|| explicit_collation(shown));
        Some(Key {
            table,
            operand,
            expr,
            collation: collation
                .or(column.map(|it| it.collation()))
                .unwrap_or(CollationSeq::Binary),
            descends,
            moves_nulls: may_be_null && nulls == Some(moved),
            has_plus,
        })
    }

    fn add_conditions(&mut self, from: &'a FromClause, condition: Option<&'a Expr>) -> Option<()> {
        let mut known = Vec::new();
        for (at, join) in (1..).zip(&from.joins) {
            let is_left = properties::is_left(join.operator);
            self.add_merged_columns(at, is_left)?;
            let Some(JoinConstraint::On(on)) = &join.constraint else {
                continue;
            };
            if !is_left {
                properties::parts(on, &mut known);
                continue;
            }
            // A reference to a table further right is an error, and reordering must not hide it.
            self.is_fixed |= self.uses(on)?.tables >> at > 1;
            let on = self.conjunction(on)?.into_iter().nth(at)?;
            self.tables.get_mut(at)?.on = on;
        }
        if let Some(condition) = condition {
            properties::parts(condition, &mut known);
        }
        let filters = self.conditions(known)?;
        for (table, mut filters) in self.tables.iter_mut().zip(filters) {
            filters.terms.append(&mut table.filters.terms);
            table.filters = filters;
        }
        Some(())
    }

    /// Adds the equalities that USING or NATURAL implies for the table at `at`.
    fn add_merged_columns(&mut self, at: usize, is_left: bool) -> Option<()> {
        let sources = &self.scope.sources;
        let source = sources.get(at)?;
        for name in &source.merged {
            let own = source.column(name, 0)?;
            let other = sources.iter().find_map(|it| it.column(name, 0))?;
            let collation = collation_of(&other).unwrap_or(CollationSeq::Binary);
            for (column, value) in [(&own, &other), (&other, &own)] {
                let table = self.position(column.source)?;
                if !is_found_by(column.affinity(), value.affinity()) || is_left && table != at {
                    continue;
                }
                let term = Term {
                    operand: operand_of(column),
                    test: Test::Equal,
                    collation,
                    needs: 1 << self.position(value.source)?,
                    is_column: true,
                };
                let table = self.tables.get_mut(table)?;
                match is_left {
                    true => table.on.terms.push(term),
                    false => table.filters.terms.push(term),
                }
            }
        }
        Some(())
    }

    fn conjunction(&self, condition: &'a Expr) -> Option<Vec<Conditions<'a>>> {
        let mut parts = Vec::new();
        properties::parts(condition, &mut parts);
        self.conditions(parts)
    }

    /// Returns what a list of conjuncts requires of each table.
    fn conditions(&self, parts: Vec<&'a Expr>) -> Option<Vec<Conditions<'a>>> {
        let empty = |_| Conditions {
            count: parts.len(),
            ..Conditions::default()
        };
        let mut all: Vec<_> = self.tables.iter().map(empty).collect();
        for part in parts {
            if let Expr::Binary(_, Operator::Or, _) = part {
                let mut choices: Vec<_> = all.iter().map(|_| Vec::new()).collect();
                for side in disjuncts(part) {
                    for (choice, side) in choices.iter_mut().zip(self.conjunction(side)?) {
                        choice.push(side);
                    }
                }
                for (conditions, choice) in all.iter_mut().zip(choices) {
                    conditions.choices.push(choice);
                }
                continue;
            }
            let tables = self.uses(part)?.tables;
            if tables.is_power_of_two() {
                all.get_mut(tables.ilog2() as usize)?.written.push(part);
            }
            for comparison in comparisons(part) {
                if let Some((table, term)) = self.term(&comparison) {
                    all.get_mut(table)?.terms.push(term);
                }
            }
        }
        Some(all)
    }

    fn term(&self, comparison: &Comparison<'a>) -> Option<(usize, Term<'a>)> {
        let expr = core(comparison.operand);
        let (table, operand) = self.operand(expr, self.uses(expr)?.tables)?;
        let mut needs = 0;
        let mut sides = vec![comparison.operand];
        if let Some(value) = comparison.value {
            needs = self.uses(value)?.tables;
            is_found_by(self.scope.affinity(expr), self.scope.affinity(value)).then_some(())?;
            sides.insert(usize::from(!comparison.is_swapped), value);
        }
        let explicit = sides.iter().find_map(|side| explicit_collation(side));
        let mut columns = sides.iter().filter_map(|side| self.scope.column(side));
        let collation = comparison
            .collation
            .or(explicit)
            .or_else(|| columns.find_map(|it| collation_of(&it)));
        let term = Term {
            operand,
            test: comparison.test,
            collation: collation.unwrap_or(CollationSeq::Binary),
            needs,
            is_column: comparison.value.is_some_and(patterns::is_column),
        };
        (needs & 1 << table == 0).then_some((table, term))
    }

    /// Returns the table of an expression that refers to `tables`, if that is exactly one.
    fn operand(&self, expr: &'a Expr, tables: Set) -> Option<(usize, Operand<'a>)> {
        let column = self.scope.column(expr);
        let operand = column.map_or(Operand::Expr(expr), |it| operand_of(&it));
        (tables.is_power_of_two()).then(|| (tables.ilog2() as usize, operand))
    }

    fn column(&self, table: usize, operand: Operand<'_>) -> Option<&'a Column> {
        match operand {
            Operand::Column(at) => self.tables.get(table)?.table?.columns().get(at),
            Operand::Rowid | Operand::Expr(_) => None,
        }
    }

    fn position(&self, source: &Source) -> Option<usize> {
        let mut sources = self.scope.sources.iter();
        sources.position(|it| std::ptr::eq(it, source))
    }

    /// Returns what an expression refers to, or `None` if one of its names is not a column.
    fn uses(&self, expr: &Expr) -> Option<Uses<'_>> {
        let mut uses = Uses {
            query: self,
            tables: 0,
            may_use_alias: false,
            is_unresolved: false,
        };
        if patterns::is_column(expr) {
            uses.add(expr, self.scope);
        } else if !patterns::is_literal_or_parameter(expr) {
            visit::expr(&mut expr.clone(), self.scope, &mut uses).ok()?;
        }
        (!uses.is_unresolved).then_some(uses)
    }
}

impl<'a> QueryTable<'a> {
    /// Returns the conditions by which its rows can be found.
    pub(super) fn joined_by(&self) -> &Conditions<'a> {
        match self.is_left {
            true => &self.on,
            false => &self.filters,
        }
    }
}

impl Key<'_> {
    fn is(&self, other: &Self) -> bool {
        self.table == other.table && self.operand == other.operand
    }
}

/// The names in an expression.
struct Uses<'q> {
    query: &'q Query<'q>,
    tables: Set,
    /// An unqualified name is also the alias of another expression.
    may_use_alias: bool,
    is_unresolved: bool,
}

impl Uses<'_> {
    fn add(&mut self, name: &Expr, scope: &Scope<'_>) {
        let Some(column) = scope.column(name) else {
            self.is_unresolved |= std::ptr::addr_eq(scope, self.query.scope);
            return;
        };
        if let Some(table) = self.query.position(column.source) {
            self.tables |= 1 << table;
        }
        if let Expr::Id(name) | Expr::Name(name) = name
            && let Some(aliased) = aliased_in(self.query.columns, name.as_str())
        {
            self.may_use_alias |= scope.column(aliased).is_none_or(|other| {
                !std::ptr::eq(other.source, column.source) || other.column != column.column
            });
        }
    }
}

impl Visitor for Uses<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if patterns::is_column(expr) {
            self.add(expr, scope);
        }
        Ok(Descend::Yes)
    }
}

/// One way to read a condition as a test of an operand.
struct Comparison<'a> {
    operand: &'a Expr,
    test: Test,
    /// The value; for a list, the first that is not a literal or a parameter.
    value: Option<&'a Expr>,
    /// The value is written first.
    is_swapped: bool,
    /// The collation, if the operands do not determine it.
    collation: Option<CollationSeq>,
}

fn comparisons(condition: &Expr) -> Vec<Comparison<'_>> {
    let of = |operand, test, value| Comparison {
        operand,
        test,
        value,
        is_swapped: false,
        collation: None,
    };
    match condition {
        Expr::IsNull(operand) => vec![of(&**operand, Test::Null, None)],
        Expr::Binary(operand, Operator::Is, null) if **null == Expr::Literal(Literal::Null) => {
            vec![of(operand, Test::Null, None)]
        }
        Expr::Binary(left, operator, right) => {
            let (test, reverse) = match operator {
                Operator::Equals | Operator::Is => (Test::Equal, Test::Equal),
                Operator::Greater | Operator::GreaterEquals => (Test::Above, Test::Below),
                Operator::Less | Operator::LessEquals => (Test::Below, Test::Above),
                _ => return Vec::new(),
            };
            let swapped = Comparison {
                is_swapped: true,
                ..of(right, reverse, Some(&**left))
            };
            vec![of(left, test, Some(right)), swapped]
        }
        Expr::Between {
            lhs,
            not: false,
            start,
            end,
        } => vec![
            of(lhs, Test::Above, Some(start)),
            of(lhs, Test::Below, Some(end)),
        ],
        Expr::InList {
            lhs,
            not: false,
            rhs,
        } => {
            let count = u32::try_from(rhs.len()).unwrap_or(u32::MAX);
            let mut values = rhs.iter().map(|value| &**value);
            let value = values.find(|it| !patterns::is_literal_or_parameter(it));
            vec![of(lhs, Test::List(count), value)]
        }
        // A later rule adds the range of the prefix.
        Expr::Like {
            lhs,
            not: false,
            op: op @ (LikeOperator::Like | LikeOperator::Glob),
            rhs,
            ..
        } if may_have_prefix(rhs) => {
            let collation = Some(match op {
                LikeOperator::Like => CollationSeq::NoCase,
                _ => CollationSeq::Binary,
            });
            let bound = |test| Comparison {
                collation,
                ..of(lhs, test, None)
            };
            vec![bound(Test::Above), bound(Test::Below)]
        }
        Expr::InSelect {
            lhs, not: false, ..
        } => vec![of(lhs, Test::List(LISTED), None)],
        _ => Vec::new(),
    }
}

/// Whether a pattern may begin with something other than a wildcard.
fn may_have_prefix(pattern: &Expr) -> bool {
    match unwrapped(pattern) {
        Expr::Literal(Literal::String(quoted)) => !quoted
            .trim_start_matches('\'')
            .starts_with(['%', '_', '*', '?', '[']),
        Expr::Binary(first, Operator::Concat, _) => may_have_prefix(first),
        pattern => matches!(pattern, Expr::Variable(_)),
    }
}

fn disjuncts(condition: &Expr) -> Vec<&Expr> {
    let (mut rest, mut found) = (vec![condition], Vec::new());
    while let Some(next) = rest.pop() {
        match unwrapped(next) {
            Expr::Binary(left, Operator::Or, right) => rest.extend([&**right, &**left]),
            side => found.push(side),
        }
    }
    found
}

/// Returns an expression without the parentheses and COLLATE around it.
pub(super) fn core(expr: &Expr) -> &Expr {
    match unwrapped(expr) {
        Expr::Collate(inner, _) => core(inner),
        expr => expr,
    }
}

fn explicit_collation(expr: &Expr) -> Option<CollationSeq> {
    match unwrapped(expr) {
        Expr::Collate(_, name) => CollationSeq::new(name.as_str()).ok(),
        _ => None,
    }
}

fn collation_of(column: &ResolvedColumn<'_>) -> Option<CollationSeq> {
    let origin = column.origin()?;
    Some(origin.table.columns().get(origin.column?)?.collation())
}

fn operand_of<'a>(column: &ResolvedColumn<'_>) -> Operand<'a> {
    match column.column {
        Some(at) if !column.is_rowid() => Operand::Column(at),
        _ => Operand::Rowid,
    }
}

/// Whether an index can serve a comparison between operands of these affinities, because only the value is converted.
fn is_found_by(operand: Option<Affinity>, value: Option<Affinity>) -> bool {
    operand == value
        || operand.is_some_and(|it| it.is_numeric())
        || value.is_none_or(|it| it == Affinity::None)
}
