//! The order in which members joined.

use ferrolite_consensus::{Configuration, Member, NodeId, Role};

fn voters(ids: &[NodeId]) -> Vec<Member> {
    let voter = |id: &NodeId| Member::new(*id, Role::Voter, "a:1");
    ids.iter().map(voter).collect()
}

fn order(configuration: &Configuration) -> Vec<NodeId> {
    let members = configuration.members_in_join_order();
    members.map(|member| member.id).collect()
}

/// Existing members keep their order through joint consensus, wherever the target lists them.
#[test]
fn changes_keep_the_order() {
    let first = Configuration::in_join_order(voters(&[7, 9, 3])).unwrap();
    let mut target = voters(&[8, 3, 2, 7]);
    target[1] = Member::new(3, Role::Spare, "moved:1");
    let joint = first.transition_to(target).unwrap();
    assert!(joint.is_joint());
    for next in [joint.leave_joint(), joint] {
        assert_eq!(order(&next), [7, 3, 8, 2]);
        assert_eq!(Configuration::decode(&next.encode()).unwrap(), next);
        assert!(next.members().is_sorted_by_key(|member| member.id));
        assert_eq!(next.voter_ids(), [2, 7, 8]);
    }
    assert_eq!(first.transition_to(voters(&[3, 7, 9])).unwrap(), first);
}

/// Earlier versions read these bytes: only the position of the members differs from what they write.
#[test]
fn the_encoding_is_still_version_1() {
    let member = |id: u8| [&[id][..], &[0; 16], &[3, 0], b"a:1"].concat();
    let encoded = |ids: [u8; 2]| {
        let members = ids.map(member).concat();
        [&[1, 2, 0, 0, 0][..], &members, &[0; 4]].concat()
    };
    let joined = Configuration::in_join_order(voters(&[9, 5])).unwrap();
    assert_eq!(joined.encode(), encoded([9, 5]));
    let together = Configuration::new(voters(&[9, 5])).unwrap();
    assert_eq!(together.encode(), encoded([5, 9]));
    assert_eq!(
        order(&Configuration::decode(&encoded([5, 9])).unwrap()),
        [5, 9]
    );
}
