//! Queries: common table expressions, views, joins and compounds.

use turso_parser::ast::{
    As, Expr, FromClause, IndexedColumn, JoinConstraint, JoinOperator, JoinType, OneSelect,
    QualifiedName, ResultColumn, Select, SelectTable, Stmt, With,
};

use crate::expression::{Grouping, Scope, Source};
use crate::{Catalog, Column, Inferred, Relation, RelationName, parse};

pub(crate) type Result<T> = std::result::Result<T, RelationName>;

/// The names that a query can use besides those of its own FROM clause.
#[derive(Clone)]
pub(crate) struct Context<'a> {
    catalog: &'a Catalog,
    /// The innermost one is last.
    common_tables: Vec<(String, Vec<Column>)>,
    /// The enclosing query of a subquery.
    pub(crate) outer: Option<&'a Scope<'a>>,
}

impl<'a> Context<'a> {
    pub(crate) fn new(catalog: &'a Catalog) -> Self {
        Self {
            catalog,
            common_tables: Vec::new(),
            outer: None,
        }
    }

    pub(crate) fn select(&self, select: &Select) -> Result<Vec<Column>> {
        let context = self.with(select.with.as_ref())?;
        let (mut columns, _) = context.term(&select.body.select)?;
        for compound in &select.body.compounds {
            merge(&mut columns, context.term(&compound.select)?.0);
        }
        Ok(columns)
    }

    /// A subquery as an expression, which is NULL unless it certainly has a row.
    pub(crate) fn scalar(&self, select: &Select) -> Result<Inferred> {
        let (columns, has_row) = match select.body.compounds.is_empty() {
            true => self.with(select.with.as_ref())?.term(&select.body.select)?,
            false => (self.select(select)?, false),
        };
        let first = columns.into_iter().next();
        let values = first.map_or(Inferred::UNKNOWN, |column| column.values);
        Ok(values.nullable_if(!has_row || select.limit.is_some()))
    }

    pub(crate) fn returning(
        &self,
        with: Option<&With>,
        table: &QualifiedName,
        columns: &[ResultColumn],
    ) -> Result<Vec<Column>> {
        // The target is never a common table expression.
        let source = Source::new(table.name.as_str(), self.relation(table)?);
        let context = self.with(with)?;
        Scope::new(&context, vec![source], Grouping::None).results(columns)
    }

    fn with(&self, with: Option<&With>) -> Result<Self> {
        let mut context = self.clone();
        for table in with.iter().flat_map(|with| &with.ctes) {
            let (name, select) = (table.tbl_name.as_str(), &table.select);
            let initial = context.with(select.with.as_ref())?;
            let mut columns = renamed(initial.term(&select.body.select)?.0, &table.columns);
            // The other terms may be recursive. Each round can only add types and NULLs, so this ends.
            loop {
                (context.common_tables).push((name.to_owned(), columns.clone()));
                if select.body.compounds.is_empty() {
                    break;
                }
                let before = columns.clone();
                merge(&mut columns, context.select(select)?);
                if columns == before {
                    break;
                }
                context.common_tables.pop();
            }
        }
        Ok(context)
    }

    /// One term of a compound. Also returns whether it certainly has a row.
    fn term(&self, term: &OneSelect) -> Result<(Vec<Column>, bool)> {
        let OneSelect::Select {
            columns,
            from,
            where_clause,
            group_by,
            ..
        } = term
        else {
            return Ok((self.values(term)?, true));
        };
        let sources = from.as_ref().map(|from| self.sources(from)).transpose()?;
        let grouping = match group_by.iter().any(|it| !it.exprs.is_empty()) {
            true => Grouping::Groups,
            false => Grouping::None,
        };
        let mut scope = Scope::new(self, sources.unwrap_or_default(), grouping);
        let results = scope.results(columns)?;
        if grouping == Grouping::Groups || !scope.has_aggregate.get() {
            let is_constant = from.is_none() && where_clause.is_none() && group_by.is_none();
            return Ok((results, is_constant));
        }
        scope.grouping = Grouping::Whole;
        Ok((scope.results(columns)?, group_by.is_none()))
    }

    fn values(&self, term: &OneSelect) -> Result<Vec<Column>> {
        let (scope, mut columns) = (Scope::new(self, Vec::new(), Grouping::None), Vec::new());
        let OneSelect::Values(rows) = term else {
            return Ok(columns);
        };
        for row in rows {
            let column = |(number, value): (usize, &Expr)| {
                Ok(visible(&format!("column{number}"), scope.infer(value)?))
            };
            let row = (1..).zip(row.iter().map(AsRef::as_ref)).map(column);
            let row = row.collect::<Result<_>>()?;
            match columns.is_empty() {
                true => columns = row,
                false => merge(&mut columns, row),
            }
        }
        Ok(columns)
    }

    fn sources(&self, from: &FromClause) -> Result<Vec<Source>> {
        let mut left = self.source(&from.select)?;
        for join in &from.joins {
            let mut right = self.source(&join.table)?;
            let is = |kind| matches!(join.operator, JoinOperator::TypedJoin(Some(it)) if it.contains(kind));
            let is_shared = |name: &str| match &join.constraint {
                Some(JoinConstraint::Using(names)) => {
                    (names.iter()).any(|it| it.as_str().eq_ignore_ascii_case(name))
                }
                _ => is(JoinType::NATURAL) && left.iter().any(|it| it.find(name).is_some()),
            };
            for source in &mut right {
                for column in &source.columns {
                    if is_shared(&column.name) {
                        source.shared.push(column.name.clone());
                    }
                }
                source.is_optional |= is(JoinType::LEFT);
            }
            for source in &mut left {
                source.is_optional |= is(JoinType::RIGHT);
            }
            left.extend(right);
        }
        Ok(left)
    }

    fn source(&self, table: &SelectTable) -> Result<Vec<Source>> {
        let (name, alias, columns) = match table {
            SelectTable::Table(name, alias, _) | SelectTable::TableCall(name, _, alias) => {
                (name.name.as_str(), alias, self.named(name)?)
            }
            SelectTable::Select { select, alias, .. } => ("", alias, self.select(select)?),
            SelectTable::Sub(from, alias) => {
                let mut sources = self.sources(from)?;
                for (source, alias) in sources.iter_mut().zip(alias.iter().cycle()) {
                    name_of(alias).clone_into(&mut source.name);
                }
                return Ok(sources);
            }
        };
        Ok(vec![Source::new(
            alias.as_ref().map_or(name, name_of),
            columns,
        )])
    }

    fn named(&self, table: &QualifiedName) -> Result<Vec<Column>> {
        let mut common = self.common_tables.iter().rev();
        match common.find(|(name, _)| name.eq_ignore_ascii_case(table.name.as_str())) {
            Some((_, columns)) if table.namespace.is_none() => Ok(columns.clone()),
            _ => self.relation(table),
        }
    }

    fn relation(&self, table: &QualifiedName) -> Result<Vec<Column>> {
        let name = RelationName {
            schema: (table.namespace.as_ref()).map(|it| it.as_str().to_ascii_lowercase()),
            name: table.name.as_str().to_ascii_lowercase(),
        };
        match self.catalog.get(&name).ok_or(name)? {
            Relation::Table(columns) => Ok(columns.clone()),
            Relation::View(definition) => match parse(definition) {
                Some(Stmt::CreateView {
                    columns, select, ..
                }) => Ok(renamed(
                    Context::new(self.catalog).select(&select)?,
                    &columns,
                )),
                _ => Ok(Vec::new()),
            },
        }
    }
}

pub(crate) fn visible(name: &str, values: Inferred) -> Column {
    Column {
        name: name.to_owned(),
        values,
        is_hidden: false,
    }
}

pub(crate) fn name_of(alias: &As) -> &str {
    let (As::As(name) | As::Elided(name) | As::ImplicitColumnName(name)) = alias;
    name.as_str()
}

fn renamed(mut columns: Vec<Column>, names: &[IndexedColumn]) -> Vec<Column> {
    for (column, name) in columns.iter_mut().zip(names) {
        name.col_name.as_str().clone_into(&mut column.name);
    }
    columns
}

fn merge(columns: &mut [Column], others: Vec<Column>) {
    for (column, other) in columns.iter_mut().zip(others) {
        column.values = column.values.clone().or(other.values);
    }
}
