//! Join distribution: a join with a UNION ALL becomes a UNION ALL of joins.
//!
//! ```sql
//! SELECT t.id, v.name FROM t JOIN (SELECT id, name FROM a UNION ALL SELECT id, name FROM b) AS v ON v.id = t.id WHERE t.kind = 7
//! SELECT t.id, a.name FROM t JOIN a ON a.id = t.id WHERE t.kind = 7
//! UNION ALL SELECT t.id, b.name FROM t JOIN b ON b.id = t.id WHERE t.kind = 7
//! ```
//!
//! Each arm can then use its own index to find the rows that the join needs. As in SQLite, the query must only filter,
//! join and project, and the compound query must not be the right side of a LEFT JOIN. In addition its other sources
//! must be tables. Compared columns must have the same affinity and collation in all arms.
//!
//! A query with LIMIT may be sorted by its result columns. The [limit](super::compounds::push_down_limit) then reaches each
//! arm, so a condition with a subquery is distributed like a join. Names must be [qualified](super::qualify_names).

use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::clauses::{self, column};
use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::properties::{self, Clause, ExprProperties};
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use ferrolite_sql_syntax::edits::build::{derived, number};
use ferrolite_sql_syntax::edits::real_columns;
use limbo_core::schema::Schema;
use turso_parser::ast::{
    As, CompoundOperator, CompoundSelect, Expr, FromClause, InsertBody, Name, OneSelect,
    ResultColumn, Select, SelectTable, SortedColumn, Stmt,
};

use super::affinity::Tables;
use super::push_down_predicates::names;

/// The maximum number of arms.
const MAX_ARMS: usize = 8;

/// Turns a statement's query into a compound query, if possible. Returns whether it did.
///
/// `named` counts the table aliases that have been generated, so that each is unique.
pub(crate) fn rewrite(
    stmt: &mut Stmt,
    tables: &Tables,
    schema: &Schema,
    named: &mut usize,
) -> Result<bool> {
    let (Stmt::Select(query)
    | Stmt::Insert {
        body: InsertBody::Select(query, _),
        ..
    }) = stmt
    else {
        return Ok(false);
    };
    let mut operators = query.body.compounds.iter().map(|part| part.operator);
    if query.with.is_some() || !operators.all(|operator| operator == CompoundOperator::UnionAll) {
        return Ok(false);
    }
    let is_sorted = query.limit.is_some() || !query.order_by.is_empty();
    let order_by = match is_sorted {
        true => positions(query, tables, schema)?,
        false => Some(Vec::new()),
    };
    let Some(order_by) = order_by else {
        return Ok(false);
    };
    let body = &mut query.body;
    let mut done = false;
    let mut made = Vec::new();
    let others = std::mem::take(&mut body.compounds);
    let others = others.into_iter().map(|part| part.select);
    for part in std::iter::once(body.select.clone()).chain(others) {
        match parts_of(&part, is_sorted, tables, schema, named)? {
            Some(parts) if made.len() + parts.len() <= MAX_ARMS => {
                made.extend(parts);
                done = true;
            }
            _ => made.push(part),
        }
    }
    let mut made = made.into_iter();
    if let Some(first) = made.next() {
        body.select = first;
    }
    body.compounds = made
        .map(|select| CompoundSelect {
            operator: CompoundOperator::UnionAll,
            select,
        })
        .collect();
    if done {
        query.order_by = order_by;
    }
    Ok(done)
}

/// Returns the ORDER BY of a query with LIMIT by the positions of its result columns, if a compound query can have it.
fn positions(
    query: &Select,
    tables: &Tables,
    schema: &Schema,
) -> Result<Option<Vec<SortedColumn>>> {
    let (OneSelect::Select { columns, .. }, Some(limit)) = (&query.body.select, &query.limit)
    else {
        return Ok(None);
    };
    if query.order_by.is_empty()
        || !query.body.compounds.is_empty()
        || compound(&query.body.select).is_none()
    {
        return Ok(None);
    }
    // The engine reads only decimal numbers as the bare LIMIT of a compound query, and evaluates no subquery there.
    let is_simple =
        |expr: &Expr| matches!(expr, Expr::Variable(_)) || expr.to_string().parse::<u32>().is_ok();
    let terms = query.order_by.iter().map(|term| {
        let is_shown = |it: &ResultColumn| column(it) == Some(&term.expr);
        let at = contents::position(&term.expr).or_else(|| columns.iter().position(is_shown))?;
        tables
            .is_binary(column(columns.get(at)?)?)
            .then(|| SortedColumn {
                expr: Box::new(number(at + 1)),
                ..term.clone()
            })
    });
    let found = ExprProperties::inside(&mut query.clone(), schema)?;
    let applies = is_simple(&limit.expr)
        && limit.offset.as_deref().is_none_or(is_simple)
        && !found.defines
        && !found.collates;
    Ok(terms.collect::<Option<_>>().filter(|_| applies))
}

/// Returns the arms whose union equals this query.
fn parts_of(
    one: &OneSelect,
    is_sorted: bool,
    tables: &Tables,
    schema: &Schema,
    named: &mut usize,
) -> Result<Option<Vec<OneSelect>>> {
    let mut alone = properties::alone(one.clone());
    if !properties::is_plain(&mut alone, schema)? {
        return Ok(None);
    }
    let one = &mut alone.body.select;
    let Some((at, called)) = compound(one) else {
        return Ok(None);
    };
    // The columns of the compound query must compare in the same way in all arms.
    let (mut is_alike, mut has_subquery) = (true, false);
    let scope = Scope::of(schema);
    properties::each(one, &mut |expr, place| match (place, &*expr) {
        // A plain result column is not compared with anything.
        (Clause::Shown, Expr::Qualified(..)) => Ok(()),
        _ => visit::all_exprs(expr, &scope, Mode::SYNTAX, |expr, _| match &*expr {
            Expr::Qualified(table, _) if *table == called => is_alike &= tables.is_binary(expr),
            Expr::Subquery(_) | Expr::Exists(_) | Expr::InSelect { .. } => has_subquery = true,
            _ => {}
        }),
    })?;
    let is_join = clauses::from(one).is_some_and(|from| !from.joins.is_empty());
    let applies = match has_subquery {
        true => is_sorted,
        false => is_join,
    };
    if !is_alike || !applies {
        return Ok(None);
    }
    let Some(mut parts) = take_parts(one, at) else {
        return Ok(None);
    };
    let mut widths = parts.iter().map(|part| scope.outputs(part).len());
    let first = widths.next();
    if widths.any(|width| Some(width) != first) {
        // The engine reports differing column counts for a compound query, but would not for the rewritten one.
        return Ok(None);
    }
    if !real_columns::convert_arms(&mut parts, &scope) {
        return Ok(None);
    }
    let mut made = Vec::with_capacity(parts.len());
    for part in parts.drain(..) {
        let mut whole = one.clone();
        if let Some(table) = table(&mut whole, at) {
            *table = derived(part, Some(As::As(called.clone())));
        }
        // Table names must be unique within a statement.
        let mut renamed = Renamed {
            names: Vec::new(),
            named,
        };
        if let Some((_, from, _)) = from_clause::of_arm(&mut whole) {
            renamed.add(from);
        }
        properties::each(&mut whole, &mut |expr, _| {
            visit::expr(expr, &scope, &mut renamed)
        })?;
        made.push(whole);
    }
    Ok(Some(made))
}

/// Returns the position and name of the compound subquery in a query's FROM clause.
fn compound(one: &OneSelect) -> Option<(usize, Name)> {
    let mut found = None;
    for (at, (table, operator)) in clauses::tables(clauses::from(one)?).enumerate() {
        match table {
            SelectTable::Table(..) => {}
            SelectTable::Select {
                select,
                alias: Some(alias),
                ..
            } if !properties::is_left(operator) && found.is_none() && is_union_all(select) => {
                found = Some((at, alias.name().clone()));
            }
            _ => return None,
        }
    }
    found
}

fn is_union_all(select: &Select) -> bool {
    let compounds = &select.body.compounds;
    let mut operators = compounds.iter().map(|it| it.operator);
    !compounds.is_empty()
        && compounds.len() < MAX_ARMS
        && select.with.is_none()
        && select.limit.is_none()
        && clauses::arms(select).all(|it| clauses::from(it).is_some())
        && operators.all(|it| it == CompoundOperator::UnionAll)
}

fn table(one: &mut OneSelect, at: usize) -> Option<&mut SelectTable> {
    let (_, from, _) = from_clause::of_arm(one)?;
    properties::tables(from).nth(at).map(|(table, _)| table)
}

/// Returns the arms of a compound query, each as a query with the column names of the first.
fn take_parts(one: &mut OneSelect, at: usize) -> Option<Vec<Select>> {
    let Some(SelectTable::Select { select, .. }) = table(one, at) else {
        return None;
    };
    let names = names(&select.body.select)?;
    let parts = clauses::arms(select).cloned().map(|mut part| {
        for (column, name) in clauses::columns_mut(&mut part).iter_mut().zip(&names) {
            if let ResultColumn::Expr(_, alias) = column {
                *alias = Some(As::As(Name::exact(name.clone())));
            }
        }
        properties::alone(part)
    });
    Some(parts.collect())
}

/// Gives the tables of a query and of its subqueries new names.
struct Renamed<'n> {
    /// The old and the new names.
    names: Vec<(Name, Name)>,
    named: &'n mut usize,
}

impl Renamed<'_> {
    fn add(&mut self, from: &mut FromClause) {
        from_clause::tables(from, &mut |table| {
            let Some(was) = properties::called(table).cloned() else {
                return;
            };
            *self.named += 1;
            let name = Name::exact(format!("{}:part {}", was.as_str(), self.named));
            if let SelectTable::Table(_, alias, _)
            | SelectTable::TableCall(_, _, alias)
            | SelectTable::Select { alias, .. } = table
            {
                *alias = Some(As::As(name.clone()));
                self.names.push((was, name));
            }
        });
    }
}

impl Visitor for Renamed<'_> {
    const NEEDS_NAMES: bool = false;

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        from_clause::froms(select).for_each(|from| self.add(from));
        Ok(())
    }

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::Qualified(table, _) = expr
            && let Some((_, name)) = self.names.iter().find(|(was, _)| was == table)
        {
            *table = name.clone();
        }
        Ok(Descend::Yes)
    }
}
