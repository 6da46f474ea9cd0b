//! Lenient UTF-8 and the character properties of Unicode 6.1. Invalid UTF-8 can decode to any 32-bit number.

use super::tables;

/// The code points `(first..=last).step_by(step)` and their common value, as `(first, last, step, value)`.
pub(super) type Progression = (u32, u32, u8, i32);

fn look_up(table: &[Progression], code: u32) -> Option<i32> {
    let &(first, _, step, value) = table.get(table.partition_point(|run| run.1 < code))?;
    code.checked_sub(first)?
        .is_multiple_of(step.into())
        .then_some(value)
}

/// Returns the code point at `at` and its end. A leading byte consumes all continuation bytes that follow it, and a
/// stray continuation byte is Latin-1.
#[inline]
pub(super) fn decode(text: &[u8], at: usize) -> Option<(u32, usize)> {
    let first = *text.get(at)?;
    let mut end = at + 1;
    if first < 0xc0 {
        return Some((first.into(), end));
    }
    let mut code = u32::from(first) & (0x7f >> first.leading_ones());
    while let Some(byte @ 0x80..0xc0) = text.get(end) {
        code = code << 6 | u32::from(byte & 0x3f);
        end += 1;
    }
    let is_invalid = matches!(code, ..0x80 | 0xd800..=0xdfff | 0xfffe | 0xffff);
    Some((if is_invalid { 0xfffd } else { code }, end))
}

/// Appends a code point, of which at most 21 bits are kept.
#[inline]
pub(super) fn encode(code: u32, out: &mut Vec<u8>) {
    let bits = |shift: u32| (code >> shift & 0x3f) as u8;
    let tail = |shift| 0x80 | bits(shift);
    match code {
        0..0x80 => out.push((code & 0x7f) as u8),
        0x80..0x800 => out.extend([0xc0 | bits(6), tail(0)]),
        0x800..0x1_0000 => out.extend([0xe0 | bits(12), tail(6), tail(0)]),
        _ => out.extend([0xf0 | bits(18) & 7, tail(12), tail(6), tail(0)]),
    }
}

/// Returns whether a code point is a combining mark that continues any token.
#[inline]
pub(super) fn is_diacritic(code: u32) -> bool {
    code >> 8 == 3 && tables::DIACRITICS.contains(&code)
}

/// Case folding, with a level of `remove_diacritics`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Folding {
    CaseOnly,
    SingleDiacritics,
    AllDiacritics,
}

impl Folding {
    pub fn parse(level: &str) -> Option<Self> {
        match level {
            "0" => Some(Self::CaseOnly),
            "1" => Some(Self::SingleDiacritics),
            "2" => Some(Self::AllDiacritics),
            _ => None,
        }
    }

    /// Returns the folded code point, or 0 if it is removed.
    #[inline]
    pub fn apply(self, code: u32) -> u32 {
        if let Ok(byte @ ..0x80) = u8::try_from(code) {
            return byte.to_ascii_lowercase().into();
        }
        let lower = code.wrapping_add_signed(look_up(tables::CASE_FOLDS, code).unwrap_or(0));
        let letters = match self {
            Self::CaseOnly => return lower,
            Self::SingleDiacritics => tables::BASE_LETTERS_1,
            Self::AllDiacritics => tables::BASE_LETTERS_2,
        };
        look_up(letters, lower).map_or(lower, i32::cast_unsigned)
    }
}

/// A set of general categories. Bit 0 stands for code points without a category, which any non-empty list includes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Categories(u32);

impl Categories {
    /// Parses a list such as `L* Nd`. Only the first two characters of a name count.
    pub fn parse(list: &str) -> Option<Self> {
        let mut set = 0;
        for word in list.split([' ', '\t']).filter(|word| !word.is_empty()) {
            let word = word.get(..2)?;
            let prefix = word.strip_suffix('*').unwrap_or(word);
            let named = (1..)
                .zip(tables::CATEGORY_NAMES)
                .filter(|(_, name)| name.starts_with(prefix));
            set |= 1 | named.map(|(bit, _)| 1 << bit).reduce(|a, b| a | b)?;
        }
        Some(Self(set))
    }

    pub fn contains(self, code: u32) -> bool {
        let after = tables::CATEGORIES.partition_point(|run| run >> 8 <= code);
        let run = tables::CATEGORIES.get(after.wrapping_sub(1));
        run.is_some_and(|run| self.0 >> (run & 31) & 1 == 1)
    }
}
