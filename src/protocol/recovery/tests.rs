//! The text form of identities, and the number of responses that a recovery needs.

use super::*;

#[test]
fn identities_round_trip_as_text() {
    let node = |id| NodeId::new(id).unwrap();
    let life = BootId { incarnation: 1 << 32, start: 2, nonce: 3, progress: 4 };
    for incarnations in [BTreeMap::new(), BTreeMap::from([(node(8001), 1 << 33), (node(8002), 5)])] {
        let identity = Identity { restarts: life.start % 3, life, incarnations, ..Identity::default() };
        assert_eq!(identity.to_string().parse(), Ok(identity));
    }
    for text in ["", "1.2.3.4 8001", "1.2.3.4 8001:x", "1.2.3.4  8001:1"] {
        assert!(text.parse::<Identity>().is_err(), "{text}");
    }
}

#[test]
fn needed_responses_intersect_every_quorum() {
    for count in 1..=9_u32 {
        let members = Members::new((1..=count).filter_map(NodeId::new)).unwrap();
        assert_eq!((members.majority() - 1) + needed(&members), members.len(), "{count}");
    }
}
