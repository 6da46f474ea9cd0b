//! The result columns of a compound query: their names and collations, and the sort keys that refer to them.

use ferrolite_sql_syntax::ast::aggregates::contents;
use ferrolite_sql_syntax::ast::{clauses, properties, row_values, scope};
use ferrolite_sql_syntax::edits::build::number;
use turso_parser::ast::{
    Expr, Name, NullsOrder, OneSelect, ResultColumn, Select, SortOrder, SortedColumn, UnaryOperator,
};

use crate::affinity::Tables;

/// A term of ORDER BY.
#[derive(Clone)]
pub(super) struct Key {
    /// The index of the result column.
    pub(super) column: usize,
    /// The name after COLLATE.
    pub(super) collation: Option<Name>,
    order: Option<SortOrder>,
    nulls: Option<NullsOrder>,
}

impl Key {
    /// Returns the key that sorts a column as `term` does.
    pub(super) fn new(column: usize, term: &SortedColumn) -> Self {
        Self {
            column,
            collation: match &*term.expr {
                Expr::Collate(_, name) => Some(name.clone()),
                _ => None,
            },
            order: term.order,
            nulls: term.nulls,
        }
    }

    pub(super) fn ascending(column: usize) -> Self {
        Self {
            column,
            collation: None,
            order: None,
            nulls: None,
        }
    }

    /// Returns a term that refers to the column by its position.
    pub(super) fn term(&self) -> SortedColumn {
        let position = Box::new(number(self.column + 1));
        SortedColumn {
            expr: match &self.collation {
                Some(name) => Box::new(Expr::Collate(position, name.clone())),
                None => position,
            },
            order: self.order,
            nulls: self.nulls,
        }
    }
}

/// Resolves the ORDER BY of a compound query.
pub(super) fn own_keys(compound: &Select, tables: &Tables) -> Option<Vec<Key>> {
    let keys = compound.order_by.iter().map(|term| {
        let at = match properties::without_collation(&term.expr) {
            Expr::Id(name) => position(name, &compound.body.select, tables),
            other => contents::position(other),
        };
        Some(Key::new(at?, term))
    });
    keys.collect()
}

/// Returns the index of the result column that has a name. An alias takes precedence.
pub(super) fn position(name: &Name, arm: &OneSelect, tables: &Tables) -> Option<usize> {
    let columns = clauses::columns(arm);
    let is_named = |column: &ResultColumn| {
        let shown = shown_name(column, tables);
        shown.is_some_and(|it| it.as_str().eq_ignore_ascii_case(name.as_str()))
    };
    let has_alias =
        |it: &ResultColumn| matches!(it, ResultColumn::Expr(_, Some(alias)) if alias.is_explicit());
    let aliased = columns.iter().position(|it| has_alias(it) && is_named(it));
    aliased.or_else(|| columns.iter().position(is_named))
}

/// Returns the name that a result column has for the client.
pub(super) fn shown_name(column: &ResultColumn, tables: &Tables) -> Option<Name> {
    let ResultColumn::Expr(expr, alias) = column else {
        return None;
    };
    Some(match (row_values::unwrapped(expr), alias) {
        (_, Some(alias)) if alias.is_explicit() => alias.name().clone(),
        (Expr::Qualified(table, name), _) if is_rowid(expr, tables) => {
            let table = tables.table(table.as_str())?.btree()?;
            let alias = table.get_rowid_alias_column();
            let alias = alias.and_then(|(_, column)| column.name.clone());
            alias.map_or_else(|| name.clone(), Name::exact)
        }
        (Expr::Qualified(_, name), _) => name.clone(),
        (_, Some(alias)) => alias.name().clone(),
        (expr, None) => Name::exact(expr.to_string()),
    })
}

/// Whether an expression is the rowid of a table, or its alias.
pub(super) fn is_rowid(expr: &Expr, tables: &Tables) -> bool {
    let Expr::Qualified(table, name) = expr else {
        return false;
    };
    let table = tables.table(table.as_str());
    table.is_some_and(|table| match table.get_column_by_name(name.as_str()) {
        Some((_, column)) => column.is_rowid_alias(),
        None => scope::is_rowid(name.as_str()) && table.btree().is_some(),
    })
}

/// Returns the collation of an expression that has no COLLATE in its operands.
pub(super) fn collation(expr: &Expr, tables: &Tables) -> Option<String> {
    match row_values::unwrapped(expr) {
        Expr::Cast { expr: inner, .. } | Expr::Unary(UnaryOperator::Positive, inner) => {
            collation(inner, tables)
        }
        Expr::Collate(_, name) => Some(name.as_str().to_ascii_uppercase()),
        column @ Expr::Qualified(..) => {
            tables.kind(column)?;
            Some(tables.collation(column)?.to_ascii_uppercase())
        }
        Expr::MergedColumn(_) | Expr::Parenthesized(_) => None,
        _ => Some("BINARY".to_owned()),
    }
}
