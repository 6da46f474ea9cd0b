//! Rebuilds databases from backup objects. It installs a snapshot into a temporary data directory and redoes the log,
//! as a node does after being offline.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use ferrolite_backup::{End, Entry, Summary, Time};
use ferrolite_consensus::{Configuration, EntryKind, Index, Member, Position, Role, SnapshotMeta};
use ferrolite_users::schema::DATABASE as USERS;
use ferrolite_wal::Record;
use ferrolite_wal::backend::paths;
use ferrolite_wal::frames::PartHeader;

use crate::environment::Environment;
use crate::error::Error;
use crate::options::{Options, Values};
use crate::settings::table;
use crate::storage;
use crate::storage::proof::chain::Link;
use crate::storage::snapshot::{ChunkWritten, Snapshots, Write, last_chunk};
use crate::storage::store::Store;
use crate::sys::fs::{FileExt, sync_directory};

/// The node id of the temporary data directory.
const NODE: u64 = 1;
/// Offset of the write and read format versions in an SQLite header, and their values for a rollback journal.
const VERSIONS_OFFSET: u64 = 18;
const ROLLBACK_JOURNAL: [u8; 2] = [1, 1];
/// The amount of log that is redone, and then dropped, at a time.
const REDO_BYTES: u64 = 64 << 20;

/// A log index and its commit time.
pub(crate) type Moment = (Index, Time);

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Rebuild {
    store: Arc<Store>,
    snapshots: Snapshots,
    /// The snapshot being installed, and the number of bytes received.
    meta: Option<SnapshotMeta>,
    offset: u64,
    /// Bytes of entries received since the last redo.
    fresh_bytes: u64,
    /// The last entry that the databases contain, and the last commit of each database.
    last: Option<Moment>,
    commits: BTreeMap<String, Moment>,
    /// The databases that the snapshots contained.
    known: BTreeSet<String>,
    settings: Values,
}

impl Rebuild {
    /// Starts a rebuild of all databases, or `only` one, in an empty or new directory.
    pub(crate) fn begin(
        environment: Environment,
        page_size: u32,
        only: Option<&str>,
    ) -> Result<Self, Error> {
        let options = Options {
            page_size,
            ..Options::default()
        };
        let (store, _) = storage::open(environment, NODE, &options)?;
        let store = Arc::new(store);
        let mut snapshots = Snapshots::new(Arc::clone(&store));
        snapshots.only = only.map(str::to_owned);
        Ok(Self {
            snapshots,
            store,
            meta: None,
            offset: 0,
            fresh_bytes: 0,
            last: None,
            commits: BTreeMap::new(),
            known: BTreeSet::new(),
            settings: Values::new(),
        })
    }

    /// Begins a full or incremental snapshot.
    pub(crate) fn begin_snapshot(&mut self, end: &End, summary: &Summary) -> Result<(), Error> {
        // The store requires a configuration.
        let member = Member::new(NODE, Role::Voter, "restored");
        let configuration = Configuration::new(vec![member]);
        self.meta = Some(SnapshotMeta {
            id: end.snapshot.attempt,
            position: Position::new(end.snapshot.index, summary.term),
            configuration_index: end.snapshot.index,
            configuration: configuration.map_err(ferrolite_consensus::Error::from)?,
        });
        self.offset = 0;
        let names = summary.databases.iter().map(|(name, _)| name.clone());
        self.known.extend(names);
        self.settings = super::summary::settings(summary)?;
        Ok(())
    }

    fn write(&mut self, data: Bytes, done: bool) -> Result<ChunkWritten, Error> {
        let meta = self.meta.clone();
        let meta = meta.ok_or(Error::Bug(
            "snapshot part without a preceding snapshot start",
        ))?;
        let offset = self.offset;
        self.offset += data.len() as u64;
        self.snapshots.write(&Write {
            token: 0,
            meta,
            offset,
            data,
            done,
        })
    }

    /// Writes the next part of the snapshot.
    pub(crate) fn snapshot_part(&mut self, part: Bytes) -> Result<(), Error> {
        match self.write(part, false)? {
            ChunkWritten::Kept { .. } => Ok(()),
            _ => Err(Error::Unsound("snapshot parts are inconsistent")),
        }
    }

    /// Completes and installs the snapshot.
    pub(crate) fn end_snapshot(&mut self, end: &End) -> Result<(), Error> {
        let ChunkWritten::Ready { install, .. } = self.write(last_chunk(end.newest), true)? else {
            return Err(Error::Unsound("incomplete snapshot"));
        };
        self.last = Some((end.newest, end.time));
        install.finish(&self.store)
    }

    /// Appends log entries, skipping those that are already present.
    pub(crate) fn entries(&mut self, entries: Vec<Entry>) -> Result<(), Error> {
        let known = self.store.log.last_index();
        let new = entries.into_iter().filter(|entry| entry.index > known);
        let mut records = Vec::new();
        for entry in new {
            let moment = (entry.index, entry.time);
            self.last = Some(moment);
            self.fresh_bytes += entry.payload.len() as u64;
            if entry.kind == EntryKind::Normal.to_byte() {
                let part = PartHeader::decode(&entry.payload)?;
                if part.last {
                    self.commits.insert(part.database, moment);
                }
            } else if entry.kind == EntryKind::Config.to_byte() {
                // A configuration of the first cluster version has no settings.
                self.settings = serde_json::from_slice(&entry.payload).unwrap_or_default();
            }
            records.push(Record {
                index: entry.index,
                term: entry.term,
                kind: entry.kind,
                payload: entry.payload,
            });
        }
        if !records.is_empty() {
            self.check_states(&records)?;
            self.store.log.append(&records)?;
        }
        if self.fresh_bytes > REDO_BYTES {
            self.redo()?;
        }
        Ok(())
    }

    /// Fails unless each transaction builds on the state that the backup has before it.
    fn check_states(&self, records: &[Record]) -> Result<(), Error> {
        let entries = records.iter().cloned().filter_map(storage::store::entry);
        let links: Vec<Link> = entries.map(|entry| Link::of(&entry)).collect();
        let mut chain = self.store.proof.chain.lock();
        let checked = chain.check(&links, |name| self.is_wanted(name));
        checked.map_err(|mismatch| Error::BackupMismatch(mismatch.to_string()))?;
        links.into_iter().for_each(|link| chain.append(link));
        Ok(())
    }

    fn is_wanted(&self, database: &str) -> bool {
        self.snapshots
            .only
            .as_ref()
            .is_none_or(|only| only == database)
    }

    /// Writes the received entries into the database files, and drops the part of the log that is no longer referenced.
    fn redo(&mut self) -> Result<(), Error> {
        self.store.request_proof();
        let done = match self
            .store
            .redo_of(self.last_index(), |name| self.is_wanted(name))
        {
            Err(Error::Inconsistent { reason, .. }) => return Err(Error::BackupMismatch(reason)),
            done => done?,
        };
        if let Some(anchor) = self.store.anchors.last(done)? {
            self.store.log.drop_prefix(anchor)?;
        }
        self.fresh_bytes = 0;
        Ok(())
    }

    /// The index of the last entry received.
    pub(crate) fn last_index(&self) -> Index {
        self.store.log.last_index()
    }

    /// Finishes the rebuild, leaving the databases as they were after the last entry. All entries must have been
    /// received, including those up to the snapshot's newest page.
    pub(crate) fn finish(mut self) -> Result<Rebuilt, Error> {
        self.redo()?;
        let mut databases = Vec::new();
        for (name, bytes) in self.store.list()? {
            ferrolite_pager::validate::replica(self.store.file(&name)?.as_ref())?;
            let commit = self.commits.get(&name).copied();
            databases.push(Database {
                name,
                bytes,
                commit,
            });
        }
        databases.sort_by_key(|database| database.name != USERS);
        self.known.extend(self.commits.into_keys());
        self.settings
            .retain(|name, _| table::find(name).is_ok_and(table::Setting::is_restored));
        Ok(Rebuilt {
            store: self.store,
            known: self.known.into_iter().collect(),
            last: self.last,
            settings: self.settings,
            databases,
        })
    }
}

/// A database restored from a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Database {
    /// The database name.
    pub name: String,
    /// The size in bytes.
    pub bytes: u64,
    /// The log index and commit time of the last transaction that changed the database. `None` if that transaction
    /// precedes the snapshot from which the database was restored.
    pub commit: Option<(u64, Time)>,
}

/// The restored databases, all at the same point in time.
#[derive(Debug)]
pub struct Rebuilt {
    store: Arc<Store>,
    /// The index and commit time of the last log entry that the databases contain.
    pub last: Option<(u64, Time)>,
    /// The databases in the order in which to import them: first that of the users, which protects the others, then by name.
    pub databases: Vec<Database>,
    /// The names of all databases that existed around that point in time.
    pub known: Vec<String>,
    /// The cluster's settings that affect its clients, as names and values for
    /// [`change_setting`](ferrolite_client::Client::change_setting).
    pub settings: BTreeMap<String, String>,
}

impl Rebuilt {
    /// Returns the path of a database file, which exists until this value is dropped. As in an export, its header is
    /// set to rollback journal mode, so that any SQLite can open it, and it has no deleted rows.
    ///
    /// # Errors
    /// Returns an error if the database does not exist or the file cannot be written.
    pub fn file(&self, database: &str) -> Result<PathBuf, Error> {
        let path = self.path(database)?;
        ferrolite_pager::validate::erase_unused(&path)?;
        let file = std::fs::OpenOptions::new().write(true).open(&path);
        file.and_then(|file| {
            file.write_all_at(&ROLLBACK_JOURNAL, VERSIONS_OFFSET)?;
            file.sync_all()
        })
        .map_err(|error| Error::io(format!("writing {}", path.display()), error))?;
        Ok(path)
    }

    fn path(&self, database: &str) -> Result<PathBuf, Error> {
        let name = self.store.files.file_name(database)?;
        Ok(self.store.databases.path().join(name))
    }

    /// Adds a token of an administrator to the restored users, before their [file](Self::file) is requested. A client imports the
    /// users, continues [with the token](ferrolite_client::Client::with_token), and finally revokes it by its label. Returns `None` if there is no administrator.
    ///
    /// # Errors
    /// Returns an error if the users cannot be read or written.
    #[cfg(feature = "users")]
    pub fn add_token(&self, label: &str) -> Result<Option<ferrolite_users::Token>, Error> {
        use ferrolite_sql_text::literal;
        use ferrolite_users::{Token, TokenHash};

        let page_size = self.store.page_size;
        let has_users = |it: &Database| it.name == USERS && it.bytes > page_size.into();
        if !self.databases.iter().any(has_users) {
            return Ok(None);
        }
        let failed = |error: &dyn ToString| {
            Error::io("adding a token", std::io::Error::other(error.to_string()))
        };
        let token = Token::random().map_err(|error| failed(&error))?;
        let insert = format!(
            "INSERT INTO token SELECT {}, name, {}, NULL FROM user JOIN allowed ON allowed.user = name \
             WHERE database = '*' AND level = 'admin' LIMIT 1",
            literal::blob(TokenHash::of(token.as_str()).as_bytes()),
            literal::text(label)
        );
        let path = self.path(USERS)?.as_path().into();
        let add = || {
            let mut writer = ferrolite_sql::convert::FileWriter::open(&path, page_size)?;
            writer.execute(&insert)?;
            writer.finish()
        };
        Ok(add().map_err(|error| failed(&error))?.then_some(token))
    }

    /// Moves a database file to `to`, or to its target if that is a link. A replaced file passes on its owner and mode. The move is
    /// durable on return.
    ///
    /// # Errors
    /// Returns an error if a file system operation fails.
    pub fn take(&self, database: &str, to: &Path) -> Result<(), Error> {
        let from = self.file(database)?;
        let failed = |error| Error::io(format!("moving {database} to {}", to.display()), error);
        paths::replace(&from, to)
            .and_then(|()| sync_directory(paths::parent(to)))
            .map_err(failed)
    }

    /// Returns the pages of a database, for the simulator.
    #[cfg(feature = "simulation")]
    pub(crate) fn pages(&self, database: &str) -> Result<Vec<u8>, Error> {
        let file = self.store.file(database)?;
        let pages = file.pages()? as usize;
        let mut bytes = vec![0; pages * self.store.page_size as usize];
        file.read_at(0, &mut bytes)
            .map_err(|error| Error::io("reading a restored database", error))?;
        Ok(bytes)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use ferrolite_pager::state::{DatabaseState, StateHasher, Transition};
    use ferrolite_wal::frames::{PartWriter, TransactionId};

    use super::*;

    fn state(byte: u8) -> DatabaseState {
        let mut hasher = StateHasher::default();
        hasher.push(&[byte; 512]);
        hasher.replacement().to
    }

    /// Restores transactions that each fill the only page with their index, and name these states.
    fn restore(states: [(DatabaseState, DatabaseState); 2]) -> Result<(), Error> {
        let directory = tempfile::tempdir().unwrap();
        let mut rebuild = Rebuild::begin(Environment::system(directory.path())?, 512, None)?;
        for (index, (from, to)) in (1_u8..).zip(states) {
            let mut writer = PartWriter::new("a", 512, TransactionId(index.into(), 0))?;
            writer.push(1, &[index; 512])?;
            let from = Some(from);
            rebuild.entries(vec![Entry {
                index: index.into(),
                term: 1,
                kind: EntryKind::Normal.to_byte(),
                time: Time::from_micros(1),
                payload: writer.with_transition(Transition { from, to }).finish(1),
            }])?;
        }
        rebuild.redo()
    }

    #[test]
    fn a_transaction_is_not_restored_onto_another_state() {
        let first = (DatabaseState::EMPTY, state(1));
        restore([first, (state(1), state(2))]).unwrap();
        for wrong in [(DatabaseState::EMPTY, state(2)), (state(1), state(3))] {
            let error = restore([first, wrong]).unwrap_err();
            assert!(matches!(error, Error::BackupMismatch(_)), "{error}");
        }
    }
}
