//! A command together with arguments that the public argument structs cannot hold.

use std::pin::Pin;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Arg, ArgMatches, Args, FromArgMatches, Subcommand, ValueEnum};
use ferrolite_client::changes::History;

use crate::render::{Mode, SPREADSHEET_MODE, Variant};
use crate::transfer::{export, import};
use crate::{Command, Result, changes, cluster, shell, statements, users};

/// A [`Command`] with everything on its command line. Prefer this type for embedding. `Command` alone lacks the newer
/// options of `import`, `export`, `cluster` and `shell`, and the command `statements`. It also drops the history of the position in `changes --from`, so a
/// position of another cluster may go undetected.
#[derive(Debug, Clone)]
pub struct Invocation(Action);

#[derive(Debug, Clone)]
enum Action {
    Import(Box<import::Job>),
    Export(export::Job),
    Changes(changes::ChangesArgs, Option<History>),
    Shell(shell::ShellArgs, Variant),
    Cluster(cluster::ClusterArgs, bool),
    Revoke(users::RevokeArgs),
    Statements(statements::StatementsArgs),
    Other(Command),
}

impl Invocation {
    /// Runs the command.
    ///
    /// # Errors
    /// Same as [`run`](crate::run).
    pub async fn run(self) -> Result<()> {
        self.0.start().await
    }
}

/// An `async fn` is compiled in each crate that awaits it. A boxed future is compiled once, here.
pub(crate) type Started<'a> = Pin<Box<dyn Future<Output = Result<()>> + Send + 'a>>;

impl Action {
    #[inline(never)]
    fn start(self) -> Started<'static> {
        match self {
            Self::Import(job) => Box::pin(job.run()),
            Self::Export(job) => Box::pin(job.run()),
            Self::Changes(args, history) => Box::pin(changes::run_in(args, history)),
            Self::Shell(args, variant) => shell::run_with_variant(args.into(), variant),
            Self::Cluster(args, is_forced) => Box::pin(cluster::run_with_force(args, is_forced)),
            Self::Revoke(args) => Box::pin(users::revoke(args)),
            Self::Statements(args) => Box::pin(statements::run(args)),
            Self::Other(command) => Box::pin(crate::run(command)),
        }
    }
}

/// Adds the arguments that a subcommand's public struct lacks.
fn extend(command: clap::Command) -> clap::Command {
    match command.get_name() {
        "import" => import::Job::augment(command),
        "export" | "backup" => export::Job::augment(command),
        "shell" => command.mut_args(with_spreadsheet_mode),
        "cluster" => command.mut_subcommands(cluster::with_force),
        "user" => users::with_revoke(command),
        _ => command,
    }
}

/// Adds the arguments and the subcommands that the public enum lacks.
fn with_later_commands(command: clap::Command) -> clap::Command {
    let statements = statements::StatementsArgs::augment_args(clap::Command::new(statements::NAME));
    command.mut_subcommands(extend).subcommand(statements)
}

/// Lets `--mode` accept the spreadsheet mode, which parses as CSV. [`variant_in`] distinguishes the two.
fn with_spreadsheet_mode(arg: Arg) -> Arg {
    if arg.get_id() != "mode" {
        return arg;
    }
    let spreadsheet =
        PossibleValue::new(SPREADSHEET_MODE).help("CSV in which no text runs as a formula");
    let modes = Mode::ALL.iter().filter_map(Mode::to_possible_value);
    let names = PossibleValuesParser::new(modes.chain([spreadsheet]));
    arg.value_parser(names.map(|name| Mode::from_name(&name).unwrap_or(Mode::Csv)))
}

fn variant_in(shell: &ArgMatches) -> Variant {
    match shell.get_raw("mode").and_then(Iterator::last) {
        Some(name) if name == SPREADSHEET_MODE => Variant::Spreadsheet,
        _ => Variant::Standard,
    }
}

impl FromArgMatches for Invocation {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let (name, own) = matches.subcommand().unwrap_or(("", matches));
        Ok(Self(match name {
            "import" => Action::Import(Box::new(import::Job::from_matches(own)?)),
            "export" | "backup" => Action::Export(export::Job::from_matches(own)?),
            statements::NAME => {
                Action::Statements(statements::StatementsArgs::from_arg_matches(own)?)
            }
            "user" if let Some(revoke) = own.subcommand_matches("revoke") => {
                Action::Revoke(users::RevokeArgs::from_arg_matches(revoke)?)
            }
            _ => match Command::from_arg_matches(matches)? {
                Command::Changes(args) => Action::Changes(args, changes::history_in(own)),
                Command::Cluster(args) => Action::Cluster(args, cluster::is_forced(own)),
                Command::Shell(args) => Action::Shell(args, variant_in(own)),
                command => Action::Other(command),
            },
        }))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Subcommand for Invocation {
    fn augment_subcommands(command: clap::Command) -> clap::Command {
        with_later_commands(Command::augment_subcommands(command))
    }

    fn augment_subcommands_for_update(command: clap::Command) -> clap::Command {
        with_later_commands(Command::augment_subcommands_for_update(command))
    }

    fn has_subcommand(name: &str) -> bool {
        name == statements::NAME || Command::has_subcommand(name)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(subcommand)]
        invocation: Invocation,
    }

    #[test]
    fn keeps_the_history_of_a_position() {
        let history = |from| {
            let line = Line::parse_from(["ferrolite", "changes", "app", "--from", from]);
            let Action::Changes(_, history) = line.invocation.0 else {
                panic!("another command")
            };
            history.map(|it| (it.cluster, it.fingerprint))
        };
        assert_eq!(history("7@00000001.00000002-3"), Some((1, 2)));
        assert_eq!([history("7"), history("first")], [None; 2]);
    }
}
