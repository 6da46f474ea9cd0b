//! Statements of a session that has attached databases.
//!
//! The rules know one schema, in which a name identifies a table and its indexes. A statement therefore has a *home*:
//! the private database that it changes, or else `main` together with `temp`. Before the rules run, each table of
//! another database gets a [flat name](names), under which an [overlay] adds it to the home schema. Afterwards the
//! qualified names are restored. With `·` for the separator:
//!
//! ```sql
//! SELECT a FROM aux.t
//! SELECT a FROM "aux·t" AS t      -- for the rules
//! SELECT a FROM aux.t AS t        -- for the engine
//! ```
//!
//! The engine's search path has no attached database, so permanent views, triggers and internal statements never
//! resolve a name in one. [`target`] refuses writes, and [`program`] checks the compiled statement again.

mod names;
mod overlay;
pub(crate) mod program;
mod target;

use std::sync::Arc;

use ferrolite_sql_corrections::checks::statements;
use ferrolite_sql_corrections::workarounds::strict_check_types;
use ferrolite_sql_functions::refuse;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::context::attached::{Attachment, Ids, SEPARATOR};
use ferrolite_sql_runtime::context::temporary::Schemas;
use ferrolite_sql_schema::definitions;
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_text::literal;
use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, Literal, ResultColumn, Stmt};

use super::StatementInfo;

pub(crate) use target::resolve as resolve_target;

/// A statement's use of attached databases.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    pub databases: Ids,
    /// The private database that the statement changes.
    pub home: Option<usize>,
}

/// The databases in which the names of one statement are resolved.
pub(crate) struct Catalog<'a> {
    session: &'a SessionContext,
    /// `main` and `temp`.
    own: Schemas,
    attached: Arc<Vec<Attachment>>,
    /// The home and its schema, if it is a private database.
    home: Option<Attachment>,
    private: Option<Schemas>,
}

impl<'a> Catalog<'a> {
    pub(crate) fn of(session: &'a SessionContext, home: Option<usize>) -> Result<Self> {
        let main = session.connection.current_schema();
        let home = home.and_then(|id| session.attached.with_id(id));
        Ok(Self {
            session,
            own: session.temporary.over(main)?,
            attached: session.attached.list(),
            private: home.as_ref().map(|it| Schemas::of(Arc::clone(&it.schema))),
            home,
        })
    }

    pub(crate) fn home_schemas(&self) -> &Schemas {
        self.private.as_ref().unwrap_or(&self.own)
    }

    pub(crate) fn reads_attached(&self, stmt: &mut Stmt) -> Result<bool> {
        Ok(!names::databases(stmt, self)?.is_empty())
    }

    /// Gives the tables of other databases their flat names. Returns the schema for the rules, unless the session's
    /// own suffices.
    pub(crate) fn flatten(
        &self,
        stmt: &mut Stmt,
        info: &mut StatementInfo,
    ) -> Result<Option<Arc<Schema>>> {
        let used = names::databases(stmt, self)?;
        for attachment in used.iter().filter_map(|alias| self.attachment(alias)) {
            let link = self.session.attached.link(attachment)?;
            info.attached.databases.insert(link.id);
        }
        // A temporary view may read attached tables.
        if used.is_empty() && self.home.is_none() && self.own.temporary().is_none() {
            return Ok(None);
        }
        let schema = self.overlay()?;
        names::flatten(stmt, self, None, &schema)?;
        Ok(Some(schema))
    }

    /// Restores the qualified names after the rules.
    pub(crate) fn restore(&self, stmt: &mut Stmt, info: &mut StatementInfo) -> Result {
        names::restore(stmt, self, &mut info.attached.databases)?;
        if let Some(home) = &self.home {
            target::qualify(stmt, &home.alias);
            info.attached.home = home.id();
        }
        for column in info.result_columns.iter_mut().flatten() {
            if let Some((_, table)) = column
                .table
                .as_ref()
                .and_then(|it| it.split_once(SEPARATOR))
            {
                column.table = Some(table.to_owned());
            }
        }
        Ok(())
    }

    fn attachment(&self, alias: &str) -> Option<&Attachment> {
        self.attached.iter().find(|it| it.is(alias))
    }
}

/// Replaces ATTACH or DETACH with a query for its arguments. The session runs the query, and then acts on its row.
#[inline]
pub(crate) fn select_arguments(stmt: &mut Stmt) -> Result {
    let arguments = match stmt {
        Stmt::Attach { key: Some(_), .. } => {
            return refuse("ATTACH with KEY is not supported");
        }
        Stmt::Attach { expr, db_name, .. } => vec![expr, db_name],
        Stmt::Detach { name } => vec![name],
        _ => return Ok(()),
    };
    let columns = arguments.into_iter().map(|argument| {
        if let Expr::Id(name) | Expr::Name(name) = &**argument {
            **argument = Expr::Literal(Literal::String(literal::text(name.as_str())));
        }
        ResultColumn::Expr(argument.clone(), None)
    });
    let query = properties::plain(columns.collect(), None);
    *stmt = Stmt::Select(properties::alone(query));
    Ok(())
}

/// Replaces the preparation and analysis stages for a statement that changes a private database. Their other rules
/// concern the main and the temporary schema.
pub(crate) fn prepare_private(stmt: &mut Stmt, sql: &str) -> Result {
    match stmt {
        // The engine checks which databases the view refers to.
        Stmt::CreateView { .. } => {
            let mut view = stmt.clone();
            target::qualify(&mut view, "temp");
            definitions::check(&view, sql)?;
        }
        _ => definitions::check(stmt, sql)?,
    }
    strict_check_types::rewrite(stmt);
    statements::check_schema_table(stmt)
}

fn unsupported<T>(what: &str) -> Result<T> {
    refuse(format!("{what} is not supported in an attached database"))
}
