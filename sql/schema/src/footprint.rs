//! Estimates of the memory that the engine needs for a schema.
//!
//! The engine parses all definitions when it opens a database, and parses or copies them again in a schema change. Neither
//! can be stopped, so the memory is reserved beforehand.

use ferrolite_pager::validate::{self, Source};
use ferrolite_sql_text::lexer::Scanner;

/// The memory for a token of an expression or a query, and for one of a column definition.
const AST_TOKEN_BYTES: u64 = 256;
const COLUMN_TOKEN_BYTES: u64 = 32;
const TEXT_COPIES: u64 = 2;
/// The estimate for a definition that is too long to be read in advance.
const LONG_DEFINITION_BYTES: u64 = 8 << 20;

/// Returns the memory for one parsed copy of a definition.
pub fn of_definition(sql: &str) -> u64 {
    let (mut depth, mut is_table, mut bytes) = (0_u32, false, sql.len() as u64 * TEXT_COPIES);
    for (position, token) in Scanner::new(sql).enumerate() {
        is_table |= position < 3 && token.is("table");
        depth = match token.text {
            "(" => depth + 1,
            ")" => depth.saturating_sub(1),
            _ => depth,
        };
        bytes += match is_table && depth < 2 {
            true => COLUMN_TOKEN_BYTES,
            false => AST_TOKEN_BYTES,
        };
    }
    bytes
}

/// Returns the estimated memory that the engine needs for the schema of a database file, in bytes. It is 0 if the schema
/// cannot be read.
pub fn schema_footprint(file: &(impl Source + ?Sized)) -> u64 {
    let entries = validate::schema(file).unwrap_or_default();
    let bytes = entries.iter().map(|entry| match &entry.sql {
        Some(sql) => of_definition(sql),
        None if entry.name.starts_with("sqlite_autoindex") => 0,
        None => LONG_DEFINITION_BYTES,
    });
    bytes.sum()
}
