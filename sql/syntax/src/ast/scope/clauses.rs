//! The scopes that WITH, FROM and the target of a write create.

use turso_parser::ast::{FromClause, OneSelect, QualifiedName, Select, With};

use super::Scope;

impl<'a> Scope<'a> {
    /// Creates a scope with the common table expressions of a WITH.
    pub fn for_with(with: Option<&With>, outer: &'a Self) -> Self {
        let mut scope = Self::within(outer);
        with.into_iter().for_each(|with| scope.define(with));
        scope
    }

    /// Like [`for_query`](Self::for_query), with only the names of the common table expressions.
    pub fn for_cte_names(query: &Select, outer: &'a Self) -> Self {
        let mut scope = Self::within(outer);
        query.with.iter().for_each(|with| scope.declare(with));
        scope
    }

    /// Creates the scope in which the arms of a query are resolved. It contains the query's common table expressions.
    pub fn for_query(query: &Select, outer: &'a Self) -> Self {
        Self::for_with(query.with.as_ref(), outer)
    }

    /// Creates a scope with the tables of a FROM clause.
    pub fn for_from(from: Option<&FromClause>, outer: &'a Self) -> Self {
        let mut scope = Self::within(outer);
        from.into_iter().for_each(|from| scope.add_from(from));
        scope
    }

    /// Creates a scope with the table that a statement changes.
    pub fn for_target(table: &QualifiedName, outer: &'a Self) -> Self {
        let mut scope = Self::within(outer);
        scope.add_target(table);
        scope
    }

    /// Creates one scope with the common table expressions of a query and the tables of its first arm.
    pub fn for_first_arm(query: &Select, outer: &'a Self) -> Self {
        let mut scope = Self::for_query(query, outer);
        if let OneSelect::Select { from, .. } = &query.body.select {
            from.iter().for_each(|from| scope.add_from(from));
        }
        scope
    }
}
