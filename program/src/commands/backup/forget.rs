//! `ferrolite forget`: a backup that nobody wants any more, deleted.
//!
//! There is no way back, so a person is asked; a script has to say `--yes`.

use std::io::{self, BufRead, IsTerminal, Write};

use anstream::println;
use clap::Args;
use ferrolite_cli::interrupt::Interrupts;
use ferrolite_cli::{Error, Result};
use ferrolite_node::backup::{Archive, Backup, Cluster, Config};

use super::{describe, failed};

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  # which clusters have a backup there
  ferrolite restore s3://backups/shop --list
  # that of a cluster which is gone, and was restored as another
  ferrolite forget s3://backups/shop --cluster 9265f1d4339a4eda6550b26d99404083

A cluster that still runs begins its backup anew; the moments before that are lost all the same.")]
pub(crate) struct ForgetArgs {
    /// Where the backup is: s3://BUCKET/PATH, file:///PATH, a directory, or the file with its settings
    #[arg(value_name = "BACKUP")]
    place: String,
    /// The cluster whose backup is to be deleted
    #[arg(long, value_name = "NUMBER", value_parser = super::number)]
    cluster: Cluster,
    /// Delete it without asking
    #[arg(long, short = 'y')]
    yes: bool,
}

pub(crate) async fn run(args: ForgetArgs) -> Result<()> {
    let mut interrupts = Interrupts::listen();
    let config = Config::read(&args.place).map_err(failed)?;
    let finding = async { Backup::open(&config).await.map_err(failed) };
    let backup = interrupts.or_interrupt(finding).await?;
    let archive = backup.catalogue().cluster(args.cluster);
    let archive = archive.ok_or_else(|| {
        let others = backup.catalogue().archives();
        let others: Vec<String> = others.iter().map(|it| it.cluster().to_string()).collect();
        Error::Input {
            message: format!("there is no backup of the cluster {}", args.cluster),
            advice: (!others.is_empty())
                .then(|| format!("there are those of {}", others.join(", "))),
        }
    })?;
    if !args.yes {
        let question = question(archive);
        let cluster = args.cluster.to_string();
        let asking = tokio::task::spawn_blocking(move || ask(&question, &cluster));
        let answered = async { asking.await.map_err(|_| Error::Interrupted)? };
        if !interrupts.or_interrupt(answered).await? {
            return Err(failed("nothing was deleted"));
        }
    }
    let forgetting = async { backup.forget(args.cluster).await.map_err(failed) };
    let objects = interrupts.or_interrupt(forgetting).await?;
    println!(
        "the backup of the cluster {} is deleted: {objects} objects",
        args.cluster
    );
    Ok(())
}

fn question(archive: &Archive) -> String {
    format!(
        "cluster {}, {}: {}\nAll of it will be deleted, for good. Type the number of the cluster to go on: ",
        archive.cluster(),
        super::size(archive),
        describe(&archive.spans())
    )
}

fn ask(question: &str, cluster: &str) -> Result<bool> {
    let failed = |source| Error::Terminal {
        doing: "cannot ask whether to go on",
        source,
    };
    if !io::stdin().is_terminal() {
        return Err(Error::Input {
            message: "nothing was deleted: standard input is no terminal to ask on".to_owned(),
            advice: Some("say --yes to delete it without being asked".to_owned()),
        });
    }
    print!("{question}");
    io::stdout().flush().map_err(failed)?;
    let mut answer = String::new();
    io::stdin().lock().read_line(&mut answer).map_err(failed)?;
    Ok(answer.trim() == cluster)
}
