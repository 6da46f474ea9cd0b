//! Property tests with intact and corrupt logs. Reading must yield a state that the cluster once had, or an error.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use ferrolite_dqlite_files::testing::{
    Entry, Frames, PAGE_BYTES, compressed, metadata, page_one, segment, snapshot, snapshot_meta,
    wal,
};
use ferrolite_dqlite_files::{Directory, Error};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

type State = BTreeMap<&'static str, Vec<u8>>;

/// A transaction's effect on one of two databases.
#[derive(Debug, Clone)]
enum Change {
    Resize { pages: u32, content: u8 },
    Write { content: u8 },
    Delete,
}

#[derive(Debug, Clone)]
struct Log {
    changes: Vec<(bool, Change)>,
    /// For each entry, whether it ends a batch, and possibly a segment.
    cuts: Vec<bool>,
    /// The number of entries in the snapshot, and whether its databases have a WAL.
    snapshot: Option<(prop::sample::Index, bool)>,
}

fn log() -> impl Strategy<Value = Log> {
    let change = prop_oneof![
        4 => (1..5_u32, any::<u8>()).prop_map(|(pages, content)| Change::Resize { pages, content }),
        4 => any::<u8>().prop_map(|content| Change::Write { content }),
        1 => Just(Change::Delete),
    ];
    let snapshot = prop::option::of((any::<prop::sample::Index>(), any::<bool>()));
    (
        vec((any::<bool>(), change), 1..12),
        vec(any::<bool>(), 12),
        snapshot,
    )
        .prop_map(|(changes, cuts, snapshot)| Log {
            changes,
            cuts,
            snapshot,
        })
}

/// Applies a change to `state` and returns the corresponding entry.
fn apply(state: &mut State, is_first: bool, change: &Change) -> Entry {
    let name = if is_first { "first" } else { "second" };
    let old = state.get(name).cloned().unwrap_or_default();
    let old_pages = old.len() / PAGE_BYTES;
    let mut new = old;
    let mut pages = Vec::new();
    match change {
        Change::Write { content } if old_pages > 1 => {
            new[PAGE_BYTES..2 * PAGE_BYTES].fill(*content);
            pages.push((2, vec![*content; PAGE_BYTES]));
        }
        Change::Delete if old_pages > 0 => {
            state.remove(name);
            return Entry::command(
                1,
                &Frames::new(name, vec![(1, vec![0; PAGE_BYTES])]).command(),
            );
        }
        Change::Resize { pages: 1, .. } | Change::Write { .. } | Change::Delete => {
            new = page_one(1, b"one");
            pages.push((1, new.clone()));
        }
        Change::Resize {
            pages: now,
            content,
        } => {
            let now = *now as usize;
            new.resize(now * PAGE_BYTES, *content);
            new[..PAGE_BYTES].copy_from_slice(&page_one(now as u32, &[*content]));
            for number in (old_pages + 1).max(2)..=now {
                pages.push((number as u64, vec![*content; PAGE_BYTES]));
            }
            pages.push((1, new[..PAGE_BYTES].to_vec()));
        }
    }
    state.insert(name, new);
    Entry::command(1, &Frames::new(name, pages).command())
}

/// Writes the log's files. Returns the initial state, followed by the state after each entry.
fn write(log: &Log, directory: &Path) -> Vec<State> {
    let mut state = State::new();
    let mut states = vec![state.clone(), state.clone()];
    let mut segments = vec![(1, vec![vec![Entry::configuration(1, &[])]])];
    for ((index, (is_first, change)), cut) in log.changes.iter().enumerate().zip(&log.cuts) {
        let entry = apply(&mut state, *is_first, change);
        states.push(state.clone());
        let (_, batches) = segments.last_mut().unwrap();
        batches.last_mut().unwrap().push(entry);
        match (cut, batches.len()) {
            (true, 1) => batches.push(Vec::new()),
            (true, _) => segments.push((index + 3, vec![Vec::new()])),
            (false, _) => {}
        }
    }
    let count = segments.len();
    let mut last_closed = 0;
    for (nth, (first, mut batches)) in segments.into_iter().enumerate() {
        batches.retain(|batch| !batch.is_empty());
        let entries: usize = batches.iter().map(Vec::len).sum();
        let mut bytes = segment(&batches);
        let name = match nth + 2 < count {
            true => {
                last_closed = first + entries - 1;
                format!("{first:016}-{last_closed:016}")
            }
            false => {
                bytes.resize(bytes.len() + 3000, 0);
                format!("open-{}", nth + 1)
            }
        };
        fs::write(directory.join(name), bytes).unwrap();
    }
    // dqlite closes all segments before it writes a snapshot.
    if let Some((entries, has_wal)) = log.snapshot.as_ref().filter(|_| last_closed > 0) {
        let index = 1 + entries.index(last_closed);
        let databases = states[index].iter().map(|(name, main)| {
            let pages = (main.len() / PAGE_BYTES) as u32;
            let newest = main[..PAGE_BYTES].to_vec();
            match has_wal {
                false => (*name, main.clone(), Vec::new()),
                true => {
                    let older = [page_one(pages, b"older"), main[PAGE_BYTES..].to_vec()].concat();
                    (*name, older, wal(&[(1, pages, newest)]))
                }
            }
        });
        let bytes = compressed(&snapshot(&databases.collect::<Vec<_>>())).unwrap();
        let name = format!("snapshot-1-{index}-5");
        fs::write(directory.join(&name), bytes).unwrap();
        fs::write(
            directory.join(format!("{name}.meta")),
            snapshot_meta(0, &[]),
        )
        .unwrap();
    }
    fs::write(directory.join("metadata1"), metadata(1, 1, 1)).unwrap();
    states
}

/// Returns the index of the last entry, and the databases.
fn read(path: &Path) -> Result<(usize, BTreeMap<String, Vec<u8>>), Error> {
    let directory = Directory::open(path)?.unwrap();
    let into = tempfile::tempdir().unwrap();
    let written = directory.write_databases(into.path());
    let files = fs::read_dir(into.path()).unwrap().count();
    assert_eq!(files, written.as_ref().map_or(0, Vec::len));
    let contents = written?
        .into_iter()
        .map(|one| (one.name, fs::read(one.path).unwrap()));
    let last = directory.last_entry().map_or(0, |last| last.index);
    Ok((last as usize, contents.collect()))
}

fn is(found: &BTreeMap<String, Vec<u8>>, expected: &State) -> bool {
    found
        .iter()
        .map(|(name, content)| (name.as_str(), content))
        .eq(expected.iter().map(|(name, content)| (*name, content)))
}

fn config() -> ProptestConfig {
    ProptestConfig {
        cases: 100,
        rng_seed: RngSeed::Fixed(19),
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(config())]

    /// No transaction is lost, however the log is split into batches and segments.
    #[test]
    fn a_whole_log_gives_its_last_state(log in log()) {
        let place = tempfile::tempdir().unwrap();
        let states = write(&log, place.path());
        let (last, found) = read(place.path()).unwrap();
        prop_assert_eq!(last, states.len() - 1);
        prop_assert!(is(&found, &states[last]));
    }

    /// Corruption never yields wrong data silently.
    #[test]
    fn a_damaged_one_gives_a_state_that_was(
        log in log(),
        file in any::<prop::sample::Index>(),
        at in any::<prop::sample::Index>(),
        flip in prop::option::of(0..8_u32),
    ) {
        let place = tempfile::tempdir().unwrap();
        let states = write(&log, place.path());
        let mut files: Vec<_> = fs::read_dir(place.path()).unwrap().map(|entry| entry.unwrap().path()).collect();
        files.sort();
        let path = file.get(&files);
        let mut bytes = fs::read(path).unwrap();
        let at = at.index(bytes.len());
        match flip {
            Some(bit) => bytes[at] ^= 1 << bit,
            None => bytes.truncate(at),
        }
        fs::write(path, &bytes).unwrap();
        if let Ok((last, found)) = read(place.path()) {
            prop_assert!(is(&found, &states[last]), "not the state after entry {last}");
        }
        prop_assert_eq!(fs::read(path).unwrap(), bytes);
    }
}
