//! Generates the command and configuration references from the clap definitions, and tests that they are current.
//!
//! Only the text between the two markers of a page is generated. `UPDATE_GOLDENFILES=1` rewrites it.

#![allow(clippy::indexing_slicing, clippy::unwrap_used)]

use std::fmt::Write as _;
use std::path::Path;

use clap::{Arg, ArgAction, Args, Command, CommandFactory};
use ferrolite_cli::Servers;

use crate::Program;

const UPDATE: &str = "UPDATE_GOLDENFILES=1 cargo test -p ferrolite --lib reference";
const END: &str = "<!-- End of generated text. -->\n";
const LINE_WIDTH: usize = 120;

fn program() -> Command {
    let mut program = Program::command().disable_help_subcommand(true);
    program.build();
    program
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|sub| !sub.is_hide_set())
}

/// Returns the visible arguments of a command, without `--help` and `--version`.
fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| {
        !arg.is_hide_set() && !matches!(arg.get_action(), ArgAction::Help | ArgAction::Version)
    })
}

fn code(text: &str) -> String {
    format!("`{text}`")
}

/// Converts help text to Markdown: options, URLs and words that contain markup characters become code spans.
fn markdown(text: &str) -> String {
    let mut in_code = false;
    let words = text.split_whitespace().map(|word| {
        let was_in_code = in_code;
        in_code ^= word.matches('`').count() % 2 == 1;
        let core = word.trim_start_matches('(');
        let core = core.trim_end_matches([')', ',', '.', ';', ':']);
        let is_literal = core.starts_with(['-', '.'])
            || core.contains("://")
            || core.contains(['_', '*', '<', '>', '@', '[']);
        if is_literal && !was_in_code && !word.contains('`') {
            word.replacen(core, &code(core), 1)
        } else {
            word.to_owned()
        }
    });
    words.collect::<Vec<_>>().join(" ")
}

fn paragraph(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in markdown(text).split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < LINE_WIDTH => write!(line, " {word}").unwrap(),
            _ => lines.push(word.to_owned()),
        }
    }
    lines.join("\n") + "\n\n"
}

/// Renders a table without its empty columns. A table without rows renders as nothing.
fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let rows: Vec<[String; N]> = rows.collect();
    if rows.is_empty() {
        return String::new();
    }
    let is_used = |column: &usize| rows.iter().any(|row| !row[*column].is_empty());
    let head = [header.map(str::to_owned), header.map(|_| "---".to_owned())];
    let mut text = String::new();
    for row in head.iter().chain(&rows) {
        for column in (0..N).filter(is_used) {
            write!(text, "| {} ", row[column].replace('|', "\\|")).unwrap();
        }
        text.push_str("|\n");
    }
    text + "\n"
}

/// Returns the description and the default of an argument. A computed default is taken from the help text.
fn describe(arg: &Arg) -> (String, String) {
    let help = arg.get_long_help().or(arg.get_help()).unwrap().to_string();
    let (help, computed) = help.split_once(" [default: ").unwrap_or((&help, ""));
    let mut description = format!("{}.", markdown(help.trim_end_matches('.')));
    let mut default = markdown(computed.trim_end_matches(']'));
    if arg.get_action().takes_values() {
        for value in arg.get_possible_values() {
            write!(description, "<br>`{}`", value.get_name()).unwrap();
            if let Some(help) = value.get_help() {
                let help = markdown(&help.to_string());
                write!(description, ": {}.", help.trim_end_matches('.')).unwrap();
            }
        }
        let fixed = arg.get_default_values().first();
        if let Some(fixed) = fixed.filter(|fixed| !fixed.is_empty()) {
            default = code(fixed.to_str().unwrap());
        }
    }
    if arg.is_required_set() {
        "required".clone_into(&mut default);
    }
    (description, default)
}

fn variable(arg: &Arg) -> String {
    let name = arg.get_env().map(|name| code(name.to_str().unwrap()));
    name.unwrap_or_default()
}

fn argument_table<'a>(args: impl Iterator<Item = &'a Arg>) -> String {
    let rows = args.map(|arg| {
        let short = arg.get_short().map(|short| format!("`-{short}`, "));
        let name = short.unwrap_or_default() + &code(&arg.to_string());
        let (description, default) = describe(arg);
        [name, variable(arg), default, description]
    });
    table(["Argument", "Environment", "Default", "Description"], rows)
}

/// Renders the text that follows the options in `--help`. A heading with indented lines becomes a code block.
fn notes(text: &str) -> String {
    let blocks = text
        .split("\n\n")
        .map(|block| match block.split_once(":\n  ") {
            Some((heading, lines)) => {
                format!(
                    "{heading}:\n\n```text\n{}\n```\n\n",
                    lines.replace("\n  ", "\n")
                )
            }
            None => paragraph(block),
        });
    blocks.collect()
}

fn about(command: &Command) -> String {
    format!("{}.", command.get_about().unwrap())
}

/// Renders a command and its subcommands. The options in `connection` are replaced by a link.
fn section(command: &Command, level: usize, connection: &Command) -> String {
    let name = command.get_bin_name().unwrap();
    let mut text = format!("{} {name}\n\n", "#".repeat(level));
    text += &paragraph(&about(command));
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage: ");
    write!(text, "```text\n{usage}\n```\n\n").unwrap();
    if command.get_name() == "serve" {
        text += "The options are listed in the [configuration reference](../../docs/reference/configuration.md).\n\n";
    } else {
        let (shared, own): (Vec<&Arg>, Vec<&Arg>) = arguments(command)
            .partition(|arg| arguments(connection).any(|other| other.get_id() == arg.get_id()));
        text += &argument_table(own.into_iter());
        if !shared.is_empty() {
            assert_eq!(shared.len(), arguments(connection).count(), "{name}");
            text += "Accepts the [connection options](#connection-options).\n\n";
        }
    }
    if let Some(after) = command.get_after_help() {
        text += &notes(&after.to_string());
    }
    text.extend(subcommands(command).map(|sub| section(sub, level + 1, connection)));
    text
}

fn commands() -> String {
    let program = program();
    let mut connection = Servers::augment_args(Command::new("connection"));
    connection.build();
    let index = subcommands(&program).map(|command| {
        let name = command.get_name();
        [
            format!("[`{name}`](#ferrolite-{name})"),
            markdown(&about(command)),
        ]
    });
    let mut text = table(["Command", "Description"], index);
    text +=
        "## Connection options\n\nThe commands that connect to a cluster share these options.\n\n";
    text += &argument_table(arguments(&connection));
    text.extend(subcommands(&program).map(|command| section(command, 2, &connection)));
    text
}

fn serve_options() -> String {
    let program = program();
    let rows = arguments(program.find_subcommand("serve").unwrap()).map(|arg| {
        let (mut description, mut default) = describe(arg);
        if !arg.get_action().takes_values() {
            default = code("false");
        }
        if arg.get_env().is_some() {
            write!(description, " Environment variable: {}.", variable(arg)).unwrap();
        }
        [code(&arg.to_string()), default, description]
    });
    table(["Option", "Default", "Description"], rows)
}

fn assert_current(page: &str, generated: &str) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let path = root.join(page);
    let committed = std::fs::read_to_string(&path).unwrap();
    let begin = format!("<!-- Generated from the help texts. To update: {UPDATE} -->\n");
    let (before, rest) = committed.split_once(&begin).unwrap();
    let (_, after) = rest.split_once(END).unwrap();
    let current = format!("{before}{begin}\n{generated}{END}{after}");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some_and(|value| value == "1") {
        std::fs::write(&path, current).unwrap();
    } else {
        assert!(committed == current, "{page} is stale; run {UPDATE}");
    }
}

#[test]
fn command_reference_is_current() {
    assert_current("products/program/COMMANDS.md", &commands());
}

#[test]
fn configuration_reference_is_current() {
    assert_current("docs/reference/configuration.md", &serve_options());
}

#[test]
fn markup_in_help_text_becomes_code() {
    assert_eq!(
        markdown("Use <NAME> (* for all), `a --b <c>` or --all."),
        "Use `<NAME>` (`*` for all), `a --b <c>` or `--all`."
    );
}
