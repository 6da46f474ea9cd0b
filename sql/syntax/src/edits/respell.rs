//! Gives the columns in a statement or a definition their [canonical spelling](ferrolite_sql_runtime::spelling).
//!
//! Each function takes the declared form, and resolves its names in the declared schema. Aliases and the columns of
//! subqueries are respelled like those of tables. A name that refers to the rowid stays.

use std::sync::Arc;

use ferrolite_sql_runtime::spelling::{canonical, has_awkward_column, is_awkward, is_rowid};
use limbo_core::schema::{BTreeTable, EXPR_INDEX_SENTINEL, ForeignKey, Index, Table};
use turso_parser::ast::{
    As, Expr, FromClause, JoinConstraint, Name, OneSelect, ResultColumn, Select, SelectTable, Stmt,
    TriggerCmd, TriggerEvent, With,
};

use super::result_columns;
use crate::ast::scope::{EMPTY_SCHEMA, Scope, Source, aliased_in};
use crate::ast::visit::{self, Descend, Mode, Result, Visitor, refuse};
use crate::ast::{clauses, from_clause, naming, patterns, properties, triggers, upserts};

/// Whether the engine knows the columns of a table by their canonical names.
pub type IsRespelled<'a> = &'a dyn Fn(&BTreeTable) -> bool;

/// Respells a query or a write.
pub fn statement(stmt: &mut Stmt, scope: &Scope<'_>, is_respelled: IsRespelled<'_>) -> Result {
    let mut references = References {
        is_respelled,
        sorted_aliases: Vec::new(),
    };
    if let Some((from, outer)) = from_clause::of_update(stmt, scope) {
        references.check_joins(from, &outer)?;
    }
    // RETURNING knows the target by its name, also if it has an alias.
    let target = patterns::target(stmt).and_then(|name| scope.table(name));
    let mut outer = Scope::within(scope);
    if let Some(table) = &target {
        outer.add_row(table.get_name(), Arc::clone(table));
    }
    visit::statement(stmt, &outer, &mut references)?;
    visit::selects(stmt, scope, Mode::SYNTAX, |query, _| {
        definitions(query);
        Ok(())
    })?;
    if let Some(Some(with)) = properties::with_of(stmt) {
        cte_columns(with);
    }
    from_clause::update_from(stmt).into_iter().for_each(using);

    let assigned = |name: &mut Name| assigned(name, target.as_deref());
    match stmt {
        Stmt::Insert { columns, .. } => columns.iter_mut().for_each(assigned),
        Stmt::Update(update) => {
            let names = update.sets.iter_mut().flat_map(|set| &mut set.col_names);
            names.for_each(assigned);
        }
        _ => {}
    }
    let names = upserts::assignments(stmt).flat_map(|set| &mut set.col_names);
    names.for_each(assigned);
    Ok(())
}

/// Respells the parts of a trigger. `rows` is the [scope](triggers::scope) of NEW and OLD.
pub fn trigger(
    event: &mut TriggerEvent,
    when: Option<&mut Expr>,
    commands: &mut [TriggerCmd],
    rows: &Scope<'_>,
) {
    if let TriggerEvent::UpdateOf(names) = event {
        for name in names {
            assigned(name, rows.tables(Some("new")).next());
        }
    }
    let act = |stmt: &mut Stmt| statement(stmt, rows, &|_| true);
    if let Some(when) = when
        && let Some(respelled) = triggers::when(when.clone(), act)
    {
        *when = respelled;
    }
    for command in commands {
        if let Some(respelled) = triggers::as_statement(command.clone(), act) {
            *command = respelled;
        }
    }
}

/// Whether [`table`] changes a table.
pub fn changes(table: &BTreeTable) -> bool {
    let mut parents = table.foreign_keys.iter().flat_map(|it| &it.parent_columns);
    has_awkward_column(table) || parents.any(|it| is_awkward(it))
}

/// Returns a table with respelled columns and constraints. Its generated columns refer to the others by position.
pub fn table(declared: &Arc<BTreeTable>) -> Result<BTreeTable> {
    let mut table = BTreeTable::clone(declared);
    let respell = |name: &mut String| *name = canonical(name);
    for column in table.columns_mut().iter_mut() {
        column.name.iter_mut().for_each(respell);
    }
    let primary = table.primary_key_columns.iter_mut().map(|(name, _)| name);
    let unique = table.unique_sets.iter_mut().flat_map(|it| &mut it.columns);
    primary
        .chain(unique.map(|it| &mut it.name))
        .for_each(respell);
    for key in &mut table.foreign_keys {
        let ForeignKey {
            child_columns,
            parent_columns,
            ..
        } = Arc::make_mut(key);
        child_columns
            .iter_mut()
            .chain(parent_columns)
            .for_each(respell);
    }
    for check in &mut table.check_constraints {
        check.column.iter_mut().for_each(respell);
        expression(&mut check.expr, declared)?;
    }
    Ok(table)
}

/// Returns an index of `table` with respelled keys.
pub fn index(declared: &Index, table: &Arc<BTreeTable>) -> Result<Index> {
    let mut index = declared.clone();
    for column in &mut index.columns {
        if let Some(key) = &mut column.expr {
            expression(key, table)?;
        }
        if column.pos_in_table != EXPR_INDEX_SENTINEL {
            column.name = canonical(&column.name);
        }
    }
    if let Some(condition) = &mut index.where_clause {
        expression(condition, table)?;
    }
    Ok(index)
}

/// Respells an expression in the definition of a table or of one of its indexes.
pub fn expression(expr: &mut Expr, table: &Arc<BTreeTable>) -> Result {
    visit::all_exprs(expr, &Scope::of(&EMPTY_SCHEMA), Mode::SYNTAX, |expr, _| {
        if let Some(name) = column_name(expr)
            && table.get_column(name.as_str()).is_some()
        {
            respell(name);
        }
    })
}

fn respell(name: &mut Name) {
    if is_awkward(name.as_str()) {
        *name = Name::exact(canonical(name.as_str()));
    }
}

/// Respells a name that stands for a column of `table`, or else for its rowid.
fn assigned(name: &mut Name, table: Option<&Table>) {
    if table.is_some_and(|it| it.get_column_by_name(name.as_str()).is_some()) {
        respell(name);
    }
}

fn column_name(expr: &mut Expr) -> Option<&mut Name> {
    match expr {
        Expr::Id(name)
        | Expr::Name(name)
        | Expr::Qualified(_, name)
        | Expr::DoublyQualified(_, _, name) => Some(name),
        _ => None,
    }
}

/// Respells the references to columns. The names that a query defines stay, so that the enclosing queries find them.
struct References<'a> {
    is_respelled: IsRespelled<'a>,
    /// For each enclosing query, the terms of its ORDER BY that name an alias, and their positions.
    sorted_aliases: Vec<Vec<(usize, Expr)>>,
}

impl References<'_> {
    /// Whether the engine knows awkward columns of a source by their declared names.
    fn keeps_names(&self, source: &Source) -> bool {
        source.table().is_some_and(|table| {
            let mut names = table.columns().iter().filter_map(|it| it.name.as_deref());
            table.btree().is_none_or(|it| !(self.is_respelled)(&it)) && names.any(is_awkward)
        })
    }

    fn is_column(&self, expr: &Expr, scope: &Scope<'_>) -> bool {
        let (table, name) = match expr {
            Expr::Id(name) | Expr::Name(name) => (None, name),
            Expr::Qualified(table, name) | Expr::DoublyQualified(_, table, name) => {
                (Some(table.as_str()), name)
            }
            _ => return false,
        };
        if !is_awkward(name.as_str()) {
            return false;
        }
        if table.is_none() && scope.means_alias(name.as_str()) {
            return true;
        }
        match scope.column_through_joins(expr) {
            Some(found) => found.column.is_some() && !self.keeps_names(found.source),
            // Rules name the rowid of tables in which a client cannot.
            None if is_rowid(name.as_str()) => match table {
                Some(_) => scope.tables(table).next().is_none(),
                None => scope.sources.iter().any(Source::is_unknown),
            },
            // A word in double quotes may be a string.
            None => table.is_some() || !scope.lacks(name.as_str()),
        }
    }

    /// Refuses a join that would compare a declared name with a canonical one.
    fn check_joins(&self, from: &FromClause, outer: &Scope<'_>) -> Result {
        let scope = Scope::for_from(Some(from), outer);
        let mut merged = scope.sources.iter().flat_map(|it| &it.merged);
        match merged.find(|name| is_awkward(name)) {
            Some(name) if scope.sources.iter().any(|it| self.keeps_names(it)) => refuse(format!(
                "USING and NATURAL are not supported for the column {name} in this statement; use ON"
            )),
            _ => Ok(()),
        }
    }
}

impl Visitor for References<'_> {
    const ALIASES_IN_ON: bool = true;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if self.is_column(expr, scope) {
            column_name(expr).into_iter().for_each(respell);
        }
        Ok(Descend::Yes)
    }

    /// Gives each awkward result column an alias, so that its name does not depend on what it refers to.
    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let outer = Scope::for_query(query, outer);
        for (columns, from, _) in from_clause::arms(query) {
            self.check_joins(from, &outer)?;
            let scope = Scope::for_from(Some(from), &outer);
            if scope.sources.iter().any(|it| self.keeps_names(it)) {
                result_columns::show_each(columns, &scope);
            }
        }
        for column in properties::members(query).flat_map(clauses::columns_mut) {
            if let ResultColumn::Expr(shown, alias) = column
                && !alias.as_ref().is_some_and(As::is_explicit)
                && let Some(name) = naming::written(shown).filter(|it| is_awkward(it.as_str()))
            {
                *alias = Some(As::As(name.clone()));
            }
        }
        // In ORDER BY, an alias hides the rowid and the columns of tables. These terms are set aside meanwhile.
        let aliased = query.order_by.iter_mut().enumerate().filter(|(_, term)| {
            let (Expr::Id(name) | Expr::Name(name)) = properties::without_collation(&term.expr)
            else {
                return false;
            };
            let is_alias =
                aliased_in(clauses::columns(&query.body.select), name.as_str()).is_some();
            is_awkward(name.as_str()) && (is_alias || !query.body.compounds.is_empty())
        });
        let aliased = aliased.map(|(nth, term)| (nth, std::mem::take(&mut *term.expr)));
        self.sorted_aliases.push(aliased.collect());
        Ok(())
    }

    fn select_done(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        for (nth, mut alias) in self.sorted_aliases.pop().into_iter().flatten() {
            visit::all_exprs(&mut alias, outer, Mode::SYNTAX, |expr, _| {
                column_name(expr).into_iter().for_each(respell);
            })?;
            if let Some(term) = query.order_by.get_mut(nth) {
                *term.expr = alias;
            }
        }
        Ok(())
    }
}

/// Respells the names that a query defines, without those of its subqueries.
fn definitions(query: &mut Select) {
    query.with.iter_mut().for_each(cte_columns);
    for arm in properties::members(query) {
        let OneSelect::Select { columns, from, .. } = arm else {
            continue;
        };
        for column in columns {
            if let ResultColumn::Expr(_, Some(alias)) = column {
                let (As::As(name) | As::Elided(name) | As::ImplicitColumnName(name)) = alias;
                respell(name);
            }
        }
        from.iter_mut().for_each(using);
    }
}

fn cte_columns(with: &mut With) {
    let columns = with.ctes.iter_mut().flat_map(|it| &mut it.columns);
    columns.for_each(|it| respell(&mut it.col_name));
}

fn using(from: &mut FromClause) {
    for join in &mut from.joins {
        if let Some(JoinConstraint::Using(names)) = &mut join.constraint {
            names.iter_mut().for_each(respell);
        }
    }
    for (table, _) in properties::tables(from) {
        if let SelectTable::Sub(inner, _) = table {
            using(inner);
        }
    }
}
