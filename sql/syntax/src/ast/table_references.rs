//! Free table references: the table names in a query that an enclosing WITH could define.

use std::collections::HashMap;

use limbo_core::schema::Schema;
use turso_parser::ast::{Expr, FromClause, Name, QualifiedName, Select, SelectTable, Stmt};

use super::from_clause::{self, update_from};
use super::scope::Scope;
use super::visit::{self, Descend, Result, Visitor};

/// Counts the references in a query to tables that it does not define itself, by lowercase name.
#[derive(Debug, Default, Clone)]
pub struct TableReferences {
    counts: HashMap<String, usize>,
}

impl TableReferences {
    pub fn within(query: &mut Select, schema: &Schema) -> Result<Self> {
        let mut references = Self::default();
        references.add(query, schema)?;
        Ok(references)
    }

    /// Counts the references in a statement without a WITH of its own. The table that it changes is not one.
    pub fn in_statement(stmt: &mut Stmt, schema: &Schema) -> Result<Self> {
        let (mut references, scope) = (Self::default(), Scope::of(schema));
        visit::statement(stmt, &scope, &mut references)?;
        if let Some(from) = update_from(stmt) {
            references.note_tables(from, &scope);
        }
        Ok(references)
    }

    /// Adds the references of another query.
    pub fn add(&mut self, query: &mut Select, schema: &Schema) -> Result {
        visit::select(query, &Scope::of(schema), self)
    }

    /// Returns the number of references to a name.
    pub fn of(&self, name: &Name) -> usize {
        let name = name.as_str().to_ascii_lowercase();
        self.counts.get(&name).copied().unwrap_or_default()
    }

    /// Returns the lowercase names.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.counts.keys().map(String::as_str)
    }

    fn note_tables(&mut self, from: &mut FromClause, scope: &Scope<'_>) {
        from_clause::tables(from, &mut |table| {
            if let SelectTable::Table(name, ..) = table {
                self.note(name, scope);
            }
        });
    }

    fn note(&mut self, name: &QualifiedName, scope: &Scope<'_>) {
        if name.namespace.is_none() && scope.cte(name).is_none() {
            let small = name.name.as_str().to_ascii_lowercase();
            *self.counts.entry(small).or_default() += 1;
        }
    }
}

impl Visitor for TableReferences {
    const NEEDS_NAMES: bool = false;
    const NEEDS_CTE_NAMES: bool = true;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        if let Expr::InTable { rhs, .. } = expr {
            self.note(rhs, scope);
        }
        Ok(Descend::Yes)
    }

    fn select(&mut self, select: &mut Select, outer: &Scope<'_>) -> Result {
        let scope = Scope::for_cte_names(select, outer);
        for from in from_clause::froms(select) {
            self.note_tables(from, &scope);
        }
        Ok(())
    }
}
