//! The last remedy for a data directory whose files do not belong together: continue with the databases as they are.

use ferrolite_consensus::{Configuration, HardState, Member, Role};
use ferrolite_pager::{PageFile, state, validate};
use ferrolite_wal::slot::SlotFile;

use super::superblock::Superblock;
use crate::environment::SystemRandom;
use crate::environment::data_directory::DataDirectory;
use crate::error::Error;
use crate::options::Options;
use crate::storage::identity::{self, HARD_STATE, SavedHardState};
use crate::storage::initial_state::random_cluster;
use crate::storage::store::Store;
use crate::storage::{membership, open};

impl DataDirectory {
    /// Makes the database files, with the transactions that the log still has, the content of this directory, although a
    /// file is missing, older or foreign. The directory leaves its cluster: continue with [`found_anew`](Self::found_anew)
    /// or [`reconfigure`](Self::reconfigure).
    ///
    /// # Errors
    /// Returns an error if the directory is in use, not a data directory, or has a corrupt log; nothing was changed then.
    /// Also fails if a resulting database is invalid. The call can be repeated once that file is replaced or removed.
    pub fn accept_files(&self) -> Result<(), Error> {
        let found = self.inspect()?;
        let (id, _) = found
            .node
            .ok_or_else(|| Error::NoDataDirectory(self.path.clone()))?;
        if !found.log.damaged.is_empty() {
            let reason = "the log is corrupt; to continue without its entries, move the directory `log` away";
            return Err(ferrolite_consensus::Error::InvalidRecovery(reason).into());
        }
        let mut options = Options::default();
        let page_size = found.files.databases.iter().find_map(|it| it.page_size);
        options.page_size = page_size.unwrap_or(options.page_size);
        {
            let root = self.lock()?;
            Superblock::create(&*root)?;
            identity::renew(&*root, id, &SystemRandom)?;
            SlotFile::create(&*root, HARD_STATE, &SavedHardState::default().encode())?;
        }
        let (store, _) = Store::open(self.environment()?, id, &options, false)?;
        open::finish_install(&store)?;
        for (name, _) in store.list()? {
            store.drop_foreign_checksums(&name)?;
        }
        // New members must get the files, and not the entries that once led to others.
        let (log, done) = (&store.log, store.mark.done());
        let (last, end) = (
            log.last_index(),
            log.last_index().max(store.mark.target()).max(1),
        );
        let term = log
            .term(last)?
            .max(found.hard_state.map_or(0, |it| it.term))
            .max(1);
        store.proof.chain.lock().advance(end);
        store.mark.begin(end)?;
        store.write_pages(done.max(log.base().0), last, |_| true)?;
        store.sync_pages()?;
        let alone = Configuration::new(vec![Member::new(id, Role::Voter, "recovered")]);
        membership::save(
            store.directory(),
            &[(end, alone.map_err(ferrolite_consensus::Error::from)?)],
        )?;
        store.mark.finish(end)?;
        log.reset(end, term)?;
        store.adopt_files()?;
        let cluster = random_cluster(&SystemRandom)?;
        store.record_start(&HardState {
            term,
            cluster,
            ..HardState::default()
        })?;
        for (name, _) in store.list()? {
            validate::replica(store.file(&name)?.as_ref())?;
        }
        Ok(())
    }
}

impl Store {
    /// Removes the checksums of a file that was replaced without them.
    fn drop_foreign_checksums(&self, name: &str) -> Result<(), Error> {
        let file = self.file(name)?;
        self.mark.settle();
        if state::is_truncated(&file, u32::MAX)? || state::check_newest_pages(&file)? > 0 {
            self.files.forget();
            let file = PageFile::open_in(&self.databases, &self.files.file_name(name)?)?;
            // Any write through an unchecked handle removes them.
            let rewritten = file.len().and_then(|len| file.truncate(len));
            rewritten
                .map_err(|error| Error::io(format!("removing the checksums of {name}"), error))?;
        }
        Ok(())
    }
}
