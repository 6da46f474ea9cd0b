//! The terms of ORDER BY and GROUP BY.

use ferrolite_sql_bytecode::CollationSeq;
use ferrolite_sql_syntax::ast::row_values::core;
use turso_parser::ast::{Expr, NullsOrder, SortOrder, UnaryOperator};

use super::names::explicit_collation;
use super::{Operand, Query};
use crate::top_n_sort;

/// A sort key that depends on one table.
#[derive(Clone, Copy)]
pub(crate) struct Key<'a> {
    pub(crate) table: usize,
    pub(crate) operand: Operand<'a>,
    /// The key without COLLATE.
    pub(crate) expr: &'a Expr,
    pub(crate) collation: CollationSeq,
    pub(crate) descends: bool,
    /// NULLS FIRST or NULLS LAST differs from the default, and the key can be NULL.
    pub(crate) moves_nulls: bool,
    /// A unary `+` keeps the engine from using the order of an index.
    pub(crate) has_plus: bool,
}

impl Key<'_> {
    fn is(&self, other: &Self) -> bool {
        self.table == other.table && self.operand == other.operand
    }
}

impl<'a> Query<'a> {
    /// Returns the key of each term of ORDER BY, if it has one.
    pub(crate) fn sort_terms(&self) -> impl Iterator<Item = Option<Key<'a>>> {
        self.clauses.order_by.iter().map(|term| {
            let descends = term.order == Some(SortOrder::Desc);
            self.key(&term.expr, descends, term.nulls)
        })
    }

    /// Returns the key of each term of GROUP BY, if it has one.
    pub(crate) fn group_terms(&self) -> impl Iterator<Item = Option<Key<'a>>> {
        self.clauses.group_by.iter().map(|term| {
            // Here a column takes precedence over an alias.
            let is_ambiguous = self.uses(term).is_some_and(|it| it.may_use_alias);
            self.key(term, false, None).filter(|_| !is_ambiguous)
        })
    }

    /// Returns `None` if no index can provide the order.
    pub(super) fn add_keys(&mut self) -> Option<()> {
        let mut keys: Vec<Key<'a>> = Vec::new();
        for key in self.sort_terms().map_while(|key| key) {
            // The engine omits a repeated key, which changes the positions of the later ones.
            if keys.iter().any(|earlier| earlier.is(&key)) {
                break;
            }
            keys.push(key);
        }
        self.key_count = self.clauses.order_by.len();
        if !self.clauses.group_by.is_empty() {
            let mut groups: Vec<Key<'a>> = self.group_terms().collect::<Option<_>>()?;
            (keys.len() == self.key_count).then_some(())?;
            self.groups.clone_from(&groups);
            self.sorts_groups = keys.iter().any(|key| !groups.iter().any(|it| it.is(key)));
            groups.retain(|group| !keys.iter().any(|key| key.is(group)));
            keys.append(&mut groups);
            self.key_count = keys.len();
        }
        self.keys = keys;
        match self.keys.first() {
            Some(first) => self.is_indexed(first).then_some(()),
            None => (self.key_count == 0).then_some(()),
        }
    }

    fn key(&self, term: &'a Expr, descends: bool, nulls: Option<NullsOrder>) -> Option<Key<'a>> {
        let shown = top_n_sort::shown(core(term), self.clauses.columns)?;
        let (inner, has_plus) = match core(shown) {
            Expr::Unary(UnaryOperator::Positive, inner) => (&**inner, true),
            expr => (expr, false),
        };
        let expr = core(inner);
        // Whether such a name refers to the alias or to the column depends on the clause.
        let uses = self.uses(expr).filter(|uses| !uses.may_use_alias)?;
        let (table, operand) = self.operand(expr, uses.tables)?;
        let column = self.column(table, operand);
        let may_be_null = operand != Operand::Rowid && column.is_none_or(|it| !it.notnull());
        let moved = match descends {
            true => NullsOrder::First,
            false => NullsOrder::Last,
        };
        let collation = [term, shown, inner]
            .into_iter()
            .find_map(explicit_collation);
        Some(Key {
            table,
            operand,
            expr,
            collation: collation
                .or(column.map(|it| it.collation()))
                .unwrap_or(CollationSeq::Binary),
            descends,
            moves_nulls: may_be_null && nulls == Some(moved),
            has_plus,
        })
    }
}
