//! Bare columns in an aggregate query with `min()` or `max()` come from the row that has the minimum or maximum.
//!
//! ```sql
//! SELECT max(at), v FROM t GROUP BY dev
//! SELECT max(at), ferrolite_beside(max(ferrolite_max(at, v))) FROM t GROUP BY dev
//! ```
//!
//! SQLite's rule covers columns that are neither inside an aggregate nor grouped by, wherever they appear: in the
//! result, HAVING, ORDER BY, or a subquery of these. If there are several such aggregates, one of them selects the row.
//! The rule does not apply to the scalar function `max(a, b)` or the window function `max(a) OVER (…)`.

use limbo_core::Func;
use turso_parser::ast::{
    As, Expr, GroupBy, Literal, Name, OneSelect, Operator, ResultColumn, Select, SortedColumn,
    UnaryOperator,
};

use super::split_aggregate;
use crate::ast::patterns::extreme;
use crate::ast::properties;
use crate::ast::scope::{Origin, ResolvedColumn, Scope, Source, aliased_in};
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::functions::{self, Collation, Extreme};

pub(crate) struct MinMaxBareColumns;

/// A `max()` or `min()` that is an aggregate.
struct Aggregate {
    extreme: Extreme,
    argument: Expr,
    filter: Option<Box<Expr>>,
}

impl Visitor for MinMaxBareColumns {
    const CHANGES_COLUMNS: bool = true;

    /// Subqueries have already been rewritten when the enclosing query is visited.
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        convert(expr, |column| {
            let found = scope
                .column(column)
                .filter(ResolvedColumn::is_bare_column)?;
            let Origin { table, column } = found.origin()?;
            functions::conversion(table.columns().get(column?)?)
        });
        Ok(Descend::Yes)
    }

    fn select_done(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let mut scope = Scope::within(outer);
        if let Some(with) = &select.with {
            scope.define(with);
        }
        properties::sorted_members(select).try_for_each(|(part, order_by)| {
            one_select(part, order_by.unwrap_or(&mut Vec::new()), &scope)
        })
    }
}

fn one_select(one: &mut OneSelect, order_by: &mut [SortedColumn], outer: &Scope<'_>) -> Result {
    let OneSelect::Select {
        columns,
        from: Some(from),
        group_by,
        window_clause,
        ..
    } = one
    else {
        return Ok(());
    };
    let nothing = Scope::of(outer.schema);
    let mut last = Last(None);
    for column in &mut *columns {
        if let ResultColumn::Expr(shown, _) = column {
            visit::expr(shown, &nothing, &mut last)?;
        }
    }
    for term in &mut *order_by {
        visit::expr(&mut term.expr, &nothing, &mut last)?;
    }
    if let Some(having) = group_by.as_mut().and_then(|group| group.having.as_mut()) {
        visit::expr(having, &nothing, &mut last)?;
    }
    let Some(aggregate) = last.0 else {
        return Ok(());
    };

    let mut scope = Scope::within(outer);
    scope.add_from(from);
    let Some(collation) = collation(&aggregate.argument, &scope) else {
        return Ok(());
    };
    show_each(columns, &scope);
    let mut beside = BareColumns {
        extreme: aggregate.extreme,
        key: aggregate.argument,
        filter: aggregate.filter,
        collation,
        grouped: Vec::new(),
        scope: &scope,
        is_in_subquery: false,
    };
    if let Some(GroupBy { exprs, .. }) = group_by {
        for term in exprs {
            spell_out(term, columns, &scope);
            beside.grouped.push((**term).clone());
        }
    }
    for column in &mut *columns {
        if let ResultColumn::Expr(shown, _) = column {
            visit::expr(shown, &scope, &mut beside)?;
        }
    }
    for term in &mut *order_by {
        if !is_of_result(&term.expr, columns) {
            visit::expr(&mut term.expr, &scope, &mut beside)?;
        }
    }
    if let Some(having) = group_by.as_mut().and_then(|group| group.having.as_mut()) {
        visit::expr(having, &scope, &mut beside)?;
    }
    for definition in window_clause {
        let window = &mut definition.window;
        let parts = window.partition_by.iter_mut().map(|part| &mut **part);
        let order = window.order_by.iter_mut().map(|term| &mut *term.expr);
        for term in parts.chain(order) {
            visit::expr(term, &scope, &mut beside)?;
        }
    }
    if beside.is_in_subquery {
        split_aggregate::split(one, order_by, &scope, |expr, scope| {
            beside.of_group(expr, scope)
        })?;
    }
    Ok(())
}

/// Finds the aggregate that selects the row.
struct Last(Option<Aggregate>);

impl Visitor for Last {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Expr::InSelect { lhs, .. } = expr {
            visit::expr(lhs, scope, self)?;
            return Ok(Descend::No);
        }
        let is_other = match expr {
            Expr::Subquery(_) | Expr::Exists(_) => true,
            Expr::FunctionCall { name, .. } => name.as_str() == functions::BESIDE,
            _ => false,
        };
        if is_other {
            return Ok(Descend::No);
        }
        if let Some(extreme) = extreme(expr)
            && let Expr::FunctionCall {
                args, filter_over, ..
            } = expr
            && let [argument] = args.as_slice()
        {
            self.0 = Some(Aggregate {
                extreme,
                argument: (**argument).clone(),
                filter: filter_over.filter_clause.clone(),
            });
            return Ok(Descend::No);
        }
        Ok(Descend::Yes)
    }
}

/// Returns the collation of an expression, or `None` if it is not one of SQLite's.
fn collation(expr: &Expr, scope: &Scope<'_>) -> Option<Collation> {
    match expr {
        Expr::Collate(_, name) => Collation::named(name.as_str()),
        Expr::Cast { expr: inner, .. } | Expr::Unary(UnaryOperator::Positive, inner) => {
            collation(inner, scope)
        }
        Expr::Parenthesized(inner) if inner.len() == 1 => collation(inner.first()?, scope),
        _ => match scope.column(expr) {
            Some(found) => found.collation(),
            None => Some(Collation::Binary),
        },
    }
}

/// Expands each `*`, and pins the names of the result columns so that later changes keep them.
pub(crate) fn show_each(columns: &mut Vec<ResultColumn>, scope: &Scope<'_>) {
    let shown = std::mem::take(columns).into_iter();
    *columns = shown
        .flat_map(|column| match column {
            ResultColumn::Expr(..) => vec![column],
            ResultColumn::Star => scope.starred(None),
            ResultColumn::TableStar(table) => scope.starred(Some(&table)),
        })
        .collect();
    for column in columns {
        if let ResultColumn::Expr(shown, alias) = column
            && !alias.as_ref().is_some_and(As::is_explicit)
            && let Some(found) = scope.column(shown)
        {
            *alias = Some(As::ImplicitColumnName(Name::exact(found.shown_name())));
        }
    }
}

/// Replaces a term of GROUP BY that is the position or alias of a result column with that column's expression.
pub(crate) fn spell_out(term: &mut Expr, columns: &[ResultColumn], scope: &Scope<'_>) {
    let column = match term {
        Expr::Literal(Literal::Numeric(number)) => {
            number.parse::<usize>().ok().and_then(|number| {
                match columns.get(number.checked_sub(1)?)? {
                    ResultColumn::Expr(shown, _) => Some(&**shown),
                    _ => None,
                }
            })
        }
        Expr::Id(name) | Expr::Name(name) => {
            let found = scope.find(None, name.as_str());
            let is_here = found.is_some_and(|found| found.depth == 0);
            aliased_in(columns, name.as_str()).filter(|_| !is_here)
        }
        _ => None,
    };
    if let Some(shown) = column {
        *term = shown.clone();
    }
}

/// Whether a term of ORDER BY is the position or alias of a result column.
fn is_of_result(term: &Expr, columns: &[ResultColumn]) -> bool {
    match term {
        Expr::Literal(_) => true,
        Expr::Id(name) | Expr::Name(name) => aliased_in(columns, name.as_str()).is_some(),
        _ => false,
    }
}

impl ResolvedColumn<'_> {
    /// Returns the column's collation, or `None` if it is not one of SQLite's.
    fn collation(&self) -> Option<Collation> {
        let Some(Origin { table, column }) = self.origin() else {
            return Some(Collation::Binary);
        };
        let column = column.and_then(|column| table.columns().get(column));
        column.map_or(Some(Collation::Binary), |column| {
            Collation::named(&column.collation().name())
        })
    }
}

/// Replaces each bare column with its value in the row that has the extreme key.
struct BareColumns<'s> {
    extreme: Extreme,
    key: Expr,
    /// The aggregate's FILTER.
    filter: Option<Box<Expr>>,
    /// The collation of the key.
    collation: Collation,
    grouped: Vec<Expr>,
    scope: &'s Scope<'s>,
    /// A bare column was found in a subquery.
    is_in_subquery: bool,
}

impl Visitor for BareColumns<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let is_here = std::ptr::eq(scope, self.scope);
        if is_here && self.grouped.contains(expr)
            || is_aggregate(expr) && (is_here || self.owns(expr, scope)?)
        {
            return Ok(Descend::No);
        }
        convert(expr, |column| self.conversion(column, scope));
        if !is_column(expr) {
            return Ok(Descend::Yes);
        }
        let Some(found) = scope.column(expr).filter(|found| self.has(found.source)) else {
            return Ok(Descend::Yes);
        };
        let Some(collation) = found.collation() else {
            return Ok(Descend::Yes);
        };
        let is_grouped = |term: &Expr| {
            let term = self.scope.column(term);
            term.is_some_and(|term| {
                std::ptr::eq(term.source, found.source) && term.column == found.column
            })
        };
        // Under another collation, the strings of one group need not be identical.
        if collation == Collation::Binary && self.grouped.iter().any(is_grouped) {
            return Ok(Descend::No);
        }
        if !is_here {
            // The names in the key may resolve differently there.
            self.is_in_subquery = true;
            return Ok(Descend::No);
        }
        let value = std::mem::replace(expr, Expr::Literal(Literal::Null));
        let call = self.call(value);
        *expr = match collation {
            Collation::Binary => call,
            _ => Expr::Collate(Box::new(call), Name::exact(collation.name().to_owned())),
        };
        Ok(Descend::No)
    }
}

/// A comparison with a column applies the column's affinity to the other operand. The call that replaces the column has
/// no affinity, so the operand is converted explicitly. `conversion` returns the function for that.
fn convert(comparison: &mut Expr, conversion: impl Fn(&Expr) -> Option<&'static str>) {
    use Operator::{Equals, Greater, GreaterEquals, Is, IsNot, Less, LessEquals, NotEquals};
    let (one, others): (&Expr, Vec<&mut Expr>) = match comparison {
        Expr::Binary(
            left,
            Equals | NotEquals | Greater | GreaterEquals | Less | LessEquals | Is | IsNot,
            right,
        ) => {
            if conversion(left).is_some() {
                (left, vec![right])
            } else {
                (right, vec![left])
            }
        }
        Expr::Between {
            lhs, start, end, ..
        } => (lhs, vec![start, end]),
        Expr::InList { lhs, rhs, .. } => (lhs, rhs.iter_mut().map(|one| &mut **one).collect()),
        Expr::Case {
            base: Some(base),
            when_then_pairs,
            ..
        } => (
            base,
            when_then_pairs
                .iter_mut()
                .map(|(when, _)| &mut **when)
                .collect(),
        ),
        _ => return,
    };
    let Some(conversion) = conversion(one) else {
        return;
    };
    for other in others {
        // An operand with an affinity of its own needs no explicit conversion.
        if matches!(
            other,
            Expr::Literal(_) | Expr::Variable(_) | Expr::FunctionCall { .. }
        ) {
            let value = std::mem::replace(other, Expr::Literal(Literal::Null));
            *other = functions::expr(conversion, vec![value]);
        }
    }
}

impl BareColumns<'_> {
    fn call(&self, value: Expr) -> Expr {
        let mut packed = vec![self.key.clone(), value];
        if self.collation != Collation::Binary {
            let name = Name::exact(self.collation.name().to_owned());
            packed.push(Expr::Literal(Literal::String(name.as_literal())));
        }
        let packed = functions::expr(self.extreme.packing(), packed);
        let mut found = functions::expr(self.extreme.name(), vec![packed]);
        if let Expr::FunctionCall { filter_over, .. } = &mut found {
            filter_over.filter_clause.clone_from(&self.filter);
        }
        functions::expr(functions::BESIDE, vec![found])
    }

    fn conversion(&self, expr: &Expr, scope: &Scope<'_>) -> Option<&'static str> {
        let found = scope.column(expr).filter(|found| self.has(found.source))?;
        let Origin { table, column } = found.origin()?;
        functions::conversion(table.columns().get(column?)?)
    }

    /// Returns the form of an expression in the aggregating subquery, if it depends on the rows of a group.
    fn of_group(&mut self, expr: &Expr, scope: &Scope<'_>) -> Result<Option<Expr>> {
        let is_here = std::ptr::eq(scope, self.scope);
        let is_bare_column =
            matches!(expr, Expr::FunctionCall { name, .. } if name.as_str() == functions::BESIDE);
        if is_bare_column || is_aggregate(expr) {
            let is_own = is_here || self.owns(expr, scope)?;
            return Ok(is_own.then(|| expr.clone()));
        }
        let is_own = is_own_column(self.scope, expr, scope);
        if !(is_own || is_here && self.grouped.contains(expr)) {
            return Ok(None);
        }
        let mut value = expr.clone();
        visit::expr(&mut value, self.scope, self)?;
        Ok(Some(value))
    }

    fn has(&self, source: &Source) -> bool {
        is_of(self.scope, source)
    }

    fn owns(&self, aggregate: &Expr, scope: &Scope<'_>) -> Result<bool> {
        owns(self.scope, aggregate, scope)
    }
}

/// Whether `source` is one of the query's own tables.
fn is_of(query: &Scope<'_>, source: &Source) -> bool {
    let mut own = query.sources.iter();
    own.any(|own| std::ptr::eq(own, source))
}

/// Whether an aggregate in a subquery belongs to `query`, because it refers only to columns of `query`.
pub(crate) fn owns(query: &Scope<'_>, aggregate: &Expr, scope: &Scope<'_>) -> Result<bool> {
    let mut columns = Columns {
        query,
        own: false,
        others: false,
    };
    visit::expr(&mut aggregate.clone(), scope, &mut columns)?;
    Ok(columns.own && !columns.others)
}

/// Whether an expression is a column of the query itself.
pub(crate) fn is_own_column(query: &Scope<'_>, expr: &Expr, scope: &Scope<'_>) -> bool {
    let found = is_column(expr).then(|| scope.column(expr)).flatten();
    found.is_some_and(|found| is_of(query, found.source))
}

/// Determines whether an expression refers to columns of the query, to other columns, or to both.
struct Columns<'b> {
    query: &'b Scope<'b>,
    own: bool,
    others: bool,
}

impl Visitor for Columns<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Some(ResolvedColumn { source, .. }) = scope.column(expr) {
            let is_own = is_of(self.query, source);
            self.own |= is_own;
            self.others |= !is_own;
        }
        Ok(Descend::Yes)
    }
}

fn is_column(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::Id(_) | Expr::Name(_) | Expr::Qualified(..) | Expr::DoublyQualified(..)
    )
}

pub(crate) fn is_aggregate(expr: &Expr) -> bool {
    let (name, arguments, tail) = match expr {
        Expr::FunctionCall {
            name,
            args,
            filter_over,
            ..
        } => (name, args.len(), filter_over),
        Expr::FunctionCallStar { name, filter_over } => (name, 0, filter_over),
        _ => return false,
    };
    let name = name.as_str();
    tail.over_clause.is_none()
        && matches!(
            Func::resolve_function(name, arguments),
            Ok(Some(Func::Agg(_)))
        )
}
