//! A write to a virtual table becomes an INSERT into its [stand-in](stand_in).
//!
//! ```sql
//! UPDATE f SET b = 'x' WHERE f MATCH 'y'
//! INSERT INTO sqlite_stand_in_f(ferrolite_old_rowid, ferrolite_assigned, b) SELECT f.rowid, '01000', 'x' FROM f WHERE …
//! ```

use std::sync::Arc;

use ferrolite_search::Role;
use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_runtime::virtual_tables::{self, Hosted, stand_in, writers};
use ferrolite_sql_syntax::ast::scope::{Scope, is_rowid};
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result, refuse};
use ferrolite_sql_syntax::ast::{patterns, properties};
use ferrolite_sql_syntax::edits::build;
use turso_parser::ast::{
    As, Expr, FromClause, Indexed, InsertBody, Literal, Name, OneSelect, QualifiedName,
    ResultColumn, SelectTable, Set, Stmt,
};

use crate::compat::{row_values, view_dml};

/// How a statement writes to a virtual table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Write {
    Rows,
    /// A single command on the whole index, such as `optimize`.
    Command,
}

/// Rewrites a statement whose target is a virtual table, and returns `None` for others.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result<Option<Write>> {
    let Some(tbl_name) = patterns::target(stmt) else {
        return Ok(None);
    };
    let table = temporary::table(scope.schema, tbl_name, false);
    let Some(hosted) = table.and_then(|table| virtual_tables::of(&table)) else {
        return Ok(None);
    };
    let target = Target {
        hosted: &hosted,
        name: tbl_name.clone(),
    };
    // An error would leave a trigger as written. Its write reports the reason when it runs instead.
    if scope.sources.is_empty() && Arc::clone(&hosted.table).writer().is_none() {
        return refuse(writers::read_only_message(&hosted));
    }
    let (or_conflict, (columns, body)) = match stmt {
        Stmt::Insert {
            tbl_name,
            columns,
            body,
            returning,
            ..
        } => {
            let is_command = returning.is_empty() && target.is_command(columns, body);
            target.map_columns(columns, body)?;
            target.map_returning(returning, scope)?;
            *tbl_name = target.stand_in();
            return Ok(Some(if is_command {
                Write::Command
            } else {
                Write::Rows
            }));
        }
        Stmt::Update(update) => {
            check_clauses("UPDATE", &update.returning, update.indexed.as_ref())?;
            view_dml::check_assignments(update, scope.schema)?;
            row_values::split_view_assignments(&mut update.sets, scope.schema)?;
            let values = target.assignments(&update.sets)?;
            let rows = target.rows(values, update.from.take(), update.where_clause.take())?;
            (update.or_conflict, rows)
        }
        Stmt::Delete {
            indexed,
            where_clause,
            returning,
            ..
        } => {
            check_clauses("DELETE", returning, indexed.as_ref())?;
            (None, target.rows(Vec::new(), None, where_clause.take())?)
        }
        _ => return Ok(None),
    };
    *stmt = Stmt::Insert {
        with: properties::with_of(stmt).and_then(Option::take),
        or_conflict,
        tbl_name: target.stand_in(),
        columns,
        body,
        returning: Vec::new(),
    };
    Ok(Some(Write::Rows))
}

fn check_clauses(verb: &str, returning: &[ResultColumn], indexed: Option<&Indexed>) -> Result {
    match (indexed, returning) {
        (Some(Indexed::IndexedBy(index)), _) => {
            refuse(format!("no such index: {}", index.as_str()))
        }
        (_, []) => Ok(()),
        _ => refuse(format!(
            "{verb} RETURNING is not available on virtual tables"
        )),
    }
}

struct Target<'a> {
    hosted: &'a Hosted,
    /// The name and the alias in the statement.
    name: QualifiedName,
}

impl Target<'_> {
    fn qualified(&self, name: &str) -> QualifiedName {
        build::full_name(&self.hosted.definition.schema, name)
    }

    fn stand_in(&self) -> QualifiedName {
        self.qualified(&stand_in::name(&self.hosted.definition.name))
    }

    fn position(&self, name: &str) -> Option<usize> {
        let mut columns = self.hosted.table.columns().iter();
        columns.position(|column| column.name.eq_ignore_ascii_case(name))
    }

    fn names_rowid(&self, name: &str) -> bool {
        is_rowid(name) && self.position(name).is_none()
    }

    fn visible_columns(&self) -> impl Iterator<Item = Name> {
        let columns = self.hosted.table.columns().iter();
        columns.filter(|it| !it.hidden).map(|it| exact(&it.name))
    }

    fn is_command(&self, columns: &[Name], body: &InsertBody) -> bool {
        let all = self.hosted.table.columns();
        let role = |name: &Name| Some(all.get(self.position(name.as_str())?)?.role);
        let InsertBody::Select(query, _) = body else {
            return false;
        };
        !columns.is_empty()
            && columns
                .iter()
                .all(|it| matches!(role(it), Some(Role::Handle | Role::Rank)))
            && query.body.compounds.is_empty()
            && matches!(&query.body.select, OneSelect::Values(rows) if rows.len() == 1)
    }

    /// The engine reports unknown columns and a wrong number of values.
    fn map_columns(&self, columns: &mut Vec<Name>, body: &InsertBody) -> Result {
        match body {
            InsertBody::Select(_, Some(_)) => {
                let name = &self.hosted.definition.name;
                return refuse(format!(
                    "UPSERT not implemented for virtual table \"{name}\""
                ));
            }
            InsertBody::Select(..) if columns.is_empty() => columns.extend(self.visible_columns()),
            _ => {}
        }
        for column in columns
            .iter_mut()
            .filter(|it| self.names_rowid(it.as_str()))
        {
            *column = exact(stand_in::ROWID);
        }
        Ok(())
    }

    fn map_returning(&self, returning: &mut Vec<ResultColumn>, scope: &Scope<'_>) -> Result {
        for mut column in std::mem::take(returning) {
            match &mut column {
                ResultColumn::Star => {
                    let values = self.visible_columns().map(|it| Box::new(Expr::Id(it)));
                    returning.extend(values.map(|it| ResultColumn::Expr(it, None)));
                    continue;
                }
                ResultColumn::Expr(expr, _) => self.requalify(expr, scope)?,
                ResultColumn::TableStar(_) => {}
            }
            returning.push(column);
        }
        Ok(())
    }

    /// Replaces the target's name with that of its stand-in, where it qualifies a column of RETURNING.
    fn requalify(&self, expr: &mut Expr, scope: &Scope<'_>) -> Result {
        visit::all_exprs(expr, scope, Mode::NAMES, |expr, scope| {
            if let Expr::Qualified(table, _) = expr
                && table.as_str().eq_ignore_ascii_case(self.name.name.as_str())
                && scope.tables(Some(table.as_str())).next().is_none()
            {
                *table = self.stand_in().name;
            }
        })
    }

    /// Returns the columns of the stand-in that describe the assignments of an UPDATE, with their values.
    fn assignments(&self, sets: &[Set]) -> Result<Vec<(Name, Expr)>> {
        let names = self.hosted.table.columns().iter().map(|it| &*it.name);
        let mut values: Vec<_> = names
            .chain([stand_in::ROWID])
            .map(|it| (it, None))
            .collect();
        for set in sets {
            for (nth, name) in set.col_names.iter().map(Name::as_str).enumerate() {
                let position = self
                    .position(name)
                    .or(is_rowid(name).then_some(values.len() - 1));
                let Some((_, value)) = position.and_then(|it| values.get_mut(it)) else {
                    return refuse(format!("no such column: {name}"));
                };
                *value = Some(view_dml::value(set, nth)?);
            }
        }
        let flags = values
            .iter()
            .map(|(_, it)| if it.is_some() { '1' } else { '0' });
        let flags = Expr::Literal(Literal::String(format!("'{}'", String::from_iter(flags))));
        let values = [(stand_in::ASSIGNED, Some(flags))]
            .into_iter()
            .chain(values);
        Ok(values
            .filter_map(|(name, value)| Some((exact(name), value?)))
            .collect())
    }

    /// Builds the columns and the query of an INSERT with the rowid and `values` for each affected row.
    fn rows(
        &self,
        values: Vec<(Name, Expr)>,
        further: Option<FromClause>,
        filter: Option<Box<Expr>>,
    ) -> Result<(Vec<Name>, InsertBody)> {
        let (name, alias) = (&self.name.name, &self.name.alias);
        let columns = self.hosted.table.columns().iter();
        let aliases = columns
            .filter(|it| it.role == Role::Rowid)
            .map(|it| &*it.name);
        let free = ["rowid", "_rowid_", "oid"]
            .into_iter()
            .filter(|it| self.names_rowid(it));
        let Some(rowid) = free.chain(aliases).next() else {
            return refuse("no such column: rowid".to_owned());
        };
        let rowid = Expr::Qualified(alias.as_ref().unwrap_or(name).clone(), exact(rowid));
        let name = self.qualified(name.as_str());
        let table = SelectTable::Table(name, alias.clone().map(As::As), None);
        let from = build::from_target(table, further);
        let (columns, values): (_, Vec<_>) = [(exact(stand_in::OLD_ROWID), rowid)]
            .into_iter()
            .chain(values)
            .unzip();
        let query = build::select(values, Some(from), filter);
        Ok((columns, InsertBody::Select(query, None)))
    }
}

fn exact(name: &str) -> Name {
    Name::exact(name.to_owned())
}
