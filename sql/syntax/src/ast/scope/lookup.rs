//! Lookup of table, column and alias names in a [`Scope`], whatever a rule has bound to them.

use std::sync::Arc;

use ferrolite_sql_runtime::context::temporary;
use limbo_core::schema::{Table, View};
use turso_parser::ast::{Expr, QualifiedName, ResultColumn};

use super::{ResolvedColumn, Scope, Source, is_rowid};

/// What a table name refers to.
pub enum Relation<'s, C, A> {
    /// A common table expression, and the scope in which its query is resolved.
    Cte(&'s C, &'s Scope<'s, C, A>),
    Table(Arc<Table>),
    /// A view, and whether it is permanent.
    View(Arc<View>, bool),
    Unknown,
}

/// What a column name refers to.
pub enum Reference<'s, A> {
    Column(ResolvedColumn<'s>),
    Alias(&'s A),
}

/// Returns the alias that the client has given a result column, and the column's expression.
pub(crate) fn explicit_alias(column: &ResultColumn) -> Option<(&str, &Expr)> {
    match column {
        ResultColumn::Expr(expr, Some(alias)) if alias.is_explicit() => {
            Some((alias.name().as_str(), expr))
        }
        _ => None,
    }
}

/// Returns the expression of the first result column that has this alias.
pub fn aliased_in<'c>(columns: &'c [ResultColumn], name: &str) -> Option<&'c Expr> {
    let mut aliases = columns.iter().filter_map(explicit_alias);
    aliases.find_map(|(alias, expr)| alias.eq_ignore_ascii_case(name).then_some(expr))
}

impl<C, A> Scope<'_, C, A> {
    /// Returns this scope and the enclosing ones, innermost first.
    pub(super) fn levels(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |scope| scope.outer)
    }

    /// Resolves a table name. A common table expression hides a table or view, unless the name is qualified.
    pub fn relation(&self, name: &QualifiedName) -> Relation<'_, C, A> {
        if let Some((cte, scope)) = self.cte(name) {
            return Relation::Cte(cte, scope);
        }
        if let Some(table) = self.table(name) {
            return Relation::Table(table);
        }
        match temporary::view(self.schema, name, self.main_only) {
            Some((view, is_permanent)) => Relation::View(view, is_permanent),
            None => Relation::Unknown,
        }
    }

    /// Resolves a name in a position where only a table of the schema can appear.
    pub fn table(&self, name: &QualifiedName) -> Option<Arc<Table>> {
        temporary::table(self.schema, name, self.main_only)
    }

    /// Returns the common table expression that a table name refers to, and the scope that defines it.
    pub fn cte(&self, name: &QualifiedName) -> Option<(&C, &Self)> {
        name.namespace
            .is_none()
            .then(|| self.cte_named(name.name.as_str()))?
    }

    fn cte_named(&self, name: &str) -> Option<(&C, &Self)> {
        self.levels()
            .find_map(|scope| Some((scope.ctes.get(name)?, scope)))
    }

    /// Returns the common table expressions, including hidden ones, from the last of the innermost WITH outward.
    pub fn all_ctes(&self) -> impl Iterator<Item = &C> {
        self.levels().flat_map(|scope| scope.ctes.values().rev())
    }

    /// Whether any common table expression is in scope.
    pub fn defines(&self) -> bool {
        self.levels().any(|scope| scope.ctes.len() > 0)
    }

    /// Whether a common table expression of this name is in scope.
    pub fn is_defined(&self, name: &str) -> bool {
        self.cte_named(name).is_some()
    }

    /// Returns the innermost result alias of this name, and the scope of the query that defines it.
    pub(crate) fn alias(&self, name: &str) -> Option<(&A, &Self)> {
        self.levels()
            .find_map(|scope| Some((scope.aliases.get(name)?, scope)))
    }

    /// Whether an unqualified name certainly refers to a result alias. The columns of the alias's own query take
    /// precedence, but not those of the enclosing queries.
    pub fn means_alias(&self, name: &str) -> bool {
        let may_be_column = |source: &Source| {
            source.position(name).is_some()
                || source.rowid(name, 0).is_some()
                || source.may_have(name)
        };
        self.levels()
            .take_while(|scope| !scope.candidates(None).any(may_be_column))
            .any(|scope| scope.aliases.get(name).is_some())
    }

    /// Returns the tables of this query that a column with this qualifier, or without one, may belong to.
    pub fn candidates<'s>(
        &'s self,
        table: Option<&str>,
    ) -> impl Iterator<Item = &'s Source> + Clone {
        self.sources.iter().filter(move |source| match table {
            Some(table) => source.name.eq_ignore_ascii_case(table),
            None => !source.is_row,
        })
    }

    /// Returns the declared columns of this query that match a name, for a reference that is `depth` scopes further in.
    fn declared<'s>(
        &'s self,
        table: Option<&str>,
        column: &str,
        depth: usize,
    ) -> impl Iterator<Item = ResolvedColumn<'s>> {
        self.candidates(table)
            .filter_map(move |it| it.column(column, depth))
    }

    /// Like [`declared`](Self::declared). Columns that USING or NATURAL has merged count once, unless qualified.
    fn distinct<'s>(
        &'s self,
        table: Option<&str>,
        column: &str,
        depth: usize,
    ) -> impl Iterator<Item = ResolvedColumn<'s>> {
        self.declared(table, column, depth)
            .filter(move |it| table.is_some() || !it.source.is_merged(column))
    }

    /// Resolves a column name to the first column that matches. Result aliases are ignored.
    pub fn find(&self, table: Option<&str>, column: &str) -> Option<ResolvedColumn<'_>> {
        for (depth, scope) in self.levels().enumerate() {
            let mut sources = scope.candidates(table);
            let found = scope.declared(table, column, depth).next();
            let found = found.or_else(|| sources.clone().find_map(|it| it.rowid(column, depth)));
            if found.is_some() || sources.any(|source| source.may_have(column)) {
                return found;
            }
        }
        None
    }

    /// Whether an unqualified column name matches several tables of the nearest query in which it matches any.
    pub fn is_ambiguous(&self, column: &str) -> bool {
        let mut counts = self.levels().map(|scope| {
            let sources = scope.candidates(None).filter(|it| !it.is_merged(column));
            match scope.distinct(None, column, 0).count() {
                0 => sources.filter_map(|it| it.rowid(column, 0)).count(),
                declared => declared,
            }
        });
        counts.find(|count| *count > 0).is_some_and(|it| it > 1)
    }

    /// Resolves a column name or result alias. Unlike [`find`](Self::find), returns `None` unless it has exactly one
    /// meaning. The columns of all tables must be known.
    pub fn resolve(&self, table: Option<&str>, column: &str) -> Option<Reference<'_, A>> {
        for (depth, scope) in self.levels().enumerate() {
            let mut sources = scope.candidates(table);
            let mut found = scope.distinct(table, column, depth);
            if let Some(first) = found.next() {
                return found.next().is_none().then_some(Reference::Column(first));
            }
            if is_rowid(column)
                && let Some(first) = sources.next()
            {
                let rowid = first
                    .rowid(column, depth)
                    .filter(|_| sources.next().is_none());
                return rowid.map(Reference::Column);
            }
            if let Some(alias) = scope.aliases.get(column).filter(|_| table.is_none()) {
                return Some(Reference::Alias(alias));
            }
        }
        None
    }
}
