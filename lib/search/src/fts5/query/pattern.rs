//! Turns a LIKE or GLOB pattern into a query on a trigram index.

use super::{Expression, Phrase};
use crate::fts5::index::Detail;
use crate::fts5::options::Options;
use crate::fts5::words::before_nul;
use crate::{Operator, Result};

/// Returns a query for the rows that contain all literal parts of the pattern, or `None` if no part has a trigram.
pub(in crate::fts5) fn from_pattern(
    options: &Options,
    operator: Operator,
    pattern: &str,
    column: usize,
) -> Result<Option<Expression>> {
    let wildcards: &[char] = match operator {
        Operator::Glob => &['*', '?', '['],
        _ => &['%', '_'],
    };
    let mut operands = Vec::new();
    let mut rest = before_nul(pattern);
    while !rest.is_empty() {
        let (literal, wildcard) = rest.split_at(rest.find(wildcards).unwrap_or(rest.len()));
        rest = skip_wildcard(wildcard).unwrap_or_default();
        let mut phrase = Phrase::default();
        phrase.append(&options.tokenizer, literal)?;
        if options.detail != Detail::Full {
            let single = |term| Phrase {
                terms: vec![term],
                ..Phrase::default()
            };
            operands.extend(phrase.terms.into_iter().map(single).map(Expression::phrase));
        } else if !phrase.terms.is_empty() {
            operands.push(Expression::phrase(phrase));
        }
    }
    let mut query = Expression::all(operands);
    if options.detail != Detail::None
        && let Some(query) = &mut query
    {
        query.restrict(&[column].into());
    }
    Ok(query)
}

fn skip_wildcard(text: &str) -> Option<&str> {
    let Some(class) = text.strip_prefix('[') else {
        return text.get(1..);
    };
    // The first member of a character class may be `]`.
    let mut members = class.strip_prefix('^').unwrap_or(class).chars();
    members.next();
    Some(members.as_str().split_once(']')?.1)
}
