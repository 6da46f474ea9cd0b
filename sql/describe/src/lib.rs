//! Infers the type and the nullability of a statement's result columns, for drivers that check queries at compile time.
//!
//! The crate needs the parser, but not the engine. The caller supplies the [`Catalog`] one relation at a time, as
//! [`describe`] asks for it. Whatever the crate does not understand is nullable and has no type.

mod expression;
mod functions;
mod select;
#[cfg(test)]
mod tests;

use std::collections::HashMap;

use turso_parser::ast::{Cmd, Stmt};
use turso_parser::parser::Parser;

use self::select::Context;

/// What is known of the values of a column or an expression.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inferred {
    /// A declared type, or the name of a storage class.
    pub type_name: Option<String>,
    /// False only if no value can be NULL.
    pub is_nullable: bool,
}

/// A column of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// The column's name.
    pub name: String,
    /// Its declared type and nullability.
    pub values: Inferred,
    /// Whether `*` omits it.
    pub is_hidden: bool,
}

/// What a name in FROM refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Relation {
    /// A table or a table-valued function.
    Table(Vec<Column>),
    /// A view, with its CREATE VIEW statement.
    View(String),
}

/// The name of a relation, in lowercase.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct RelationName {
    /// The database, if the statement names it.
    pub schema: Option<String>,
    /// The table or view.
    pub name: String,
}

/// The relations that have been looked up.
pub type Catalog = HashMap<RelationName, Relation>;

/// Returns the result columns of one valid statement. The list is empty unless the statement is a query or has RETURNING.
///
/// # Errors
/// Returns a relation that the caller must add to the catalog before it calls again.
pub fn describe(sql: &str, catalog: &Catalog) -> Result<Vec<Inferred>, RelationName> {
    let context = Context::new(catalog);
    let columns = match parse(sql) {
        Some(Stmt::Select(select)) => context.select(&select)?,
        Some(Stmt::Update(update)) => {
            context.returning(update.with.as_ref(), &update.tbl_name, &update.returning)?
        }
        Some(
            Stmt::Insert {
                with,
                tbl_name,
                returning,
                ..
            }
            | Stmt::Delete {
                with,
                tbl_name,
                returning,
                ..
            },
        ) => context.returning(with.as_ref(), &tbl_name, &returning)?,
        _ => Vec::new(),
    };
    let settled = |mut values: Inferred| {
        values.type_name.take_if(|it| it == ADAPTABLE);
        values
    };
    Ok(columns
        .into_iter()
        .map(|column| settled(column.values))
        .collect())
}

fn parse(sql: &str) -> Option<Stmt> {
    match Parser::new(sql.as_bytes()).next_cmd() {
        Ok(Some(Cmd::Stmt(statement))) => Some(statement),
        _ => None,
    }
}

/// The type name of an [adaptable](Inferred::adaptable) value, which no result has.
const ADAPTABLE: &str = "?";

impl Inferred {
    /// Any value.
    pub const UNKNOWN: Self = Self {
        type_name: None,
        is_nullable: true,
    };

    /// NULL or a parameter, which takes the type of what it is combined with.
    fn adaptable() -> Self {
        Self::new(ADAPTABLE, true)
    }

    fn is_adaptable(&self) -> bool {
        self.type_name.as_deref() == Some(ADAPTABLE)
    }

    fn new(type_name: &str, is_nullable: bool) -> Self {
        Self {
            type_name: Some(type_name.to_owned()),
            is_nullable,
        }
    }

    fn nullable_if(mut self, is_nullable: bool) -> Self {
        self.is_nullable |= is_nullable;
        self
    }

    /// The values of either. They are integers only if both are, because decoding would cut off a fraction.
    fn or(self, other: Self) -> Self {
        let is_nullable = self.is_nullable || other.is_nullable;
        let prefers_other = match (self.is_integer(), other.is_integer()) {
            _ if self.is_adaptable() || other.is_adaptable() => self.is_adaptable(),
            (true, false) => true,
            (_, true) => false,
            (false, false) => self.type_name.is_none(),
        };
        let chosen = if prefers_other { other } else { self };
        chosen.nullable_if(is_nullable)
    }

    fn is_integer(&self) -> bool {
        self.is_named(&["INT", "BOOL"])
    }

    fn is_real(&self) -> bool {
        !self.is_integer() && self.is_named(&["REAL", "FLOA", "DOUB"])
    }

    fn is_named(&self, parts: &[&str]) -> bool {
        let name = self.type_name.as_deref().unwrap_or_default();
        let name = name.to_ascii_uppercase();
        parts.iter().any(|part| name.contains(part))
    }
}
