//! The elections of a node that is being removed, or whose ID was given to another incarnation.

use ferrolite_consensus::{
    Body, Configuration, Entry, EntryKind, Event, Member, Message, Options, Position, Raft,
    Recovered, Role, State, bootstrap,
};

/// Returns a configuration of voters, given as node IDs and incarnations.
fn voters(voters: &[(u64, u64)]) -> Configuration {
    let voters = voters.iter().map(|&(id, incarnation)| {
        Member::new(id, Role::Voter, format!("n{id}")).with_incarnation(incarnation)
    });
    Configuration::new(voters.collect()).unwrap()
}

/// It may have the only complete log, but any remaining voter that can win should try first.
#[test]
fn a_voter_that_is_being_removed_campaigns_last() {
    let (hard, first) = bootstrap(7, &voters(&[(1, 1), (2, 2), (3, 3)]));
    let removal = Entry {
        index: 2,
        term: 1,
        kind: EntryKind::Config,
        payload: voters(&[(2, 2), (3, 3)]).encode(),
    };
    let start = |id, weight, seed| {
        let recovered = Recovered::from_entries(hard, &[first.clone(), removal.clone()], 1);
        let mut options = Options::new(id, id);
        options.weight = weight;
        Raft::new(0, options, recovered.unwrap(), seed).unwrap()
    };
    for seed in 0..20 {
        let (mut leaver, voter) = (start(1, 0, seed), start(2, u32::MAX, !seed));
        assert!(leaver.deadline() > voter.deadline());
        leaver.step(leaver.deadline(), Event::Tick);
        assert_eq!(leaver.state(), State::PreCandidate);
    }
}

/// The old incarnation must not campaign. It is a voter in the last configuration that it knows to be committed, and
/// would count its own vote as the new incarnation's. That would endanger entries committed without it.
#[test]
fn a_replaced_node_does_not_campaign() {
    let (hard, first) = bootstrap(7, &voters(&[(1, 1), (2, 2), (3, 3)]));
    let recovered = Recovered::from_entries(hard, &[first], 0).unwrap();
    let mut raft = Raft::new(0, Options::new(1, 1), recovered, 1).unwrap();
    let removed = voters(&[(2, 2), (3, 3)]);
    let replaced = voters(&[(1, 11), (2, 2), (3, 3)]);
    let entries = (2..).zip([removed, replaced]).map(|(index, voters)| Entry {
        index,
        term: 2,
        kind: EntryKind::Config,
        payload: voters.encode(),
    });
    // The leader was just elected and does not know the commit index yet.
    let body = Body::Append {
        seq: 1,
        prev: Position::new(1, 1),
        commit: 0,
        entries: entries.collect(),
    };
    let append = Message {
        cluster: 7,
        from: 3,
        incarnation: 3,
        to: 1,
        term: 2,
        body,
    };
    raft.step(0, Event::Message(append));
    assert_eq!(raft.last_index(), 3);
    raft.step(raft.deadline(), Event::Tick);
    assert_eq!(raft.state(), State::Follower);
}
