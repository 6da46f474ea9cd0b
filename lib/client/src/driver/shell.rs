//! What the SQL shell needs in addition to a database driver. Not part of the stable API.

use super::link::Link;
use super::{Driver, Native, Sql};
use crate::contract::Owner;
use crate::{Client, Error, Result, Session, StaleClient};

impl Client {
    /// Returns a driver whose transactions end as in SQLite's shell. Only its first statement opens the database, which may create it.
    #[doc(hidden)]
    pub async fn shell_driver(&self) -> Result<Driver> {
        let link = Native::new(self.clone(), self.session().await?);
        Ok(Driver::new(link, Owner::Shell))
    }
}

impl StaleClient {
    /// Like [`Client::shell_driver`], on any server. If that refuses a write because it is not the leader, the error is final.
    #[doc(hidden)]
    pub async fn shell_driver(&self) -> Result<Driver> {
        let mut link = Native::new(self.leader_client(), self.session().await?);
        link.reader = Some(self.clone());
        Ok(Driver::new(link, Owner::Shell))
    }
}

impl Driver {
    /// The address of the most recently used server.
    #[doc(hidden)]
    pub fn address(&self) -> &str {
        self.link.session.address()
    }

    /// The statements that give a new connection the settings of this one.
    #[doc(hidden)]
    pub fn settings(&self) -> impl Iterator<Item = &Sql> {
        self.carried.settings()
    }

    /// Whether the open transaction was rolled back, and only waits for the caller to end it.
    #[doc(hidden)]
    pub fn has_lost_transaction(&self) -> bool {
        self.contract.loss().is_some()
    }

    /// Lends the session between transactions, and reconnects first if necessary. It has the driver's settings and temporary objects.
    #[doc(hidden)]
    pub async fn session(&mut self) -> Result<&mut Session> {
        self.settle().await;
        if self.in_transaction() {
            return Err(Error::Misuse("a transaction is open"));
        }
        self.link.close_if_dead().await;
        if self.link.session.is_closed() {
            self.carried.disconnect();
            self.connect_with_retries().await?;
        }
        self.carried.admit(&Sql::inert(""))?;
        self.link.session.disable_checks();
        Ok(&mut self.link.session)
    }
}
