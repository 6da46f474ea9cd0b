//! Recursive common table expressions. Their columns have the types of their first SELECT.

use std::rc::Rc;

use ferrolite_sql_bytecode::Affinity;
use ferrolite_sql_functions::Collation;
use turso_parser::ast::{CommonTableExpr, FromClause, Name, OneSelect, Select, SelectTable};

use super::affinity::ValueType;
use super::source::Columns;
use super::{Cte, Output, Scope, Source};
use crate::ast::clauses;

/// Returns the number of arms before the first that reads the table itself, or `None` if the table is not recursive.
pub fn initial_arms(table: &CommonTableExpr) -> Option<usize> {
    let position = table.select.body.compounds.iter().position(|arm| {
        matches!(&arm.select, OneSelect::Select { from: Some(from), .. } if reads(from, &table.tbl_name))
    });
    Some(position? + 1)
}

fn reads(from: &FromClause, table: &Name) -> bool {
    clauses::tables(from).any(|(it, _)| match it {
        SelectTable::Table(name, ..) => {
            name.namespace.is_none() && name.name.as_str().eq_ignore_ascii_case(table.as_str())
        }
        SelectTable::Sub(inner, _) => reads(inner, table),
        _ => false,
    })
}

impl<'a> Scope<'a> {
    /// Creates a scope that contains only the schema, and types a recursive table as a compound query, as SQLite 3.55 does.
    pub fn merging_recursion(&self) -> Self {
        Self {
            merges_recursion: true,
            ..Self::outermost(self.schema, self.main_only)
        }
    }

    /// Creates a scope in which the columns of a common table expression have no affinity and no collation.
    pub fn without_types(name: &Name, outer: &'a Self) -> Self {
        let mut scope = Self::within(outer);
        if let Some(cte) = outer.levels().find_map(|it| it.ctes.get(name.as_str())) {
            let columns = cte.columns.iter().map(|output| Output {
                value: Some(ValueType::of_column(Affinity::None)),
                collation: Some(Collation::Binary),
                ..output.clone()
            });
            let untyped = Cte {
                columns: columns.collect(),
                definition: None,
                is_recursive: cte.is_recursive,
            };
            scope.ctes.bind(name.as_str().to_owned(), untyped);
        }
        scope
    }

    /// Returns the result columns of the query of a recursive table.
    pub(super) fn recursive_outputs(&self, query: &Select) -> Rc<[Output]> {
        Scope::for_query(query, self).arm(&query.body.select)
    }

    /// Whether `source` is a reference to the common table expression that has this name here.
    pub fn is_cte(&self, name: &Name, source: &Source) -> bool {
        let cte = self
            .levels()
            .find_map(|scope| scope.ctes.get(name.as_str()));
        matches!((cte, &source.columns), (Some(cte), Columns::Made(columns)) if Rc::ptr_eq(&cte.columns, columns))
    }
}
