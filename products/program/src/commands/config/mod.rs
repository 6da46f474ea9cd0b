//! The configuration file of `ferrolite serve --config FILE`: one `name = value` per line, with the flag names without
//! their dashes.
//!
//! Settings are converted to arguments and validated like them. The command line and the environment take precedence: a
//! setting is ignored if they set the same flag or a conflicting one.

mod value;

use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, Command, Parser};
use ferrolite_text::{expand, ini};

const SERVE: &str = "serve";
const CONFIG: &str = "config";

/// A line of the file.
#[derive(Debug)]
struct Setting<'text> {
    line: usize,
    name: String,
    /// The text after the equals sign.
    written: &'text str,
}

/// The command line with the settings of the file.
#[derive(Debug, Default)]
struct Merged {
    arguments: Vec<OsString>,
    /// The arguments that came from the file, with their line numbers.
    origins: Vec<(usize, String)>,
    warnings: Vec<String>,
}

/// Parses the program's arguments and the file that `serve --config` names. Exits on invalid input.
pub(crate) fn parse<P: Parser>(given: Vec<OsString>) -> P {
    #[cfg(feature = "shell")]
    let given = ferrolite_cli::arguments_in_order(&P::command(), given);
    let Some(file) = file_in(&given) else {
        return read(given).unwrap_or_else(|error| error.exit());
    };
    let refuse = |reason: &str| -> ! {
        eprintln!("ferrolite serve: {}{reason}", file.display());
        process::exit(super::EXIT_USAGE.into())
    };
    let path = expand::home(&file).unwrap_or_else(|error| refuse(&format!(": {error}")));
    let text =
        ferrolite_text::read_lossy(&path).unwrap_or_else(|error| refuse(&format!(": {error}")));
    let merged = merge(&P::command(), &text, &given).unwrap_or_else(|reason| refuse(&reason));
    for warning in &merged.warnings {
        eprintln!("ferrolite serve: warning: {}{warning}", file.display());
    }
    read(merged.arguments).unwrap_or_else(|error| {
        if let Some(line) = line_of(&error, &merged.origins) {
            eprintln!("{} line {line}:", file.display());
        } else if error.kind() == ErrorKind::MissingRequiredArgument {
            eprintln!("{} is missing required settings:", file.display());
        }
        error.exit()
    })
}

fn read<P: Parser>(given: Vec<OsString>) -> Result<P, clap::Error> {
    #[cfg(feature = "shell")]
    return ferrolite_cli::parse_arguments(given);
    #[cfg(not(feature = "shell"))]
    P::try_parse_from(given)
}

/// The value of `--config`, if this is `serve` with it.
fn file_in(given: &[OsString]) -> Option<OsString> {
    let mut given = given.iter().skip(1);
    if given.next()? != SERVE {
        return None;
    }
    while let Some(argument) = given.next() {
        if argument == "--config" {
            return given.next().cloned();
        }
        if let Some(file) = crate::sys::strip_prefix(argument, "--config=") {
            return Some(file);
        }
    }
    None
}

/// Parses the lines of the file. Errors include the line number.
fn settings(text: &str) -> Result<Vec<Setting<'_>>, String> {
    let mut settings = Vec::new();
    for (line, text) in (1..).zip(text.lines()) {
        if ini::is_comment(text) {
            continue;
        }
        let (name, written) = text.split_once('=').unzip();
        let name = name.unwrap_or(text).trim();
        let reason = match written {
            _ if name.contains(char::REPLACEMENT_CHARACTER) => {
                "unsupported text encoding: save the file as UTF-8"
            }
            None if name.starts_with('[') => "expected NAME = VALUE; the file has no sections",
            None => "expected NAME = VALUE",
            Some(written) => {
                // Also accepts `--data-dir` and `DATA_DIR`.
                let name = name
                    .trim_start_matches("--")
                    .replace('_', "-")
                    .to_lowercase();
                settings.push(Setting {
                    line,
                    name,
                    written: written.trim(),
                });
                continue;
            }
        };
        return Err(format!(" line {line}: {reason}"));
    }
    Ok(settings)
}

/// Merges the file's settings into the arguments, except those that are overridden.
fn merge(program: &Command, text: &str, given: &[OsString]) -> Result<Merged, String> {
    let serve = program.find_subcommand(SERVE).unwrap_or(program);
    let set_elsewhere: Vec<&Arg> = serve
        .get_arguments()
        .filter(|flag| is_in(flag, given) || is_in_environment(flag))
        .collect();
    let mut merged = Merged::default();
    let mut first_lines = HashMap::new();
    for Setting {
        line,
        name,
        written,
    } in settings(text)?
    {
        let at_line = |reason: String| format!(" line {line}: {reason}");
        let flag = serve
            .get_arguments()
            .find(|flag| flag.get_long() == Some(&name) && name != CONFIG)
            .ok_or_else(|| at_line(unknown(serve, &name)))?;
        let first = *first_lines.entry(flag.get_id()).or_insert(line);
        if first != line && !matches!(flag.get_action(), ArgAction::Append) {
            return Err(at_line(format!("{name} is already set in line {first}")));
        }
        if set_elsewhere.iter().any(|other| {
            other.get_id() == flag.get_id()
                || excludes(serve, other, flag)
                || excludes(serve, flag, other)
        }) {
            continue;
        }
        let parsed = value::parse(flag, written, &expand::environment);
        let value = match value::path_in_use(flag, written) {
            Some(literal) if parsed.as_deref() != Ok(literal) => {
                let path = Path::new(".").join(literal).display().to_string();
                let remedy = match parsed {
                    Ok(intended) => format!("move it to {intended}"),
                    Err(_) => "rename it".to_owned(),
                };
                merged.warnings.push(at_line(format!(
                    "using {path}, which exists under this literal name; stop the node and {remedy}"
                )));
                path
            }
            _ => parsed.map_err(at_line)?,
        };
        let argument = match flag.get_action() {
            ArgAction::SetTrue if value.eq_ignore_ascii_case("true") => format!("--{name}"),
            ArgAction::SetTrue if value.eq_ignore_ascii_case("false") => continue,
            ArgAction::SetTrue => return Err(at_line(format!("{name} must be true or false"))),
            _ => format!("--{name}={value}"),
        };
        merged.origins.push((line, argument));
    }
    let from_file = merged.origins.iter().map(|(_, argument)| argument.into());
    let command = given.iter().take(2).cloned();
    merged.arguments = command
        .chain(from_file)
        .chain(given.iter().skip(2).cloned())
        .collect();
    Ok(merged)
}

/// Whether the command line has a flag.
fn is_in(flag: &Arg, given: &[OsString]) -> bool {
    let Some(name) = flag.get_long() else {
        return false;
    };
    given.iter().any(|argument| {
        let rest = argument
            .as_encoded_bytes()
            .strip_prefix(b"--")
            .and_then(|argument| argument.strip_prefix(name.as_bytes()));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(b"="))
    })
}

fn is_in_environment(flag: &Arg) -> bool {
    flag.get_env()
        .is_some_and(|name: &OsStr| std::env::var_os(name).is_some())
}

fn excludes(serve: &Command, one: &Arg, other: &Arg) -> bool {
    serve
        .get_arg_conflicts_with(one)
        .iter()
        .any(|excluded| excluded.get_id() == other.get_id())
}

/// Returns the error for an unknown setting, with a list of the valid ones.
fn unknown(serve: &Command, name: &str) -> String {
    let names = serve.get_arguments().filter_map(Arg::get_long);
    let names = Vec::from_iter(names.filter(|name| *name != CONFIG)).join(", ");
    format!("unknown setting {name:?}; valid settings are {names}")
}

/// Finds the line that caused a clap error.
fn line_of(error: &clap::Error, origins: &[(usize, String)]) -> Option<usize> {
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        _ => None,
    };
    let flag = context(ContextKind::InvalidArg)?.split([' ', '=']).next()?;
    let found = origins.iter().find(|(_, argument)| {
        let (name, value) = argument.split_once('=').unwrap_or((argument, ""));
        let has = |invalid| value == invalid || value.split(',').any(|part| part == invalid);
        name == flag && context(ContextKind::InvalidValue).is_none_or(has)
    });
    found.map(|(line, _)| *line)
}

#[cfg(test)]
mod tests;
