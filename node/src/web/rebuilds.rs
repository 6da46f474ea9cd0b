//! Keeps a table rebuild from deleting the rows that refer to the table.
//!
//! A migration turns foreign keys off, copies a table, and drops the original. Many HTTP clients give each statement a session of its own,
//! so that the PRAGMA is lost and DROP TABLE would run the ON DELETE actions. The setting cannot outlive its session, because the next one
//! may be another client's. It therefore applies to one statement only: the DROP TABLE of a table that has been copied since, with one of these
//! steps on the PRAGMA's own connection. A client with a pool may have other connections, so any other DROP TABLE of that user is refused if it
//! would change another table. So is that of a table with a copy, if an earlier leader may have received the PRAGMA.

use std::collections::VecDeque;
use std::time::Duration;

use ferrolite_http::Permit;
use ferrolite_sql_text::lexer::Scanner;
use ferrolite_wire::{ErrorCode, Value};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::pool::PooledSession;
use crate::sessions::client_database::ClientDatabase;
use crate::sessions::failure::Failure;
use crate::sessions::internal_queries::query;

/// How long a lost PRAGMA counts, unless its connection turns foreign keys on again.
const LIFETIME: Duration = Duration::from_secs(3600);
const MAX_LOST: usize = 1024;
/// The memory for the names of the tables that were created after a lost PRAGMA.
const MAX_CREATED_BYTES: usize = 4096;
/// What migration tools add to a table's name for its copy.
const COPY_WORDS: [&str; 6] = ["new", "temp", "tmp", "temporary", "copy", "backup"];

/// The last `PRAGMA foreign_keys` of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Intent {
    None,
    On,
    Off,
    /// Only PRAGMAs have followed it.
    OffUnused,
}

/// A session has ended with [`Intent::OffUnused`].
struct LostPragma {
    database: String,
    sender: Permit,
    at: Instant,
    /// The user has turned foreign keys on since, on a connection that may be another client's.
    may_have_ended: bool,
    /// The latest tables that the user has created since, in lower case, and whether this connection has created or filled them.
    created: Vec<(String, bool)>,
}

impl LostPragma {
    fn applies_to(&self, session: &PooledSession) -> bool {
        self.database == session.database.name
            && self.sender.has_sender_of(&session.permit)
            && self.at.elapsed() < LIFETIME
    }

    fn is_of(&self, session: &PooledSession) -> bool {
        self.sender.has_connection_of(&session.permit) && self.applies_to(session)
    }

    fn note_created(&mut self, table: String, is_own: bool) {
        self.created.push((table, is_own));
        let bytes = |it: &(String, bool)| size_of_val(it) + it.0.len();
        while self.created.iter().map(bytes).sum::<usize>() > MAX_CREATED_BYTES {
            self.created.remove(0);
        }
    }
}

/// The lost PRAGMAs, newest first.
#[derive(Default)]
pub(super) struct Rebuilds(Mutex<VecDeque<LostPragma>>);

/// A DROP TABLE statement.
pub(super) struct Dropped {
    table: String,
    /// Its own session has tried to turn foreign keys off, which has no effect in a transaction.
    has_own_pragma: bool,
    /// The user has a lost PRAGMA, and has not turned foreign keys on since.
    has_lost_pragma: bool,
    /// The user has a lost PRAGMA that may have ended.
    had_lost_pragma: bool,
    /// The tables that the sender of a lost PRAGMA is known to have created since.
    created: Vec<String>,
}

impl Rebuilds {
    pub(super) fn close(&self, session: &PooledSession, intent: Intent) {
        if intent == Intent::OffUnused {
            let mut lost = self.0.lock();
            let earlier = lost.iter().position(|it| it.is_of(session));
            let earlier = earlier.and_then(|nth| lost.remove(nth));
            lost.truncate(MAX_LOST);
            lost.push_front(LostPragma {
                database: session.database.name.clone(),
                sender: session.permit.clone(),
                at: Instant::now(),
                may_have_ended: false,
                created: earlier.map(|it| it.created).unwrap_or_default(),
            });
        }
    }

    /// Examines the first statement of `sql` before it runs.
    pub(super) fn examine(
        &self,
        session: &PooledSession,
        intent: &mut Intent,
        sql: &str,
    ) -> Option<Dropped> {
        let mut words = Scanner::new(sql)
            .skip_while(|it| it.is(";"))
            .take_while(|it| !it.is(";"));
        let first = words.next()?;
        if first.is("PRAGMA") {
            let value = words
                .skip_while(|it| !it.value().eq_ignore_ascii_case("foreign_keys"))
                .nth(2)?;
            let is_off = ["0", "off", "no", "false"]
                .iter()
                .any(|it| it.eq_ignore_ascii_case(&value.value()));
            *intent = if is_off {
                Intent::OffUnused
            } else {
                Intent::On
            };
            self.0.lock().retain_mut(|it| {
                it.may_have_ended |= !is_off && it.applies_to(session);
                is_off || !it.is_of(session)
            });
            return None;
        }
        if *intent == Intent::OffUnused {
            *intent = Intent::Off;
        }
        if first.is("INSERT") {
            let mut lost = self.0.lock();
            let lost = lost.iter_mut().find(|it| it.is_of(session))?;
            for name in words.take(6) {
                for (table, is_own) in &mut lost.created {
                    *is_own |= table.eq_ignore_ascii_case(&name.value());
                }
            }
            return None;
        }
        let is_drop = first.is("DROP");
        if !is_drop && !first.is("CREATE") || !words.next()?.is("TABLE") || *intent == Intent::On {
            return None;
        }
        let name = words.take_while(|it| !it.is("(") && !it.is("AS")).last()?;
        let table = name.value().to_ascii_lowercase();
        let mut lost = self.0.lock();
        let lost = lost.iter_mut().filter(|it| it.applies_to(session));
        if is_drop {
            let mut dropped = Dropped {
                table,
                has_own_pragma: *intent == Intent::Off,
                has_lost_pragma: false,
                had_lost_pragma: false,
                created: Vec::new(),
            };
            for it in lost {
                dropped.had_lost_pragma = true;
                dropped.has_lost_pragma |= !it.may_have_ended;
                let own = it
                    .created
                    .iter()
                    .filter(|(_, is_own)| *is_own || it.is_of(session));
                dropped.created.extend(own.map(|(table, _)| table.clone()));
            }
            return Some(dropped);
        }
        lost.for_each(|it| it.note_created(table.clone(), it.is_of(session)));
        None
    }
}

impl Dropped {
    /// Returns whether it has turned foreign keys off for the statement.
    pub(super) async fn prepare(self, database: &mut ClientDatabase) -> Result<bool, Failure> {
        // The queries are not among the request's results.
        let claim = database.release_claim();
        let decided = self.decide(database).await;
        database.claim = claim;
        decided
    }

    async fn decide(&self, database: &mut ClientDatabase) -> Result<bool, Failure> {
        let since_change = database.handle.time_since_leader_change();
        let may_have_lost_pragma =
            self.had_lost_pragma || since_change.is_some_and(|it| it < LIFETIME);
        if !may_have_lost_pragma && !self.has_own_pragma {
            return Ok(false);
        }
        let name = || vec![Value::from(self.table.as_str())];
        let similar =
            "SELECT lower(name) FROM sqlite_schema WHERE type = 'table' AND instr(lower(name), ?)";
        let similar = query(database, similar, name()).await?;
        let copies = || {
            similar.iter().flatten().filter_map(|it| match it {
                Value::Text(name) if self.is_copy(name) => Some(name),
                _ => None,
            })
        };
        let has_copy = copies().next().is_some();
        let is_rebuild = self.has_own_pragma && (has_copy || may_have_lost_pragma)
            || copies().any(|copy| self.created.contains(copy));
        if !is_rebuild && !has_copy && !self.has_lost_pragma
            || query(database, "PRAGMA foreign_keys", Vec::new()).await? == [[Value::Integer(0)]]
        {
            return Ok(false);
        }
        if is_rebuild {
            database.session()?.sql.enforce_foreign_keys(false);
            return Ok(true);
        }
        let children = r#"SELECT s.name, format('SELECT 1 FROM "%w" WHERE "%w" IS NOT NULL LIMIT 1', s.name, k."from")
            FROM sqlite_schema s, pragma_foreign_key_list(s.name) k
            WHERE s.type = 'table' AND lower(s.name) <> ?1 AND lower(k."table") = ?1 AND k.on_delete IN ('CASCADE', 'SET NULL', 'SET DEFAULT')"#;
        for child in query(database, children, name()).await? {
            if let [Value::Text(child), Value::Text(rows)] = child.as_slice()
                && !query(database, rows, Vec::new()).await?.is_empty()
            {
                let message = format!(
                    "DROP TABLE {} would delete or change rows of {child}, and seems to be part of a migration whose PRAGMA foreign_keys = OFF \
                     has no effect; send that PRAGMA in the same stream or script, before any BEGIN, as migrate() and executeMultiple() do. \
                     To run the ON DELETE actions, delete the table's rows first",
                    self.table
                );
                return Err(Failure::new(ErrorCode::CONSTRAINT_FOREIGNKEY, message));
            }
        }
        Ok(false)
    }

    fn is_copy(&self, name: &str) -> bool {
        let rests = [
            name.strip_prefix(&self.table),
            name.strip_suffix(&self.table),
        ];
        let mut words = rests
            .into_iter()
            .flatten()
            .flat_map(|it| it.split(|c: char| !c.is_alphabetic()));
        words.any(|word| COPY_WORDS.contains(&word))
    }
}
