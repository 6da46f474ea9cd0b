//! A follower that asks for a read index counts towards the quorum that confirms it.

use ferrolite_consensus::{
    Action, Configuration, Event, Member, Message, Options, Raft, Recovered, Role, Standing,
    bootstrap,
};

/// Starts the voters and one standby, and lets node 1 campaign until it leads. It then commits if `commits` is set.
fn cluster(voters: u64, commits: bool) -> Vec<Raft> {
    let member = |id| {
        let role = [Role::Voter, Role::Standby][usize::from(id > voters)];
        Member::new(id, role, format!("n{id}")).with_incarnation(id)
    };
    let members = Configuration::new((1..=voters + 1).map(member).collect()).unwrap();
    let start = |id| {
        let (hard, first) = bootstrap(7, &members);
        let recovered = Recovered::from_entries(hard, &[first], 0).unwrap();
        Raft::new(0, Options::new(id, id), recovered, id).unwrap()
    };
    let mut nodes: Vec<Raft> = (1..=voters + 1).map(start).collect();
    let now = nodes[0].deadline();
    let mut events = vec![(1, Event::Tick)];
    while let Some((id, event)) = events.pop() {
        let node = &mut nodes[id as usize - 1];
        node.step(now, event);
        for action in node.take_actions() {
            let next = match action {
                Action::Send(message @ Message { to, .. }) => (to, Event::Message(message)),
                Action::SaveHardState { seq, .. } => (id, Event::HardStateSaved { seq }),
                Action::Append { seq, entries } if commits => {
                    let last = entries.last().unwrap();
                    let (index, term) = (last.index, last.term);
                    (id, Event::Persisted { seq, index, term })
                }
                _ => continue,
            };
            events.insert(0, next);
        }
    }
    assert!(nodes[0].is_leader());
    nodes
}

#[test]
fn the_leader_and_a_voter_are_a_quorum_of_three() {
    let nodes = cluster(3, true);
    let index = |id: u64| nodes[0].read_index_for(id, nodes[id as usize - 1].standing());
    assert_eq!([2, 3, 4].map(index), [Some(2), Some(2), None]);
    assert_eq!(nodes[1].read_index_for(3, nodes[2].standing()), None);
}

#[test]
fn another_term_or_incarnation_proves_nothing() {
    let nodes = cluster(3, true);
    let Standing { term, incarnation } = nodes[1].standing();
    for (term, incarnation) in [(term - 1, incarnation), (term + 1, incarnation), (term, 9)] {
        let standing = Standing { term, incarnation };
        assert_eq!(nodes[0].read_index_for(2, standing), None, "{standing:?}");
    }
}

#[test]
fn a_larger_cluster_and_a_new_leader_need_a_round() {
    for nodes in [cluster(4, true), cluster(5, true), cluster(3, false)] {
        assert_eq!(nodes[0].read_index_for(2, nodes[1].standing()), None);
    }
}
