//! Name resolution: which tables and columns are in scope at a point of a statement, and where a column comes from.
//!
//! SQLite looks up a column in the tables of its own query, then in those of the enclosing query, and so on. In ORDER
//! BY, GROUP BY, HAVING and WHERE, result aliases are in scope as well.
//!
//! The columns of a table can be unknown, because the table does not exist yet or a WITH defines it later. A name that
//! is not [found](Scope::find) may then still be a column. Only [`Scope::lacks`] proves that it is not.
//!
//! The [visitor](super::visit) builds scopes that bind a common table expression to its columns, and an alias to its
//! expression. A rule with a traversal of its own binds other values, such as sizes, and uses the same [`lookup`].

pub mod affinity;
pub mod bindings;
mod clauses;
pub mod collation;
pub mod lookup;
pub mod recursion;
pub mod source;

use std::cell::RefCell;
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::{Arc, LazyLock};

use limbo_core::schema::{Schema, Table, View};
use turso_parser::ast::{
    As, CommonTableExpr, Expr, FromClause, IndexedColumn, JoinConstraint, JoinedSelectTable, Name,
    OneSelect, QualifiedName, ResultColumn, Select, SelectTable, With,
};

use super::json::Subtype;
use super::patterns::{self, is_one_of};
use super::{equivalence, naming, properties};
use affinity::ValueType;
use lookup::explicit_alias;
use source::Columns;

pub use bindings::Bindings;
pub use ferrolite_sql_runtime::spelling::{ROWID, is_rowid};
pub use lookup::Reference;
pub use lookup::Relation;
pub use lookup::aliased_in;
pub use recursion::initial_arms;
pub use source::Origin;
pub use source::Output;
pub use source::ResolvedColumn;
pub use source::Source;

/// The columns of a view that is nested deeper than this in other views are unknown.
const MAX_VIEW_DEPTH: usize = 400;

/// SQLite's limit for the columns of a result.
pub(crate) const MAX_COLUMNS: usize = 2_000;

/// A schema without tables, for expressions that refer to none.
pub static EMPTY_SCHEMA: LazyLock<Schema> = LazyLock::new(Schema::new);

/// Whether a query has result aliases.
pub fn has_aliases(select: &OneSelect) -> bool {
    let OneSelect::Select { columns, .. } = select else {
        return false;
    };
    columns
        .iter()
        .any(|column| explicit_alias(column).is_some())
}

/// The names that are in scope at one point of a statement. `C` is the value of a common table expression, and `A` that
/// of a result alias.
pub struct Scope<'a, C = Cte, A = &'a Expr> {
    pub schema: &'a Schema,
    outer: Option<&'a Scope<'a, C, A>>,
    /// The common table expressions of the query.
    pub ctes: Bindings<'a, C>,
    /// The tables of the query, in their order.
    pub sources: Vec<Source>,
    /// The result aliases of the query, in the clauses where they are in scope.
    pub aliases: Bindings<'a, A>,
    /// A RIGHT or FULL JOIN of the query merges columns.
    has_right_merge: bool,
    /// One such join is not FULL, so its merged columns are those of its right side.
    prefers_right: bool,
    /// Unqualified table names resolve in the main schema only, as in a permanent view.
    main_only: bool,
    /// The columns of a recursive table have the types of all its SELECTs, not only of the first.
    merges_recursion: bool,
    /// The outermost scope, unless this is the outermost. It caches the columns of views.
    root: Option<&'a Scope<'a, C, A>>,
    views: RefCell<Vec<ViewColumns>>,
    /// The number of views that enclose this scope.
    view_depth: usize,
    /// The number of queries that the visitor has entered to reach this scope.
    pub(super) query_depth: usize,
}

/// A common table expression in a scope of the visitor.
pub struct Cte {
    columns: Rc<[Output]>,
    /// A copy of its definition, if that was [requested](Scope::declare_copies).
    pub definition: Option<Box<CommonTableExpr>>,
    /// Its WITH is RECURSIVE.
    pub is_recursive: bool,
}

type ViewColumns = (Arc<View>, Rc<[Output]>);

impl<'a, C, A> Scope<'a, C, A> {
    /// Creates a scope that contains only the schema. `main_only` is set for a permanent view or trigger.
    pub fn outermost(schema: &'a Schema, main_only: bool) -> Self {
        Self {
            schema,
            outer: None,
            ctes: Bindings::default(),
            sources: Vec::new(),
            aliases: Bindings::default(),
            has_right_merge: false,
            prefers_right: false,
            main_only,
            merges_recursion: false,
            root: None,
            views: RefCell::default(),
            view_depth: 0,
            query_depth: 0,
        }
    }

    /// Creates an empty scope inside `outer`.
    pub fn within(outer: &'a Self) -> Self {
        Self {
            outer: Some(outer),
            root: outer.root.or(Some(outer)),
            view_depth: outer.view_depth,
            query_depth: outer.query_depth,
            merges_recursion: outer.merges_recursion,
            ..Self::outermost(outer.schema, outer.main_only)
        }
    }

    /// Creates the scope for the query of a view that is used in `user`. It contains only the schema.
    pub(crate) fn for_view(user: &'a Self, is_permanent: bool) -> Self {
        Self {
            outer: None,
            main_only: is_permanent,
            view_depth: user.view_depth + 1,
            ..Self::within(user)
        }
    }

    /// Returns the number of nested queries that the visitor has entered since it was in `outer`.
    pub fn depth_below(&self, outer: &Scope<'_>) -> usize {
        self.query_depth - outer.query_depth
    }

    /// Records the columns that USING or NATURAL merges. The left side of the join begins with the source at `first`,
    /// and the right side with the one at `right`.
    pub fn merge(&mut self, first: usize, right: usize, join: &JoinedSelectTable) {
        let sources = self.sources.get_mut(first..).unwrap_or_default();
        let Some((left, right)) = sources.split_at_mut_checked(right - first) else {
            return;
        };
        for source in right {
            let merged: Vec<String> = match &join.constraint {
                Some(JoinConstraint::Using(columns)) => columns
                    .iter()
                    .map(|name| name.as_str().to_owned())
                    .collect(),
                _ if properties::is_natural(join.operator) => {
                    let shown = source.outputs(false).into_iter().map(|output| output.name);
                    shown
                        .filter(|name| left.iter().any(|left| left.position(name).is_some()))
                        .collect()
                }
                _ => return,
            };
            self.has_right_merge |= properties::is_right(join.operator);
            self.prefers_right |=
                properties::is_right(join.operator) && !properties::is_left(join.operator);
            source.merged.extend(merged);
        }
    }
}

impl<'a> Scope<'a> {
    /// Creates a scope that contains only the schema.
    pub fn of(schema: &'a Schema) -> Self {
        Self::outermost(schema, false)
    }

    /// Adds the common table expressions of a WITH, with unknown columns.
    pub fn declare(&mut self, with: &With) {
        self.bind_ctes(with, false);
    }

    /// Like [`declare`](Self::declare), and keeps a copy of each definition.
    pub fn declare_copies(&mut self, with: &With) {
        self.bind_ctes(with, true);
    }

    fn bind_ctes(&mut self, with: &With, copies: bool) {
        let unknown = Output::unknown();
        for table in &with.ctes {
            let cte = Cte {
                columns: Rc::clone(&unknown),
                definition: copies.then(|| Box::new(table.clone())),
                is_recursive: with.recursive,
            };
            self.ctes.bind(table.tbl_name.as_str().to_owned(), cte);
        }
    }

    /// Adds the common table expressions of a WITH. Each can refer to itself and to later ones, whose columns are then
    /// unknown.
    pub fn define(&mut self, with: &With) {
        let first = self.ctes.len();
        self.declare(with);
        for (at, table) in (first..).zip(&with.ctes) {
            let outputs = match initial_arms(table) {
                Some(_) => self.recursive_outputs(&table.select),
                None => self.outputs(&table.select),
            };
            let outputs = renamed(outputs, &table.columns);
            if let Some(cte) = self.ctes.at_mut(at) {
                cte.columns = outputs;
            }
            if self.merges_recursion && initial_arms(table).is_some() {
                let merged = renamed(self.outputs(&table.select), &table.columns);
                if let Some(cte) = self.ctes.at_mut(at) {
                    cte.columns = merged;
                }
            }
        }
    }

    /// Adds the tables of a FROM clause.
    pub fn add_from(&mut self, from: &FromClause) {
        let first = self.sources.len();
        self.add_table(&from.select);
        for join in &from.joins {
            let right = self.sources.len();
            self.add_table(&join.table);
            self.merge(first, right, join);
        }
    }

    /// Adds a table of the schema under a name.
    pub fn add(&mut self, name: &str, table: Arc<Table>) {
        self.sources.push(Source::of_table(name, table));
    }

    /// Adds a row of a table, such as NEW, whose columns must be qualified with `name`.
    pub fn add_row(&mut self, name: &str, table: Arc<Table>) {
        self.sources.push(Source {
            is_row: true,
            ..Source::of_table(name, table)
        });
    }

    /// Adds a table that is not in the schema, or not yet.
    pub fn add_derived(&mut self, name: &str, columns: impl Iterator<Item = String>) {
        self.sources.push(Source::derived(name, columns));
    }

    /// Adds the table that a statement changes.
    pub fn add_target(&mut self, name: &QualifiedName) {
        match self.table(name) {
            Some(table) => self.add(&name.identifier(), table),
            None => self.add_unknown(&name.identifier()),
        }
    }

    /// Adds a table that may have any columns.
    pub(crate) fn add_unknown(&mut self, name: &str) {
        self.sources
            .push(Source::new(name, Columns::Made(Output::unknown())));
    }

    /// Adds the aliases of result columns.
    pub fn add_aliases(&mut self, columns: &'a [ResultColumn]) {
        for (alias, expr) in columns.iter().filter_map(explicit_alias) {
            self.aliases.bind(alias, expr);
        }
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
        let mut joined = Vec::new();
        let columns = match table {
            SelectTable::Table(name, ..) | SelectTable::TableCall(name, ..) => {
                self.columns_of(name).numbered()
            }
            SelectTable::Select { select, .. } => Columns::Made(self.outputs(select)).numbered(),
            SelectTable::Sub(from, _) => {
                let mut inner = Scope::for_from(Some(from), self);
                let columns = inner.nested_star().into();
                joined = std::mem::take(&mut inner.sources);
                Columns::Made(columns)
            }
        };
        let name = alias.map_or(name, |alias| alias.name().as_str());
        self.sources.push(Source {
            joined,
            ..Source::new(name, columns)
        });
    }

    fn columns_of(&self, name: &QualifiedName) -> Columns {
        match self.relation(name) {
            Relation::Cte(cte, _) => Columns::Made(Rc::clone(&cte.columns)),
            Relation::Table(table) => Columns::Of(table),
            Relation::View(view, is_permanent) => {
                Columns::Made(self.view_outputs(view, is_permanent))
            }
            Relation::Unknown => Columns::Made(Output::unknown()),
        }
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

    /// Returns the result columns of a query that appears in this scope.
    pub fn outputs(&self, select: &Select) -> Rc<[Output]> {
        let arms = self.arms(select);
        match arms.as_slice() {
            [] => Output::unknown(),
            [only] => Rc::clone(only),
            [first, ..] => {
                let typed = first.iter().enumerate().map(|(at, output)| Output {
                    value: compound_type(&arms, at),
                    subtype: (arms.iter().filter_map(|arm| arm.get(at)))
                        .fold(Subtype::Never, |all, one| all.max(one.subtype)),
                    ..output.clone()
                });
                typed.collect()
            }
        }
    }

    /// Returns the result columns of each arm of a query that appears in this scope.
    pub fn arms(&self, select: &Select) -> Vec<Rc<[Output]>> {
        let inner = Scope::for_query(select, self);
        let arms = super::clauses::arms(select);
        arms.map(|arm| inner.arm(arm)).collect()
    }

    fn arm(&self, arm: &OneSelect) -> Rc<[Output]> {
        match arm {
            OneSelect::Values(rows) => {
                let column = |at: usize| {
                    let values = rows.iter().map(|row| self.value_type(row.get(at)?));
                    Output {
                        value: ValueType::of_compound(values),
                        collation: rows.first().and_then(|row| self.collation(row.get(at)?)),
                        ..Output::named(format!("column{}", at + 1))
                    }
                };
                (0..rows.first().map_or(0, Vec::len)).map(column).collect()
            }
            OneSelect::Select { columns, from, .. } => {
                let inner = Scope::for_from(from.as_ref(), self);
                let checked = |mut output: Output| {
                    output.value = output.value.filter(|_| !inner.merges_types(&output.name));
                    output
                };
                let outputs = columns.iter().flat_map(|column| match column {
                    ResultColumn::Star => inner.star().map(checked).collect(),
                    ResultColumn::TableStar(table) => {
                        inner.star_of(table).into_iter().map(checked).collect()
                    }
                    ResultColumn::Expr(expr, alias) => vec![inner.output(expr, alias.as_ref())],
                });
                let outputs: Rc<[Output]> = outputs.take(MAX_COLUMNS + 1).collect();
                if outputs.len() > MAX_COLUMNS {
                    return Output::unknown();
                }
                // An unknown column stands for any number of columns, so no type can be found by its position.
                if outputs.iter().any(|output| output.is_unknown) {
                    let untyped = outputs.iter().map(|output| Output {
                        value: None,
                        ..output.clone()
                    });
                    return untyped.collect();
                }
                outputs
            }
        }
    }

    fn output(&self, expr: &Expr, alias: Option<&As>) -> Output {
        let beside = patterns::beside(expr);
        let column = self.column_through_joins(beside.unwrap_or(expr));
        let name = match (alias, &column) {
            (Some(alias), _) if alias.is_explicit() => alias.name().as_str().to_owned(),
            (_, Some(found)) => found.name().to_owned(),
            // A column of an enclosing query that this scope does not include.
            _ if patterns::is_column(expr)
                && naming::quoted_word(expr).is_none()
                && let Some(name) = naming::written(expr) =>
            {
                name.as_str().to_owned()
            }
            // The text of the expression, as it was written.
            (Some(alias), None) => alias.name().as_str().to_owned(),
            (None, _) => expr.to_string(),
        };
        let subtype = match &column {
            Some(found) => found.subtype(),
            None => Subtype::of_expression(expr, self),
        };
        let (origin, value) = match expr {
            Expr::Subquery(select) => {
                let arms = self.arms(select);
                let first = arms.first().and_then(|arm| arm.first());
                let value = arms.last().and_then(|arm| affinity::of_subquery(arm));
                (first.and_then(|one| one.origin.clone()), value)
            }
            _ => (
                column.and_then(|found| found.origin()),
                self.value_type(expr),
            ),
        };
        Output {
            name,
            origin,
            value,
            collation: self.collation(expr),
            subtype,
            is_unknown: false,
        }
    }

    fn star(&self) -> impl Iterator<Item = Output> {
        self.sources.iter().flat_map(|source| source.outputs(true))
    }

    /// Like [`star`](Self::star), for the tables of a parenthesized join. There a merged column comes before its tables.
    fn nested_star(&self) -> Vec<Output> {
        let mut outputs = Vec::new();
        let mut merged: Vec<&str> = Vec::new();
        for (position, source) in self.sources.iter().enumerate() {
            let next = self.sources.get(position + 1);
            for name in next.into_iter().flat_map(|next| &next.merged) {
                if !is_one_of(name, &merged) {
                    outputs.extend(self.star().find(|it| it.name.eq_ignore_ascii_case(name)));
                    merged.push(name);
                }
            }
            let own = source.outputs(true).into_iter();
            outputs.extend(own.filter(|it| !is_one_of(&it.name, &merged)));
        }
        outputs
    }

    fn star_of(&self, table: &Name) -> Vec<Output> {
        let source = self.candidates(Some(table.as_str())).next();
        source.map_or_else(
            || Output::unknown().to_vec(),
            |source| source.outputs(false),
        )
    }

    /// Resolves an expression that is a plain column reference.
    pub fn column(&self, expr: &Expr) -> Option<ResolvedColumn<'_>> {
        let (table, column) = equivalence::column(super::row_values::unwrapped(expr))?;
        self.find(table.map(Name::as_str), column.as_str())
    }

    /// Like [`column`](Self::column), but also finds a table inside a parenthesized join that has an alias. Such a table
    /// is not among the [`sources`](Self::sources) of any scope.
    pub fn column_through_joins(&self, expr: &Expr) -> Option<ResolvedColumn<'_>> {
        let (Expr::Qualified(table, column) | Expr::DoublyQualified(_, table, column)) =
            super::row_values::unwrapped(expr)
        else {
            return self.column(expr);
        };
        let (table, column) = (table.as_str(), column.as_str());
        for (depth, scope) in self.levels().enumerate() {
            if scope.candidates(Some(table)).any(|it| it.may_have(column)) {
                break;
            }
            let found = scope
                .sources
                .iter()
                .find_map(|it| it.qualified(table, column, depth));
            if found.is_some() {
                return found;
            }
        }
        self.column(expr)
    }

    /// Whether it is certain that no table in scope has a column of this name.
    pub fn lacks(&self, column: &str) -> bool {
        let mut sources = self.levels().flat_map(|scope| &scope.sources);
        self.find(None, column).is_none()
            && !sources.any(|source| !source.is_row && source.may_have(column))
    }

    /// Whether no table in scope has this name.
    pub fn lacks_table(&self, name: &str) -> bool {
        let mut levels = self.levels();
        levels.all(|scope| scope.candidates(Some(name)).next().is_none())
    }

    /// Whether an unqualified name could refer to a column of some table.
    pub fn has_tables(&self) -> bool {
        self.sources.iter().any(|source| !source.is_row)
            || self.outer.is_some_and(Scope::has_tables)
    }

    /// Whether each column of the query's tables can be written as `table.column`.
    pub fn has_distinct_names(&self) -> bool {
        let mut seen = HashSet::new();
        self.sources.iter().all(|source| {
            let table = source.name.to_ascii_lowercase();
            let mut names = source.names().map(str::to_ascii_lowercase);
            !table.is_empty() && names.all(|name| seen.insert((table.clone(), name)))
        })
    }

    /// Whether `source` belongs to this scope or an enclosing one.
    pub fn has(&self, source: &Source) -> bool {
        self.sources.iter().any(|its| its.contains(source))
            || self.outer.is_some_and(|outer| outer.has(source))
    }

    /// Returns the schema tables that are in scope, optionally only those with the given name.
    pub fn tables<'s>(&'s self, name: Option<&'s str>) -> impl Iterator<Item = &'s Table> {
        let sources = self.levels().flat_map(|scope| &scope.sources);
        let sources = sources
            .filter(move |source| name.is_none_or(|name| source.name.eq_ignore_ascii_case(name)));
        sources.filter_map(|source| source.table().map(|table| &**table))
    }

    /// Whether a result alias of this name is in scope.
    pub fn is_alias(&self, name: &str) -> bool {
        self.aliased(name).is_some()
    }

    /// Returns the expression that a result alias refers to, and the scope of the query that defines it.
    pub fn aliased(&self, name: &str) -> Option<(&Scope<'a>, &Expr)> {
        self.alias(name).map(|(expr, scope)| (scope, *expr))
    }

    /// Returns the tables whose columns of this name are merged into one, if a RIGHT or FULL JOIN may take the value
    /// from another table than the first.
    pub fn coalesced(&self, column: &str) -> Option<Vec<&Source>> {
        if !self.has_right_merge || self.is_ambiguous(column) {
            return None;
        }
        let sources = self
            .candidates(None)
            .filter(|it| it.position(column).is_some());
        Some(sources.collect::<Vec<_>>()).filter(|sources| sources.len() > 1)
    }

    /// Expands `*` or `table.*` into columns.
    pub fn starred(&self, table: Option<&Name>) -> Vec<ResultColumn> {
        let is_whole = table.is_none();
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
                let is_coalesced = is_whole && self.coalesced(column.as_str()).is_some();
                let column = if table.as_str().is_empty() || is_coalesced {
                    Expr::Id(column)
                } else {
                    Expr::Qualified(table, column)
                };
                ResultColumn::Expr(Box::new(column), None)
            })
            .collect()
    }
}

/// Returns the type of a column of a compound query in FROM, given the result columns of its [arms](Scope::arms).
pub fn compound_type(arms: &[Rc<[Output]>], at: usize) -> Option<ValueType> {
    ValueType::of_compound(arms.iter().map(|arm| arm.get(at)?.value))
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
