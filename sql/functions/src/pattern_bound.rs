//! The range of strings that begin with the literal prefix of a LIKE or GLOB pattern.
//!
//! ```sql
//! SELECT ferrolite_pattern_start('like', 'Ab%'), ferrolite_pattern_end('like', 'Ab%')    -- 'ab', 'ac'
//! ```
//!
//! The arguments are the [`Kind`], the pattern, and an optional escape character. The end is exclusive. If the pattern
//! has no such prefix, the range contains all strings, and its end is the empty blob.

use limbo_core::Value;
use turso_parser::ast::{Expr, Literal};

use super::{Case, Pattern};

pub const START: &str = "ferrolite_pattern_start";
pub const END: &str = "ferrolite_pattern_end";

/// The syntax of a pattern, and the collation of its range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// LIKE, with a range in NOCASE order.
    Like,
    /// LIKE that distinguishes case, with a range in BINARY order.
    SensitiveLike,
    /// GLOB, with a range in BINARY order.
    Glob,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Like => "like",
            Self::SensitiveLike => "sensitive",
            Self::Glob => "glob",
        }
    }

    /// Returns the start of the range, and its end unless the prefix is empty.
    pub fn range(self, pattern: &str, escape: Option<char>) -> (String, Option<String>) {
        let pattern = match self {
            Self::Like => Pattern::like(pattern, escape, Case::Ignored),
            Self::SensitiveLike => Pattern::like(pattern, escape, Case::Sensitive),
            Self::Glob => Pattern::glob(pattern),
        };
        // A NUL may end a string, and the replacement character matches invalid bytes.
        let is_regular = |c: &char| !['\0', char::REPLACEMENT_CHARACTER, char::MAX].contains(c);
        let start: String = pattern.prefix().take_while(is_regular).collect();
        let mut end = start.clone();
        let next = end.pop().and_then(|last| (last..=char::MAX).nth(1));
        end.extend(next);
        (start, next.map(|_| end))
    }
}

/// Builds the smallest blob, which is greater than every string.
pub fn empty_blob() -> Expr {
    blob(&[])
}

pub fn blob(bytes: &[u8]) -> Expr {
    let digits: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    Expr::Literal(Literal::Blob(format!("x'{}'", digits.concat())))
}

/// Executes [`START`] or [`END`].
pub(crate) fn run(name: &str, arguments: &[Value]) -> Value {
    let text = |nth: usize| arguments.get(nth).and_then(Value::to_text);
    let mut kinds = [Kind::Like, Kind::SensitiveLike, Kind::Glob].into_iter();
    let kind = kinds.find(|kind| Some(kind.name()) == text(0));
    let pattern = text(1).filter(|it| it.len() <= super::MAX_PATTERN_BYTES);
    let escape = text(2).and_then(|escape| escape.chars().next());
    let range = kind.zip(pattern).map(|(kind, it)| kind.range(it, escape));
    match (name, range.unwrap_or_default()) {
        (START, (start, _)) => Value::build_text(start),
        (_, (_, Some(end))) => Value::build_text(end),
        (_, (_, None)) => Value::Blob(Vec::new()),
    }
}
