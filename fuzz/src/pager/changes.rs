//! Fuzz target for row-level differences between two states of a database.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use ferrolite_pager::changes::{ChangeCache, Changes, State, Transaction, When};
use ferrolite_pager::content::{Content, Kind};
use ferrolite_pager::validate;

use crate::tape::Tape;

const PAGE_BYTES: usize = 512;
/// The maximum number of changed positions that are requested.
const MAX_CHANGES: usize = 1 << 16;
const MAX_RECORD_BYTES: u64 = 1 << 20;

struct Pages(Vec<Arc<[u8]>>);

impl Pages {
    fn new(bytes: &[u8]) -> Self {
        Self(bytes.chunks_exact(PAGE_BYTES).map(Arc::from).collect())
    }

    /// Returns the rows of a table, or `None` if the database is corrupt.
    fn rows(bytes: &[u8], root: u32) -> Option<BTreeMap<i64, Vec<u8>>> {
        let content = Content::open(bytes).ok()?;
        let (mut tree, mut rows) = (content.tree(root), BTreeMap::new());
        while tree.advance().ok()? {
            rows.insert(tree.row_id()?, tree.gather(MAX_RECORD_BYTES).ok()?);
        }
        (tree.kind() == Some(Kind::Table)).then_some(rows)
    }
}

impl State for Pages {
    fn pages(&self) -> u32 {
        u32::try_from(self.0.len()).expect("an input is not so long")
    }

    fn page(&self, number: u32) -> io::Result<Arc<[u8]>> {
        let page = self.0.get(number as usize - 1);
        page.cloned().ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

/// The input is the page count of the first state, followed by two states of a database.
///
/// The comparison terminates for any input. If both states are valid, it finds exactly the rows that differ.
pub fn pager_changes(data: &[u8]) {
    let mut tape = Tape::new(data);
    let pages = usize::from(tape.short());
    let before = tape.take(pages * PAGE_BYTES);
    let after = tape.rest();
    let is_sound = [before, after].iter().all(|bytes| {
        let report = validate::file(*bytes);
        let pages = bytes.len() / PAGE_BYTES;
        report.is_ok_and(|it| it.pages as usize == pages && it.header.page_size == 512)
    });
    let (old, new) = (Pages::new(before), Pages::new(after));
    let changed: Vec<u32> = (1..=old.pages().max(new.pages()))
        .filter(|page| {
            let place = *page as usize - 1;
            old.0.get(place) != new.0.get(place)
        })
        .collect();
    let transaction = Transaction {
        before: &old,
        after: &new,
        changed: &changed,
    };
    let changes = match Changes::new(transaction, &mut ChangeCache::default()) {
        Ok(changes) => changes,
        Err(error) => {
            assert!(!is_sound, "{error}");
            return;
        }
    };
    let roots = |when| -> Vec<u32> {
        let tables = changes.schema(when).entries().iter();
        let tables = tables.filter(|entry| entry.kind == "table");
        tables
            .filter_map(|entry| u32::try_from(entry.root).ok())
            .filter(|root| *root > 0)
            .collect()
    };
    let (were, are) = (roots(When::Before), roots(When::After));
    for root in &are {
        let was = Some(*root).filter(|root| were.contains(root));
        let old = match was {
            Some(root) => Pages::rows(before, root),
            None => Some(BTreeMap::new()),
        };
        let wanted = old.zip(Pages::rows(after, *root)).filter(|_| is_sound);
        let found = changes.rows(was, Some(*root), MAX_CHANGES);
        let Ok(found) = found else {
            assert!(wanted.is_none(), "{found:?}");
            continue;
        };
        // A change to one row moves the positions of its neighbours.
        let mut record = Vec::new();
        let mut read = |when, place| {
            let row_id = changes.read(when, place, &mut record);
            row_id.map(|row_id| (row_id, record.clone()))
        };
        let gone: Vec<_> = found
            .deleted()
            .take(MAX_CHANGES)
            .map(|place| read(When::Before, place))
            .collect();
        let changed: Vec<_> = found
            .changed()
            .take(MAX_CHANGES)
            .map(|(from, to)| (read(When::Before, from), read(When::After, to)))
            .collect();
        let come: Vec<_> = found
            .inserted()
            .take(MAX_CHANGES)
            .map(|place| read(When::After, place))
            .collect();
        let Some((mut rows, wanted)) = wanted else {
            continue;
        };
        for row in gone {
            let (row_id, record) = row.expect("it is sound");
            assert_eq!(rows.remove(&row_id), Some(record));
        }
        for (from, to) in changed {
            let ((row_id, from), (same, to)) =
                (from.expect("it is sound"), to.expect("it is sound"));
            assert!(row_id == same && from != to, "row {row_id} has not changed");
            assert_eq!(rows.insert(row_id, to), Some(from));
        }
        for row in come {
            let (row_id, record) = row.expect("it is sound");
            assert_eq!(rows.insert(row_id, record), None);
        }
        assert!(
            rows == wanted,
            "the rows found do not lead from one state to the other"
        );
    }
}
