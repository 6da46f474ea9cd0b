//! LIMIT pushdown: no arm of a compound query needs to return more rows than the whole query.
//!
//! ```sql
//! SELECT a FROM t UNION SELECT b FROM u ORDER BY 1 LIMIT 5 OFFSET 10
//! SELECT a FROM (SELECT DISTINCT a FROM t ORDER BY 1 LIMIT 15)
//!     UNION SELECT b FROM (SELECT DISTINCT b FROM u ORDER BY 1 LIMIT 15) ORDER BY 1 LIMIT 5 OFFSET 10
//! ```
//!
//! An index can then provide the first rows of each arm. The operands of INTERSECT and EXCEPT are only sorted, and the
//! [merge](super::merge_compound) stops reading them at the limit. ORDER BY and LIMIT may also belong to a query that
//! reads the compound query without filtering it.
//!
//! Names must be [qualified](crate::qualify_names).

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions as functions;
use ferrolite_sql_runtime::rule::{self, Rule, RuleKind, Snapshot, Stage};
use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::clauses::column;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties, bracketed};
use ferrolite_sql_syntax::ast::scope::affinity::cast;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::edits::build::{limit, number};
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, Limit, OneSelect, Operator, Select, SelectTable, UnaryOperator};

use super::arms::{Arms, sorts_like_reader};
use super::columns::{self, Key};
use super::nesting::unlimited;
use crate::affinity::Tables;
use crate::push_down_predicates::PushDown;

/// Runs within [predicate pushdown](crate::push_down_predicates), for each compound query and each query
/// whose conditions have all moved down.
pub(crate) const RULE: Rule<Query<'static>> = Rule {
    name: "push_down_limit",
    kind: RuleKind::Optimization,
    applies: |it| it.query.limit.is_some(),
    apply: |it| {
        it.push.done += usize::from(push(it.query, it.push.tables, it.push.schema)?);
        Ok(())
    },
};

/// One query of a statement.
pub(crate) struct Query<'a> {
    query: &'a mut Select,
    push: PushDown<'a>,
}

impl Stage for Query<'static> {
    type Input<'a> = Query<'a>;

    fn snapshot(input: &Query<'_>) -> Snapshot {
        Snapshot::of(input.push.done)
    }
}

/// Runs [`RULE`] for a query.
pub(crate) fn run(push: &mut PushDown<'_>, query: &mut Select) -> Result {
    let mut input = Query {
        query,
        push: push.nested(),
    };
    rule::run(&[RULE], &mut input, push.trace)?;
    push.done += input.push.done;
    Ok(())
}

/// Returns whether it has changed the query.
fn push(query: &mut Select, tables: &Tables, schema: &Schema) -> Result<bool> {
    let rows = needed_rows(query.limit.clone(), schema)?;
    if query.body.compounds.is_empty() {
        return rows.map_or(Ok(false), |rows| {
            push_into_from(query, rows, tables, schema)
        });
    }
    let Some(keys) = columns::own_keys(query, tables) else {
        return Ok(false);
    };
    let arms = Arms::of(query, keys, rows, tables, schema)?;
    Ok(arms.map(|arms| arms.sort(query)).is_some())
}

/// Passes ORDER BY and LIMIT to the compound query that a query reads. The rule then runs for that one.
fn push_into_from(
    query: &mut Select,
    rows: Expr,
    tables: &Tables,
    schema: &Schema,
) -> Result<bool> {
    let OneSelect::Select {
        distinctness: None,
        columns: shown,
        from: Some(from),
        where_clause,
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
    let found = ExprProperties::at(properties::shown(shown), schema)?;
    if select.body.compounds.is_empty()
        || select.limit.is_some()
        || !from.joins.is_empty()
        || found.aggregates
        || found.windows
        || found.volatile
    {
        return Ok(false);
    }
    let keys = query.order_by.iter().map(|term| {
        let expr = match contents::position(properties::without_collation(&term.expr)) {
            Some(at) => column(shown.get(at)?)?,
            None => properties::without_collation(&term.expr),
        };
        match expr {
            Expr::Qualified(table, name) if table == alias.name() => {
                let at = columns::position(name, &select.body.select, tables)?;
                Some(Key::new(at, term)).filter(|key| sorts_like_reader(select, key, tables))
            }
            _ => None,
        }
    });
    let keys = match (query.order_by.is_empty(), select.order_by.is_empty()) {
        (true, _) => columns::own_keys(select, tables),
        (false, true) => keys.collect(),
        (false, false) => None,
    };
    let Some(keys) = keys else {
        return Ok(false);
    };
    if Arms::of(select, keys.clone(), Some(rows.clone()), tables, schema)?.is_none() {
        return Ok(false);
    }
    // A filter might read the rows through an automatic index, in another order.
    if where_clause.is_none() {
        query.order_by.clear();
    }
    select.order_by = keys.iter().map(Key::term).collect();
    // The engine reads only decimal numbers as the bare LIMIT of a compound query.
    select.limit = Some(limit(match rows.to_string().parse::<u32>() {
        Ok(count) => number(count),
        Err(_) => Expr::Parenthesized(vec![Box::new(rows)]),
    }));
    Ok(true)
}

/// Returns LIMIT plus OFFSET, unless the number of rows is unlimited or cannot be computed twice.
fn needed_rows(clause: Option<Limit>, schema: &Schema) -> Result<Option<Expr>> {
    let Some(Limit {
        mut expr,
        mut offset,
    }) = clause
    else {
        return Ok(None);
    };
    let operands = std::iter::once(&mut *expr).chain(offset.as_deref_mut());
    if !ExprProperties::at(operands, schema)?.is_constant()
        || matches!(*expr, Expr::Unary(UnaryOperator::Negative, _))
    {
        return Ok(None);
    }
    let Some(offset) = offset else {
        return Ok(Some(*expr));
    };
    let literal = |expr: &Expr| expr.to_string().parse::<u32>().ok().map(u64::from);
    if let Some((count, offset)) = literal(&expr).zip(literal(&offset)) {
        return Ok(Some(number(count + offset)));
    }
    // Either may be a string. A negative LIMIT means no limit, and a negative OFFSET means none.
    let numeric = |expr: Expr| Expr::Binary(bracketed(expr), Operator::Add, Box::new(number(0)));
    let (count, offset) = (numeric(*expr), numeric(*offset));
    let skipped = functions::expr("max", vec![offset, number(0)]);
    let sum = Expr::Binary(Box::new(count.clone()), Operator::Add, Box::new(skipped));
    let is_negative = Expr::Binary(Box::new(count), Operator::Less, Box::new(number(0)));
    let rows = functions::expr("iif", vec![is_negative, *unlimited(), sum]);
    Ok(Some(cast(rows, Affinity::Integer)))
}
