//! Qualification of FROM clauses. USING and NATURAL become conditions on qualified columns.

use ferrolite_sql_syntax::ast::scope::Source;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::{from_clause, properties};
use ferrolite_sql_syntax::edits::build::derived;
use turso_parser::ast::{
    As, Expr, FromClause, JoinConstraint, JoinOperator, JoinType, Name, Operator, QualifiedName,
    SelectTable,
};

use super::{ColumnNaming, Names, RenamingScope, ambiguous, qualified};

impl Names<'_> {
    pub(super) fn from(
        &mut self,
        from: &mut FromClause,
        outer: &RenamingScope<'_>,
        frame: &mut RenamingScope<'_>,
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
        outer: &RenamingScope<'_>,
        frame: &mut RenamingScope<'_>,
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
            // The engine reports the error of a NATURAL join with ON or USING.
            if is_natural && join.constraint.is_some() {
                return ambiguous();
            }
            frame.merge(first, right, join);
            let (Some([right]), false) = (frame.sources.get(right..), is_one_sided) else {
                return ambiguous();
            };
            let shared: Vec<Name> = right.merged.iter().cloned().map(Name::exact).collect();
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
        outer: &RenamingScope<'_>,
        frame: &mut RenamingScope<'_>,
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
        let made = |columns: Vec<String>| Source::derived(was.as_str(), columns.into_iter());
        let mut source = match table {
            SelectTable::Select {
                select,
                lateral: false,
                ..
            } => made(self.select(select, outer, ColumnNaming::Unique(&[]))?),
            SelectTable::Table(table_name, alias, indexed) => {
                if let Some((definition, place)) = outer.cte(table_name) {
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
                        *table = derived(select, Some(As::As(name.clone())));
                        made(columns)
                    }
                } else {
                    of_the_schema(outer, table_name, &was)?
                }
            }
            SelectTable::TableCall(table_name, ..) => of_the_schema(outer, table_name, &was)?,
            SelectTable::Select { .. } | SelectTable::Sub(..) => return ambiguous(),
        };
        source.new_name = Some(name);
        frame.sources.push(source);
        Ok(())
    }

    /// Qualifies ON, USING and the arguments of table-valued functions. All tables of the FROM clause are in their
    /// scope; `at` counts the tables.
    fn conditions(
        &mut self,
        from: &mut FromClause,
        frame: &RenamingScope<'_>,
        at: &mut usize,
    ) -> Result {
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
                        let (left, right) = (
                            first_column(left, name)?,
                            first_column(std::slice::from_ref(right), name)?,
                        );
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

    fn arguments(
        &mut self,
        table: &mut SelectTable,
        frame: &RenamingScope<'_>,
        at: &mut usize,
    ) -> Result {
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

/// Returns the source for a table of the schema, which the query calls `called`.
fn of_the_schema(scope: &RenamingScope<'_>, name: &QualifiedName, called: &Name) -> Result<Source> {
    match scope.table(name) {
        Some(table) if table.columns().iter().all(|it| it.name.is_some()) => {
            Ok(Source::of_table(called.as_str(), table))
        }
        _ => ambiguous(),
    }
}

/// Returns a qualified reference to the first column of these tables that has this name.
fn first_column(sources: &[Source], name: &Name) -> Result<Box<Expr>> {
    let Some(found) = sources.iter().find_map(|it| it.column(name.as_str(), 0)) else {
        return ambiguous();
    };
    qualified(found.source, Name::exact(found.name().to_owned())).map(Box::new)
}
