//! A matcher for LIKE and GLOB patterns that can be interrupted.

use ferrolite_sql_runtime::budget::check_interrupt;

use super::arguments::Result;

/// SQLite's limit on the length of a pattern.
pub const MAX_PATTERN_BYTES: usize = 50_000;

/// Comparisons between two checks for an interrupt.
const CHECK_INTERVAL: usize = 1 << 13;

/// Whether LIKE distinguishes upper and lower case in ASCII letters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Case {
    Sensitive,
    Ignored,
}

pub(crate) struct Pattern(Vec<Piece>);

enum Piece {
    /// `%` or `*`
    Any,
    /// `_` or `?`
    One,
    Exactly(char),
    EitherCase(char),
    /// `[a-z]` or `[^a-z]`
    Set {
        inverted: bool,
        ranges: Vec<(char, char)>,
    },
    /// The pattern ends with its escape character, or inside a set.
    Nothing,
}

impl Pattern {
    pub(crate) fn like(pattern: &str, escape: Option<char>, case: Case) -> Self {
        let literal = match case {
            Case::Sensitive => Piece::Exactly,
            Case::Ignored => Piece::EitherCase,
        };
        let mut characters = pattern.chars();
        let pieces = std::iter::from_fn(|| {
            Some(match characters.next()? {
                c if Some(c) == escape => characters.next().map_or(Piece::Nothing, literal),
                '%' => Piece::Any,
                '_' => Piece::One,
                c => literal(c),
            })
        });
        Self(pieces.collect())
    }

    pub(crate) fn glob(pattern: &str) -> Self {
        let mut characters = pattern.chars();
        let pieces = std::iter::from_fn(|| {
            Some(match characters.next()? {
                '*' => Piece::Any,
                '?' => Piece::One,
                '[' => set(&mut characters).unwrap_or(Piece::Nothing),
                c => Piece::Exactly(c),
            })
        });
        Self(pieces.collect())
    }

    /// Returns the characters that every match begins with, in lower case if case is ignored.
    pub(crate) fn prefix(&self) -> impl Iterator<Item = char> {
        self.0.iter().map_while(|piece| match piece {
            Piece::Exactly(c) => Some(*c),
            Piece::EitherCase(c) => Some(c.to_ascii_lowercase()),
            _ => None,
        })
    }

    pub(crate) fn matches(&self, text: &str) -> Result<bool> {
        // Where to continue after a mismatch: the piece after the last wildcard, and the text after what the wildcard covers.
        let mut retry = None;
        let (mut at, mut rest) = (0, text.chars());
        let mut steps = 0;
        loop {
            if steps > CHECK_INTERVAL {
                steps = 0;
                check_interrupt()?;
            }
            steps += 1;
            let piece = self.0.get(at);
            at += 1;
            if matches!(piece, Some(Piece::Any)) {
                if at == self.0.len() {
                    return Ok(true);
                }
                retry = Some((at, rest.clone()));
                continue;
            }
            let is_match = match (piece, rest.next()) {
                (None, None) => return Ok(true),
                (Some(Piece::One), Some(_)) => true,
                (Some(Piece::Exactly(wanted)), Some(next)) => *wanted == next,
                (Some(Piece::EitherCase(wanted)), Some(next)) => wanted.eq_ignore_ascii_case(&next),
                (Some(Piece::Set { inverted, ranges }), Some(next)) => {
                    steps += ranges.len();
                    let mut ranges = ranges.iter();
                    ranges.any(|(low, high)| (*low..=*high).contains(&next)) != *inverted
                }
                _ => false,
            };
            if !is_match {
                let Some((piece, uncovered)) = &mut retry else {
                    return Ok(false);
                };
                if uncovered.next().is_none() {
                    return Ok(false);
                }
                (at, rest) = (*piece, uncovered.clone());
            }
        }
    }
}

/// LIKE without an escape character, for short operands in UTF-8. It allocates nothing and cannot be interrupted. A NUL ends an operand.
pub(crate) fn is_like(mut pattern: &[u8], mut text: &[u8]) -> bool {
    fn after_character(text: &[u8]) -> Option<&[u8]> {
        let (first, rest) = text.split_first().filter(|it| *it.0 != 0)?;
        rest.get((first.leading_ones() as usize).saturating_sub(1)..)
    }
    /// Skips the text with which a match of the pattern cannot begin.
    fn candidate<'t>(pattern: &[u8], text: &'t [u8]) -> Option<&'t [u8]> {
        let Some(first) = pattern.first().filter(|it| !matches!(it, b'%' | b'_')) else {
            return Some(text);
        };
        let (lower, upper) = (first.to_ascii_lowercase(), first.to_ascii_uppercase());
        text.get(memchr::memchr3(lower, upper, 0, text)?..)
    }

    // The pattern after the last `%`, and the text after what that covers.
    let mut retry = None;
    loop {
        let next = match (pattern, text) {
            ([b'%'] | [b'%', 0, ..], _) | ([] | [0, ..], [] | [0, ..]) => return true,
            ([b'%', rest @ ..], _) => Some((rest, text)),
            ([b'_', rest @ ..], _) if let Some(after) = after_character(text) => {
                (pattern, text) = (rest, after);
                continue;
            }
            ([wanted, rest @ ..], [found, after @ ..]) if wanted.eq_ignore_ascii_case(found) => {
                (pattern, text) = (rest, after);
                continue;
            }
            _ => retry.and_then(|(rest, covered)| Some((rest, after_character(covered)?))),
        };
        retry = next.and_then(|(rest, text)| Some((rest, candidate(rest, text)?)));
        match retry {
            Some(next) => (pattern, text) = next,
            None => return false,
        }
    }
}

/// Reads a set after its `[`. Returns `None` if it is not closed.
fn set(characters: &mut std::str::Chars<'_>) -> Option<Piece> {
    let mut ranges = Vec::new();
    let mut next = characters.next()?;
    let inverted = next == '^';
    if inverted {
        next = characters.next()?;
    }
    if next == ']' {
        ranges.push((next, next));
        next = characters.next()?;
    }
    let mut low = None;
    while next != ']' {
        match low.take() {
            Some(low) if next == '-' && !characters.as_str().starts_with(']') => {
                ranges.push((low, characters.next()?));
            }
            _ => {
                ranges.push((next, next));
                low = Some(next);
            }
        }
        next = characters.next()?;
    }
    Some(Piece::Set { inverted, ranges })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use limbo_core::Value;

    use super::*;

    /// Patterns that need backtracking, and patterns that cannot match.
    #[test]
    fn case_sensitive_like() {
        for (pattern, text, expected) in [
            ("a%", "abc", true),
            ("A%", "abc", false),
            ("%b%b", "abcb", true),
            ("%b_b", "abcbbb", true),
            ("_ä", "xä", true),
            ("", "", true),
            ("%", "", true),
            ("_", "", false),
            ("a", "ab", false),
            ("10!%", "10%", true),
            ("10!%", "100", false),
            ("x!", "x!", false),
        ] {
            let matches = Pattern::like(pattern, Some('!'), Case::Sensitive).matches(text);
            assert_eq!(matches.unwrap(), expected, "{text} LIKE {pattern}");
        }
    }

    /// The result of LIKE and GLOB does not depend on which matcher the length of the operands selects.
    #[test]
    fn results_are_those_of_the_engine() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut draw = |alphabet: &str, longest: usize| -> String {
            let alphabet: Vec<char> = alphabet.chars().collect();
            let length = random.usize(..=longest);
            (0..length)
                .map(|_| *random.choice(&alphabet).unwrap())
                .collect()
        };
        for _ in 0..50_000 {
            let (pattern, text) = (draw("aAä%%_!", 5), draw("aaAä%!", 4));
            for escape in [None, Some('!')] {
                assert_eq!(
                    Pattern::like(&pattern, escape, Case::Ignored)
                        .matches(&text)
                        .unwrap(),
                    Value::exec_like(&pattern, &text, escape).unwrap(),
                    "{text} LIKE {pattern} ESCAPE {escape:?}"
                );
            }
            let (pattern, text) = (draw("aAäö漢%%%__\0", 6), draw("aaAäö漢_\0", 6));
            assert_eq!(
                is_like(pattern.as_bytes(), text.as_bytes()),
                Value::exec_like(&pattern, &text, None).unwrap(),
                "{text:?} LIKE {pattern:?}"
            );
            let (pattern, text) = (draw("acä**?[[]]^-", 7), draw("abcä]-^", 3));
            assert_eq!(
                Pattern::glob(&pattern).matches(&text).unwrap(),
                Value::exec_glob(&pattern, &text).unwrap(),
                "{text} GLOB {pattern}"
            );
        }
    }
}
