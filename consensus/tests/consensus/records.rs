//! The application's records in a configuration.

use ferrolite_consensus::{Configuration, ConfigurationError, Member, Records, Role};

fn voters(ids: &[u64]) -> Vec<Member> {
    ids.iter()
        .map(|id| Member::new(*id, Role::Voter, "a"))
        .collect()
}

fn records(owners: &[u64], value: &str) -> Records {
    let mut records = Records::default();
    for owner in owners {
        records.set(*owner, "name", Some(value.to_owned()));
    }
    records
}

#[test]
fn the_records_of_a_member_end_with_the_joint_configuration_that_removes_it() {
    let three = Configuration::new(voters(&[1, 2, 3])).unwrap().raised_to(2);
    let three = three
        .with_records(records(&[0, 1, 3, 9], "hidden"))
        .unwrap();
    let joint = three.transition_to(voters(&[1, 2])).unwrap();
    assert_eq!(*joint.records(), records(&[0, 1, 3], "hidden"));
    assert_eq!(*joint.leave_joint().records(), records(&[0, 1], "hidden"));
    assert_eq!(Configuration::decode(&joint.encode()).unwrap(), joint);
    assert!(!format!("{joint:?}").contains("hidden"));
}

#[test]
fn records_need_a_raised_cluster_version_and_are_limited() {
    let first = Configuration::new(voters(&[1, 2, 3, 4])).unwrap();
    assert_eq!(
        first.clone().with_records(records(&[0], "")),
        Err(ConfigurationError::RecordsTooEarly)
    );
    let longest = "x".repeat(Records::MAX_TEXT_BYTES);
    let with = |owners: &[u64], value: &str| {
        first
            .clone()
            .raised_to(2)
            .with_records(records(owners, value))
    };
    with(&[0, 1, 2], &longest).unwrap();
    assert_eq!(
        with(&[0], &format!("{longest}x")),
        Err(ConfigurationError::RecordsTooLong)
    );
    assert_eq!(
        with(&[0, 1, 2, 3, 4], &longest),
        Err(ConfigurationError::RecordsTooLong)
    );
}
