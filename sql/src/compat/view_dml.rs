//! DML on views: INSERT, UPDATE and DELETE become an INSERT into the view's
//! [stand-in table](super::instead_of_triggers).

use std::sync::Arc;

use limbo_core::schema::{Schema, Trigger, View};
use limbo_core::{LimboError, NamespaceId};
use turso_parser::ast::{
    As, Expr, FromClause, InsertBody, JoinOperator, JoinedSelectTable, Literal, Name, OneSelect,
    QualifiedName, ResultColumn, Select, SelectBody, SelectTable, Set, Stmt, TriggerEvent, Update,
};

use super::instead_of_triggers::{self, Event, columns, select};
use crate::ast::visit::Result;
use crate::context::temporary;

const MAIN: NamespaceId = NamespaceId::ROOT;

/// The view that a statement changes, with its alias in the statement.
struct Target {
    view: Arc<View>,
    database: &'static str,
    triggers: Vec<Arc<Trigger>>,
    /// The name of the stand-in table.
    table: Name,
    alias: Option<Name>,
}

impl Target {
    /// Returns `None` if the target is a table, or a view without a trigger for the event.
    fn of(schema: &Schema, name: &Name, alias: Option<Name>, event: Event) -> Option<Self> {
        let view = schema.get_view(MAIN, name.as_str())?;
        let triggers = instead_of_triggers::triggers(schema, &view, event);
        (!triggers.is_empty()).then(|| Self {
            table: Name::exact(event.stand_in(&view.name)),
            database: temporary::database_of(schema),
            triggers,
            view,
            alias,
        })
    }

    fn column(&self, name: &str) -> Expr {
        let table = match &self.alias {
            Some(alias) => alias.clone(),
            None => Name::exact(self.view.name.clone()),
        };
        Expr::Qualified(table, Name::exact(name.to_owned()))
    }

    fn old(&self) -> Vec<Expr> {
        let columns = columns(&self.view).into_iter();
        columns.map(|name| self.column(name)).collect()
    }

    /// Builds the query for the affected rows.
    fn rows(
        &self,
        shown: Vec<Expr>,
        further: Option<FromClause>,
        filter: Option<Box<Expr>>,
    ) -> Select {
        // A temporary table may have the same name.
        let name = QualifiedName::fullname(
            Name::exact(self.database.to_owned()),
            Name::exact(self.view.name.clone()),
        );
        let mut from = FromClause {
            select: Box::new(SelectTable::Table(
                name,
                self.alias.clone().map(As::As),
                None,
            )),
            joins: Vec::new(),
        };
        if let Some(FromClause {
            select: table,
            joins,
        }) = further
        {
            from.joins.push(JoinedSelectTable {
                operator: JoinOperator::Comma,
                table,
                constraint: None,
            });
            from.joins.extend(joins);
        }
        select(shown, Some(from), filter)
    }

    fn deleted(&self, filter: Option<Box<Expr>>) -> Select {
        self.rows(self.old(), None, filter)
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
        let columns = columns(&self.view);
        for name in sets.iter().flat_map(|set| &set.col_names) {
            if !columns
                .iter()
                .any(|column| column.eq_ignore_ascii_case(name.as_str()))
            {
                return Err(refusal(format!("no such column: {}", name.as_str())));
            }
        }
        let fires_trigger = |trigger: &Arc<Trigger>| match &trigger.event {
            TriggerEvent::UpdateOf(of) => of.iter().any(|name| set(name.as_str()).is_some()),
            _ => true,
        };
        let set_off: Vec<bool> = self.triggers.iter().map(fires_trigger).collect();
        if !set_off.contains(&true) {
            return Err(no_trigger(&self.view));
        }
        let set_off = set_off
            .into_iter()
            .map(|fires_trigger| number(i32::from(fires_trigger)));
        let mut shown: Vec<Expr> = set_off.collect();
        shown.extend(self.old());
        for column in columns {
            shown.push(match set(column) {
                Some((_, nth, set)) => value(set, nth)?,
                None => self.column(column),
            });
        }
        Ok(self.rows(shown, further, filter))
    }

    /// Checks the number of values. The engine's message would name the stand-in table.
    fn check_count(&self, named: &[Name], query: &Select) -> Result {
        let (view, wanted) = (&self.view.name, self.view.columns.len());
        match &query.body.select {
            OneSelect::Values(rows) if named.is_empty() => {
                let wrong = rows.iter().map(Vec::len).find(|count| *count != wanted);
                wrong.map_or(Ok(()), |count| {
                    Err(refusal(format!(
                        "table {view} has {wanted} columns but {count} values were supplied"
                    )))
                })
            }
            _ => Ok(()),
        }
    }

    /// Maps the column list of an INSERT to columns of the stand-in table.
    fn inserted(&self, named: &[Name]) -> Result<Vec<Name>> {
        let columns = columns(&self.view);
        let own = |name: &Name| {
            let mut columns = columns.iter();
            let position = columns.position(|column| column.eq_ignore_ascii_case(name.as_str()));
            let position = position.ok_or_else(|| {
                let (view, name) = (&self.view.name, name.as_str());
                refusal(format!("table {view} has no column named {name}"))
            })?;
            Ok(Name::exact(format!("n{position}")))
        };
        named.iter().map(own).collect()
    }
}

fn refusal(message: String) -> LimboError {
    LimboError::ParseError(message)
}

fn no_trigger(view: &View) -> LimboError {
    refusal(format!("cannot modify {} because it is a view", view.name))
}

fn number(number: i32) -> Expr {
    Expr::Literal(Literal::Numeric(number.to_string()))
}

/// Returns the value that an assignment gives to its `nth` column.
fn value(set: &Set, nth: usize) -> Result<Expr> {
    if set.col_names.len() == 1 {
        return Ok((*set.expr).clone());
    }
    if let Expr::Parenthesized(values) = &*set.expr
        && values.len() == set.col_names.len()
        && let Some(value) = values.get(nth)
    {
        return Ok((**value).clone());
    }
    match &*set.expr {
        Expr::Subquery(query) => {
            let mut query = query.clone();
            if let SelectBody {
                select: OneSelect::Select { columns, .. },
                compounds,
            } = &mut query.body
                && compounds.is_empty()
                && columns.len() == set.col_names.len()
                && columns
                    .iter()
                    .all(|column| matches!(column, ResultColumn::Expr(..)))
            {
                *columns = vec![columns.swap_remove(nth)];
                return Ok(Expr::Subquery(query));
            }
            Err(refusal(
                "several columns of a view cannot be set from such a query".to_owned(),
            ))
        }
        _ => Err(refusal(format!(
            "{} columns assigned 1 values",
            set.col_names.len()
        ))),
    }
}

/// Rewrites a statement that changes a view so that it runs the view's INSTEAD OF triggers.
pub(crate) fn rewrite(stmt: &mut Stmt, schema: &Schema) -> Result {
    let (name, event, returns) = match stmt {
        Stmt::Insert {
            tbl_name,
            returning,
            ..
        } => (tbl_name, Event::Insert, !returning.is_empty()),
        Stmt::Update(Update {
            tbl_name,
            returning,
            ..
        }) => (tbl_name, Event::Update, !returning.is_empty()),
        Stmt::Delete {
            tbl_name,
            returning,
            ..
        } => (tbl_name, Event::Delete, !returning.is_empty()),
        _ => return Ok(()),
    };
    let Some(view) = schema.get_view(MAIN, name.name.as_str()) else {
        return Ok(());
    };
    let Some(target) = Target::of(schema, &name.name, name.alias.clone(), event) else {
        return Err(no_trigger(&view));
    };
    if returns {
        return Err(refusal(format!(
            "RETURNING is not supported where triggers change rows instead of the view {}",
            view.name
        )));
    }
    let table = QualifiedName::single(target.table.clone());
    let (with, or_conflict, select) = match stmt {
        Stmt::Insert {
            tbl_name,
            columns,
            body,
            ..
        } => {
            if matches!(body, InsertBody::Select(_, Some(_))) {
                return Err(refusal("cannot UPSERT a view".to_owned()));
            }
            if let InsertBody::Select(query, None) = body {
                target.check_count(columns, query)?;
            }
            *columns = target.inserted(columns)?;
            *tbl_name = table;
            return Ok(());
        }
        Stmt::Update(update) => {
            let (from, filter) = (update.from.take(), update.where_clause.take());
            let select = target.updated(&update.sets, from, filter)?;
            (update.with.take(), update.or_conflict, select)
        }
        Stmt::Delete {
            with, where_clause, ..
        } => (with.take(), None, target.deleted(where_clause.take())),
        _ => return Ok(()),
    };
    *stmt = Stmt::Insert {
        with,
        or_conflict,
        tbl_name: table,
        columns: Vec::new(),
        body: InsertBody::Select(select, None),
        returning: Vec::new(),
    };
    Ok(())
}
