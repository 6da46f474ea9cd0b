//! The tables of a FROM clause: the column that a name refers to, and the columns that `*` returns.

use std::rc::Rc;
use std::sync::Arc;

use limbo_core::schema::Table;
use turso_parser::ast::{
    Expr, FromClause, JoinConstraint, JoinOperator, Name, QualifiedName, SelectTable,
};

use super::{Column, Level};
use crate::ast::naming::{self, Naming};
use crate::ast::patterns::{self, is_one_of};
use crate::ast::scope::{Origin, is_rowid};
use crate::ast::{equivalence, properties, tables};

/// The name of a rowid in a parenthesized join.
const JOINED_ROWID: &str = "_ROWID_";

/// A table of a FROM clause.
pub(super) struct Source<'a> {
    /// Its alias, or else its name.
    name: &'a str,
    columns: Columns,
    /// The join with the tables to its left.
    operator: JoinOperator,
    /// The columns that USING or NATURAL merges with those of the tables to its left.
    merged: Vec<String>,
}

pub(super) enum Columns {
    Table(Arc<Table>),
    Query(Rc<[Column]>),
    /// A parenthesized join. SQLite reads it as a subquery, but its tables can still qualify a name.
    Join(Vec<Member>),
}

/// A column of a parenthesized join.
#[derive(Clone)]
pub(super) struct Member {
    /// Its table, or `None` for the result of merging.
    table: Option<String>,
    /// Its name in that table.
    name: String,
    /// The column under the name that is distinct within the join.
    column: Column,
    /// An unqualified `*` omits it.
    is_omitted: bool,
    /// It is the rowid of its table, which no `*` returns.
    is_rowid: bool,
}

fn column_of(table: &Arc<Table>, position: Option<usize>) -> Column {
    let name = position.and_then(|it| table.columns().get(it)?.name.clone());
    let origin = Origin {
        table: Arc::clone(table),
        column: position,
    };
    Column {
        name: name.unwrap_or_else(|| "rowid".to_owned()),
        origin: Some(origin),
    }
}

impl<'a> Source<'a> {
    fn new(name: &'a str, columns: Columns) -> Self {
        Self {
            name,
            columns,
            operator: JoinOperator::Comma,
            merged: Vec::new(),
        }
    }

    /// The table that a statement changes, as RETURNING reads it.
    pub(super) fn target(name: &'a QualifiedName, columns: Columns) -> Self {
        Self::new(name.name.as_str(), columns)
    }

    fn is_called(&self, table: Option<&str>) -> bool {
        table.is_none_or(|table| table.eq_ignore_ascii_case(self.name))
    }

    fn find(&self, table: Option<&str>, name: &str) -> Option<Column> {
        let is_it = |it: &str| it.eq_ignore_ascii_case(name);
        match &self.columns {
            Columns::Join(members) => {
                let mut all = members.iter();
                let found = all.find(|it| !it.is_rowid && is_it(&it.name) && it.belongs_to(table));
                let mut all = members
                    .iter()
                    .filter(|it| !it.is_rowid && self.is_called(table));
                let found = found.or_else(|| all.find(|it| is_it(&it.column.name)));
                found.map(|it| it.column.clone())
            }
            _ if !self.is_called(table) => None,
            Columns::Query(columns) => columns.iter().find(|it| is_it(&it.name)).cloned(),
            Columns::Table(table) => {
                let mut columns = table.columns().iter();
                let position = columns.position(|it| it.name.as_deref().is_some_and(is_it))?;
                Some(column_of(table, Some(position)))
            }
        }
    }

    fn rowid(&self, table: Option<&str>) -> Option<Column> {
        match &self.columns {
            Columns::Table(stored) if self.is_called(table) => {
                let alias = match &**stored {
                    Table::BTree(it) if !tables::has_rowid(it) => return None,
                    Table::BTree(it) => it.get_rowid_alias_column().map(|(position, _)| position),
                    _ => None,
                };
                Some(column_of(stored, alias))
            }
            Columns::Join(members) => {
                let mut rowids = members.iter().filter(|it| it.is_rowid);
                Some(rowids.find(|it| it.belongs_to(table))?.column.clone())
            }
            _ => None,
        }
    }

    /// Returns the columns that are not hidden.
    fn members(&self) -> Vec<Member> {
        let member = |column: Column| Member {
            table: Some(self.name.to_owned()),
            name: column.name.clone(),
            column,
            is_omitted: false,
            is_rowid: false,
        };
        match &self.columns {
            Columns::Join(members) => members.clone(),
            _ => self.visible().into_iter().map(member).collect(),
        }
    }

    /// Returns the columns that `*` returns if no join merges them.
    fn visible(&self) -> Vec<Column> {
        match &self.columns {
            Columns::Table(table) => {
                let visible = table.columns().iter().zip(0..).filter(|it| !it.0.hidden());
                visible.map(|(_, it)| column_of(table, Some(it))).collect()
            }
            Columns::Query(columns) => columns.to_vec(),
            Columns::Join(members) => {
                let visible = members.iter().filter(|it| !it.is_omitted);
                visible.map(|it| it.column.clone()).collect()
            }
        }
    }
}

impl Member {
    fn belongs_to(&self, table: Option<&str>) -> bool {
        let own = self.table.as_deref();
        table.is_none_or(|table| own.is_some_and(|own| own.eq_ignore_ascii_case(table)))
    }
}

impl<'a> Level<'a> {
    /// Returns a level with the tables of a FROM clause.
    pub(super) fn reading(&'a self, from: Option<&'a FromClause>) -> Option<Self> {
        let mut level = self.inner(None);
        if let Some(from) = from {
            level.sources = self.sources_of(from)?;
        }
        Some(level)
    }

    fn sources_of(&'a self, from: &'a FromClause) -> Option<Vec<Source<'a>>> {
        let mut sources = match &*from.select {
            SelectTable::Sub(inner, None) => self.sources_of(inner)?,
            first => vec![self.source(first)?],
        };
        for join in &from.joins {
            let mut source = self.source(&join.table)?;
            source.operator = join.operator;
            source.merged = match &join.constraint {
                Some(JoinConstraint::Using(names)) => {
                    names.iter().map(|it| it.as_str().to_owned()).collect()
                }
                _ if properties::is_natural(join.operator) => {
                    let left = sources.iter().flat_map(Source::members);
                    let left: Vec<_> = left.map(|it| it.column.name).collect();
                    let right = source.members().into_iter().filter(|it| !it.is_rowid);
                    let names = right.map(|it| it.column.name);
                    names.filter(|name| is_one_of(name, &left)).collect()
                }
                _ => Vec::new(),
            };
            sources.push(source);
        }
        Some(sources)
    }

    fn source(&'a self, table: &'a SelectTable) -> Option<Source<'a>> {
        let (mut source, alias) = match table {
            SelectTable::Table(name, alias, _) | SelectTable::TableCall(name, _, alias) => {
                (Source::new(name.name.as_str(), self.relation(name)?), alias)
            }
            SelectTable::Select { select, alias, .. } => {
                let columns = self.table(select, Naming::Subquery)?;
                (Source::new("", Columns::Query(columns.into())), alias)
            }
            SelectTable::Sub(from, alias) => {
                let mut level = self.reading(Some(from))?;
                match level.sources.len() {
                    1 => (level.sources.pop()?, alias),
                    _ => (Source::new("", Columns::Join(level.members())), alias),
                }
            }
        };
        if let Some(alias) = alias {
            source.name = alias.name().as_str();
        }
        Some(source)
    }

    /// Returns the columns of these tables as those of a parenthesized join. A merged column precedes its tables.
    fn members(&self) -> Vec<Member> {
        let mut members = Vec::new();
        let mut merged = Vec::new();
        for (position, source) in self.sources.iter().enumerate() {
            let next = self.sources.get(position + 1);
            for name in next.into_iter().flat_map(|next| &next.merged) {
                members.push(Member {
                    table: None,
                    name: name.clone(),
                    column: Column {
                        name: name.clone(),
                        origin: self.find(None, name).flatten().and_then(|it| it.origin),
                    },
                    is_omitted: is_one_of(name, &merged),
                    is_rowid: false,
                });
                merged.push(name.clone());
            }
            for mut member in source.members() {
                member.is_omitted |= is_one_of(&member.column.name, &merged);
                members.push(member);
            }
            if let (Columns::Table(_), Some(rowid)) = (&source.columns, source.rowid(None)) {
                members.push(Member {
                    table: Some(source.name.to_owned()),
                    name: JOINED_ROWID.to_owned(),
                    column: Column {
                        name: JOINED_ROWID.to_owned(),
                        ..rowid
                    },
                    is_omitted: true,
                    is_rowid: true,
                });
            }
        }
        naming::as_table(members.iter_mut().map(|it| &mut it.column.name));
        members
    }

    /// Appends the columns of `*` or `table.*`.
    pub(super) fn expand(&self, table: Option<&str>, columns: &mut Vec<Column>) {
        for (position, source) in self.sources.iter().enumerate() {
            if table.is_some() {
                let members = source.members().into_iter().filter(|it| !it.is_rowid);
                columns.extend(
                    members
                        .filter(|it| it.belongs_to(table))
                        .map(|it| it.column),
                );
                continue;
            }
            let later = self.sources.get(position + 1..).unwrap_or_default();
            let has_right_join = later.iter().any(|it| properties::is_right(it.operator));
            for mut column in source.visible() {
                if is_one_of(&column.name, &source.merged) {
                    continue;
                }
                if has_right_join && later.iter().any(|it| is_one_of(&column.name, &it.merged)) {
                    let merged = self.find(None, &column.name).flatten();
                    column.origin = merged.and_then(|it| it.origin);
                }
                columns.push(column);
            }
        }
    }

    /// Returns the column that an expression names. A column that a FULL JOIN merges is an expression instead.
    pub(super) fn resolve(&self, expr: &Expr) -> Option<Column> {
        let (table, name) = match equivalence::column(expr) {
            Some((table, name)) => (table.map(Name::as_str), name.as_str()),
            None => (None, patterns::boolean_word(expr)?),
        };
        let levels = std::iter::successors(Some(self), |level| level.reader.or(level.outer));
        let mut numbered = levels.clone().enumerate();
        let (depth, found) = numbered.find_map(|(at, it)| Some((at, it.find(table, name)?)))?;
        for level in levels.take(depth) {
            level.is_correlated.set(true);
        }
        found
    }

    /// Looks for a column in the tables of this level. The inner `None` is a column that a FULL JOIN merges.
    #[allow(clippy::option_option)]
    fn find(&self, table: Option<&str>, name: &str) -> Option<Option<Column>> {
        let mut found = None;
        for source in &self.sources {
            let Some(column) = source.find(table, name) else {
                continue;
            };
            let is_full = properties::is_left(source.operator);
            if found.is_none() {
                found = Some(Some(column));
            } else if properties::is_right(source.operator) {
                found = Some(Some(column).filter(|_| !is_full));
            }
        }
        let mut sources = self.sources.iter().filter(|_| is_rowid(name));
        found.or_else(|| sources.find_map(|it| it.rowid(table)).map(Some))
    }
}
