//! The command line of `import`, which extends the released [`ImportArgs`].

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, value_parser};

use super::{FurtherArgs, ImportArgs, Job};
use crate::servers::Servers;

const DATABASE_ARGUMENT: &str = "database_argument";

impl Job {
    /// Adds the further arguments to a command that has those of [`ImportArgs`].
    pub(crate) fn augment(command: Command) -> Command {
        let command = command.mut_args(|arg| match arg.get_id().as_str() {
            "database" => arg
                .required(false)
                .required_unless_present(DATABASE_ARGUMENT),
            _ => arg,
        });
        let database = Arg::new(DATABASE_ARGUMENT)
            .value_name("NAME")
            .value_parser(value_parser!(PathBuf))
            .conflicts_with("database")
            .help("Database name, instead of --database");
        let about = command.get_about().cloned().unwrap_or_default();
        FurtherArgs::augment_args(command.arg(database)).about(about)
    }

    pub(crate) fn from_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let path = |id| matches.get_one::<PathBuf>(id).cloned().unwrap_or_default();
        let (file, database) = match matches.get_one::<String>("database") {
            Some(database) => (path("file"), database.clone()),
            None => file_and_database(path("file"), path(DATABASE_ARGUMENT))?,
        };
        Ok(Self {
            args: ImportArgs {
                file,
                database,
                replace: matches.get_flag("replace"),
                without: matches
                    .get_many("without")
                    .into_iter()
                    .flatten()
                    .cloned()
                    .collect(),
                lossy: matches.get_flag("lossy"),
                servers: Servers::from_arg_matches(matches)?,
            },
            further: FurtherArgs::from_arg_matches(matches)?,
        })
    }
}

/// Accepts `FILE NAME`, and also `NAME FILE` as in `export`.
fn file_and_database(first: PathBuf, second: PathBuf) -> Result<(PathBuf, String), clap::Error> {
    let is_input =
        |path: &PathBuf| path.as_os_str() == "-" || path.metadata().is_ok_and(|it| !it.is_dir());
    let is_reversed = match (is_input(&first), is_input(&second)) {
        // For example, `ferrolite import *.csv`.
        (true, true) => {
            let message = "both arguments are files; import one file at a time, and name the database with --database";
            return Err(clap::Error::raw(
                clap::error::ErrorKind::ArgumentConflict,
                message,
            ));
        }
        // This only selects the name that is reported as missing.
        (false, false) => first.extension().is_none() && second.extension().is_some(),
        (_, is_second) => is_second,
    };
    let (file, database) = if is_reversed {
        (second, first)
    } else {
        (first, second)
    };
    Ok((file, database.display().to_string()))
}
