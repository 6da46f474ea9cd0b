//! Divergence detection: a leader contradicts entries that a follower knows to be committed.

use bytes::Bytes;
use ferrolite_consensus::{
    Action, Body, Configuration, Entry, EntryKind, Event, Member, Message, Options, Position, Raft,
    Recovered, Role, SnapshotMeta, TermRun, bootstrap,
};

fn voters() -> Configuration {
    let voter = |id| Member::new(id, Role::Voter, format!("n{id}")).with_incarnation(id);
    Configuration::new((1..=3).map(voter).collect()).unwrap()
}

/// Returns node 1 after a restart. It has applied up to index 20 and compacted up to 10, and term 4 starts at index 15.
fn follower() -> Raft {
    let mut recovered = Recovered::empty();
    recovered.hard_state = bootstrap(7, &voters()).0;
    recovered.hard_state.term = 4;
    recovered.boundary = Position::new(10, 2);
    recovered.terms = vec![
        TermRun { first: 11, term: 2 },
        TermRun { first: 15, term: 4 },
    ];
    recovered.configuration = Some((1, voters()));
    (recovered.last_index, recovered.applied) = (22, 20);
    Raft::new(0, Options::new(1, 1), recovered, 1).unwrap()
}

/// Returns the follower's actions for a message from the leader of term 5.
fn reaction(body: Body) -> Vec<Action> {
    let mut raft = follower();
    let message = Message {
        cluster: 7,
        from: 2,
        incarnation: 2,
        to: 1,
        term: 5,
        body,
    };
    raft.step(0, Event::Message(message));
    let mut actions = raft.take_actions();
    if let Some(&Action::SaveHardState { seq, .. }) = actions
        .iter()
        .find(|action| matches!(action, Action::SaveHardState { .. }))
    {
        raft.step(0, Event::HardStateSaved { seq });
        actions.extend(raft.take_actions());
    }
    actions.retain(|action| {
        !matches!(
            action,
            Action::StateChanged { .. } | Action::SaveHardState { .. }
        )
    });
    assert_eq!(
        raft.is_halted(),
        matches!(actions[..], [Action::Diverged { .. }])
    );
    actions
}

/// The leader's first entry, which follows `prev`.
fn append(prev: (u64, u64), commit: u64) -> Body {
    let noop = Entry {
        index: prev.0 + 1,
        term: 5,
        kind: EntryKind::Noop,
        payload: Bytes::new(),
    };
    Body::Append {
        seq: 1,
        prev: Position::new(prev.0, prev.1),
        commit,
        entries: vec![noop],
    }
}

#[test]
fn a_contradicting_append_halts_the_node() {
    // The leader's log is shorter, ends in the compacted range, or is longer with an earlier term.
    for (prev, index) in [((12, 2), 13), ((5, 2), 6), ((20, 3), 20), ((30, 3), 20)] {
        assert_eq!(
            reaction(append(prev, 40)),
            [Action::Diverged { index }],
            "{prev:?}"
        );
    }
}

#[test]
fn a_leader_that_has_not_committed_its_version_is_ignored() {
    assert_eq!(reaction(append((12, 2), 12)), []);
}

#[test]
fn uncommitted_entries_are_still_replaced() {
    let actions = reaction(append((20, 4), 21));
    assert!(
        actions
            .iter()
            .any(|action| matches!(action, Action::Append { .. })),
        "{actions:?}"
    );
}

#[test]
fn a_contradicting_snapshot_halts_the_node() {
    for (position, index) in [((18, 5), 18), ((8, 5), 8), ((30, 3), 20)] {
        let meta = SnapshotMeta {
            id: 1,
            position: Position::new(position.0, position.1),
            configuration_index: 1,
            configuration: voters(),
        };
        let snapshot = Body::Snapshot {
            meta,
            offset: 0,
            data: Bytes::new(),
            done: true,
        };
        assert_eq!(reaction(snapshot), [Action::Diverged { index }]);
    }
}

#[test]
fn committed_terms_reveal_a_fork_that_the_log_has_dropped() {
    let terms = follower().committed_terms();
    let expected = [(10, 2), (11, 2), (14, 2), (15, 4), (20, 4)];
    assert_eq!(
        terms,
        expected.map(|(index, term)| Position::new(index, term))
    );
    let mut raft = follower();
    assert!(raft.verify_committed(&terms) && raft.verify_committed(&[Position::new(21, 5)]));
    assert!(!raft.verify_committed(&[Position::new(17, 5), Position::new(900, 5)]));
    assert!(raft.is_halted());
}
