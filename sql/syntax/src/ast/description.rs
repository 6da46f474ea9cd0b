//! The description of a result: the name and declared type of each column, as SQLite reports them.
//!
//! Applications read rows by column name, and drivers convert values by declared type. Both are derived here from the
//! statement as it was written, before any rule runs, so no rewrite and no plan can change them.
//!
//! Names follow [`naming`]. A column keeps its declared type through parentheses, views, subqueries and common table
//! expressions; any other expression has none. A compound query has the types of its first arm if it is the outermost
//! query, and otherwise those of its last arm.

mod sources;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use ferrolite_sql_runtime::context::temporary;
use limbo_core::schema::{Schema, Table, View};
use turso_parser::ast::{
    CommonTableExpr, CreateTableBody, Expr, Name, OneSelect, QualifiedName, ResultColumn, Select,
    Stmt, Update, With,
};

use super::naming::{self, Naming};
use super::row_values::unwrapped;
use super::scope::{MAX_COLUMNS, Origin};
use super::work_limit;
use sources::{Columns, Source};

/// Queries that are nested deeper than this through views and common table expressions are not described.
const MAX_DEPTH: usize = 400;

/// The number of columns, in all of its queries, after which a statement is not described.
const MAX_STEPS: u64 = 1_000_000;

/// A column of a statement's result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Described {
    pub name: String,
    pub declared: Option<String>,
    /// The table that its values come from unchanged.
    pub table: Option<String>,
}

/// A column of a query or of a table in FROM.
#[derive(Clone)]
struct Column {
    name: String,
    origin: Option<Origin>,
}

/// Describes the result of a query or of RETURNING, or the table of CREATE TABLE AS. Returns `None` for any other
/// statement, and if a table is missing.
pub fn of_statement(stmt: &Stmt, schema: &Schema) -> Option<Vec<Described>> {
    let columns = match stmt {
        Stmt::Select(query) if is_read_as_subquery(query) => {
            describe(schema, |level| level.table(query, Naming::Subquery))
        }
        Stmt::Select(query) => describe(schema, |level| {
            let level = level.inner(query.with.as_ref());
            level.arm(&query.body.select, Naming::Result)
        }),
        Stmt::Insert {
            with,
            tbl_name,
            returning,
            ..
        }
        | Stmt::Update(Update {
            with,
            tbl_name,
            returning,
            ..
        })
        | Stmt::Delete {
            with,
            tbl_name,
            returning,
            ..
        } if !returning.is_empty() => describe(schema, |level| {
            let with = level.inner(with.as_ref());
            let mut target = with.inner(None);
            let columns = level.stored(tbl_name)?;
            target.sources.push(Source::target(tbl_name, columns));
            target.results(returning, Naming::Result)
        }),
        Stmt::CreateTable {
            body: CreateTableBody::AsSelect(query),
            ..
        } => describe(schema, |level| level.table(query, Naming::Definition)),
        _ => None,
    };
    Some(columns?.into_iter().map(Described::from).collect())
}

/// SQLite moves a compound that compares rows into a subquery if its ORDER BY has a COLLATE.
fn is_read_as_subquery(query: &Select) -> bool {
    let (mut arms, mut terms) = (query.body.compounds.iter(), query.order_by.iter());
    arms.any(|arm| arm.operator != turso_parser::ast::CompoundOperator::UnionAll)
        && terms.any(|term| super::scope::collation::explicit(&term.expr).is_some())
}

/// Returns the names of a view's columns.
pub fn names_of_view(name: &QualifiedName, schema: &Schema) -> Option<Vec<String>> {
    let columns = describe(schema, |level| match level.stored(name)? {
        Columns::Query(columns) => Some(columns.to_vec()),
        _ => None,
    });
    Some(columns?.into_iter().map(|column| column.name).collect())
}

/// Returns the name that each entry in the result of a view's query gives to its column; `None` for a `*`.
pub fn names_in_view(query: &Select, schema: &Schema) -> Option<Vec<Option<String>>> {
    let OneSelect::Select { columns, from, .. } = &query.body.select else {
        return None;
    };
    describe(schema, |level| {
        let with = level.inner(query.with.as_ref());
        let level = with.reading(from.as_ref())?;
        let names = columns.iter().map(|column| match column {
            ResultColumn::Expr(expr, alias) => {
                let resolve = |expr: &Expr| Some(level.resolve(expr)?.name);
                Some(naming::name(
                    expr,
                    alias.as_ref(),
                    Naming::Definition,
                    resolve,
                ))
            }
            ResultColumn::Star | ResultColumn::TableStar(_) => None,
        });
        Some(names.collect())
    })
}

fn describe<T>(schema: &Schema, act: impl FnOnce(&Level<'_>) -> Option<T>) -> Option<T> {
    let statement = Statement {
        schema,
        views: RefCell::default(),
        depth: Cell::new(0),
    };
    work_limit::limited(MAX_STEPS, || act(&Level::outermost(&statement, false)))
}

impl From<Column> for Described {
    fn from(Column { name, origin }: Column) -> Self {
        // The engine gives types to the columns of table-valued functions. SQLite does not.
        let is_typed = |it: &&Origin| {
            !matches!(*it.table, Table::Virtual(_))
                || it.column.is_none()
                || ferrolite_sql_runtime::virtual_tables::of(&it.table).is_some()
        };
        let declared = origin.as_ref().filter(is_typed).and_then(Origin::declared);
        Self {
            name,
            declared: declared.map(str::to_owned),
            table: origin.as_ref().map(|it| it.table.get_name().to_owned()),
        }
    }
}

/// The state that all queries of a statement share.
struct Statement<'a> {
    schema: &'a Schema,
    views: RefCell<Vec<(Arc<View>, Progress)>>,
    depth: Cell<usize>,
}

/// How much is known about the columns of a view or a common table expression.
#[derive(Clone, Default)]
enum Progress {
    #[default]
    Unvisited,
    /// They are being derived, or cannot be.
    Unknown,
    Known(Rc<[Column]>),
}

/// The common table expressions of one WITH, or the tables of one FROM.
struct Level<'a> {
    statement: &'a Statement<'a>,
    outer: Option<&'a Level<'a>>,
    /// Around the query of a common table expression: the level that reads it, where its outer columns resolve.
    reader: Option<&'a Level<'a>>,
    /// A column has resolved through `reader`, so another reader may get other types.
    is_correlated: Cell<bool>,
    /// Unqualified table names resolve in the main schema only, as in a permanent view.
    main_only: bool,
    ctes: Vec<(&'a CommonTableExpr, RefCell<Progress>)>,
    sources: Vec<Source<'a>>,
}

impl<'a> Level<'a> {
    fn outermost(statement: &'a Statement<'a>, main_only: bool) -> Self {
        Self {
            statement,
            outer: None,
            reader: None,
            is_correlated: Cell::new(false),
            main_only,
            ctes: Vec::new(),
            sources: Vec::new(),
        }
    }

    fn inner(&'a self, with: Option<&'a With>) -> Self {
        let ctes = with.into_iter().flat_map(|with| &with.ctes);
        Self {
            outer: Some(self),
            ctes: ctes.map(|cte| (cte, RefCell::default())).collect(),
            ..Self::outermost(self.statement, self.main_only)
        }
    }

    fn levels(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |level| level.outer)
    }

    /// Returns the columns of a query that is read as a table.
    fn table(&self, query: &Select, naming: Naming) -> Option<Vec<Column>> {
        self.listed_table(query, naming, &[], |_| {})
    }

    /// Like [`table`](Self::table), with the names of a column list. `anchor` receives the columns of the first arm of
    /// a compound query, which its other arms may read.
    fn listed_table(
        &self,
        query: &Select,
        naming: Naming,
        listed: &[&str],
        anchor: impl FnOnce(&[Column]),
    ) -> Option<Vec<Column>> {
        let level = self.inner(query.with.as_ref());
        let mut columns = level.arm(&query.body.select, naming)?;
        for (column, name) in columns.iter_mut().zip(listed) {
            (*name).clone_into(&mut column.name);
        }
        naming::as_table(columns.iter_mut().map(|column| &mut column.name));
        if let Some(last) = query.body.compounds.last() {
            anchor(&columns);
            for (column, last) in columns.iter_mut().zip(level.arm(&last.select, naming)?) {
                column.origin = last.origin;
            }
        }
        Some(columns)
    }

    fn arm(&self, arm: &OneSelect, naming: Naming) -> Option<Vec<Column>> {
        let depth = self.statement.depth.get();
        if depth >= MAX_DEPTH {
            return None;
        }
        self.statement.depth.set(depth + 1);
        let columns = match arm {
            OneSelect::Select { columns, from, .. } => self
                .reading(from.as_ref())
                .and_then(|level| level.results(columns, naming)),
            OneSelect::Values(rows) => {
                let row = match naming {
                    Naming::Result => rows.first(),
                    Naming::Subquery | Naming::Definition => rows.last(),
                };
                let values = row.into_iter().flatten().zip(1_usize..);
                let columns = values.map(|(value, position)| Column {
                    name: match rows.first().and_then(|row| row.get(position - 1)) {
                        Some(first) if naming == Naming::Subquery => {
                            naming::of_value(first, position)
                        }
                        _ => format!("column{position}"),
                    },
                    origin: self.origin(value),
                });
                Some(columns.collect())
            }
        };
        self.statement.depth.set(depth);
        columns
    }

    fn results(&self, results: &[ResultColumn], naming: Naming) -> Option<Vec<Column>> {
        let mut columns = Vec::with_capacity(results.len());
        for result in results {
            match result {
                ResultColumn::Star => self.expand(None, &mut columns),
                ResultColumn::TableStar(table) => self.expand(Some(table.as_str()), &mut columns),
                ResultColumn::Expr(expr, alias) => {
                    let resolve = |expr: &Expr| Some(self.resolve(expr)?.name);
                    columns.push(Column {
                        name: naming::name(expr, alias.as_ref(), naming, resolve),
                        origin: self.origin(expr),
                    });
                }
            }
            if columns.len() > MAX_COLUMNS {
                return None;
            }
        }
        let counted = columns.iter().try_for_each(|_| work_limit::step());
        counted.ok().map(|()| columns)
    }

    /// Returns the table column whose values an expression returns unchanged.
    fn origin(&self, expr: &Expr) -> Option<Origin> {
        let Expr::Subquery(query) = unwrapped(expr) else {
            return self.resolve(unwrapped(expr))?.origin;
        };
        let last = query.body.compounds.last();
        let last = last.map_or(&query.body.select, |arm| &arm.select);
        let columns = self.inner(query.with.as_ref()).arm(last, Naming::Subquery);
        columns?.into_iter().next()?.origin
    }

    /// Returns the columns of a common table expression, table or view.
    fn relation(&self, name: &QualifiedName) -> Option<Columns> {
        let is_it = |cte: &Name| cte.as_str().eq_ignore_ascii_case(name.name.as_str());
        let mut levels = self.levels().filter(|_| name.namespace.is_none());
        let found = levels.find_map(|level| {
            let cte = level.ctes.iter().find(|(cte, _)| is_it(&cte.tbl_name));
            Some((level, cte?))
        });
        let Some((level, (cte, progress))) = found else {
            return self.stored(name);
        };
        match progress.replace(Progress::Unknown) {
            Progress::Unvisited => {}
            Progress::Unknown => return None,
            Progress::Known(columns) => {
                progress.replace(Progress::Known(Rc::clone(&columns)));
                return Some(Columns::Query(columns));
            }
        }
        let listed: Vec<_> = cte.columns.iter().map(|it| it.col_name.as_str()).collect();
        let record = |columns: &[Column]| drop(progress.replace(Progress::Known(columns.into())));
        let mut around = level.inner(None);
        around.reader = Some(self);
        let columns = around.listed_table(&cte.select, Naming::Subquery, &listed, record)?;
        if around.is_correlated.get() {
            progress.replace(Progress::Unvisited);
        } else {
            record(&columns);
        }
        Some(Columns::Query(columns.into()))
    }

    /// Returns the columns of a table or view.
    fn stored(&self, name: &QualifiedName) -> Option<Columns> {
        let Statement { schema, views, .. } = self.statement;
        if let Some(table) = temporary::table(schema, name, self.main_only) {
            return Some(Columns::Table(table));
        }
        let (view, is_permanent) = temporary::view(schema, name, self.main_only)?;
        if let Some((_, known)) = views.borrow().iter().find(|(it, _)| Arc::ptr_eq(it, &view)) {
            return match known {
                Progress::Known(columns) => Some(Columns::Query(Rc::clone(columns))),
                Progress::Unvisited | Progress::Unknown => None,
            };
        }
        let position = views.borrow().len();
        views
            .borrow_mut()
            .push((Arc::clone(&view), Progress::Unknown));
        let listed: Vec<_> = view.explicit_columns.iter().map(String::as_str).collect();
        let level = Level::outermost(self.statement, is_permanent);
        let columns = level.listed_table(&view.select_stmt, Naming::Definition, &listed, |_| {});
        let columns: Rc<[Column]> = columns?.into();
        views.borrow_mut().get_mut(position)?.1 = Progress::Known(Rc::clone(&columns));
        Some(Columns::Query(columns))
    }
}
