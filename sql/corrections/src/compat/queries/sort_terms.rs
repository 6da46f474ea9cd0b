//! Terms of ORDER BY and GROUP BY that refer to a result column are spelled in one way.
//!
//! ```sql
//! SELECT a.*, b.n AS m FROM a JOIN b ORDER BY n, (m), 0x1
//! SELECT a.*, b.n AS m FROM a JOIN b ORDER BY a.n, m, 1
//! ```
//!
//! A position is any integer literal of 32 bits, inside any parentheses and signs. In ORDER BY, parentheses around an
//! alias have no effect. In a compound query, the rowid and the column that is its alias match each other, and a
//! name matches a result column with COLLATE. The engine recognizes none of these.
//!
//! Other edits serve the later rules that copy or change a term or its result column. Each column that `*` returns has
//! its name as an alias, so an otherwise ambiguous name is qualified. In a compound query, `t.a` becomes a position.

use ferrolite_sql_syntax::ast::scope::{self, ResolvedColumn, Scope, is_rowid};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use ferrolite_sql_syntax::ast::{clauses, patterns, properties};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{
    Expr, Literal, Name, OneSelect, ResultColumn, Select, SortedColumn, Stmt, UnaryOperator,
};

/// Whether a query may have such a term. This test does not resolve names.
pub(crate) fn may_apply(query: &mut Select) -> bool {
    let mut found = false;
    each_term(query, |term| found |= plain_spelling(term).is_some());
    found || may_name_starred(query) || may_name_by_table(query)
}

fn may_name_starred(query: &Select) -> bool {
    let first = &query.body.select;
    let is_name = |term: &SortedColumn| matches!(term_of(term), Expr::Id(_));
    query.body.compounds.is_empty()
        && query.order_by.iter().any(is_name)
        && properties::has_star(query)
        && matches!(first, OneSelect::Select { from: Some(from), .. }
            if !from.joins.is_empty() || scope::has_aliases(first))
}

fn may_name_by_table(query: &Select) -> bool {
    let is_collated = |column: &ResultColumn| matches!(column, ResultColumn::Expr(expr, _) if matches!(**expr, Expr::Collate(..)));
    let has_collated = || {
        let later = query.body.compounds.iter().map(|it| &it.select);
        later.chain([&query.body.select]).any(|arm| matches!(arm, OneSelect::Select { columns, .. } if columns.iter().any(is_collated)))
    };
    let is_it = |term: &SortedColumn| match term_of(term) {
        Expr::Id(name) => is_rowid(name.as_str()) || has_collated(),
        other => patterns::is_column(other),
    };
    !query.body.compounds.is_empty() && query.order_by.iter().any(is_it)
}

fn term_of(term: &SortedColumn) -> &Expr {
    properties::without_collation(&term.expr)
}

fn without_collation(expr: &mut Expr) -> &mut Expr {
    match expr {
        Expr::Collate(inner, _) => without_collation(inner),
        expr => expr,
    }
}

/// Calls `act` for each term of ORDER BY and GROUP BY, without its COLLATE.
fn each_term(query: &mut Select, mut act: impl FnMut(&mut Expr)) {
    for term in &mut query.order_by {
        act(without_collation(&mut term.expr));
    }
    for arm in properties::members(query) {
        if let Some(group_by) = clauses::group_by_mut(arm) {
            for term in &mut group_by.exprs {
                act(without_collation(term));
            }
        }
    }
}

/// Returns the usual spelling of a position or a name, if the term is one in another spelling.
fn plain_spelling(term: &Expr) -> Option<Expr> {
    match term {
        Expr::Literal(Literal::Numeric(number)) if number.parse::<f64>().is_ok() => None,
        Expr::Parenthesized(list) => match list.as_slice() {
            [inner] => match &**inner {
                Expr::Id(_) => Some((**inner).clone()),
                Expr::Collate(operand, collation) => {
                    let operand = plain_spelling(&Expr::Parenthesized(vec![operand.clone()]))?;
                    Some(Expr::Collate(Box::new(operand), collation.clone()))
                }
                Expr::Parenthesized(_) => plain_spelling(inner),
                _ => integer(inner).map(build::number),
            },
            _ => None,
        },
        _ => integer(term).map(build::number),
    }
}

fn integer(expr: &Expr) -> Option<i32> {
    match expr {
        Expr::Literal(Literal::Numeric(number)) => {
            let number = number.replace('_', "");
            match number.split_at_checked(2) {
                Some(("0x" | "0X", digits)) => i32::from_str_radix(digits, 16).ok(),
                _ => number.parse().ok(),
            }
        }
        Expr::Unary(UnaryOperator::Positive, inner) => integer(inner),
        Expr::Unary(UnaryOperator::Negative, inner) => integer(inner)?.checked_neg(),
        Expr::Parenthesized(list) if list.len() == 1 => integer(list.first()?),
        _ => None,
    }
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::selects(stmt, scope, Mode::NAMES, |query, outer| {
        each_term(query, |term| {
            if let Some(plain) = plain_spelling(term) {
                *term = plain;
            }
        });
        if !may_apply(query) {
            return Ok(());
        }
        let around = Scope::for_query(query, outer);
        let mut order_by = std::mem::take(&mut query.order_by);
        let is_compound = !query.body.compounds.is_empty();
        let mut open: Vec<&mut Expr> = order_by
            .iter_mut()
            .map(|term| without_collation(&mut term.expr))
            .collect();
        for arm in properties::members(query) {
            let OneSelect::Select { columns, from, .. } = arm else {
                continue;
            };
            let scope = Scope::for_from(from.as_ref(), &around);
            let Some(results) = expand(columns, &scope) else {
                break;
            };
            if is_compound {
                open.retain_mut(|term| !match_column(term, &results, &scope));
            } else {
                for term in &mut open {
                    match_starred(term, &results, &scope);
                }
            }
        }
        query.order_by = order_by;
        Ok(())
    })
}

/// A result column, after `*` has been expanded.
struct Expanded<'s> {
    alias: Option<String>,
    column: Option<ResolvedColumn<'s>>,
    is_starred: bool,
}

/// Returns `None` if the columns of a table are unknown.
fn expand<'s>(columns: &[ResultColumn], scope: &'s Scope<'_>) -> Option<Vec<Expanded<'s>>> {
    let mut results = Vec::new();
    for column in columns {
        let table = match column {
            ResultColumn::Expr(expr, alias) => {
                let alias = alias.as_ref().filter(|alias| alias.is_explicit());
                results.push(Expanded {
                    alias: alias.map(|alias| alias.name().as_str().to_owned()),
                    column: scope.column(properties::without_collation(expr)),
                    is_starred: false,
                });
                continue;
            }
            ResultColumn::Star => None,
            ResultColumn::TableStar(table) => Some(table.as_str()),
        };
        for source in scope.candidates(table) {
            if source.is_unknown() {
                return None;
            }
            let outputs = source.outputs(table.is_none()).into_iter();
            results.extend(outputs.map(|output| Expanded {
                column: source.column(&output.name, 0),
                alias: Some(output.name),
                is_starred: true,
            }));
        }
    }
    Some(results)
}

/// Returns the index of the first result column that has the term as its alias.
fn aliased(term: &Expr, results: &[Expanded<'_>]) -> Option<usize> {
    let Expr::Id(name) = term else {
        return None;
    };
    let is_it = |alias: &String| alias.eq_ignore_ascii_case(name.as_str());
    results
        .iter()
        .position(|result| result.alias.as_ref().is_some_and(is_it))
}

/// Replaces a name with the first column of `*` that has it, if the name has another meaning too.
fn match_starred(term: &mut Expr, results: &[Expanded<'_>], scope: &Scope<'_>) {
    let Some(at) = aliased(term, results) else {
        return;
    };
    let Some(([.., first], later)) = results.split_at_checked(at + 1) else {
        return;
    };
    let Some(column) = first.column.as_ref().filter(|_| first.is_starred) else {
        return;
    };
    let (table, name) = (&column.source.name, column.name());
    if !scope.is_ambiguous(name) && aliased(term, later).is_none() {
        return;
    }
    // A column that USING merges may take its value from another table.
    let has_merged = scope.sources.iter().any(|source| !source.merged.is_empty());
    *term = if has_merged || table.is_empty() || scope.candidates(Some(table)).count() > 1 {
        build::number(at + 1)
    } else {
        Expr::Qualified(Name::exact(table.clone()), Name::exact(name.to_owned()))
    };
}

/// Replaces a column with the position at which an arm returns it. Returns whether the arm has a match.
fn match_column(term: &mut Expr, results: &[Expanded<'_>], scope: &Scope<'_>) -> bool {
    if aliased(term, results).is_some() {
        return true;
    }
    let Some(named) = scope.column(term).filter(|it| it.depth == 0) else {
        return false;
    };
    // The engine decides which of several columns a name refers to.
    if matches!(term, Expr::Id(name) if scope.is_ambiguous(name.as_str())) {
        return true;
    }
    let is_it = |it: &ResolvedColumn<'_>| {
        std::ptr::eq(it.source, named.source)
            && (it.column == named.column || it.is_rowid() && named.is_rowid())
    };
    let mut columns = results.iter().map(|result| result.column.as_ref());
    let Some(at) = columns.position(|column| column.is_some_and(is_it)) else {
        return false;
    };
    *term = build::number(at + 1);
    true
}
