//! Command-line preprocessing. Options may precede their subcommand, as in `ferrolite --servers db1:9001 status`.
//!
//! Clap's global options would appear in the help of every subcommand, including those that do not use them, and could
//! not have different meanings in different subcommands. The arguments are therefore reordered before clap parses them.
//!
//! The shell also accepts sqlite3's single-dash output options, such as `-csv` and `-header`.

mod synonyms;

use std::any::TypeId;
use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Arg, Command, Parser, ValueHint};

use crate::help;
use crate::render::Mode;

/// Parses a program's arguments.
///
/// # Errors
/// Returns a clap error for invalid arguments and for help requests. See [`clap::Error::exit`].
pub fn parse_arguments<P: Parser>(
    given: impl IntoIterator<Item = OsString>,
) -> Result<P, clap::Error> {
    let mut program = help::fitted(expand_paths(P::command()));
    let given = arguments_in_order(&program, given);
    let matches = program.try_get_matches_from_mut(given)?;
    P::from_arg_matches(&matches).map_err(|error| error.format(&mut program))
}

/// Expands `~` in all plain path arguments. A shell does not expand it after an equals sign, and service managers and Windows
/// never do.
fn expand_paths(command: Command) -> Command {
    let parser = PathBufValueParser::new().try_map(ferrolite_text::expand::home);
    let expand = |arg: Arg| {
        let is_path = arg.get_value_parser().type_id() == TypeId::of::<PathBuf>();
        // An argument with its own validation has a more specific hint.
        match is_path && arg.get_value_hint() == ValueHint::AnyPath {
            true => arg.value_parser(parser.clone()),
            false => arg,
        }
    };
    command.mut_args(expand).mut_subcommands(expand_paths)
}

/// Moves options that precede a subcommand to after it. Invalid arguments are left for clap to report.
pub fn arguments_in_order(
    program: &Command,
    given: impl IntoIterator<Item = OsString>,
) -> Vec<OsString> {
    let ordered = synonyms::translate(program, move_after_subcommand(program, given));
    match ordered.get(1) {
        Some(command) if command == "shell" => translate_sqlite3_options(ordered),
        _ => ordered,
    }
}

/// Translates sqlite3's options to their equivalents.
fn translate_sqlite3_options(words: Vec<OsString>) -> Vec<OsString> {
    let mut are_options = true;
    let own = |word: OsString| {
        are_options &= word != "--";
        let name = word.to_str().and_then(|word| word.strip_prefix('-'));
        let name = name.filter(|name| are_options && name.len() > 1);
        let own = match name {
            Some("header" | "headers") => vec!["--headers"],
            Some("noheader" | "noheaders") => vec!["--no-headers"],
            Some("nullvalue") => vec!["--null-value"],
            // These are the default behaviour.
            Some("bail" | "batch") => Vec::new(),
            Some(name) => match Mode::ALL.iter().find(|mode| mode.name() == name) {
                Some(mode) => vec!["--mode", mode.name()],
                None => return vec![word],
            },
            None => return vec![word],
        };
        own.into_iter().map(OsString::from).collect()
    };
    words.into_iter().flat_map(own).collect()
}

fn move_after_subcommand(
    program: &Command,
    given: impl IntoIterator<Item = OsString>,
) -> Vec<OsString> {
    let mut words = given.into_iter();
    let mut ordered: Vec<OsString> = words.by_ref().take(1).collect();
    let mut early = Vec::new();
    let mut command = program;
    while command.has_subcommands() {
        let Some(word) = words.next() else {
            if !command.is_subcommand_required_set() {
                break;
            }
            // Drop the options, so that clap reports the missing subcommand and not a misplaced option.
            return ordered;
        };
        if let Some(option) = option_below(command, &word.to_string_lossy()) {
            let value = is_value_next(option, &word).then(|| words.next());
            early.push(word);
            early.extend(value.flatten());
            continue;
        }
        let below = command.find_subcommand(&word);
        ordered.push(word);
        match below {
            Some(below) => command = below,
            None => {
                ordered.extend(words);
                return ordered;
            }
        }
    }
    ordered.extend(early);
    ordered.extend(words);
    ordered
}

/// Finds the option that `word` names in any subcommand of `command`.
fn option_below<'c>(command: &'c Command, word: &str) -> Option<&'c Arg> {
    command.get_subcommands().find_map(|below| {
        let here = below.get_arguments().find(|it| names_option(word, it));
        here.or_else(|| option_below(below, word))
    })
}

/// Whether `word` is a spelling of the option.
fn names_option(word: &str, option: &Arg) -> bool {
    match word.strip_prefix("--") {
        Some(long) => {
            let aliases = option.get_all_aliases().unwrap_or_default();
            let mut names = aliases.into_iter().chain(option.get_long());
            names.any(|name| Some(name) == long.split('=').next())
        }
        None => {
            let short = word.strip_prefix('-').and_then(|word| word.chars().next());
            short.is_some() && option.get_short() == short
        }
    }
}

/// Whether the option's value is the next argument.
fn is_value_next(option: &Arg, word: &OsString) -> bool {
    let word = word.to_string_lossy();
    let is_bare = match word.strip_prefix("--") {
        Some(long) => !long.contains('='),
        None => word.chars().count() == 2,
    };
    let may_lack = option
        .get_num_args()
        .is_some_and(|count| count.min_values() == 0);
    is_bare && option.get_action().takes_values() && !may_lack
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::*;

    #[derive(Debug, Parser)]
    struct Program {
        #[command(subcommand)]
        _command: crate::Command,
    }

    /// Options and their values are accepted on either side of a subcommand, and mistakes are left for clap to report.
    #[test]
    fn options_find_their_command() {
        for (typed, ordered) in [
            ("status --servers a:1", "status --servers a:1"),
            ("--servers a:1 status", "status --servers a:1"),
            (
                "-s a:1 --format=json status --user x",
                "status -s a:1 --format=json --user x",
            ),
            (
                "--servers a:1 cluster --format json list",
                "cluster list --servers a:1 --format json",
            ),
            (
                "-sa:1 --stale --timer shell main -- --x",
                "shell -sa:1 --stale --timer main -- --x",
            ),
            (
                "shell -csv -header -batch main",
                "shell --mode csv --headers main",
            ),
            ("shell main -- -csv", "shell main -- -csv"),
            ("status -csv", "status -csv"),
            // The database is an option or a positional argument.
            ("shell .tables --database shop", "shell shop .tables"),
            ("-d shop drop -y", "drop shop -y"),
            ("changes --off --database=shop", "changes shop --off"),
            ("user grant -d shop app read", "user grant app read shop"),
            ("bench --rows 9 shop", "bench --rows 9 --database shop"),
            (
                "import-dqlite --list old shop",
                "import-dqlite --list old --database shop",
            ),
            ("drop -d a -d b", "drop -d a -d b"),
            ("drop -d -y", "drop -d -y"),
            ("shell a -- -d b", "shell a -- -d b"),
            ("version", "--version"),
            ("--servers a:1 settings", "settings --servers a:1"),
            // A value may look like a command.
            ("--user status status", "status --user status"),
            ("--yes drop shop", "drop --yes shop"),
            // The invalid argument remains, and valid options that clap could blame instead are removed.
            ("--servers a:1", ""),
            ("--servers a:1 --frob status", "--frob status"),
            ("--servers a:1 frob", "frob"),
            ("--servers a:1 --help", "--help"),
            ("--", "--"),
            ("", ""),
        ] {
            let words = format!("ferrolite {typed}");
            let given = words.split_whitespace().map(OsString::from);
            let found = arguments_in_order(&Program::command(), given);
            let expected = format!("ferrolite {ordered}");
            assert_eq!(found.join(" ".as_ref()), expected.trim_end(), "{typed}");
        }
    }
}
