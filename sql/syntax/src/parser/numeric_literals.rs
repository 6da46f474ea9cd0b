//! Digit separators: an underscore in a number must stand between two digits.
//!
//! ```sql
//! SELECT 1e_4        -- unrecognized token: "1e_4"
//! ```
//!
//! The engine accepts one at the start of an exponent. After a decimal point it ends the number, and begins an alias.

use turso_parser::token::TokenType;

use super::deep_expressions::tokens;
use crate::ast::visit::{Result, refuse};

/// Whether a text may have a misplaced separator.
pub fn may_apply(sql: &str) -> bool {
    sql.match_indices('_').any(|(at, _)| {
        matches!(
            sql.as_bytes().get(..at).unwrap_or_default(),
            [.., b'0'..=b'9', b'.']
                | [.., b'0'..=b'9' | b'.', b'e' | b'E']
                | [.., b'0'..=b'9' | b'.', b'e' | b'E', b'+' | b'-']
        )
    })
}

pub fn check(sql: &str) -> Result {
    for (kind, range) in tokens(sql).map_while(|token| token) {
        let (Some(number), Some(rest)) = (sql.get(range.clone()), sql.get(range.end..)) else {
            continue;
        };
        if kind != TokenType::TK_FLOAT || !(may_apply(number) || rest.starts_with('_')) {
            continue;
        }
        // SQLite's token ends before a sign that no digit follows.
        let word = rest.split(|it: char| it != '_' && !it.is_alphanumeric());
        let whole = format!("{number}{}", word.take(1).collect::<String>());
        let token = whole.split(['+', '-']).next().unwrap_or_default();
        return refuse(format!("unrecognized token: \"{token}\""));
    }
    Ok(())
}
