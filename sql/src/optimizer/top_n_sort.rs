//! Top-N sort: with ORDER BY and LIMIT, only the rows that can be among the first are sorted.
//!
//! ```sql
//! SELECT name FROM book ORDER BY price LIMIT 5
//! SELECT name FROM book WHERE ferrolite_in_time(price) ORDER BY price, ferrolite_sorted(price, 0, 5) LIMIT 5
//! ```
//!
//! SQLite keeps only the requested number of rows while it sorts. The engine keeps and sorts all rows.
//! `ferrolite_sorted`, which is always NULL and does not affect the order, therefore records the first sort key of each
//! row that reaches the sorter. `ferrolite_in_time` filters out a row whose key sorts after the first N recorded keys.
//! It runs as soon as the key is available, so a join looks up nothing for such a row.
//!
//! The key must be a column with BINARY collation. No sort is needed if an index can provide the order, so the column
//! must not be indexed or constrained by an equality. The rule applies only to the outermost query, because subqueries
//! may run more than once.

use limbo_core::schema::Schema;
use turso_parser::ast::{
    Expr, FromClause, Limit, Literal, OneSelect, Operator, ResultColumn, Select, SortOrder,
    SortedColumn, Stmt, UnaryOperator,
};

use crate::ast::properties::{self, ExprProperties, MAIN};
use crate::ast::scope::{ResolvedColumn, Scope, aliased_in};
use crate::ast::visit::Result;
use crate::functions;
use crate::functions::top_n::{FILTER, RECORD};

/// Makes a query filter out the rows that it would sort needlessly.
pub(crate) fn rewrite(stmt: &mut Stmt, schema: &Schema) -> Result {
    let Stmt::Select(select) = stmt else {
        return Ok(());
    };
    if !select.body.compounds.is_empty() {
        return Ok(());
    }
    let Some((key, noted)) = find(select, schema)? else {
        return Ok(());
    };
    if let OneSelect::Select { where_clause, .. } = &mut select.body.select {
        let in_time = Box::new(functions::expr(FILTER, vec![key]));
        *where_clause = properties::both(where_clause.take(), Some(in_time));
        select.order_by.push(SortedColumn {
            expr: Box::new(noted),
            order: None,
            nulls: None,
        });
    }
    Ok(())
}

/// Returns the sort key, and the call that records it.
fn find(select: &mut Select, schema: &Schema) -> Result<Option<(Expr, Expr)>> {
    let Select {
        with,
        body,
        order_by,
        limit: Some(limit),
    } = select
    else {
        return Ok(None);
    };
    let OneSelect::Select {
        distinctness: None,
        columns,
        from: Some(from),
        where_clause,
        group_by: None,
        window_clause,
    } = &mut body.select
    else {
        return Ok(None);
    };
    let (Some(first), Some(wanted)) = (order_by.first(), wanted(limit)) else {
        return Ok(None);
    };
    if first.nulls.is_some() || !window_clause.is_empty() || properties::has_right(from) {
        return Ok(None);
    }
    let descends = first.order == Some(SortOrder::Desc);
    let (term, is_sorted) = match &*first.expr {
        // Another rule has marked the term so that no index provides the order.
        Expr::Unary(UnaryOperator::Positive, term) => ((**term).clone(), true),
        term => (term.clone(), false),
    };
    let Some(key) = shown(&term, columns).cloned() else {
        return Ok(None);
    };
    let sorted = order_by.iter_mut().map(|term| &mut *term.expr);
    let look = ExprProperties::at(properties::shown(columns).chain(sorted), schema)?;
    if look.aggregates || look.windows {
        return Ok(None);
    }
    let outer = Scope::of(schema);
    let mut around = Scope::within(&outer);
    if let Some(with) = with {
        around.define(with);
    }
    let mut scope = Scope::within(&around);
    scope.add_from(from);
    // Within an expression a name refers to a column first; as a whole term, to a result alias.
    let is_same = |found: &ResolvedColumn<'_>| {
        let other = scope.column(&term);
        other.is_some_and(|other| is_one(found, &other))
    };
    // In ORDER BY, the engine prefers an alias even within an expression, such as the call that records the key.
    let is_hidden = |found: &ResolvedColumn<'_>| {
        let aliased = aliased_in(columns, found.name());
        !matches!(key, Expr::Qualified(..)) && aliased.is_some_and(|aliased| *aliased != key)
    };
    let is_certain = scope.column(&key).is_some_and(|found| {
        compares_by_bytes(&found)
            && !is_hidden(&found)
            && (!is_sorted || is_same(&found))
            && is_never_missing(&found, &scope, from)
            && (is_sorted
                || has_no_index(&found, schema)
                    && !is_equal_to_something(&found, &scope, from, where_clause.as_deref()))
    });
    if !is_certain {
        return Ok(None);
    }
    let mut arguments = vec![key.clone(), number(u8::from(descends))];
    arguments.extend(wanted);
    Ok(Some((key, functions::expr(RECORD, arguments))))
}

fn number(number: u8) -> Expr {
    Expr::Literal(Literal::Numeric(number.to_string()))
}

/// Returns LIMIT and OFFSET, if they are literals or parameters.
fn wanted(limit: &Limit) -> Option<Vec<Expr>> {
    let is_value = |expr: &&Expr| matches!(expr, Expr::Literal(_) | Expr::Variable(_));
    let terms = std::iter::once(&limit.expr).chain(&limit.offset);
    let terms: Vec<Expr> = terms
        .map(|expr| &**expr)
        .take_while(is_value)
        .cloned()
        .collect();
    (terms.len() == 1 + usize::from(limit.offset.is_some())).then_some(terms)
}

/// Resolves a term of ORDER BY that is a column position or a result alias. Any other term is returned unchanged.
pub(crate) fn shown<'e>(term: &'e Expr, columns: &'e [ResultColumn]) -> Option<&'e Expr> {
    let of = |column: &'e ResultColumn| match column {
        ResultColumn::Expr(expr, _) => Some(&**expr),
        ResultColumn::Star | ResultColumn::TableStar(_) => None,
    };
    match term {
        Expr::Literal(Literal::Numeric(place)) => {
            let place: usize = place.parse().ok()?;
            let before = columns.get(..place)?;
            before
                .iter()
                .all(|column| of(column).is_some())
                .then_some(())?;
            of(before.last()?)
        }
        Expr::Id(name) => aliased_in(columns, name.as_str()).or(Some(term)),
        term => Some(term),
    }
}

fn is_one(found: &ResolvedColumn<'_>, other: &ResolvedColumn<'_>) -> bool {
    std::ptr::eq(other.source, found.source) && other.column == found.column
}

/// Whether the column belongs to an ordinary table and has BINARY collation.
fn compares_by_bytes(found: &ResolvedColumn<'_>) -> bool {
    found.source.table().is_some_and(|table| {
        let column = found.column.and_then(|place| table.columns().get(place));
        table.btree().is_some() && column.is_some_and(|column| !column.has_explicit_collation())
    })
}

/// Whether no index can provide the order.
fn has_no_index(found: &ResolvedColumn<'_>, schema: &Schema) -> bool {
    let Some(table) = found.source.table() else {
        return false;
    };
    let is_it = |name: &str| name.eq_ignore_ascii_case(found.name());
    let mut indexes = schema.get_indices(MAIN, table.get_name());
    !found.is_rowid()
        && !indexes.any(|index| index.columns.iter().any(|column| is_it(&column.name)))
}

/// Whether an outer join cannot make the column NULL: its table is the first, or there is no LEFT JOIN.
fn is_never_missing(found: &ResolvedColumn<'_>, scope: &Scope<'_>, from: &FromClause) -> bool {
    let mut joins = from.joins.iter();
    let is_first = scope.sources.first();
    is_first.is_some_and(|first| std::ptr::eq(first, found.source))
        || !joins.any(|join| properties::is_left(join.operator))
}

/// Whether a condition may equate the column with a constant or with a column of another table.
fn is_equal_to_something(
    found: &ResolvedColumn<'_>,
    scope: &Scope<'_>,
    from: &FromClause,
    condition: Option<&Expr>,
) -> bool {
    let Some(parts) = properties::all_parts(from, condition) else {
        return true;
    };
    let is_it = |expr: &Expr| {
        let other = scope.column(expr);
        other.is_some_and(|other| is_one(found, &other))
    };
    parts.into_iter().any(|part| match part {
        Expr::Binary(left, operator, right) => {
            matches!(operator, Operator::Equals | Operator::Is) && (is_it(left) || is_it(right))
        }
        Expr::InList { lhs, .. } | Expr::InSelect { lhs, .. } => is_it(lhs),
        Expr::IsNull(inner) => is_it(inner),
        _ => false,
    })
}
