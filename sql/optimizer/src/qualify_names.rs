//! Name qualification: every table of a statement gets a unique name, and every column is qualified with its table.
//!
//! ```sql
//! SELECT a, (SELECT max(b) FROM u) FROM t AS x JOIN u USING (k)
//! SELECT x.a, (SELECT max("u:2".b) FROM u AS "u:2") FROM t AS x JOIN u ON x.k = u.k
//! ```
//!
//! Expressions can then move between queries without changing meaning. For the same reason `*` is expanded, a result
//! alias is replaced by its expression, and a common table expression is inlined as a subquery, unless it is recursive,
//! MATERIALIZED, or both expensive and used more than once.
//!
//! SQLite looks up a column in the tables of the query, then among its result aliases, then in the enclosing query;
//! only a whole term of ORDER BY is looked up among the aliases first. If a name has several meanings or none, the
//! statement is [ambiguous]. It then remains unchanged, and the engine reports the error.

mod expand_using;
mod inline_ctes;

use std::collections::HashSet;

use ferrolite_sql_syntax::ast::clauses::column;
use ferrolite_sql_syntax::ast::naming::{number_duplicates, written};
use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::{Bindings, Reference, Scope, Source};
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Result, Visitor};
use limbo_core::LimboError;
use limbo_core::schema::Schema;
use turso_parser::ast::{
    As, CreateTableBody, Expr, GroupBy, IndexedColumn, InsertBody, Limit, Literal, Name, OneSelect,
    ResultColumn, Select, SortedColumn, Stmt,
};

use super::flatten_subqueries::is_position;
use inline_ctes::Definition;

/// A scope of the names as they were written. Each of its tables has a [new name](Source::new_name).
type RenamingScope<'a> = Scope<'a, Definition, Alias>;

/// A result alias.
struct Alias {
    /// The position of the column, starting at 1.
    position: usize,
    /// The qualified expression.
    meaning: Expr,
}

/// Returns the error that abandons the optimization of an ambiguous statement.
pub(crate) fn ambiguous<T>() -> Result<T> {
    Err(LimboError::InternalError(String::new()))
}

/// Gives the tables of a statement unique names, and qualifies its columns. In a trigger, `scope` has NEW and OLD.
pub(crate) fn name(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let schema = scope.schema;
    let mut names = Names {
        schema,
        rows: scope,
        taken: HashSet::new(),
        copies: 0,
    };
    let mut outside = RenamingScope::outermost(schema, false);
    match stmt {
        Stmt::Select(query) => names.select(query, &outside, ColumnNaming::AsWritten)?,
        Stmt::Insert {
            with,
            body: InsertBody::Select(query, _),
            returning,
            ..
        } => {
            // The rules would also change the subqueries of RETURNING, whose names are not qualified.
            if properties::ExprProperties::at(properties::shown(returning), schema)?.queries {
                return ambiguous();
            }
            let around = TableReferences::within(query, schema)?;
            names.define(with, &around, &mut outside)?;
            names.select(query, &outside, ColumnNaming::AsWritten)?
        }
        Stmt::CreateTable {
            body: CreateTableBody::AsSelect(query),
            ..
        } => names.select(query, &outside, ColumnNaming::AsWritten)?,
        _ => return ambiguous(),
    };
    Ok(())
}

struct Names<'s> {
    schema: &'s Schema,
    /// NEW and OLD, in a trigger.
    rows: &'s Scope<'s>,
    /// The table names that the statement already uses, in lower case.
    taken: HashSet<String>,
    copies: usize,
}

/// How the result columns of a query are named.
#[derive(Clone, Copy)]
enum ColumnNaming<'a> {
    AsWritten,
    /// With unique names; these, if the list is not empty.
    Unique(&'a [IndexedColumn]),
}

impl Names<'_> {
    /// Whether an expression is a column of NEW or OLD, which the rules treat like one of an enclosing query. They look
    /// for collations only in the statement's own tables, so the column must have none.
    fn is_trigger_column(&self, expr: &Expr) -> bool {
        self.rows.column(expr).is_some_and(|found| {
            let table = found.source.table();
            let column = table.and_then(|table| table.get_column_by_name(found.name()));
            column.is_some_and(|(_, column)| !column.has_explicit_collation())
        })
    }

    /// Returns a name that no other table has.
    fn unique(&mut self, wanted: &Name) -> Name {
        let small = wanted.as_str().to_ascii_lowercase();
        if !small.is_empty() && self.taken.insert(small.clone()) {
            return wanted.clone();
        }
        let wanted = if small.is_empty() {
            "subquery"
        } else {
            wanted.as_str()
        };
        let mut nth = self.taken.len();
        loop {
            nth += 1;
            let name = format!("{wanted}:{nth}");
            if self.taken.insert(name.to_ascii_lowercase()) {
                return Name::exact(name);
            }
        }
    }

    /// Qualifies the names in a query. Returns the names of its result columns.
    fn select(
        &mut self,
        query: &mut Select,
        outer: &RenamingScope<'_>,
        shown: ColumnNaming<'_>,
    ) -> Result<Vec<String>> {
        let mut frame = RenamingScope::within(outer);
        if query.with.is_some() {
            let mut with = query.with.take();
            let around = TableReferences::within(query, self.schema)?;
            self.define(&mut with, &around, &mut frame)?;
            query.with = with;
        }
        let Select {
            body,
            order_by,
            limit,
            ..
        } = query;
        let is_single = body.compounds.is_empty();
        for term in order_by.iter_mut().filter(|_| !is_single) {
            expression_to_position(&mut term.expr, &body.select);
            if matches!(shown, ColumnNaming::Unique([_, ..])) {
                name_to_position(&mut term.expr, &body.select)?;
            }
        }
        let sorted: &mut [_] = if is_single { order_by } else { &mut [] };
        let columns = self.one(&mut body.select, sorted, &frame, shown)?;
        for part in &mut body.compounds {
            self.one(&mut part.select, &mut [], &frame, ColumnNaming::AsWritten)?;
        }
        if !is_single {
            // ORDER BY refers to result columns, which keep their names.
            let is_column = |name: &Name| {
                let mut columns = columns.iter();
                columns.any(|column| column.eq_ignore_ascii_case(name.as_str()))
            };
            for term in order_by {
                match properties::without_collation(&term.expr) {
                    Expr::Id(name) if is_column(name) => {}
                    Expr::Literal(Literal::Numeric(_)) => {}
                    _ => return ambiguous(),
                }
            }
        }
        if let Some(Limit { expr, offset }) = limit {
            self.expr(expr, &frame)?;
            self.each(offset.as_deref_mut(), &frame)?;
        }
        Ok(columns)
    }

    fn one(
        &mut self,
        one: &mut OneSelect,
        order_by: &mut [SortedColumn],
        outer: &RenamingScope<'_>,
        shown: ColumnNaming<'_>,
    ) -> Result<Vec<String>> {
        let OneSelect::Select {
            columns,
            from,
            where_clause,
            group_by,
            window_clause,
            ..
        } = one
        else {
            let OneSelect::Values(rows) = one else {
                return ambiguous();
            };
            if !order_by.is_empty()
                || !matches!(shown, ColumnNaming::AsWritten | ColumnNaming::Unique([]))
            {
                return ambiguous();
            }
            for value in rows.iter_mut().flatten() {
                self.expr(value, outer)?;
            }
            let count = rows.first().map_or(0, Vec::len);
            return Ok((1..=count).map(|nth| format!("column{nth}")).collect());
        };
        let mut frame = RenamingScope::within(outer);
        if let Some(from) = from {
            self.from(from, outer, &mut frame)?;
        }
        let (names, aliases) = self.columns(columns, &frame, shown)?;
        frame.aliases = aliases;
        self.each(where_clause.as_deref_mut(), &frame)?;
        if let Some(GroupBy { exprs, having }) = group_by {
            for term in exprs {
                self.term(term, &frame)?;
            }
            self.each(having.as_deref_mut(), &frame)?;
        }
        for definition in window_clause {
            let scope = Scope::of(self.schema);
            let mut meaning = Resolve {
                names: self,
                frame: &frame,
            };
            visit::window(&mut definition.window, &scope, &mut meaning)?;
        }
        for term in order_by {
            self.sorted(term, &frame)?;
        }
        Ok(names)
    }

    /// Qualifies a term of ORDER BY. A result alias refers to its column.
    fn sorted(&mut self, term: &mut SortedColumn, frame: &RenamingScope<'_>) -> Result {
        let mut expr = &mut *term.expr;
        let mut is_whole = true;
        while let Expr::Collate(inner, _) = expr {
            is_whole = false;
            expr = inner;
        }
        if let Expr::Id(name) = expr
            && let Some(alias) = frame.aliases.get(name.as_str())
        {
            *expr = if is_whole || is_position(&alias.meaning) {
                Expr::Literal(Literal::Numeric(alias.position.to_string()))
            } else {
                alias.meaning.clone()
            };
            return Ok(());
        }
        self.term(&mut term.expr, frame)
    }

    /// Qualifies a term of ORDER BY or GROUP BY. An alias of a number must not turn it into a position.
    fn term(&mut self, term: &mut Expr, frame: &RenamingScope<'_>) -> Result {
        let was_position = is_position(term);
        self.expr(term, frame)?;
        if is_position(term) && !was_position {
            return ambiguous();
        }
        Ok(())
    }

    /// Names the result columns, and expands `*`.
    fn columns(
        &mut self,
        columns: &mut Vec<ResultColumn>,
        frame: &RenamingScope<'_>,
        shown: ColumnNaming<'_>,
    ) -> Result<(Vec<String>, Bindings<'static, Alias>)> {
        let mut aliases = Bindings::default();
        let mut names = Vec::with_capacity(columns.len());
        let mut named = Vec::with_capacity(columns.len());
        for column in std::mem::take(columns) {
            let table = match column {
                ResultColumn::Expr(mut expr, alias) => {
                    self.expr(&mut expr, frame)?;
                    if let Some(alias) = &alias
                        && alias.is_explicit()
                    {
                        aliases.bind(
                            alias.name().as_str().to_owned(),
                            Alias {
                                position: named.len() + 1,
                                meaning: (*expr).clone(),
                            },
                        );
                    }
                    names.push(match (&*expr, &alias) {
                        (_, Some(alias)) if alias.is_explicit() => alias.name().as_str().to_owned(),
                        (Expr::Qualified(_, column), _) => column.as_str().to_owned(),
                        (_, Some(alias)) => alias.name().as_str().to_owned(),
                        (expr, None) => expr.to_string(),
                    });
                    if alias.is_some() {
                        boolean_to_number(&mut expr);
                    }
                    named.push(ResultColumn::Expr(expr, alias));
                    continue;
                }
                ResultColumn::Star => None,
                ResultColumn::TableStar(table) => Some(table),
            };
            let before = named.len();
            for source in frame.candidates(table.as_ref().map(Name::as_str)) {
                for output in source.outputs(table.is_none()) {
                    let expr = qualified(source, Name::exact(output.name.clone()))?;
                    names.push(output.name);
                    named.push(ResultColumn::Expr(Box::new(expr), None));
                }
            }
            if named.len() == before {
                return ambiguous();
            }
        }
        *columns = named;
        let ColumnNaming::Unique(given) = shown else {
            return Ok((names, aliases));
        };
        if !given.is_empty() {
            if given.len() != names.len() {
                return ambiguous();
            }
            names = given
                .iter()
                .map(|column| column.col_name.as_str().to_owned())
                .collect();
        }
        number_duplicates(&mut names);
        for (column, name) in columns.iter_mut().zip(&names) {
            if let ResultColumn::Expr(_, alias) = column {
                *alias = Some(As::As(Name::exact(name.clone())));
            }
        }
        Ok((names, aliases))
    }

    fn expr(&mut self, expr: &mut Expr, frame: &RenamingScope<'_>) -> Result {
        let scope = Scope::of(self.schema);
        let mut meaning = Resolve { names: self, frame };
        visit::expr(expr, &scope, &mut meaning)
    }

    fn each<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e mut Expr>,
        frame: &RenamingScope<'_>,
    ) -> Result {
        let mut exprs = exprs.into_iter();
        exprs.try_for_each(|expr| self.expr(expr, frame))
    }
}

/// Replaces a name in the ORDER BY of a compound query with its position, before a column list renames the columns.
fn name_to_position(term: &mut Expr, first_arm: &OneSelect) -> Result {
    let name = match term {
        Expr::Collate(inner, _) => return name_to_position(inner, first_arm),
        Expr::Id(name) => name.as_str(),
        _ => return Ok(()),
    };
    let OneSelect::Select { columns, .. } = first_arm else {
        return ambiguous();
    };
    let mut matching = Vec::new();
    for (column, position) in columns.iter().zip(1_usize..) {
        let ResultColumn::Expr(expr, alias) = column else {
            return ambiguous();
        };
        let alias = alias.as_ref().filter(|it| it.is_explicit()).map(As::name);
        let mut names = alias.into_iter().chain(written(expr));
        if names.any(|it| it.as_str().eq_ignore_ascii_case(name)) {
            matching.push(position);
        }
    }
    let [position] = matching.as_slice() else {
        return ambiguous();
    };
    *term = Expr::Literal(Literal::Numeric(position.to_string()));
    Ok(())
}

/// Replaces a result column TRUE or FALSE with its value. In place of the column, `x IS TRUE` would be another operator.
fn boolean_to_number(expr: &mut Expr) {
    match expr {
        Expr::Literal(it @ Literal::True) => *it = Literal::Numeric("1".to_owned()),
        Expr::Literal(it @ Literal::False) => *it = Literal::Numeric("0".to_owned()),
        Expr::Collate(inner, _) => boolean_to_number(inner),
        Expr::Parenthesized(list) => list.iter_mut().for_each(|it| boolean_to_number(it)),
        _ => {}
    }
}

/// Returns a reference to a column under the new name of its table.
fn qualified(source: &Source, column: Name) -> Result<Expr> {
    match &source.new_name {
        Some(table) => Ok(Expr::Qualified(table.clone(), column)),
        None => ambiguous(),
    }
}

/// Returns the qualified expression that a column name or result alias refers to.
fn meaning(frame: &RenamingScope<'_>, table: Option<&Name>, column: &Name) -> Result<Expr> {
    match frame.resolve(table.map(Name::as_str), column.as_str()) {
        Some(Reference::Column(found)) => match found.column {
            Some(_) => qualified(found.source, Name::exact(found.name().to_owned())),
            None => qualified(found.source, column.clone()),
        },
        Some(Reference::Alias(alias)) => Ok(alias.meaning.clone()),
        None => ambiguous(),
    }
}

/// Qualifies the names in expressions.
struct Resolve<'n, 's, 'f> {
    names: &'n mut Names<'s>,
    frame: &'f RenamingScope<'f>,
}

impl Visitor for Resolve<'_, '_, '_> {
    const NEEDS_NAMES: bool = false;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        let is_main = |schema: &Name| schema.as_str().eq_ignore_ascii_case("main");
        if self.names.is_trigger_column(expr) {
            return Ok(Descend::No);
        }
        *expr = match expr {
            Expr::Id(column) | Expr::Name(column) => meaning(self.frame, None, column)?,
            Expr::Qualified(table, column) => meaning(self.frame, Some(table), column)?,
            Expr::DoublyQualified(schema, table, column) if is_main(schema) => {
                // A subquery belongs to no database.
                let found = self.frame.find(Some(table.as_str()), column.as_str());
                if found.is_some_and(|it| it.source.table().is_none()) {
                    return ambiguous();
                }
                meaning(self.frame, Some(table), column)?
            }
            Expr::DoublyQualified(..) => return ambiguous(),
            Expr::Subquery(query) | Expr::Exists(query) => {
                self.names
                    .select(query, self.frame, ColumnNaming::AsWritten)?;
                return Ok(Descend::No);
            }
            Expr::InSelect { lhs, rhs, .. } => {
                visit::expr(lhs, scope, self)?;
                self.names
                    .select(rhs, self.frame, ColumnNaming::AsWritten)?;
                return Ok(Descend::No);
            }
            Expr::InTable { rhs, .. } => {
                if self.frame.cte(rhs).is_some() {
                    return ambiguous();
                }
                return Ok(Descend::Yes);
            }
            _ => return Ok(Descend::Yes),
        };
        // The replacement is already qualified.
        Ok(Descend::No)
    }
}

/// Replaces a function call in the ORDER BY of a compound query with the position of the column that is written alike.
pub(crate) fn expression_to_position(term: &mut Expr, first_arm: &OneSelect) {
    if let (Expr::FunctionCall { .. }, OneSelect::Select { columns, .. }) = (&*term, first_arm)
        && let Some(at) = columns.iter().map_while(column).position(|it| it == term)
    {
        *term = Expr::Literal(Literal::Numeric((at + 1).to_string()));
    }
}
