//! Stores which users have lost a `PRAGMA foreign_keys = OFF` with its Hrana stream, so that a later leader refuses their foreign key
//! actions too. The HTTP server knows the losses of the current term more precisely, by credentials and connection.

use std::collections::{BTreeMap, BTreeSet};

use ferrolite_consensus::{Configuration, Term};
use ferrolite_users::schema::LIMITS_DATABASE;
use ferrolite_wire::Value;
use parking_lot::Mutex;

use crate::catalog::limits::CREATE_LIMITS;
use crate::replica::handle::Handle;
use crate::sessions::deletion::LOST_PRAGMAS;
use crate::sessions::export::has_database;
use crate::sessions::failure::Failure;
use crate::sessions::internal_queries::query;

const CREATE: &str = "CREATE TABLE IF NOT EXISTS lost_pragma (database TEXT NOT NULL, user TEXT NOT NULL, PRIMARY KEY (database, user))";
const ADD: &str = "INSERT OR IGNORE INTO lost_pragma VALUES (?, ?)";
const REMOVE: &str = "DELETE FROM lost_pragma WHERE database = ? AND user = ?";

/// The user names by database. A client without a name has the empty one.
type Losses = BTreeMap<String, BTreeSet<String>>;

/// The stored losses of earlier terms, and the term in which they were read.
#[derive(Debug, Default)]
pub(super) struct LostPragmas(Mutex<(Term, Losses)>);

impl LostPragmas {
    /// Whether the user has lost the PRAGMA under an earlier leader, and not turned foreign keys on since.
    pub(super) async fn is_inherited(
        &self,
        handle: &Handle,
        database: &str,
        user: &str,
    ) -> Result<bool, Failure> {
        let term = handle.with_status(|it| it.term);
        if self.0.lock().0 < term {
            let losses = Box::pin(read(handle)).await?;
            let mut known = self.0.lock();
            if known.0 < term {
                *known = (term, losses);
            }
        }
        Ok(self
            .0
            .lock()
            .1
            .get(database)
            .is_some_and(|users| users.contains(user)))
    }

    /// Stores or ends a loss. A cluster that still has a node of 0.3.0 stores none.
    pub(super) async fn store(
        &self,
        handle: &Handle,
        database: &str,
        user: &str,
        is_lost: bool,
    ) -> Result<(), Failure> {
        if handle
            .with_status(|it| it.cluster_version() <= Some(Configuration::FIRST_CLUSTER_VERSION))
        {
            return Ok(());
        }
        if !is_lost && let Some(users) = self.0.lock().1.get_mut(database) {
            users.remove(user);
        }
        let change = if is_lost { ADD } else { REMOVE };
        let script = format!("BEGIN IMMEDIATE; {CREATE_LIMITS}; {CREATE}; {change}; COMMIT");
        let mut session = LOST_PRAGMAS.open(handle);
        session
            .exec_text(&script, vec![database.into(), user.into()])
            .await
            .map(drop)
    }
}

async fn read(handle: &Handle) -> Result<Losses, Failure> {
    let (mut session, mut losses) = (LOST_PRAGMAS.open(handle), Losses::new());
    if has_database(handle, LIMITS_DATABASE).await? && LOST_PRAGMAS.has_tables(&mut session).await?
    {
        for row in query(
            &mut session,
            "SELECT database, user FROM lost_pragma",
            Vec::new(),
        )
        .await?
        {
            if let Ok([Value::Text(database), Value::Text(user)]) = <[Value; 2]>::try_from(row) {
                losses.entry(database).or_default().insert(user);
            }
        }
    }
    Ok(losses)
}
