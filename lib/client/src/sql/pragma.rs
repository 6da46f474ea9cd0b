//! PRAGMA statements with a value or an argument.

use ferrolite_sql_text::lexer::{Lexeme, LexemeKind};

/// `PRAGMA name = value` or `PRAGMA name(value)`.
#[derive(Debug)]
pub(crate) struct Assignment<'w, 't> {
    name: &'t str,
    /// The tokens after `=` or `(`.
    value: &'w [Lexeme<'t>],
}

impl<'w, 't> Assignment<'w, 't> {
    /// Examines the first tokens of a statement.
    pub(crate) fn of(words: &'w [Lexeme<'t>]) -> Option<Self> {
        let (pragma, name, operator, value) = match words {
            [pragma, _, dot, name, operator, value @ ..] if dot.is(".") => {
                (pragma, name, operator, value)
            }
            [pragma, name, operator, value @ ..] => (pragma, name, operator, value),
            _ => return None,
        };
        let name = name.inner();
        (pragma.is("PRAGMA") && operator.is_any(&["=", "("])).then_some(Self { name, value })
    }

    /// Whether the PRAGMA has this name.
    pub(crate) fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }

    /// Returns the value if it is a boolean that nothing else follows.
    pub(crate) fn boolean(&self) -> Option<bool> {
        let (value, rest) = self.value.split_first()?;
        let is_end = |token: &Lexeme<'_>| token.is(")") || token.kind == LexemeKind::Semicolon;
        match value.inner().to_ascii_lowercase().as_str() {
            _ if !rest.iter().all(is_end) => None,
            "1" | "on" | "yes" | "true" => Some(true),
            "0" | "off" | "no" | "false" => Some(false),
            _ => None,
        }
    }
}
