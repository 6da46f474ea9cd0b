//! Golden files in `tests/golden/consensus`, which every platform must decode and re-encode byte for byte.
//!
//! A cluster can mix architectures, so no encoding may depend on endianness or word size. After an intentional format
//! change, `UPDATE_GOLDENFILES=1` regenerates the files.

use std::path::Path;

use bytes::Bytes;
use ferrolite_consensus::message::codec::{decode, encode};
use ferrolite_consensus::{
    AppendOutcome, Body, Configuration, Entry, EntryKind, HardState, Member, Message, Position,
    Role, SnapshotMeta,
};

/// Asserts that the golden file equals `written`, and returns its contents.
fn golden(name: &str, written: &[u8]) -> Bytes {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/golden/consensus");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join(name), written).unwrap();
    }
    let bytes = std::fs::read(folder.join(name)).unwrap();
    assert_eq!(bytes, written, "{name}");
    bytes.into()
}

/// Returns a joint configuration.
fn joint() -> Configuration {
    let members = vec![
        Member::new(1, Role::Voter, "10.0.0.1:9001"),
        Member::new(2, Role::Standby, "10.0.0.2:9001").with_incarnation(0x0102_0304_0506_0708),
        Member::new(0xfedc_ba98_7654_3210, Role::Spare, "caf\u{e9}:1"),
    ];
    let plain = Configuration::new(members).unwrap();
    plain
        .transition_to(vec![Member::new(2, Role::Voter, "b:1")])
        .unwrap()
}

/// Returns one message of each kind, with distinct bytes in each number to expose endianness errors.
fn bodies() -> Vec<(&'static str, Body)> {
    let position = Position::new(0x0a0b_0c0d_0e0f, 0x0203);
    let entry = |nth, kind, payload: Bytes| Entry {
        index: position.index + nth,
        term: 0x0204,
        kind,
        payload,
    };
    let entries = vec![
        entry(1, EntryKind::Noop, Bytes::new()),
        entry(2, EntryKind::Normal, Bytes::from_static(b"pages")),
        entry(3, EntryKind::Config, joint().encode()),
    ];
    vec![
        (
            "vote-request",
            Body::VoteRequest {
                last: position,
                pre: true,
                transfer: false,
            },
        ),
        (
            "vote-response",
            Body::VoteResponse {
                pre: false,
                granted: true,
            },
        ),
        (
            "append",
            Body::Append {
                seq: 0x1112_1314_1516_1718,
                prev: position,
                commit: 0x2122_2324,
                entries,
            },
        ),
        (
            "accepted",
            Body::AppendResponse {
                seq: 4,
                outcome: AppendOutcome::Accepted {
                    matched: 0x3132_3334_3536,
                },
            },
        ),
        (
            "rejected",
            Body::AppendResponse {
                seq: 4,
                outcome: AppendOutcome::Rejected { hint: position },
            },
        ),
        (
            "heartbeat",
            Body::Heartbeat {
                round: 0x4142_4344_4546_4748,
                commit: 9,
            },
        ),
        (
            "heartbeat-response",
            Body::HeartbeatResponse {
                round: 1,
                seq: 4,
                received: 0x5152_5354,
                matched: 0x6162_6364,
                applied: 0x7172_7374,
                weight: 0x8182_8384,
            },
        ),
        (
            "snapshot",
            Body::Snapshot {
                meta: SnapshotMeta {
                    id: 77,
                    position,
                    configuration_index: 5,
                    configuration: joint(),
                },
                offset: 0x0001_0000_0000,
                data: Bytes::from_static(b"chunk"),
                done: true,
            },
        ),
        (
            "snapshot-response",
            Body::SnapshotResponse {
                id: 77,
                next: 0x9192_9394_9596,
                installed: true,
            },
        ),
        ("timeout-now", Body::TimeoutNow),
    ]
}

/// Messages have the same encoding on all architectures.
#[test]
fn messages() {
    for (name, body) in bodies() {
        let message = Message {
            cluster: 0xfeed_0000_0000_0001,
            from: 1,
            incarnation: 0xa1a2_a3a4_a5a6_a7a8,
            to: 2,
            term: 0x0204,
            body,
        };
        let bytes = golden(name, &encode(&message));
        assert_eq!(decode(&bytes).unwrap(), message, "{name}");
    }
}

/// Hard state and configurations remain readable when a disk moves to another architecture.
#[test]
fn persistent_state() {
    let configuration = golden("configuration", &joint().encode());
    assert_eq!(Configuration::decode(&configuration).unwrap(), joint());
    let mut records = ferrolite_consensus::Records::default();
    records.set(0, "setting.voters", Some("5".into()));
    records.set(joint().members()[0].id, "é", Some(String::new()));
    let raised = joint()
        .raised_to(0x0102_0304)
        .with_records(records)
        .unwrap();
    let configuration = golden("configuration-2", &raised.encode());
    assert_eq!(Configuration::decode(&configuration).unwrap(), raised);
    let state = HardState {
        term: 0x0102_0304_0506,
        vote: Some(0x0a0b_0c0d),
        commit: 0x1112_1314,
        cluster: 0xfeed_0000_0000_0001,
        claim: Some(Position::new(0x2122, 0x31)),
    };
    let bytes = golden("hard-state", &state.encode());
    assert_eq!(HardState::decode(&bytes).unwrap(), state);
}
