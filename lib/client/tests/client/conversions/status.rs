//! The typed status of other releases. The node's tests cover the current one.

use ferrolite_client::{Error, Role, Status};

#[test]
fn earlier_restricted_and_later_formats() {
    let earliest = r#"{"version": "0.1.0", "id": 18446744073709551615, "role": "standby", "leads": false,
        "serves": false, "term": 3, "leader": {"id": 1, "address": "a:1"}, "stale": {"open": []},
        "log": {"first": 1, "last": 9, "committed": 8, "applied": 7}, "halted": null}"#;
    let status: Status = earliest.parse().unwrap();
    assert_eq!((status.id, status.role), (u64::MAX, Some(Role::Standby)));
    assert_eq!(status.leader.unwrap().address, "a:1");
    assert_eq!((status.log.unwrap().applied, status.disk), (7, None));

    let restricted = r#"{"id": 2, "role": "none", "leads": false, "serves": false, "term": 0,
        "leader": {"id": 0, "address": ""}, "later": [1]}"#;
    let status: Status = restricted.parse().unwrap();
    assert_eq!((status.role, status.leader, status.log), (None, None, None));
    assert_eq!(status.other["later"][0], 1);

    assert!(matches!(
        "{}".parse::<Status>(),
        Err(Error::InvalidStatus(_))
    ));
}
