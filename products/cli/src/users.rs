//! `ferrolite user`: management of users and permissions.

mod edit;
mod password_prompt;
mod permissions;

use std::collections::BTreeMap;
use std::path::PathBuf;

use anstream::println;
use clap::{Args, Subcommand, ValueEnum};
use ferrolite_client::Client;
use ferrolite_client::users::{EVERY, Level, TokenInfo, Users};
use serde_json::json;

pub(crate) use self::password_prompt::read_hidden;
use self::permissions::RevokeArgs;
use crate::cluster::{self, Common};
use crate::error::{Error, Result};
use crate::interrupt::interruptible;
use crate::report::{Report, ReportFormat};

/// The arguments of `ferrolite user`.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite user add root --admin --token
  ferrolite user add app --write shop --read prices
  ferrolite user grant app read news
  ferrolite user revoke app news
  ferrolite user token app --name backup --days 90

The first user must be an administrator. Until it is added, every client that the nodes accept has full access.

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
        /// Grant read access to a database (shop_* for a prefix, * for all)
        #[arg(long, value_name = "DATABASE")]
        read: Vec<String>,
        /// Grant read and write access to a database (shop_* for a prefix, * for all)
        #[arg(long, value_name = "DATABASE")]
        write: Vec<String>,
        /// Set no password; the user authenticates with a client certificate or a token
        #[arg(long)]
        no_password: bool,
        /// Print a token for the user, and set no password
        #[arg(long)]
        token: bool,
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
        /// Database name, a prefix such as shop_*, or * for all databases
        #[arg(default_value = EVERY)]
        database: String,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Revoke a user's permission on a database, or all of the user's permissions
    Revoke(RevokeArgs),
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
    /// Create an access token for a user, which is shown only once. In a cluster with a secret, it is a client string
    Token {
        /// User name
        name: String,
        /// Label of the token
        #[arg(long = "name", value_name = "NAME", default_value = "")]
        label: String,
        /// Validity, in days [default: no expiry]
        #[arg(long)]
        days: Option<u32>,
        /// Write cert.pem, key.pem and ca.pem to this directory instead, for a client that can only present a certificate
        #[arg(long, value_name = "DIR", conflicts_with = "revoke")]
        certificate: Option<PathBuf>,
        /// Revoke the user's tokens with the label given by --name
        #[arg(long, conflicts_with = "days")]
        revoke: bool,
        /// Where the cluster is, and how to answer.
        #[command(flatten)]
        common: Common,
    },
    /// Trust JSON Web Tokens (JWTs, as used by libSQL) that a public key verifies
    Key {
        /// Name of the key; tokens that name no database have the permissions of the user with this name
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
            | Self::Revoke(RevokeArgs { common, .. })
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
    interruptible(execute(args.command)).await
}

async fn connect(servers: &crate::Servers) -> Result<Client> {
    let client = cluster::connect(servers).await?;
    // A dqlite cluster may never respond to this request, which the client would wait for much longer.
    cluster::database(&client, client.database()).await?;
    Ok(client)
}

async fn execute(command: UserCommand) -> Result<()> {
    let Common { servers, format } = command.common().clone();
    // Connect first, so that the user is not prompted for a password if the cluster is unreachable.
    let client = connect(&servers).await?;
    if matches!(command, UserCommand::List { .. }) {
        let report = list(&client.users()).await;
        return (report.map_err(Error::client("cannot list the users"))?).print(format);
    }
    print(edit::apply(&client, command).await?, format);
    Ok(())
}

fn print(summary: edit::Summary, format: ReportFormat) {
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
}

/// Lists the users and their permissions.
async fn list(users: &Users) -> ferrolite_client::Result<Report> {
    let mut rows = BTreeMap::new();
    for user in users.list().await? {
        let details = (user.has_password, user.tokens, user.permissions);
        rows.insert(user.name, details);
    }
    let public = users.public_permissions().await?;
    if !public.is_empty() {
        rows.insert(EVERY.to_owned(), (false, Vec::new(), public));
    }
    let keys = users.keys().await?;
    if rows.is_empty() && keys.is_empty() {
        eprintln!(
            "there are no users: every client has full access, unless the nodes require the cluster secret or client certificates"
        );
    }
    for key in &keys {
        eprintln!("tokens signed with {key:?} are accepted");
    }
    let mut report = Report::new(&["user", "password", "tokens", "may"]);
    for (name, (has_password, tokens, permissions)) in rows {
        let tokens: Vec<String> = tokens.iter().map(describe_token).collect();
        let permissions: Vec<String> = (permissions.iter())
            .map(|(database, level)| format!("{level} {database}"))
            .collect();
        report.push(vec![
            json!(name),
            json!(has_password),
            json!(tokens.join(", ")),
            json!(permissions.join(", ")),
        ]);
    }
    Ok(report)
}

fn describe_token(token: &TokenInfo) -> String {
    let expires = (token.expires).and_then(|time| jiff::Timestamp::try_from(time).ok());
    let until = expires.map(|time| format!(" until {}", time.strftime("%F")));
    let text = token.label.clone() + &until.unwrap_or_default();
    text.trim().to_owned()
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
