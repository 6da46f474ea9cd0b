//! Robustness of a node against faulty peers and a faulty driver.

use crate::storm;

/// Generates the input from a seed with SplitMix64, so that a failure is reproducible.
fn bytes(seed: u64, length: usize) -> Vec<u8> {
    let mut state = seed;
    let mut bytes = Vec::with_capacity(length + 8);
    while bytes.len() < length {
        state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = state;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        bytes.extend_from_slice(&(z ^ (z >> 31)).to_le_bytes());
    }
    bytes
}

/// No message or event makes a node panic, exceed its limits, or decrease a monotonic value.
#[test]
fn a_storm_does_no_harm() {
    for seed in 0..3000 {
        let tape = bytes(seed << 8, 1500);
        if std::panic::catch_unwind(|| storm::run(&tape)).is_err() {
            panic!("storm {seed} does harm");
        }
    }
}
