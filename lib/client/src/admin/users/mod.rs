//! User management: passwords, tokens and permissions.
//!
//! Users are rows in a [database](ferrolite_users::schema). Each call changes it in one transaction, and hashes
//! passwords and tokens before it sends them.

mod editor;
mod types;

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ferrolite_users::TokenHash;
use ferrolite_users::password::{self, HashError};
use ferrolite_users::rqlite::ImportedUser;
use ferrolite_users::schema::CHANGE_PASSWORD;
pub use ferrolite_users::schema::{DATABASE, EVERY, LIMITS_DATABASE, is_internal, prefix};
pub use ferrolite_users::{Key, KeyError, Level, Token, rqlite};

use ferrolite_wire::TrustAction;

use self::editor::Editor;
pub use self::types::{ClientCertificate, NewUser, TokenInfo, User, UserError};
use crate::{Client, Error, ErrorCode, FromRow, Result, Transaction, TransactionMode};

/// The users of a cluster. See [`Client::users`].
///
/// Every call can fail with [`Error::Server`] if the client is not an administrator or the servers are not Ferrolite
/// nodes, and with the errors of [`Client::transaction`]. A change that would leave users or keys without an
/// administrator fails with [`UserError::NoAdministrator`] and has no effect.
#[derive(Debug, Clone)]
pub struct Users {
    client: Client,
}

impl Client {
    /// Returns a handle for managing the cluster's users. This is a Ferrolite extension.
    ///
    /// Adding the first user, who must be an administrator, enables authentication. A client that has not logged in
    /// then loses its access.
    ///
    /// ```no_run
    /// use ferrolite_client::users::{Level, NewUser};
    ///
    /// # async fn example(client: ferrolite_client::Client) -> ferrolite_client::Result<()> {
    /// let users = client.users();
    /// users.add(NewUser::new("app").grant(Level::Write, "shop")).await?;
    /// let token = users.create_token("app", "backend", None).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn users(&self) -> Users {
        let mut config = self.pool.config.clone();
        // The setup is meant for the application's databases.
        config.setup = None;
        Users {
            client: self.with_config(DATABASE, config),
        }
    }
}

async fn commit_token(
    mut editor: Editor,
    (user, label, validity): (&str, &str, Option<Duration>),
    hash: TokenHash,
) -> Result<()> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let until = validity.map(|validity| {
        let until = now.unwrap_or_default().saturating_add(validity);
        i64::try_from(until.as_secs()).unwrap_or(i64::MAX)
    });
    editor.require(user).await?;
    let add = "INSERT INTO token (hash, user, name, until) VALUES (?, ?, ?, ?)";
    (editor.run(add, (hash.as_bytes(), user, label, until))).await?;
    editor.commit().await
}

impl Users {
    /// Adds a user.
    ///
    /// # Errors
    /// Returns [`UserError::Exists`], [`UserError::InvalidName`] or [`UserError::Password`].
    pub async fn add(&self, user: NewUser) -> Result<()> {
        self.adding(user).await?.commit().await
    }

    /// Adds a user together with a [token](Self::create_token). That suits the first user, after whom a client needs a login.
    ///
    /// # Errors
    /// Same as [`add`](Self::add).
    pub async fn add_with_token(&self, user: NewUser) -> Result<Token> {
        let (name, token) = (user.name.clone(), self.new_token().await?);
        commit_token(
            self.adding(user).await?,
            (&name, "", None),
            TokenHash::of(token.as_str()),
        )
        .await?;
        Ok(token)
    }

    async fn adding(&self, user: NewUser) -> Result<Editor> {
        let hash = match user.password {
            Some(password) => Some(hash(password.0).await?),
            None => None,
        };
        let mut editor = self.edit().await?;
        editor.add(&user.name, hash).await?;
        for (level, database) in &user.grants {
            editor.grant(&user.name, *level, database).await?;
        }
        Ok(editor)
    }

    /// Removes a user, with the user's permissions and tokens.
    ///
    /// # Errors
    /// Returns [`UserError::NotFound`], or [`UserError::LastUser`] if that would disable authentication.
    pub async fn remove(&self, name: &str) -> Result<()> {
        let mut editor = self.edit().await?;
        editor.remove(name).await?;
        if !editor.has_users().await? {
            return Err(UserError::LastUser(name.to_owned()).into());
        }
        editor.commit().await
    }

    /// Like [`remove`](Self::remove), but also removes the last user, which disables authentication.
    ///
    /// # Errors
    /// Returns [`UserError::NotFound`].
    pub async fn remove_even_if_last(&self, name: &str) -> Result<()> {
        let mut editor = self.edit().await?;
        editor.remove(name).await?;
        editor.commit().await
    }

    /// Changes a password. Users who have logged in with a password may change their own without any permission.
    ///
    /// # Errors
    /// Returns [`UserError::NotFound`] or [`UserError::Password`].
    pub async fn set_password(&self, name: &str, password: &str) -> Result<()> {
        let hash = hash(password.to_owned()).await?;
        self.require_ferrolite().await?;
        let changed = match self.client.execute(CHANGE_PASSWORD, (hash, name)).await {
            Err(Error::Server { message, .. }) if message.contains("no such table") => 0,
            result => result?.rows_affected,
        };
        match changed {
            0 => Err(UserError::NotFound(name.to_owned()).into()),
            _ => Ok(()),
        }
    }

    /// Sets a user's permission on a database. [`Level::None`] revokes it. [`EVERY`] as the name means all clients,
    /// including anonymous ones, and as the database it means all databases. `shop_*` means all that begin with `shop_`.
    ///
    /// # Errors
    /// Returns [`UserError::NotFound`].
    pub async fn grant(&self, name: &str, level: Level, database: &str) -> Result<()> {
        let mut editor = self.edit().await?;
        if name != EVERY {
            editor.require(name).await?;
        }
        editor.grant(name, level, database).await?;
        editor.commit().await
    }

    /// Creates an access token with the user's permissions, which expires after `validity` or never. The cluster stores
    /// only its hash. If the cluster has a secret, the result is a client string, with which [`Builder::token`](crate::Builder::token) also
    /// enables TLS.
    ///
    /// # Errors
    /// Returns [`UserError::NotFound`] or [`UserError::Random`].
    pub async fn create_token(
        &self,
        user: &str,
        label: &str,
        validity: Option<Duration>,
    ) -> Result<Token> {
        let token = self.new_token().await?;
        commit_token(
            self.edit().await?,
            (user, label, validity),
            TokenHash::of(token.as_str()),
        )
        .await?;
        Ok(token)
    }

    /// Like [`create_token`](Self::create_token), for clients that can only present a certificate. The cluster must have a secret. It
    /// stores the fingerprint of the key like the hash of a token.
    ///
    /// # Errors
    /// Same as [`create_token`](Self::create_token) and [`Client::authority`].
    #[cfg(feature = "tls")]
    pub async fn create_certificate(
        &self,
        user: &str,
        label: &str,
        validity: Option<Duration>,
    ) -> Result<ClientCertificate> {
        let authority = self.client.authority().await?;
        let issued = ferrolite_tls::managed::Key::random().and_then(|it| it.client_certificate());
        let (issued, fingerprint) = issued.map_err(Error::Certificates)?;
        commit_token(
            self.edit().await?,
            (user, label, validity),
            fingerprint.0.into(),
        )
        .await?;
        Ok(ClientCertificate {
            certificate: issued.certificate,
            key: issued.key.to_string(),
            authority,
        })
    }

    async fn new_token(&self) -> Result<Token> {
        let prefix = match self.client.trust(TrustAction::ClientPrefix).await {
            // A node of 0.3.0 does not know the request, and has no secret.
            Err(Error::Server {
                code: ErrorCode::PARSE,
                ..
            }) => String::new(),
            prefix => prefix?,
        };
        let token = Token::random().map_err(|error| UserError::Random(error.to_string()))?;
        Ok(token.with_prefix(&prefix))
    }

    /// Revokes the user's tokens with this label, and returns their number.
    ///
    /// # Errors
    /// Returns [`UserError::NotFound`] or [`UserError::NoToken`].
    pub async fn revoke_tokens(&self, user: &str, label: &str) -> Result<u64> {
        let mut editor = self.edit().await?;
        editor.require(user).await?;
        let revoke = "DELETE FROM token WHERE user = ? AND name = ?";
        let revoked = editor.run(revoke, (user, label)).await?;
        if revoked == 0 {
            let (user, label) = (user.to_owned(), label.to_owned());
            return Err(UserError::NoToken { user, label }.into());
        }
        editor.commit().await?;
        Ok(revoked)
    }

    /// Accepts JSON Web Tokens that this public key verifies. It replaces any key with the same name.
    ///
    /// # Errors
    /// See [`Users`].
    pub async fn add_key(&self, name: &str, key: &Key) -> Result<()> {
        let mut editor = self.edit().await?;
        editor.remove_key(name).await?;
        let add = "INSERT INTO public_key (name, bytes) VALUES (?, ?)";
        editor.run(add, (name, key.as_bytes())).await?;
        editor.commit().await
    }

    /// Removes a public key, so that the tokens signed with it are rejected.
    ///
    /// # Errors
    /// Returns [`UserError::NoKey`].
    pub async fn remove_key(&self, name: &str) -> Result<()> {
        let mut editor = self.edit().await?;
        if !editor.remove_key(name).await? {
            return Err(UserError::NoKey(name.to_owned()).into());
        }
        editor.commit().await
    }

    /// Adds all users of an [rqlite user file](rqlite::read), or none of them.
    ///
    /// # Errors
    /// Same as [`add`](Self::add), and [`UserError::Hash`].
    pub async fn import(&self, users: &[ImportedUser]) -> Result<()> {
        // Hashing is slow, and must not keep the transaction idle.
        let mut hashes = Vec::with_capacity(users.len());
        for user in users {
            hashes.push(imported_hash(user).await?);
        }
        let mut editor = self.edit().await?;
        for (user, hash) in users.iter().zip(hashes) {
            if user.name != EVERY {
                editor.add(&user.name, hash).await?;
            }
            editor.grant(&user.name, user.level, EVERY).await?;
        }
        editor.commit().await
    }

    /// Lists the users, sorted by name.
    ///
    /// # Errors
    /// See [`Users`].
    pub async fn list(&self) -> Result<Vec<User>> {
        let Some(mut snapshot) = self.snapshot().await? else {
            return Ok(Vec::new());
        };
        let sql = "SELECT name, password IS NOT NULL FROM user";
        let names: Vec<(String, bool)> = snapshot.query(sql, ()).await?;
        let mut users: BTreeMap<String, User> = (names.into_iter())
            .map(|(name, has_password)| (name.clone(), User::new(name, has_password)))
            .collect();
        let sql = "SELECT user, database, level FROM allowed";
        let grants: Vec<(String, String, String)> = snapshot.query(sql, ()).await?;
        for (name, database, level) in grants {
            if let Some(user) = users.get_mut(&name) {
                user.permissions.extend(permission((database, level)));
            }
        }
        let sql = "SELECT user, name, until FROM token ORDER BY name, until";
        let tokens: Vec<(String, String, Option<i64>)> = snapshot.query(sql, ()).await?;
        for (name, label, until) in tokens {
            let since_epoch = until.map(|until| Duration::from_secs(until.max(0).unsigned_abs()));
            let expires = since_epoch.and_then(|since| UNIX_EPOCH.checked_add(since));
            if let Some(user) = users.get_mut(&name) {
                user.tokens.push(TokenInfo { label, expires });
            }
        }
        Ok(users.into_values().collect())
    }

    /// Returns the permissions of all clients, including anonymous ones, by database.
    ///
    /// # Errors
    /// See [`Users`].
    pub async fn public_permissions(&self) -> Result<BTreeMap<String, Level>> {
        self.permissions(EVERY).await
    }

    /// Returns the permissions that were granted to one user, or to [all clients](EVERY), by database.
    ///
    /// # Errors
    /// Returns [`UserError::NotFound`].
    pub async fn permissions(&self, name: &str) -> Result<BTreeMap<String, Level>> {
        // The first row shows that the user exists.
        let sql = "SELECT name, 'none' FROM user WHERE name = ?1 UNION ALL \
            SELECT database, level FROM allowed WHERE user = ?1 AND (?1 = '*' OR EXISTS (SELECT 1 FROM user WHERE name = ?1))";
        let grants: Vec<(String, String)> = match self.client.query(sql, (name,)).await {
            Err(Error::Server { message, .. }) if message.contains("no such table") => Vec::new(),
            grants => grants?,
        };
        if grants.is_empty() && name != EVERY {
            return Err(UserError::NotFound(name.to_owned()).into());
        }
        Ok(grants.into_iter().filter_map(permission).collect())
    }

    /// Lists the names of the [public keys](Self::add_key), sorted.
    ///
    /// # Errors
    /// See [`Users`].
    pub async fn keys(&self) -> Result<Vec<String>> {
        self.read("SELECT name FROM public_key ORDER BY name").await
    }

    /// Rejects a dqlite cluster, which would store users without enforcing them.
    async fn require_ferrolite(&self) -> Result<()> {
        self.client.status().await.map(drop)
    }

    /// Whether the users database exists and the client may read it.
    async fn is_listed(&self) -> Result<bool> {
        let databases = self.client.databases().await?;
        Ok(databases.iter().any(|database| database.name == DATABASE))
    }

    async fn edit(&self) -> Result<Editor> {
        self.require_ferrolite().await?;
        Editor::begin(&self.client).await
    }

    async fn read<T: FromRow>(&self, sql: &str) -> Result<Vec<T>> {
        match self.snapshot().await? {
            Some(mut snapshot) => snapshot.query(sql, ()).await,
            None => Ok(Vec::new()),
        }
    }

    /// Begins a read transaction, or returns `None` if the cluster has never had users.
    async fn snapshot(&self) -> Result<Option<Transaction<'static>>> {
        if !self.is_listed().await? {
            // A dump distinguishes a missing database from a forbidden one. Opening the database would create it.
            match self.client.dump(DATABASE).await {
                Err(error) if error.server_code() == Some(ErrorCode::DQLITE_NOTFOUND) => {
                    return Ok(None);
                }
                dumped => drop(dumped?),
            }
        }
        let mode = TransactionMode::Deferred;
        let mut snapshot = self.client.transaction_with(mode).await?;
        // The database is empty if the first change was rejected.
        let sql = "SELECT count(*) > 0 FROM sqlite_schema WHERE name = 'user'";
        let has_tables: bool = snapshot.query_one(sql, ()).await?;
        Ok(has_tables.then_some(snapshot))
    }
}

/// Interprets a row of the table `allowed`. An unknown level grants nothing.
fn permission((database, level): (String, String)) -> Option<(String, Level)> {
    let level = Level::of_name(&level).filter(|level| *level > Level::None)?;
    Some((database, level))
}

/// Hashes a password on the blocking thread pool, because hashing is slow.
async fn hash(password: String) -> Result<String, UserError> {
    let hashing = tokio::task::spawn_blocking(move || password::hash(&password)).await;
    Ok(hashing.map_err(|error| password::Error::Failed(error.to_string()))??)
}

/// Returns the hash for a password that rqlite stores either hashed or in plaintext.
async fn imported_hash(user: &ImportedUser) -> Result<Option<String>, UserError> {
    let Some(given) = user.password.clone().filter(|_| user.name != EVERY) else {
        return Ok(None);
    };
    match password::check_new_hash(&given) {
        Ok(()) => Ok(Some(given)),
        Err(HashError::Malformed) => hash(given).await.map(Some),
        Err(reason) => {
            let user = user.name.clone();
            Err(UserError::Hash { user, reason })
        }
    }
}
