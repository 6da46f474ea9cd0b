//! A session's functions that replace built-in ones, and its collations, which the engine cannot call.
//!
//! Rules generate calls of built-in functions and rely on what they do, so the replacement has a generated name, and only the
//! calls in the client's statement and its views are renamed. Triggers, constraints and indexes are shared by all sessions. A
//! statement that would reach a replaced name through one of them is refused.

use std::cell::Cell;
use std::collections::BTreeSet;

use ferrolite_sql_functions as functions;
use ferrolite_sql_functions::refuse;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::functions::{Function, FunctionSet};
use ferrolite_sql_runtime::context::temporary::Schemas;
use ferrolite_sql_schema::foreign_keys::all_keys;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use ferrolite_sql_syntax::ast::{patterns, tables};
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::schema::Schema;
use turso_parser::ast::{CreateTableBody, Expr, LikeOperator, Name, Stmt, UnaryOperator};

use crate::scoped::Scoped;

/// A function whose name is this and a further word declares a collation.
const COLLATE: &str = "collate ";
const OPERATORS: [&str; 3] = ["glob", "like", "regexp"];

thread_local! {
    static IS_OF_CLIENT: Cell<bool> = const { Cell::new(false) };
}

/// Runs `compile`. Replacements apply only if it compiles what the client has written, and not a statement of the dialect.
pub fn compiling<T>(is_of_client: bool, compile: impl FnOnce() -> T) -> T {
    let _restore = Scoped::set(&IS_OF_CLIENT, is_of_client);
    compile()
}

/// Renames the calls of a statement whose views are expanded. Returns whether it may have changed.
pub(crate) fn apply(stmt: &mut Stmt, scope: &Scope<'_>, schemas: &Schemas) -> Result<bool> {
    if !IS_OF_CLIENT.get() {
        return Ok(false);
    }
    let current = FunctionSet::current();
    let replaced = current.iter().filter(|it| it.0.replaces.is_some());
    let mut replaced = Replaced(replaced.collect());
    if replaced.0.is_empty() {
        return Ok(false);
    }
    let is_write = patterns::is_dml(stmt) && !matches!(stmt, Stmt::Select(_));
    let is_run = is_write
        || matches!(
            stmt,
            Stmt::Select(_)
                | Stmt::CreateTable {
                    body: CreateTableBody::AsSelect(_),
                    ..
                }
        );
    let text = stmt.to_string();
    let is_index = matches!(stmt, Stmt::CreateIndex { .. });
    replaced.check(&text, is_index.then_some("an index"))?;
    if is_run {
        let all = [scope.schema, schemas.main()].into_iter();
        let all: Vec<_> = all.chain(schemas.temporary()).collect();
        replaced.check_definitions(&text, &all, is_write)?;
        visit::statement(stmt, scope, &mut replaced)?;
    }
    Ok(is_run)
}

struct Replaced<'a>(Vec<&'a Function>);

impl Replaced<'_> {
    fn find(&self, name: &str) -> Option<&Function> {
        let mut all = self.0.iter().copied();
        all.find(|it| it.name().eq_ignore_ascii_case(name))
    }

    /// Returns the generated name for a call. With another number of arguments, the built-in function remains, as in SQLite.
    fn renamed(&self, name: &str, arguments: usize) -> Option<&str> {
        let function = self.find(name).filter(|it| it.0.arity.contains(&arguments));
        function.map(|it| it.0.name.as_str())
    }

    /// Refuses a text that names a collation of the session, or calls a replaced function in a `shared` definition.
    fn check(&self, text: &str, shared: Option<&str>) -> Result {
        let words: Vec<_> = Scanner::new(text).collect();
        let pairs = words.iter().zip(words.iter().skip(1));
        let named = pairs.clone().filter(|it| it.0.is("COLLATE"));
        let mut collations = named.map(|it| it.1.inner()).chain(["binary"]);
        if let Some(name) = collations.find(|it| self.find(&format!("{COLLATE}{it}")).is_some()) {
            return refuse(format!(
                "no such collation sequence: {name} belongs to this connection, and cannot run; \
                 sort and compare by the result of a function instead"
            ));
        }
        let calls = pairs.filter(|it| it.1.is("(") || it.0.is_any(&OPERATORS));
        let mut calls = calls.filter_map(|it| self.find(it.0.inner()));
        match shared.and_then(|place| Some((place, calls.next()?.name()))) {
            Some((place, name)) => refuse(format!(
                "{name}() of this connection cannot replace the built-in function in {place}; \
                 give it another name, or remove it from the connection"
            )),
            None => Ok(()),
        }
    }

    /// Checks each definition that the statement may use. Any word that names a table counts as a use.
    fn check_definitions(&self, text: &str, schemas: &[&Schema], is_write: bool) -> Result {
        let words = |text: &str| -> Vec<_> {
            let all = Scanner::new(text).map(|it| it.value().to_ascii_lowercase());
            all.collect()
        };
        let (mut pending, mut seen) = (words(text), BTreeSet::new());
        while let Some(name) = pending.pop() {
            if !seen.insert(name.clone()) {
                continue;
            }
            for schema in schemas {
                if let Some(table) = schema.get_btree_table(MAIN, &name) {
                    let computes = is_write || table.has_virtual_columns();
                    let place = format!("the table {name}");
                    self.check(&table.to_sql(), computes.then_some(&place))?;
                }
                if !is_write {
                    continue;
                }
                let indexes = schema.get_indices(MAIN, &name);
                let conditions = indexes.filter_map(|it| it.where_clause.as_deref());
                for key in tables::keys_of(&name, schema).chain(conditions) {
                    self.check(&key.to_string(), Some(&format!("an index of {name}")))?;
                }
                for trigger in schema.get_triggers_for_table(MAIN, &name) {
                    self.check(&trigger.sql, Some(&format!("the trigger {}", trigger.name)))?;
                    pending.extend(words(&trigger.sql));
                }
                if let Some(view) = schema.get_view(MAIN, &name) {
                    self.check(&view.sql, Some(&format!("the view {name} of a write")))?;
                    pending.extend(words(&view.sql));
                }
                let keys = all_keys(schema)
                    .filter(|(_, key)| key.parent_table.eq_ignore_ascii_case(&name));
                pending.extend(keys.map(|(child, _)| child.name.to_ascii_lowercase()));
            }
        }
        Ok(())
    }

    /// Returns the call that an operator stands for, if its function is replaced.
    fn call_of_operator(&self, expr: &Expr) -> Option<Expr> {
        let Expr::Like {
            lhs,
            not,
            op,
            rhs,
            escape,
        } = expr
        else {
            return None;
        };
        let name = match op {
            LikeOperator::Glob => "glob",
            LikeOperator::Like => "like",
            LikeOperator::Regexp => "regexp",
            LikeOperator::Match => return None,
        };
        let name = self.renamed(name, 2 + usize::from(escape.is_some()))?;
        let arguments = [rhs, lhs].into_iter().chain(escape);
        let call = functions::expr(name, arguments.map(|it| (**it).clone()).collect());
        Some(match not {
            true => Expr::Unary(UnaryOperator::Not, Box::new(call)),
            false => call,
        })
    }
}

impl Visitor for Replaced<'_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, _: &Scope<'_>) -> Result<Descend> {
        if let Some(call) = self.call_of_operator(expr) {
            *expr = call;
        } else if let Expr::FunctionCallStar { name, filter_over } = expr
            && let Some(renamed) = self.renamed(name.as_str(), 0)
        {
            let mut call = functions::expr(renamed, Vec::new());
            if let Expr::FunctionCall {
                filter_over: tail, ..
            } = &mut call
            {
                std::mem::swap(tail, filter_over);
            }
            *expr = call;
        } else if let Expr::FunctionCall { name, args, .. } = expr
            && let Some(renamed) = self.renamed(name.as_str(), args.len())
        {
            *name = Name::exact(renamed.to_owned());
        }
        Ok(Descend::Yes)
    }
}
