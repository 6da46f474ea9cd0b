//! Name resolution in stored definitions: which names refer to a table or to one of its columns, and which refer to
//! nothing.
//!
//! As in SQLite, only a direct reference counts. A column of a view or subquery is not the table's column, even if it
//! has its name and value.

use std::sync::Arc;

use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_schema::schema_rows::Row;
use ferrolite_sql_schema::table_syntax;
use ferrolite_sql_syntax::ast::patterns::is_boolean_word;
use ferrolite_sql_syntax::ast::scope::{self, Reference, Relation, Scope, Source};
use ferrolite_sql_syntax::ast::visit::{self, Descend, Visitor};
use ferrolite_sql_syntax::ast::{clauses, equivalence, properties, row_values, triggers, upserts};
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_syntax::parser::definition;
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::schema::{Schema, Table, is_system_table};
use turso_parser::ast::{
    ColumnConstraint, CreateTableBody, Expr, ForeignKeyClause, FromClause, InsertBody,
    JoinConstraint, Literal, Name, OneSelect, QualifiedName, ResultColumn, Select, SelectTable,
    Set, SortedColumn, Stmt, TableConstraint, TriggerCmd, TriggerEvent, UpsertDo,
};

use super::Result;
use super::editor::{Editor, Schemas};

/// What a name means for the altered table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// The table, in its own definition or after ON in an index or trigger.
    Owner,
    /// The table, after REFERENCES.
    Parent,
    /// The table, in a statement or as the qualifier of a column.
    Table,
    /// One of its columns.
    Column,
}

/// The result of resolving the names of a definition.
#[derive(Default)]
pub(super) struct Names {
    /// Each name of a table or column. Their number and order depend only on the definition's syntax.
    pub(super) all: Vec<(String, Option<Role>)>,
    /// SQLite's errors for the tables that do not exist.
    pub(super) missing_tables: Vec<String>,
    /// SQLite's errors for the columns that certainly do not exist.
    pub(super) missing_columns: Vec<String>,
    /// Errors for other names that were not resolved. SQLite may accept these.
    pub(super) unresolved: Vec<String>,
}

/// Resolves the names in `sql`, which is a text for `row`. Returns `None` if it does not parse. With `renames_table`, an
/// alias is not mistaken for a table of the same name, at the price of leaving its columns unresolved.
pub(super) fn resolve(
    editor: &Editor<'_>,
    schemas: &Schemas,
    row: &Row,
    sql: &str,
    renames_table: bool,
) -> Result<Option<Names>> {
    let Some(mut stmt) = definition(sql) else {
        return Ok(None);
    };
    let schema = schemas.for_row(row);
    let owner = match &stmt {
        Stmt::CreateTrigger { tbl_name, .. } if tbl_name.namespace.is_some() => tbl_name.clone(),
        _ => build::full_name(editor.database_of_table(row), &row.table),
    };
    let mut root = Scope::of(schema);
    let view = add_owner(&mut root, &stmt, &owner);
    let target = &editor.target;
    let full_name = build::full_name(target.database(), &target.name);
    let mut resolver = Resolver {
        table: temporary::table(schema, &full_name, false),
        table_name: &target.name,
        renames_table,
        is_temporary: row.is_temporary,
        trigger_rows: matches!(stmt, Stmt::CreateTrigger { .. }).then_some(&root),
        view,
        has_derived_tables: false,
        names: Names::default(),
    };
    let is_owned = resolver.is_target(root.table(&owner).as_ref());
    match &mut stmt {
        Stmt::CreateTable { tbl_name, body, .. } => {
            resolver.note(&tbl_name.name, is_owned, Role::Owner);
            let is_in_database = row.is_temporary == target.is_temporary;
            resolver.table_body(body, &root, is_owned, is_in_database)?;
        }
        Stmt::CreateIndex {
            tbl_name,
            columns,
            where_clause,
            ..
        } => {
            resolver.note(tbl_name, is_owned, Role::Owner);
            resolver.key(columns, &root, is_owned)?;
            resolver.condition(where_clause, &root)?;
        }
        Stmt::CreateVirtualTable(table) => {
            resolver.note(&table.tbl_name.name, is_owned, Role::Owner)
        }
        Stmt::CreateView { select, .. } => visit::select(select, &root, &mut resolver)?,
        Stmt::CreateTrigger {
            tbl_name,
            event,
            when_clause,
            commands,
            ..
        } => {
            resolver.note(&tbl_name.name, is_owned, Role::Owner);
            if let TriggerEvent::UpdateOf(columns) = event {
                resolver.columns(columns.iter(), is_owned);
            }
            resolver.condition(when_clause, &root)?;
            for command in std::mem::take(commands) {
                resolver.command(command, &root)?;
            }
        }
        _ => {}
    }
    let mut names = resolver.names;
    // The column names of a query are only approximately known.
    if resolver.has_derived_tables {
        names.unresolved.append(&mut names.missing_columns);
    }
    Ok(Some(names))
}

/// Brings the table of a definition into scope. For a trigger on a view, returns the columns of NEW and OLD instead.
fn add_owner(root: &mut Scope<'_>, stmt: &Stmt, owner: &QualifiedName) -> Option<Source> {
    match (stmt, root.table(owner)) {
        (Stmt::CreateTable { .. } | Stmt::CreateIndex { .. }, _) => root.add_target(owner),
        (Stmt::CreateTrigger { .. }, Some(table)) => {
            root.add_row("old", Arc::clone(&table));
            root.add_row("new", table);
        }
        (Stmt::CreateTrigger { .. }, None) => return columns_of(root.schema, owner),
        _ => {}
    }
    None
}

fn columns_of(schema: &Schema, view: &QualifiedName) -> Option<Source> {
    let mut scope = Scope::of(schema);
    let table = SelectTable::Table(view.clone(), None, None);
    scope.add_from(&build::from_table(table));
    scope.sources.pop()
}

struct Resolver<'a> {
    /// The altered table.
    table: Option<Arc<Table>>,
    table_name: &'a str,
    renames_table: bool,
    is_temporary: bool,
    /// The scope of NEW and OLD.
    trigger_rows: Option<&'a Scope<'a>>,
    /// The columns of the view that the trigger is on.
    view: Option<Source>,
    /// The definition reads a view, a subquery or a common table expression.
    has_derived_tables: bool,
    names: Names,
}

impl Resolver<'_> {
    fn is_target(&self, table: Option<&Arc<Table>>) -> bool {
        let both = table.zip(self.table.as_ref());
        both.is_some_and(|(one, other)| Arc::ptr_eq(one, other))
    }

    fn is_table_name(&self, name: &Name) -> bool {
        name.as_str().eq_ignore_ascii_case(self.table_name)
    }

    fn note(&mut self, name: &Name, has_role: bool, role: Role) {
        let name = name.as_str().to_owned();
        self.names.all.push((name, has_role.then_some(role)));
    }

    fn columns<'n>(&mut self, names: impl Iterator<Item = &'n Name>, is_owned: bool) {
        names.for_each(|name| self.note(name, is_owned, Role::Column));
    }

    fn condition(&mut self, condition: &mut Option<Box<Expr>>, scope: &Scope<'_>) -> Result {
        let mut condition = condition.iter_mut();
        condition.try_for_each(|condition| visit::expr(condition, scope, self))
    }

    fn table_body(
        &mut self,
        body: &mut CreateTableBody,
        scope: &Scope<'_>,
        is_owned: bool,
        is_in_database: bool,
    ) -> Result {
        let (columns, constraints) = table_syntax::parts_mut(body);
        for column in columns {
            self.note(&column.col_name, is_owned, Role::Column);
            for own in &mut column.constraints {
                match &mut own.constraint {
                    ColumnConstraint::Check { expr, .. }
                    | ColumnConstraint::Generated { expr, .. } => visit::expr(expr, scope, self)?,
                    ColumnConstraint::ForeignKey { clause, .. } => {
                        self.parent(clause, is_in_database);
                    }
                    _ => {}
                }
            }
        }
        for own in constraints {
            match &mut own.constraint {
                TableConstraint::PrimaryKey { columns, .. }
                | TableConstraint::Unique { columns, .. } => self.key(columns, scope, is_owned)?,
                TableConstraint::Check { expr, .. } => visit::expr(expr, scope, self)?,
                TableConstraint::ForeignKey {
                    columns, clause, ..
                } => {
                    self.columns(columns.iter().map(|it| &it.col_name), is_owned);
                    self.parent(clause, is_in_database);
                }
            }
        }
        Ok(())
    }

    fn parent(&mut self, clause: &ForeignKeyClause, is_in_database: bool) {
        let is_parent = is_in_database && self.is_table_name(&clause.tbl_name);
        self.note(&clause.tbl_name, is_parent, Role::Parent);
        self.columns(clause.columns.iter().map(|it| &it.col_name), is_parent);
    }

    /// The columns of a key or an index. A string is the name of a column there.
    fn key(&mut self, terms: &mut [SortedColumn], scope: &Scope<'_>, is_owned: bool) -> Result {
        for term in terms {
            match row_values::core(&term.expr) {
                Expr::Literal(Literal::String(text)) => {
                    let name = Scanner::new(text).map(|token| token.value()).collect();
                    self.note(&Name::exact(name), is_owned, Role::Column);
                }
                _ => visit::expr(&mut term.expr, scope, self)?,
            }
        }
        Ok(())
    }

    fn command(&mut self, command: TriggerCmd, scope: &Scope<'_>) -> Result {
        let mut visited = Ok(());
        triggers::as_statement(command, |stmt| {
            self.changed_table(stmt, scope);
            visited = visit::statement(stmt, scope, self);
            Ok(())
        });
        visited
    }

    /// The names of a trigger command that are not in expressions or queries.
    fn changed_table(&mut self, stmt: &mut Stmt, scope: &Scope<'_>) {
        let assigned = |sets: &[Set]| -> Vec<Name> {
            sets.iter().flat_map(|set| set.col_names.clone()).collect()
        };
        match stmt {
            Stmt::Insert {
                tbl_name,
                columns,
                body,
                ..
            } => {
                let is_target = self.relation(tbl_name, scope);
                self.columns(columns.iter(), is_target);
                let InsertBody::Select(_, first) = body else {
                    return;
                };
                for upsert in upserts::clauses(first.as_deref()) {
                    if let UpsertDo::Set { sets, .. } = &upsert.do_clause {
                        self.columns(assigned(sets).iter(), is_target);
                    }
                }
            }
            Stmt::Update(update) => {
                let is_target = self.relation(&update.tbl_name, scope);
                self.columns(assigned(&update.sets).iter(), is_target);
                if let Some(from) = &mut update.from {
                    self.from(from, scope);
                }
            }
            Stmt::Delete { tbl_name, .. } => {
                self.relation(tbl_name, scope);
            }
            _ => {}
        }
    }

    /// Resolves the name of a table, and returns whether it is the altered one.
    fn relation(&mut self, name: &QualifiedName, scope: &Scope<'_>) -> bool {
        let table = match scope.relation(name) {
            Relation::Table(table) => Some(table),
            Relation::Unknown if !is_system_table(name.name.as_str()) => {
                let database = name.namespace.as_ref().map(Name::as_str);
                let database = database.or((!self.is_temporary).then_some("main"));
                let database = database.map(|it| format!("{it}.")).unwrap_or_default();
                let error = format!("no such table: {database}{}", name.name.as_str());
                self.names.missing_tables.push(error);
                None
            }
            _ => {
                self.has_derived_tables = true;
                None
            }
        };
        let is_target = self.is_target(table.as_ref());
        self.note(&name.name, is_target, Role::Table);
        is_target
    }

    /// Resolves the tables of a FROM clause, and returns whether the altered table is among them under its own name.
    fn from(&mut self, from: &mut FromClause, scope: &Scope<'_>) -> bool {
        let mut has_target = false;
        for (table, _) in properties::tables(from) {
            match table {
                SelectTable::Table(name, alias, _) => {
                    let is_target = self.relation(name, scope);
                    has_target |= is_target && alias.is_none();
                    let alias = alias.as_ref().filter(|it| self.is_table_name(it.name()));
                    if is_target && alias.is_some() && self.renames_table {
                        // In `t AS t` the qualifier `t` is the alias, so it must not resolve to the table.
                        name.name = Name::empty();
                    }
                }
                SelectTable::Sub(inner, alias) => {
                    // The tables of a parenthesized join stay in scope under their own names.
                    self.has_derived_tables |= alias.take().is_some();
                    has_target |= self.from(inner, scope);
                }
                SelectTable::TableCall(name, _, alias) => {
                    let is_target = self.is_target(scope.table(name).as_ref());
                    self.note(&name.name, is_target, Role::Table);
                    has_target |= is_target && alias.is_none();
                    self.has_derived_tables = true;
                }
                SelectTable::Select { .. } => self.has_derived_tables = true,
            }
        }
        self.using(from, scope);
        has_target
    }

    fn using(&mut self, from: &FromClause, outer: &Scope<'_>) {
        let scope = Scope::for_from(Some(from), outer);
        for join in &from.joins {
            let Some(JoinConstraint::Using(columns)) = &join.constraint else {
                continue;
            };
            for name in columns.iter().map(Name::as_str) {
                let sources = scope.sources.iter();
                let having = sources.filter(|it| it.is_unknown() || it.position(name).is_some());
                if having.count() < 2 {
                    self.names.missing_columns.push(format!(
                        "cannot join using column {name} - column not present in both tables"
                    ));
                }
            }
        }
    }

    fn column(&mut self, qualifier: Option<&Name>, name: &Name, scope: &Scope<'_>) {
        let (table, column) = (qualifier.map(Name::as_str), name.as_str());
        let resolved = scope.resolve(table, column);
        let is_alias = matches!(resolved, Some(Reference::Alias(_)));
        let found = scope.find(table, column).filter(|_| !is_alias);
        let source = found.as_ref().map(|found| found.source);
        let is_target = self.is_target(source.and_then(Source::table));
        if let Some(qualifier) = qualifier {
            let rows = source.zip(self.trigger_rows);
            let is_row = rows.is_some_and(|(source, rows)| rows.has(source));
            let is_table = is_target && !is_row && self.is_table_name(qualifier);
            self.note(qualifier, is_table, Role::Table);
        }
        self.note(name, is_target, Role::Column);
        // With a table of unknown columns in scope, not even the empty name is certainly missing.
        if resolved.is_some() || scope::is_rowid(column) || !scope.lacks("") {
            return;
        }
        let written = table.map_or_else(|| column.to_owned(), |it| format!("{it}.{column}"));
        if found.is_some() {
            let error = format!("ambiguous column name: {written}");
            self.names.unresolved.push(error);
        } else if !self.is_of_view(table, column) {
            let is_constant = table.is_none() && (name.quoted_with('"') || is_boolean_word(column));
            let errors = match is_constant {
                true => &mut self.names.unresolved,
                false => &mut self.names.missing_columns,
            };
            errors.push(format!("no such column: {written}"));
        }
    }

    /// Whether a name is a column of NEW or OLD in a trigger on a view.
    fn is_of_view(&mut self, table: Option<&str>, column: &str) -> bool {
        let is_row = |it: &str| it.eq_ignore_ascii_case("new") || it.eq_ignore_ascii_case("old");
        let Some(view) = self.view.as_ref().filter(|_| table.is_some_and(is_row)) else {
            return false;
        };
        self.has_derived_tables = true;
        view.is_unknown() || view.position(column).is_some()
    }

    /// Resolves a term of ORDER BY that is only a name. It is a result column of the first arm that has one of this name.
    fn sorted_by(
        &mut self,
        qualifier: Option<&Name>,
        name: &Name,
        select: &Select,
        outer: &Scope<'_>,
    ) {
        for arm in clauses::arms(select) {
            let OneSelect::Select { columns, from, .. } = arm else {
                continue;
            };
            if qualifier.is_none() && scope::aliased_in(columns, name.as_str()).is_some() {
                break;
            }
            let scope = Scope::for_from(from.as_ref(), outer);
            let found = scope.find(qualifier.map(Name::as_str), name.as_str());
            let is_shown = found.is_some_and(|found| {
                columns.iter().any(|column| match column {
                    ResultColumn::Expr(expr, _) => {
                        scope.column(row_values::core(expr)).is_some_and(|it| {
                            std::ptr::eq(it.source, found.source) && it.column == found.column
                        })
                    }
                    ResultColumn::Star | ResultColumn::TableStar(_) => found.depth == 0,
                })
            });
            if is_shown || select.body.compounds.is_empty() {
                return self.column(qualifier, name, &scope);
            }
        }
        self.columns(qualifier.into_iter().chain([name]), false);
    }
}

impl Visitor for Resolver<'_> {
    const ALIASES_IN_ON: bool = true;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Some((qualifier, name)) = equivalence::column(expr) {
            self.column(qualifier, name, scope);
        }
        match expr {
            Expr::InTable { rhs, .. } => {
                self.relation(rhs, scope);
            }
            // A single word is the text of the message.
            Expr::Raise(_, Some(message)) if matches!(**message, Expr::Id(_)) => {
                return Ok(Descend::No);
            }
            _ => {}
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        self.has_derived_tables |= select.with.is_some();
        let scope = Scope::for_query(select, outer);
        for arm in properties::members(select) {
            let OneSelect::Select { columns, from, .. } = arm else {
                continue;
            };
            let has_target = from.as_mut().is_some_and(|from| self.from(from, &scope));
            for column in columns {
                if let ResultColumn::TableStar(table) = column {
                    self.note(table, has_target && self.is_table_name(table), Role::Table);
                }
            }
        }
        self.has_derived_tables |= !select.body.compounds.is_empty() && !select.order_by.is_empty();
        for term in std::mem::take(&mut select.order_by) {
            match equivalence::column(row_values::core(&term.expr)) {
                Some((qualifier, name)) => self.sorted_by(qualifier, name, select, &scope),
                None => select.order_by.push(term),
            }
        }
        Ok(())
    }
}
