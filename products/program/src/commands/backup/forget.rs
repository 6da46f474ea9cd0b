//! `ferrolite forget`: deletes a backup.
//!
//! Deletion is irreversible, so the command asks for confirmation. Scripts must pass `--yes`.

use std::io::{self, BufRead, IsTerminal, Write};

use anstream::println;
use clap::Args;
use ferrolite_cli::interrupt::Interrupts;
use ferrolite_cli::{Error, Result};
use ferrolite_node::backup::{Archive, Cluster, History};

use super::selector::{choices, title};
use super::{BackupSelector, describe, failed};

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
    /// The history to delete; required if the cluster has several
    #[arg(long, value_name = "ID")]
    history: Option<History>,
    /// Delete it without asking
    #[arg(long, short = 'y')]
    yes: bool,
}

pub(crate) async fn run(args: ForgetArgs) -> Result<()> {
    let mut interrupts = Interrupts::listen();
    let selector = BackupSelector {
        cluster: Some(args.cluster),
        history: args.history,
        key: None,
    };
    let backup = interrupts.or_interrupt(selector.open(&args.place)).await?;
    let matching = selector.matching(&backup)?;
    let &[archive] = matching.as_slice() else {
        return Err(Error::Input {
            message: format!(
                "nothing was deleted: the cluster {} has several histories",
                args.cluster
            ),
            advice: Some(format!("select one:\n{}", choices(&backup, &matching))),
        });
    };
    let title = title(&backup, archive);
    if !args.yes {
        let question = question(&title, archive);
        let cluster = args.cluster.to_string();
        let asking = tokio::task::spawn_blocking(move || ask(&question, &cluster));
        let answered = async { asking.await.map_err(|_| Error::Interrupted)? };
        if !interrupts.or_interrupt(answered).await? {
            return Err(failed("nothing was deleted"));
        }
    }
    let forgetting = async { backup.forget_history(archive).await.map_err(failed) };
    let objects = interrupts.or_interrupt(forgetting).await?;
    println!("the backup of the {title} is deleted: {objects} objects");
    Ok(())
}

fn question(title: &str, archive: &Archive) -> String {
    format!(
        "{title}, {}: {}\nAll of it will be deleted permanently. Type the number of the cluster to continue: ",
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
