//! `user grant` and `user revoke`. Grants add up, so both report the access that other grants still give.

use std::collections::BTreeMap;

use clap::{Args, ValueEnum};
use ferrolite_client::Client;
use ferrolite_client::users::{EVERY, Level, prefix};

use super::LevelName;
use super::edit::{Summary, failed};
use crate::cluster::{self, Common};
use crate::deletion;
use crate::error::{Error, Result};

/// The arguments of `ferrolite user revoke`.
#[derive(Debug, Clone, Args)]
pub struct RevokeArgs {
    /// User name, or * for the permissions of all clients
    name: String,
    /// Database name or prefix, as it was granted, or * for the grant on all databases. After a level, as in `write shop`, lower grants are kept
    /// [default: all of the user's grants]
    #[arg(value_name = "DATABASE", num_args = 0..=2)]
    words: Vec<String>,
    /// Database name, as an option
    #[arg(long, short = 'd', value_name = "NAME")]
    database: Option<String>,
    #[command(flatten)]
    pub(super) common: Common,
}

impl RevokeArgs {
    /// The lowest level to revoke, and the database.
    fn scope(&self) -> Result<(Level, Option<&str>)> {
        let level = self
            .words
            .first()
            .and_then(|it| LevelName::from_str(it, true).ok());
        let mut databases = self
            .words
            .iter()
            .skip(level.iter().len())
            .chain(&self.database);
        match (databases.next(), databases.next()) {
            (database, None) => Ok((
                level.map_or(Level::Read, Level::from),
                database.map(String::as_str),
            )),
            _ => Err(Error::input(
                "expected one database, optionally after read, write or admin",
            )),
        }
    }
}

/// The grants that apply to a user, by database.
struct Grants<'a> {
    user: &'a str,
    own: BTreeMap<String, Level>,
    public: BTreeMap<String, Level>,
}

impl<'a> Grants<'a> {
    /// Must precede the change, because administrators can revoke their own access to the users.
    async fn read(client: &Client, user: &'a str) -> Result<Self> {
        let users = client.users();
        let own = users.permissions(user).await.map_err(failed)?;
        let public = match user {
            EVERY => BTreeMap::new(),
            _ => users.public_permissions().await.map_err(failed)?,
        };
        Ok(Self { user, own, public })
    }

    async fn set(&mut self, client: &Client, level: Level, database: &str) -> Result<()> {
        let granted = client.users().grant(self.user, level, database).await;
        granted.map_err(failed)?;
        self.own.insert(database.to_owned(), level);
        Ok(())
    }

    /// Describes the user's grant on a database, and all grants that give more access to it.
    fn describe(&self, database: &str) -> String {
        let user = self.user;
        let level = self.own.get(database).copied().unwrap_or_default();
        let mut higher = Vec::new();
        for (grants, source) in [(&self.own, ""), (&self.public, ", which all clients have")] {
            for (on, other) in grants {
                if *other > level && (covers(on, database) || covers(database, on)) {
                    higher.push(format!("{other} on {}{source}", scope(on)));
                }
            }
        }
        let (database, higher) = (scope(database), higher.join(" and "));
        match level {
            _ if higher.is_empty() => format!("{user} has {level} on {database}"),
            Level::None => format!("{user} has no grant on {database}, but still has {higher}"),
            _ => format!("{user} has {level} on {database}, and still has {higher}"),
        }
    }
}

/// Whether a grant on `granted` applies to this database, or to all that have this prefix.
fn covers(granted: &str, database: &str) -> bool {
    prefix(granted).map_or(granted == database, |it| database.starts_with(it))
}

fn scope(database: &str) -> &str {
    match database {
        EVERY => "* (all databases)",
        name => name,
    }
}

pub(super) async fn grant(
    client: &Client,
    user: &str,
    level: Level,
    database: &str,
) -> Result<Summary> {
    let mut grants = Grants::read(client, user).await?;
    let notes = missing_databases(client, &[database.to_owned()]).await?;
    grants.set(client, level, database).await?;
    Ok(Summary {
        done: grants.describe(database),
        token: None,
        notes,
    })
}

pub(super) async fn revoke(client: &Client, args: &RevokeArgs) -> Result<Summary> {
    let (lowest, database) = args.scope()?;
    let mut grants = Grants::read(client, &args.name).await?;
    let is_covered = |database| grants.own.keys().any(|on| covers(on, database));
    if let Some(database) = database.filter(|it| prefix(it).is_none() && !is_covered(it)) {
        deletion::find(client, database).await?;
    }
    let mut revoked = grants.own.clone();
    revoked.retain(|on, level| *level >= lowest && database.is_none_or(|it| it == on));
    // The grant on all databases comes last, because it may be the one that authorizes these changes.
    let last = revoked.remove_entry(EVERY);
    for (on, _) in revoked.into_iter().chain(last) {
        grants.set(client, Level::None, &on).await?;
    }
    Ok(Summary {
        done: grants.describe(database.unwrap_or(EVERY)),
        ..Summary::default()
    })
}

/// Returns a note for each database that does not exist. That is no error, because a grant may precede the first write.
pub(super) async fn missing_databases(client: &Client, names: &[String]) -> Result<Vec<String>> {
    let mut unknown = Vec::new();
    for name in names.iter().filter(|it| *it != EVERY) {
        if prefix(name).is_some() || cluster::database(client, name).await?.is_none() {
            unknown.push(name);
        }
    }
    if unknown.is_empty() {
        return Ok(Vec::new());
    }
    let known: Vec<String> = cluster::databases(client)
        .await?
        .into_iter()
        .map(|it| it.name)
        .collect();
    let missing = unknown
        .into_iter()
        .filter(|name| !known.iter().any(|it| covers(name, it)));
    let note = |name: &String| {
        if prefix(name).is_some() {
            return format!("note: no database matches {name} yet");
        }
        let near =
            crate::spelling::nearest(name, &known).map(|near| format!("; did you mean {near}?"));
        format!(
            "note: the database {name} does not exist yet{}",
            near.unwrap_or_default()
        )
    };
    Ok(missing.map(note).collect())
}
