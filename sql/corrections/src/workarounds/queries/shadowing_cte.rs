//! A common table expression may have the name of a table in an enclosing query, whose columns remain in scope.
//!
//! ```sql
//! SELECT (WITH t AS (SELECT 1 AS b) SELECT a + b FROM t) FROM t
//! SELECT (WITH "t:inner1" AS (SELECT 1 AS b) SELECT a + b FROM "t:inner1" AS t) FROM t
//! ```
//!
//! The engine keeps both in one list, where the definition replaces the outer table.

use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Result, Visitor};
use turso_parser::ast::{As, Name, Select, SelectTable};

#[derive(Default)]
pub(crate) struct ShadowingCte {
    /// The number of renamed definitions.
    renamed: usize,
}

impl Visitor for ShadowingCte {
    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let tables = query.with.iter().flat_map(|with| &with.ctes);
        let names = tables.map(|table| &table.tbl_name);
        let shadowing = names.filter(|name| !outer.lacks_table(name.as_str()));
        for old in shadowing.cloned().collect::<Vec<_>>() {
            self.renamed += 1;
            let new = Name::exact(format!("{}:inner{}", old.as_str(), self.renamed));
            for table in query.with.iter_mut().flat_map(|with| &mut with.ctes) {
                if table.tbl_name.as_str().eq_ignore_ascii_case(old.as_str()) {
                    table.tbl_name = new.clone();
                }
            }
            visit::select(query, &Scope::of(outer.schema), &mut Rename { old, new })?;
        }
        Ok(())
    }
}

/// Renames the references to a table that the query does not define. They keep the old name as their alias.
struct Rename {
    old: Name,
    new: Name,
}

impl Visitor for Rename {
    const NEEDS_NAMES: bool = false;
    const NEEDS_CTE_NAMES: bool = true;

    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let mut scope = Scope::within(outer);
        if let Some(with) = &query.with {
            scope.declare(with);
        }
        if scope.is_defined(self.old.as_str()) {
            return Ok(());
        }
        for from in from_clause::froms(query) {
            from_clause::tables(from, &mut |table| {
                if let SelectTable::Table(name, alias, _) = table
                    && name.namespace.is_none()
                    && name.name.as_str().eq_ignore_ascii_case(self.old.as_str())
                {
                    let written = std::mem::replace(&mut name.name, self.new.clone());
                    alias.get_or_insert(As::As(written));
                }
            });
        }
        Ok(())
    }
}
