//! Forward references in ON: a condition may refer to a table that is joined further to the right.
//!
//! ```sql
//! FROM a JOIN b ON c.x = b.id JOIN c ON c.y = a.id
//! FROM a JOIN b JOIN c ON c.y = a.id WHERE c.x = b.id
//! ```
//!
//! SQLite treats the ON of an inner join, and each of its conjuncts, as part of WHERE. The ON of an outer join
//! determines which rows match, and must not refer to a later table; nor may any ON if there is a RIGHT or FULL JOIN.
//! Conditions without a forward reference are not moved.

use ferrolite_sql_syntax::ast::chains::{chain, terms};
use ferrolite_sql_syntax::ast::scope::{Scope, Source};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::ast::{properties, row_values};
use limbo_core::LimboError;
use turso_parser::ast::{
    Expr, FromClause, JoinConstraint, JoinOperator, JoinType, Name, OneSelect, Operator, Select,
    SelectTable, Stmt, Update,
};

/// Whether some ON may refer to a later table. This test does not resolve names.
pub(crate) fn may_apply(from: &mut FromClause, scope: &Scope<'_>) -> Result<bool> {
    if from.joins.len() < 2 {
        return Ok(false);
    }
    let (mut earlier, mut later) = (from.joins.as_mut_slice(), Vec::new());
    while let Some((last, rest)) = earlier.split_last_mut() {
        if let Some(JoinConstraint::On(condition)) = &mut last.constraint
            && !later.is_empty()
        {
            let mut mentions = Mentions {
                tables: &later,
                found: false,
            };
            visit::expr(condition, scope, &mut mentions)?;
            if mentions.found {
                return Ok(true);
            }
        }
        called(&last.table, &mut later);
        earlier = rest;
    }
    Ok(false)
}

/// Collects the names by which conditions refer to a table in FROM.
fn called<'t>(table: &'t SelectTable, names: &mut Vec<&'t Name>) {
    let (name, alias) = match table {
        SelectTable::Table(name, alias, _) | SelectTable::TableCall(name, _, alias) => {
            (Some(&name.name), alias)
        }
        SelectTable::Select { alias, .. } => (None, alias),
        SelectTable::Sub(from, None) => {
            called(&from.select, names);
            from.joins
                .iter()
                .for_each(|join| called(&join.table, names));
            return;
        }
        SelectTable::Sub(_, alias) => (None, alias),
    };
    names.extend(alias.as_ref().map(|alias| alias.name()).or(name));
}

/// Looks for the names of tables, and for unqualified columns, which may belong to any table.
struct Mentions<'t> {
    tables: &'t [&'t Name],
    found: bool,
}

impl Visitor for Mentions<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        self.found |= match expr {
            Expr::Id(_) | Expr::Name(_) => true,
            Expr::Qualified(table, _) | Expr::DoublyQualified(_, table, _) => {
                let is_it = |later: &&Name| later.as_str().eq_ignore_ascii_case(table.as_str());
                self.tables.iter().any(is_it)
            }
            _ => false,
        };
        Ok(if self.found {
            Descend::No
        } else {
            Descend::Yes
        })
    }
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    if let Stmt::Update(Update {
        tbl_name,
        from: Some(from),
        where_clause,
        ..
    }) = stmt
    {
        let mut target = Scope::within(scope);
        target.add_target(tbl_name);
        move_conditions(from, where_clause, &target)?;
    }
    visit::statement(stmt, scope, &mut OnForwardReference)
}

struct OnForwardReference;

impl Visitor for OnForwardReference {
    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let scope = Scope::for_query(select, outer);
        for part in properties::members(select) {
            if let OneSelect::Select {
                from: Some(from),
                where_clause,
                ..
            } = part
            {
                move_conditions(from, where_clause, &scope)?;
            }
        }
        Ok(())
    }
}

/// Moves conditions that name a later table from ON to WHERE.
fn move_conditions(
    from: &mut FromClause,
    where_clause: &mut Option<Box<Expr>>,
    outer: &Scope<'_>,
) -> Result {
    if from.joins.len() < 2 {
        return Ok(());
    }
    let mut scope = Scope::within(outer);
    scope.add_from(from);
    let is_right = |operator: &JoinOperator| has(operator, JoinType::RIGHT);
    let is_right = from.joins.iter().any(|join| is_right(&join.operator));
    let mut known = width(&from.select);
    let mut moved = Vec::new();
    for join in &mut from.joins {
        known += width(&join.table);
        let Some(JoinConstraint::On(condition)) = &mut join.constraint else {
            continue;
        };
        if !names_later(condition, &scope, known)? {
            continue;
        }
        if is_right || has(&join.operator, JoinType::LEFT) {
            return Err(LimboError::ParseError(
                "ON clause references tables to its right".to_owned(),
            ));
        }
        let Some(JoinConstraint::On(condition)) = join.constraint.take() else {
            continue;
        };
        let mut stays = Vec::new();
        for mut term in terms(*condition, Operator::And) {
            let is_later = names_later(&mut term, &scope, known)?;
            if is_later { &mut moved } else { &mut stays }.push(term);
        }
        join.constraint = chain(stays, Operator::And).map(|one| JoinConstraint::On(Box::new(one)));
    }
    if !moved.is_empty() {
        moved.extend(where_clause.take().map(|condition| *condition));
        *where_clause = chain(moved, Operator::And).map(Box::new);
    }
    Ok(())
}

fn has(operator: &JoinOperator, kind: JoinType) -> bool {
    matches!(operator, JoinOperator::TypedJoin(Some(join)) if join.contains(kind))
}

/// Returns the number of sources that a table contributes to a [`Scope`].
fn width(table: &SelectTable) -> usize {
    match table {
        SelectTable::Sub(from, None) => {
            let joined = from.joins.iter().map(|join| width(&join.table));
            width(&from.select) + joined.sum::<usize>()
        }
        _ => 1,
    }
}

fn names_later(expr: &mut Expr, scope: &Scope<'_>, known: usize) -> Result<bool> {
    let mut named = FindLaterColumn {
        later: scope.sources.get(known..).unwrap_or_default(),
        found: false,
    };
    visit::expr(expr, scope, &mut named)?;
    Ok(named.found)
}

struct FindLaterColumn<'s> {
    later: &'s [Source],
    found: bool,
}

impl Visitor for FindLaterColumn<'_> {
    const ALIASES_IN_ON: bool = true;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        // A result alias of a subquery hides the columns around that subquery.
        if let Expr::Id(name) | Expr::Name(name) = row_values::unwrapped(expr)
            && scope.means_alias(name.as_str())
        {
            return Ok(Descend::No);
        }
        let column = scope.column(expr);
        self.found |= column.is_some_and(|column| {
            let mut later = self.later.iter();
            later.any(|later| std::ptr::eq(later, column.source))
        });
        Ok(if self.found {
            Descend::No
        } else {
            Descend::Yes
        })
    }
}
