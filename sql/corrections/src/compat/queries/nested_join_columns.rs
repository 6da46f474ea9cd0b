//! In a parenthesized join, `*` returns the columns that USING or NATURAL merges first.
//!
//! ```sql
//! SELECT * FROM s, (t JOIN u USING (k))
//! SELECT * FROM s, (t JOIN u USING (k)) AS "join 1"
//! ```
//!
//! The engine has the same order. But other rules treat the tables of a join without an alias as those of the
//! enclosing FROM clause, and would expand `*` in the order of these tables.

use ferrolite_sql_syntax::ast::properties;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::{Result, Visitor};
use turso_parser::ast::{
    As, FromClause, JoinConstraint, JoinOperator, JoinType, JoinedSelectTable, Name, OneSelect,
    ResultColumn, Select, SelectTable,
};

#[derive(Default)]
pub(crate) struct NestedJoinColumns {
    count: usize,
}

impl Visitor for NestedJoinColumns {
    const NEEDS_NAMES: bool = false;

    fn select(&mut self, select: &mut Select, _: &Scope<'_>) -> Result {
        for arm in properties::members(select) {
            if let OneSelect::Select {
                columns,
                from: Some(from),
                ..
            } = arm
                && columns.iter().any(|it| matches!(it, ResultColumn::Star))
            {
                self.add_aliases(from);
            }
        }
        Ok(())
    }
}

impl NestedJoinColumns {
    /// Returns whether a FROM clause merges columns. Parentheses around its first tables have no effect.
    fn add_aliases(&mut self, from: &mut FromClause) -> bool {
        let mut merges = match &mut *from.select {
            SelectTable::Sub(inner, _) => self.add_aliases(inner),
            _ => false,
        };
        for join in &mut from.joins {
            merges |= is_merging(join);
            if let SelectTable::Sub(inner, alias) = &mut *join.table
                && self.add_aliases(inner)
            {
                self.count += 1;
                alias.get_or_insert_with(|| As::As(Name::exact(format!("join {}", self.count))));
            }
        }
        merges
    }
}

fn is_merging(join: &JoinedSelectTable) -> bool {
    matches!(join.constraint, Some(JoinConstraint::Using(_)))
        || matches!(join.operator, JoinOperator::TypedJoin(Some(kind)) if kind.contains(JoinType::NATURAL))
}
