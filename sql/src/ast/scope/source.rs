//! The tables of a query and their columns.

use std::rc::Rc;
use std::sync::Arc;

use limbo_core::schema::Table;

use super::is_rowid;
use crate::ast::tables;

/// A table of a query.
pub(crate) struct Source {
    /// Its alias, or else its name.
    pub(crate) name: String,
    pub(super) columns: Columns,
    /// Its columns are only meant where its name stands in front of them, as with NEW, OLD and `excluded`.
    pub(super) is_row: bool,
    /// Columns that USING or NATURAL has made one with those of a table further left; `*` leaves them out.
    pub(super) merged: Vec<String>,
}

pub(super) enum Columns {
    /// Those of a table in the schema.
    Of(Arc<Table>),
    /// Those of a query's result.
    Made(Rc<[Output]>),
}

/// A column of a query's result.
#[derive(Debug, Clone)]
pub(crate) struct Output {
    pub(crate) name: String,
    /// The column of a table that it shows as it is.
    pub(crate) origin: Option<Origin>,
    /// It shows what a function has taken from the row of a [`max()`](super::extremes).
    pub(super) is_bare_column: bool,
    /// It stands for any number of columns whose names are unknown.
    pub(crate) is_unknown: bool,
}

impl Output {
    pub(super) fn named(name: String) -> Self {
        Self {
            name,
            origin: None,
            is_bare_column: false,
            is_unknown: false,
        }
    }

    /// The columns of a table that cannot be resolved.
    pub(super) fn unknown() -> Rc<[Self]> {
        Rc::new([Self {
            is_unknown: true,
            ..Self::named("*".to_owned())
        }])
    }
}

/// A column of a table in the schema.
#[derive(Debug, Clone)]
pub(crate) struct Origin {
    pub(crate) table: Arc<Table>,
    /// Its number; none for the rowid.
    pub(crate) column: Option<usize>,
}

/// A column that a name means.
pub(crate) struct ResolvedColumn<'s> {
    /// How many queries further out it stands; 0 in the same.
    pub(crate) depth: usize,
    pub(crate) source: &'s Source,
    /// Its number; none for the rowid.
    pub(crate) column: Option<usize>,
}

impl Source {
    /// The table of the schema that it is.
    pub(crate) fn table(&self) -> Option<&Arc<Table>> {
        match &self.columns {
            Columns::Of(table) => Some(table),
            Columns::Made(_) => None,
        }
    }

    pub(super) fn has_rowid(&self) -> bool {
        let table = self.table().and_then(|table| table.btree());
        table.is_some_and(|table| tables::has_rowid(&table))
    }

    pub(super) fn names(&self) -> Box<dyn Iterator<Item = &str> + '_> {
        match &self.columns {
            Columns::Of(table) => Box::new(
                table
                    .columns()
                    .iter()
                    .map(|column| column.name.as_deref().unwrap_or_default()),
            ),
            Columns::Made(outputs) => Box::new(outputs.iter().map(|output| output.name.as_str())),
        }
    }

    /// Whether some of its columns are unknown.
    pub(crate) fn is_unknown(&self) -> bool {
        matches!(&self.columns, Columns::Made(outputs) if outputs.iter().any(|output| output.is_unknown))
    }

    /// Whether a name that is not among its known columns may still refer to one.
    pub(super) fn may_have(&self, name: &str) -> bool {
        match &self.columns {
            Columns::Of(table) => is_rowid(name) && matches!(**table, Table::Virtual(_)),
            // The second column `a` of a subquery is called `a:1`.
            Columns::Made(_) => {
                let numbered = name
                    .rsplit_once(':')
                    .filter(|(_, nth)| nth.parse::<u32>().is_ok());
                let is_repeated = |(first, _): (&str, &str)| {
                    self.names()
                        .filter(|it| it.eq_ignore_ascii_case(first))
                        .count()
                        > 1
                };
                self.is_unknown() || numbered.is_some_and(is_repeated)
            }
        }
    }

    /// The number of the column of this name.
    pub(crate) fn position(&self, name: &str) -> Option<usize> {
        self.names()
            .position(|column| column.eq_ignore_ascii_case(name))
    }

    /// All columns that `*` shows; without those that USING has merged, if they are `shared`.
    pub(crate) fn outputs(&self, shared: bool) -> Vec<Output> {
        let is_shown = |column: &usize| match &self.columns {
            Columns::Of(table) => table
                .columns()
                .get(*column)
                .is_some_and(|column| !column.hidden()),
            Columns::Made(_) => true,
        };
        let is_merged = |name: &str| {
            shared
                && self
                    .merged
                    .iter()
                    .any(|merged| merged.eq_ignore_ascii_case(name))
        };
        let columns = self.names().enumerate();
        columns
            .filter(|(column, name)| is_shown(column) && !is_merged(name))
            .map(|(column, name)| Output {
                name: name.to_owned(),
                origin: self.origin(Some(column)),
                is_bare_column: self.is_bare_column(Some(column)),
                is_unknown: name == "*" && self.is_unknown(),
            })
            .collect()
    }

    fn is_bare_column(&self, column: Option<usize>) -> bool {
        match &self.columns {
            Columns::Of(_) => false,
            Columns::Made(outputs) => column
                .and_then(|column| outputs.get(column))
                .is_some_and(|output| output.is_bare_column),
        }
    }

    fn origin(&self, column: Option<usize>) -> Option<Origin> {
        match &self.columns {
            Columns::Of(table) => Some(Origin {
                table: Arc::clone(table),
                column,
            }),
            Columns::Made(outputs) => outputs.get(column?)?.origin.clone(),
        }
    }

    /// The name of the column that stands for the rowid.
    pub(crate) fn rowid_alias(&self) -> Option<String> {
        let table = self.table()?.btree()?;
        table.get_rowid_alias_column()?.1.name.clone()
    }
}

impl ResolvedColumn<'_> {
    /// The column's name, as its table has it.
    pub(crate) fn name(&self) -> &str {
        let column = self
            .column
            .and_then(|column| self.source.names().nth(column));
        column.unwrap_or("rowid")
    }

    /// The column of the schema that it shows.
    pub(crate) fn origin(&self) -> Option<Origin> {
        self.source.origin(self.column)
    }

    /// Whether it shows that column by way of a function, which does not compare as the column does.
    pub(crate) fn is_bare_column(&self) -> bool {
        self.source.is_bare_column(self.column)
    }

    /// Whether it is the rowid, by one of its names.
    pub(crate) fn is_rowid(&self) -> bool {
        self.source.table().is_some_and(|table| {
            let column = table.get_column_by_name(self.name());
            column.is_none_or(|(_, column)| column.is_rowid_alias())
        })
    }

    /// What a result calls the column.
    pub(crate) fn shown_name(&self) -> String {
        let alias = if self.column.is_none() {
            self.source.rowid_alias()
        } else {
            None
        };
        alias.unwrap_or_else(|| self.name().to_owned())
    }
}

impl Origin {
    /// The type that the schema declares for it.
    pub(crate) fn declared(&self) -> Option<&str> {
        let Some(column) = self.column else {
            return Some("INTEGER");
        };
        let column = self.table.columns().get(column)?;
        let declared = column.ty_str.as_str();
        (!declared.is_empty()).then_some(declared)
    }
}
