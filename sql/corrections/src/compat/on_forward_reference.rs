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
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, refuse};
use ferrolite_sql_syntax::ast::{equivalence, from_clause, properties, row_values};
use turso_parser::ast::{
    Expr, FromClause, JoinConstraint, JoinOperator, JoinType, Name, Operator, SelectTable, Stmt,
    Update,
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
            && mentions(condition, &later, scope)?
        {
            return Ok(true);
        }
        called(&last.table, &mut later);
        earlier = rest;
    }
    Ok(false)
}

/// Collects the names by which conditions refer to a table in FROM.
fn called<'t>(table: &'t SelectTable, names: &mut Vec<&'t Name>) {
    let SelectTable::Sub(from, None) = table else {
        return names.extend(properties::called(table));
    };
    called(&from.select, names);
    from.joins.iter().for_each(|it| called(&it.table, names));
}

/// Looks for the names of tables, and for unqualified columns, which may belong to any table.
fn mentions(condition: &mut Expr, tables: &[&Name], scope: &Scope<'_>) -> Result<bool> {
    let is_later = |table: &Name| {
        let mut tables = tables.iter();
        tables.any(|it| it.as_str().eq_ignore_ascii_case(table.as_str()))
    };
    visit::any(condition, scope, Mode::SYNTAX, |expr, _| {
        equivalence::column(expr).is_some_and(|(table, _)| table.is_none_or(is_later))
    })
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    if let Stmt::Update(Update {
        tbl_name,
        from: Some(from),
        where_clause,
        ..
    }) = stmt
    {
        let target = Scope::for_target(tbl_name, scope);
        move_conditions(from, where_clause, &target)?;
    }
    visit::selects(stmt, scope, Mode::NAMES, |select, outer| {
        let scope = Scope::for_query(select, outer);
        for (_, from, where_clause) in from_clause::arms(select) {
            move_conditions(from, where_clause, &scope)?;
        }
        Ok(())
    })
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
    let scope = Scope::for_from(Some(from), outer);
    let is_right = |operator: &JoinOperator| has(operator, JoinType::RIGHT);
    let is_right = from.joins.iter().any(|join| is_right(&join.operator));
    let mut known = from_clause::width(&from.select);
    let mut moved = Vec::new();
    for join in &mut from.joins {
        known += from_clause::width(&join.table);
        let Some(JoinConstraint::On(condition)) = &mut join.constraint else {
            continue;
        };
        if !names_later(condition, &scope, known)? {
            continue;
        }
        if is_right || has(&join.operator, JoinType::LEFT) {
            return refuse("ON clause references tables to its right");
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

fn names_later(expr: &mut Expr, scope: &Scope<'_>, known: usize) -> Result<bool> {
    let later = scope.sources.get(known..).unwrap_or_default();
    let mut found = false;
    visit::exprs(expr, scope, Mode::NAMES_IN_ON, |expr, scope| {
        // A result alias of a subquery hides the columns around that subquery.
        if let Expr::Id(name) | Expr::Name(name) = row_values::unwrapped(expr)
            && scope.means_alias(name.as_str())
        {
            return Ok(Descend::No);
        }
        let column = scope.column(expr);
        found |= column.is_some_and(|column| later.iter().any(|it| column.is_of(it)));
        Ok(Descend::unless(found))
    })?;
    Ok(found)
}
