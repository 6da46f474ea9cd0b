//! File naming: the reversible mapping from database names to file names.
//!
//! Clients choose database names, so a name may contain slashes, spaces, any Unicode or `..`. Every byte outside
//! `A–Z a–z 0–9 . _ -` is percent-encoded, as is a leading dot, and `.sqlite` is always appended. Distinct databases
//! thus have distinct files, no name escapes the directory, and a directory listing yields the names:
//!
//! ```
//! use ferrolite_pager::{database_name, file_name};
//!
//! # fn main() -> Result<(), ferrolite_pager::Error> {
//! assert_eq!(file_name("app")?, "app.sqlite");
//! assert_eq!(file_name("app.db")?, "app.db.sqlite");
//! assert_eq!(file_name("../etc")?, "%2E.%2Fetc.sqlite");
//! assert_eq!(database_name("%2E.%2Fetc.sqlite").as_deref(), Some("../etc"));
//! # Ok(())
//! # }
//! ```
//!
//! Case is preserved. On a case-insensitive file system, `App` and `app` would collide.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::error::Error;

/// The ASCII characters that are percent-encoded anywhere in a name.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'_').remove(b'-');

/// The suffix of every database file.
const SUFFIX: &str = ".sqlite";

/// Maximum length of an escaped name in bytes. With the suffix and SQLite's `-journal`, a file name stays within the
/// usual limit of 255 bytes.
pub const MAX_ESCAPED_BYTES: usize = 240;

/// Returns the name of the file that stores `database`.
///
/// # Errors
/// Returns [`Error::Name`] if the name is empty, contains a NUL, or exceeds [`MAX_ESCAPED_BYTES`] when escaped.
pub fn file_name(database: &str) -> Result<String, Error> {
    let refuse = |reason| {
        Err(Error::Name {
            name: database.chars().take(64).collect(),
            reason,
        })
    };
    if database.is_empty() {
        return refuse("it is empty");
    }
    if database.contains('\0') {
        return refuse("it contains a NUL character");
    }
    let mut file = String::with_capacity(database.len() + SUFFIX.len());
    let (dot, rest) = database
        .strip_prefix('.')
        .map_or(("", database), |rest| ("%2E", rest));
    for part in std::iter::once(dot).chain(utf8_percent_encode(rest, ESCAPED)) {
        file.push_str(part);
        if file.len() > MAX_ESCAPED_BYTES {
            return refuse("it is too long");
        }
    }
    file.push_str(SUFFIX);
    Ok(file)
}

/// Returns the name of the database stored in `file`, or `None` if [`file_name`] never produces this file name.
#[must_use]
pub fn database_name(file: &str) -> Option<String> {
    let escaped = file.strip_suffix(SUFFIX)?;
    let database = percent_decode_str(escaped).decode_utf8().ok()?.into_owned();
    // Accept only the canonical spelling. `%61` or a lowercase hex digit would give one database two files.
    (file_name(&database).ok()? == file).then_some(database)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use proptest::prelude::*;

    use super::*;

    /// Known names map to fixed file names, and other file names are ignored.
    #[test]
    fn fixed_names() {
        for (database, file) in [
            ("app", "app.sqlite"),
            ("app.db", "app.db.sqlite"),
            ("a.sqlite", "a.sqlite.sqlite"),
            (".", "%2E.sqlite"),
            ("..", "%2E..sqlite"),
            ("a/b", "a%2Fb.sqlite"),
            ("100%", "100%25.sqlite"),
            ("Größe 1", "Gr%C3%B6%C3%9Fe%201.sqlite"),
            ("-x_Y", "-x_Y.sqlite"),
        ] {
            assert_eq!(file_name(database).unwrap(), file);
            assert_eq!(database_name(file).as_deref(), Some(database));
        }
        for refused in ["", "a\0b", &"x".repeat(241), &"é".repeat(41)] {
            assert!(file_name(refused).unwrap_err().is_refused(), "{refused:?}");
        }
        assert_eq!(file_name(&"x".repeat(240)).unwrap().len(), 247);
        for foreign in [
            "",
            ".sqlite",
            "app",
            "app.db",
            ".app.sqlite",
            "a b.sqlite",
            "%61.sqlite",
            "%2f.sqlite",
            "%2.sqlite",
            "%.sqlite",
            "%FF.sqlite",
            "%00.sqlite",
            "app.sqlite-wal",
            "ä.sqlite",
        ] {
            assert_eq!(database_name(foreign), None, "{foreign:?}");
        }
    }

    proptest! {
        /// Two databases never share a file, and no file is outside the directory.
        #[test]
        fn names_round_trip(database in ".{0,80}") {
            match file_name(&database) {
                Ok(file) => {
                    prop_assert!(file.bytes().all(|b| b.is_ascii_graphic() && b != b'/'));
                    prop_assert!(!file.starts_with('.') && file.len() <= 247);
                    prop_assert_eq!(database_name(&file), Some(database));
                }
                Err(error) => prop_assert!(error.is_refused()),
            }
        }

        /// Every accepted file name is the canonical one for its database.
        #[test]
        fn every_file_is_canonical(file in "[%0-9A-Fa-f.é/]{0,12}\\.sqlite") {
            if let Some(database) = database_name(&file) {
                prop_assert_eq!(file_name(&database).unwrap(), file);
            }
        }
    }
}
