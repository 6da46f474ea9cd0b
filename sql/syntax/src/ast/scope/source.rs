//! The tables and columns that names resolve to.

use std::rc::Rc;
use std::sync::Arc;

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions::Collation;
use ferrolite_sql_runtime::MAIN;
use limbo_core::schema::{Column, Schema, Table};
use turso_parser::ast::Name;

use super::affinity::ValueType;
use super::is_rowid;
use crate::ast::json::Subtype;
use crate::ast::patterns::is_one_of;
use crate::ast::tables::begins_with;
use crate::ast::{naming, tables};

/// A table of a query.
pub struct Source {
    /// Its alias, or else its name.
    pub name: String,
    /// The name that replaces it in the rewritten statement, if a rule renames the table.
    pub new_name: Option<Name>,
    pub(super) columns: Columns,
    /// Its columns must be qualified, as with NEW, OLD and `excluded`.
    pub is_row: bool,
    /// Columns that USING or NATURAL has merged with those of a table further left. `*` omits them.
    pub merged: Vec<String>,
    /// The tables inside it, if it is a parenthesized join with an alias. They can still qualify a column.
    pub(super) joined: Vec<Source>,
}

pub(super) enum Columns {
    /// The columns of a table in the schema.
    Of(Arc<Table>),
    /// The result columns of a query.
    Made(Rc<[Output]>),
}

impl Columns {
    /// Gives the columns of a query the distinct names by which an enclosing query refers to them.
    pub(super) fn numbered(self) -> Self {
        match self {
            Self::Made(outputs) if may_repeat(&outputs) => {
                let mut outputs = outputs.to_vec();
                naming::number_duplicates(outputs.iter_mut().map(|it| &mut it.name));
                Self::Made(outputs.into())
            }
            other => other,
        }
    }
}

/// Whether all columns are known, and two of them may share a name. Only short lists are compared here.
fn may_repeat(outputs: &[Output]) -> bool {
    const MAX_COMPARED: usize = 64;
    let is_repeated = |(position, output): (usize, &Output)| {
        let mut earlier = outputs.iter().take(position);
        earlier.any(|it| it.name.eq_ignore_ascii_case(&output.name))
    };
    (outputs.len() > MAX_COMPARED || outputs.iter().enumerate().any(is_repeated))
        && !outputs.iter().any(|it| it.is_unknown)
}

/// Whether a column is `value` of `json_each()`, `json_tree()` or their JSONB forms.
fn is_json_value(table: &Table, column: usize) -> bool {
    matches!(table, Table::Virtual(_))
        && table.get_name().starts_with("json")
        && (table.columns().get(column)).is_some_and(|it| it.name.as_deref() == Some("value"))
}

/// A result column of a query.
#[derive(Debug, Clone)]
pub struct Output {
    pub name: String,
    /// The table column that it returns unchanged, if any.
    pub origin: Option<Origin>,
    /// Its type, if that is known.
    pub value: Option<ValueType>,
    /// Its collation, or `None` if that is not one of SQLite's.
    pub collation: Option<Collation>,
    pub subtype: Subtype,
    /// It represents any number of columns whose names are unknown.
    pub is_unknown: bool,
}

impl Output {
    pub(super) fn named(name: String) -> Self {
        Self {
            name,
            origin: None,
            value: None,
            collation: Some(Collation::Binary),
            subtype: Subtype::Computed,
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
pub struct Origin {
    pub table: Arc<Table>,
    /// Its position, or `None` for the rowid.
    pub column: Option<usize>,
}

/// The column that a name resolves to.
pub struct ResolvedColumn<'s> {
    /// The number of queries between the reference and the table; 0 if both are in the same query.
    pub depth: usize,
    pub source: &'s Source,
    /// Its position, or `None` for the rowid.
    pub column: Option<usize>,
}

impl Source {
    pub fn is_new_or_old(&self) -> bool {
        is_one_of(&self.name, &["new", "old"])
    }

    pub(super) fn new(name: &str, columns: Columns) -> Self {
        Self {
            name: name.to_owned(),
            new_name: None,
            columns,
            is_row: false,
            merged: Vec::new(),
            joined: Vec::new(),
        }
    }

    /// A table of the schema.
    pub fn of_table(name: &str, table: Arc<Table>) -> Self {
        Self::new(name, Columns::Of(table))
    }

    /// A table that is not in the schema, with these columns.
    pub fn derived(name: &str, columns: impl Iterator<Item = String>) -> Self {
        Self::new(name, Columns::Made(columns.map(Output::named).collect()))
    }

    /// Resolves the name of a declared column, for a reference that is `depth` queries further in.
    pub fn column(&self, name: &str, depth: usize) -> Option<ResolvedColumn<'_>> {
        let column = Some(self.position(name)?);
        Some(ResolvedColumn {
            depth,
            source: self,
            column,
        })
    }

    /// Like [`column`](Self::column), for a built-in name of the rowid.
    pub(super) fn rowid(&self, name: &str, depth: usize) -> Option<ResolvedColumn<'_>> {
        (is_rowid(name) && self.has_rowid()).then_some(ResolvedColumn {
            depth,
            source: self,
            column: None,
        })
    }

    /// Whether `other` is this table, or one inside this parenthesized join.
    pub fn contains(&self, other: &Self) -> bool {
        std::ptr::eq(self, other) || self.joined.iter().any(|inner| inner.contains(other))
    }

    /// Resolves a column that is qualified with this table, or with one inside this parenthesized join.
    pub(super) fn qualified(
        &self,
        table: &str,
        name: &str,
        depth: usize,
    ) -> Option<ResolvedColumn<'_>> {
        if self.name.eq_ignore_ascii_case(table) {
            return self.column(name, depth).or_else(|| self.rowid(name, depth));
        }
        let mut joined = self.joined.iter();
        joined.find_map(|inner| inner.qualified(table, name, depth))
    }

    /// Whether USING or NATURAL has merged this column with one of a table further left.
    pub(super) fn is_merged(&self, name: &str) -> bool {
        self.merged.iter().any(|it| it.eq_ignore_ascii_case(name))
    }

    /// Returns the underlying table, if the source is a table of the schema.
    pub fn table(&self) -> Option<&Arc<Table>> {
        match &self.columns {
            Columns::Of(table) => Some(table),
            Columns::Made(_) => None,
        }
    }

    fn has_rowid(&self) -> bool {
        self.table().is_some_and(|table| match &**table {
            Table::BTree(table) => tables::has_rowid(table),
            other => ferrolite_sql_runtime::virtual_tables::of(other).is_some(),
        })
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
    pub fn is_unknown(&self) -> bool {
        matches!(&self.columns, Columns::Made(outputs) if outputs.iter().any(|output| output.is_unknown))
    }

    /// Whether a name that is not among its known columns may still refer to one.
    pub fn may_have(&self, name: &str) -> bool {
        match &self.columns {
            Columns::Of(table) => is_rowid(name) && matches!(**table, Table::Virtual(_)),
            // The second column `a` of a parenthesized join is called `a:1`.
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

    /// Returns the position of the column with this name.
    pub fn position(&self, name: &str) -> Option<usize> {
        let is_it = |column: &str| column.eq_ignore_ascii_case(name);
        match &self.columns {
            Columns::Of(table) => (table.columns().iter())
                .position(|it| is_it(it.name.as_deref().unwrap_or_default())),
            Columns::Made(outputs) => outputs.iter().position(|it| is_it(&it.name)),
        }
    }

    /// Returns the columns that `*` expands to. With `shared`, omits those that USING has merged.
    pub fn outputs(&self, shared: bool) -> Vec<Output> {
        let is_shown = |column: &usize| match &self.columns {
            Columns::Of(table) => table
                .columns()
                .get(*column)
                .is_some_and(|column| !column.hidden()),
            Columns::Made(_) => true,
        };
        let columns = self.names().enumerate();
        columns
            .filter(|(column, name)| is_shown(column) && !(shared && self.is_merged(name)))
            .map(|(column, name)| Output {
                name: name.to_owned(),
                origin: self.origin(Some(column)),
                value: self.affinity(column).map(ValueType::of_column),
                collation: self.collation(column),
                subtype: self.subtype(column),
                is_unknown: name == "*" && self.is_unknown(),
            })
            .collect()
    }

    fn affinity(&self, column: usize) -> Option<Affinity> {
        match &self.columns {
            Columns::Of(table) => Some(table.columns().get(column)?.affinity()),
            Columns::Made(outputs) => Some(outputs.get(column)?.value?.affinity),
        }
    }

    fn collation(&self, column: usize) -> Option<Collation> {
        match &self.columns {
            Columns::Of(table) => match table.columns().get(column)?.collation_opt() {
                Some(declared) => Collation::named(&declared.name()),
                None => Some(Collation::Binary),
            },
            Columns::Made(outputs) => outputs.get(column)?.collation,
        }
    }

    fn subtype(&self, column: usize) -> Subtype {
        match &self.columns {
            Columns::Of(table) if is_json_value(table, column) => Subtype::Element,
            Columns::Of(_) => Subtype::Never,
            Columns::Made(outputs) => outputs.get(column).map_or(Subtype::Never, |it| it.subtype),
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

    /// Returns the name of the column that is an alias for the rowid.
    pub fn rowid_alias(&self) -> Option<String> {
        let table = self.table()?.btree()?;
        table.get_rowid_alias_column()?.1.name.clone()
    }
}

impl ResolvedColumn<'_> {
    pub fn is_of(&self, source: &Source) -> bool {
        std::ptr::eq::<Source>(self.source, source)
    }

    /// Whether the column is the rowid or the first column of an index.
    pub fn leads_index(&self, schema: &Schema) -> bool {
        let Some(table) = self.source.table() else {
            return false;
        };
        let mut indexes = schema.get_indices(MAIN, table.get_name());
        self.is_rowid()
            || indexes.any(|it| it.where_clause.is_none() && begins_with(it, self.name()))
    }

    /// Returns the column's name as its table spells it.
    pub fn name(&self) -> &str {
        let column = self
            .column
            .and_then(|column| self.source.names().nth(column));
        column.unwrap_or("rowid")
    }

    /// Returns the underlying column of the schema.
    pub fn origin(&self) -> Option<Origin> {
        self.source.origin(self.column)
    }

    /// Returns the column's affinity, if that is known.
    pub fn affinity(&self) -> Option<Affinity> {
        let declared = |column| self.source.affinity(column);
        self.column.map_or(Some(Affinity::Integer), declared)
    }

    /// Returns the column's collation, or `None` if it is not one of SQLite's.
    pub fn collation(&self) -> Option<Collation> {
        let declared = |column| self.source.collation(column);
        self.column.map_or(Some(Collation::Binary), declared)
    }

    /// Returns why its values may have the JSON subtype.
    pub fn subtype(&self) -> Subtype {
        self.column
            .map_or(Subtype::Never, |it| self.source.subtype(it))
    }

    /// Whether the column is the rowid or its alias.
    pub fn is_rowid(&self) -> bool {
        self.source.table().is_some_and(|table| {
            let column = self.column.and_then(|at| table.columns().get(at));
            column.is_none_or(Column::is_rowid_alias)
        })
    }

    /// Returns the name that the column has in a result.
    pub fn shown_name(&self) -> String {
        let alias = if self.column.is_none() {
            self.source.rowid_alias()
        } else {
            None
        };
        alias.unwrap_or_else(|| self.name().to_owned())
    }
}

impl Origin {
    /// Returns the column's declared type.
    pub fn declared(&self) -> Option<&str> {
        let Some(column) = self.column else {
            return Some("INTEGER");
        };
        let column = self.table.columns().get(column)?;
        let declared = column.ty_str.as_str();
        (!declared.is_empty()).then_some(declared)
    }
}
