//! Of rows that are sorted, a LIMIT wants the first alone.
//!
//! ```sql
//! SELECT name FROM book ORDER BY price LIMIT 5
//! SELECT name FROM book WHERE ferrolite_in_time(price) ORDER BY price, ferrolite_sorted(price, 0, 5) LIMIT 5
//! ```
//!
//! SQLite keeps no more rows while it sorts than are wanted. The engine keeps and sorts all. So `ferrolite_sorted`, which is always NULL
//! and changes no order, notes the first key of each row that gets as far as to be sorted, and `ferrolite_in_time` leaves out what comes behind
//! as many of these as are wanted. It does so as soon as the key is there: a join looks for nothing that belongs to such a row.
//!
//! The key is a column that compares by bytes. Where an index may give the order nothing is to be sorted, so the column is in none, and is
//! equal to nothing. Only the query itself is concerned, not those inside of it, which may run more than once.

use limbo_core::schema::Schema;
use turso_parser::ast::{
    Expr, FromClause, Limit, Literal, OneSelect, Operator, ResultColumn, Select, SortOrder,
    SortedColumn, Stmt, UnaryOperator,
};

use crate::ast::properties::{self, ExprProperties, MAIN};
use crate::ast::scope::{ResolvedColumn, Scope};
use crate::ast::visit::Result;
use crate::functions;
use crate::functions::top_n::{FILTER, RECORD};

/// Has a query leave out rows that it would sort in vain.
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

/// The key, and the call that notes it.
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
        // So says another rewrite that an index is not to give the order.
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
    // Within an expression a name is a column's first, alone it is the result's.
    let is_same = |found: &ResolvedColumn<'_>| {
        let other = scope.column(&term);
        other.is_some_and(|other| is_one(found, &other))
    };
    let is_certain = scope.column(&key).is_some_and(|found| {
        compares_by_bytes(&found)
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

/// LIMIT and OFFSET, if they are values.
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

/// What a term of ORDER BY stands for: a place in the result, a name that the result gives, or itself.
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
        Expr::Id(name) => {
            let mut columns = columns.iter();
            let named = columns.find(|column| match column {
                ResultColumn::Expr(_, Some(alias)) => {
                    let alias = alias.name().as_str();
                    alias.eq_ignore_ascii_case(name.as_str())
                }
                _ => false,
            });
            named.map_or(Some(term), of)
        }
        term => Some(term),
    }
}

fn is_one(found: &ResolvedColumn<'_>, other: &ResolvedColumn<'_>) -> bool {
    std::ptr::eq(other.source, found.source) && other.column == found.column
}

/// Whether it is a column of an ordinary table that compares by its bytes.
fn compares_by_bytes(found: &ResolvedColumn<'_>) -> bool {
    found.source.table().is_some_and(|table| {
        let column = found.column.and_then(|place| table.columns().get(place));
        table.btree().is_some() && column.is_some_and(|column| !column.has_explicit_collation())
    })
}

/// Whether no index may give the order.
fn has_no_index(found: &ResolvedColumn<'_>, schema: &Schema) -> bool {
    let Some(table) = found.source.table() else {
        return false;
    };
    let is_it = |name: &str| name.eq_ignore_ascii_case(found.name());
    let mut indexes = schema.get_indices(MAIN, table.get_name());
    !found.is_rowid()
        && !indexes.any(|index| index.columns.iter().any(|column| is_it(&column.name)))
}

/// Whether a column has a value of its table in each row: a LEFT JOIN comes after its table, if there is one.
fn is_never_missing(found: &ResolvedColumn<'_>, scope: &Scope<'_>, from: &FromClause) -> bool {
    let mut joins = from.joins.iter();
    let is_first = scope.sources.first();
    is_first.is_some_and(|first| std::ptr::eq(first, found.source))
        || !joins.any(|join| properties::is_left(join.operator))
}

/// Whether a condition may make a column the same in all rows, or that of another table.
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
