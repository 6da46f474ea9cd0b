//! Resource use of an idle node: allocations and wakeups.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

use bytes::Bytes;
use ferrolite_consensus::{
    Action, Body, Configuration, Entry, Event, Lease, Member, Message, Options, Raft, Recovered,
    Role, bootstrap,
};

fn options(id: u64) -> Options {
    let mut options = Options::new(id, id);
    options.lease = Some(Lease {
        drift_ppm: 10_000,
        jump_ms: 50,
    });
    options
}

/// Creates three nodes with instant storage and network, and elects node 1. Returns the nodes and the last message to
/// the leader.
fn cluster() -> (Vec<Raft>, Message) {
    let members = (1..=3).map(|id| Member::new(id, Role::Voter, "").with_incarnation(id));
    let (hard, first) = bootstrap(1, &Configuration::new(members.collect()).unwrap());
    let recovered = Recovered::from_entries(hard, &[first], 0).unwrap();
    let mut nodes: Vec<Raft> = (1..=3)
        .map(|id| Raft::new(0, options(id), recovered.clone(), id).unwrap())
        .collect();
    let mut answer = None;
    for round in 0..4 {
        match round {
            0 => nodes[0].step(10_000, Event::Tick),
            1 => drop(
                nodes[0]
                    .propose(10_000, [Bytes::from_static(b"x")])
                    .unwrap(),
            ),
            _ => {
                let at = nodes[0].deadline();
                nodes[0].step(at, Event::Tick);
            }
        }
        let mut messages = settle(&mut nodes);
        while let Some(message) = messages.pop() {
            if matches!(message.body, Body::HeartbeatResponse { .. }) {
                answer = Some(message.clone());
            }
            let to = usize::try_from(message.to).unwrap() - 1;
            nodes[to].step(10_100, Event::Message(message));
            messages.extend(settle(&mut nodes));
        }
    }
    for node in &nodes {
        assert_eq!(
            (node.last_index(), node.applied()),
            (3, 3),
            "node {}",
            node.id()
        );
    }
    (nodes, answer.unwrap())
}

/// Executes all actions except sends, and returns the messages to send.
fn settle(nodes: &mut [Raft]) -> Vec<Message> {
    let mut messages = Vec::new();
    for node in nodes {
        let mut actions = node.take_actions();
        while !actions.is_empty() {
            for action in actions {
                match action {
                    Action::Send(message) => messages.push(message),
                    Action::SaveHardState { seq, .. } => {
                        node.step(10_000, Event::HardStateSaved { seq })
                    }
                    Action::Append { seq, entries } => {
                        let end = entries.last().map(Entry::position).unwrap();
                        let (index, term) = (end.index, end.term);
                        node.step(10_000, Event::Persisted { seq, index, term });
                    }
                    Action::Apply { last, .. } => node.step(10_000, Event::Applied { index: last }),
                    _ => {}
                }
            }
            actions = node.take_actions();
        }
    }
    messages
}

/// A step with no work does not allocate. This covers early ticks, duplicate completions and responses, and status
/// queries.
#[test]
fn a_step_with_nothing_to_do_allocates_nothing() {
    let (mut nodes, answer) = cluster();
    let doubled = [
        Event::Tick,
        Event::Message(answer),
        Event::Persisted {
            seq: 1,
            index: 2,
            term: 2,
        },
        Event::HardStateSaved { seq: 1 },
        Event::Applied { index: 3 },
        Event::SnapshotWritten { token: 1 },
        Event::SnapshotRefused { token: 1 },
        Event::SnapshotUnavailable { token: 9 },
    ];
    for event in doubled {
        let name = format!("{event:?}");
        let counted = allocation_counter::measure(|| {
            nodes[0].step(10_250, event);
            assert!(nodes[0].take_actions().is_empty());
        });
        assert_eq!(counted.count_total, 0, "{name}");
    }
    let looked = allocation_counter::measure(|| {
        for node in &mut nodes {
            node.step(10_250, Event::Tick);
            assert!(node.take_actions().is_empty());
            let seen = (node.deadline(), node.metrics(), node.purge_limit());
            assert!(seen.0 > 10_250 && node.peers().count() <= 2);
        }
    });
    assert_eq!(looked.count_total, 0);
}

/// A halted node has no deadline. An expired deadline that ticks never advance would make the driver spin.
#[test]
fn a_halted_node_has_no_deadline() {
    let (mut nodes, _) = cluster();
    for node in &mut nodes {
        assert!(node.deadline() < u64::MAX);
        node.step(20_000, Event::StorageFailed);
        assert_eq!(node.deadline(), u64::MAX);
    }
}

/// Advances the time to `end`, with a message latency of 1 ms. Calls `look` with the leader before each event. Returns
/// the number of ticks and messages that each node received.
fn pass(nodes: &mut [Raft], now: &mut u64, end: u64, look: impl Fn(&Raft, u64)) -> [u64; 3] {
    let (mut woken, mut under_way) = ([0; 3], Vec::<(u64, Message)>::new());
    loop {
        let ticks = nodes.iter().map(Raft::deadline);
        let due = ticks.chain(under_way.iter().map(|(at, _)| *at)).min();
        *now = due.unwrap().max(*now);
        if *now > end {
            return woken;
        }
        look(&nodes[0], *now);
        for (node, woken) in nodes.iter_mut().zip(&mut woken) {
            if node.deadline() <= *now {
                *woken += 1;
                node.step(*now, Event::Tick);
            }
        }
        for (_, message) in under_way.extract_if(.., |(at, _)| *at <= *now) {
            let to = usize::try_from(message.to).unwrap() - 1;
            woken[to] += 1;
            nodes[to].step(*now, Event::Message(message));
        }
        let sent = settle(nodes).into_iter();
        under_way.extend(sent.map(|message| (*now + 1, message)));
    }
}

/// An idle cluster wakes rarely. When activity resumes, the leader is unchanged and holds its lease continuously from
/// the first response.
#[test]
fn idle_nodes_wake_rarely() {
    let (mut nodes, _) = cluster();
    let (term, mut now) = (nodes[0].term(), 10_200);
    pass(&mut nodes, &mut now, 21_000, |_, _| {});
    for node in &mut nodes {
        node.set_idle(now, true);
    }
    let woken = pass(&mut nodes, &mut now, 81_000, |_, _| {});
    assert!(woken.iter().all(|woken| *woken <= 11 * 60), "{woken:?}");

    for node in &mut nodes {
        node.set_idle(now, false);
    }
    pass(&mut nodes, &mut now, 81_200, |_, _| {});
    pass(&mut nodes, &mut now, 90_000, |leader, now| {
        assert!(now < leader.lease_until(), "no lease at {now}");
    });
    assert_eq!((nodes[0].is_leader(), nodes[0].term()), (true, term));
}
