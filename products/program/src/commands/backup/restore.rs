//! `ferrolite restore`: point-in-time recovery from a backup. Given an SQLite file, it is equivalent to `import`.

mod cluster;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anstream::println;
use clap::Args;
use ferrolite_cli::{
    Error, ImportArgs, Interrupts, ReportFormat, Result, Servers, bytes, refuse_leftovers,
};
use ferrolite_node::backup::{Archive, ClockStep, Database, Event, Rebuilt, RestoreOptions, Time};
use ferrolite_node::recovery::quoted;
use ferrolite_node::temporary::TemporaryDirectory;
use ferrolite_pager::{Directory, FileNames};
use ferrolite_wal::backend::paths;
use serde_json::json;

use super::{
    BackupSelector, describe, failed, is_backup, local_time, read_error, refusal, spans_to_json,
};

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  # list the restorable time ranges
  ferrolite restore s3://backups/shop --list
  # restore a database to a point in time, into a file
  ferrolite restore s3://backups/shop --database app --at '2026-12-17 14:03:05' app.sqlite
  # restore its latest state into a cluster
  ferrolite restore s3://backups/shop --database app --into app --replace --servers db1:9001
  # restore all databases into a new directory, or into a cluster
  ferrolite restore s3://backups/shop restored
  ferrolite restore s3://backups/shop --into --servers db1:9001
  # load an SQLite file into a cluster, like ferrolite import
  ferrolite restore shop.sqlite --database shop --replace

A restore into the cluster that writes the backup waits until the backup has every write up to the target, or fails and \
changes nothing. Any other restore warns if --at is after the end of the backup. A restore of all databases into another cluster \
also restores the settings that affect clients, unless that cluster has its own values.

Reading a backup does not require a running node. Object store credentials come from the provider's standard \
sources: see docs/object-stores.md.")]
pub(crate) struct RestoreArgs {
    /// Backup location (s3://BUCKET/PATH, file:///PATH, a directory, or a backup settings file), or an SQLite file
    #[arg(value_name = "BACKUP|FILE", value_parser = ferrolite_text::expand::home_in)]
    source: String,
    /// SQLite file to write, or a directory when restoring all databases; the database name may precede it
    #[arg(value_name = "TO")]
    file: Option<PathBuf>,
    /// The destination, if the previous argument is the database name
    #[arg(hide = true, value_name = "FILE", conflicts_with_all = ["database", "into"])]
    third: Option<PathBuf>,
    /// Database to restore [default: all databases in the backup]
    #[arg(long, short = 'd', value_name = "NAME")]
    database: Option<String>,
    /// Restore to the last transaction up to this time, such as '2026-12-17 14:03:05'; local time unless a zone is
    /// given
    #[arg(long, value_name = "TIME", value_parser = local_time::read)]
    at: Option<Time>,
    /// Restore to this log index
    #[arg(long, value_name = "INDEX", conflicts_with = "at")]
    at_index: Option<u64>,
    /// Restore the latest state; this is the default
    #[arg(long, conflicts_with_all = ["at", "at_index"])]
    last: bool,
    /// List the restorable time ranges without restoring
    #[arg(long, conflicts_with_all = ["at", "at_index", "last", "file", "into"])]
    list: bool,
    /// Output format of --list
    #[arg(long, value_enum, default_value_t, requires = "list")]
    format: ReportFormat,
    /// Restore into the cluster at --servers, optionally under another name
    #[arg(long, value_name = "NAME", num_args = 0..=1)]
    into: Option<Option<String>>,
    /// Maximum time to wait for the cluster to upload the requested state, such as 5m [default: 1m, or a few seconds if
    /// the backup has stopped]
    #[arg(long, value_name = "TIME", requires = "into", value_parser = ferrolite_node::backup::duration)]
    wait: Option<Duration>,
    #[command(flatten)]
    selector: BackupSelector,
    /// Replace an existing file or database of the same name
    #[arg(long, short = 'f', visible_alias = "force")]
    replace: bool,
    /// Skip a table, index, view or trigger when restoring into a cluster; may be repeated
    #[arg(long, value_name = "NAME")]
    without: Vec<String>,
    /// Replace invalid UTF-8 in TEXT values with U+FFFD when restoring into a cluster
    #[arg(long)]
    lossy: bool,
    /// Where the cluster is.
    #[command(flatten)]
    servers: Servers,
}

impl RestoreArgs {
    /// Whether the source is a file to import, not a backup.
    fn is_import(&self) -> bool {
        !is_backup(&self.source)
            && Path::new(&self.source).is_file()
            && !self.source.ends_with(".json")
    }

    /// Accepts the database as the second argument, wherever that cannot be the destination.
    fn take_positional_database(&mut self) -> Result<()> {
        if (self.third.is_some() || self.into.is_some() || self.is_import())
            && let Some(name) = std::mem::replace(&mut self.file, self.third.take())
            && self.database.replace(name.display().to_string()).is_some()
        {
            return Err(failed(format!(
                "unexpected argument {}: the destination is the cluster",
                name.display()
            )));
        }
        Ok(())
    }

    fn import(&self, file: PathBuf, database: String) -> ImportArgs {
        ImportArgs {
            file,
            database: Some(database),
            replace: self.replace,
            without: self.without.clone(),
            lossy: self.lossy,
            servers: self.servers.clone(),
            ..ImportArgs::default()
        }
    }

    fn options(&self) -> RestoreOptions {
        let options = self
            .wait
            .into_iter()
            .fold(self.selector.options(), RestoreOptions::wait);
        match (self.at, self.at_index) {
            (Some(time), _) => options.at(time),
            (None, Some(index)) => options.at_index(index),
            (None, None) => options,
        }
    }
}

pub(crate) async fn run(mut args: RestoreArgs) -> Result<()> {
    if args.list {
        return Interrupts::listen().or_interrupt(list(&args)).await;
    }
    args.take_positional_database()?;
    let is_file = args.file.is_none() && args.into.is_none();
    if is_file && !is_backup(&args.source) && !Path::new(&args.source).is_dir() {
        if args.database.is_none() && args.source != "-" {
            let unreadable = |error| failed(format!("cannot read {}: {error}", args.source));
            std::fs::metadata(&args.source).map_err(unreadable)?;
        }
        let database = args.database.clone().ok_or_else(|| {
            Error::advised(
                format!("no database name was given for {}", args.source),
                "specify the name with --database",
            )
        })?;
        return ferrolite_cli::import(args.import(args.source.clone().into(), database)).await;
    }
    Interrupts::listen().or_interrupt(restore(args)).await
}

async fn list(args: &RestoreArgs) -> Result<()> {
    let backup = args.selector.open(&args.source).await?;
    if args.database.is_some() {
        eprintln!(
            "warning: --list ignores --database, and shows the time ranges of the whole cluster"
        );
    }
    let archives = match backup.catalogue().archives().is_empty() {
        true => Vec::new(),
        false => args.selector.matching(&backup)?,
    };
    if args.format == ReportFormat::Json {
        let all = archives.iter().map(|archive| {
            let troubles = archive.defects();
            let troubles: Vec<String> = troubles.iter().map(ToString::to_string).collect();
            json!({
                "cluster": archive.cluster().to_string(),
                "history": archive.history().to_string(),
                "bytes": super::bytes(archive),
                "moments": spans_to_json(&archive.spans()),
                "troubles": troubles,
            })
        });
        println!("{:#}", all.collect::<serde_json::Value>());
        return Ok(());
    }
    if archives.is_empty() {
        // An empty directory awaits its first backup. Any other location is probably misspelled.
        let entries = Path::new(&args.source).read_dir();
        if !entries.is_ok_and(|mut entries| entries.next().is_none()) {
            return Err(failed(format!("there is no backup in {}", args.source)));
        }
        println!("there is no backup");
    }
    for archive in archives {
        println!(
            "{}, {}: {}",
            backup.title(archive),
            super::size(archive),
            describe(&archive.spans())
        );
        for trouble in archive.defects() {
            println!("  {trouble}");
        }
        for step in archive.clock_steps() {
            println!("  {}", clock_step(step));
        }
    }
    Ok(())
}

fn clock_step(step: ClockStep) -> String {
    format!(
        "the clock was stepped between {} and {}, near log index {}",
        local_time::local(step.earlier),
        local_time::local(step.later),
        step.index
    )
}

/// The destination of the restored databases.
#[derive(Clone, Copy)]
enum Destination<'a> {
    /// A file, for a single database.
    File(&'a Path),
    /// A directory, with one file per database.
    Directory(&'a Path),
    /// The cluster, optionally under a new name for a single database.
    Cluster(Option<&'a str>),
}

impl<'a> Destination<'a> {
    fn read(args: &'a RestoreArgs) -> Result<Self> {
        match (&args.file, &args.into, &args.database) {
            (Some(file), _, Some(_)) if !args.replace && file.exists() => Err(Error::advised(
                format!("{} already exists", file.display()),
                "choose another name, or replace it with --replace",
            )),
            (Some(file), _, Some(_)) => refuse_leftovers(file).map(|()| Self::File(file)),
            (Some(file), _, None) if file.is_file() => Err(Error::advised(
                format!(
                    "{} is a file and can hold only one database",
                    file.display()
                ),
                "select a database with --database, or specify a directory to restore all",
            )),
            (Some(directory), _, None) => Ok(Self::Directory(directory)),
            (None, Some(Some(_)), None) => Err(Error::advised(
                "cannot restore all databases under one name",
                "select a database with --database, or use --into without a name",
            )),
            (None, Some(name), _) => Ok(Self::Cluster(name.as_deref())),
            (None, None, Some(name)) => Err(Error::advised(
                "no destination was given for the database",
                format!(
                    "specify a file, such as {name}.sqlite, or use --into to restore into a cluster"
                ),
            )),
            (None, None, None) => Err(Error::advised(
                "no destination was given for the databases",
                "specify a directory, or use --into to restore into a cluster; --list shows the restorable time \
                 ranges",
            )),
        }
    }

    /// Creates the staging directory, next to the destination files so that they need not be copied.
    fn staging(self) -> Result<TemporaryDirectory> {
        let above = |path: &Path| paths::parent(path).to_owned();
        let parent = match self {
            Self::File(file) => above(&paths::resolve(file).map_err(failed)?),
            Self::Directory(directory) if directory.is_dir() => directory.to_owned(),
            Self::Directory(directory) => above(directory),
            Self::Cluster(_) => std::env::temp_dir(),
        };
        TemporaryDirectory::new(&parent).map_err(Error::file("cannot write to", parent))
    }
}

async fn restore(args: RestoreArgs) -> Result<()> {
    let to = Destination::read(&args)?;
    if let Destination::File(file) = to
        && ferrolite_cli::implies_other_format(file)
    {
        eprintln!(
            "warning: {} is written as an uncompressed SQLite file; for other formats, restore with --into and then export",
            file.display()
        );
    }
    let backup = args.selector.open(&args.source).await?;
    let options = args.options();
    let (chosen, choice) = options.choose(&backup).map_err(refusal)?;
    if let Some(note) = choice {
        eprintln!("-- {note}");
    }
    let caught_up = match to {
        Destination::Cluster(_) => {
            let client = ferrolite_cli::connect(&args.servers).await?;
            // dqlite would not answer the requests that follow.
            ferrolite_cli::databases(&client).await?;
            Box::pin(options.catch_up(&client, &backup, chosen))
                .await
                .map_err(refusal)?
        }
        _ => None,
    };
    let archive = caught_up.as_ref().unwrap_or(chosen);
    let target = options.target(archive);
    let spans_time = |step: &ClockStep| {
        args.at
            .is_some_and(|at| (step.earlier..=step.later).contains(&at))
    };
    if let Some(step) = archive.clock_steps().into_iter().rfind(spans_time) {
        eprintln!(
            "-- {}, so --at may be ambiguous; --at-index is exact",
            clock_step(step)
        );
    }
    // Objects that turn out to be corrupt are removed from this copy.
    let mut left = archive.clone();
    let staging = to.staging()?;
    let on_event = &mut |event: Event<'_>| {
        if let Event::Lost(error) = event {
            eprintln!("-- {error}; trying other backup objects");
            if let Some(object) = error.lost() {
                left.lose(&object);
            }
        }
    };
    let only = args.database.as_deref();
    let rebuilt = backup
        .restore_history(archive, only, target, staging.path(), on_event)
        .await;
    let rebuilt = rebuilt.map_err(|error| match error.is_full() {
        true => full(to, staging.path(), &error),
        false => refused(&left, &error),
    })?;
    let missing = options
        .check_end(archive, &left, caught_up.is_some())
        .map_err(refusal)?;
    if let Some(note) = &missing {
        eprintln!("{} {note}", args.at.map_or("--", |_| "warning:"));
    }
    let wanted = rebuilt.databases.iter();
    let wanted = wanted.filter(|found| only.is_none_or(|only| only == found.name));
    let wanted: Vec<&Database> = wanted.collect();
    if wanted.is_empty() {
        return Err(unknown(only, &rebuilt, missing.is_none()));
    }
    let files = match to {
        Destination::File(file) => vec![file.to_owned()],
        Destination::Directory(directory) => targets(&wanted, directory, args.replace)?,
        Destination::Cluster(name) => {
            // The cluster that writes the backup still has its settings.
            let has_settings = only.is_none() && caught_up.is_none();
            return cluster::import(&args, &rebuilt, wanted, name, has_settings).await;
        }
    };
    for (found, file) in wanted.into_iter().zip(files) {
        println!("{}", describe_restored(found, &rebuilt));
        rebuilt.take(&found.name, &file).map_err(failed)?;
        println!("{}: {}", file.display(), bytes(found.bytes));
    }
    for (name, value) in rebuilt.settings.iter().filter(|_| only.is_none()) {
        eprintln!(
            "-- the files lack a setting of the cluster: ferrolite settings set {name} {}",
            quoted(value)
        );
    }
    Ok(())
}

/// Creates the directory and returns the file path for each database. Fails if a file exists and `replaces` is not set.
fn targets(wanted: &[&Database], directory: &Path, replaces: bool) -> Result<Vec<PathBuf>> {
    ferrolite_cli::create_private_directory(directory)
        .map_err(Error::file("cannot create", directory))?;
    let mut names = FileNames::list(&Directory::read_only(directory)).map_err(failed)?;
    let target = |found: &&Database| {
        let target = directory.join(names.assign(&found.name).map_err(failed)?);
        if target.exists() && !replaces {
            return Err(Error::advised(
                format!("{} already exists", target.display()),
                "choose another directory, or replace it with --replace",
            ));
        }
        refuse_leftovers(&target).map(|()| target)
    };
    wanted.iter().map(target).collect()
}

/// Returns the error for a full disk, with the affected directory.
fn full(to: Destination<'_>, staging: &Path, error: &ferrolite_node::Error) -> Error {
    let place = staging.parent().unwrap_or(staging).display();
    let elsewhere = match to {
        Destination::Cluster(_) => "set TMPDIR to a directory with more free space",
        Destination::File(_) | Destination::Directory(_) => {
            "choose a destination with more free space"
        }
    };
    Error::advised(
        format!("not enough disk space in {place}: {error}"),
        format!("a restore requires as much disk space as the databases occupy: {elsewhere}"),
    )
}

/// Returns the error for a failed restore, with the ranges that can be restored.
fn refused(left: &Archive, error: &ferrolite_node::Error) -> Error {
    if error.is_locked() {
        return read_error(error);
    }
    if let ferrolite_node::Error::BackupArchived(_) = error {
        return failed(error);
    }
    if let ferrolite_node::Error::BackupConflict(conflict) = error {
        return Error::advised(
            error.to_string(),
            format!(
                "restore an earlier state, such as --at-index {}",
                conflict.index - 1
            ),
        );
    }
    let spans = left.spans();
    let mut message = vec![error.to_string()];
    let mut advice = vec![describe(&spans)];
    if matches!(error, ferrolite_node::Error::NotInBackup(_)) {
        message.extend(left.defects().iter().map(ToString::to_string));
        let last = spans.last().map(|span| span.to.index);
        advice.extend(last.map(|last| format!("  --at-index {last} selects the last of them")));
    }
    Error::advised(message.join("\n  "), advice.join("\n"))
}

fn unknown(database: Option<&str>, rebuilt: &Rebuilt, is_covered: bool) -> Error {
    let known = match rebuilt.known.as_slice() {
        [] => "none".to_owned(),
        known => ferrolite_cli::name_some(database.unwrap_or_default(), known),
    };
    let when = match is_covered {
        true => "at that time",
        false => "at the end of the backup",
    };
    let message = match database {
        Some(database) => format!("the database {database} did not exist {when}"),
        None => format!("no database existed {when}"),
    };
    Error::advised(message, format!("databases at that time: {known}"))
}

/// Describes the last transaction of a restored database.
fn describe_restored(found: &Database, rebuilt: &Rebuilt) -> String {
    let name = &found.name;
    match (found.commit, rebuilt.last) {
        (Some((index, time)), _) => format!(
            "{name} as of the transaction at {} (log index {index})",
            local_time::local(time)
        ),
        (None, Some((index, time))) => format!(
            "{name} as of {} (log index {index})",
            local_time::local(time)
        ),
        (None, None) => format!("{name} as of the last snapshot"),
    }
}
