//! Runs the fuzz targets `node_*` on their seeds and every truncation of them, and on every changed byte of the binary ones.
//!
//! The test is here because this workspace already builds the engine; `fuzz/` would build it again.

use std::path::{Path, PathBuf};

use ferrolite_node::simulation::{Format, SimSettings};

#[path = "../../../fuzz/src/node.rs"]
mod layer;

fn seeds(target: &str) -> impl Iterator<Item = (PathBuf, Vec<u8>)> {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus");
    let paths = std::fs::read_dir(corpus.join(target)).unwrap();
    let paths = paths.map(|it| it.unwrap().path());
    paths.map(|path| (path.clone(), std::fs::read(path).unwrap()))
}

#[test]
fn files_and_messages_round_trip_or_are_rejected() {
    let formats = [
        [Format::Manifest, Format::Superblock, Format::HardState],
        [Format::Hello, Format::Answer, Format::Message],
    ];
    for ((name, target), formats) in layer::TARGETS.iter().zip(formats) {
        for (path, seed) in seeds(name) {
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

#[test]
fn commands_override_the_settings_of_all_members() {
    let expected = SimSettings::default().command("voters", Some("05"));
    assert_eq!(expected.as_deref(), Some("5"));
    for (_, seed) in seeds("node_settings") {
        (0..=seed.len()).for_each(|at| layer::node_settings(&seed[..at]));
    }
}
