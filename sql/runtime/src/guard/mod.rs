//! Statement guard: classifies each statement and refuses those that a replicated database cannot run.
//!
//! Some statements would leave the replicated state (another file), or take control of the log or the file away from
//! the node (journal mode, checkpoints, page size). They are refused by their leading keywords, before the engine sees
//! them. The guard reads only the first statement and uses the shared lexer, so neither comments nor quotes can hide a
//! statement.

mod nesting;

use std::ops::Range;

use ferrolite_sql_text::lexer::{LexemeKind, Scanner};

use crate::error::{Error, code};
use nesting::Nesting;

/// The kind of a statement, according to its leading keywords.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `BEGIN IMMEDIATE` or `BEGIN EXCLUSIVE`: takes the write lock without writing yet.
    BeginWrite,
    /// `VACUUM`.
    Vacuum,
    /// A query according to its first keyword. It can still write if it begins with WITH.
    Query,
    /// A deferred `BEGIN`.
    Begin,
    /// `SAVEPOINT`, `RELEASE` or `ROLLBACK TO`.
    Control,
    /// `COMMIT` or `END`.
    Commit,
    /// `ROLLBACK` of the whole transaction.
    Rollback,
    /// `INSERT` or `REPLACE`.
    Insert,
    /// `UPDATE` or `DELETE`.
    Change,
    /// `PRAGMA`.
    Pragma,
    /// `ATTACH` or `DETACH`.
    Attach,
    /// Anything else that is allowed.
    Other,
}

impl Kind {
    pub fn is_transaction_control(self) -> bool {
        matches!(
            self,
            Self::Begin | Self::BeginWrite | Self::Control | Self::Commit | Self::Rollback
        )
    }
}

/// Keywords and function names that matter wherever they occur in a statement. An identifier with the same spelling
/// also sets the flag, which at worst disables an optimization.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Marks {
    /// The statement may read the session's counters: `last_insert_rowid()`, `changes()`, `total_changes()`.
    pub observes: bool,
    /// `RETURNING`.
    pub returning: bool,
    /// `ON CONFLICT`: an INSERT that may insert nothing and yet change rows.
    pub conflict: bool,
    /// `OR ROLLBACK`: an error may end the transaction.
    pub(crate) rollback: bool,
    /// `TEMP`, `TEMPORARY`: the statement may involve tables that only its session has.
    pub temporary: bool,
    /// The statement is BEGIN CONCURRENT.
    pub concurrent: bool,
}

impl Marks {
    #[inline]
    fn note(&mut self, word: &str) {
        let is = |marked: &str| word.eq_ignore_ascii_case(marked);
        match word.len() {
            4 => self.temporary |= is("temp"),
            7 => self.observes |= is("changes"),
            8 => {
                self.conflict |= is("conflict");
                self.rollback |= is("rollback");
            }
            9 => {
                self.returning |= is("returning");
                self.temporary |= is("temporary");
            }
            13 => self.observes |= is("total_changes"),
            17 => self.observes |= is("last_insert_rowid"),
            _ => {}
        }
    }
}

/// The result of [`inspect`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inspected {
    pub kind: Kind,
    pub marks: Marks,
    /// The statement's byte range: after any empty statements, and including its semicolon. The engine is given only
    /// this range.
    pub place: Range<usize>,
}

/// The maximum nesting depth of a statement, which is SQLite's limit for expressions.
const MAX_DEPTH: usize = 1000;
/// The maximum nesting depth of subqueries and parenthesized joins. Each level needs far more of the engine's stack.
const MAX_QUERIES: usize = 100;
/// The maximum number of terms in a compound SELECT, as in SQLite.
const MAX_COMPOUND: usize = 500;

/// Classifies the first statement of `sql` and checks its nesting depth.
pub fn inspect(sql: &str) -> Result<Inspected, Error> {
    let (marks, place) = nesting::shallow(sql).map_or_else(|| check_nesting(sql), Ok)?;
    let kind = inspect_words(sql.get(place.clone()).unwrap_or_default())?;
    Ok(Inspected { kind, marks, place })
}

/// Checks the nesting depth of the first statement of `sql`, and returns its marks and its byte range.
fn check_nesting(sql: &str) -> Result<(Marks, Range<usize>), Error> {
    let nesting = Nesting::of(sql);
    let refuse = |message: String| Err(Error::statement(code::ERROR, message));
    if nesting.levels.max(nesting.parentheses) > MAX_DEPTH {
        return refuse(format!(
            "Expression tree is too large (maximum depth {MAX_DEPTH})"
        ));
    }
    if nesting.queries > MAX_QUERIES {
        return refuse(format!(
            "queries are nested too deep (maximum depth {MAX_QUERIES})"
        ));
    }
    if nesting.compound > MAX_COMPOUND {
        return refuse("too many terms in compound SELECT".to_owned());
    }
    if nesting.ends_early {
        return refuse("incomplete input".to_owned());
    }
    Ok((nesting.marks, nesting.place))
}

/// Returns a word in lower case, or nothing if it is longer than `buffer`.
#[inline]
fn lowercase<'b>(word: &str, buffer: &'b mut [u8]) -> &'b [u8] {
    let Some(buffer) = buffer.get_mut(..word.len()) else {
        return &[];
    };
    for (small, byte) in buffer.iter_mut().zip(word.bytes()) {
        *small = byte.to_ascii_lowercase();
    }
    buffer
}

/// Returns whether the first statement of `sql` frees disk space, according to its first keyword.
pub fn frees_space(sql: &str) -> bool {
    let first = Words::of(sql).next().unwrap_or_default();
    ["delete", "drop", "vacuum"]
        .iter()
        .any(|word| first.eq_ignore_ascii_case(word))
}

fn inspect_words(sql: &str) -> Result<Kind, Error> {
    let mut words = Words::of(sql);
    let mut first = words.next().unwrap_or_default();
    let explained = first.eq_ignore_ascii_case("explain");
    if explained {
        first = words.next().unwrap_or_default();
        if first.eq_ignore_ascii_case("query") {
            words.next();
            first = words.next().unwrap_or_default();
        }
    }
    let allow = |kind| Ok(if explained { Kind::Query } else { kind });
    let refuse = |what: &str, why: &str| Err(Error::not_authorized(what, why));
    match lowercase(first, &mut [0; 9]) {
        b"attach" | b"detach" => allow(Kind::Attach),
        b"vacuum" => {
            let into = words.any(|word| word.eq_ignore_ascii_case("into"));
            if into {
                refuse(
                    "VACUUM INTO",
                    "a client cannot write files on a node; use ferrolite export",
                )
            } else {
                allow(Kind::Vacuum)
            }
        }
        b"select" | b"values" | b"with" => allow(Kind::Query),
        b"begin" => match words.next() {
            Some(word)
                if ["immediate", "exclusive"]
                    .iter()
                    .any(|w| word.eq_ignore_ascii_case(w)) =>
            {
                allow(Kind::BeginWrite)
            }
            _ => allow(Kind::Begin),
        },
        b"commit" | b"end" => allow(Kind::Commit),
        b"rollback" => {
            let is_partial = words.any(|word| word.eq_ignore_ascii_case("to"));
            allow(if is_partial {
                Kind::Control
            } else {
                Kind::Rollback
            })
        }
        b"savepoint" | b"release" => allow(Kind::Control),
        b"insert" | b"replace" => allow(Kind::Insert),
        b"update" | b"delete" => allow(Kind::Change),
        b"pragma" => Ok(Kind::Pragma),
        _ => allow(Kind::Other),
    }
}

/// If the first statement of `sql` commits a transaction, returns the byte offset of its end.
#[must_use]
pub fn commit(sql: &str) -> Option<usize> {
    let mut tokens = Scanner::new(sql);
    if !tokens.next()?.is_any(&["commit", "end"]) {
        return None;
    }
    Some(statement_end(tokens))
}

/// Returns the byte offset after the next semicolon, or the length of the input if there is none.
pub fn statement_end(mut tokens: Scanner<'_>) -> usize {
    let semicolon = tokens.find(|token| token.kind == LexemeKind::Semicolon);
    semicolon.map_or_else(|| tokens.offset(), |token| token.end())
}

/// The tokens of a [`Scanner`] up to the first semicolon, each without its enclosing quotes.
pub struct Words<'a> {
    rest: &'a str,
}

impl<'a> Words<'a> {
    pub fn of(sql: &'a str) -> Self {
        Self { rest: sql }
    }
}

impl<'a> Iterator for Words<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        let mut tokens = Scanner::new(self.rest);
        let token = tokens
            .next()
            .filter(|token| token.kind != LexemeKind::Semicolon)?;
        self.rest = tokens.rest();
        Some(token.inner())
    }
}

#[cfg(test)]
mod tests;
