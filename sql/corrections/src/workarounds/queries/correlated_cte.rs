//! Correlated common table expressions: their columns are looked up around the subquery that uses them.
//!
//! ```sql
//! WITH twice AS (SELECT t.a * 2 AS n) SELECT (SELECT n FROM twice) FROM t
//! SELECT (WITH twice AS (SELECT t.a * 2 AS n) SELECT n FROM twice) FROM t
//! ```
//!
//! The engine first resolves each definition where it is written, and fails there. The rule applies only if a column
//! cannot be resolved at that place. Each subquery then gets a copy of the definitions that it uses. A word in
//! double quotes may be a string, so it counts only if it is a column around some subquery.

use std::collections::HashSet;

use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::table_references::TableReferences;
use ferrolite_sql_syntax::ast::visit::{self, Descend, Mode, Result, Visitor};
use turso_parser::ast::{Expr, Select, Stmt, With};

use crate::compat::queries::unused_ctes::retain_used;
use crate::workarounds::cte_scope::CopyCtes;

/// `has_quoted` is set if the statement has a word in double quotes.
pub(crate) fn rewrite(stmt: &mut Stmt, scope: &Scope<'_>, has_quoted: bool) -> Result {
    let mut words = QuotedWords::default();
    if has_quoted {
        visit::statement(stmt, scope, &mut words)?;
    }
    if !words.unresolved.is_empty() {
        visit::statement(stmt, scope, &mut words)?;
    }
    let mut rule = CorrelatedCte {
        copier: CopyCtes::default(),
        quoted_columns: words.columns,
    };
    if let Some(Some(with)) = properties::with_of(stmt)
        && is_correlated(with, scope, &rule.quoted_columns)?
    {
        let mut with = properties::with_of(stmt).and_then(Option::take);
        let copies = with_copies(with.as_ref(), scope);
        visit::statement(stmt, &copies, &mut rule.copier)?;
        rule.copy_into_definitions(with.as_mut(), &copies)?;
        let references = TableReferences::in_statement(stmt, scope.schema)?;
        retain_used(&mut with, references, scope.schema)?;
        if let Some(place) = properties::with_of(stmt) {
            *place = with;
        }
    }
    visit::statement(stmt, scope, &mut rule)
}

/// Finds the words in double quotes that are no column where they are written, but are one around some subquery. That
/// takes two traversals.
#[derive(Default)]
struct QuotedWords {
    unresolved: HashSet<String>,
    columns: HashSet<String>,
}

impl Visitor for QuotedWords {
    const ALIASES_IN_ON: bool = true;

    fn expr(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Result<Descend> {
        match expr {
            Expr::Id(name) if name.quoted_with('"') && is_unresolved(name.as_str(), scope) => {
                self.unresolved.insert(name.as_str().to_owned());
            }
            Expr::Subquery(_) | Expr::Exists(_) | Expr::InSelect { .. } => {
                let words = self.unresolved.iter();
                let found = words.filter(|word| scope.find(None, word).is_some());
                self.columns.extend(found.cloned());
            }
            _ => {}
        }
        Ok(Descend::Yes)
    }
}

fn is_unresolved(name: &str, scope: &Scope<'_>) -> bool {
    scope.lacks(name) && !scope.is_alias(name)
}

struct CorrelatedCte {
    copier: CopyCtes,
    quoted_columns: HashSet<String>,
}

impl CorrelatedCte {
    /// The subqueries of one definition may use another definition of the same WITH.
    fn copy_into_definitions(&mut self, with: Option<&mut With>, copies: &Scope<'_>) -> Result {
        let mut tables = with.into_iter().flat_map(|with| &mut with.ctes);
        tables.try_for_each(|table| visit::select(&mut table.select, copies, &mut self.copier))
    }
}

impl Visitor for CorrelatedCte {
    fn select(&mut self, query: &mut Select, outer: &Scope<'_>) -> Result {
        let Some(with) = &mut query.with else {
            return Ok(());
        };
        if !is_correlated(with, outer, &self.quoted_columns)? {
            return Ok(());
        }
        let mut with = query.with.take();
        let copies = with_copies(with.as_ref(), outer);
        visit::select(query, &copies, &mut self.copier)?;
        self.copy_into_definitions(with.as_mut(), &copies)?;
        let references = TableReferences::within(query, outer.schema)?;
        retain_used(&mut with, references, outer.schema)?;
        query.with = with;
        Ok(())
    }
}

/// Returns a scope that contains only copies of the definitions of a WITH.
fn with_copies<'s>(with: Option<&With>, outer: &Scope<'s>) -> Scope<'s> {
    let mut scope = Scope::of(outer.schema);
    if let Some(with) = with {
        scope.declare_copies(with);
    }
    scope
}

/// Whether a definition refers to a column that is certainly not in scope where the WITH is written.
fn is_correlated(
    with: &mut With,
    outer: &Scope<'_>,
    quoted_columns: &HashSet<String>,
) -> Result<bool> {
    let scope = Scope::for_with(Some(with), outer);
    let mut is_found = false;
    for query in with.ctes.iter_mut().map(|table| &mut table.select) {
        visit::all_exprs(query, &scope, Mode::NAMES_IN_ON, |expr, scope| {
            is_found |= match expr {
                Expr::Id(name)
                    if !name.quoted_with('"') || quoted_columns.contains(name.as_str()) =>
                {
                    is_unresolved(name.as_str(), scope)
                }
                Expr::Qualified(table, _) => scope.lacks_table(table.as_str()),
                _ => false,
            };
        })?;
    }
    Ok(is_found)
}
