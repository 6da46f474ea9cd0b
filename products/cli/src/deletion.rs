//! `ferrolite drop`: deletes a database on all nodes.
//!
//! Deletion is irreversible, so the command shows the database's name and size and asks for confirmation. Scripts must
//! pass `--yes`.

use std::io::{BufRead, IsTerminal, Write};

use anstream::println;
use clap::Args;
use ferrolite_client::{Client, DatabaseInfo, ErrorCode};

use crate::cluster;
use crate::error::{Error, Result};
use crate::interrupt::Interrupts;
use crate::servers::Servers;

/// The maximum number of databases listed in a message.
const MAX_NAMES: usize = 12;

/// The arguments of `ferrolite drop`.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite drop shop --servers db1:9001
  ferrolite export shop shop.sqlite && ferrolite drop shop --yes

The database is deleted on all nodes, including nodes that are offline. Clients that have it open receive an error.")]
pub struct DropArgs {
    /// Database name; also accepted as --database NAME
    pub database: String,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Where the cluster is.
    #[command(flatten)]
    pub servers: Servers,
}

/// Runs `ferrolite drop`.
///
/// # Errors
/// Fails if the database does not exist, the deletion is not confirmed, or the cluster is unreachable or rejects the
/// request.
pub async fn run(args: DropArgs) -> Result<()> {
    let mut interrupts = Interrupts::listen();
    let finding = async {
        let client = cluster::connect(&args.servers).await?;
        let found = find(&client, &args.database).await?;
        Ok((client, found))
    };
    let (client, found) = interrupts.or_interrupt(finding).await?;
    if !args.yes {
        let asking = tokio::task::spawn_blocking(move || ask(&found));
        let answered = async { asking.await.map_err(|_| Error::Interrupted)? };
        if !interrupts.or_interrupt(answered).await? {
            return Err(Error::input("nothing was deleted"));
        }
    }
    let deleting = delete(&client, &args.database);
    interrupts.or_interrupt(deleting).await?;
    println!("{} deleted", args.database);
    Ok(())
}

/// Finds a database by name.
///
/// # Errors
/// Fails if it does not exist. The advice lists the existing databases.
pub async fn find(client: &Client, name: &str) -> Result<DatabaseInfo> {
    let mut listed = cluster::databases(client).await?;
    if let Some(at) = listed.iter().position(|database| database.name == name) {
        return Ok(listed.swap_remove(at));
    }
    let names: Vec<String> = listed.into_iter().map(|database| database.name).collect();
    Err(Error::Input {
        message: format!("the cluster has no database {name}"),
        advice: Some(match names.as_slice() {
            [] => "the cluster has no databases".to_owned(),
            [one] => format!("its only database is {one}"),
            several if several.len() <= MAX_NAMES => {
                format!("its databases are {}", several.join(", "))
            }
            [first, ..] => format!("list its databases with: ferrolite shell {first} .databases"),
        }),
    })
}

/// Deletes a database.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn delete(client: &Client, name: &str) -> Result<()> {
    match client.drop_database(name).await {
        Err(error) if error.server_code() == Some(ErrorCode::PARSE) => Err(Error::Input {
            message: format!("cannot delete {name}: the leader does not support deleting databases"),
            advice: Some(
                "the leader runs an older version of Ferrolite: upgrade it, or transfer leadership to a newer node \
                 with: ferrolite cluster transfer NODE"
                    .to_owned(),
            ),
        }),
        deleted => deleted.map_err(Error::client(format!("cannot delete {name}"))),
    }
}

fn ask(database: &DatabaseInfo) -> Result<bool> {
    let failed = |source| Error::Terminal {
        doing: "cannot read the confirmation",
        source,
    };
    let name = &database.name;
    if !std::io::stdin().is_terminal() {
        return Err(Error::Input {
            message: format!(
                "{name} was not deleted: confirmation is required, but standard input is not a terminal"
            ),
            advice: Some("pass --yes to delete it without confirmation".to_owned()),
        });
    }
    print!(
        "{name}, {}, will be permanently deleted on all nodes. Type its name to confirm: ",
        crate::progress::bytes(database.size_bytes)
    );
    std::io::stdout().flush().map_err(failed)?;
    let mut answer = String::new();
    std::io::stdin()
        .lock()
        .read_line(&mut answer)
        .map_err(failed)?;
    Ok(answer.trim() == name.trim())
}
