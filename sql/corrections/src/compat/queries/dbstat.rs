//! `dbstat` is the table of page statistics, unless a table, a view or a common table expression has that name.
//!
//! ```sql
//! SELECT sum(pgsize) FROM dbstat     -- SELECT sum(pgsize) FROM pragma_dbstat AS dbstat
//! ```
//!
//! The engine lets no table hide a table-valued function, so the function has another name.

use ferrolite_sql_runtime::context::attached::has_relation;
use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use turso_parser::ast::{As, Name, SelectTable, Stmt};

const NAME: &str = "dbstat";

pub(crate) fn may_apply(table: &SelectTable) -> bool {
    matches!(table, SelectTable::Table(name, ..) | SelectTable::TableCall(name, ..)
        if name.name.as_str().eq_ignore_ascii_case(NAME)
            && name.namespace.as_ref().is_none_or(|it| it.as_str().eq_ignore_ascii_case("main")))
}

pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>) -> Result {
    visit::selects(stmt, scope, Mode::NAMES, |select, outer| {
        let scope = Scope::for_query(select, outer);
        from_clause::each_table(select, |table| {
            if may_apply(table)
                && let SelectTable::Table(name, alias, _) | SelectTable::TableCall(name, _, alias) =
                    table
                && scope.cte(name).is_none()
                && !has_relation(scope.schema, NAME)
            {
                let written =
                    std::mem::replace(&mut name.name, Name::exact(format!("pragma_{NAME}")));
                alias.get_or_insert(As::As(written));
            }
        });
        Ok(())
    })
}
