//! Fuzz targets for Raft: messages, persistent state and simulated clusters.

use bytes::Bytes;
use ferrolite_consensus::message::codec::{decode, decode_shared, encode};
use ferrolite_consensus::{Body, Configuration, HardState};

use crate::Target;

#[path = "../../consensus/tests/simulator/mod.rs"]
mod simulator;
#[path = "../../consensus/tests/storm/mod.rs"]
mod storm;

/// The targets of this layer.
pub const TARGETS: &[(&str, Target)] = &[
    ("consensus_message", consensus_message),
    ("consensus_simulation", consensus_simulation),
    ("consensus_storm", consensus_storm),
];

/// The maximum number of events in the fault phase of a simulation.
const STEPS: u32 = 600;

/// Uses the input as the choices of a simulated cluster. All invariants hold, and the healed cluster converges.
///
/// The crate's example `simulate --replay FILE` prints the events of an input.
pub fn consensus_simulation(data: &[u8]) {
    let outcome = simulator::run(simulator::Tape::from_bytes(data), STEPS, false);
    if let Some(violation) = outcome.violation {
        panic!("{}: {}", violation.invariant, violation.details);
    }
}

/// Uses the input as events that no correct peer or driver would send. The node does not panic, stays within its
/// limits, and never revokes a promise that it has made.
pub fn consensus_storm(data: &[u8]) {
    storm::run(data);
}

/// Decodes the input as a message, a configuration and a hard state. Decoding never panics, and decoded values
/// round-trip.
pub fn consensus_message(data: &[u8]) {
    let message = decode(data);
    assert_eq!(message, decode_shared(Bytes::copy_from_slice(data)));
    if let Ok(message) = message {
        if let Body::Append { prev, entries, .. } = &message.body {
            // Each entry takes at least 13 bytes, and indexes are consecutive.
            assert!(entries.len() * 13 <= data.len());
            for (nth, entry) in (1..).zip(entries) {
                assert_eq!(prev.index.checked_add(nth), Some(entry.index));
            }
        }
        let bytes = encode(&message);
        assert_eq!(decode(&bytes).as_ref(), Ok(&message));
        assert_eq!(encode(&message), bytes);
    }
    if let Ok(configuration) = Configuration::decode(data) {
        let again = Configuration::decode(&configuration.encode());
        assert_eq!(again.as_ref(), Ok(&configuration));
        let ids: Vec<_> = configuration.members().iter().map(|m| m.id).collect();
        assert!(ids.is_sorted_by(|a, b| a < b), "members {ids:?}");
        assert!(!configuration.voter_ids().is_empty());
        for id in configuration.voter_ids() {
            assert!(configuration.is_voter(*id) && configuration.replicates_to(*id));
        }
    }
    if let Ok(state) = HardState::decode(data) {
        assert_eq!(HardState::decode(&state.encode()), Ok(state));
    }
}
