//! Recovery of a node that has lost a log tail of unknown length.

use bytes::Bytes;
use ferrolite_consensus::{
    Action, Body, Configuration, Entry, EntryKind, Event, HardState, Member, Message, Options,
    Raft, Recovered, Role, bootstrap,
};

const CLUSTER: u128 = 7;

fn noop(index: u64, term: u64) -> Entry {
    Entry {
        index,
        term,
        kind: EntryKind::Noop,
        payload: Bytes::new(),
    }
}

fn from_leader(term: u64, body: Body) -> Message {
    Message {
        cluster: CLUSTER,
        from: 1,
        incarnation: 101,
        to: 3,
        term,
        body,
    }
}

/// Completes every hard state write, and returns the last state saved.
fn save(raft: &mut Raft) -> Option<HardState> {
    let mut last = None;
    for action in raft.take_actions() {
        if let Action::SaveHardState { seq, state } = action {
            last = Some(state);
            raft.step(0, Event::HardStateSaved { seq });
        }
    }
    last
}

/// Surviving entries that the lost tail had overwritten are not trusted.
///
/// Entries 2 and 3 of term 1 survive. The term 2 entries that replaced them were committed and applied, and are lost.
/// The node fetches them from the leader although it has already applied that far. It grants no vote until it holds an
/// entry of a later term than any it can have lost.
#[test]
fn surviving_entries_are_compared_with_the_leader() {
    let members =
        (1..=3).map(|id| Member::new(id, Role::Voter, format!("n{id}")).with_incarnation(100 + id));
    let configuration = Configuration::new(members.collect()).unwrap();
    let (mut hard, first) = bootstrap(CLUSTER, &configuration);
    (hard.term, hard.commit) = (2, 3);
    let left = [first, noop(2, 1), noop(3, 1)];
    let mut recovered = Recovered::from_entries(hard, &left, 3).unwrap();
    recovered.mark_tail_lost();
    let mut raft = Raft::new(0, Options::new(3, 103), recovered, 1).unwrap();
    let saved = save(&mut raft).expect("the claim is saved");
    assert_eq!(saved.term, 3, "it asks for a later term");
    assert!(saved.claim.is_some() && raft.is_damaged());

    let append = |prev, entries| Body::Append {
        seq: 1,
        prev,
        commit: 3,
        entries,
    };
    let entries = vec![noop(2, 2), noop(3, 2), noop(4, 3)];
    let message = from_leader(3, append(left[0].position(), entries));
    raft.step(0, Event::Message(message));
    assert_eq!(
        [2, 3, 4].map(|index| raft.term_at(index)),
        [Some(2), Some(2), Some(3)]
    );
    for action in raft.take_actions() {
        if let Action::Append { seq, entries } = action {
            let end = entries.last().unwrap().position();
            let (index, term) = (end.index, end.term);
            raft.step(0, Event::Persisted { seq, index, term });
        }
    }
    assert!(!raft.is_damaged(), "it is as good as before");
}
