//! Runs the fuzz targets `node_*` on their seeds, and on every truncation and changed byte of them.
//!
//! The test is here because this workspace already builds the engine; `fuzz/` would build it again.

use std::path::Path;

use ferrolite_node::simulation::Format;

#[path = "../../../fuzz/src/node.rs"]
mod layer;

#[test]
fn files_and_messages_round_trip_or_are_rejected() {
    let formats = [
        [Format::Manifest, Format::Superblock, Format::HardState],
        [Format::Hello, Format::Answer, Format::Message],
    ];
    for ((name, target), formats) in layer::TARGETS.iter().zip(formats) {
        let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus");
        for entry in std::fs::read_dir(corpus.join(name)).unwrap() {
            let path = entry.unwrap().path();
            let seed = std::fs::read(&path).unwrap();
            let is_exact = |format: &Format| format.reencode(&seed).as_ref() == Some(&seed);
            assert!(formats.iter().any(is_exact), "{}", path.display());
            for at in 0..seed.len() {
                target(&seed[..at]);
                for byte in [0, 1, 2, 0x7f, 0xff] {
                    let mut changed = seed.clone();
                    changed[at] = byte;
                    target(&changed);
                }
            }
        }
    }
}
