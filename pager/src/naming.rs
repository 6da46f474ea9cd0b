//! File naming: the reversible mapping from database names to file names.
//!
//! Clients choose database names, so a name may contain slashes, spaces, any Unicode or `..`. Every byte outside
//! `A–Z a–z 0–9 . _ -` is percent-encoded, as is a leading dot, and `.sqlite` is appended. Distinct databases
//! thus have distinct file names, no name escapes the directory, and a directory listing yields the names:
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
//! File names are ASCII and never end in a dot or a space, so no file system normalizes or truncates them. Two hazards
//! remain: macOS and Windows treat `App.sqlite` and `app.sqlite` as one file, and Windows treats `nul.sqlite` as a device.
//! [`FileNames`] gives such a file a number, as in `2+app.sqlite`. It does so on every system, so that a directory can
//! be copied between them. The number is local to a directory: logs, snapshots and backups contain only database names.

mod file_names;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

pub use self::file_names::FileNames;
pub(crate) use self::file_names::sidecar_owner;
use crate::error::Error;

/// The ASCII characters that are percent-encoded anywhere in a name.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'_').remove(b'-');

/// The suffix of a database file.
const SUFFIX: &str = ".sqlite";
/// The suffix of a numbered file whose name would be too long with [`SUFFIX`].
const SHORT_SUFFIX: &str = ".db";
/// Follows the number of a numbered file. It is escaped in database names.
const NUMBER_END: char = '+';

/// Maximum length of an escaped name in bytes. With the suffix and SQLite's `-journal`, a file name stays within the
/// usual limit of 255 bytes.
pub const MAX_ESCAPED_BYTES: usize = 240;

/// Returns the name of the file that stores `database`, unless it needs a number. [`FileNames`] knows the actual names
/// in a directory.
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

/// Returns the file name of `database` with a number, which is at least 2.
fn numbered(database: &str, number: u32) -> Result<String, Error> {
    let plain = file_name(database)?;
    let escaped = plain.strip_suffix(SUFFIX).unwrap_or(&plain);
    [SUFFIX, SHORT_SUFFIX]
        .into_iter()
        .map(|suffix| format!("{number}{NUMBER_END}{escaped}{suffix}"))
        .find(|file| file.len() <= MAX_ESCAPED_BYTES + SUFFIX.len())
        .ok_or_else(|| Error::Name {
            name: database.chars().take(64).collect(),
            reason: "too many databases have this name in another case",
        })
}

/// Returns the name of the database stored in `file`, or `None` if neither [`file_name`] nor [`FileNames`] produces
/// this file name.
#[must_use]
pub fn database_name(file: &str) -> Option<String> {
    let (number, rest) = match file.split_once(NUMBER_END) {
        Some((number, rest)) => (Some(number.parse().ok().filter(|n| *n >= 2)?), rest),
        None => (None, file),
    };
    let escaped = rest
        .strip_suffix(SUFFIX)
        .or_else(|| rest.strip_suffix(SHORT_SUFFIX))?;
    let database = percent_decode_str(escaped).decode_utf8().ok()?.into_owned();
    let canonical = match number {
        Some(number) => numbered(&database, number),
        None => file_name(&database),
    };
    // Accept only the canonical spelling. `%61` or a lowercase hex digit would give one database two files.
    (canonical.ok()? == file).then_some(database)
}

/// Returns whether Windows treats an escaped file name as a device. Only the part before the first dot counts.
pub(crate) fn is_device_name(file: &str) -> bool {
    let stem = file.split('.').next().unwrap_or(file).to_ascii_lowercase();
    matches!(
        stem.as_bytes(),
        b"con"
            | b"prn"
            | b"aux"
            | b"nul"
            | [b'c', b'o', b'm', b'0'..=b'9']
            | [b'l', b'p', b't', b'0'..=b'9']
    )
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
            "+a.sqlite",
            "0+a.sqlite",
            "1+a.sqlite",
            "02+a.sqlite",
            "2+.sqlite",
            "2+2+a.sqlite",
            "2+a.db",
        ] {
            assert_eq!(database_name(foreign), None, "{foreign:?}");
        }
    }

    proptest! {
        /// Two databases never share a file, and no file is outside the directory.
        #[test]
        fn names_round_trip(database in ".{0,80}") {
            if let Ok(file) = numbered(&database, 999) {
                prop_assert!(file.len() <= 247 && !is_device_name(&file));
                prop_assert_eq!(database_name(&file), Some(database.clone()));
            }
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
