//! What the generator knows about the schema, and about the names that an expression may use.

/// The values of a column or an expression. Each type includes NULL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Type {
    Integer,
    /// Text with the BINARY collation.
    Text,
    Real,
    /// A column without affinity that holds numbers and text.
    Mixed,
    /// A column with the NOCASE collation. Its equal values may differ, so it is only compared or converted.
    Caseless,
    /// A column of JSON objects.
    Json,
}

impl Type {
    /// The first letter of a column's name. A name therefore has the same type in whichever query it is resolved.
    pub(super) fn prefix(self) -> &'static str {
        match self {
            Self::Integer => "i",
            Self::Text => "s",
            Self::Real => "r",
            Self::Mixed => "m",
            Self::Caseless => "n",
            Self::Json => "j",
        }
    }

    pub(super) fn declared(self) -> &'static str {
        match self {
            Self::Integer => " INT",
            Self::Text | Self::Json => " TEXT",
            Self::Real => " REAL",
            Self::Mixed => "",
            Self::Caseless => " TEXT COLLATE NOCASE",
        }
    }
}

/// The constraints of a column, as far as they restrict the statements that use it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Plain,
    /// An integer that is unique and never NULL.
    Key,
    /// Text that may be part of a unique index.
    Unique,
    /// Part of a foreign key.
    Reference,
    Generated,
}

#[derive(Debug, Clone)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) of: Type,
    pub(super) role: Role,
    /// Whether its affinity is independent of the query plan. That of a compound's column is not.
    pub(super) has_affinity: bool,
}

impl Column {
    /// A column of a table.
    pub(super) fn stored(name: &str, of: Type, role: Role) -> Self {
        Self {
            name: name.to_owned(),
            of,
            role,
            has_affinity: true,
        }
    }
}

/// A set of tables, with one bit for each. A temporary table shares the bit of the table that it hides.
pub(super) type TableSet = u8;

/// The parent and the child of the foreign key. A write to the parent may change the child.
pub(super) const RELATED: TableSet = 0b11;

/// The kind of a named relation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Object {
    Table,
    #[default]
    View,
    /// A view of one table with INSTEAD OF triggers.
    UpdatableView,
}

/// A table, a view or a query.
#[derive(Debug, Clone, Default)]
pub(super) struct Relation {
    pub(super) name: String,
    pub(super) object: Object,
    pub(super) columns: Vec<Column>,
    pub(super) temporary: bool,
    /// The temporary object that has the same name and the same columns.
    pub(super) hidden_by: Option<Object>,
    /// The tables that its rows come from.
    pub(super) tables: TableSet,
    /// The number of table references in its definition.
    pub(super) sources: u8,
}

impl Relation {
    pub(super) fn column(&self, role: Role) -> Option<&Column> {
        self.columns.iter().find(|column| column.role == role)
    }

    /// The name of the column with this role, or NULL.
    pub(super) fn name_of(&self, role: Role) -> &str {
        self.column(role).map_or("NULL", |column| &column.name)
    }

    /// The tables that may change during a write to this relation, except the log of the triggers.
    pub(super) fn affected(&self) -> TableSet {
        match self.tables & RELATED {
            0 => self.tables,
            _ => self.tables | RELATED,
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Schema {
    pub(super) relations: Vec<Relation>,
    /// Whether a trigger has been created.
    pub(super) has_triggers: bool,
}

impl Schema {
    /// Replaces the relation called `name`.
    pub(super) fn replace(&mut self, name: &str, new: Relation) {
        if let Some(old) = self.relations.iter_mut().find(|old| old.name == name) {
            *old = new;
        }
    }
}

/// A column reference or a grouping expression.
#[derive(Debug, Clone)]
pub(super) struct Term {
    pub(super) sql: String,
    /// The unqualified name, where it is unambiguous.
    pub(super) bare: Option<String>,
    pub(super) of: Type,
    pub(super) has_affinity: bool,
}

/// The terms that an expression may use.
#[derive(Debug, Clone, Default)]
pub(super) struct Scope {
    /// The terms of the innermost query.
    pub(super) local: Vec<Term>,
    /// The terms of the enclosing queries.
    pub(super) outer: Vec<Term>,
    /// Terms that together identify a row, if there are such.
    pub(super) keys: Option<Vec<String>>,
    /// In an aggregate query, the scope of the aggregates' arguments.
    pub(super) rows: Option<Box<Scope>>,
    /// Whether the result of the innermost query may have window functions.
    pub(super) has_windows: bool,
}

impl Scope {
    /// The scope in which a subquery begins.
    pub(super) fn nested(&self) -> Self {
        let terms = self.local.iter().chain(&self.outer);
        let qualified = terms.map(|term| Term {
            bare: None,
            ..term.clone()
        });
        Self {
            outer: qualified.collect(),
            ..Self::default()
        }
    }

    /// This scope without the enclosing queries.
    pub(super) fn uncorrelated(&self) -> Self {
        Self {
            outer: Vec::new(),
            ..self.clone()
        }
    }
}
