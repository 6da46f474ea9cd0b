//! Runs the fuzz target `sql_rewriter` on its corpus and on a few thousand mutations of it.
//!
//! The test is here because this workspace already builds the engine; `fuzz/` would build it again.

use std::path::Path;

use fastrand::Rng;

#[path = "../../../../fuzz/src/sql.rs"]
mod target;

const ROUNDS: u64 = 6000;

/// Returns a seed with words from other seeds and a few corrupted bytes.
fn variation(random: &mut Rng, seeds: &[Vec<u8>]) -> Vec<u8> {
    let any = |random: &mut Rng| &seeds[random.usize(..seeds.len())];
    let mut input = any(random).clone();
    for _ in 0..random.usize(1..6) {
        let at = random.usize(..=input.len());
        match random.u8(..6) {
            0 => {
                if let Some(byte) = input.get_mut(at) {
                    *byte ^= 1 << random.u8(..8);
                }
            }
            1 => {
                let other = any(random);
                input.truncate(at);
                input.extend_from_slice(&other[random.usize(..=other.len())..]);
            }
            2 => {
                input.drain(at..input.len().min(at + random.usize(..20)));
            }
            _ => {
                let words: Vec<_> = any(random).split(|byte| *byte == b' ').collect();
                let word = [b" ", words[random.usize(..words.len())], b" "].concat();
                let behind = input[at..].iter().position(|byte| *byte == b' ');
                let at = behind.map_or(at, |behind| at + behind);
                input.splice(at..at, word);
            }
        }
    }
    input
}

/// No input from a client makes the rewriter panic.
#[test]
fn any_bytes_are_a_statement_or_refused() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus/sql_rewriter");
    let mut paths: Vec<_> = std::fs::read_dir(corpus)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    paths.sort();
    let seeds: Vec<_> = paths
        .iter()
        .map(|path| std::fs::read(path).unwrap())
        .collect();
    let (_, rewriter) = target::TARGETS[0];
    seeds.iter().for_each(|seed| rewriter(seed));
    for round in 0..ROUNDS {
        rewriter(&variation(&mut Rng::with_seed(round), &seeds));
    }
}
