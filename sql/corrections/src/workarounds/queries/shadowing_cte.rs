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
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result, Visitor};
use turso_parser::ast::{As, Name, Select, SelectTable, Stmt};

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    let mut renamed = 0_usize;
    visit::selects(stmt, scope, Mode::NAMES, |query, outer| {
        let tables = query.with.iter().flat_map(|with| &with.ctes);
        let names = tables.map(|table| &table.tbl_name);
        let shadowing = names.filter(|name| !outer.lacks_table(name.as_str()));
        for old in shadowing.cloned().collect::<Vec<_>>() {
            renamed += 1;
            let new = Name::exact(format!("{}:inner{renamed}", old.as_str()));
            for table in query.with.iter_mut().flat_map(|with| &mut with.ctes) {
                if table.tbl_name.as_str().eq_ignore_ascii_case(old.as_str()) {
                    table.tbl_name = new.clone();
                }
            }
            visit::select(query, &Scope::of(outer.schema), &mut Rename { old, new })?;
        }
        Ok(())
    })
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
        let scope = Scope::for_cte_names(query, outer);
        if scope.is_defined(self.old.as_str()) {
            return Ok(());
        }
        from_clause::each_table(query, |table| {
            if let SelectTable::Table(name, alias, _) = table
                && name.namespace.is_none()
                && name.name.as_str().eq_ignore_ascii_case(self.old.as_str())
            {
                let written = std::mem::replace(&mut name.name, self.new.clone());
                alias.get_or_insert(As::As(written));
            }
        });
        Ok(())
    }
}
