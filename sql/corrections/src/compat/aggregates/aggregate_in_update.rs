//! Aggregates and window functions in the SET clause of an UPDATE with FROM.
//!
//! ```sql
//! UPDATE t SET n = rank() OVER (ORDER BY u.n) FROM u WHERE u.id = t.id
//! UPDATE t SET n = v.c1 FROM (SELECT t.rowid AS c0, rank() OVER (ORDER BY u.n) AS c1 FROM t, u WHERE u.id = t.id) AS v WHERE t.rowid = v.c0
//! ```
//!
//! SQLite computes the new values with such a query on the join. With an aggregate it returns one row, so at most one
//! row is updated.

use ferrolite_sql_syntax::ast::aggregates::contents::Contents;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::{ROWID, Scope};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::edits::build::{self, column};
use turso_parser::ast::{As, Expr, Name, Operator, QualifiedName, SelectTable, Stmt, Update};

const VALUES: &str = "ferrolite_new_values";

pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(stmt, Stmt::Update(Update { from: Some(_), .. }))
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let Stmt::Update(update) = stmt else {
        return Ok(());
    };
    let mut values = Vec::new();
    for set in &mut update.sets {
        match (set.col_names.len(), &mut *set.expr) {
            (1, value) => values.push(value),
            (_, Expr::Parenthesized(row)) => values.extend(row.iter_mut().map(|it| &mut **it)),
            // A subquery with several columns cannot be a result column.
            _ => return Ok(()),
        }
    }
    let mut is_needed = false;
    for value in &mut values {
        let found = Contents::of(value)?;
        is_needed |= found.aggregate || found.window;
    }
    let rowid = scope.table(&update.tbl_name).and_then(|table| {
        let mut names = ROWID.into_iter();
        names.find(|name| table.get_column_by_name(name).is_none())
    });
    let Some(rowid) = rowid else {
        return Ok(());
    };
    let Some(from) = update.from.take_if(|_| is_needed) else {
        return Ok(());
    };

    let target = &update.tbl_name;
    let name = target.alias.as_ref().unwrap_or(&target.name);
    let rowid = Expr::Qualified(name.clone(), Name::exact(rowid.to_owned()));
    let mut key = rowid.clone();
    let reference = |index| Expr::Qualified(Name::exact(VALUES.to_owned()), column(index));
    let columns = std::iter::once(&mut key).chain(values).enumerate();
    let columns = columns.map(|(index, value)| std::mem::replace(value, reference(index)));
    let columns = build::columns(columns.collect());
    let table = QualifiedName {
        alias: None,
        ..target.clone()
    };
    let table = SelectTable::Table(table, Some(As::As(name.clone())), update.indexed.take());
    let from = build::from_target(table, Some(from));
    let same_row = Expr::Binary(Box::new(rowid), Operator::Equals, Box::new(key));
    let condition = update.where_clause.replace(Box::new(same_row));
    let select = properties::alone(build::filtered(columns, Some(from), condition));
    update.from = Some(build::from_subquery(select, Name::exact(VALUES.to_owned())));
    Ok(())
}
