//! Qualification of FROM clauses. USING and NATURAL become conditions on qualified columns.

use limbo_core::schema::Table;
use turso_parser::ast::{
    As, Expr, FromClause, JoinConstraint, JoinOperator, JoinType, Name, Operator, QualifiedName,
    SelectTable,
};

use super::scope::{Column, Frame, Source};
use super::{ColumnNaming, Names, ambiguous};
use crate::ast::visit::Result;
use crate::ast::{from_clause, properties, tables};
use crate::context::temporary;

impl Names<'_> {
    pub(super) fn from(
        &mut self,
        from: &mut FromClause,
        outer: &Frame<'_>,
        frame: &mut Frame<'_>,
    ) -> Result {
        // (a JOIN b) JOIN c is a JOIN b JOIN c.
        while let SelectTable::Sub(group, None) = &mut *from.select
            && !group.joins.is_empty()
        {
            let mut group = group.clone();
            group.joins.append(&mut from.joins);
            *from = group;
        }
        // Outer tables are named first, so that they keep their names in preference to the tables of subqueries.
        let mut called = Vec::new();
        from_clause::tables(from, &mut |table| {
            let (SelectTable::Table(name, alias, _) | SelectTable::TableCall(name, _, alias)) =
                table
            else {
                if let SelectTable::Select { alias, .. } = table {
                    let was = alias
                        .as_ref()
                        .map_or(Name::empty(), |alias| alias.name().clone());
                    let name = self.unique(&was);
                    *alias = Some(As::As(name.clone()));
                    called.push((was, name));
                }
                return;
            };
            let was = alias.as_ref().map_or(&name.name, As::name).clone();
            let name = self.unique(&was);
            if name != was {
                *alias = Some(As::As(name.clone()));
            }
            called.push((was, name));
        });
        self.tables(from, outer, frame, &mut called.into_iter())?;
        self.conditions(from, frame, &mut 0)
    }

    fn tables(
        &mut self,
        from: &mut FromClause,
        outer: &Frame<'_>,
        frame: &mut Frame<'_>,
        called: &mut dyn Iterator<Item = (Name, Name)>,
    ) -> Result {
        let first = frame.sources.len();
        self.table(&mut from.select, outer, frame, called)?;
        let is_one_sided = from
            .joins
            .iter()
            .any(|join| properties::is_right(join.operator));
        for join in &mut from.joins {
            let right = frame.sources.len();
            self.table(&mut join.table, outer, frame, called)?;
            let is_natural = matches!(join.operator, JoinOperator::TypedJoin(Some(kind)) if kind.contains(JoinType::NATURAL));
            if !is_natural && !matches!(join.constraint, Some(JoinConstraint::Using(_))) {
                continue;
            }
            let sources = frame.sources.get_mut(first..).unwrap_or_default();
            let Some((left, [right])) = sources.split_at_mut_checked(right - first) else {
                return ambiguous();
            };
            if is_one_sided {
                return ambiguous();
            }
            let shared: Vec<Name> = match join.constraint.take() {
                Some(JoinConstraint::Using(columns)) => columns,
                _ => right
                    .columns
                    .iter()
                    .filter(|column| column.is_shown)
                    .filter(|column| left.iter().any(|left| left.column(&column.name).is_some()))
                    .map(|column| Name::exact(column.name.clone()))
                    .collect(),
            };
            for name in &shared {
                let is_it = |column: &&mut Column| column.name.eq_ignore_ascii_case(name.as_str());
                let Some(column) = right.columns.iter_mut().find(is_it) else {
                    return ambiguous();
                };
                column.is_merged = true;
            }
            if let JoinOperator::TypedJoin(Some(kind)) = &mut join.operator {
                kind.remove(JoinType::NATURAL);
                if kind.is_empty() {
                    join.operator = JoinOperator::TypedJoin(None);
                }
            }
            join.constraint = (!shared.is_empty()).then_some(JoinConstraint::Using(shared));
        }
        Ok(())
    }

    fn table(
        &mut self,
        table: &mut SelectTable,
        outer: &Frame<'_>,
        frame: &mut Frame<'_>,
        called: &mut dyn Iterator<Item = (Name, Name)>,
    ) -> Result {
        if let SelectTable::Sub(group, alias) = table {
            if alias.is_some() || group.joins.is_empty() {
                return ambiguous();
            }
            return self.tables(group, outer, frame, called);
        }
        let Some((was, name)) = called.next() else {
            return ambiguous();
        };
        let made = |columns: Vec<String>| {
            let columns = columns.into_iter().map(|name| Column {
                name,
                is_shown: true,
                is_merged: false,
            });
            (columns.collect(), false)
        };
        let (columns, has_rowid) = match table {
            SelectTable::Select {
                select,
                lateral: false,
                ..
            } => made(self.select(select, outer, ColumnNaming::Unique(&[]))?),
            SelectTable::Table(table_name, alias, indexed) => {
                let defined = match table_name.namespace {
                    None => outer.definition(table_name.name.as_str()),
                    Some(_) => None,
                };
                if let Some((definition, place)) = defined {
                    if indexed.is_some() {
                        return ambiguous();
                    }
                    if let Some(kept) = &definition.kept {
                        table_name.name = kept.clone();
                        *alias = Some(As::As(name.clone()));
                        made(self.columns_of(definition, place)?)
                    } else {
                        let select = definition.text.select.clone();
                        let (select, columns) = self.definition(definition, place, select)?;
                        *table = SelectTable::Select {
                            select,
                            alias: Some(As::As(name.clone())),
                            lateral: false,
                        };
                        made(columns)
                    }
                } else {
                    self.of_the_schema(table_name)?
                }
            }
            SelectTable::TableCall(table_name, ..) => self.of_the_schema(table_name)?,
            SelectTable::Select { .. } | SelectTable::Sub(..) => return ambiguous(),
        };
        frame.sources.push(Source {
            was,
            name,
            columns,
            has_rowid,
        });
        Ok(())
    }

    fn of_the_schema(&self, name: &QualifiedName) -> Result<(Vec<Column>, bool)> {
        let Some(table) = temporary::table(self.schema, name, false) else {
            return ambiguous();
        };
        let has_rowid = match &*table {
            Table::BTree(table) => tables::has_rowid(table),
            _ => false,
        };
        let columns = table.columns().iter().map(|column| {
            Some(Column {
                name: column.name.clone()?,
                is_shown: !column.hidden(),
                is_merged: false,
            })
        });
        match columns.collect() {
            Some(columns) => Ok((columns, has_rowid)),
            None => ambiguous(),
        }
    }

    /// Qualifies ON, USING and the arguments of table-valued functions. All tables of the FROM clause are in their
    /// scope; `at` counts the tables.
    fn conditions(&mut self, from: &mut FromClause, frame: &Frame<'_>, at: &mut usize) -> Result {
        let first = *at;
        self.arguments(&mut from.select, frame, at)?;
        for join in &mut from.joins {
            let right = *at;
            self.arguments(&mut join.table, frame, at)?;
            match &mut join.constraint {
                Some(JoinConstraint::On(condition)) => self.expr(condition, frame)?,
                Some(JoinConstraint::Using(shared)) => {
                    let left = frame.sources.get(first..right).unwrap_or_default();
                    let Some(right) = frame.sources.get(right) else {
                        return ambiguous();
                    };
                    let mut condition = None;
                    for name in shared {
                        let left = left.iter().find_map(|source| source.qualified(name));
                        let (Some(left), Some(right)) = (left, right.qualified(name)) else {
                            return ambiguous();
                        };
                        let is_same = Expr::Binary(left, Operator::Equals, right);
                        condition = properties::both(condition, Some(Box::new(is_same)));
                    }
                    join.constraint = condition.map(JoinConstraint::On);
                }
                None => {}
            }
        }
        Ok(())
    }

    fn arguments(&mut self, table: &mut SelectTable, frame: &Frame<'_>, at: &mut usize) -> Result {
        match table {
            SelectTable::Sub(group, _) => return self.conditions(group, frame, at),
            SelectTable::TableCall(_, arguments, _) => {
                for argument in arguments {
                    self.expr(argument, frame)?;
                }
            }
            SelectTable::Table(..) | SelectTable::Select { .. } => {}
        }
        *at += 1;
        Ok(())
    }
}
