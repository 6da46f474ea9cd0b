//! DML on views: INSERT, UPDATE and DELETE become an INSERT into the view's
//! [stand-in table](super::instead_of_triggers). RETURNING reads the row that would be inserted; see
//! [`triggers`](crate::workarounds::triggers) for how the row reaches it.

use std::sync::Arc;

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::{Scope, affinity, is_rowid};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, refuse};
use ferrolite_sql_syntax::edits::build;
use limbo_core::schema::{Schema, Trigger, View};
use turso_parser::ast::{
    As, Expr, FromClause, InsertBody, Name, OneSelect, QualifiedName, ResultColumn, Select,
    SelectTable, Set, Stmt, TriggerEvent, Update,
};

use super::instead_of_triggers::{self, Event};
use super::view_columns::{self, ViewColumn, position};

/// The view that a statement changes, with its alias in the statement.
struct Target {
    view: Arc<View>,
    columns: Vec<ViewColumn>,
    database: &'static str,
    triggers: Vec<Arc<Trigger>>,
    /// The name of the stand-in table.
    table: Name,
    alias: Option<Name>,
}

impl Target {
    /// Fails if the view has no trigger for the event.
    fn of(
        view: Arc<View>,
        schema: &Schema,
        temporary: Option<&Schema>,
        visible: &Schema,
        alias: Option<Name>,
        event: Event,
    ) -> Result<Self> {
        let mut triggers = instead_of_triggers::triggers(schema, &view, event);
        if let Some(own) = temporary.filter(|own| !temporary::defines(own, &view.name)) {
            triggers.extend(instead_of_triggers::triggers(own, &view, event));
        }
        if triggers.is_empty() {
            return no_trigger(&view);
        }
        let database = temporary::database_of(schema);
        Ok(Self {
            table: Name::exact(event.stand_in(&view.name)),
            columns: view_columns::of(visible, database, &view),
            database,
            triggers,
            view,
            alias,
        })
    }

    fn column(&self, name: &str) -> Expr {
        let own = || Name::exact(self.view.name.clone());
        let table = self.alias.clone().unwrap_or_else(own);
        Expr::Qualified(table, Name::exact(name.to_owned()))
    }

    fn old(&self) -> Vec<Expr> {
        let columns = self.columns.iter();
        columns.map(|it| self.column(&it.name)).collect()
    }

    /// Builds the query for the affected rows.
    fn rows(
        &self,
        shown: Vec<Expr>,
        further: Option<FromClause>,
        filter: Option<Box<Expr>>,
    ) -> Select {
        // A temporary table may have the same name.
        let name = build::full_name(self.database, &self.view.name);
        let alias = self.alias.clone().map(As::As);
        let mut from = build::from_table(SelectTable::Table(name, alias, None));
        if let Some(further) = further {
            from.joins = properties::flatten_joins(further);
        }
        build::select(shown, Some(from), filter)
    }

    fn updated(
        &self,
        sets: &[Set],
        further: Option<FromClause>,
        filter: Option<Box<Expr>>,
    ) -> Result<Select> {
        let set = |name: &str| {
            let named = sets.iter().flat_map(|set| {
                let names = set.col_names.iter().enumerate();
                names.map(move |(nth, name)| (name, nth, set))
            });
            // If a column is assigned more than once, the last value is used.
            let mut named = named.filter(|(column, ..)| column.as_str().eq_ignore_ascii_case(name));
            named.next_back()
        };
        let mut assigned = Vec::new();
        for name in sets.iter().flat_map(|set| &set.col_names) {
            match position(&self.columns, name) {
                Some(position) => assigned.push(position),
                // SQLite ignores it.
                None if is_rowid(name.as_str()) => {}
                None => return refuse(format!("no such column: {}", name.as_str())),
            }
        }
        let fires_trigger = |trigger: &Arc<Trigger>| match &trigger.event {
            TriggerEvent::UpdateOf(of) => of.iter().any(|name| set(name.as_str()).is_some()),
            _ => true,
        };
        if !self.triggers.iter().any(fires_trigger) {
            return no_trigger(&self.view);
        }
        let mut shown = vec![instead_of_triggers::assigned(assigned)];
        shown.extend(self.old());
        for ViewColumn { name: column, .. } in &self.columns {
            shown.push(match set(column) {
                Some((_, nth, set)) => value(set, nth)?,
                None => self.column(column),
            });
        }
        Ok(self.rows(shown, further, filter))
    }

    /// Checks the number of values. The engine's message would name the stand-in table.
    fn check_count(&self, named: &[Name], query: &Select) -> Result {
        let (view, wanted) = (&self.view.name, self.columns.len());
        match &query.body.select {
            OneSelect::Values(rows) if named.is_empty() => {
                let wrong = rows.iter().map(Vec::len).find(|count| *count != wanted);
                wrong.map_or(Ok(()), |count| {
                    refuse(format!(
                        "table {view} has {wanted} columns but {count} values were supplied"
                    ))
                })
            }
            _ => Ok(()),
        }
    }

    /// Maps the column list of an INSERT to columns of the stand-in table.
    fn inserted(&self, named: &[Name]) -> Result<Vec<Name>> {
        let own = |name: &Name| match position(&self.columns, name) {
            Some(position) => Ok(Name::exact(format!("n{position}"))),
            None if is_rowid(name.as_str()) => Ok(name.clone()),
            None => {
                let (view, name) = (&self.view.name, name.as_str());
                refuse(format!("table {view} has no column named {name}"))
            }
        };
        named.iter().map(own).collect()
    }

    /// Makes RETURNING read the stand-in table: the old values for DELETE, and otherwise the new ones.
    fn map_returning(
        &self,
        returning: &mut Vec<ResultColumn>,
        event: Event,
        outer: &Scope<'_>,
    ) -> Result {
        let mut scope = Scope::within(outer);
        scope.add_derived(
            &self.view.name,
            self.columns.iter().map(|it| it.name.clone()),
        );
        // A stand-in table has the root page of the schema table, and the engine accepts only that table's name for it.
        let table = match self.database {
            "main" => "sqlite_schema",
            _ => "sqlite_temp_schema",
        };
        let row = if event == Event::Delete { "o" } else { "n" };
        let expanded = returning.drain(..).flat_map(|column| match column {
            ResultColumn::Star => scope.starred(None),
            other => vec![other],
        });
        *returning = expanded.collect();
        for column in returning {
            let ResultColumn::Expr(expr, alias) = column else {
                return refuse("RETURNING may not use \"TABLE.*\" wildcards");
            };
            if !alias.as_ref().is_some_and(As::is_explicit)
                && let Some(found) = scope.column(expr)
            {
                *alias = Some(As::As(Name::exact(found.name().to_owned())));
            }
            let whole = scope
                .column(expr)
                .and_then(|it| self.columns.get(it.column?));
            map_returning(
                expr,
                &scope,
                (table, row),
                if whole.is_some() { &[] } else { &self.columns },
            )?;
            // SQLite converts no column that is only a part of the expression.
            **expr = instead_of_triggers::converted(std::mem::take(expr), event, whole);
        }
        Ok(())
    }
}

/// Replaces the columns of a view, the only table of `view`, with those of its stand-in table, whose prefix is `row`.
/// They compare with the affinities of `columns`.
fn map_returning(
    expr: &mut Expr,
    view: &Scope<'_>,
    (table, row): (&str, &str),
    columns: &[ViewColumn],
) -> Result {
    visit::exprs(expr, view, Mode::NAMES, |expr, scope| {
        if let Expr::Id(name) | Expr::Name(name) = expr {
            let name = name.as_str();
            if scope.is_alias(name) {
                return Ok(Descend::No);
            }
            // The engine would find the rowid of the stand-in table.
            if is_rowid(name) && scope.lacks(name) {
                return refuse(format!("no such column: {name}"));
            }
        }
        let found = scope.column(expr).filter(|it| view.has(it.source));
        if let Some(nth) = found.and_then(|it| it.column) {
            let value = build::qualified(table, &format!("{row}{nth}"));
            *expr = match columns.get(nth).and_then(|it| it.affinity) {
                Some(own) if own != Affinity::Blob => affinity::with_affinity(value, own),
                _ => value,
            };
            return Ok(Descend::No);
        }
        Ok(Descend::Yes)
    })
}

fn no_trigger<T>(view: &View) -> Result<T> {
    refuse(format!("cannot modify {} because it is a view", view.name))
}

/// Returns the value that an assignment gives to its `nth` column.
pub(crate) fn value(set: &Set, nth: usize) -> Result<Expr> {
    if set.col_names.len() == 1 {
        return Ok((*set.expr).clone());
    }
    if let Expr::Parenthesized(values) = &*set.expr
        && values.len() == set.col_names.len()
        && let Some(value) = values.get(nth)
    {
        return Ok((**value).clone());
    }
    let count = set.col_names.len();
    refuse(format!("{count} columns assigned 1 values"))
}

/// Rejects an aggregate or a window function in SET, which would be valid in the query for the affected rows.
pub(crate) fn check_assignments(update: &mut Update, schema: &Schema) -> Result {
    let values = update.sets.iter_mut().map(|set| &mut *set.expr);
    let found = ExprProperties::at(values, schema)?;
    match update.from.is_none() && !found.queries && (found.aggregates || found.windows) {
        true => refuse("misuse of aggregate or window function in SET"),
        false => Ok(()),
    }
}

/// Rewrites a statement that changes a view so that it runs the view's INSTEAD OF triggers. `schema` holds the view,
/// and `temporary` may hold further triggers on it. Returns whether it was such a statement and has RETURNING.
pub(crate) fn rewrite(
    stmt: &mut Stmt,
    schema: &Schema,
    temporary: Option<&Schema>,
    scope: &Scope<'_>,
) -> Result<bool> {
    let (name, event, with, returning) = match stmt {
        Stmt::Insert {
            tbl_name,
            with,
            returning,
            ..
        } => (tbl_name, Event::Insert, with, returning),
        Stmt::Update(Update {
            tbl_name,
            with,
            returning,
            ..
        }) => (tbl_name, Event::Update, with, returning),
        Stmt::Delete {
            tbl_name,
            with,
            returning,
            ..
        } => (tbl_name, Event::Delete, with, returning),
        _ => return Ok(false),
    };
    let Some(view) = schema.get_view(MAIN, name.name.as_str()) else {
        return Ok(false);
    };
    let alias = name.alias.clone();
    let target = Target::of(view, schema, temporary, scope.schema, alias, event)?;
    let returns = !returning.is_empty();
    if returns {
        let scope = Scope::for_with(with.as_ref(), scope);
        target.map_returning(returning, event, &scope)?;
    }
    let table = QualifiedName::single(target.table.clone());
    let (or_conflict, select) = match stmt {
        Stmt::Insert {
            tbl_name,
            columns,
            body,
            ..
        } => {
            if matches!(body, InsertBody::Select(_, Some(_))) {
                return refuse("cannot UPSERT a view");
            }
            if let InsertBody::Select(query, None) = body {
                target.check_count(columns, query)?;
            }
            *columns = target.inserted(columns)?;
            *tbl_name = table;
            return Ok(returns);
        }
        Stmt::Update(update) => {
            check_assignments(update, scope.schema)?;
            super::row_values::split_view_assignments(&mut update.sets, scope.schema)?;
            let (from, filter) = (update.from.take(), update.where_clause.take());
            let rows = target.updated(&update.sets, from, filter)?;
            (update.or_conflict, rows)
        }
        Stmt::Delete { where_clause, .. } => {
            (None, target.rows(target.old(), None, where_clause.take()))
        }
        _ => return Ok(false),
    };
    *stmt = Stmt::Insert {
        with: properties::with_of(stmt).and_then(Option::take),
        or_conflict,
        tbl_name: table,
        columns: Vec::new(),
        body: InsertBody::Select(select, None),
        returning: properties::returning(stmt).map_or_else(Vec::new, std::mem::take),
    };
    Ok(returns)
}
