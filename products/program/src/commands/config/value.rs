//! The value of a setting: quotes, comments, variables and paths.

use std::net::Ipv6Addr;
use std::path::Path;

use clap::{Arg, ValueHint};
use ferrolite_text::expand::{self, Lookup};
use ferrolite_text::ini;

/// Converts the text after the equals sign to the value of `flag`.
pub(super) fn parse(flag: &Arg, written: &str, lookup: Lookup<'_>) -> Result<String, String> {
    let value = ini::value(written)?;
    if value.is_empty() {
        return Err(
            "the value is missing; comment the line out with # to use the default".to_owned(),
        );
    }
    let is_quoted = !written.starts_with(value);
    if !is_quoted {
        reject_foreign_syntax(value)?;
    }
    let is_webhook = value.starts_with("http://") || value.starts_with("https://");
    let expanded = match value.strip_prefix("unix:") {
        Some(socket) => format!("unix:{}", expand::path(socket, lookup)?),
        // A bare `$` is common in the paths and queries of web services.
        None if is_webhook && !value.contains("${") => value.to_owned(),
        None if takes_path(flag) && !value.contains("://") => expand::path(value, lookup)?,
        None => expand::variables(value, lookup)?,
    };
    Ok(match flag.get_value_delimiter() {
        Some(_) => expanded
            .split(',')
            .map(str::trim)
            .collect::<Vec<_>>()
            .join(","),
        None => expanded,
    })
}

/// Rejects the syntax of other configuration languages, which would otherwise become part of a name.
fn reject_foreign_syntax(value: &str) -> Result<(), String> {
    let bracketed = value
        .strip_prefix('[')
        .and_then(|it| it.split([']', '%']).next());
    if bracketed.is_some_and(|inner| inner.parse::<Ipv6Addr>().is_err()) {
        return Err("write a list as a,b without brackets".to_owned());
    }
    let spaced = value.replace(char::is_whitespace, " ");
    let leading = ["=", ">", "<", "{"]
        .into_iter()
        .find(|it| value.starts_with(it));
    let inner = [" --", " /*", " = ", "\"", "`", "{{"]
        .into_iter()
        .find(|it| spaced.contains(it));
    match leading.or(inner).or(value.ends_with(',').then_some(",")) {
        Some(found) => Err(format!(
            "unexpected {}: begin a comment with #, or enclose the whole value in quotes",
            found.trim()
        )),
        None => Ok(()),
    }
}

fn takes_path(flag: &Arg) -> bool {
    matches!(
        flag.get_value_hint(),
        ValueHint::AnyPath | ValueHint::DirPath
    )
}

/// The path that earlier releases read from this text, if it is in use. They knew only double quotes and ` #` comments, so a
/// node may have its data in a directory named `'data'` or `~`.
pub(super) fn path_in_use<'t>(flag: &Arg, written: &'t str) -> Option<&'t str> {
    let path = match written.strip_prefix('"') {
        Some(quoted) => {
            quoted
                .split_once('"')
                .filter(|(_, tail)| ini::is_comment(tail))?
                .0
        }
        None => {
            let comment = written
                .split_once(" #")
                .or_else(|| written.split_once("\t#"));
            comment.map_or(written, |(path, _)| path.trim_end())
        }
    };
    (takes_path(flag) && expand::is_in_use(Path::new(path))).then_some(path)
}
