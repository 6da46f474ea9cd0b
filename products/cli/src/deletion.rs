//! `ferrolite drop`: deletes a database on all nodes.
//!
//! Deletion is irreversible, so the command shows the database's name and size and asks for confirmation. Scripts must
//! pass `--yes`.

use std::io::{self, IsTerminal, Write};

use anstream::println;
use clap::Args;
use ferrolite_client::{Client, DatabaseInfo};

use crate::cluster;
use crate::error::{Error, Result};
use crate::interrupt::Interrupts;
use crate::servers::Servers;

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
        let (name, size) = (&found.name, crate::progress::bytes(found.size_bytes));
        let question = format!(
            "{name}, {size}, will be permanently deleted on all nodes. Type its name to confirm: "
        );
        let confirming = confirm(question, name.trim(), format!("{name} was not deleted"));
        interrupts.or_interrupt(confirming).await?;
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
    if let Some(found) = cluster::database(client, name).await? {
        return Ok(found);
    }
    let listed = cluster::databases(client).await?;
    let names: Vec<String> = listed.into_iter().map(|database| database.name).collect();
    Err(Error::advised(
        format!("the cluster has no database {name}"),
        crate::spelling::databases(name, &names),
    ))
}

/// Deletes a database.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub async fn delete(client: &Client, name: &str) -> Result<()> {
    let deleted = client.drop_database(name).await;
    deleted.map_err(Error::client(format!("cannot delete {name}")))
}

/// Asks the user to confirm a deletion by typing `expected`. `refusal` begins the error if there is no terminal.
///
/// # Errors
/// Fails unless the user confirms.
pub async fn confirm(question: String, expected: &str, refusal: String) -> Result<()> {
    if !io::stdin().is_terminal() {
        return Err(Error::advised(
            format!("{refusal}: confirmation is required, but standard input is not a terminal"),
            "pass --yes to delete it without confirmation",
        ));
    }
    let asking = tokio::task::spawn_blocking(move || {
        print!("{question}");
        io::stdout().flush()?;
        let mut answer = String::new();
        io::stdin().read_line(&mut answer).map(|_| answer)
    });
    let answer = asking.await.map_err(|_| Error::Interrupted)?;
    let answer = answer.map_err(Error::terminal("cannot read the confirmation"))?;
    match answer.trim() == expected {
        true => Ok(()),
        false => Err(Error::input("nothing was deleted")),
    }
}
