//! `ferrolite import`, also available as `ferrolite restore`.

mod command_line;
mod dump;
pub(super) mod pages;
pub mod triggers;

use std::path::{Path, PathBuf};

use anstream::println;
use clap::Args;
use ferrolite_client::ConversionOptions;
use ferrolite_pager::format::RawHeader;
use ferrolite_sql_text::collations::Replacement;

use super::file_type::{ExpectedType, FileType};
use super::header;
use crate::cluster;
use crate::deletion;
use crate::error::{Error, Result};
use crate::input::Input;
use crate::interrupt::interruptible;
use crate::invocation::Started;
use crate::servers::Servers;
use crate::shell::import::{TableArgs, TableMode, import_table};

/// The arguments of `ferrolite import`.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite import shop.sqlite --database shop --servers db1:9001,db2:9001
  ferrolite import /backup/shop.sql.gz shop --replace
  ferrolite import prices.csv shop --table price
  ferrolite import - shop --table event < events.jsonl

The format is detected: SQLite, SQL dump, CSV, TSV, JSON, JSON Lines or xlsx, optionally gzipped. A failed import \
changes nothing, and every conversion is reported.

The committed contents of an SQLite file's -wal file are included. Neither file is changed.")]
pub struct ImportArgs {
    /// File to import, or - for standard input
    pub file: PathBuf,
    /// Database name in the cluster
    #[arg(long, short = 'd', value_name = "NAME")]
    pub database: String,
    /// Replace an existing database of the same name, or only the table for a tabular file
    #[arg(long, short = 'f', visible_alias = "force")]
    pub replace: bool,
    /// Skip a table, index, view or trigger; may be repeated
    #[arg(long, value_name = "NAME")]
    pub without: Vec<String>,
    /// Replace invalid UTF-8 in TEXT values with U+FFFD
    #[arg(long)]
    pub lossy: bool,
    /// Where the cluster is.
    #[command(flatten)]
    pub servers: Servers,
}

/// Runs `ferrolite import`.
///
/// # Errors
/// Fails if the file is invalid or incomplete or changes during the import, or if the cluster is unreachable or
/// rejects it.
pub async fn run(args: ImportArgs) -> Result<()> {
    Job::new(args).run().await
}

/// Runs the import for another command, which provides the success message `done` and handles Ctrl-C.
///
/// # Errors
/// Same as [`run`].
pub async fn run_as(done: &str, args: ImportArgs) -> Result<()> {
    #[inline(never)]
    fn start(done: &str, args: ImportArgs) -> Started<'_> {
        Box::pin(async { Job::new(args).import(Some(done)).await })
    }
    start(done, args).await
}

/// The arguments that [`ImportArgs`] cannot hold.
#[derive(Debug, Clone, Default, Args)]
struct FurtherArgs {
    /// Skip and report the unsupported objects of an SQLite file or dump, and the views and triggers that use them
    #[arg(long)]
    skip_unsupported: bool,
    /// Replace an application's collation with BINARY, NOCASE or RTRIM, as in unicase=NOCASE; may be repeated
    #[arg(long, value_name = "NAME=BUILTIN")]
    collation: Vec<Replacement>,
    /// Run an SQL dump in an existing database. With a tabular file, require that the table exists
    #[arg(long, conflicts_with = "replace")]
    append: bool,
    #[command(flatten)]
    table: TableArgs,
}

/// An import with all its options.
#[derive(Debug, Clone)]
pub(crate) struct Job {
    args: ImportArgs,
    further: FurtherArgs,
}

impl Job {
    fn new(args: ImportArgs) -> Self {
        Self {
            args,
            further: FurtherArgs::default(),
        }
    }

    pub(crate) async fn run(self) -> Result<()> {
        interruptible(Box::pin(self.import(None))).await
    }

    async fn import(&self, done: Option<&str>) -> Result<()> {
        let ImportArgs {
            file,
            database,
            replace,
            servers,
            ..
        } = &self.args;
        // Open the file first, so that an invalid file is reported before an invalid address.
        let input = Input::open_async(file).await?;
        self.check(&input)?;
        if self.further.append {
            deletion::find(&cluster::connect(servers).await?, database).await?;
        }
        let loaded = match input.file_type() {
            FileType::Database => self.load_pages(&input).await?,
            FileType::Dump => dump::load(&cluster::connect(servers).await?, &input, self).await?,
            _ => {
                let mode = match (replace, self.further.append) {
                    (true, _) => TableMode::Replace,
                    (_, true) => TableMode::Append,
                    _ => TableMode::CreateOrAppend,
                };
                return import_table(input, &self.further.table, servers, database, mode).await;
            }
        };
        let done = done.map_or_else(|| format!("{} imported", input.name()), str::to_owned);
        println!("{done} into {database}: {loaded}");
        Ok(())
    }

    /// Refuses empty or unrecognized input, and options that do not apply to its format.
    fn check(&self, input: &Input) -> Result<()> {
        let name = Path::new(input.name());
        let is_for_tables = self.further.table != TableArgs::default();
        let problem = match input.file_type() {
            _ if input.bytes() == 0 => return Err(header::HeaderError::Empty.into_error(name)),
            FileType::Dump if self.further.table.only_encoding().is_some() => return Ok(()),
            FileType::Database | FileType::Dump if is_for_tables => {
                "holds a whole database, so --table and the other options for tabular files do not apply"
            }
            FileType::Database if self.further.append => {
                "is an SQLite file, so --append does not apply"
            }
            FileType::Database | FileType::Dump => return Ok(()),
            FileType::Unknown if !is_for_tables => {
                return Err(FileType::Unknown.refuse(name, ExpectedType::Database));
            }
            // For example, the error message of a failed download.
            FileType::Text | FileType::Json
                if !is_for_tables
                    && matches!(&*input.extension(), "db" | "db3" | "sqlite" | "sqlite3") =>
            {
                "is a text file, not an SQLite database; to import it as a table, add --table"
            }
            _ if self.args.lossy || !self.args.without.is_empty() => {
                "is neither an SQLite file nor a dump, so --without and --lossy do not apply"
            }
            _ if !self.further.collation.is_empty() => {
                "is neither an SQLite file nor a dump, so --collation does not apply"
            }
            _ => return Ok(()),
        };
        Err(Error::input(format!("{} {problem}", input.name())))
    }

    async fn load_pages(&self, input: &Input) -> Result<String> {
        let (args, name) = (&self.args, Path::new(input.name()));
        let copy = super::wal::checkpointed_copy(input.path())?;
        let path = copy.as_deref().unwrap_or(input.path());
        header::open_as(path, name)?;
        let is_in_wal_mode = input
            .start()
            .first_chunk::<100>()
            .is_some_and(|it| RawHeader::new(it).write_version() == 2);
        if is_in_wal_mode && input.path() != name {
            super::warn(&format!(
                "{} is in WAL mode, and its -wal file cannot be found from here; transactions that are only in that file are missing. To include them, import the database by its path",
                input.name()
            ));
        }
        let client = cluster::connect(&args.servers).await?;
        let collations = self.further.collation.iter().map(Replacement::listed);
        let options = pages::Options {
            replace: args.replace,
            skip_unsupported: self.further.skip_unsupported,
            conversion: ConversionOptions {
                lossy: args.lossy,
                without: args.without.iter().cloned().chain(collations).collect(),
            },
        };
        pages::refuse_existing(&client, &options, [args.database.as_str()]).await?;
        pages::load(&client, path, name, &args.database, &options).await
    }
}

fn already_exists(database: &str, further_advice: &str) -> Error {
    Error::advised(
        format!("the database {database} already exists"),
        format!("choose another name, or replace it with --replace{further_advice}"),
    )
}
