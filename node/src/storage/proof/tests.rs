#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use ferrolite_consensus::{Entry, EntryKind};
use ferrolite_wal::backend::MemBackend;
use ferrolite_wal::frames::{DatabaseState, Part, PartWriter, TransactionId, Transition};

use super::chain::Expected;
use super::superblock::Evidence;
use super::*;
use crate::storage::identity::SavedHardState;

const fn state(checksum: u64) -> DatabaseState {
    DatabaseState { pages: 2, checksum }
}

fn payload(transition: Option<Transition>) -> bytes::Bytes {
    let writer = PartWriter::new("a", 4096, TransactionId(1, 2)).unwrap();
    transition
        .into_iter()
        .fold(writer, PartWriter::with_transition)
        .finish(2)
}

fn link(index: Index, transition: Option<Transition>) -> Link {
    Link::of(&Entry {
        index,
        term: 1,
        kind: EntryKind::Normal,
        payload: payload(transition),
    })
}

fn step(from: DatabaseState, to: u64) -> Option<Transition> {
    let (from, to) = (Some(from), state(to));
    Some(Transition { from, to })
}

fn rejected(chain: &Chain, links: &[Link]) -> Option<Index> {
    chain.check(links, |_| true).err().map(|it| it.index)
}

#[test]
fn a_transaction_must_build_on_its_predecessor() {
    let mut chain = Chain::default();
    let links = [
        link(1, step(DatabaseState::EMPTY, 1)),
        link(2, step(state(1), 2)),
    ];
    assert_eq!(rejected(&chain, &links), None);
    assert_eq!(rejected(&chain, &links[1..]), Some(2));
    links.into_iter().for_each(|link| chain.append(link));
    chain.advance(1);
    for wrong in [DatabaseState::EMPTY, state(1)] {
        assert_eq!(rejected(&chain, &[link(3, step(wrong, 3))]), Some(3));
    }
    let twice = [link(3, step(state(2), 3)), link(4, step(state(2), 4))];
    assert_eq!(rejected(&chain, &twice), Some(4));
    let import = Some(Transition {
        from: None,
        to: state(9),
    });
    assert_eq!(
        rejected(&chain, &[link(3, import), link(4, step(state(9), 4))]),
        None
    );

    // A new leader replaces entry 2.
    assert_eq!(rejected(&chain, &[link(2, step(state(1), 5))]), None);
    chain.append(link(2, step(state(1), 5)));
    assert_eq!(chain.at("a", 9), Expected::Exact(state(5)));
}

#[test]
fn after_an_older_leader_only_the_size_is_known_until_the_file_is_measured() {
    let mut chain = Chain::default();
    chain.append(link(1, None));
    assert_eq!(
        rejected(&chain, &[link(2, step(DatabaseState::EMPTY, 2))]),
        Some(2)
    );
    assert_eq!(rejected(&chain, &[link(2, step(state(7), 2))]), None);
    chain.measured("a", 1, state(1));
    assert_eq!(rejected(&chain, &[link(2, step(state(7), 2))]), Some(2));
}

fn manifest(index: Index) -> Manifest {
    let states = [("app", Expected::Exact(state(8))), ("é", Expected::Size(9))];
    Manifest {
        salt: 2,
        page_size: 4096,
        index,
        exact_from: 4,
        members: (5, 6),
        databases: states.map(|(name, state)| (name.to_owned(), state)).into(),
    }
}

#[test]
fn either_copy_of_the_manifest_is_enough() {
    for (saves, lost) in [(1, 0), (1, 1), (2, 0), (2, 1)] {
        let (disk, mut files) = (MemBackend::new(), ManifestFiles::default());
        for index in 1..=saves {
            files
                .save(&disk, |generation| manifest(index).encode(generation))
                .unwrap();
        }
        disk.open(manifest::FILES[lost], false)
            .unwrap()
            .write_at(40, &[255])
            .unwrap();
        assert_eq!(
            ManifestFiles::load(&disk, 2).unwrap().1,
            Some(manifest(saves))
        );
        assert_eq!(ManifestFiles::load(&disk, 3).unwrap().1, None);
    }
}

#[test]
fn the_golden_files_are_read_and_written() {
    let golden = include_bytes!("../../../tests/golden/manifest-1");
    assert_eq!(manifest(3).encode(1), golden);
    assert_eq!(Manifest::decode(golden), Some((1, manifest(3))));
    assert!((0..100).all(|len| Manifest::decode(&golden[..len]).is_none()));

    let golden = include_bytes!("../../../tests/golden/superblock-1");
    let found = Evidence::decode(golden).unwrap();
    let numbers = [
        found.incarnation,
        found.log_salt,
        found.log_position,
        found.saves,
        found.starts,
    ];
    assert_eq!(
        (numbers, found.place, found.is_rolled_back),
        ([1, 2, 3, 4, 5], 6, true)
    );
    assert_eq!(
        found.run_of(7),
        Some(Run {
            directory: 8,
            process: 9,
            starts: 10
        })
    );
    assert_eq!(found.encode(), golden);

    let golden = include_bytes!("../../../tests/golden/hard-state-2");
    let found = SavedHardState::decode(golden).unwrap();
    assert_eq!(
        (found.state.vote, found.incarnation, found.saves),
        (Some(2), 5, 6)
    );
    assert_eq!(found.encode(), golden);
    let first_version = SavedHardState::decode(&golden[..59]).unwrap();
    assert_eq!((first_version.state, first_version.saves), (found.state, 0));

    let golden = include_bytes!("../../../tests/golden/part-with-states");
    assert_eq!(payload(step(state(3), 4)), golden[..]);
    let found = Part::decode(golden[..].into()).unwrap();
    assert_eq!(
        (found.transition(), found.frames().len()),
        (step(state(3), 4), 0)
    );
}
