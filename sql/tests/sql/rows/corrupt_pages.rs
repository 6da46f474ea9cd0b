//! Row decoding from corrupt pages.

use std::path::Path;

use fastrand::Rng;
use ferrolite_sql::Error;
use ferrolite_sql::rows::{Reader, State, Transaction};

use super::replica::Pages;

const PAGE_BYTES: usize = 512;
const ROUNDS: u64 = 1000;

/// Reading any two states either completes or returns an error. The states are mutations of the corpus of the fuzz
/// target `pager_changes`, which does not cover the SQL layer.
#[test]
fn corrupt_pages_are_an_error_at_most() {
    let seeds = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus/pager_changes");
    let mut seeds: Vec<_> = std::fs::read_dir(seeds)
        .unwrap()
        .map(|seed| seed.unwrap().path())
        .collect();
    seeds.sort();
    let seeds: Vec<Vec<u8>> = seeds
        .iter()
        .map(|seed| std::fs::read(seed).unwrap())
        .collect();
    let (mut read, mut refused) = (0, 0);
    for round in 0..ROUNDS {
        let mut rng = Rng::with_seed(round);
        let mut data = rng.choice(&seeds).unwrap().clone();
        let pages = usize::from(u16::from_le_bytes([data[0], data[1]]));
        for _ in 0..rng.usize(0..8) {
            // The schema is at the start.
            let end = if rng.bool() { 1024 } else { data.len() };
            let at = rng.usize(2..end);
            data[at] ^= rng.u8(..);
        }
        let (before, after) = data[2..].split_at(pages * PAGE_BYTES);
        let (before, after) = (
            Pages::new(before, PAGE_BYTES),
            Pages::new(after, PAGE_BYTES),
        );
        let changed: Vec<u32> = (1..=before.pages().max(after.pages()))
            .filter(|page| before.page(*page).ok() != after.page(*page).ok())
            .collect();
        let transaction = Transaction {
            before: &before,
            after: &after,
            changed: &changed,
        };
        match Reader::new().read::<Error>(&transaction, &mut |_| Ok(())) {
            Ok(()) => read += 1,
            Err(_) => refused += 1,
        }
    }
    assert!(read > 0 && refused > 0, "{read} read, {refused} refused");
}
