//! The optional serde support. Run with `cargo test -p ferrolite-consensus --features serde`.

use ferrolite_consensus::{Configuration, HardState, Member, Position, Role};

/// Values round-trip through serde.
#[test]
fn values_survive_serde() {
    let members = (1..=3).map(|id| Member::new(id, Role::Voter, format!("n{id}")));
    let mut fewer: Vec<Member> = members.clone().collect();
    let configuration = Configuration::new(members.collect()).unwrap();
    fewer.remove(2);
    let joint = configuration.transition_to(fewer).unwrap();
    assert!(joint.is_joint());
    let mut records = ferrolite_consensus::Records::default();
    records.set(0, "a", Some("b".into()));
    records.set(3, "", Some(String::new()));
    for value in [
        joint.clone().raised_to(2).with_records(records).unwrap(),
        joint.clone(),
        joint.raised_to(2),
        configuration.raised_to(7),
    ] {
        let text = serde_json::to_string(&value).unwrap();
        assert_eq!(serde_json::from_str::<Configuration>(&text).unwrap(), value);
    }
    let state = HardState {
        term: 3,
        vote: Some(2),
        claim: Some(Position::new(7, 2)),
        ..HardState::default()
    };
    let text = serde_json::to_string(&state).unwrap();
    assert_eq!(serde_json::from_str::<HardState>(&text).unwrap(), state);
}

/// Deserialization enforces the configuration invariants that quorums depend on.
#[test]
fn a_configuration_that_breaks_its_invariants_is_refused() {
    let member = |id: u64, role: &str| {
        format!(r#"{{"id":{id},"role":"{role}","address":"a","incarnation":1}}"#)
    };
    let of = |members: &[String], outgoing: &[String]| {
        let list = |members: &[String]| members.join(",");
        format!(
            r#"{{"members":[{}],"outgoing":[{}]}}"#,
            list(members),
            list(outgoing)
        )
    };
    let voter = member(1, "Voter");
    let read = |text: String| serde_json::from_str::<Configuration>(&text);
    assert!(read(of(std::slice::from_ref(&voter), &[])).is_ok());
    for bad in [
        of(&[], &[]),
        of(&[member(1, "Standby")], &[]),
        of(&[voter.clone(), voter.clone()], &[]),
        of(&[member(0, "Voter")], &[]),
        of(&[voter], &[member(2, "Standby")]),
    ] {
        assert!(read(bad.clone()).is_err(), "{bad}");
    }
}
