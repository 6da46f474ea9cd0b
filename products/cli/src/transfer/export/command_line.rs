//! The command line of `export` and `backup`, which extends the released [`ExportArgs`].

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, value_parser};

use super::{ExportArgs, Job, Selection};
use crate::servers::Servers;

const DATABASE_OPTION: &str = "database_option";

impl Job {
    /// Adds the further arguments to a command that has those of [`ExportArgs`].
    pub(crate) fn augment(command: Command) -> Command {
        // With `--database`, the first positional argument is the file.
        let command = command.mut_args(|arg| match arg.get_id().as_str() {
            "database" => arg.value_parser(value_parser!(PathBuf)),
            "file" => arg.required(false).required_unless_present(DATABASE_OPTION),
            _ => arg,
        });
        let database = Arg::new(DATABASE_OPTION)
            .long("database")
            .short('d')
            .value_name("NAME")
            .conflicts_with("file")
            .help("Database name, instead of the first argument");
        let about = command.get_about().cloned().unwrap_or_default();
        Selection::augment_args(command.arg(database)).about(about)
    }

    pub(crate) fn from_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let path = |id| matches.get_one::<PathBuf>(id).cloned().unwrap_or_default();
        let (database, file) = match matches.get_one::<String>(DATABASE_OPTION) {
            Some(database) => (database.clone(), path("database")),
            None => (path("database").display().to_string(), path("file")),
        };
        Ok(Self {
            args: ExportArgs {
                database,
                file,
                force: matches.get_flag("force"),
                servers: Servers::from_arg_matches(matches)?,
            },
            selection: Selection::from_arg_matches(matches)?,
            from_follower: matches!(matches.try_get_one("from_follower"), Ok(Some(&true))),
        })
    }
}
