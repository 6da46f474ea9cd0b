//! `regexp_replace(text, pattern, replacement)`, which replaces every match.

use ferrolite_sql_runtime::budget::{admit_value, check_cancelled};
use limbo_core::{Connection, Value};
use regex::Regex;

use super::{content, invalid, shown};
use crate::arguments::{Arguments, Result, account, admit_scratch};
use crate::search::regexp;

/// In a longer text, the search for one match can take a noticeable time.
const LONG_BYTES: usize = 4096;

/// A part of a replacement.
enum Piece<'a> {
    Literal(&'a str),
    Group(usize),
}

pub(super) fn run(_: &Connection, arguments: Arguments<'_>) -> Result<Value> {
    let [Some(text), Some(pattern), Some(replacement)] =
        [0, 1, 2].map(|index| content(arguments.get(index)))
    else {
        return Ok(Value::Null);
    };
    let [Ok(text), Ok(pattern), Ok(replacement)] =
        [&text, &pattern, &replacement].map(|it| str::from_utf8(it))
    else {
        return Err(invalid("an argument is not valid UTF-8"));
    };
    regexp::with_compiled(pattern, text.len(), |regex| {
        replace(regex, text, &pieces(regex, replacement)?).map(Value::build_text)
    })?
}

fn replace(regex: &Regex, text: &str, pieces: &[Piece<'_>]) -> Result<String> {
    let (mut output, mut copied) = (String::new(), 0);
    for groups in regex.captures_iter(text) {
        if text.len() > LONG_BYTES {
            check_cancelled()?;
        }
        let whole = groups.get_match();
        append(&mut output, text.get(copied..whole.start()).unwrap_or(""))?;
        copied = whole.end();
        for piece in pieces {
            let part = match piece {
                Piece::Literal(literal) => literal,
                Piece::Group(index) => groups.get(*index).map_or("", |it| it.as_str()),
            };
            append(&mut output, part)?;
        }
    }
    append(&mut output, text.get(copied..).unwrap_or(""))?;
    Ok(output)
}

fn append(output: &mut String, part: &str) -> Result {
    account(part.len())?;
    let size = output.len().saturating_add(part.len());
    if size > output.capacity() {
        admit_value(size)?;
    }
    output.push_str(part);
    Ok(())
}

/// Parses `$1`, `${1}`, `${name}` and `$$`. The library would replace a group that does not exist with nothing.
fn pieces<'a>(regex: &Regex, replacement: &'a str) -> Result<Vec<Piece<'a>>> {
    let references = replacement.matches('$').count();
    admit_scratch(references.saturating_mul(4 * size_of::<Piece<'_>>()))?;
    let (mut pieces, mut rest) = (Vec::new(), replacement);
    while let Some((literal, after)) = rest.split_once('$') {
        pieces.push(Piece::Literal(literal));
        let (name, tail) = match after.strip_prefix('{').and_then(|it| it.split_once('}')) {
            Some(braced) => braced,
            None => after.split_at(after.bytes().take_while(u8::is_ascii_digit).count()),
        };
        if name.is_empty() {
            pieces.push(Piece::Literal("$"));
            rest = after.strip_prefix('$').unwrap_or(after);
            continue;
        }
        let number = name.parse().ok().filter(|it| *it < regex.captures_len());
        let index = number.or_else(|| regex.capture_names().position(|it| it == Some(name)));
        let missing = || invalid(format!("the pattern has no group {}", shown(name)));
        pieces.push(Piece::Group(index.ok_or_else(missing)?));
        rest = tail;
    }
    pieces.push(Piece::Literal(rest));
    Ok(pieces)
}
