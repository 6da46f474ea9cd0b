//! The stored text of CREATE VIRTUAL TABLE.
//!
//! When the engine opens a database, it scans this text without a lexer, and an error makes the whole database
//! unreadable. It expects the lower-case name of the module one byte after the first `USING`. After the first
//! parenthesis, apostrophes must come in pairs, and each pair must end an argument. Applications search the text too, so
//! it is changed only where it violates these rules:
//!
//! ```sql
//! CREATE VIRTUAL TABLE t using FTS5(a)      -- t USING fts5 /* using FTS5 */(a)
//! CREATE VIRTUAL TABLE t USING fts5("a'b")  -- t USING fts5 /* written: t USING fts5%28"a%27b"%29 */('a''b')
//! ```
//!
//! The comment lets clients read the text [as written](as_written). Its second form has all that follows the prefix, percent-encoded.

use ferrolite_search::Definition;
use ferrolite_sql_text::lexer::{Lexeme, Scanner};
use ferrolite_sql_text::literal;
use limbo_core::{Dialect as _, LimboError, SqliteDialect};

const PREFIX: &str = "CREATE VIRTUAL TABLE ";
const USING: &str = "USING";
const WRITTEN: &str = "written: ";
const ESCAPES: [(&str, &str); 5] = [
    ("%", "%25"),
    ("'", "%27"),
    ("(", "%28"),
    (")", "%29"),
    ("*", "%2A"),
];

/// Returns the text to store for a CREATE VIRTUAL TABLE. As in SQLite, it has no IF NOT EXISTS and no qualifier.
pub fn loadable_text(sql: &str) -> Result<String, LimboError> {
    let text =
        respelled(as_written(sql).as_deref().unwrap_or(sql)).filter(|text| is_loadable(text));
    text.ok_or_else(|| {
        LimboError::ParseError(format!(
            "the quoting in this definition of a virtual table is not supported; remove the apostrophes from its names: {sql}"
        ))
    })
}

fn respelled(sql: &str) -> Option<String> {
    let definition = Definition::parse("main", sql)?;
    let tokens: Vec<_> = Scanner::new(sql).take_while(|it| !it.is(";")).collect();
    let position = tokens.iter().position(|token| token.is(USING))?;
    let [name, using, module, ..] = tokens.get(position.checked_sub(1)?..)? else {
        return None;
    };
    let whole = sql.get(name.start..tokens.last()?.end())?;
    let gap = sql.get(name.end()..using.start)?;
    let gap = if gap.trim_ascii().is_empty() {
        gap
    } else {
        " "
    };
    let name = match name.text {
        text if text.contains('(') => literal::identifier(&definition.name),
        text => text.to_owned(),
    };
    let name = match name.contains(USING) {
        true => name.to_ascii_lowercase(),
        false => name,
    };
    let module_name = definition.module.to_ascii_lowercase();
    let clause = format!("{USING} {module_name}");
    let spelled = sql.get(using.start..module.end())?;
    let head = match spelled != clause && is_spelling(spelled, &module_name) {
        true => format!("{PREFIX}{name}{gap}{clause} /* {spelled} */"),
        false => format!("{PREFIX}{name}{gap}{clause}"),
    };
    let written = sql.get(module.end()..tokens.last()?.end())?;
    let text = format!("{head}{written}");
    let arguments = if written.starts_with(['/', '-']) || !is_loadable(&text) {
        let arguments: Vec<_> = definition.arguments.iter().map(|it| requoted(it)).collect();
        format!("({})", arguments.join(", "))
    } else if whole == format!("{name}{gap}{spelled}{written}")
        && is_spelling(spelled, &module_name)
    {
        return Some(text);
    } else {
        written.to_owned()
    };
    let escaped = ESCAPES
        .iter()
        .fold(whole.to_owned(), |text, (plain, code)| {
            text.replace(plain, code)
        });
    Some(format!(
        "{PREFIX}{name}{gap}{clause} /* {WRITTEN}{escaped} */{arguments}"
    ))
}

/// Returns a stored text as it was written, if that differs.
pub fn as_written(sql: &str) -> Option<String> {
    let (head, module, comment, rest) = split(sql)?;
    let Some(escaped) = comment.strip_prefix(WRITTEN) else {
        return is_spelling(comment, module).then(|| format!("{head}{comment}{rest}"));
    };
    let whole = ESCAPES
        .iter()
        .rfold(escaped.to_owned(), |text, (plain, code)| {
            text.replace(code, plain)
        });
    // The table may have been renamed since.
    let (old, new) = (Scanner::new(&whole).next()?, Scanner::new(head).last()?);
    let name = if old.value().eq_ignore_ascii_case(&new.value()) {
        old.text
    } else {
        new.text
    };
    let written = format!("{PREFIX}{name}{}", whole.get(old.end()..)?);
    // A client's own comment must not pass for the definition.
    let stored = respelled(&written)?;
    let is_genuine = stored.ends_with(rest) && stored.contains(&format!("{USING} {module}"));
    is_genuine.then_some(written)
}

/// Returns the text before USING, the module, the content of the comment after it, and the rest.
fn split(sql: &str) -> Option<(&str, &str, &str, &str)> {
    let mut tokens = sql.starts_with(PREFIX).then(|| Scanner::new(sql))?;
    let (using, module) = (tokens.find(|it| it.is(USING))?, tokens.next()?);
    let (comment, rest) = sql
        .get(module.end()..)?
        .strip_prefix(" /* ")?
        .split_once(" */")?;
    Some((sql.get(..using.start)?, module.text, comment, rest))
}

/// Whether a text consists of USING and the name of a module, with any letter case, spacing and quotes.
fn is_spelling(text: &str, module: &str) -> bool {
    let words: Vec<_> = text.split_ascii_whitespace().collect();
    let [using, name] = *words else {
        return false;
    };
    let name = name.trim_matches(['"', '`', '[', ']']);
    using.eq_ignore_ascii_case(USING) && name.eq_ignore_ascii_case(module)
}

/// Returns an argument without comments, and with a string literal only as its last token.
fn requoted(argument: &str) -> String {
    if has_valid_quotes(argument) {
        return argument.to_owned();
    }
    let (mut text, mut end) = (String::new(), 0);
    for token in Scanner::new(argument) {
        if token.start > end {
            text.push(' ');
        }
        end = token.end();
        text.push_str(&requoted_token(&token, end == argument.len()));
    }
    text
}

fn requoted_token(token: &Lexeme<'_>, is_last: bool) -> String {
    match token.is_quoted() && token.text.contains('\'') {
        true if is_last => literal::text(&token.value()),
        true => literal::identifier(&token.value()),
        false => token.text.to_owned(),
    }
}

fn is_loadable(text: &str) -> bool {
    let is_scanned = text.split_once('(').is_none_or(|(_, rest)| {
        let arguments = rest.rsplit_once(')');
        arguments.is_some_and(|(arguments, _)| has_valid_quotes(arguments))
    });
    is_scanned && SqliteDialect.parse(text).is_ok()
}

/// Returns whether each closing apostrophe is doubled or ends an argument.
fn has_valid_quotes(mut text: &str) -> bool {
    while let Some((_, opened)) = text.split_once('\'') {
        let Some((_, rest)) = opened.split_once('\'') else {
            return false;
        };
        let next = rest.trim_start().chars().next();
        if !rest.starts_with('\'') && next.is_some_and(|next| next != ',') {
            return false;
        }
        text = rest;
    }
    true
}
