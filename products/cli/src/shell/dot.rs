//! The parser for dot commands.
//!
//! A line is split into words at whitespace, except inside `'…'` and `"…"`. The first word names the command and can be
//! abbreviated to a unique prefix, as in sqlite3. The commands are listed in [`commands`](super::commands).

use ferrolite_client::Staleness;

use super::commands::lookup;
use super::import::{self, ImportOptions};
use super::staleness;
use crate::render::Mode;

/// A parsed dot command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DotCommand {
    /// `.backup FILE`: exports the database to an SQLite file.
    Backup(String),
    /// `.bail on|off`: whether a script ends at an error.
    Bail(bool),
    /// `.cd DIRECTORY`
    ChangeDirectory(String),
    /// `.changes on|off`
    Changes(bool),
    /// `.cluster`: the nodes and their roles. Also `.status`, for which the shell adds their health.
    Cluster,
    /// `.databases`: the databases of the cluster.
    Databases,
    /// `.drop NAME --yes`: deletes a database.
    Drop {
        /// The database's name.
        database: String,
        /// Whether the deletion is confirmed.
        yes: bool,
    },
    /// `.dump [TABLE]`: SQL that recreates the database or one table.
    Dump(Option<String>),
    /// `.dump --data-only`: the INSERT statements of these tables, or of all.
    DumpRows(Option<String>),
    /// `.echo on|off`
    Echo(bool),
    /// `.eqp on|off`: query plans.
    Plans(bool),
    /// `.headers on|off`
    Headers(bool),
    /// `.help [COMMAND]`
    Help(Option<String>),
    /// `.import FILE TABLE`, with its options.
    Import(Box<ImportOptions>),
    /// `.indexes [TABLE]`
    Indexes(Option<String>),
    /// `.leader`
    Leader,
    /// `.mode`: shows the current mode.
    ShowMode,
    /// `.mode MODE`, with the table name for `insert`.
    Mode(Mode, Option<String>),
    /// `.nullvalue TEXT`
    NullValue(String),
    /// `.once FILE`: the next result only.
    Once(String),
    /// `.pager on|off`
    Pager(bool),
    /// `.parameter …`
    Parameter(ParameterCommand),
    /// `.print TEXT…`
    Print(String),
    /// `.output [FILE]`: `None` means standard output.
    Output(Option<String>),
    /// `.quit`
    Quit,
    /// `.read FILE`
    Read(String),
    /// `.schema [TABLE]`
    Schema(Option<String>),
    /// `.separator TEXT [END]`: the field separator and the row terminator.
    Separator(String, Option<String>),
    /// `.show`: the settings.
    Show,
    /// `.stale [MS|off]`: without an argument, shows the current bound.
    Stale(Option<Option<Staleness>>),
    /// `.tables [PATTERN]`
    Tables(Option<String>),
    /// `.timer on|off`
    Timer(bool),
    /// `.timeout MS`: how long to wait for other writers.
    Timeout(u32),
    /// `.use NAME`: switches to another database.
    Use(String),
    /// `.version`
    Version,
    /// `.width N…`
    Width(Vec<i32>),
}

impl DotCommand {
    /// The local path that the command names.
    pub(super) fn path_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::Backup(path)
            | Self::ChangeDirectory(path)
            | Self::Once(path)
            | Self::Output(Some(path))
            | Self::Read(path) => Some(path),
            Self::Import(options) => Some(&mut options.file),
            _ => None,
        }
    }
}

/// A subcommand of `.parameter`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParameterCommand {
    /// Removes all parameters.
    Clear,
    /// Lists the parameters.
    List,
    /// Sets a parameter. The value is evaluated as an SQL expression if possible.
    Set(String, String),
    /// Removes one parameter.
    Unset(String),
}

/// Parses a line that begins with a dot.
///
/// # Errors
/// Returns a message for the user if the command is unknown or its arguments are invalid.
pub fn parse(line: &str) -> Result<DotCommand, String> {
    let words = split_words(line.trim().trim_start_matches('.'))?;
    let entry = lookup(words.first().map_or("", String::as_str))?;
    let arguments = words.get(1..).unwrap_or_default();
    let (options, arguments) = match entry.name() {
        "dump" => take_options(arguments, &["data-only", "newlines", "nosys"]),
        "schema" => take_options(arguments, &["indent", "nosys"]),
        _ => (Vec::new(), arguments.to_vec()),
    };
    let arguments = arguments.as_slice();
    let wrong = || format!("usage: {}", entry.usage);
    let none = |command: DotCommand| match arguments {
        [] => Ok(command),
        _ => Err(wrong()),
    };
    let optional = || match arguments {
        [] => Ok(None),
        [one] => Ok(Some(one.clone())),
        _ => Err(wrong()),
    };
    let required = || optional()?.ok_or_else(wrong);
    // A name must not look like an option or a pipe command.
    let named = |name: String| match name.as_bytes() {
        [b'-', _, ..] => Err(format!("unknown option {name}; {}", wrong())),
        [b'|', ..] => Err(format!(
            "{name}: running commands is not supported; use ferrolite shell NAME 'SELECT …' in a pipeline instead"
        )),
        _ if name.starts_with(['“', '„', '‘']) => {
            Err(format!("{name}: use straight quotes (\" or ')"))
        }
        _ => Ok(name),
    };
    let name = || required().and_then(named);
    let optional_name = || optional()?.map(named).transpose();
    let switch = || match required()?.to_ascii_lowercase().as_str() {
        "on" | "yes" | "true" | "1" => Ok(true),
        "off" | "no" | "false" | "0" => Ok(false),
        _ => Err(wrong()),
    };
    match entry.name() {
        "backup" | "save" => match arguments {
            // sqlite3 accepts a schema name here. Only `main` exists.
            [main, file] if main == "main" => named(file.clone()),
            _ => name(),
        }
        .map(DotCommand::Backup),
        "bail" => switch().map(DotCommand::Bail),
        "cd" => required().map(DotCommand::ChangeDirectory),
        "changes" => switch().map(DotCommand::Changes),
        "cluster" | "status" => none(DotCommand::Cluster),
        "databases" => none(DotCommand::Databases),
        "drop" => match arguments {
            [name] if name != "--yes" => Ok((name, false)),
            [name, yes] | [yes, name] if (yes == "--yes" || yes == "-y") && name != yes => {
                Ok((name, true))
            }
            _ => Err(wrong()),
        }
        .map(|(name, yes)| DotCommand::Drop {
            database: name.clone(),
            yes,
        }),
        "dump" if options.contains(&"data-only") => optional_name().map(DotCommand::DumpRows),
        "dump" => optional_name().map(DotCommand::Dump),
        "echo" => switch().map(DotCommand::Echo),
        "eqp" => switch().map(DotCommand::Plans),
        "headers" => switch().map(DotCommand::Headers),
        "help" => match arguments {
            // All commands are listed in any case.
            [all] if ["-all", "--all"].contains(&all.as_str()) => Ok(DotCommand::Help(None)),
            _ => optional().map(DotCommand::Help),
        },
        "import" => import::options::parse(arguments).map(|it| DotCommand::Import(Box::new(it))),
        "indexes" | "indices" => optional_name().map(DotCommand::Indexes),
        "leader" => none(DotCommand::Leader),
        "mode" => match arguments {
            [] => Ok(DotCommand::ShowMode),
            [_, option, ..] if option.starts_with('-') => Err(format!(
                "unknown option {option}; use .width to set column widths"
            )),
            [name, table @ ..] if table.len() < 2 => match Mode::from_name(name) {
                Some(mode) => Ok(DotCommand::Mode(mode, table.first().cloned())),
                None => Err(format!(
                    "unknown mode {name:?}: expected one of {}",
                    mode_names().join(" ")
                )),
            },
            _ => Err(wrong()),
        },
        "nullvalue" => required().map(DotCommand::NullValue),
        "edit" => Err(".edit works only at the prompt, on a line of its own".to_owned()),
        "once" => name().map(DotCommand::Once),
        "pager" => switch().map(DotCommand::Pager),
        "parameter" => match arguments {
            [what] if what == "clear" => Ok(ParameterCommand::Clear),
            [what] if what == "list" => Ok(ParameterCommand::List),
            // sqlite3 creates a table for parameters. This shell keeps them in memory.
            [what] if what == "init" => Ok(ParameterCommand::List),
            [what, name] if what == "unset" => Ok(ParameterCommand::Unset(name.clone())),
            [what, name, value] if what == "set" && name.starts_with([':', '@', '$', '?']) => {
                Ok(ParameterCommand::Set(name.clone(), value.clone()))
            }
            _ => Err(wrong()),
        }
        .map(DotCommand::Parameter),
        "print" => Ok(DotCommand::Print(arguments.join(" "))),
        "output" => optional_name().map(DotCommand::Output),
        "read" => name().map(DotCommand::Read),
        "schema" => optional_name().map(DotCommand::Schema),
        "separator" => match arguments {
            [between] => Ok(DotCommand::Separator(unescape(between), None)),
            [between, end] => Ok(DotCommand::Separator(
                unescape(between),
                Some(unescape(end)),
            )),
            _ => Err(wrong()),
        },
        "show" => none(DotCommand::Show),
        "stale" => {
            let staleness = optional()?.map(|text| staleness::parse(&text));
            staleness.transpose().map(DotCommand::Stale)
        }
        "tables" => optional_name().map(DotCommand::Tables),
        "timeout" => match required()?.parse() {
            Ok(ms) => Ok(DotCommand::Timeout(ms)),
            Err(_) => Err(wrong()),
        },
        "timer" => switch().map(DotCommand::Timer),
        "open" | "use" => name().map(DotCommand::Use),
        "version" => none(DotCommand::Version),
        "width" => {
            let widths = arguments.iter().map(|width| width.parse());
            let widths: Result<Vec<i32>, _> = widths.collect();
            widths.map(DotCommand::Width).map_err(|_| wrong())
        }
        // "exit" and "quit".
        _ => none(DotCommand::Quit),
    }
}

/// Whether the line is `.status`. It has no variant of its own, because programs match [`DotCommand`] exhaustively.
pub(super) fn is_status(line: &str) -> bool {
    let name = line.trim_matches(|c: char| !c.is_alphabetic());
    lookup(name).is_ok_and(|entry| entry.name() == "status")
}

/// Extracts these options from the arguments. As in sqlite3, they may have one dash or two.
fn take_options<'o>(arguments: &[String], known: &[&'o str]) -> (Vec<&'o str>, Vec<String>) {
    let option = |word: &String| {
        let name = word.strip_prefix('-')?;
        let name = name.strip_prefix('-').unwrap_or(name);
        known.iter().find(|known| **known == name).copied()
    };
    let others = arguments.iter().filter(|word| option(word).is_none());
    (
        arguments.iter().filter_map(option).collect(),
        others.cloned().collect(),
    )
}

/// Returns the names that `.mode` accepts.
pub fn mode_names() -> Vec<&'static str> {
    Mode::ALL.iter().map(|mode| mode.name()).collect()
}

/// Resolves the escapes `\t`, `\n`, `\r` and `\\`, as sqlite3 does.
fn unescape(text: &str) -> String {
    let mut plain = String::new();
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        let escaped = if c == '\\' { rest.next() } else { None };
        match escaped {
            None => plain.push(c),
            Some('t') => plain.push('\t'),
            Some('n') => plain.push('\n'),
            Some('r') => plain.push('\r'),
            Some('\\') => plain.push('\\'),
            Some(other) => plain.extend(['\\', other]),
        }
    }
    plain
}

/// Splits at whitespace outside quotes. An empty pair of quotes is an empty word.
pub(super) fn split_words(line: &str) -> Result<Vec<String>, String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote: Option<char> = None;
    for c in line.chars() {
        match (quote, c) {
            (Some(open), _) if c == open => quote = None,
            (Some(_), _) => word.get_or_insert_default().push(c),
            (None, '\'' | '"') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None, _) if c.is_whitespace() => words.extend(word.take()),
            (None, _) => word.get_or_insert_default().push(c),
        }
    }
    if quote.is_some() {
        return Err("unterminated quote".to_owned());
    }
    words.extend(word);
    // Ignore a trailing semicolon, which users type out of habit.
    if let Some(last) = words.last_mut()
        && last.len() > 1
        && last.ends_with(';')
    {
        last.pop();
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;

    /// Quoted arguments and abbreviations are parsed, and invalid lines get an explanation.
    #[test]
    fn commands_are_read() {
        assert_eq!(parse(".tables"), Ok(DotCommand::Tables(None)));
        assert_eq!(
            parse("  .tab user%  "),
            Ok(DotCommand::Tables(Some("user%".into())))
        );
        assert_eq!(parse(".q"), Ok(DotCommand::Quit));
        assert_eq!(parse(".exit;"), Ok(DotCommand::Quit));
        assert_eq!(parse(".mode JSON"), Ok(DotCommand::Mode(Mode::Json, None)));
        let insert = DotCommand::Mode(Mode::Insert, Some("t".into()));
        assert_eq!(parse(".mode insert t"), Ok(insert));
        assert_eq!(
            parse(".nullvalue ''"),
            Ok(DotCommand::NullValue(String::new()))
        );
        assert_eq!(
            parse(".read 'a b.sql'"),
            Ok(DotCommand::Read("a b.sql".into()))
        );
        assert_eq!(parse(".timer on"), Ok(DotCommand::Timer(true)));
        let drop = |yes| {
            let database = "a b".to_owned();
            Ok(DotCommand::Drop { database, yes })
        };
        assert_eq!(parse(".drop 'a b'"), drop(false));
        assert_eq!(parse(".drop 'a b' --yes;"), drop(true));
        assert_eq!(parse(".drop --yes 'a b'"), drop(true));
        assert!(parse(".drop").is_err() && parse(".drop --yes").is_err());
        assert_eq!(parse(".stale"), Ok(DotCommand::Stale(None)));
        assert_eq!(parse(".stale off"), Ok(DotCommand::Stale(Some(None))));
        let unlimited = Some(Staleness::Unlimited);
        assert_eq!(
            parse(".stale unlimited"),
            Ok(DotCommand::Stale(Some(unlimited)))
        );
        assert!(parse(".stale soon").unwrap_err().contains("milliseconds"));
        assert!(parse(".").unwrap_err().contains("expected a command"));
        assert!(parse(".mode xml").unwrap_err().contains("markdown"));
        assert!(
            parse(".timer maybe")
                .unwrap_err()
                .contains("usage: .timer on|off")
        );
        assert!(parse(".read 'a").unwrap_err().contains("quote"));
        assert!(parse(".quit now").is_err());
    }

    /// Common sqlite3 commands are accepted.
    #[test]
    fn habits_are_understood() {
        use ParameterCommand::Set;
        for (line, command) in [
            (".separator ;", DotCommand::Separator(";".into(), None)),
            (
                ".separator \\t '\\r\\n'",
                DotCommand::Separator("\t".into(), Some("\r\n".into())),
            ),
            (".width 10 -5 0", DotCommand::Width(vec![10, -5, 0])),
            (".once out.csv", DotCommand::Once("out.csv".into())),
            (".backup 'a b.db'", DotCommand::Backup("a b.db".into())),
            (".print a  'b  c'", DotCommand::Print("a b  c".into())),
            (
                ".param set :id 7",
                DotCommand::Parameter(Set(":id".into(), "7".into())),
            ),
            (".indices", DotCommand::Indexes(None)),
            (".changes on", DotCommand::Changes(true)),
            (".headers ON", DotCommand::Headers(true)),
            (".timer False", DotCommand::Timer(false)),
            (".schema --indent", DotCommand::Schema(None)),
            (".schema t -nosys", DotCommand::Schema(Some("t".into()))),
            (
                ".dump --data-only t",
                DotCommand::DumpRows(Some("t".into())),
            ),
            (".backup main a.db", DotCommand::Backup("a.db".into())),
            (".output -", DotCommand::Output(Some("-".into()))),
            (".help -all", DotCommand::Help(None)),
        ] {
            assert_eq!(parse(line), Ok(command), "{line}");
        }
        assert!(parse(".param set id 7").unwrap_err().contains("usage"));
        assert!(parse(".width wide").unwrap_err().contains("usage"));
        // These must not be treated as file or table names.
        for (line, complaint) in [
            (".once “a.csv”", "straight quotes"),
            (".once -x", "unknown option -x"),
            (".output |less", "running commands is not supported"),
            (".read '|cat x'", "running commands is not supported"),
            (".dump --preserve-rowids", "unknown option"),
            (".mode box --wrap", ".width"),
        ] {
            assert!(parse(line).unwrap_err().contains(complaint), "{line}");
        }
    }
}
