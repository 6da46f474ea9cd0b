//! Subqueries in the DO UPDATE clause of an upsert.
//!
//! ```sql
//! INSERT INTO t(k) VALUES (?) ON CONFLICT(k) DO UPDATE SET v = (SELECT max(w) FROM u WHERE u.k = excluded.k)
//! INSERT INTO t(k) VALUES (?) ON CONFLICT(k) DO UPDATE SET v = ferrolite_query('SELECT max (w) FROM u WHERE u.k = ?1', excluded.k, rowid)
//! ```
//!
//! The engine accepts no subquery there, but accepts function calls. `ferrolite_query` runs the query on the same
//! connection, and so sees the statement's earlier changes, as a subquery does in SQLite. Outer columns become its
//! parameters, except those of the conflicting row: a parameter has no affinity and no collation, so the query reads that
//! row itself by its rowid. For the same reason a comparison with a subquery is part of the query; if that
//! subquery is uncorrelated, it is a call of its own, and the comparison receives its value and [affinity].
//! The query is now a string, so the later rules are applied to it when it is compiled.
//!
//! The subqueries of RETURNING are replaced too, because the engine does not evaluate them for a row that it updates.

pub mod affinity;

use std::num::NonZero;
use std::sync::Arc;

use ferrolite_sql_bytecode::programs::instructions;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::context::{self, SessionContext};
use ferrolite_sql_runtime::engine::subquery::{FUNCTION, IS_RUNNING, UNCORRELATED};
use ferrolite_sql_syntax::ast::patterns::{is_column, is_literal_or_parameter};
use ferrolite_sql_syntax::ast::properties::{self, select_value};
use ferrolite_sql_syntax::ast::row_values::{unwrapped, values};
use ferrolite_sql_syntax::ast::scope::{ROWID, Scope, Source};
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor, refuse};
use ferrolite_sql_syntax::ast::{from_clause, upserts};
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_text::literal;
use limbo_core::{Connection, Func, LimboError, Statement, StepResult, Value};
use turso_parser::ast::{
    As, Expr, InsertBody, Literal, Name, OneSelect, Operator, QualifiedName, ResultColumn, Select,
    SelectTable, Stmt, Variable, With,
};

use super::expand_views::qualifying;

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
/// With `repeats_returning`, a subquery in RETURNING that reads the table runs for each row even if it is uncorrelated.
pub(crate) fn rewrite(
    stmt: &mut Stmt,
    scope: &Scope<'_>,
    main_only: bool,
    repeats_returning: bool,
) -> Result {
    let is_one_row = !upserts::may_update_several(stmt);
    if may_apply(stmt) {
        super::subquery_column_names::prepare_for_printing(stmt, scope)?;
    }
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
    if upserts::updates(upsert.as_deref()) {
        // RETURNING knows the table by its name, not by its alias.
        let mut row = Scope::within(scope);
        let table = QualifiedName {
            alias: None,
            ..tbl_name.clone()
        };
        row.add_target(&table);
        let mut replace = ReplaceSubqueries {
            with: with.as_ref(),
            table,
            is_returning: true,
            repeats_target: repeats_returning,
            is_one_row,
        };
        for expr in properties::shown(returning) {
            visit::expr(expr, &row, &mut replace)?;
        }
    }
    let mut row = Scope::within(scope);
    row.add_target(tbl_name);
    if let Some(table) = row.sources.first().and_then(|source| source.table()) {
        let table = Arc::clone(table);
        row.add_row("excluded", table);
    }
    let mut table = tbl_name.clone();
    if main_only {
        table.namespace = Some(Name::exact("main".to_owned()));
    }
    let mut replace = ReplaceSubqueries {
        with: with.as_ref(),
        table,
        is_returning: false,
        repeats_target: false,
        is_one_row,
    };
    for expr in upserts::update_exprs(upsert.as_deref_mut()) {
        if main_only {
            visit::expr(expr, &row, &mut qualifying(|_| true, main_only))?;
        }
        visit::expr(expr, &row, &mut replace)?;
    }
    Ok(())
}

struct ReplaceSubqueries<'w> {
    /// The WITH of the statement.
    with: Option<&'w With>,
    /// The table from which a query reads the conflicting or returned row.
    table: QualifiedName,
    is_returning: bool,
    /// A query that reads the table counts as correlated.
    repeats_target: bool,
    /// The statement is known to evaluate each clause at most once.
    is_one_row: bool,
}

impl ReplaceSubqueries<'_> {
    /// Replaces the uncorrelated scalar subqueries of an operand, which would otherwise run with each comparison.
    fn separate_uncorrelated(&self, operand: &mut Expr, scope: &Scope<'_>) -> Result {
        if let Expr::Parenthesized(list) = operand {
            let mut list = list.iter_mut();
            return list.try_for_each(|it| self.separate_uncorrelated(it, scope));
        }
        if let Expr::Subquery(query) = operand {
            let query = within(self.with, (**query).clone());
            let outputs = scope.arms(&query).pop();
            if let Some([output]) = outputs.as_deref()
                && let separate = call(query, self, scope)?
                && is_uncorrelated_call(&separate)
            {
                *operand = affinity::marked(separate, output.value.map(|it| it.affinity));
            }
        }
        Ok(())
    }
}

fn is_uncorrelated_call(expr: &Expr) -> bool {
    matches!(expr, Expr::FunctionCall { name, .. } if name.as_str() == UNCORRELATED)
}

impl Visitor for ReplaceSubqueries<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let query = match expr {
            Expr::Subquery(query) => (**query).clone(),
            Expr::Exists(_) | Expr::InSelect { .. } | Expr::InTable { .. } => {
                select_value(std::mem::take(expr))
            }
            Expr::Binary(left, operator, right)
                if operator.is_comparison() && compares_subquery([left, right]) =>
            {
                if !self.is_one_row {
                    self.separate_uncorrelated(left, scope)?;
                    self.separate_uncorrelated(right, scope)?;
                }
                select_value(std::mem::take(expr))
            }
            _ => {
                for operand in compared_operands(expr) {
                    affinity::keep(operand, scope);
                }
                return Ok(Descend::Yes);
            }
        };
        *expr = call(within(self.with, query), self, scope)?;
        Ok(Descend::No)
    }
}

/// Returns the operands whose affinity an expression uses.
fn compared_operands(expr: &mut Expr) -> Vec<&mut Box<Expr>> {
    match expr {
        Expr::Binary(left, operator, right) if operator.is_comparison() => vec![left, right],
        Expr::Between {
            lhs, start, end, ..
        } => vec![lhs, start, end],
        Expr::InList { lhs, .. } => vec![lhs],
        Expr::Case {
            base: Some(base),
            when_then_pairs,
            ..
        } => {
            let whens = when_then_pairs.iter_mut().map(|(when, _)| when);
            whens.chain([base]).collect()
        }
        _ => Vec::new(),
    }
}

/// Whether the operands of a comparison include a subquery that may have an affinity or several columns, and otherwise
/// only columns and constants.
fn compares_subquery(operands: [&Expr; 2]) -> bool {
    let mut all = Vec::new();
    for operand in operands {
        match values(operand) {
            Some(values) => all.extend(values.iter().map(|value| unwrapped(value))),
            None => all.push(unwrapped(operand)),
        }
    }
    all.retain(|value| !is_column(value) && !is_literal_or_parameter(value));
    let compares_scalars = operands.iter().all(|operand| values(operand).is_none());
    all.iter().all(|value| matches!(value, Expr::Subquery(_)))
        && all
            .iter()
            .any(|value| !compares_scalars || !returns_call(value))
}

/// Whether an expression is a subquery whose only column is a function call, which has no affinity.
fn returns_call(expr: &Expr) -> bool {
    if let Expr::Subquery(query) = expr
        && query.body.compounds.is_empty()
        && let OneSelect::Select { columns, .. } = &query.body.select
        && let [ResultColumn::Expr(column, _)] = columns.as_slice()
    {
        return matches!(
            **column,
            Expr::FunctionCall { .. } | Expr::FunctionCallStar { .. }
        );
    }
    false
}

/// Returns a query with the statement's WITH in its scope.
fn within(with: Option<&With>, query: Select) -> Select {
    match with {
        None => query,
        Some(_) if query.with.is_some() => {
            within(with, select_value(Expr::Subquery(Box::new(query))))
        }
        Some(_) => Select {
            with: with.cloned(),
            ..query
        },
    }
}

/// Builds `SELECT (query) FROM table WHERE condition`.
fn on_row(query: Select, table: &QualifiedName, condition: Expr) -> Select {
    let mut name = table.clone();
    let alias = name.alias.take().map(As::As);
    let from = build::from_table(SelectTable::Table(name, alias, None));
    let value = Expr::Subquery(Box::new(query));
    build::select([value], Some(from), Some(Box::new(condition)))
}

/// Whether a query uses a common table expression that reads a table. SQLite may compute it once for the statement.
fn has_cte_of(query: &mut Select, table: &QualifiedName, scope: &Scope<'_>) -> Result<bool> {
    let mut found = false;
    visit::selects(query, scope, Mode::SYNTAX, |select, outer| {
        let Some(mut with) = select.with.take() else {
            return Ok(());
        };
        let mut read = TableReferences::within(select, outer.schema)?;
        let own = read.of(&table.name);
        for cte in with.ctes.iter_mut().rev() {
            if read.of(&cte.tbl_name) > 0 {
                read.add(&mut cte.select, outer.schema)?;
            }
        }
        found |= read.of(&table.name) > own;
        select.with = Some(with);
        Ok(())
    })?;
    Ok(found)
}

fn call(mut query: Select, clause: &ReplaceSubqueries<'_>, scope: &Scope<'_>) -> Result<Expr> {
    let table = &clause.table;
    let target = scope.sources.first();
    let mut names = ROWID.into_iter();
    let rowid = names.find(|name| target.is_some_and(|it| it.position(name).is_none()));
    if clause.is_returning && !clause.is_one_row && has_cte_of(&mut query, table, scope)? {
        return refuse(format!(
            "the RETURNING clause of a multi-row upsert cannot use a common table expression that reads {}: upsert \
             one row at a time, or run the query afterwards",
            table.name.as_str()
        ));
    }
    let mut given = Parameterize {
        around: scope,
        target: target.filter(|_| rowid.is_some()),
        reads_target: false,
        changed: clause.repeats_target.then_some(&table.name),
        is_correlated: false,
        arguments: Vec::new(),
    };
    visit::select(&mut query, scope, &mut given)?;
    if let Some(rowid) = rowid.filter(|_| given.reads_target) {
        let rowid = build::qualified(&table.identifier(), rowid);
        let is_row = Expr::binary(rowid.clone(), Operator::Equals, given.parameter(&rowid));
        query = on_row(query, table, is_row);
    } else if let Some(rowid) = rowid {
        // The query ignores this argument. The engine would run a call with only constants before the first row.
        given
            .arguments
            .push(Expr::Id(Name::exact(rowid.to_owned())));
    }
    let function = if given.is_correlated {
        FUNCTION
    } else {
        UNCORRELATED
    };
    let text = Expr::Literal(Literal::String(literal::text(&query.to_string())));
    let arguments = std::iter::once(text).chain(given.arguments);
    Ok(ferrolite_sql_functions::expr(function, arguments.collect()))
}

/// Turns the outer columns and the statement's parameters in a query into parameters of that query.
struct Parameterize<'s> {
    around: &'s Scope<'s>,
    /// The table whose columns remain, and whether the query has any.
    target: Option<&'s Source>,
    reads_target: bool,
    /// In RETURNING, the table that the statement changes. SQLite treats a query that reads it as correlated.
    changed: Option<&'s Name>,
    /// Whether the query must be evaluated for each row.
    is_correlated: bool,
    arguments: Vec<Expr>,
}

impl Parameterize<'_> {
    /// Returns the parameter that receives an argument.
    fn parameter(&mut self, argument: &Expr) -> Expr {
        let known = self.arguments.iter().position(|known| known == argument);
        let position = known.unwrap_or_else(|| {
            self.arguments.push(argument.clone());
            self.arguments.len() - 1
        });
        let position = u32::try_from(position).unwrap_or(u32::MAX);
        Expr::Variable(Variable::numbered(
            NonZero::<u32>::MIN.saturating_add(position),
        ))
    }
}

impl Visitor for Parameterize<'_> {
    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        affinity::mark_merged(expr);
        let source = is_column(expr).then(|| scope.column(expr)).flatten();
        let source = source.map(|column| column.source);
        let mut rows = self.around.sources.iter();
        self.is_correlated |= source.is_some_and(|own| rows.any(|row| std::ptr::eq(own, row)));
        if source
            .zip(self.target)
            .is_some_and(|(own, target)| std::ptr::eq(own, target))
        {
            self.reads_target = true;
        } else if matches!(expr, Expr::Variable(_))
            || is_uncorrelated_call(expr)
            || source.is_some_and(|it| self.around.has(it))
        {
            *expr = self.parameter(expr);
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        let Some(changed) = self.changed else {
            return Ok(());
        };
        from_clause::each_name(select, |it| {
            self.is_correlated |= it.name.as_str().eq_ignore_ascii_case(changed.as_str());
        });
        Ok(())
    }
}

/// Returns the texts of the queries that a program may run.
pub fn queries(program: &PreparedProgram) -> impl Iterator<Item = &str> {
    instructions(program).filter_map(|call| match call {
        Insn::Function {
            func, start_reg, ..
        } if matches!(&func.func, Func::Dialect(name) if name == FUNCTION || name == UNCORRELATED) => {
            instructions(program).find_map(|it| match it {
                Insn::String8 { value, dest } if dest == start_reg => Some(value.as_str()),
                _ => None,
            })
        }
        _ => None,
    })
}

/// Clears [`IS_RUNNING`], also when the engine panics.
struct RunningGuard;

impl Drop for RunningGuard {
    fn drop(&mut self) {
        IS_RUNNING.set(false);
    }
}

/// Compiles a text with the remaining rules. Returns `None` if it is not a query.
type Compile = fn(&Arc<SessionContext>, &str) -> Result<Option<Statement>>;

/// Executes `ferrolite_query`. Returns `None` if `name` is another function.
pub fn execute(
    connection: &Connection,
    name: &str,
    arguments: &[Value],
    compile: Compile,
) -> Option<Result<Value>> {
    matches!(name, FUNCTION | UNCORRELATED).then(|| first_value(connection, arguments, compile))
}

fn first_value(connection: &Connection, arguments: &[Value], compile: Compile) -> Result<Value> {
    let unknown = || LimboError::ParseError(format!("no such function: {FUNCTION}"));
    let Some((Value::Text(query), given)) = arguments.split_first() else {
        return Err(unknown());
    };
    let client = context::current().filter(|client| std::ptr::eq(&*client.connection, connection));
    let client = client.ok_or_else(unknown)?;
    // Clients can call the function too. A single query is harmless, but nested calls might never end.
    if IS_RUNNING.replace(true) {
        return Err(unknown());
    }
    let _asking = RunningGuard;
    let _nested = ferrolite_sql_runtime::transaction::Nested::part(connection);
    let statement = compile(&client, query.as_str())?.ok_or_else(unknown)?;
    // The query must not share its state with the statement or with an earlier call.
    client.enter(0, || run(statement, given))
}

fn run(mut statement: Statement, given: &[Value]) -> Result<Value> {
    for (nth, value) in given.iter().take(statement.parameters_count()).enumerate() {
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
