//! Subqueries in the DO UPDATE clause of an upsert.
//!
//! ```sql
//! INSERT INTO t(k) VALUES (?) ON CONFLICT(k) DO UPDATE SET v = (SELECT max(w) FROM u WHERE u.k = excluded.k)
//! INSERT INTO t(k) VALUES (?) ON CONFLICT(k) DO UPDATE SET v = ferrolite_query('SELECT max (w) FROM u WHERE u.k = ?1', excluded.k)
//! ```
//!
//! The engine accepts no subquery there, but accepts function calls. `ferrolite_query` runs the query on the same
//! connection, and so sees the statement's earlier changes, as a subquery does in SQLite. Outer columns become its
//! parameters. Later rules do not see the query, because it is now a string.
//!
//! The subqueries of RETURNING are replaced too, because the engine does not evaluate them for a row that it updates.

use std::num::NonZero;
use std::sync::Arc;

use ferrolite_sql_text::literal;
use limbo_core::{Connection, Dialect, LimboError, SqliteDialect, Statement, StepResult, Value};
use turso_parser::ast::{
    Cmd, Expr, FunctionTail, InsertBody, Literal, Name, OneSelect, QualifiedName, ResultColumn,
    Select, SelectBody, Stmt, Upsert, UpsertDo, Variable, With,
};

use super::expand_views::QualifyTables;
use super::queries::compound_subquery::CompoundSubquery;
use crate::ast::scope::Scope;
use crate::ast::visit::{self, Descend, Result, Visitor};
use crate::checks::expansion;
use crate::context::{self, SessionContext};
use crate::functions::subquery::{FUNCTION, IS_RUNNING};
use crate::transaction::part;

/// Whether a statement is an upsert.
pub(crate) fn may_apply(stmt: &Stmt) -> bool {
    matches!(
        stmt,
        Stmt::Insert {
            body: InsertBody::Select(_, Some(_)),
            ..
        }
    )
}

/// With `main_only` the statement belongs to a permanent trigger, and its queries must not read temporary tables.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, main_only: bool) -> Result {
    let Stmt::Insert {
        with,
        tbl_name,
        body: InsertBody::Select(_, upsert),
        returning,
        ..
    } = stmt
    else {
        return Ok(());
    };
    if crate::ast::upserts::updates(upsert.as_deref()) {
        // RETURNING knows the table by its name, not by its alias.
        let mut row = Scope::within(scope);
        row.add_target(&QualifiedName {
            alias: None,
            ..tbl_name.clone()
        });
        for expr in crate::ast::properties::shown(returning) {
            visit::expr(expr, &row, &mut ReplaceSubqueries(with.as_ref()))?;
        }
    }
    let mut row = Scope::within(scope);
    row.add_target(tbl_name);
    if let Some(table) = row.sources.first().and_then(|source| source.table()) {
        let table = Arc::clone(table);
        row.add_row("excluded", table);
    }
    let mut next = upsert.as_deref_mut();
    while let Some(Upsert {
        do_clause,
        next: further,
        ..
    }) = next
    {
        if let UpsertDo::Set { sets, where_clause } = do_clause {
            let sets = sets.iter_mut().map(|set| &mut *set.expr);
            for expr in sets.chain(where_clause.as_deref_mut()) {
                if main_only {
                    let is_taken = |_: &str| true;
                    visit::expr(
                        expr,
                        &row,
                        &mut QualifyTables {
                            is_taken,
                            main_only,
                        },
                    )?;
                }
                visit::expr(expr, &row, &mut ReplaceSubqueries(with.as_ref()))?;
            }
        }
        next = further.as_deref_mut();
    }
    Ok(())
}

/// Holds the WITH of the statement.
struct ReplaceSubqueries<'w>(Option<&'w With>);

impl Visitor for ReplaceSubqueries<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match expr {
            Expr::Subquery(query) => {
                *expr = call(within(self.0, (**query).clone()), scope)?;
                Ok(Descend::No)
            }
            Expr::Exists(_) | Expr::InSelect { .. } | Expr::InTable { .. } => {
                let asked = std::mem::replace(expr, Expr::Literal(Literal::Null));
                *expr = call(within(self.0, select(asked)), scope)?;
                Ok(Descend::No)
            }
            _ => Ok(Descend::Yes),
        }
    }
}

/// Builds `SELECT expr`.
fn select(expr: Expr) -> Select {
    Select {
        with: None,
        body: SelectBody {
            select: OneSelect::Select {
                distinctness: None,
                columns: vec![ResultColumn::Expr(Box::new(expr), None)],
                from: None,
                where_clause: None,
                group_by: None,
                window_clause: Vec::new(),
            },
            compounds: Vec::new(),
        },
        order_by: Vec::new(),
        limit: None,
    }
}

/// Returns a query with the statement's WITH in its scope.
fn within(with: Option<&With>, query: Select) -> Select {
    match with {
        None => query,
        Some(_) if query.with.is_some() => within(with, select(Expr::Subquery(Box::new(query)))),
        Some(_) => Select {
            with: with.cloned(),
            ..query
        },
    }
}

fn call(mut query: Select, scope: &Scope<'_>) -> Result<Expr> {
    visit::select(&mut query, scope, &mut CompoundSubquery)?;
    let mut given = Parameterize {
        around: scope,
        arguments: Vec::new(),
    };
    visit::select(&mut query, scope, &mut given)?;
    let text = Expr::Literal(Literal::String(literal::text(&query.to_string())));
    let arguments = std::iter::once(text).chain(given.arguments);
    Ok(Expr::FunctionCall {
        name: Name::exact(FUNCTION.to_owned()),
        distinctness: None,
        args: arguments.map(Box::new).collect(),
        order_by: Vec::new(),
        within_group: Vec::new(),
        filter_over: FunctionTail {
            filter_clause: None,
            over_clause: None,
        },
    })
}

/// Turns the outer columns and the statement's parameters in a query into parameters of that query.
struct Parameterize<'s> {
    around: &'s Scope<'s>,
    arguments: Vec<Expr>,
}

impl Visitor for Parameterize<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let is_given = match expr {
            Expr::Variable(_) => true,
            Expr::Id(_) | Expr::Name(_) | Expr::Qualified(..) | Expr::DoublyQualified(..) => scope
                .column(expr)
                .is_some_and(|column| self.around.has(column.source)),
            _ => false,
        };
        if !is_given {
            return Ok(Descend::Yes);
        }
        let known = self.arguments.iter().position(|known| known == expr);
        let position = known.unwrap_or_else(|| {
            self.arguments.push(expr.clone());
            self.arguments.len() - 1
        });
        if let Some(number) = u32::try_from(position + 1).ok().and_then(NonZero::new) {
            *expr = Expr::Variable(Variable::numbered(number));
        }
        Ok(Descend::No)
    }
}

/// Clears [`IS_RUNNING`], also when the engine panics.
struct RunningGuard;

impl Drop for RunningGuard {
    fn drop(&mut self) {
        IS_RUNNING.set(false);
    }
}

/// Adjusts the program of a query that has just been compiled.
type Finish = fn(&SessionContext, Statement) -> Result<Statement>;

/// Executes `ferrolite_query`. Returns `None` if `name` is another function.
pub(crate) fn execute(
    connection: &Connection,
    name: &str,
    arguments: &[Value],
    finish: Finish,
) -> Option<Result<Value>> {
    (name == FUNCTION).then(|| first_value(connection, arguments, finish))
}

fn first_value(connection: &Connection, arguments: &[Value], finish: Finish) -> Result<Value> {
    let unknown = || LimboError::ParseError(format!("no such function: {FUNCTION}"));
    let Some((Value::Text(query), given)) = arguments.split_first() else {
        return Err(unknown());
    };
    let client = context::current().filter(|client| std::ptr::eq(&*client.connection, connection));
    let client = client.ok_or_else(unknown)?;
    // Clients can call the function too. A single query is harmless, but nested calls might never end.
    let (parsed, _) = SqliteDialect.parse(query.as_str())?;
    let Some(Cmd::Stmt(stmt @ Stmt::Select(_))) = parsed else {
        return Err(unknown());
    };
    let schemas = client.temporary.over(connection.current_schema())?;
    let measured = expansion::check(&stmt, schemas.visible())?;
    measured.check_rewritten(&stmt, schemas.visible())?;
    if IS_RUNNING.replace(true) {
        return Err(unknown());
    }
    let _asking = RunningGuard;
    let _nested = crate::transaction::Nested::part(connection);
    let mut statement = finish(&client, part(&client.connection, query.as_str())?)?;
    for (nth, value) in given.iter().enumerate() {
        if let Some(index) = NonZero::new(nth + 1) {
            statement.bind_at(index, value.clone())?;
        }
    }
    loop {
        match statement.step()? {
            StepResult::Row => {
                let row = statement.row();
                let value = row.and_then(|row| row.get_values().next().cloned());
                return Ok(value.unwrap_or(Value::Null));
            }
            StepResult::Done => return Ok(Value::Null),
            StepResult::Interrupt => return Err(LimboError::Interrupt),
            StepResult::Busy => return Err(LimboError::Busy),
            StepResult::IO | StepResult::Yield | StepResult::Sleep { .. } => {
                statement._io().step()?;
            }
        }
    }
}
