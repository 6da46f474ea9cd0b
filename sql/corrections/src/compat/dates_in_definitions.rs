//! Date and time functions in definitions: they are allowed, and fail for a row that makes them depend on the clock or the
//! time zone.
//!
//! ```sql
//! CREATE INDEX i ON t(date(a)) WHERE date(b) > '2020'
//! CREATE INDEX i ON t(datE(a)) WHERE concaT('date', b) > '2020'
//! ```
//!
//! The engine would index the value `'now'` by today's date, and not find the entry again tomorrow. Calls are therefore
//! [marked](ferrolite_sql_functions::dates). In the condition of a new partial index the engine rejects these functions
//! altogether, although it loads such an index. There they are called indirectly until the index exists. The stored text
//! remains as written.
//!
//! Two kinds of call are not marked. One has a literal `'now'`: new definitions with it are rejected, and those that
//! earlier releases accepted keep working. The other is in a part of an index that the engine matches with queries only
//! if the names have the same case, such as the argument of another function. The program checks those calls.

use ferrolite_sql_functions::dates::{self, INDIRECT, Place, hides_calls, is_date_call};
use ferrolite_sql_syntax::ast::scope::{EMPTY_SCHEMA, Scope};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use turso_parser::ast::{
    AlterTable, AlterTableBody, ColumnConstraint, ColumnDefinition, CreateTableBody, Expr, Literal,
    Name, Stmt, TableConstraint,
};

/// Marks the calls in a table, an added column or an index.
pub(crate) fn mark(stmt: &mut Stmt) -> Result {
    make_direct(stmt)?;
    match stmt {
        Stmt::CreateTable {
            body:
                CreateTableBody::ColumnsAndConstraints {
                    columns,
                    constraints,
                    ..
                },
            ..
        } => {
            for own in constraints {
                if let TableConstraint::Check { expr, .. } = &mut own.constraint {
                    walk(expr, Mark(Place::Check))?;
                }
            }
            columns.iter_mut().try_for_each(mark_column)
        }
        Stmt::AlterTable(AlterTable {
            body: AlterTableBody::AddColumn(column),
            ..
        }) => mark_column(column),
        Stmt::CreateIndex {
            columns,
            where_clause,
            ..
        } => {
            let keys = columns.iter_mut().map(|key| &mut key.expr);
            let mut exprs = keys.chain(where_clause);
            exprs.try_for_each(|expr| walk(expr, Mark(Place::Index)))
        }
        _ => Ok(()),
    }
}

/// Returns the text of a definition with its calls marked, or `None` if it has none.
pub fn marked_text(sql: &str) -> Option<String> {
    let written = ferrolite_sql_syntax::parser::definition(sql)?;
    let mut stmt = written.clone();
    mark(&mut stmt).ok()?;
    (stmt != written).then(|| stmt.to_string())
}

fn mark_column(column: &mut ColumnDefinition) -> Result {
    let mut constraints = column.constraints.iter_mut();
    constraints.try_for_each(|own| match &mut own.constraint {
        ColumnConstraint::Check { expr, .. } => walk(expr, Mark(Place::Check)),
        ColumnConstraint::Generated { expr, .. } => walk(expr, Mark(Place::Generated)),
        _ => Ok(()),
    })
}

/// Makes the calls in the condition of a new partial index indirect.
pub(crate) fn make_indirect(stmt: &mut Stmt) -> Result {
    condition(stmt).map_or(Ok(()), |condition| walk(condition, Indirect))
}

/// Undoes [`make_indirect`].
pub fn make_direct(stmt: &mut Stmt) -> Result {
    condition(stmt).map_or(Ok(()), |condition| walk(condition, Direct))
}

fn condition(stmt: &mut Stmt) -> Option<&mut Expr> {
    match stmt {
        Stmt::CreateIndex { where_clause, .. } => where_clause.as_deref_mut(),
        _ => None,
    }
}

fn walk(expr: &mut Expr, mut visitor: impl Visitor) -> Result {
    visit::expr(expr, &Scope::of(&EMPTY_SCHEMA), &mut visitor)
}

struct Mark(Place);

impl Visitor for Mark {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::FunctionCall { name, args, .. } = expr
            && is_date_call(name, args)
        {
            *name = Name::exact(self.0.marked(name.as_str()));
        }
        Ok(match self.0 == Place::Index && hides_calls(expr) {
            true => Descend::No,
            false => Descend::Yes,
        })
    }
}

struct Indirect;

impl Visitor for Indirect {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::FunctionCall { name, args, .. } = expr
            && is_date_call(name, args)
        {
            let called = std::mem::replace(name, Name::exact(INDIRECT.to_owned()));
            let called = Literal::String(called.as_literal());
            args.insert(0, Box::new(Expr::Literal(called)));
        }
        Ok(Descend::Yes)
    }
}

struct Direct;

impl Visitor for Direct {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Expr::FunctionCall { name, args, .. } = expr
            && name.as_str() == INDIRECT
            && let Some(Expr::Literal(Literal::String(called))) = args.first().map(AsRef::as_ref)
            && dates::is_date_function(called.trim_matches('\''))
        {
            *name = Name::exact(called.trim_matches('\'').to_owned());
            args.remove(0);
        }
        Ok(Descend::Yes)
    }
}
