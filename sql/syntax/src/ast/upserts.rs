//! The ON CONFLICT clauses of an INSERT.

use turso_parser::ast::{Expr, InsertBody, OneSelect, Set, Stmt, Upsert, UpsertDo, UpsertIndex};

/// Returns the clauses of an upsert in their order.
pub fn clauses(first: Option<&Upsert>) -> impl Iterator<Item = &Upsert> + Clone {
    std::iter::successors(first, |clause| clause.next.as_deref())
}

/// Whether one of the clauses is DO UPDATE.
pub fn updates(first: Option<&Upsert>) -> bool {
    clauses(first).any(|clause| matches!(clause.do_clause, UpsertDo::Set { .. }))
}

/// Whether a statement has DO UPDATE, and may have more than one row.
pub fn may_update_several(stmt: &Stmt) -> bool {
    let Stmt::Insert {
        body: InsertBody::Select(rows, first),
        ..
    } = stmt
    else {
        return false;
    };
    let has_several = match &rows.body.select {
        OneSelect::Values(rows) => rows.len() > 1,
        OneSelect::Select { from, .. } => from.is_some(),
    };
    updates(first.as_deref()) && (has_several || !rows.body.compounds.is_empty())
}

/// Returns the conflict target and the action of each clause of a statement.
pub fn parts(stmt: &mut Stmt) -> impl Iterator<Item = Parts<'_>> {
    parts_from(match stmt {
        Stmt::Insert {
            body: InsertBody::Select(_, first),
            ..
        } => first.as_deref_mut(),
        _ => None,
    })
}

type Parts<'a> = (&'a mut Option<UpsertIndex>, &'a mut UpsertDo);

fn parts_from(mut next: Option<&mut Upsert>) -> impl Iterator<Item = Parts<'_>> {
    std::iter::from_fn(move || {
        let clause = next.take()?;
        next = clause.next.as_deref_mut();
        Some((&mut clause.index, &mut clause.do_clause))
    })
}

/// Returns the assigned values and the condition of each DO UPDATE clause.
pub fn update_exprs(first: Option<&mut Upsert>) -> impl Iterator<Item = &mut Expr> {
    let updates = parts_from(first).filter_map(|(_, action)| match action {
        UpsertDo::Set { sets, where_clause } => {
            let values = sets.iter_mut().map(|set| &mut *set.expr);
            Some(values.chain(where_clause.as_deref_mut()))
        }
        UpsertDo::Nothing => None,
    });
    updates.flatten()
}

/// Returns the conflict targets of a statement.
pub fn targets(stmt: &mut Stmt) -> impl Iterator<Item = &mut UpsertIndex> {
    parts(stmt).filter_map(|(target, _)| target.as_mut())
}

/// Returns the assignments of all DO UPDATE clauses of a statement.
pub fn assignments(stmt: &mut Stmt) -> impl Iterator<Item = &mut Set> {
    parts(stmt).flat_map(|(_, action)| match action {
        UpsertDo::Set { sets, .. } => sets.as_mut_slice(),
        UpsertDo::Nothing => &mut [],
    })
}
