//! The configuration file of `ferrolite serve --config FILE`: one `name = value` per line, with the flag names without
//! their dashes.
//!
//! Settings are converted to arguments and validated like them. The command line and the environment take precedence: a
//! setting is ignored if they set the same flag or a conflicting one.

use std::ffi::{OsStr, OsString};
use std::fmt::Write as _;
use std::path::Path;
use std::process;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, Command, Parser};

/// The exit status for a usage error.
const USAGE: i32 = 2;

const SERVE: &str = "serve";
const CONFIG: &str = "config";

/// A line of the file.
#[derive(Debug)]
struct Setting<'text> {
    line: usize,
    name: &'text str,
    value: &'text str,
}

/// Parses the program's arguments and the file that `serve --config` names. Exits on invalid input.
pub(crate) fn parse<P: Parser>() -> P {
    let given = std::env::args_os();
    #[cfg(feature = "shell")]
    let given = ferrolite_cli::arguments::in_order(&P::command(), given);
    let given: Vec<OsString> = given.into_iter().collect();
    let Some(file) = file_in(&given) else {
        return read(given).unwrap_or_else(|error| error.exit());
    };
    let file = Path::new(&file).to_owned();
    let refuse = |reason: &str| -> ! {
        eprintln!("ferrolite serve: {}{reason}", file.display());
        process::exit(USAGE)
    };
    let text = match std::fs::read_to_string(&file) {
        Ok(text) => text,
        Err(error) => refuse(&format!(": {error}")),
    };
    let settings = match settings(&text) {
        Ok(settings) => settings,
        Err(reason) => refuse(&reason),
    };
    let program = P::command();
    let all = match arguments(&program, &settings, &given) {
        Ok(all) => all,
        Err(reason) => refuse(&reason),
    };
    read(all).unwrap_or_else(|error| {
        if let Some(setting) = setting_of(&error, &settings) {
            eprintln!("{} line {}:", file.display(), setting.line);
        } else if error.kind() == ErrorKind::MissingRequiredArgument {
            eprintln!("{} is missing required settings:", file.display());
        }
        error.exit()
    })
}

fn read<P: Parser>(given: Vec<OsString>) -> Result<P, clap::Error> {
    #[cfg(feature = "shell")]
    return ferrolite_cli::arguments::parse(given);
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
        let text = text.trim();
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        let wrong = |reason: &str| format!(" line {line}: {reason}");
        let (name, value) = text
            .split_once('=')
            .ok_or_else(|| wrong("expected NAME = VALUE"))?;
        let value = value_in(value.trim()).map_err(wrong)?;
        let name = name.trim();
        settings.push(Setting { line, name, value });
    }
    Ok(settings)
}

/// Returns a value without its quotes or trailing comment.
fn value_in(text: &str) -> Result<&str, &'static str> {
    let value = if let Some(quoted) = text.strip_prefix('"') {
        let (value, rest) = quoted
            .split_once('"')
            .ok_or("the value's closing quote is missing")?;
        let rest = rest.trim_start();
        if !rest.is_empty() && !rest.starts_with('#') {
            return Err("unexpected text after the closing quote");
        }
        value
    } else if text.starts_with('#') {
        ""
    } else {
        // A `#` inside a word is part of the value.
        let comment = text.find(" #").or_else(|| text.find("\t#"));
        comment
            .and_then(|at| text.get(..at))
            .unwrap_or(text)
            .trim_end()
    };
    if value.is_empty() {
        return Err("the value is missing; comment the line out with # to use the default");
    }
    Ok(value)
}

/// Merges the file's settings into the arguments, except those that are overridden.
fn arguments(
    program: &Command,
    settings: &[Setting<'_>],
    given: &[OsString],
) -> Result<Vec<OsString>, String> {
    let Some(serve) = program.find_subcommand(SERVE) else {
        return Ok(given.to_vec());
    };
    let set_elsewhere: Vec<&Arg> = serve
        .get_arguments()
        .filter(|flag| is_in(flag, given) || is_in_environment(flag))
        .collect();
    let mut all: Vec<OsString> = given.iter().take(2).cloned().collect();
    let mut seen: Vec<&Setting<'_>> = Vec::new();
    for setting in settings {
        let wrong = |reason: String| format!(" line {}: {reason}", setting.line);
        let flag = serve
            .get_arguments()
            .find(|flag| flag.get_long() == Some(setting.name) && setting.name != CONFIG)
            .ok_or_else(|| wrong(unknown(serve, setting.name)))?;
        let is_list = matches!(flag.get_action(), ArgAction::Append);
        if let Some(earlier) = seen.iter().find(|seen| seen.name == setting.name)
            && !is_list
        {
            return Err(wrong(format!(
                "{} is already set in line {}",
                setting.name, earlier.line
            )));
        }
        seen.push(setting);
        let mut argument = format!("--{}", setting.name);
        match (flag.get_action(), setting.value) {
            (ArgAction::SetTrue, "true") => {}
            (ArgAction::SetTrue, "false") => continue,
            (ArgAction::SetTrue, _) => {
                return Err(wrong(format!("{} must be true or false", setting.name)));
            }
            (_, value) => {
                argument.push('=');
                argument.push_str(value);
            }
        }
        if !set_elsewhere.iter().any(|other| {
            other.get_id() == flag.get_id()
                || excludes(serve, other, flag)
                || excludes(serve, flag, other)
        }) {
            all.push(argument.into());
        }
    }
    all.extend(given.iter().skip(2).cloned());
    Ok(all)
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
    let mut text = format!("unknown setting {name:?}; valid settings are");
    let names = serve.get_arguments().filter_map(Arg::get_long);
    for (place, name) in names.filter(|name| *name != CONFIG).enumerate() {
        let _ = write!(text, "{}{name}", if place == 0 { " " } else { ", " });
    }
    text
}

/// Finds the setting that caused a clap error.
fn setting_of<'a>(error: &clap::Error, settings: &'a [Setting<'a>]) -> Option<&'a Setting<'a>> {
    let Some(ContextValue::String(flag)) = error.get(ContextKind::InvalidArg) else {
        return None;
    };
    let name = flag.strip_prefix("--")?.split([' ', '=']).next()?;
    let value = match error.get(ContextKind::InvalidValue) {
        Some(ContextValue::String(value)) => value,
        _ => return None,
    };
    settings.iter().find(|setting| {
        let mut parts = setting.value.split(',');
        setting.name == name && (setting.value == value || parts.any(|part| part == value))
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use clap::Subcommand;

    use super::*;

    #[derive(Debug, Parser)]
    struct Program {
        #[command(subcommand)]
        command: Commands,
    }

    #[derive(Debug, Subcommand)]
    enum Commands {
        Serve {
            #[arg(long)]
            id: u64,
            #[arg(long)]
            data_dir: Option<String>,
            #[arg(long, conflicts_with = "join")]
            bootstrap: bool,
            #[arg(long, value_delimiter = ',')]
            join: Vec<String>,
            #[arg(long)]
            config: Option<String>,
        },
    }

    /// Returns the arguments after `ferrolite serve` that result from merging a file and a command line.
    fn together(file: &str, given: &[&str]) -> Result<Vec<String>, String> {
        let given: Vec<OsString> = ["ferrolite", "serve"]
            .iter()
            .chain(given)
            .map(OsString::from)
            .collect();
        let all = arguments(
            &<Program as clap::CommandFactory>::command(),
            &settings(file)?,
            &given,
        )?;
        let texts = all.into_iter().skip(2);
        Ok(texts.map(|text| text.into_string().unwrap()).collect())
    }

    /// Comments, quotes, booleans and repeated settings are parsed correctly.
    #[test]
    fn lines_become_arguments() {
        let file = "# a node\n\nid = 3\n  data-dir=\"/srv/my # data\"   # quoted\njoin = a:1,b#2:1 # two\njoin = c:1\nbootstrap = false\n";
        assert_eq!(
            together(file, &[]).unwrap(),
            [
                "--id=3",
                "--data-dir=/srv/my # data",
                "--join=a:1,b#2:1",
                "--join=c:1"
            ]
        );
        assert_eq!(together("bootstrap=true", &[]).unwrap(), ["--bootstrap"]);
        assert_eq!(together("data-dir = -x", &[]).unwrap(), ["--data-dir=-x"]);
    }

    /// The command line takes precedence, including for conflicting and multi-valued flags.
    #[test]
    fn the_command_line_wins() {
        let file = "id = 3\nbootstrap = true\n";
        assert_eq!(
            together(file, &["--id", "4"]).unwrap(),
            ["--bootstrap", "--id", "4"]
        );
        assert_eq!(
            together(file, &["--join=a:1"]).unwrap(),
            ["--id=3", "--join=a:1"]
        );
        assert_eq!(
            together("join = a:1", &["--join", "b:1"]).unwrap(),
            ["--join", "b:1"]
        );
    }

    /// An invalid line is rejected with its number and is never ignored.
    #[test]
    fn mistakes_are_refused_with_their_line() {
        for (file, reason) in [
            (
                "id = 1\nadress = x",
                " line 2: unknown setting \"adress\"; valid settings are id, data-dir, bootstrap, join",
            ),
            ("config = other", " line 1: unknown setting \"config\""),
            ("\nid 1", " line 2: expected NAME = VALUE"),
            ("id =  # later", " line 1: the value is missing"),
            (
                "data-dir = \"x",
                " line 1: the value's closing quote is missing",
            ),
            ("data-dir = \"x\" y", " line 1: unexpected text after"),
            ("id = 1\nid = 2", " line 2: id is already set in line 1"),
            (
                "bootstrap = yes",
                " line 1: bootstrap must be true or false",
            ),
        ] {
            let said = together(file, &[]).unwrap_err();
            assert!(said.starts_with(reason), "{file:?}: {said}");
        }
    }

    /// A value that the flag's parser rejects is traced to its line.
    #[test]
    fn a_wrong_value_is_traced_to_its_line() {
        let file = "data-dir = x\nid = many\n";
        let settings = settings(file).unwrap();
        let given = ["ferrolite".into(), "serve".into()];
        let program = <Program as clap::CommandFactory>::command();
        let all = arguments(&program, &settings, &given).unwrap();
        let error = Program::try_parse_from(all).unwrap_err();
        assert_eq!(setting_of(&error, &settings).unwrap().line, 2);
    }

    /// `--config` is found at any position, and only for `serve`.
    #[test]
    fn finds_the_file() {
        let find = |words: &[&str]| {
            let given: Vec<OsString> = words.iter().map(OsString::from).collect();
            file_in(&given)
        };
        assert_eq!(
            find(&["ferrolite", "serve", "--id", "1", "--config", "a"]).unwrap(),
            "a"
        );
        assert_eq!(
            find(&["ferrolite", "serve", "--config=a=b"]).unwrap(),
            "a=b"
        );
        assert_eq!(find(&["ferrolite", "serve", "--config"]), None);
        assert_eq!(find(&["ferrolite", "shell", "--config", "a"]), None);
        assert_eq!(find(&["ferrolite"]), None);
    }
}
