//! Keeps the child rows of a client whose `PRAGMA foreign_keys = OFF` has ended with its stream.
//!
//! As in libSQL, a stream starts with foreign keys on. But many clients give each statement a stream of its own, so a migration loses its
//! PRAGMA at once. The setting cannot simply outlive its stream, because the next one may be that of another client with the same credentials.
//!
//! Such a sender's statements therefore fail where a foreign key action would lose data, until it turns foreign keys on again. So does every
//! DROP TABLE. Only a DROP TABLE that belongs to the PRAGMA's own client runs without foreign keys, which completes a table rebuild.
//!
//! The leader and the node that forwards a request exchange what they know about its sender, so that a change of the leader loses nothing.
//! A client may also move to other nodes, so the leader stores each loss in the cluster before it responds, by database and user name.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::SystemTime;

use ferrolite_sql_text::lexer::Scanner;
use ferrolite_sql_text::settings::ForeignKeyActions;
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HeaderName};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::access::permit::Permit;
use crate::call::Call;
use crate::execution::sql::{is_write, pragma, sets_foreign_keys};
use crate::failure::Failure;
use crate::headers::{CONNECTION_ID, put};
use crate::node::erased::{AnySession, DynNode};

/// The sender's [`LostPragma`], between nodes.
const HEADER: HeaderName = HeaderName::from_static("x-ferrolite-lost-pragma");
const MAX_SENDERS: usize = 16_384;
const MAX_WRITERS: usize = 16;

/// A hash of a database and credentials.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Sender(u64);

/// The connections of a sender whose foreign key actions are refused.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Scope {
    #[default]
    None,
    /// The one that has sent the PRAGMA.
    Own,
    /// A client with a pool may continue on any connection.
    All,
}

/// The last PRAGMA that a sender has lost.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct LostPragma {
    /// Increases with each change, also from one leader to the next.
    version: u64,
    scope: Scope,
    connection: Option<u64>,
    /// The latest connections that have written since.
    writers: Vec<u64>,
}

impl LostPragma {
    fn is_from(&self, connection: Option<u64>) -> bool {
        self.scope != Scope::None && connection.is_some() && connection == self.connection
    }

    fn has_writer(&self, connection: Option<u64>) -> bool {
        connection.is_some_and(|it| self.writers.contains(&it))
    }

    fn touch(&mut self) {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let now = u64::try_from(now.as_micros()).unwrap_or_default();
        self.version = now.max(self.version.saturating_add(1));
    }

    fn note_write(&mut self, connection: Option<u64>) {
        if connection.is_some() && !self.has_writer(connection) {
            self.writers.splice(..0, connection);
            self.writers.truncate(MAX_WRITERS);
            self.touch();
        }
    }

    /// A connection that has had no part in the migration may be another client's.
    fn turn_on(&mut self, connection: Option<u64>) {
        let is_own = self.is_from(connection) || self.has_writer(connection);
        self.scope = self
            .scope
            .min(if is_own { Scope::None } else { Scope::Own });
        self.writers.clear();
        self.touch();
    }
}

/// A database and a user name, which is empty for a client without one.
type Writer = (String, Arc<str>);

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct LostPragmas {
    hasher: RandomState,
    senders: Mutex<HashMap<Sender, LostPragma>>,
    /// The losses that have begun or ended, until they are stored.
    unstored: Mutex<VecDeque<(Writer, bool)>>,
    storing: tokio::sync::Mutex<()>,
}

impl LostPragmas {
    pub(crate) fn sender(&self, database: &str, permit: &Permit, request: &HeaderMap) -> Sender {
        let credentials = (permit.user(), request.get(AUTHORIZATION));
        Sender(self.hasher.hash_one((database, credentials)))
    }

    /// Writes what this node knows into a message for another node.
    pub(crate) fn send(&self, sender: Sender, headers: &mut HeaderMap) {
        headers.remove(HEADER);
        let known = self.senders.lock().get(&sender).map(serde_json::to_string);
        if let Some(Ok(json)) = known {
            put(headers, HEADER, json);
        }
    }

    /// Takes what another node knows out of its message.
    pub(crate) fn receive(&self, sender: Sender, headers: &mut HeaderMap) {
        let json = headers.remove(HEADER);
        let other = json.and_then(|it| serde_json::from_slice::<LostPragma>(it.as_bytes()).ok());
        if let Some(other) = other.filter(|it| it.writers.len() <= MAX_WRITERS) {
            self.change(sender, |own| {
                if other.version > own.version {
                    *own = other;
                }
            });
        }
    }

    pub(super) fn has_unstored(&self) -> bool {
        !self.unstored.lock().is_empty()
    }

    /// Stores the losses in their order. A failure is not the client's to handle, because its statements have run.
    pub(super) async fn store(&self, node: &dyn DynNode) {
        let _storing = self.storing.lock().await;
        let next = || self.unstored.lock().front().cloned();
        while let Some(((database, user), is_lost)) = next() {
            if let Err(failure) = node.store_lost_pragma(&database, &user, is_lost).await {
                log::warn!(database, reason = failure.message; "cannot store a client's lost PRAGMA foreign_keys for later leaders");
            }
            self.unstored.lock().pop_front();
        }
    }

    fn change(&self, sender: Sender, change: impl FnOnce(&mut LostPragma)) {
        let mut senders = self.senders.lock();
        if senders.len() >= MAX_SENDERS && !senders.contains_key(&sender) {
            let least = senders.iter().min_by_key(|(_, it)| (it.scope, it.version));
            let least = least.map(|(sender, _)| *sender);
            least.and_then(|it| senders.remove(&it));
        }
        change(senders.entry(sender).or_default());
    }
}

/// The last `PRAGMA foreign_keys` of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Intent {
    None,
    On {
        /// It was sent outside a transaction, so SQLite too would run the actions.
        is_effective: bool,
    },
    Off {
        /// A write has followed it.
        is_used: bool,
        /// It is for the client's connection, and not for one script: no write has followed it in its own request.
        is_lasting: bool,
    },
}

/// The foreign key setting of a stream.
#[derive(Debug)]
pub(super) struct ForeignKeys {
    lost: Arc<LostPragmas>,
    sender: Sender,
    connection: Option<u64>,
    intent: Intent,
    /// The stream has asked for [`ForeignKeyActions::Refuse`].
    refuses: bool,
    /// `None` if the client cannot write.
    writer: Option<Writer>,
    /// Its user has lost the PRAGMA under an earlier leader.
    is_inherited: bool,
}

impl ForeignKeys {
    pub(super) async fn new(
        lost: &Arc<LostPragmas>,
        node: &dyn DynNode,
        call: &Call,
    ) -> Result<Self, Failure> {
        let user = || call.permit.user().cloned().unwrap_or_default();
        let writer = call
            .permit
            .rights()
            .write
            .then(|| (call.database.clone(), user()));
        let is_inherited = match &writer {
            Some((database, user)) => node.inherits_lost_pragma(database, user).await?,
            None => false,
        };
        Ok(Self {
            lost: Arc::clone(lost),
            sender: lost.sender(&call.database, &call.permit, &call.headers),
            connection: None,
            intent: Intent::None,
            refuses: false,
            writer,
            is_inherited,
        })
    }

    fn store_later(&self, is_lost: bool) {
        self.lost
            .unstored
            .lock()
            .extend(self.writer.clone().map(|it| (it, is_lost)));
    }

    pub(super) fn begin_request(&mut self, headers: &HeaderMap) {
        let id = headers.get(CONNECTION_ID);
        self.connection = id.and_then(|it| it.to_str().ok()?.parse().ok());
        if let Intent::Off {
            is_used: false,
            is_lasting,
        } = &mut self.intent
        {
            *is_lasting = true;
        }
    }

    /// Prepares the session for the first statement of `sql`.
    pub(super) fn prepare(&mut self, sql: &str, session: &mut AnySession) {
        let sql = first_statement(sql);
        if let Some((name, Some(value))) = pragma(sql)
            && name == ForeignKeyActions::PRAGMA
        {
            self.refuses = value == "refuse";
        }
        let setting = sets_foreign_keys(sql);
        match (setting, &mut self.intent) {
            (Some(_), Intent::On { is_effective: true }) if session.in_transaction() => {}
            (Some(true), intent) => {
                *intent = Intent::On {
                    is_effective: !session.in_transaction(),
                }
            }
            (Some(false), intent) => {
                *intent = Intent::Off {
                    is_used: false,
                    is_lasting: false,
                }
            }
            (None, Intent::Off { is_used, .. }) => *is_used = *is_used || is_write(sql),
            (None, _) => {}
        }
        // A PRAGMA inside a transaction has no effect.
        let has_own_pragma = matches!(self.intent, Intent::Off { .. });
        let (mut is_refused, mut is_rebuild) =
            (has_own_pragma || self.refuses || self.is_inherited, false);
        let mut is_ended = setting == Some(true) && std::mem::take(&mut self.is_inherited);
        if let Some(lost) = self.lost.senders.lock().get_mut(&self.sender) {
            if setting == Some(true) {
                is_ended |= lost.scope == Scope::All;
                lost.turn_on(self.connection);
            } else if lost.scope != Scope::None {
                if is_write(sql) {
                    lost.note_write(self.connection);
                }
                is_refused |= lost.scope == Scope::All || lost.is_from(self.connection);
                is_rebuild =
                    drops_table(sql) && (has_own_pragma || lost.has_writer(lost.connection));
            }
        }
        if is_ended {
            self.store_later(false);
        }
        session.set_foreign_key_actions(match self.intent {
            Intent::On { .. } => ForeignKeyActions::Run,
            _ if is_refused => ForeignKeyActions::Refuse,
            _ => ForeignKeyActions::RefuseInDrop,
        });
        if is_rebuild && !matches!(self.intent, Intent::On { .. }) {
            session.skip_foreign_keys();
        }
    }
}

impl Drop for ForeignKeys {
    fn drop(&mut self) {
        let scope = match self.intent {
            Intent::Off { is_used: false, .. } => Scope::All,
            Intent::Off {
                is_lasting: true, ..
            } => Scope::Own,
            _ => return,
        };
        if scope == Scope::All {
            self.store_later(true);
        }
        self.lost.change(self.sender, |lost| {
            if scope >= lost.scope {
                (lost.scope, lost.connection) = (scope, self.connection);
                lost.touch();
            }
        });
    }
}

/// Skips empty statements.
fn first_statement(sql: &str) -> &str {
    let first = Scanner::new(sql).find(|it| !it.is(";"));
    let start = first.map_or(0, |it| it.end() - it.text.len());
    sql.get(start..).unwrap_or(sql)
}

fn drops_table(sql: &str) -> bool {
    let mut words = Scanner::new(sql);
    ["DROP", "TABLE"]
        .iter()
        .all(|word| words.next().is_some_and(|it| it.is(word)))
}
