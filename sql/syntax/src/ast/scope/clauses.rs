//! The scopes that WITH and FROM create.

use turso_parser::ast::{FromClause, OneSelect, Select, With};

use super::Scope;

impl<'a> Scope<'a> {
    /// Creates a scope with the common table expressions of a WITH.
    pub fn for_with(with: Option<&With>, outer: &'a Self) -> Self {
        let mut scope = Self::within(outer);
        with.into_iter().for_each(|with| scope.define(with));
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

    /// Creates one scope with the common table expressions of a query and the tables of its first arm.
    pub fn for_first_arm(query: &Select, outer: &'a Self) -> Self {
        let mut scope = Self::for_query(query, outer);
        if let OneSelect::Select { from, .. } = &query.body.select {
            from.iter().for_each(|from| scope.add_from(from));
        }
        scope
    }
}
