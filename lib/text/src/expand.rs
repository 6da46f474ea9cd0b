//! Expansion of `~` and environment variables where no shell has done it.
//!
//! Earlier releases took paths literally, and created directories with names such as `~`. A path that is [in use](is_in_use) as
//! written therefore keeps its meaning: otherwise an upgraded node would start without its data.
//!
//! The crate `shellexpand` lacks `%NAME%`, and leaves `${NAME` and `$(COMMAND)` in a path instead of rejecting them.

use std::path::{Path, PathBuf, is_separator};

/// Looks up an environment variable.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Looks up a variable of this process. `HOME` and `USERPROFILE` are the home directory on every system.
#[must_use]
pub fn environment(name: &str) -> Option<String> {
    match name {
        "HOME" | "USERPROFILE" => std::env::home_dir()?.into_os_string().into_string().ok(),
        _ => std::env::var(name).ok(),
    }
}

/// Whether a path names a file, or a directory that is not known to be empty.
#[must_use]
pub fn is_in_use(path: &Path) -> bool {
    path.exists() && !path.read_dir().is_ok_and(|mut it| it.next().is_none())
}

/// If a path begins with `~`, `$HOME`, `${HOME}` or `%USERPROFILE%`, returns the rest.
#[must_use]
pub fn below_home(path: &Path) -> Option<&Path> {
    let spellings = ["~", "$HOME", "${HOME}", "%USERPROFILE%"];
    spellings.iter().find_map(|it| path.strip_prefix(it).ok())
}

/// Expands the [home directory](below_home) in a path from an argument or an environment variable.
///
/// # Errors
/// Fails if the home directory is needed but unknown.
pub fn home(path: impl Into<PathBuf>) -> Result<PathBuf, String> {
    let path = path.into();
    match below_home(&path).filter(|_| !is_in_use(&path)) {
        Some(rest) => Ok(Path::new(&required("HOME", &environment)?).join(rest)),
        None => Ok(path),
    }
}

/// Like [`home`], for a string that may also be a URL.
///
/// # Errors
/// Same as [`home`].
pub fn home_in(text: &str) -> Result<String, String> {
    Ok(home(text)?.to_string_lossy().into_owned())
}

/// Expands `$NAME` and `${NAME}`. `$$` is a dollar sign.
///
/// # Errors
/// Fails if a variable is unset or empty, and for other shell syntax.
pub fn variables(text: &str, lookup: Lookup<'_>) -> Result<String, String> {
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, tail)) = rest.split_once('$') {
        expanded.push_str(before);
        rest = match split_variable(tail) {
            Some((name, tail)) => {
                let value = required(name, lookup);
                expanded += &value.map_err(|why| why + "; write $$ for a dollar sign")?;
                tail
            }
            None if tail.starts_with(['{', '(']) => {
                return Err("only $NAME and ${NAME} are expanded".to_owned());
            }
            None => {
                expanded.push('$');
                tail.strip_prefix('$').unwrap_or(tail)
            }
        };
    }
    Ok(expanded + rest)
}

/// Splits the text after a dollar sign into the variable name and the rest.
#[must_use]
pub fn split_variable(text: &str) -> Option<(&str, &str)> {
    let (name, rest) = match text.strip_prefix('{') {
        Some(text) => text.split_once('}')?,
        None => text.split_at(text.find(|c| !is_name_char(c)).unwrap_or(text.len())),
    };
    is_name(name).then_some((name, rest))
}

/// Expands a leading `~`, [variables] and `%NAME%` in a path from a settings file.
///
/// # Errors
/// Fails if a variable is unset, or the path is not valid on this system.
pub fn path(text: &str, lookup: Lookup<'_>) -> Result<String, String> {
    if text.contains(char::is_control) {
        return Err(
            "the path contains a control character; in JSON, write a backslash as \\\\".to_owned(),
        );
    }
    let has_drive =
        matches!(text.as_bytes(), [drive, b':', b'/', ..] if drive.is_ascii_alphabetic());
    if !cfg!(windows) && (has_drive || text.contains('\\')) {
        return Err("drive letters and backslashes are valid only in paths on Windows".to_owned());
    }
    let (mut expanded, mut rest) = match text.strip_prefix('~') {
        None => (String::new(), text),
        Some(rest) if rest.chars().next().is_none_or(is_separator) => {
            (required("HOME", lookup)?, rest)
        }
        Some(_) => return Err("~NAME is not expanded: write ~/NAME or the full path".to_owned()),
    };
    while let Some((before, tail)) = rest.split_once('%')
        && let Some((name, tail)) = tail.split_once('%')
        && is_name(name)
    {
        expanded += &variables(before, lookup)?;
        expanded += &required(name, lookup)?;
        rest = tail;
    }
    Ok(expanded + &variables(rest, lookup)?)
}

/// Like [`path`], but returns a path that is [in use](is_in_use) unchanged.
///
/// # Errors
/// Same as [`path`].
pub fn path_unless_in_use(text: &str, lookup: Lookup<'_>) -> Result<String, String> {
    match is_in_use(Path::new(text)) {
        true => Ok(text.to_owned()),
        false => path(text, lookup),
    }
}

fn required(name: &str, lookup: Lookup<'_>) -> Result<String, String> {
    let value = lookup(name).filter(|value| !value.is_empty());
    value.ok_or_else(|| format!("the environment variable {name} is not set"))
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(is_name_char)
}

fn is_name_char(c: char) -> bool {
    c == '_' || c.is_ascii_alphanumeric()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn lookup(name: &str) -> Option<String> {
        let known = [("HOME", "/home/$me"), ("N", "7"), ("EMPTY", "")];
        let found = known.iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| (*value).to_owned())
    }

    #[test]
    fn paths_are_expanded_once() {
        for (text, expanded) in [
            ("~", "/home/$me"),
            ("~/n$N", "/home/$me/n7"),
            ("${HOME}x/%N%/$N", "/home/$mex/7/7"),
            ("./~/a~", "./~/a~"),
            ("c$/$$N/5% of 9%", "c$/$N/5% of 9%"),
        ] {
            assert_eq!(path(text, &lookup).unwrap(), expanded);
        }
    }

    #[test]
    fn unclear_paths_are_rejected() {
        for text in [
            "~bob/a", "$NONE/a", "$EMPTY/a", "%NONE%", "${N:-1}", "$(pwd)", "C:\temp",
        ] {
            assert!(path(text, &lookup).is_err(), "{text}");
        }
        for text in [r"C:\data", "c:/data", r".\data", r"~\data"] {
            assert_eq!(path(text, &lookup).is_ok(), cfg!(windows), "{text}");
        }
    }

    #[test]
    fn arguments_expand_only_the_home_directory() {
        for text in ["~/a", "$HOME/a", "${HOME}/a", "%USERPROFILE%/a"] {
            assert_eq!(below_home(Path::new(text)), Some(Path::new("a")));
        }
        for text in ["~$book.xlsx", "./~/a", "$HOMES/a", "s3://b//~", "-"] {
            assert_eq!(home_in(text).unwrap(), text);
        }
    }
}
