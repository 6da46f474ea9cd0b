//! What a statement cache needs to know: whether a compiled statement is still valid, and whether it can serve statements
//! with other literals.

use std::collections::BTreeSet;

use ferrolite_sql_bytecode::plans;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_text::lexer::Scanner;

use super::{Session, Statement};

impl Session {
    /// Returns whether preparing the statement again would have the same result. If in doubt, returns false.
    #[must_use]
    pub fn is_current(&self, statement: &Statement) -> bool {
        if !statement.is_ordinary()
            || self.database.is_closed()
            || self.transaction.is_lost()
            || self.has_other_schemas()
        {
            return false;
        }
        self.connection.maybe_update_schema();
        let program = statement.inner.get_program().prepared();
        statement.findings.schema_version == Some(self.schema_version())
            && program.is_compatible_with(&self.connection)
            && !self.lacks_schema_of_snapshot()
    }

    /// Returns whether the session has temporary objects or attached databases.
    #[must_use]
    pub fn has_other_schemas(&self) -> bool {
        self.has_attachments() || self.client.temporary.schema().is_some()
    }

    /// Returns the tokens of the literals in partial indexes and in indexes on expressions. A statement can use such an index
    /// only if it has the same literals.
    #[must_use]
    pub fn indexed_literals(&self) -> BTreeSet<String> {
        let (schema, mut literals) = (self.connection.current_schema(), BTreeSet::new());
        for index in schema.indexes(MAIN) {
            let keys = index.columns.iter().flat_map(|column| &column.expr);
            for text in keys.chain(&index.where_clause).map(ToString::to_string) {
                let tokens = Scanner::new(&text).map(|token| token.text);
                let is_literal = |c: char| c == '\'' || c.is_ascii_digit();
                literals.extend(
                    tokens
                        .filter(|it| it.starts_with(is_literal))
                        .map(str::to_owned),
                );
            }
        }
        literals
    }
}

impl Statement {
    /// Returns whether both statements read the same tables and indexes, in the same order and in the same way.
    #[must_use]
    pub fn has_plan_of(&self, other: &Self) -> bool {
        let (own, other) = (self.inner.get_program(), other.inner.get_program());
        plans::are_same(own.prepared(), other.prepared())
    }
}

/// Returns the value of a [decimal literal](ferrolite_sql_text::shape::Operand::Real), exactly as in a statement.
#[must_use]
pub fn parse_decimal(literal: &str) -> Option<f64> {
    limbo_core::numeric::str_to_f64(literal).map(f64::from)
}
