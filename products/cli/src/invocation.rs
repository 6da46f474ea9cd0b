//! A command together with arguments that the public argument structs cannot hold.

use clap::{ArgMatches, FromArgMatches, Subcommand};
use ferrolite_client::changes::History;

use crate::{Command, Result, changes};

/// A [`Command`] with everything on its command line. Prefer this type for embedding: `Command` alone drops the history of the position
/// in `changes --from`, so a position of another cluster may go undetected.
#[derive(Debug, Clone)]
pub struct Invocation {
    command: Command,
    history: Option<History>,
}

impl Invocation {
    /// Runs the command.
    ///
    /// # Errors
    /// Same as [`run`](crate::run).
    pub async fn run(self) -> Result<()> {
        match self.command {
            Command::Changes(args) => changes::run_in(args, self.history).await,
            command => crate::run(command).await,
        }
    }
}

impl FromArgMatches for Invocation {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let changes = matches.subcommand().filter(|(name, _)| *name == "changes");
        Ok(Self {
            command: Command::from_arg_matches(matches)?,
            history: changes.and_then(|(_, matches)| changes::history_in(matches)),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Subcommand for Invocation {
    fn augment_subcommands(command: clap::Command) -> clap::Command {
        Command::augment_subcommands(command)
    }

    fn augment_subcommands_for_update(command: clap::Command) -> clap::Command {
        Command::augment_subcommands_for_update(command)
    }

    fn has_subcommand(name: &str) -> bool {
        Command::has_subcommand(name)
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
            line.invocation
                .history
                .map(|it| (it.cluster, it.fingerprint))
        };
        assert_eq!(history("7@00000001.00000002-3"), Some((1, 2)));
        assert_eq!([history("7"), history("first")], [None; 2]);
    }
}
