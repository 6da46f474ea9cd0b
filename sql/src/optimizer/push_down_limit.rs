//! LIMIT pushdown: no arm of a UNION ALL needs to return more rows than the whole query.
//!
//! ```sql
//! SELECT id FROM (SELECT id FROM t UNION ALL SELECT id FROM u) ORDER BY id LIMIT 5
//! SELECT id FROM (SELECT id FROM (SELECT id FROM t ORDER BY 1 LIMIT 5)
//!                 UNION ALL SELECT id FROM (SELECT id FROM u ORDER BY 1 LIMIT 5)) ORDER BY id LIMIT 5
//! ```
//!
//! An index can then provide the first rows of each arm. The columns of ORDER BY must have BINARY collation in all
//! arms. Names must be [qualified](super::qualify_names).

use limbo_core::schema::Schema;
use turso_parser::ast::{
    As, CompoundOperator, Expr, FromClause, Literal, Name, OneSelect, ResultColumn, Select,
    SelectBody, SelectTable, SortedColumn,
};

use super::affinity::Tables;
use super::push_down_predicates::{PushDown, column, names};
use crate::ast::properties::{self, ExprProperties};
use crate::ast::visit::Result;
use crate::rule::{self, Rule, RuleKind, Snapshot, Stage};

/// Runs within [predicate pushdown](super::push_down_predicates), for each query whose conditions have all moved down.
pub(super) const RULE: Rule<Query<'static>> = Rule {
    name: "push_down_limit",
    kind: RuleKind::Optimization,
    applies: |it| it.query.limit.is_some() && it.query.body.compounds.is_empty(),
    apply: |it| {
        it.push.done += usize::from(push_down(it.query, it.push.tables, it.push.schema)?);
        Ok(())
    },
};

/// One query of a statement.
pub(super) struct Query<'a> {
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
pub(super) fn run(push: &mut PushDown<'_>, query: &mut Select) -> Result {
    let mut input = Query {
        query,
        push: push.nested(),
    };
    rule::run(&[RULE], &mut input, push.trace)?;
    push.done += input.push.done;
    Ok(())
}

/// Copies the ORDER BY and LIMIT of a query into the arms of the compound query that it reads, unless the query filters
/// their rows further. Returns whether it did.
fn push_down(query: &mut Select, tables: &Tables, schema: &Schema) -> Result<bool> {
    let Some(limit) = &query.limit else {
        return Ok(false);
    };
    let order_by = &query.order_by;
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
    let look = ExprProperties::at(properties::shown(columns), schema)?;
    let shown: Vec<Expr> = columns.iter().filter_map(column).cloned().collect();
    let SelectTable::Select { select, .. } = &mut *from.select else {
        return Ok(false);
    };
    let is_union = !select.body.compounds.is_empty()
        && select.limit.is_none()
        && select.with.is_none()
        && select.order_by.is_empty();
    let mut operators = select.body.compounds.iter().map(|part| part.operator);
    if !is_union
        || !from.joins.is_empty()
        || limit.offset.is_some()
        || order_by.is_empty()
        || look.aggregates
        || look.windows
        || look.volatile
        || !operators.all(|operator| operator == CompoundOperator::UnionAll)
    {
        return Ok(false);
    }
    let Some(names) = names(&select.body.select) else {
        return Ok(false);
    };
    let mut places = Vec::new();
    for term in order_by {
        let expr = match &*term.expr {
            Expr::Literal(Literal::Numeric(place)) => {
                let place = place.parse::<usize>().ok();
                place.and_then(|place| shown.get(place.checked_sub(1)?))
            }
            expr => Some(expr),
        };
        let Some(Expr::Qualified(_, column)) = expr else {
            return Ok(false);
        };
        let Some(place) = names.iter().position(|name| name == column.as_str()) else {
            return Ok(false);
        };
        places.push(place);
    }
    for part in properties::members(select) {
        let OneSelect::Select { columns, .. } = part else {
            return Ok(false);
        };
        let by_bytes = |place: &usize| {
            let column = columns.get(*place).and_then(column);
            column.is_some_and(|column| tables.is_binary(column))
        };
        if !places.iter().all(by_bytes) {
            return Ok(false);
        }
    }
    let sorted = order_by
        .iter()
        .zip(&places)
        .map(|(term, place)| SortedColumn {
            expr: Box::new(Expr::Literal(Literal::Numeric((place + 1).to_string()))),
            ..term.clone()
        });
    let sorted: Vec<SortedColumn> = sorted.collect();
    for (nth, part) in properties::members(select).enumerate() {
        let OneSelect::Select { columns, .. } = part else {
            return Ok(false);
        };
        for (column, name) in columns.iter_mut().zip(&names) {
            if let ResultColumn::Expr(_, alias) = column {
                *alias = Some(As::As(Name::exact(name.clone())));
            }
        }
        let called = Name::exact(format!("part:{nth}"));
        let of_part = |name: &String| {
            let name = Name::exact(name.clone());
            let column = Expr::Qualified(called.clone(), name.clone());
            ResultColumn::Expr(Box::new(column), Some(As::As(name)))
        };
        let whole = OneSelect::Select {
            distinctness: None,
            columns: names.iter().map(of_part).collect(),
            from: None,
            where_clause: None,
            group_by: None,
            window_clause: Vec::new(),
        };
        let first = Select {
            with: None,
            body: SelectBody {
                select: std::mem::replace(part, whole),
                compounds: Vec::new(),
            },
            order_by: sorted.clone(),
            limit: Some(limit.clone()),
        };
        if let OneSelect::Select { from, .. } = part {
            *from = Some(FromClause {
                select: Box::new(SelectTable::Select {
                    select: first,
                    alias: Some(As::As(called)),
                    lateral: false,
                }),
                joins: Vec::new(),
            });
        }
    }
    Ok(true)
}
