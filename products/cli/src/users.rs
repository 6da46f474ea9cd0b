//! `ferrolite user`: management of users and permissions.
//!
//! Users are rows in a [database](ferrolite_users::schema). Each command changes it with plain SQL in one transaction.
//! Passwords are hashed before they are sent.

mod edit;
mod password_prompt;

use std::path::{Path, PathBuf};

use anstream::println;
use clap::{Args, Subcommand, ValueEnum};
use ferrolite_client::{Client, params};
use ferrolite_users::schema::{DATABASE, EVERY};
use ferrolite_users::{Key, Level, rqlite};
use serde_json::json;

use self::edit::{UserEditor, change_password};
pub(crate) use self::password_prompt::read_hidden;
use crate::cluster::{self, Common};
use crate::error::{Error, Result};
use crate::interrupt::Interrupts;
use crate::report::{Report, ReportFormat};

/// The arguments of `ferrolite user`.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite user add root --admin
  ferrolite user add app --write shop --read prices
  ferrolite user grant app read news
  ferrolite user grant app none news
  ferrolite user token app --name backup --days 90

Authentication is disabled until the first user is added. The first user must be an administrator.

Passwords are prompted for, or read from standard input, one per line.")]
pub struct UserArgs {
    /// What to do.
    #[command(subcommand)]
    pub command: UserCommand,
}

/// The commands of `ferrolite user`.
#[derive(Debug, Clone, Subcommand)]
pub enum UserCommand {
    /// Add a user
    Add {
        /// User name
        name: String,
        /// Grant all permissions, including user management
        #[arg(long)]
        admin: bool,
        /// Grant read access to a database (* for all)
        #[arg(long, value_name = "DATABASE")]
        read: Vec<String>,
        /// Grant read and write access to a database (* for all)
        #[arg(long, value_name = "DATABASE")]
        write: Vec<String>,
        /// Set no password; the user authenticates with a client certificate or a token
        #[arg(long)]
        no_password: bool,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Change a password; only administrators can change that of another user
    Passwd {
        /// User name
        name: String,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Set a user's permission on a database
    Grant {
        /// User name, or * for all clients, including unauthenticated ones
        name: String,
        /// Permission level
        #[arg(value_enum)]
        level: LevelName,
        /// Database name, or * for all databases
        #[arg(default_value = EVERY)]
        database: String,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// List the users and their permissions
    List {
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Remove a user and the user's tokens
    Remove {
        /// User name
        name: String,
        /// Allow removing the last user, which disables authentication
        #[arg(long, short = 'y')]
        yes: bool,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Create an access token for a user; the token is shown only once
    Token {
        /// User name
        name: String,
        /// Label of the token
        #[arg(long = "name", value_name = "NAME", default_value = "")]
        label: String,
        /// Validity, in days [default: no expiry]
        #[arg(long)]
        days: Option<u32>,
        /// Revoke the user's tokens with the label given by --name
        #[arg(long, conflicts_with = "days")]
        revoke: bool,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Trust JSON Web Tokens (JWTs, as used by libSQL) that a public key verifies
    Key {
        /// Label of the key
        name: String,
        /// Public key file, in PEM or URL-safe base64
        #[arg(required_unless_present = "remove")]
        file: Option<PathBuf>,
        /// Remove the key and reject the tokens signed with it
        #[arg(long, conflicts_with = "file")]
        remove: bool,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Import users from an rqlite -auth file
    Import {
        /// rqlite -auth file
        file: PathBuf,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
}

/// An access level as given on the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LevelName {
    /// No access
    None,
    /// Read the database
    Read,
    /// Read and write the database
    Write,
    /// Also replace and delete the database; on *, administer the cluster
    Admin,
}

impl From<LevelName> for Level {
    fn from(name: LevelName) -> Self {
        match name {
            LevelName::None => Self::None,
            LevelName::Read => Self::Read,
            LevelName::Write => Self::Write,
            LevelName::Admin => Self::Admin,
        }
    }
}

impl UserCommand {
    fn common(&self) -> &Common {
        match self {
            Self::Add { common, .. }
            | Self::Passwd { common, .. }
            | Self::Grant { common, .. }
            | Self::List { common }
            | Self::Remove { common, .. }
            | Self::Token { common, .. }
            | Self::Key { common, .. }
            | Self::Import { common, .. } => common,
        }
    }
}

/// Runs a subcommand of `ferrolite user`.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the change, or if the change would leave it without an administrator.
pub async fn run(args: UserArgs) -> Result<()> {
    Interrupts::listen()
        .or_interrupt(execute(args.command))
        .await
}

async fn execute(command: UserCommand) -> Result<()> {
    let Common { servers, format } = command.common().clone();
    // Connect first, so that the user is not prompted for a password if the cluster is unreachable.
    let client = cluster::connect(&servers).await?.with_database(DATABASE);
    // List the databases first: this rejects a dqlite cluster, which would store users without enforcing them, and
    // avoids creating the users database just by opening it.
    let databases = cluster::databases(&client).await?;
    if matches!(command, UserCommand::List { .. }) {
        let exists = databases.iter().any(|database| database.name == DATABASE);
        return list(&client, exists).await?.print(format);
    }
    let prepared = prepare(&command).await?;
    let summary = match &command {
        // Users may change their own password without any other permission on the users database.
        UserCommand::Passwd { name, .. } => change_password(&client, name, prepared.hash).await?,
        _ => {
            let mut users = UserEditor::begin(&client).await?;
            let summary = users.apply(command, prepared).await?;
            users.commit().await?;
            summary
        }
    };
    for note in &summary.notes {
        eprintln!("{note}");
    }
    match (format, summary.token) {
        (ReportFormat::Table, Some(token)) => println!("{token}"),
        (ReportFormat::Table, None) => println!("{}", summary.done),
        (ReportFormat::Json, token) => {
            println!("{}", json!({ "done": summary.done, "token": token }))
        }
    }
    Ok(())
}

/// The local inputs of a command other than its arguments.
#[derive(Default)]
struct Prepared {
    /// The hash of a new password.
    hash: Option<String>,
    key: Option<Key>,
    taken: Vec<rqlite::Taken>,
}

async fn prepare(command: &UserCommand) -> Result<Prepared> {
    let mut prepared = Prepared::default();
    match command {
        UserCommand::Add {
            name,
            no_password: false,
            ..
        }
        | UserCommand::Passwd { name, .. } => {
            prepared.hash = Some(password_prompt::ask(name.clone()).await?)
        }
        UserCommand::Key {
            file: Some(file), ..
        } => {
            let key = Key::read(&read(file)?);
            prepared.key = Some(key.map_err(|error| unusable(file, &error))?);
        }
        UserCommand::Import { file, .. } => {
            let taken = rqlite::read(&read(file)?);
            prepared.taken = taken.map_err(|error| unusable(file, &error))?;
        }
        _ => {}
    }
    Ok(prepared)
}

fn read(file: &Path) -> Result<String> {
    std::fs::read_to_string(file).map_err(Error::file("cannot read", file))
}

fn unusable(file: &Path, error: &dyn std::fmt::Display) -> Error {
    Error::input(format!("cannot use {}: {error}", file.display()))
}

/// Lists the users and their permissions.
async fn list(client: &Client, exists: bool) -> Result<Report> {
    const NO_USERS: &str = "there are no users: every client has full access, unless the nodes require client certificates";
    let mut report = Report::new(&["user", "password", "tokens", "may"]);
    if !exists {
        eprintln!("{NO_USERS}");
        return Ok(report);
    }
    let failed = || Error::client("cannot list the users");
    let users = "SELECT name, password IS NOT NULL FROM user \
        UNION ALL SELECT '*', 0 WHERE EXISTS (SELECT 1 FROM allowed WHERE user = '*') ORDER BY 1";
    let users: Vec<(String, bool)> = client.query(users, params![]).await.map_err(failed())?;
    let allowed = "SELECT user, level || ' ' || database FROM allowed ORDER BY user, database";
    let allowed: Vec<(String, String)> = client.query(allowed, params![]).await.map_err(failed())?;
    let tokens = "SELECT user, name || coalesce(' until ' || date(until, 'unixepoch'), '') FROM token ORDER BY user, name";
    let tokens: Vec<(String, String)> = client.query(tokens, params![]).await.map_err(failed())?;
    let keys = "SELECT name FROM public_key ORDER BY name";
    let keys: Vec<(String,)> = client.query(keys, params![]).await.map_err(failed())?;
    if users.is_empty() && keys.is_empty() {
        eprintln!("{NO_USERS}");
    }
    for (key,) in &keys {
        eprintln!("tokens signed with {key:?} are accepted");
    }
    for (name, has_password) in users {
        let of = |rows: &[(String, String)]| {
            let own = rows.iter().filter(|(user, _)| *user == name);
            let own: Vec<&str> = own.map(|(_, what)| what.trim()).collect();
            own.join(", ")
        };
        let (tokens, may) = (of(&tokens), of(&allowed));
        report.push(vec![
            json!(name),
            json!(has_password),
            json!(tokens),
            json!(may),
        ]);
    }
    Ok(report)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Program {
        #[command(flatten)]
        user: UserArgs,
    }

    fn parse(line: &str) -> Result<UserCommand, clap::Error> {
        Ok(Program::try_parse_from(line.split(' '))?.user.command)
    }

    /// The documented command lines parse, and no argument accepts a password, which other users could see.
    #[test]
    fn arguments() {
        for line in [
            "user add root --admin",
            "user add app --write shop --read prices --read news --no-password",
            "user grant app none news",
            "user token app --name backup --days 90",
            "user token app --name backup --revoke",
            "user key issuer public.pem",
            "user key issuer --remove",
            "user import users.json",
            "user list --format json",
        ] {
            assert!(parse(line).is_ok(), "{line}");
        }
        let everywhere = parse("user grant app read").unwrap();
        assert!(matches!(everywhere, UserCommand::Grant { database, .. } if database == EVERY));
        for line in [
            "user add bob secret",
            "user passwd bob secret",
            "user passwd bob --password secret",
            "user grant app all",
            "user key issuer",
            "user token app --days 1 --revoke",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
