//! A conflict target matches an expression index or a partial index however its names are spelled.
//!
//! ```sql
//! CREATE UNIQUE INDEX live ON t(lower(mail)) WHERE deleted IS NULL
//! INSERT INTO t AS x … ON CONFLICT (LOWER("Mail")) WHERE x.deleted ISNULL DO NOTHING
//! INSERT INTO t AS x … ON CONFLICT (lower(mail)) WHERE deleted IS NULL DO NOTHING
//! ```
//!
//! SQLite compares the expressions after it has resolved their names. The engine compares parts of them as they were
//! written, so the target is given the spelling of its index. That includes the `+column` of an index that is
//! [hidden](partial_indexes) while a client's statement is compiled. A trigger cannot know whether it will be, and the
//! index of a temporary table always is. There a target is rejected if it could fall back to another constraint.

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_schema::foreign_keys::partial_indexes;
use ferrolite_sql_syntax::ast::row_values::unwrapped;
use ferrolite_sql_syntax::ast::scope::{EMPTY_SCHEMA, Scope, is_rowid};
use ferrolite_sql_syntax::ast::tables::has_rowid;
use ferrolite_sql_syntax::ast::upserts;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result, refuse};
use limbo_core::schema::{BTreeTable, Index, IndexColumn, Schema};
use turso_parser::ast::{Expr, Literal, Name, Operator, Stmt, UpsertIndex};

/// A uniqueness constraint.
#[derive(Clone, Copy)]
pub(super) enum Key<'s> {
    Rowid,
    Index(&'s Arc<Index>),
}

impl PartialEq for Key<'_> {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Rowid, Self::Rowid) => true,
            (Self::Index(one), Self::Index(other)) => Arc::ptr_eq(one, other),
            _ => false,
        }
    }
}

/// With `is_command`, the statement belongs to a trigger.
pub(crate) fn rewrite(stmt: &mut Stmt, schema: &Schema, is_command: bool) -> Result {
    let Stmt::Insert { tbl_name, .. } = stmt else {
        return Ok(());
    };
    let Some(table) = schema.get_btree_table(MAIN, tbl_name.name.as_str()) else {
        return Ok(());
    };
    let may_miss_index = is_command || temporary::database_of(schema) == "temp";
    for target in upserts::targets(stmt) {
        if may_miss_index && is_ambiguous(target, &table, schema)? {
            return refuse(format!(
                "a conflict target that matches both a partial index and another key of {} is not supported for a \
                 foreign key in a trigger or a temporary table; remove its WHERE, or drop the redundant index",
                table.name
            ));
        }
        if !is_command && let Some(respelled) = for_hidden_index(target, &table, schema)? {
            *target = respelled;
        }
        let Some(Key::Index(index)) = key(target, &table, schema)? else {
            continue;
        };
        if index.where_clause.is_some() {
            target.where_clause.clone_from(&index.where_clause);
        }
        for expr in index.columns.iter().filter_map(|it| expression(it, &table)) {
            let written = canonical(without_collation(expr).0)?;
            for term in &mut target.targets {
                if canonical(without_collation(&term.expr).0)? == written {
                    *term.expr = expr.clone();
                }
            }
        }
    }
    Ok(())
}

/// Whether a target is a child key, has the condition of a partial index, and also matches a key without it.
fn is_ambiguous(target: &UpsertIndex, table: &BTreeTable, schema: &Schema) -> Result<bool> {
    let mut plain = target.clone();
    let Some(condition) = plain.where_clause.take() else {
        return Ok(false);
    };
    let Some(Key::Index(other)) = key(&plain, table, schema)? else {
        return Ok(false);
    };
    let has = |name: &String| {
        other
            .columns
            .iter()
            .any(|it| it.name.eq_ignore_ascii_case(name))
    };
    let condition = canonical(&condition)?;
    let partial = schema.get_indices(MAIN, &table.name).filter(|it| it.unique);
    let mut conditions = partial.filter_map(|it| canonical(it.where_clause.as_deref()?).ok());
    Ok(table
        .foreign_keys
        .iter()
        .any(|it| it.child_columns.iter().all(has))
        && conditions.any(|it| it == condition))
}

/// Returns the target in the spelling of the hidden index that it names, if it names one.
fn for_hidden_index(
    target: &UpsertIndex,
    table: &BTreeTable,
    schema: &Schema,
) -> Result<Option<UpsertIndex>> {
    for index in schema.get_indices(MAIN, &table.name) {
        let Some((name, expr)) = partial_indexes::hidden_column(index) else {
            continue;
        };
        let mut respelled = target.clone();
        for term in &mut respelled.targets {
            if is_named(&canonical(without_collation(&term.expr).0)?, name) {
                *term.expr = expr.clone();
            }
        }
        if key(&respelled, table, schema)? == Some(Key::Index(index)) {
            return Ok(Some(respelled));
        }
    }
    Ok(None)
}

/// Returns the constraint that a conflict target names. Of several, that is the one which the engine chooses.
pub(super) fn key<'s>(
    target: &UpsertIndex,
    table: &BTreeTable,
    schema: &'s Schema,
) -> Result<Option<Key<'s>>> {
    let terms = target.targets.iter().map(|term| {
        let (expr, collation) = without_collation(&term.expr);
        Ok((canonical(expr)?, collation))
    });
    let terms: Vec<Term<'_>> = terms.collect::<Result<_>>()?;
    if let [(Expr::Id(only), _)] = terms.as_slice()
        && match table.get_column(only.as_str()) {
            Some((_, column)) => column.is_rowid_alias(),
            None => is_rowid(only.as_str()) && has_rowid(table),
        }
    {
        return Ok(Some(Key::Rowid));
    }
    for index in schema.get_indices(MAIN, &table.name) {
        if !index.unique || !has_columns(index, &terms, table)? {
            continue;
        }
        let has_condition = match (&index.where_clause, &target.where_clause) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(own), Some(given)) => canonical(own)? == canonical(given)?,
        };
        if has_condition {
            return Ok(Some(Key::Index(index)));
        }
    }
    Ok(None)
}

/// Whether the engine matches no target to a key: a rowid without an alias, or an index with COLLATE on an expression.
pub(super) fn is_unmatchable(key: Key<'_>, table: &BTreeTable) -> bool {
    let Key::Index(index) = key else {
        return table.get_rowid_alias_column().is_none();
    };
    let mut expressions = index.columns.iter().filter_map(|it| expression(it, table));
    expressions.any(|expr| without_collation(expr).1.is_some())
}

/// A term of a conflict target in its canonical form, and its collation.
type Term<'t> = (Expr, Option<&'t Name>);

/// Whether the terms are the columns of an index, in any order. A term may omit the collation.
fn has_columns(index: &Index, terms: &[Term<'_>], table: &BTreeTable) -> Result<bool> {
    if index.columns.len() != terms.len() {
        return Ok(false);
    }
    let mut unmatched: Vec<&Term<'_>> = terms.iter().collect();
    for column in &index.columns {
        let own = expression(column, table).map(|expr| canonical(without_collation(expr).0));
        let own = own.transpose()?;
        let is_collation = |name: &Name| {
            let own = column.collation.to_string();
            name.as_str().eq_ignore_ascii_case(&own)
        };
        let Some(position) = unmatched.iter().position(|(term, collation)| {
            collation.is_none_or(is_collation)
                && (own.as_ref()).map_or_else(|| is_named(term, &column.name), |own| own == term)
        }) else {
            return Ok(false);
        };
        unmatched.swap_remove(position);
    }
    Ok(true)
}

fn is_named(term: &Expr, column: &str) -> bool {
    matches!(term, Expr::Id(name) if name.as_str().eq_ignore_ascii_case(column))
}

/// Returns the expression of an index column that is not a column of the table.
fn expression<'c>(column: &'c IndexColumn, table: &BTreeTable) -> Option<&'c Expr> {
    let is_expression = column.pos_in_table >= table.columns().len();
    column.expr.as_deref().filter(|_| is_expression)
}

/// Returns an expression without the parentheses and COLLATE around it, and the outermost collation.
fn without_collation(expr: &Expr) -> (&Expr, Option<&Name>) {
    match unwrapped(expr) {
        Expr::Collate(inner, collation) => (without_collation(inner).0, Some(collation)),
        expr => (expr, None),
    }
}

/// Returns the form that all spellings of an expression on one table share.
fn canonical(expr: &Expr) -> Result<Expr> {
    let mut expr = expr.clone();
    let scope = Scope::of(&EMPTY_SCHEMA);
    visit::all_exprs(&mut expr, &scope, Mode::SYNTAX, |expr, _| {
        while let Expr::Parenthesized(list) = expr
            && let [inner] = list.as_mut_slice()
        {
            *expr = std::mem::take(&mut **inner);
        }
        let lowercase = |name: &Name| Name::exact(name.as_str().to_ascii_lowercase());
        let null_test = |operand: &mut Box<Expr>, operator| {
            let null = Box::new(Expr::Literal(Literal::Null));
            Expr::Binary(std::mem::take(operand), operator, null)
        };
        match expr {
            Expr::Id(name)
            | Expr::Name(name)
            | Expr::Qualified(_, name)
            | Expr::DoublyQualified(_, _, name) => *expr = Expr::Id(lowercase(name)),
            Expr::FunctionCall { name, .. } | Expr::Collate(_, name) => *name = lowercase(name),
            Expr::IsNull(operand) => *expr = null_test(operand, Operator::Is),
            Expr::NotNull(operand) => *expr = null_test(operand, Operator::IsNot),
            _ => {}
        }
    })?;
    Ok(expr)
}
