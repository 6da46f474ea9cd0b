//! Index selection: of several indexes, the one whose leading columns narrow the search most is used.
//!
//! ```sql
//! SELECT * FROM document WHERE tenant = ? AND id IN (?, ?) ORDER BY made
//! SELECT * FROM document INDEXED BY document_key WHERE tenant = ?1 AND id IN (?2, ?3) ORDER BY made
//! ```
//!
//! The engine counts an IN only on the first column of an index, and then ignores the other columns. It also prefers an
//! index that provides the order or covers the query to one that serves a further condition. Here the
//! [access paths](super::access_path) are compared by all their columns. The engine searches the chosen index by
//! equalities and a range, and [skips](crate::conditions::seek_past_rejected_rows) to the values of lists.
//! If only the chosen index begins with the column of a list, the [other conditions are hidden](super::leading_list)
//! instead, which takes fewer steps.
//!
//! Under LIMIT, and for `min()` or `max()`, an index that provides the order is chosen unless another one is much better.
//! The rule applies where the order of the tables is fixed. A command of a trigger cannot have INDEXED BY, so a subquery
//! finds its rowids.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::clauses::{self, Change};
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::row_values::{self, unwrapped};
use ferrolite_sql_syntax::ast::scope::{self, Scope};
use ferrolite_sql_syntax::ast::tables::has_rowid;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::ast::{chains, from_clause, patterns};
use ferrolite_sql_syntax::edits::build;
use limbo_core::schema::{Index, Schema};
use limbo_core::{WalkControl, walk_expr_mut};
use turso_parser::ast::{
    Expr, Indexed, JoinConstraint, OneSelect, Operator, QualifiedName, ResultColumn, Select,
    SelectTable, SortedColumn, Stmt, UnaryOperator,
};

use super::access_path::AccessPath;
use super::common_equality::{common_equality, distribute};
use super::join_order_for_limit::{is_measured, max_excess};
use super::leading_list::{listed_column, search_list};
use super::query::{self, Query, Set};
use crate::access_paths::{in_search, narrow_index};
use crate::conditions::conjuncts_of;
use crate::join_order::as_source;
use crate::subqueries::columns::References;

/// The path that is chosen for a table.
enum Choice {
    Index {
        hint: Indexed,
        /// Equalities alone serve it, which the engine estimates well.
        is_plain: bool,
        /// The column of a list by which the engine finds this index without the hint.
        listed: Option<String>,
    },
    /// Together with this equality, each side of the query's only OR has a better index than the equality alone.
    Union(Expr),
}

/// Returns whether a subquery has been added. `is_command` is set for a command of a trigger.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, is_command: bool) -> Result<bool> {
    visit::selects_done(stmt, scope, Mode::NAMES, |select, outer| {
        rewrite_query(select, outer, is_command)
    })?;
    let Some(change) = Change::in_any_order(stmt).filter(|it| it.with.is_none()) else {
        return Ok(false);
    };
    let (tbl_name, condition) = (change.table, change.condition);
    if !has_rivals(tbl_name, &mut [&mut *condition], scope.schema) {
        return Ok(false);
    }
    let mut query = query_of(tbl_name, None, ResultColumn::Star, condition);
    let choices = choose(&mut query, &[], false, scope)?;
    let (hint, is_plain) = match choices.into_iter().next().flatten() {
        Some(Choice::Index {
            listed: Some(column),
            ..
        }) if !is_command => {
            search_list(condition, &column);
            return Ok(false);
        }
        Some(Choice::Index { hint, is_plain, .. }) => (hint, is_plain),
        Some(Choice::Union(equality)) => {
            distribute(condition, &equality);
            return Ok(false);
        }
        None => return Ok(false),
    };
    if !is_command {
        *change.indexed = Some(hint);
        return Ok(false);
    }
    let table = scope.schema.get_btree_table(MAIN, tbl_name.name.as_str());
    let rowid = scope::ROWID
        .into_iter()
        .find(|it| table.as_ref().is_some_and(|of| of.get_column(it).is_none()));
    let Some(rowid) = rowid.filter(|_| !is_plain) else {
        return Ok(false);
    };
    let rowid = Expr::Qualified(tbl_name.name.clone(), build::name(rowid));
    let rows = query_of(tbl_name, Some(hint), build::shown(rowid.clone()), condition);
    // The command is not rewritten after ANALYZE.
    let weight = in_search::greatest_weight(&rowid);
    let listed = Expr::in_select(rowid, false, properties::alone(rows));
    *condition = Expr::binary(listed, Operator::And, weight);
    Ok(true)
}

/// Returns the choice for each table of a query, or nothing.
fn choose(
    one: &mut OneSelect,
    order_by: &[SortedColumn],
    has_limit: bool,
    outer: &Scope<'_>,
) -> Result<Vec<Option<Choice>>> {
    let computed = properties::shown(clauses::columns_mut(one));
    let computed =
        ExprProperties::at(computed.filter(|it| !patterns::is_column(it)), outer.schema)?;
    let Some(mut query) = query::Clauses::of(one, order_by) else {
        return Ok(Vec::new());
    };
    let extreme = extreme(query.columns).filter(|_| query.group_by.is_empty());
    let reads_all = computed.windows || computed.direct_aggregates && query.group_by.is_empty();
    let stops_early = has_limit && !reads_all || extreme.is_some();
    let scope = Scope::for_from(Some(query.from), outer);
    let condition = searchable(query.condition, &scope)?;
    query.condition = condition.as_ref();
    query.order_by = extreme.as_ref().map_or(order_by, std::slice::from_ref);
    let Some(query) = query.analyse(&scope) else {
        return Ok(Vec::new());
    };
    // The engine may turn such a LEFT JOIN into an inner join, and start with its table.
    let mut tables = query.tables.iter();
    if tables.any(|it| it.is_left && !it.filters.terms.iter().all(|it| it.needs != 0)) {
        return Ok(Vec::new());
    }
    let all = 0..query.tables.len();
    Ok(all.map(|at| path(&query, at, stops_early)).collect())
}

/// Returns the choice for the table at a position.
fn path(query: &Query<'_>, at: usize, stops_early: bool) -> Option<Choice> {
    let source = query.tables.get(at).filter(|it| it.hint.is_none())?;
    let (table, conditions) = (source.table?, source.joined_by());
    let before: Set = (1 << at) - 1;
    let paths = query.paths(at, conditions, |term| term.needs & !before == 0);
    let order = |path: &AccessPath<'_>| {
        let is_first = at == 0 && query.keys.first().is_some_and(|it| it.table == 0);
        let order = path.order(&query.keys, query.key_count);
        order.filter(|_| is_first && !query.sorts_groups)
    };
    // The path is an equality on a column that begins a unique composite key and another index, such as a tenant.
    let is_shared = |path: &AccessPath<'_>| {
        let alike = || paths.iter().filter(|it| it.begins_like(path));
        let is_key = |it: &Index| it.unique && it.columns.len() > 1;
        (path.equal, path.searched()) == (1, 1)
            && alike().count() > 1
            && alike().any(|it| it.index.is_some_and(is_key))
    };
    let rank = |path: &AccessPath<'_>| {
        let index = path.index;
        (
            path.finds_null,
            is_shared(path),
            std::cmp::Reverse((path.searched(), path.is_bounded)),
            order(path).is_none(),
            !index.is_none_or(|it| query.is_covered_by(at, it)),
            index.map(|it| narrow_index::width(it, table)),
        )
    };
    let has_statistics = query.rows(at).is_some();
    let widest = paths.iter();
    let widest = widest.filter(|path| !paths.iter().any(|other| other.extends(path)));
    let best = widest.min_by(|one, other| {
        let keys = |path: &AccessPath<'_>| (path.is_unique, path.is_whole_key);
        // Several columns of a unique key usually find the rows of one parent.
        let fraction = |path: &AccessPath<'_>| {
            let is_part = path.equal > 1 && path.index.is_some_and(|it| it.unique);
            path.fraction * if is_part && !has_statistics { 0.5 } else { 1.0 }
        };
        (keys(other).cmp(&keys(one)))
            .then(fraction(one).total_cmp(&fraction(other)))
            .then_with(|| rank(one).cmp(&rank(other)))
    })?;
    let by_rowid = paths.iter().any(|it| it.index.is_none() && it.equal > 0);
    let by_union = conditions.choices.iter().any(|sides| {
        let fractions = sides.iter().map(|it| query.filtered(at, it));
        !best.is_whole_key && fractions.sum::<f64>() < best.fraction
    });
    if by_rowid {
        return None;
    }
    // No hint can name a partial index, and a list may be long enough for a range alone to be better.
    let is_uncertain = paths.iter().any(|it| {
        let by_list = best.starts_with_list && best.equal < 2;
        it.hint().is_none() && best.searched() < 2
            || by_list && it.searched() > 0 && !it.begins_like(best)
    });
    if is_uncertain {
        return None;
    }
    let ordered = paths.iter().filter(|it| order(it).is_some());
    let ordered = ordered.min_by(|one, other| {
        let keys = |path: &AccessPath<'_>| order(path).map(|it| it.keys);
        (one.fraction.total_cmp(&other.fraction))
            .then(keys(other).cmp(&keys(one)))
            .then_with(|| rank(one).cmp(&rank(other)))
    });
    let sorts_all = query.tables.len() == 1 && query.key_count > 0 && ordered.is_none();
    let is_wide = best.searched() < 2 && (!stops_early || sorts_all);
    // Even if each side has an index of its own, the engine may prefer the equality.
    if is_wide && let Some(equality) = common_equality(query, best) {
        return Some(Choice::Union(equality.clone()));
    }
    if by_union {
        return None;
    }
    if is_wide {
        let terms = conditions.terms.iter();
        let terms: Vec<_> = terms.filter(|it| it.needs & !before == 0).collect();
        let skips = paths
            .iter()
            .filter_map(|it| Some((it, it.rows_with_skip(&terms, query.schema)?)));
        if let Some((path, rows)) = skips.min_by(|one, other| one.1.total_cmp(&other.1))
            && best.searched() > 0
            && query.rows(at).is_some_and(|all| rows < all * best.fraction)
        {
            return Some(Choice::Index {
                hint: path.hint()?,
                is_plain: false,
                listed: None,
            });
        }
    }
    let is_close = |path: &AccessPath<'_>| {
        !best.is_whole_key && path.fraction <= best.fraction * max_excess(query, path)
    };
    // Without ORDER BY, the rows of a WITHOUT ROWID table are still sorted by its key.
    let is_sorted_by_key = query.key_count == 0 && table.btree().is_some_and(|it| !has_rowid(&it));
    let is_key = |path: &&AccessPath<'_>| path.index.is_some_and(|it| it.unique);
    if stops_early && is_sorted_by_key && paths.iter().filter(is_key).any(is_close) {
        return None;
    }
    let (best, is_needed) = match ordered {
        // The engine gives up the order for an older index that is a little cheaper.
        Some(path) if stops_early && is_close(path) => {
            let is_complete = order(path).is_some_and(|it| it.is_complete);
            let has_filter = best.searched() > 0 && is_measured(query);
            (path, is_complete && (path.searched() > 0 || has_filter))
        }
        _ => {
            let mut rivals = paths.iter();
            let is_contested = is_sorted_by_key
                || ordered.is_some_and(|it| it.equal > 0 && !is_close(it))
                || rivals.any(|it| {
                    let is_known = has_statistics && it.equal > 0 || is_shared(it);
                    is_known && !it.begins_like(best)
                });
            let is_enough = is_contested && !best.starts_with_list;
            (best, best.searched() > usize::from(!is_enough))
        }
    };
    if !is_needed {
        return None;
    }
    Some(Choice::Index {
        hint: best.hint()?,
        is_plain: !best.uses_list && !best.is_bounded,
        listed: listed_column(query, best, &paths),
    })
}

/// A trigger is not rewritten after ANALYZE, which may make the engine prefer a scan to the search of a list. With
/// `is_command`, such an index is therefore named.
fn rewrite_query(select: &mut Select, outer: &Scope<'_>, is_command: bool) -> Result {
    if !contents::arms(select).any(|(one, order_by)| is_candidate(one, order_by, outer.schema)) {
        return Ok(());
    }
    let around = Scope::for_query(select, outer);
    let has_limit = select.limit.is_some();
    // The arms of a compound may be merged in the order of their indexes.
    if has_limit && !select.body.compounds.is_empty() && !select.order_by.is_empty() {
        return Ok(());
    }
    for (one, order_by) in contents::arms(select) {
        if !is_candidate(one, order_by, outer.schema) {
            continue;
        }
        let choices = choose(one, order_by, has_limit, &around)?;
        let Some((_, from, where_clause)) = from_clause::of_arm(one) else {
            continue;
        };
        for ((table, _), choice) in properties::tables(from).zip(choices) {
            match (choice, table, &mut *where_clause) {
                (
                    Some(Choice::Index {
                        listed: Some(column),
                        ..
                    }),
                    _,
                    Some(condition),
                ) if !is_command => search_list(condition, &column),
                (Some(Choice::Index { hint, .. }), SelectTable::Table(_, _, place), _) => {
                    *place = Some(hint);
                }
                (Some(Choice::Union(equality)), _, Some(condition)) => {
                    distribute(condition, &equality);
                }
                _ => {}
            }
        }
    }
    Ok(())
}

/// Whether a query has a fixed order of tables, and one of them [has rivals](has_rivals).
fn is_candidate(one: &mut OneSelect, order_by: &mut [SortedColumn], schema: &Schema) -> bool {
    let OneSelect::Select {
        columns,
        from: Some(from),
        where_clause,
        ..
    } = one
    else {
        return false;
    };
    let mut conditions: Vec<&mut Expr> = where_clause.as_deref_mut().into_iter().collect();
    let mut tables = vec![&*from.select];
    for join in &mut from.joins {
        if !properties::is_cross(join.operator) && !properties::is_left(join.operator) {
            return false;
        }
        tables.push(&join.table);
        if let Some(JoinConstraint::On(on)) = &mut join.constraint {
            conditions.push(on);
        }
    }
    if conditions.is_empty() {
        return false;
    }
    conditions.extend(order_by.iter_mut().map(|it| &mut *it.expr));
    conditions.extend(properties::shown(columns).filter(|it| patterns::extreme(it).is_some()));
    tables.into_iter().any(|table| {
        matches!(table, SelectTable::Table(name, _, None) if has_rivals(name, &mut conditions, schema))
    })
}

/// Whether a table has several indexes, of which one is composite, and the conditions or sort keys name the second
/// column of one or the first columns of two. A WITHOUT ROWID table is always sorted by its key.
fn has_rivals(table: &QualifiedName, conditions: &mut [&mut Expr], schema: &Schema) -> bool {
    let indexes: Vec<&Index> = (schema.get_indices(MAIN, table.name.as_str()))
        .map(|it| &**it)
        .collect();
    let seconds = || indexes.iter().filter_map(|it| it.columns.get(1));
    if indexes.len() < 2 || seconds().next().is_none() {
        return false;
    }
    let table = schema.get_btree_table(MAIN, table.name.as_str());
    let mut found = table.is_some_and(|it| !has_rowid(&it));
    let mut leading = None;
    let mut look = |expr: &mut Expr| {
        if let Some(name) = narrow_index::column_name(expr) {
            let mut firsts = indexes.iter().filter_map(|it| it.columns.first());
            if let Some(first) = firsts.find(|it| it.name.eq_ignore_ascii_case(name)) {
                found |= *leading.get_or_insert(first.pos_in_table) != first.pos_in_table;
            }
            found |= seconds().any(|it| it.expr.is_some() || it.name.eq_ignore_ascii_case(name));
        }
        Ok(WalkControl::Continue)
    };
    let mut conditions = conditions.iter_mut();
    conditions.all(|it| walk_expr_mut(it, &mut look).is_ok()) && found
}

/// Builds `SELECT column FROM table WHERE condition`.
fn query_of(
    table: &QualifiedName,
    hint: Option<Indexed>,
    column: ResultColumn,
    condition: &Expr,
) -> OneSelect {
    let from = build::from_table(as_source(table, hint));
    build::filtered(vec![column], Some(from), Some(Box::new(condition.clone())))
}

/// Returns the argument of `min()` or `max()` as a term of ORDER BY. The engine stops at the first row only if the call is
/// the whole result.
fn extreme(columns: &[ResultColumn]) -> Option<SortedColumn> {
    let [ResultColumn::Expr(call, _)] = columns else {
        return None;
    };
    let Expr::FunctionCall { args, .. } = &**call else {
        return None;
    };
    let only = args.first().filter(|_| patterns::extreme(call).is_some())?;
    Some(build::sorted(only.clone(), None))
}

/// Returns a condition as the search sees it. It skips to the values of a list that a unary `+` hides from the engine,
/// but not to those of a subquery that returns rows or depends on the query.
fn searchable(condition: Option<&Expr>, scope: &Scope<'_>) -> Result<Option<Expr>> {
    let mut terms = Vec::new();
    for part in conjuncts_of(condition) {
        let term = match part {
            Expr::Unary(UnaryOperator::Positive, list)
                if matches!(unwrapped(list), Expr::InList { .. }) =>
            {
                unwrapped(list)
            }
            _ => part,
        };
        if let Expr::InSelect { lhs, rhs, .. } = term
            && (row_values::values(lhs).is_some()
                || References::of(&mut Expr::Subquery(rhs.clone()), scope)?.own)
        {
            continue;
        }
        terms.push(term.clone());
    }
    Ok(chains::chain(terms, Operator::And))
}
