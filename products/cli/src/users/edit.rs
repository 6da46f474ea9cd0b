//! Transactional changes to the users database.

use std::time::{Duration, SystemTime};

use ferrolite_client::{Client, Transaction, Value, params};
use ferrolite_users::password::HashError;
use ferrolite_users::schema::{CHANGE_PASSWORD, EVERY, TABLES};
use ferrolite_users::{Level, Token, TokenHash, password, rqlite};

use super::{Prepared, UserCommand, password_prompt};
use crate::error::{Error, Result};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// The result of a command, printed after the commit.
#[derive(Default)]
pub(super) struct Summary {
    pub(super) done: String,
    /// A new token, which is shown only once.
    pub(super) token: Option<String>,
    pub(super) notes: Vec<String>,
}

impl Summary {
    fn done(done: String) -> Self {
        Self {
            done,
            ..Self::default()
        }
    }
}

/// A transaction on the users database. Changes take effect only with [`commit`](Self::commit).
pub(super) struct UserEditor {
    transaction: Transaction<'static>,
}

fn failed(error: ferrolite_client::Error) -> Error {
    Error::client("cannot change the users")(error)
}

fn no_user(name: &str) -> Error {
    Error::Input {
        message: format!("there is no user named {name}"),
        advice: Some("list the users with: ferrolite user list".to_owned()),
    }
}

/// Changes a user's password.
pub(super) async fn change_password(
    client: &Client,
    name: &str,
    hash: Option<String>,
) -> Result<Summary> {
    let changed = client.execute(CHANGE_PASSWORD, params![hash, name]).await;
    match changed.map_err(failed)?.rows_affected {
        0 => Err(no_user(name)),
        _ => Ok(Summary::done(format!("password changed for {name}"))),
    }
}

impl UserEditor {
    pub(super) async fn begin(client: &Client) -> Result<Self> {
        let mut transaction = client.transaction().await.map_err(failed)?;
        for table in TABLES {
            transaction
                .execute(table, params![])
                .await
                .map_err(failed)?;
        }
        Ok(Self { transaction })
    }

    async fn run(&mut self, sql: &str, params: Vec<Value>) -> Result<u64> {
        let done = self.transaction.execute(sql, params).await;
        Ok(done.map_err(failed)?.rows_affected)
    }

    async fn count(&mut self, sql: &str, params: Vec<Value>) -> Result<i64> {
        let counted = self.transaction.query_one(sql, params).await;
        counted.map_err(failed)
    }

    pub(super) async fn commit(mut self) -> Result<()> {
        // A public key enables authentication even if there are no users.
        let known = "SELECT (SELECT count(*) FROM user) + (SELECT count(*) FROM public_key)";
        let known = self.count(known, vec![]).await?;
        let administrators = "SELECT count(*) FROM user JOIN allowed ON allowed.user = user.name \
             WHERE allowed.database = '*' AND allowed.level = 'admin'";
        if known > 0 && self.count(administrators, vec![]).await? == 0 {
            return Err(Error::Input {
                message: "nothing was changed: the cluster would have no administrator".to_owned(),
                advice: Some(
                    "add an administrator first, with: ferrolite user add NAME --admin".to_owned(),
                ),
            });
        }
        self.transaction.commit().await.map_err(failed)
    }

    async fn expect(&mut self, name: &str) -> Result<()> {
        let known = "SELECT count(*) FROM user WHERE name = ?";
        match self.count(known, vec![name.into()]).await? {
            0 => Err(no_user(name)),
            _ => Ok(()),
        }
    }

    async fn add(&mut self, name: &str, hash: Option<String>) -> Result<()> {
        // HTTP basic authentication ends the user name at the first colon.
        if name.is_empty() || name == EVERY || name.contains([':', '\0']) {
            return Err(Error::input(format!("invalid user name {name:?}")));
        }
        let known = "SELECT count(*) FROM user WHERE name = ?";
        if self.count(known, vec![name.into()]).await? > 0 {
            return Err(Error::Input {
                message: format!("the user {name} already exists"),
                advice: Some(format!(
                    "to change the password: ferrolite user passwd {name}; to change permissions: ferrolite user \
                     grant {name} LEVEL DATABASE"
                )),
            });
        }
        let add = "INSERT INTO user (name, password) VALUES (?, ?)";
        self.run(add, vec![name.into(), hash.into()]).await?;
        // Removes the record of a removed user with this name.
        self.allow(name, EVERY, Level::None).await
    }

    async fn allow(&mut self, name: &str, database: &str, level: Level) -> Result<()> {
        let forget = "DELETE FROM allowed WHERE user = ? AND database = ?";
        self.run(forget, vec![name.into(), database.into()]).await?;
        if level > Level::None {
            let allow = "INSERT INTO allowed (user, database, level) VALUES (?, ?, ?)";
            let row = vec![name.into(), database.into(), level.name().into()];
            self.run(allow, row).await?;
        }
        Ok(())
    }

    pub(super) async fn apply(
        &mut self,
        command: UserCommand,
        prepared: Prepared,
    ) -> Result<Summary> {
        match command {
            UserCommand::Add {
                name,
                admin,
                read,
                write,
                ..
            } => {
                self.add(&name, prepared.hash).await?;
                for database in &read {
                    self.allow(&name, database, Level::Read).await?;
                }
                for database in &write {
                    self.allow(&name, database, Level::Write).await?;
                }
                if admin {
                    self.allow(&name, EVERY, Level::Admin).await?;
                }
                Ok(Summary::done(format!("user {name} added")))
            }
            UserCommand::Grant {
                name,
                level,
                database,
                ..
            } => {
                if name != EVERY {
                    self.expect(&name).await?;
                }
                let level = Level::from(level);
                self.allow(&name, &database, level).await?;
                Ok(Summary::done(format!("{name} has {level} on {database}")))
            }
            UserCommand::Remove { name, yes, .. } => {
                self.expect(&name).await?;
                let users = self.count("SELECT count(*) FROM user", vec![]).await?;
                if users == 1 && !yes {
                    return Err(Error::Input {
                        message: format!(
                            "{name} is the last user: removing it disables authentication"
                        ),
                        advice: Some("pass --yes to confirm".to_owned()),
                    });
                }
                for forget in [
                    "DELETE FROM user WHERE name = ?",
                    "DELETE FROM allowed WHERE user = ?",
                    "DELETE FROM token WHERE user = ?",
                    // The name stays known, so that a server certificate with this name does not become a node's.
                    "INSERT INTO allowed (user, database, level) VALUES (?, '*', 'none')",
                ] {
                    self.run(forget, vec![name.as_str().into()]).await?;
                }
                Ok(Summary::done(format!("user {name} removed")))
            }
            UserCommand::Token {
                name,
                label,
                days,
                revoke,
                ..
            } => self.token(&name, &label, days, revoke).await,
            UserCommand::Key { name, .. } => {
                let forget = "DELETE FROM public_key WHERE name = ?";
                let known = self.run(forget, vec![name.as_str().into()]).await?;
                let Some(key) = prepared.key else {
                    return match known {
                        0 => Err(Error::input(format!("there is no key named {name}"))),
                        _ => Ok(Summary::done(format!("key {name} removed"))),
                    };
                };
                let add = "INSERT INTO public_key (name, bytes) VALUES (?, ?)";
                let bytes = Value::from(key.as_bytes().to_vec());
                self.run(add, vec![name.as_str().into(), bytes]).await?;
                Ok(Summary::done(format!(
                    "tokens signed with {name} are accepted"
                )))
            }
            UserCommand::Import { .. } => self.take(prepared.taken).await,
            // These are read-only or run outside a transaction.
            UserCommand::List { .. } | UserCommand::Passwd { .. } => Ok(Summary::default()),
        }
    }

    async fn token(
        &mut self,
        user: &str,
        name: &str,
        days: Option<u32>,
        revoke: bool,
    ) -> Result<Summary> {
        self.expect(user).await?;
        if revoke {
            let forget = "DELETE FROM token WHERE user = ? AND name = ?";
            let gone = self.run(forget, vec![user.into(), name.into()]).await?;
            return match gone {
                0 => Err(Error::input(format!("{user} has no token named {name:?}"))),
                _ => Ok(Summary::done(format!("{gone} tokens of {user} revoked"))),
            };
        }
        let token = Token::random()
            .map_err(|error| Error::input(format!("cannot generate random numbers: {error}")))?;
        let until = days.map(|days| {
            let until = SystemTime::now() + DAY * days;
            let since = until.duration_since(SystemTime::UNIX_EPOCH);
            since.map_or(0, |since| {
                i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
            })
        });
        let hash = TokenHash::of(token.as_str()).as_bytes().to_vec();
        let add = "INSERT INTO token (hash, user, name, until) VALUES (?, ?, ?, ?)";
        let row = vec![hash.into(), user.into(), name.into(), until.into()];
        self.run(add, row).await?;
        Ok(Summary {
            done: format!("token created for {user}"),
            token: Some(token.as_str().to_owned()),
            notes: Vec::new(),
        })
    }

    /// Imports users from rqlite.
    async fn take(&mut self, taken: Vec<rqlite::Taken>) -> Result<Summary> {
        let mut summary = Summary::done(format!("{} users imported", taken.len()));
        for user in taken {
            if user.name != EVERY {
                let hash = match user.password {
                    Some(given) => match password::check_new_hash(&given) {
                        Ok(()) => Some(given),
                        Err(HashError::Malformed) => Some(password_prompt::hash(given).await?),
                        Err(error) => {
                            return Err(Error::input(format!("user {}: {error}", user.name)));
                        }
                    },
                    None => None,
                };
                self.add(&user.name, hash).await?;
            }
            self.allow(&user.name, EVERY, user.level).await?;
            let notes = user.notes.iter();
            summary
                .notes
                .extend(notes.map(|note| format!("{}: {note}", user.name)));
        }
        Ok(summary)
    }
}
