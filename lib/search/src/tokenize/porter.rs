//! Porter's stemming algorithm, with its later rules for `bli` and `logi`.
//!
//! FTS3 and FTS5 differ in which tokens they stem, in whether a suffix may be the whole word, and in whether `yy` is
//! always a double consonant.

use super::Family;

/// Suffixes and their replacements. Only the first matching suffix is considered.
type Rules = &'static [(&'static str, &'static str)];

/// The rules of steps 2 to 4 for words that end with `last`.
#[rustfmt::skip]
fn rules(step: u8, last: u8) -> Rules {
    match (step, last) {
        (2, b'i') => &[
            ("enci", "ence"), ("anci", "ance"), ("logi", "log"), ("bli", "ble"), ("alli", "al"), ("entli", "ent"),
            ("eli", "e"), ("ousli", "ous"), ("aliti", "al"), ("iviti", "ive"), ("biliti", "ble"),
        ],
        (2, b'l') => &[("ational", "ate"), ("tional", "tion")],
        (2, b'm') => &[("alism", "al")],
        (2, b'n') => &[("ization", "ize"), ("ation", "ate")],
        (2, b'r') => &[("izer", "ize"), ("ator", "ate")],
        (2, b's') => &[("iveness", "ive"), ("fulness", "ful"), ("ousness", "ous")],
        (3, b'e') => &[("icate", "ic"), ("ative", ""), ("alize", "al")],
        (3, b'i') => &[("iciti", "ic")],
        (3, b'l') => &[("ical", "ic"), ("ful", "")],
        (3, b's') => &[("ness", "")],
        (4, b'c') => &[("ic", "")],
        (4, b'e') => &[("ance", ""), ("ence", ""), ("able", ""), ("ible", ""), ("ate", ""), ("ive", ""), ("ize", "")],
        (4, b'i') => &[("iti", "")],
        (4, b'l') => &[("al", "")],
        (4, b'm') => &[("ism", "")],
        (4, b'n') => &[("ion", "")],
        (4, b'r') => &[("er", "")],
        (4, b's') => &[("ous", "")],
        (4, b't') => &[("ant", ""), ("ement", ""), ("ment", ""), ("ent", "")],
        (4, b'u') => &[("ou", "")],
        _ => &[],
    }
}

/// Returns a bit for each vowel among at most 64 letters. Bit 0 stands for the last letter.
fn vowels(word: &[u8]) -> u64 {
    let (mut bits, mut after_consonant) = (0, false);
    for &letter in word {
        let is_vowel =
            matches!(letter, b'a' | b'e' | b'i' | b'o' | b'u') || letter == b'y' && after_consonant;
        bits = bits << 1 | u64::from(is_vowel);
        after_consonant = !is_vowel;
    }
    bits
}

/// Counts the consonants that follow a vowel.
fn measure(word: &[u8]) -> u32 {
    let vowels = vowels(word);
    (vowels >> 1 & !vowels).count_ones()
}

/// Returns whether a word has one syllable and ends with a consonant, a vowel and a consonant other than w, x and y.
fn is_short(word: &[u8]) -> bool {
    word.len() >= 3
        && !matches!(word.last(), Some(b'w'..=b'y'))
        && vowels(word) & 0b111 == 0b010
        && measure(word) == 1
}

pub(super) struct Stemmer {
    family: Family,
    word: Vec<u8>,
}

impl Stemmer {
    pub fn new(family: Family) -> Self {
        Self {
            family,
            word: Vec::with_capacity(64),
        }
    }

    pub fn stem<'a>(&'a mut self, token: &'a [u8]) -> &'a [u8] {
        self.word.clear();
        match (self.family, token.len()) {
            (Family::Fts5, 3..=64) => {}
            (Family::Fts5, _) => return token,
            (Family::Fts3, 3..=20) if token.iter().all(u8::is_ascii_lowercase) => {}
            (Family::Fts3, _) => return self.abbreviate(token),
        }
        self.word.extend_from_slice(token);
        self.remove_inflection();
        for step in 2..=4 {
            self.replace_suffix(step);
        }
        if self
            .before("e")
            .is_some_and(|stem| measure(stem) > 0 && !is_short(stem))
        {
            self.word.pop();
        }
        if self.word.ends_with(b"ll") && measure(&self.word) > 1 {
            self.word.pop();
        }
        &self.word
    }

    /// Keeps only both ends of a long token.
    fn abbreviate<'a>(&'a mut self, token: &'a [u8]) -> &'a [u8] {
        let kept = if token.iter().any(u8::is_ascii_digit) {
            3
        } else {
            10
        };
        if token.len() <= 2 * kept {
            return token;
        }
        self.word.extend(token.iter().take(kept));
        self.word.extend(token.iter().skip(token.len() - kept));
        &self.word
    }

    /// Returns the part of the word before `suffix`, if it has that suffix.
    #[inline]
    fn before(&self, suffix: &str) -> Option<&[u8]> {
        let (stem, end) = self
            .word
            .split_at_checked(self.word.len().checked_sub(suffix.len())?)?;
        let is_allowed = !stem.is_empty() || self.family == Family::Fts3;
        (end.iter().copied().eq(suffix.bytes()) && is_allowed).then_some(stem)
    }

    /// Step 1.
    fn remove_inflection(&mut self) {
        if self.before("sses").or(self.before("ies")).is_some() {
            self.word.truncate(self.word.len() - 2);
        } else if self.word.ends_with(b"s") && !self.word.ends_with(b"ss") {
            self.word.pop();
        }
        if let Some(stem) = self.before("eed") {
            if measure(stem) > 0 {
                self.word.pop();
            }
        } else if let Some(stem) = self.before("ed").or(self.before("ing"))
            && vowels(stem) != 0
        {
            self.word.truncate(stem.len());
            if ["at", "bl", "iz"]
                .iter()
                .any(|end| self.before(end).is_some())
                || is_short(&self.word)
            {
                self.word.push(b'e');
            } else if self.has_doubled_consonant() {
                self.word.pop();
            }
        }
        if self.before("y").is_some_and(|stem| vowels(stem) != 0) {
            self.word.pop();
            self.word.push(b'i');
        }
    }

    fn has_doubled_consonant(&self) -> bool {
        match self.word.as_slice() {
            [.., b'l' | b's' | b'z'] => false,
            [.., b'y', b'y'] if self.family == Family::Fts5 => true,
            [.., a, b] => a == b && vowels(&self.word) & 1 == 0,
            _ => false,
        }
    }

    fn replace_suffix(&mut self, step: u8) {
        for &(suffix, replacement) in rules(step, self.word.last().copied().unwrap_or(0)) {
            let Some(stem) = self.before(suffix) else {
                continue;
            };
            if measure(stem) > u32::from(step == 4)
                && (suffix != "ion" || matches!(stem.last(), Some(b's' | b't')))
            {
                self.word.truncate(stem.len());
                self.word.extend_from_slice(replacement.as_bytes());
            }
            return;
        }
    }
}
