//! `ferrolite manual`: generates manual pages and shell completions for packages, from the `--help` text.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Command, CommandFactory};
use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

const PROGRAM: &str = "ferrolite";

#[derive(Debug, Clone, Args)]
pub(crate) struct ManualArgs {
    /// Directory in which to create `man/` and `completions/`
    directory: PathBuf,
}

pub(crate) fn run<P: CommandFactory>(args: &ManualArgs) -> ExitCode {
    match write(P::command, &args.directory) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => super::fail("manual", format!("{}: {error}", args.directory.display())),
    }
}

fn write(command: impl Fn() -> Command, directory: &Path) -> io::Result<()> {
    let (man, completions) = (directory.join("man"), directory.join("completions"));
    fs::create_dir_all(&man)?;
    fs::create_dir_all(&completions)?;
    let mut shown = shown(&command());
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        clap_complete::generate_to(shell, &mut shown, PROGRAM, &completions)?;
    }
    let mut command = command().disable_help_subcommand(true);
    command.build();
    pages(&command, &man)
}

/// Returns the program without its hidden commands, which completions would otherwise offer.
fn shown(command: &Command) -> Command {
    let below = command
        .get_subcommands()
        .filter(|below| !below.is_hide_set());
    Command::new(PROGRAM)
        .version(env!("CARGO_PKG_VERSION"))
        .propagate_version(true)
        .args(command.get_arguments())
        .subcommands(below.cloned())
}

/// Writes the pages of a command and its subcommands.
fn pages(command: &Command, directory: &Path) -> io::Result<()> {
    let below = || {
        command
            .get_subcommands()
            .filter(|below| !below.is_hide_set())
    };
    for command in below() {
        pages(command, directory)?;
    }
    let version = command.get_version().unwrap_or_default();
    let page = Man::new(command.clone()).source(format!("Ferrolite {version}"));
    let mut file = File::create(directory.join(page.get_filename()))?;
    page.render_title(&mut file)?;
    page.render_name_section(&mut file)?;
    synopsis(command, &mut file)?;
    if command.get_long_about().is_some() {
        page.render_description_section(&mut file)?;
    }
    page.render_options_section(&mut file)?;
    if below().next().is_some() {
        page.render_subcommands_section(&mut file)?;
    }
    if let Some(text) = command.get_after_help() {
        examples(&text.to_string(), &mut file)?;
    }
    file.flush()
}

/// Writes the usage as `--help` shows it: with value names and without optional flags.
fn synopsis(command: &Command, file: &mut File) -> io::Result<()> {
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage: ");
    let mut roff = Roff::new();
    roff.control("SH", ["SYNOPSIS"]);
    roff.text([roman(usage)]);
    roff.to_writer(file)
}

/// Writes the text that follows the options in `--help`. Indented lines, which are mostly commands, are not reflowed.
fn examples(text: &str, file: &mut File) -> io::Result<()> {
    let (heading, lines) = match text.split_once('\n') {
        Some((first, rest)) if first.ends_with(':') => (first.trim_end_matches(':'), rest),
        _ => ("Notes", text),
    };
    let mut roff = Roff::new();
    roff.control("SH", [heading.to_uppercase().as_str()]);
    let mut is_filled = true;
    for line in lines.lines() {
        let fills = !line.starts_with(' ');
        if fills != is_filled {
            roff.control(if fills { "fi" } else { "nf" }, []);
            is_filled = fills;
        }
        match line {
            "" => roff.control("PP", []),
            _ => roff.text([roman(line)]),
        };
    }
    if !is_filled {
        roff.control("fi", []);
    }
    roff.to_writer(file)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use clap::Arg;

    use super::*;

    fn program() -> Command {
        let go = Command::new("go")
            .about("Go somewhere")
            .arg(Arg::new("far").long("far").help("Farther"))
            .after_help("Examples:\n  ferrolite go --far 1\n  ferrolite go --far 2\n\nFar\naway.");
        let secret = Command::new("secret").hide(true);
        Command::new("ferrolite").subcommands([go, secret])
    }

    /// Each visible command gets a page with copyable examples, and each shell gets a completion file.
    #[test]
    fn writes_pages_and_completions() {
        let directory = tempfile::tempdir().unwrap();
        write(program, directory.path()).unwrap();
        let files = |below: &str| {
            let entries = fs::read_dir(directory.path().join(below)).unwrap();
            let mut names: Vec<String> = entries
                .map(|entry| entry.unwrap().file_name().into_string().unwrap())
                .collect();
            names.sort();
            names
        };
        assert_eq!(files("man"), ["ferrolite-go.1", "ferrolite.1"]);
        assert_eq!(
            files("completions"),
            ["_ferrolite", "ferrolite.bash", "ferrolite.fish"]
        );
        let fish = directory.path().join("completions/ferrolite.fish");
        assert!(!fs::read_to_string(fish).unwrap().contains("secret"));
        let page = fs::read_to_string(directory.path().join("man/ferrolite-go.1")).unwrap();
        let examples = ".SH EXAMPLES\n.nf\n  ferrolite go \\-\\-far 1\n  ferrolite go \\-\\-far 2\n.fi\n.PP\nFar\naway.\n";
        assert!(
            page.contains("Farther") && page.ends_with(examples),
            "{page}"
        );
    }
}
