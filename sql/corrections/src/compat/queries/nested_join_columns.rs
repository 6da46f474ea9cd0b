//! In a parenthesized join, `*` returns the columns that USING or NATURAL merges first.
//!
//! ```sql
//! SELECT * FROM s, (t JOIN u USING (k))
//! SELECT * FROM s, (t JOIN u USING (k)) AS "join 1"
//! ```
//!
//! The engine has the same order. But other rules treat the tables of a join without an alias as those of the
//! enclosing FROM clause, and would expand `*` in the order of these tables.

use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{self, Mode, Node, Result};
use ferrolite_sql_syntax::ast::{from_clause, properties};
use turso_parser::ast::{
    As, FromClause, JoinConstraint, JoinedSelectTable, Name, ResultColumn, SelectTable,
};

pub(crate) fn rewrite(node: &mut impl Node, scope: &Scope<'_>) -> Result {
    let mut count = 0;
    visit::selects(node, scope, Mode::SYNTAX, |select, _| {
        for (columns, from, _) in from_clause::arms(select) {
            if columns.contains(&ResultColumn::Star) {
                add_aliases(from, &mut count);
            }
        }
        Ok(())
    })
}

/// Returns whether a FROM clause merges columns. Parentheses around its first tables have no effect.
fn add_aliases(from: &mut FromClause, count: &mut usize) -> bool {
    let mut merges = match &mut *from.select {
        SelectTable::Sub(inner, _) => add_aliases(inner, count),
        _ => false,
    };
    for join in &mut from.joins {
        merges |= is_merging(join);
        if let SelectTable::Sub(inner, alias) = &mut *join.table
            && add_aliases(inner, count)
        {
            *count += 1;
            alias.get_or_insert_with(|| As::As(Name::exact(format!("join {count}"))));
        }
    }
    merges
}

fn is_merging(join: &JoinedSelectTable) -> bool {
    matches!(join.constraint, Some(JoinConstraint::Using(_)))
        || properties::is_natural(join.operator)
}
