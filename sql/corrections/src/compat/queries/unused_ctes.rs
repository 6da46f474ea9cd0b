//! Removal of unused common table expressions. SQLite never resolves their names, so they may refer to anything.

use std::collections::HashSet;

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Result};
use limbo_core::schema::Schema;
use turso_parser::ast::{Select, With};

/// Removes the unused common table expressions of each query.
pub(crate) fn remove(query: &mut Select, scope: &Scope<'_>) -> Result {
    visit::selects_done(query, scope, Mode::SYNTAX, |query, outer| {
        let mut with = query.with.take();
        if with.is_some() {
            let references = TableReferences::within(query, outer.schema)?;
            retain_used(&mut with, references, outer.schema)?;
        }
        query.with = with;
        Ok(())
    })
}

/// Keeps the definitions that `references` reach, directly or through other definitions.
pub(crate) fn retain_used(
    with: &mut Option<With>,
    mut references: TableReferences,
    schema: &Schema,
) -> Result {
    let Some(With { ctes, .. }) = with else {
        return Ok(());
    };
    let mut names = HashSet::new();
    let mut all = ctes.iter();
    // The engine reports a duplicate name.
    if !all.all(|table| names.insert(table.tbl_name.as_str().to_ascii_lowercase())) {
        return Ok(());
    }
    let mut unused: Vec<_> = ctes.iter_mut().collect();
    while let Some(at) = unused
        .iter()
        .rposition(|it| references.of(&it.tbl_name) > 0)
    {
        references.add(&mut unused.remove(at).select, schema)?;
    }
    ctes.retain(|table| references.of(&table.tbl_name) > 0);
    if ctes.is_empty() {
        *with = None;
    }
    Ok(())
}
