//! The sizes of databases whose latest transactions are still only in the log.

use std::collections::BTreeMap;

use parking_lot::Mutex;

/// For each database, the log index of its last applied transaction and its size in bytes after it. Zero means deleted.
#[derive(Debug, Default)]
pub(crate) struct Sizes(Mutex<BTreeMap<String, (u64, u64)>>);

impl Sizes {
    pub(crate) fn note(&self, database: &str, index: u64, bytes: u64) {
        let mut all = self.0.lock();
        match all.get_mut(database) {
            Some(known) => *known = (index, bytes),
            None => drop(all.insert(database.to_owned(), (index, bytes))),
        }
    }

    /// Forgets the transactions that the database files hold, which are those up to `done`.
    pub(crate) fn forget(&self, done: u64) {
        self.0.lock().retain(|_, (index, _)| *index > done);
    }

    /// Corrects the sizes of the database files, which hold the log up to `done`.
    pub(crate) fn correct(&self, done: u64, sizes: &mut BTreeMap<String, u64>) {
        for (database, (index, bytes)) in self.0.lock().iter() {
            match bytes {
                _ if *index <= done => None,
                0 => sizes.remove(database),
                _ => sizes.insert(database.clone(), *bytes),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_transactions_after_the_checkpoint_count() {
        let sizes = Sizes::default();
        sizes.note("replaced by a snapshot", 3, 100);
        sizes.note("grown", 4, 100);
        sizes.note("grown", 8, 300);
        sizes.note("new", 9, 50);
        sizes.note("deleted", 10, 0);
        let files = [
            ("replaced by a snapshot", 7),
            ("grown", 100),
            ("deleted", 20),
        ];
        let mut files = BTreeMap::from(files.map(|(name, bytes)| (name.to_owned(), bytes)));
        sizes.correct(5, &mut files);
        let files: Vec<_> = files
            .iter()
            .map(|(name, bytes)| (&**name, *bytes))
            .collect();
        assert_eq!(
            files,
            [("grown", 300), ("new", 50), ("replaced by a snapshot", 7)]
        );
        sizes.forget(9);
        assert_eq!(sizes.0.lock().len(), 1);
    }
}
