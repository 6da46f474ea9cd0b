//! The literals that a parameter can stand for exactly.

use crate::lexer::{Lexeme, LexemeKind, Scanner};

/// Longer decimals are left to the engine.
const MAX_REAL_BYTES: usize = 40;

/// After these keywords, a minus sign is not an operator.
const BEFORE_SIGNS: &[&str] = &["and", "between", "limit", "offset", "or"];

/// A literal or a parameter of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operand<'t> {
    /// An integer.
    Integer(i64),
    /// The text of a decimal without an exponent. It may have a sign.
    Real(&'t str),
    /// A string without its enclosing quotes. Quotes inside it are doubled.
    Text(&'t str),
    /// An even number of hexadecimal digits.
    Blob(&'t str),
    /// One of the statement's own parameters, counted from 0.
    Parameter(usize),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Found<'t> {
    /// An operand, and its first token after any sign or prefix.
    Value(Operand<'t>, &'t str),
    Other,
}

/// Reads the literal that begins with `token`. Any other number is skipped, so that no part of it passes for a literal.
pub(super) fn read<'t>(
    sql: &'t str,
    token: Lexeme<'t>,
    tokens: &mut Scanner<'t>,
    previous: &str,
) -> Found<'t> {
    let next = tokens.rest().bytes().next().unwrap_or_default();
    let (first, operand) = match token.text.as_bytes() {
        [b'\'', ..] => (token, Some(Operand::Text(token.inner()))),
        [b'x' | b'X'] if next == b'\'' => {
            let quoted = tokens.clone().next().unwrap_or(token);
            if quoted.kind == LexemeKind::Quoted {
                tokens.next();
            }
            (quoted, blob(quoted))
        }
        [b'0'..=b'9', ..] => {
            let operand = number(sql, token.start, token, tokens);
            // The negation of a parameter that is zero has no sign.
            let is_exact = previous != "-" || !matches!(operand, Some(Operand::Real(_)));
            (token, operand.filter(|_| is_exact))
        }
        b"." if next.is_ascii_digit() => (token, number(sql, token.start, token, tokens)),
        b"-" if next.is_ascii_digit() && expects_operand(previous) => {
            let digits = tokens.next().unwrap_or(token);
            (digits, number(sql, token.start, digits, tokens))
        }
        _ => return Found::Other,
    };
    // A digit that follows a parameter directly would become a part of it.
    let is_apart = !tokens.rest().starts_with(|c: char| c.is_ascii_digit());
    match operand.filter(|_| is_apart) {
        Some(operand) => Found::Value(operand, first.text),
        None => Found::Other,
    }
}

fn expects_operand(previous: &str) -> bool {
    matches!(previous, "(" | "," | "=" | "<" | ">" | "+" | "*" | "/")
        || (BEFORE_SIGNS.iter()).any(|it| it.eq_ignore_ascii_case(previous))
}

fn blob(quoted: Lexeme<'_>) -> Option<Operand<'_>> {
    let digits = quoted.inner();
    let is_valid = quoted.kind == LexemeKind::Quoted
        && digits.len().is_multiple_of(2)
        && digits.bytes().all(|it| it.is_ascii_hexdigit());
    is_valid.then_some(Operand::Blob(digits))
}

/// Consumes the tokens of a number that follow `last`. The number begins at the offset `start`.
fn number<'t>(
    sql: &'t str,
    start: usize,
    mut last: Lexeme<'t>,
    tokens: &mut Scanner<'t>,
) -> Option<Operand<'t>> {
    while matches!(
        (last.text.as_bytes(), tokens.rest().as_bytes()),
        (_, [b'.', ..])
            | (b".", [b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' | b'_' | b'$' | 0x80.., ..])
            | (b"+" | b"-", [b'0'..=b'9', ..])
            | ([.., b'e' | b'E'], [b'+' | b'-', b'0'..=b'9', ..])
    ) {
        last = tokens.next()?;
    }
    let text = sql.get(start..last.end())?;
    let Some((whole, fraction)) = text.trim_start_matches('-').split_once('.') else {
        return text.parse().ok().map(Operand::Integer);
    };
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
    let is_plain = is_digits(whole) && is_digits(fraction) && text.len() <= MAX_REAL_BYTES;
    is_plain.then_some(Operand::Real(text))
}
