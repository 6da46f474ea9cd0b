//! A transaction on the users database, and the rules that every change must keep.

use ferrolite_users::Level;
use ferrolite_users::schema::{EVERY, TABLES, prefix};

use super::UserError;
use crate::{Client, IntoParams, Result, Transaction};

/// Changes take effect only with [`commit`](Self::commit).
pub(super) struct Editor {
    transaction: Transaction<'static>,
}

impl Editor {
    pub(super) async fn begin(client: &Client) -> Result<Self> {
        let mut transaction = client.transaction().await?;
        // Compiling these statements would take longer than the change itself.
        let present = "SELECT count(*) FROM sqlite_schema \
            WHERE name IN ('user', 'allowed', 'token', 'public_key', 'allowed_database', 'token_user')";
        if transaction.query_one::<u32>(present, ()).await? as usize != TABLES.len() {
            for table in TABLES {
                transaction.execute(table, ()).await?;
            }
        }
        Ok(Self { transaction })
    }

    /// Executes a statement and returns the number of changed rows.
    pub(super) async fn run(&mut self, sql: &str, params: impl IntoParams) -> Result<u64> {
        Ok(self.transaction.execute(sql, params).await?.rows_affected)
    }

    async fn finds_row(&mut self, sql: &str, params: impl IntoParams) -> Result<bool> {
        let sql = format!("SELECT EXISTS ({sql})");
        self.transaction.query_one(&sql, params).await
    }

    pub(super) async fn has_users(&mut self) -> Result<bool> {
        self.finds_row("SELECT 1 FROM user", ()).await
    }

    async fn exists(&mut self, name: &str) -> Result<bool> {
        let sql = "SELECT 1 FROM user WHERE name = ?";
        self.finds_row(sql, (name,)).await
    }

    pub(super) async fn require(&mut self, name: &str) -> Result<()> {
        match self.exists(name).await? {
            true => Ok(()),
            false => Err(UserError::NotFound(name.to_owned()).into()),
        }
    }

    pub(super) async fn commit(mut self) -> Result<()> {
        // A public key enables authentication even if there are no users.
        let authenticates =
            self.has_users().await? || self.finds_row("SELECT 1 FROM public_key", ()).await?;
        let administrators = "SELECT 1 FROM allowed CROSS JOIN user ON user.name = allowed.user \
             WHERE allowed.database = '*' AND allowed.level = 'admin'";
        if authenticates && !self.finds_row(administrators, ()).await? {
            return Err(UserError::NoAdministrator.into());
        }
        self.transaction.commit().await
    }

    pub(super) async fn add(&mut self, name: &str, hash: Option<String>) -> Result<()> {
        // HTTP basic authentication ends the user name at the first colon.
        if name.is_empty() || name == EVERY || name.contains([':', '\0']) {
            return Err(UserError::InvalidName(name.to_owned()).into());
        }
        if self.exists(name).await? {
            return Err(UserError::Exists(name.to_owned()).into());
        }
        let add = "INSERT INTO user (name, password) VALUES (?, ?)";
        self.run(add, (name, hash)).await?;
        // Removes the record of a removed user with this name.
        self.grant(name, Level::None, EVERY).await
    }

    pub(super) async fn remove(&mut self, name: &str) -> Result<()> {
        self.require(name).await?;
        for sql in [
            "DELETE FROM user WHERE name = ?",
            "DELETE FROM allowed WHERE user = ?",
            "DELETE FROM token WHERE user = ?",
            // The name stays known, so that a server certificate with this name does not become a node's.
            "INSERT INTO allowed (user, database, level) VALUES (?, '*', 'none')",
        ] {
            self.run(sql, (name,)).await?;
        }
        Ok(())
    }

    pub(super) async fn grant(&mut self, name: &str, level: Level, database: &str) -> Result<()> {
        let revoke = "DELETE FROM allowed WHERE user = ? AND database = ?";
        self.run(revoke, (name, database)).await?;
        if level > Level::None {
            if database.contains('*') && prefix(database).is_none() {
                return Err(UserError::Pattern(database.to_owned()).into());
            }
            let grant = "INSERT INTO allowed (user, database, level) VALUES (?, ?, ?)";
            self.run(grant, (name, database, level.name())).await?;
        }
        Ok(())
    }

    /// Removes a public key, and returns whether it existed.
    pub(super) async fn remove_key(&mut self, name: &str) -> Result<bool> {
        let remove = "DELETE FROM public_key WHERE name = ?";
        Ok(self.run(remove, (name,)).await? > 0)
    }
}
