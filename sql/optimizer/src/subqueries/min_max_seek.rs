//! `min()` and `max()` read one row of an index, whatever surrounds them.
//!
//! ```sql
//! SELECT coalesce(max(id), 0) + 1 FROM t
//! SELECT coalesce(max(e), 0) + 1 FROM (SELECT max(id) AS e FROM t)
//!
//! SELECT max(at), v FROM t
//! SELECT max(at), v FROM t WHERE at IS (SELECT max(at) AS e FROM t)
//! ```
//!
//! The engine stops at the first row only if the aggregate is the whole result of a query on one table. Such a query
//! therefore finds the value. The outer query remains an aggregate query, so that the call keeps its meaning in every
//! clause. The inner query has these variants:
//!
//! - `min()` gets a lower bound, because the engine would step over the NULLs one by one.
//! - `a IN (1, 2)` on the index column before the argument becomes one arm of a UNION ALL for each value.
//! - A join or a compound query is sorted, with LIMIT 1.
//!
//! If one index has the order of the argument and another finds the rows, the engine may scan the first. A unary `+`
//! before the argument prevents that, unless the statistics show that the condition accepts a large share of the rows.

use ferrolite_sql_functions as functions;
use ferrolite_sql_functions::Extreme;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::json::{may_have_subtype, reads_subtype};
use ferrolite_sql_syntax::ast::patterns::{extreme, is_column, is_literal_or_parameter};
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::{Origin, Scope, aliased_in};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use ferrolite_sql_syntax::edits::build::{self, derived, from_table, limit, number};
use ferrolite_sql_syntax::edits::split;
use limbo_core::schema::{Index, IndexColumn};
use turso_parser::ast::{
    As, CompoundOperator, CompoundSelect, Expr, FromClause, Name, OneSelect, Operator,
    ResultColumn, Select, SelectTable, SortOrder, SortedColumn, Stmt, UnaryOperator,
};

use super::columns::{self, References, own};
use crate::access_paths::cost::MAX_EXCESS;
use crate::access_paths::statistics;
use crate::conditions::{conjuncts_of, in_operand, lower_bound};

/// The result column of the inner query.
const VALUE: &str = "ferrolite_extreme";
/// A longer IN list is not split.
const MAX_ARMS: usize = 32;

/// Returns whether it has changed the statement.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<bool> {
    let mut has_changed = false;
    visit::selects_done(stmt, scope, Mode::NAMES, |select, outer| {
        let scope = Scope::for_query(select, outer);
        split::sort_compound_by_position(select);
        for (one, order_by) in contents::arms(select) {
            has_changed |= one_select(one, order_by, &scope)?;
        }
        Ok(())
    })?;
    Ok(has_changed)
}

/// The only aggregate of a query.
#[derive(PartialEq)]
struct Call {
    extreme: Extreme,
    argument: Expr,
}

/// What a query evaluates after it has read its rows.
struct Usage<'s> {
    scope: &'s Scope<'s>,
    call: Option<Call>,
    has_bare_column: bool,
    /// Another aggregate, a window function, a subquery or an unknown name.
    has_other: bool,
    /// A function that reads the JSON subtype, which the value would lose in a subquery.
    reads_subtype: bool,
    /// The explicit aliases of the result.
    aliases: Vec<String>,
}

impl Visitor for Usage<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Some(extreme) = extreme(expr)
            && let Expr::FunctionCall {
                args,
                order_by,
                filter_over,
                ..
            } = &*expr
            && let [argument] = args.as_slice()
            && order_by.is_empty()
            && filter_over.filter_clause.is_none()
        {
            let argument = unwrapped(argument).clone();
            let call = Call { extreme, argument };
            self.has_other |= self.call.as_ref().is_some_and(|known| *known != call);
            self.call = Some(call);
        } else if is_column(expr) {
            let is_alias = matches!(expr, Expr::Id(name)
                if self.aliases.iter().any(|it| it.eq_ignore_ascii_case(name.as_str())));
            match self.scope.column(expr) {
                Some(found) => self.has_bare_column |= found.depth == 0,
                None => self.has_other |= !is_alias,
            }
        } else if contents::is_aggregate(expr)
            || contents::is_window(expr)
            || contents::is_subquery(expr)
        {
            self.has_other = true;
        } else {
            self.reads_subtype |= reads_subtype(expr);
            return Ok(Descend::Yes);
        }
        Ok(Descend::No)
    }
}

fn one_select(
    one: &mut OneSelect,
    order_by: &mut [SortedColumn],
    outer: &Scope<'_>,
) -> Result<bool> {
    let is_grouped = contents::is_grouped(one);
    let OneSelect::Select {
        columns,
        from: Some(from),
        where_clause,
        group_by,
        window_clause,
        ..
    } = one
    else {
        return Ok(false);
    };
    if is_grouped || !window_clause.is_empty() {
        return Ok(false);
    }
    let scope = Scope::for_from(Some(from), outer);
    let is_alone = group_by.is_none()
        && matches!(columns.as_slice(), [ResultColumn::Expr(only, _)] if extreme(only).is_some());
    // An unqualified name in WHERE may refer to a result alias.
    let mut uses_alias = false;
    if let Some(condition) = where_clause.as_deref_mut() {
        visit::all_exprs(condition, &scope, Mode::SYNTAX, |expr, _| {
            if let Expr::Id(name) | Expr::Name(name) = &*expr {
                uses_alias |=
                    aliased_in(columns, name.as_str()).is_some() && own(expr, &scope).is_none();
            }
        })?;
    }
    let aliases = columns.iter().filter_map(|column| match column {
        ResultColumn::Expr(_, Some(alias)) if alias.is_explicit() => Some(alias.name().as_str()),
        _ => None,
    });
    let mut usage = Usage {
        scope: &scope,
        call: None,
        has_bare_column: contents::has_star(columns),
        has_other: uses_alias,
        reads_subtype: false,
        aliases: aliases.map(str::to_owned).collect(),
    };
    let mut evaluated: Vec<&mut Expr> = properties::shown(columns).collect();
    evaluated.extend(group_by.as_mut().and_then(|it| it.having.as_deref_mut()));
    evaluated.extend(order_by.iter_mut().map(|term| &mut *term.expr));
    for expr in &mut evaluated {
        visit::expr(expr, &scope, &mut usage)?;
    }
    let (Some(mut call), false) = (usage.call, usage.has_other) else {
        return Ok(false);
    };
    if usage.reads_subtype && may_have_subtype(&mut call.argument) {
        return Ok(false);
    }
    let Some(access) = access(&mut call, from, where_clause.as_deref(), &scope)? else {
        return Ok(false);
    };
    let argument = match access {
        Access::Filter if is_alone => Expr::Unary(UnaryOperator::Positive, Box::new(call.argument)),
        Access::Filter => return Ok(false),
        Access::Engine | Access::Seek { bound: None } if is_alone && !usage.has_bare_column => {
            return Ok(false);
        }
        Access::Engine | Access::Sort if usage.has_bare_column => return Ok(false),
        _ if usage.has_bare_column => {
            let condition = ExprProperties::at(where_clause.as_deref_mut(), scope.schema)?;
            if condition.volatile || condition.queries {
                return Ok(false);
            }
            let mut value = call.query(access, from, where_clause.as_deref());
            if !value.body.compounds.is_empty() {
                let column = call.on(Expr::Id(Name::exact(VALUE.to_owned())));
                value = properties::alone(select(column, from_table(derived(value, None)), None));
            }
            let value = Box::new(Expr::Subquery(Box::new(value)));
            let is_extreme = Expr::Binary(Box::new(call.argument), Operator::Is, value);
            *where_clause = properties::both(where_clause.take(), Some(Box::new(is_extreme)));
            return Ok(true);
        }
        _ => {
            let value = call.query(access, from, where_clause.take().as_deref());
            *from = from_table(derived(value, None));
            Expr::Id(Name::exact(VALUE.to_owned()))
        }
    };
    for expr in evaluated {
        visit::exprs(expr, &scope, Mode::SYNTAX, |expr, _| {
            if extreme(expr).is_some()
                && let Expr::FunctionCall { args, .. } = expr
            {
                *args = vec![Box::new(argument.clone())];
                return Ok(Descend::No);
            }
            Ok(Descend::Yes)
        })?;
    }
    Ok(true)
}

/// How the row with the minimum or maximum is found.
enum Access {
    /// An index has the argument after the columns that WHERE fixes, or begins with it and soon reaches a matching row.
    /// `bound` is a value below all others but NULL.
    Seek { bound: Option<Expr> },
    /// Like `Seek`, once for each of these conditions, which together replace WHERE.
    Arms(Vec<Expr>),
    /// An index may have the order, and the engine decides.
    Engine,
    /// An index has the order, but another one finds the rows.
    Filter,
    /// An index on one of several tables has the order.
    Sort,
}

/// Returns `None` if no index has the order of the argument.
fn access(
    call: &mut Call,
    from: &FromClause,
    condition: Option<&Expr>,
    scope: &Scope<'_>,
) -> Result<Option<Access>> {
    let schema = scope.schema;
    let Some(origin) = own(&call.argument, scope).and_then(|column| column.origin()) else {
        return Ok(may_match_expression(&mut call.argument, scope)?.then_some(Access::Engine));
    };
    let is_indexed = columns::is_indexed(&origin, schema);
    if has_several_tables(from) {
        return Ok(is_indexed.then_some(Access::Sort));
    }
    let indexes = columns::indexes(&origin, schema);
    let has_argument = |index: &&Index| index.columns.iter().any(|it| columns::is_key(it, &origin));
    if !is_indexed && !indexes.iter().any(has_argument) {
        return Ok(None);
    }
    if scope.sources.iter().any(|source| source.table().is_none()) {
        return Ok(Some(Access::Engine));
    }
    let terms = conjuncts_of(condition);
    let fixed: Vec<_> = terms.iter().map(|it| fixed_column(it, scope)).collect();
    let term_of = |key: &IndexColumn| {
        let mut fixed = fixed.iter();
        fixed.position(|it| it.as_ref().is_some_and(|it| columns::is_key(key, it)))
    };
    // The terms that fix the leading columns of an index, and whether the argument is the next one.
    let prefixes = indexes.iter().filter(|index| index.where_clause.is_none());
    let prefixes = prefixes.map(|index| {
        let prefix: Vec<usize> = index.columns.iter().map_while(term_of).collect();
        let is_next = match index.columns.get(prefix.len()) {
            Some(next) => columns::is_key(next, &origin),
            None => columns::is_rowid(&origin),
        };
        (prefix, is_next)
    });
    let longest = prefixes.max_by_key(|(prefix, is_next)| (prefix.len(), *is_next));
    let (prefix, is_next) = longest.unwrap_or_default();
    if !is_next && !prefix.is_empty() {
        let is_frequent = |index: &&Index| {
            let rows = statistics::rows_per_first_value(index, schema);
            let both = rows.zip(statistics::row_count(&index.table_name, schema));
            index.columns.first().and_then(term_of).is_some()
                && both.is_some_and(|(rows, all)| all <= rows * MAX_EXCESS)
        };
        let is_equality = matches!(terms[..], [Expr::Binary(_, Operator::Equals, _)]);
        if is_indexed && is_equality && indexes.iter().any(is_frequent) {
            return Ok(Some(Access::Seek { bound: None }));
        }
        let is_partial = |index: &&Index| index.where_clause.is_some() && has_argument(index);
        return Ok(Some(match indexes.iter().any(is_partial) {
            true => Access::Engine,
            false => Access::Filter,
        }));
    }
    if !is_next && !is_indexed {
        return Ok(Some(Access::Engine));
    }
    let is_list = |at: &usize| matches!(terms.get(*at), Some(Expr::InList { .. }));
    if let Some(list) = prefix.iter().copied().find(is_list) {
        let arms = arms(&terms, list, &origin, scope)?;
        return Ok(Some(arms.map_or(Access::Filter, Access::Arms)));
    }
    let skips_nulls = call.extreme == Extreme::Min && prefix.len() == terms.len();
    let bound = lower_bound(&origin).filter(|_| skips_nulls);
    Ok(Some(Access::Seek { bound }))
}

/// Whether an argument without a collation of its own may be the key of an index on an expression.
fn may_match_expression(argument: &mut Expr, scope: &Scope<'_>) -> Result<bool> {
    let [source] = scope.sources.as_slice() else {
        return Ok(false);
    };
    let has_expression = |index: &Index| index.columns.iter().any(|key| key.expr.is_some());
    let is_indexed = source.table().is_some_and(|table| {
        let mut indexes = scope.schema.get_indices(MAIN, table.get_name());
        indexes.any(|index| has_expression(index))
    });
    if !is_indexed {
        return Ok(false);
    }
    let found = ExprProperties::at([&mut *argument], scope.schema)?;
    let names = References::of(argument, scope)?;
    Ok(names.own && !names.unknown && !found.collates && !found.queries && !found.aggregates)
}

/// Whether a FROM clause is a join or a compound query, also inside a subquery that returns all of its rows.
fn has_several_tables(from: &FromClause) -> bool {
    !from.joins.is_empty()
        || matches!(&*from.select, SelectTable::Select { select, .. }
            if select.limit.is_none()
                && (!select.body.compounds.is_empty()
                    || matches!(&select.body.select, OneSelect::Select { from: Some(from), group_by: None, .. }
                        if has_several_tables(from))))
}

/// Returns the column that a condition restricts to one value or to a list of values.
fn fixed_column(term: &Expr, scope: &Scope<'_>) -> Option<Origin> {
    match term {
        Expr::Binary(left, Operator::Equals | Operator::Is, right) => {
            match (own(left, scope), own(right, scope)) {
                (Some(column), None) | (None, Some(column)) => column.origin(),
                _ => None,
            }
        }
        Expr::IsNull(operand) => own(operand, scope)?.origin(),
        _ => own(in_operand(term)?, scope)?.origin(),
    }
}

/// Returns the conjunction of `terms` for each value of the IN list among them, which is at `list`.
fn arms(
    terms: &[&Expr],
    list: usize,
    argument: &Origin,
    scope: &Scope<'_>,
) -> Result<Option<Vec<Expr>>> {
    let Some(Expr::InList { lhs, rhs, .. }) = terms.get(list) else {
        return Ok(None);
    };
    let others = terms.iter().enumerate().filter(|(at, _)| *at != list);
    let others = others.map(|(_, term)| Some(properties::bracketed((*term).clone())));
    let mut others = others.fold(None, properties::both);
    let found = ExprProperties::at(others.as_deref_mut(), scope.schema)?;
    // The results of the arms are compared without the column's collation.
    let column = argument
        .column
        .and_then(|at| argument.table.columns().get(at));
    if column.is_some_and(|column| column.collation_opt().is_some())
        || found.volatile
        || found.queries
        || !(1..=MAX_ARMS).contains(&rhs.len())
        || !rhs.iter().all(|value| is_literal_or_parameter(value))
    {
        return Ok(None);
    }
    let arms = rhs.iter().map(|value| {
        let equal = Expr::Binary(lhs.clone(), Operator::Equals, value.clone());
        properties::both(Some(Box::new(equal)), others.clone()).map(|it| *it)
    });
    Ok(arms.collect())
}

impl Call {
    fn on(&self, argument: Expr) -> Expr {
        functions::expr(self.extreme.name(), vec![argument])
    }

    /// Builds a query whose few rows include the minimum or maximum.
    fn query(&self, access: Access, from: &FromClause, condition: Option<&Expr>) -> Select {
        let argument = || Box::new(self.argument.clone());
        let condition = condition.cloned().map(Box::new);
        let aggregate = |condition| select(self.on(*argument()), from.clone(), condition);
        match access {
            Access::Seek { bound: Some(bound) } => {
                let range = Expr::Binary(argument(), Operator::GreaterEquals, Box::new(bound));
                let condition = properties::both(condition, Some(Box::new(range)));
                properties::alone(aggregate(condition))
            }
            Access::Arms(conditions) => {
                let mut arms = conditions.into_iter().map(Box::new);
                let mut query = properties::alone(aggregate(arms.next()));
                let others = arms.map(|condition| CompoundSelect {
                    operator: CompoundOperator::UnionAll,
                    select: aggregate(Some(condition)),
                });
                query.body.compounds = others.collect();
                query
            }
            Access::Sort => {
                let is_min = self.extreme == Extreme::Min;
                let not_null = is_min.then(|| Box::new(Expr::NotNull(argument())));
                let condition = properties::both(condition, not_null);
                let order = (!is_min).then_some(SortOrder::Desc);
                Select {
                    order_by: vec![build::sorted(number(1), order)],
                    limit: Some(limit(number(1))),
                    ..properties::alone(select(*argument(), from.clone(), condition))
                }
            }
            Access::Seek { bound: None } | Access::Engine | Access::Filter => {
                properties::alone(aggregate(condition))
            }
        }
    }
}

fn select(value: Expr, from: FromClause, where_clause: Option<Box<Expr>>) -> OneSelect {
    let alias = As::As(Name::exact(VALUE.to_owned()));
    let column = ResultColumn::Expr(Box::new(value), Some(alias));
    build::filtered(vec![column], Some(from), where_clause)
}
