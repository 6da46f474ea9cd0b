//! Renaming scope: maps the names of a statement as they were written to their unique replacements. Unlike
//! [`Scope`](crate::ast::scope::Scope), it fails on a name that is ambiguous or unknown.

use std::cell::{Cell, OnceCell};

use turso_parser::ast::{CommonTableExpr, Expr, Name};

use super::ambiguous;
use crate::ast::scope::is_rowid;
use crate::ast::visit::Result;

/// The names that are in scope at one point, with their replacements.
#[derive(Default)]
pub(super) struct Frame<'a> {
    pub(super) outer: Option<&'a Frame<'a>>,
    pub(super) defined: Vec<Definition>,
    pub(super) sources: Vec<Source>,
    /// The result aliases.
    pub(super) aliases: Vec<Alias>,
}

pub(super) struct Alias {
    pub(super) name: Name,
    /// The position of the column, starting at 1.
    pub(super) position: usize,
    pub(super) meaning: Expr,
}

/// A common table expression.
pub(super) struct Definition {
    pub(super) text: CommonTableExpr,
    /// Its new name, if it is not inlined.
    pub(super) kept: Option<Name>,
    pub(super) columns: OnceCell<Vec<String>>,
    /// It is being processed; reaching it again indicates a cycle.
    pub(super) is_open: Cell<bool>,
}

pub(super) struct Source {
    pub(super) was: Name,
    pub(super) name: Name,
    pub(super) columns: Vec<Column>,
    pub(super) has_rowid: bool,
}

pub(super) struct Column {
    pub(super) name: String,
    /// `*` includes it.
    pub(super) is_shown: bool,
    /// USING or NATURAL has merged it with a column of a table further left.
    pub(super) is_merged: bool,
}

impl<'a> Frame<'a> {
    pub(super) fn within(outer: &'a Frame<'a>) -> Self {
        Self {
            outer: Some(outer),
            ..Self::default()
        }
    }

    /// Returns a common table expression, and the frame in which it is defined.
    pub(super) fn definition(&self, name: &str) -> Option<(&Definition, &Frame<'a>)> {
        let is_it = |one: &&Definition| one.text.tbl_name.as_str().eq_ignore_ascii_case(name);
        match self.defined.iter().find(is_it) {
            Some(found) => Some((found, self)),
            None => self.outer?.definition(name),
        }
    }

    /// Resolves a column name to a qualified expression.
    pub(super) fn meaning(&self, table: Option<&Name>, column: &Name) -> Result<Expr> {
        let is_asked = |source: &&Source| {
            table.is_none_or(|table| source.was.as_str().eq_ignore_ascii_case(table.as_str()))
        };
        let mut found = None;
        let mut tables = 0;
        for source in self.sources.iter().filter(is_asked) {
            tables += 1;
            let Some(one) = source.column(column.as_str()) else {
                continue;
            };
            if one.is_merged && table.is_none() {
                continue;
            }
            if found.replace((source, one.name.clone())).is_some() {
                return ambiguous();
            }
        }
        if let Some((source, column)) = found {
            return Ok(Expr::Qualified(source.name.clone(), Name::exact(column)));
        }
        if is_rowid(column.as_str())
            && let Some(source) = self.sources.iter().find(is_asked)
        {
            if tables > 1 || !source.has_rowid {
                return ambiguous();
            }
            return Ok(Expr::Qualified(source.name.clone(), column.clone()));
        }
        if table.is_none()
            && let Some(alias) = self.alias(column)
        {
            return Ok(alias.meaning.clone());
        }
        match self.outer {
            Some(outer) => outer.meaning(table, column),
            None => ambiguous(),
        }
    }

    pub(super) fn alias(&self, name: &Name) -> Option<&Alias> {
        let mut aliases = self.aliases.iter();
        aliases.find(|alias| alias.name.as_str().eq_ignore_ascii_case(name.as_str()))
    }
}

impl Source {
    pub(super) fn column(&self, name: &str) -> Option<&Column> {
        let mut columns = self.columns.iter();
        columns.find(|column| column.name.eq_ignore_ascii_case(name))
    }

    pub(super) fn qualified(&self, column: &Name) -> Option<Box<Expr>> {
        let column = Name::exact(self.column(column.as_str())?.name.clone());
        Some(Box::new(Expr::Qualified(self.name.clone(), column)))
    }
}
