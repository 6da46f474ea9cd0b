//! Follows the clauses of a statement, to tell where its literals may become parameters.

use crate::lexer::{Lexeme, LexemeKind};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Clause {
    /// Tables and names. Only their subqueries have slots.
    #[default]
    Sources,
    /// Conditions, new values and limits.
    Values,
    /// HAVING. An aggregate in it may have to equal one in the result.
    Having,
    /// The text matters, also in subqueries: result columns, and terms of ORDER BY and GROUP BY.
    Verbatim,
}

/// The state inside one pair of parentheses.
#[derive(Debug, Clone, Copy, Default)]
struct Level {
    clause: Clause,
    /// The operand of LIKE or a similar operator has begun.
    is_pattern: bool,
    /// An enclosing level rules out slots.
    is_closed: bool,
}

#[derive(Debug, Default)]
pub(super) struct Clauses<'t> {
    current: Level,
    enclosing: Vec<Level>,
    previous: &'t str,
}

impl<'t> Clauses<'t> {
    /// Returns the last token, or `?` after a value.
    pub(super) fn previous(&self) -> &'t str {
        self.previous
    }

    pub(super) fn allows_slots(&self) -> bool {
        let level = self.current;
        matches!(level.clause, Clause::Values | Clause::Having)
            && !level.is_pattern
            && !level.is_closed
    }

    pub(super) fn pass_value(&mut self) {
        self.previous = "?";
    }

    pub(super) fn pass(&mut self, token: Lexeme<'t>) {
        match token.text {
            "(" => self.open(),
            ")" => self.current = self.enclosing.pop().unwrap_or(self.current),
            word if token.kind == LexemeKind::Word && self.previous != "." => self.pass_word(word),
            _ => {}
        }
        self.previous = token.text;
    }

    fn open(&mut self) {
        self.enclosing.push(self.current);
        let is_group = ["(", "having", "and", "or"];
        self.current.is_closed |= self.current.is_pattern
            || match self.current.clause {
                Clause::Verbatim => true,
                Clause::Having => {
                    !(is_group.iter()).any(|it| it.eq_ignore_ascii_case(self.previous))
                }
                Clause::Sources | Clause::Values => false,
            };
    }

    /// Only reserved words lead to slots. The others may be names, which at worst costs some slots.
    fn pass_word(&mut self, word: &str) {
        let mut buffer = [0; "returning".len()];
        let Some(lowercase) = buffer.get_mut(..word.len()) else {
            return;
        };
        lowercase.copy_from_slice(word.as_bytes());
        lowercase.make_ascii_lowercase();
        let level = &mut self.current;
        level.clause = match &*lowercase {
            b"select" | b"returning" | b"order" | b"group" | b"window" => Clause::Verbatim,
            b"from" if self.previous.eq_ignore_ascii_case("distinct") => return,
            b"from" | b"join" => Clause::Sources,
            b"where" | b"on" | b"set" | b"values" | b"limit" => Clause::Values,
            b"having" => Clause::Having,
            b"and" | b"or" => level.clause,
            b"like" | b"glob" | b"match" | b"regexp" => return level.is_pattern = true,
            _ => return,
        };
        level.is_pattern = false;
    }
}
