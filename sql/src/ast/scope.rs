//! Name resolution: which tables and columns are in scope at a point of a statement, and where a column comes from.
//!
//! SQLite looks up a column in the tables of its own query, then in those of the enclosing query, and so on. In ORDER
//! BY, GROUP BY, HAVING and WHERE, result aliases are in scope as well.
//!
//! The columns of a table can be unknown, because the table does not exist yet or a WITH defines it later. A name that
//! is not [found](Scope::find) may then still be a column. Only [`Scope::lacks`] proves that it is not.

mod source;

use std::cell::RefCell;
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::{Arc, LazyLock};

use limbo_core::schema::{Schema, Table, View};
use turso_parser::ast::{
    As, Expr, FromClause, IndexedColumn, JoinConstraint, JoinOperator, JoinType, JoinedSelectTable,
    Name, OneSelect, QualifiedName, ResultColumn, Select, SelectTable, With,
};

use super::patterns;
use crate::context::temporary;
use source::Columns;

pub(crate) use source::{Origin, Output, ResolvedColumn, Source};

/// The columns of a view that is nested deeper than this in other views are unknown.
const MAX_VIEW_DEPTH: usize = 400;

/// The built-in names of the rowid.
pub(crate) const ROWID: [&str; 3] = ["rowid", "oid", "_rowid_"];

/// SQLite's limit for the columns of a result.
pub(crate) const MAX_COLUMNS: usize = 2_000;

/// A schema without tables, for expressions that refer to none.
pub(crate) static EMPTY_SCHEMA: LazyLock<Schema> = LazyLock::new(Schema::new);

/// Whether a name refers to the rowid, unless a column has that name.
pub(crate) fn is_rowid(name: &str) -> bool {
    ROWID.iter().any(|rowid| rowid.eq_ignore_ascii_case(name))
}

/// Whether a query has result aliases.
pub(crate) fn has_aliases(select: &OneSelect) -> bool {
    let OneSelect::Select { columns, .. } = select else {
        return false;
    };
    columns
        .iter()
        .any(|column| matches!(column, ResultColumn::Expr(_, Some(alias)) if alias.is_explicit()))
}

/// The names that are in scope at one point of a statement.
pub(crate) struct Scope<'a> {
    pub(crate) schema: &'a Schema,
    outer: Option<&'a Scope<'a>>,
    /// The common table expressions, with their columns.
    defined: Vec<(String, Rc<[Output]>)>,
    /// The tables of the query, in their order.
    pub(crate) sources: Vec<Source>,
    /// The result columns, in the clauses where their aliases are in scope.
    results: &'a [ResultColumn],
    /// Unqualified table names resolve in the main schema only, as in a permanent view.
    main_only: bool,
    /// The outermost scope, unless this is the outermost. It caches the columns of views.
    root: Option<&'a Scope<'a>>,
    views: RefCell<Vec<ViewColumns>>,
    /// The number of views that enclose this scope.
    view_depth: usize,
}

type ViewColumns = (Arc<View>, Rc<[Output]>);

impl<'a> Scope<'a> {
    /// Creates a scope that contains only the schema.
    pub(crate) fn of(schema: &'a Schema) -> Self {
        Self {
            schema,
            outer: None,
            defined: Vec::new(),
            sources: Vec::new(),
            results: &[],
            main_only: false,
            root: None,
            views: RefCell::default(),
            view_depth: 0,
        }
    }

    /// Creates an empty scope inside `outer`.
    pub(crate) fn within(outer: &'a Scope<'a>) -> Self {
        Self {
            outer: Some(outer),
            main_only: outer.main_only,
            root: outer.root.or(Some(outer)),
            view_depth: outer.view_depth,
            ..Self::of(outer.schema)
        }
    }

    /// Creates the scope for the query of a view that is used in `user`. It contains only the schema.
    pub(crate) fn for_view(user: &'a Scope<'a>, is_permanent: bool) -> Self {
        Self {
            outer: None,
            main_only: is_permanent,
            view_depth: user.view_depth + 1,
            ..Self::within(user)
        }
    }

    /// Adds the common table expressions of a WITH. Each can refer to itself and to later ones, whose columns are then
    /// unknown.
    pub(crate) fn define(&mut self, with: &With) {
        let first = self.defined.len();
        let unknown = Output::unknown();
        let names = with
            .ctes
            .iter()
            .map(|table| table.tbl_name.as_str().to_owned());
        self.defined
            .extend(names.map(|name| (name, Rc::clone(&unknown))));
        for (at, table) in (first..).zip(&with.ctes) {
            let outputs = renamed(self.outputs(&table.select), &table.columns);
            if let Some((_, known)) = self.defined.get_mut(at) {
                *known = outputs;
            }
        }
    }

    /// Adds the tables of a FROM clause.
    pub(crate) fn add_from(&mut self, from: &FromClause) {
        let first = self.sources.len();
        self.add_table(&from.select);
        for join in &from.joins {
            let right = self.sources.len();
            self.add_table(&join.table);
            let sources = self.sources.get_mut(first..).unwrap_or_default();
            if let Some((left, right)) = sources.split_at_mut_checked(right - first) {
                merge(left, right, join);
            }
        }
    }

    /// Adds a table of the schema under a name.
    pub(crate) fn add(&mut self, name: &str, table: Arc<Table>) {
        self.sources.push(Source {
            name: name.to_owned(),
            columns: Columns::Of(table),
            is_row: false,
            merged: Vec::new(),
        });
    }

    /// Adds a row of a table, such as NEW, whose columns must be qualified with `name`.
    pub(crate) fn add_row(&mut self, name: &str, table: Arc<Table>) {
        self.sources.push(Source {
            name: name.to_owned(),
            columns: Columns::Of(table),
            is_row: true,
            merged: Vec::new(),
        });
    }

    /// Adds a table that is not in the schema, or not yet.
    pub(crate) fn add_derived(&mut self, name: &str, columns: impl Iterator<Item = String>) {
        let outputs = columns.map(Output::named);
        self.sources.push(Source {
            name: name.to_owned(),
            columns: Columns::Made(outputs.collect()),
            is_row: false,
            merged: Vec::new(),
        });
    }

    /// Adds the table that a statement changes.
    pub(crate) fn add_target(&mut self, name: &QualifiedName) {
        match temporary::table(self.schema, name, self.main_only) {
            Some(table) => self.add(&name.identifier(), table),
            None => self.add_unknown(&name.identifier()),
        }
    }

    /// Adds a table that may have any columns.
    pub(crate) fn add_unknown(&mut self, name: &str) {
        self.sources.push(Source {
            name: name.to_owned(),
            columns: Columns::Made(Output::unknown()),
            is_row: false,
            merged: Vec::new(),
        });
    }

    /// Adds the aliases of result columns.
    pub(crate) fn add_aliases(&mut self, columns: &'a [ResultColumn]) {
        self.results = columns;
    }

    fn add_table(&mut self, table: &SelectTable) {
        let (name, alias) = match table {
            SelectTable::Table(name, alias, _) | SelectTable::TableCall(name, _, alias) => {
                (name.name.as_str(), alias.as_ref())
            }
            SelectTable::Select { alias, .. } => ("", alias.as_ref()),
            SelectTable::Sub(from, None) => return self.add_from(from),
            SelectTable::Sub(_, alias) => ("", alias.as_ref()),
        };
        let columns = match table {
            SelectTable::Table(name, ..) | SelectTable::TableCall(name, ..) => {
                self.columns_of(name)
            }
            SelectTable::Select { select, .. } => Columns::Made(self.outputs(select)),
            SelectTable::Sub(from, _) => {
                let mut inner = Scope::within(self);
                inner.add_from(from);
                Columns::Made(inner.star().collect())
            }
        };
        self.sources.push(Source {
            name: alias.map_or(name, |alias| alias.name().as_str()).to_owned(),
            columns,
            is_row: false,
            merged: Vec::new(),
        });
    }

    fn columns_of(&self, name: &QualifiedName) -> Columns {
        let called = name.name.as_str();
        if name.namespace.is_none()
            && let Some(outputs) = self.defined(called)
        {
            return Columns::Made(outputs);
        }
        if let Some(table) = temporary::table(self.schema, name, self.main_only) {
            return Columns::Of(table);
        }
        Columns::Made(match temporary::view(self.schema, name, self.main_only) {
            Some((view, is_permanent)) => self.view_outputs(view, is_permanent),
            None => Output::unknown(),
        })
    }

    /// The columns of a view. The engine's list is incomplete for VALUES, and for a view that was created before its tables.
    fn view_outputs(&self, view: Arc<View>, is_permanent: bool) -> Rc<[Output]> {
        if !view.explicit_columns.is_empty() {
            return view
                .explicit_columns
                .iter()
                .cloned()
                .map(Output::named)
                .collect();
        }
        if self.view_depth >= MAX_VIEW_DEPTH {
            return Output::unknown();
        }
        let cache = &self.root.unwrap_or(self).views;
        if let Some((_, outputs)) = cache.borrow().iter().find(|(it, _)| Arc::ptr_eq(it, &view)) {
            return Rc::clone(outputs);
        }
        // A circular view finds this entry.
        let at = cache.borrow().len();
        cache
            .borrow_mut()
            .push((Arc::clone(&view), Output::unknown()));
        let outputs = Scope::for_view(self, is_permanent).outputs(&view.select_stmt);
        let names = outputs.iter().map(|output| Output {
            origin: None,
            ..output.clone()
        });
        let outputs: Rc<[Output]> = names.collect();
        if let Some((_, known)) = cache.borrow_mut().get_mut(at) {
            *known = Rc::clone(&outputs);
        }
        outputs
    }

    /// Whether any common table expression is in scope.
    pub(crate) fn defines(&self) -> bool {
        !self.defined.is_empty() || self.outer.is_some_and(Scope::defines)
    }

    /// Whether a common table expression of this name is in scope.
    pub(crate) fn is_defined(&self, name: &str) -> bool {
        self.defined(name).is_some()
    }

    /// Returns the columns of the common table expression of this name.
    fn defined(&self, name: &str) -> Option<Rc<[Output]>> {
        let here = self.defined.iter().rev();
        let mut here = here.filter(|(defined, _)| defined.eq_ignore_ascii_case(name));
        match here.next() {
            Some((_, outputs)) => Some(Rc::clone(outputs)),
            None => self.outer?.defined(name),
        }
    }

    /// Returns the result columns of a query that appears in this scope.
    pub(crate) fn outputs(&self, select: &Select) -> Rc<[Output]> {
        let mut inner = Scope::within(self);
        if let Some(with) = &select.with {
            inner.define(with);
        }
        match &select.body.select {
            OneSelect::Values(rows) => {
                let count = rows.first().map_or(0, Vec::len);
                let names = (1..=count).map(|nth| format!("column{nth}"));
                names.map(Output::named).collect()
            }
            OneSelect::Select { columns, from, .. } => {
                if let Some(from) = from {
                    inner.add_from(from);
                }
                let outputs = columns.iter().flat_map(|column| match column {
                    ResultColumn::Star => inner.star().collect(),
                    ResultColumn::TableStar(table) => inner.star_of(table),
                    ResultColumn::Expr(expr, alias) => vec![inner.output(expr, alias.as_ref())],
                });
                let outputs: Rc<[Output]> = outputs.take(MAX_COLUMNS + 1).collect();
                if outputs.len() > MAX_COLUMNS {
                    return Output::unknown();
                }
                outputs
            }
        }
    }

    fn output(&self, expr: &Expr, alias: Option<&As>) -> Output {
        let beside = patterns::beside(expr);
        let column = self.column(beside.unwrap_or(expr));
        let is_bare_column =
            beside.is_some() || column.as_ref().is_some_and(ResolvedColumn::is_bare_column);
        let name = match (alias, &column) {
            (Some(alias), _) if alias.is_explicit() => alias.name().as_str().to_owned(),
            (_, Some(found)) => found.name().to_owned(),
            // The text of the expression, as it was written.
            (Some(alias), None) => alias.name().as_str().to_owned(),
            (None, _) => expr.to_string(),
        };
        let origin = match expr {
            Expr::Subquery(select) => self
                .outputs(select)
                .first()
                .and_then(|one| one.origin.clone()),
            _ => column.and_then(|found| found.origin()),
        };
        Output {
            name,
            origin,
            is_bare_column,
            is_unknown: false,
        }
    }

    fn star(&self) -> impl Iterator<Item = Output> {
        self.sources.iter().flat_map(|source| source.outputs(true))
    }

    fn star_of(&self, table: &Name) -> Vec<Output> {
        let mut sources = self.sources.iter();
        let source = sources.find(|source| source.name.eq_ignore_ascii_case(table.as_str()));
        source.map_or_else(
            || Output::unknown().to_vec(),
            |source| source.outputs(false),
        )
    }

    /// Resolves an expression that is a plain column reference.
    pub(crate) fn column(&self, expr: &Expr) -> Option<ResolvedColumn<'_>> {
        match expr {
            Expr::Id(column) | Expr::Name(column) => self.find(None, column.as_str()),
            Expr::Qualified(table, column) | Expr::DoublyQualified(_, table, column) => {
                self.find(Some(table.as_str()), column.as_str())
            }
            Expr::Parenthesized(inner) => match inner.as_slice() {
                [inner] => self.column(inner),
                _ => None,
            },
            _ => None,
        }
    }

    /// Resolves a column name.
    pub(crate) fn find(&self, table: Option<&str>, column: &str) -> Option<ResolvedColumn<'_>> {
        let is_asked = |source: &&Source| match table {
            Some(table) => source.name.eq_ignore_ascii_case(table),
            None => !source.is_row,
        };
        let here = self.sources.iter().filter(is_asked);
        let is_open = || here.clone().any(|source| source.may_have(column));
        let found = here.clone().find_map(|source| {
            let column = Some(source.position(column)?);
            Some(ResolvedColumn {
                depth: 0,
                source,
                column,
            })
        });
        let rowid = || {
            let is_rowid = is_rowid(column);
            let mut here = here.clone().filter(|source| is_rowid && source.has_rowid());
            here.next().map(|source| ResolvedColumn {
                depth: 0,
                source,
                column: None,
            })
        };
        found.or_else(rowid).or_else(|| {
            let found = self.outer.filter(|_| !is_open())?.find(table, column)?;
            Some(ResolvedColumn {
                depth: found.depth + 1,
                ..found
            })
        })
    }

    /// Whether it is certain that no table in scope has a column of this name.
    pub(crate) fn lacks(&self, column: &str) -> bool {
        let scopes = std::iter::successors(Some(self), |scope| scope.outer);
        let mut sources = scopes.flat_map(|scope| &scope.sources);
        self.find(None, column).is_none()
            && !sources.any(|source| !source.is_row && source.may_have(column))
    }

    /// Whether an unqualified name could refer to a column of some table.
    pub(crate) fn has_tables(&self) -> bool {
        self.sources.iter().any(|source| !source.is_row)
            || self.outer.is_some_and(Scope::has_tables)
    }

    /// Whether each column of the query's tables can be written as `table.column`.
    pub(crate) fn has_distinct_names(&self) -> bool {
        let mut seen = HashSet::new();
        self.sources.iter().all(|source| {
            let table = source.name.to_ascii_lowercase();
            let mut names = source.names().map(str::to_ascii_lowercase);
            !table.is_empty() && names.all(|name| seen.insert((table.clone(), name)))
        })
    }

    /// Whether `source` belongs to this scope or an enclosing one.
    pub(crate) fn has(&self, source: &Source) -> bool {
        self.sources.iter().any(|its| std::ptr::eq(its, source))
            || self.outer.is_some_and(|outer| outer.has(source))
    }

    /// Returns the schema tables that are in scope, optionally only those with the given name.
    pub(crate) fn tables<'s>(&'s self, name: Option<&'s str>) -> impl Iterator<Item = &'s Table> {
        let scopes = std::iter::successors(Some(self), |scope| scope.outer);
        let sources = scopes.flat_map(|scope| &scope.sources);
        let sources = sources
            .filter(move |source| name.is_none_or(|name| source.name.eq_ignore_ascii_case(name)));
        sources.filter_map(|source| source.table().map(|table| &**table))
    }

    /// Whether a result alias of this name is in scope.
    pub(crate) fn is_alias(&self, name: &str) -> bool {
        self.aliased(name).is_some()
    }

    /// Returns the expression that a result alias refers to, and the scope of the query that defines it.
    pub(crate) fn aliased(&self, name: &str) -> Option<(&Scope<'a>, &Expr)> {
        let mut results = self.results.iter();
        let found = results.find_map(|column| match column {
            ResultColumn::Expr(expr, Some(alias)) => {
                let is_it = alias.is_explicit() && alias.name().as_str().eq_ignore_ascii_case(name);
                is_it.then_some(&**expr)
            }
            _ => None,
        });
        match found {
            Some(expr) => Some((self, expr)),
            None => self.outer?.aliased(name),
        }
    }

    /// Expands `*` or `table.*` into columns.
    pub(crate) fn starred(&self, table: Option<&Name>) -> Vec<ResultColumn> {
        let is_asked =
            |name: &str| table.is_none_or(|table| table.as_str().eq_ignore_ascii_case(name));
        let sources = self.sources.iter().filter(|source| is_asked(&source.name));
        if sources.clone().next().is_none() || sources.clone().any(Source::is_unknown) {
            let star = table
                .cloned()
                .map_or(ResultColumn::Star, ResultColumn::TableStar);
            return vec![star];
        }
        let columns = sources.flat_map(|source| {
            let outputs = source.outputs(table.is_none()).into_iter();
            outputs.map(|output| (Name::exact(source.name.clone()), Name::exact(output.name)))
        });
        columns
            .map(|(table, column)| {
                // A query in FROM need not have a name.
                let column = if table.as_str().is_empty() {
                    Expr::Id(column)
                } else {
                    Expr::Qualified(table, column)
                };
                ResultColumn::Expr(Box::new(column), None)
            })
            .collect()
    }
}

/// Records the columns that USING or NATURAL merges with those of the tables on the left.
fn merge(left: &[Source], right: &mut [Source], join: &JoinedSelectTable) {
    let is_natural = matches!(join.operator, JoinOperator::TypedJoin(Some(kind)) if kind.contains(JoinType::NATURAL));
    for source in right {
        let merged: Vec<String> = match &join.constraint {
            Some(JoinConstraint::Using(columns)) => columns
                .iter()
                .map(|name| name.as_str().to_owned())
                .collect(),
            _ if is_natural => {
                let is_shared = |name: &&str| left.iter().any(|left| left.position(name).is_some());
                source
                    .names()
                    .filter(is_shared)
                    .map(str::to_owned)
                    .collect()
            }
            _ => return,
        };
        source.merged.extend(merged);
    }
}

/// Applies the column list of a common table expression to its columns.
fn renamed(outputs: Rc<[Output]>, names: &[IndexedColumn]) -> Rc<[Output]> {
    if names.is_empty() {
        return outputs;
    }
    let names = names
        .iter()
        .map(|column| column.col_name.as_str().to_owned());
    let known = outputs.iter().map(Some).chain(std::iter::repeat(None));
    let renamed = names.zip(known).map(|(name, output)| match output {
        Some(output) => Output {
            name,
            is_unknown: false,
            ..output.clone()
        },
        None => Output::named(name),
    });
    renamed.collect()
}
