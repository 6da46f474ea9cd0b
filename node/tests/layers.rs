//! Nothing looks up: a room of this crate uses only rooms below it, in the order that `src/lib.rs` lists them, and a crate only
//! crates below it. So each can be read, tested and changed without those above.
#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::fs;
use std::path::{Path, PathBuf};

/// The crates, from the bottom to the top.
const CRATES: &[&str] = &[
    "consensus",
    "wal",
    "pager",
    "lib/sql-text",
    "sql",
    "lib/wire",
    "lib/socket",
    "lib/tls",
    "lib/users",
    "lib/client",
    "lib/http",
    "lib/backup",
    "lib/dqlite-files",
    "products/cli",
    "node",
    "products/program",
    "products/c-library",
];

fn rust_files(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(rust_files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found
}

/// What a file is made of, without comments and tests: those may speak of anything.
fn code(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap();
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    let lines: Vec<&str> = lines.take_while(|line| *line != "#[cfg(test)]").collect();
    lines.join("\n")
}

/// The rooms that a text names after `crate::`.
fn rooms_in(code: &str) -> impl Iterator<Item = &str> {
    code.split("crate::").skip(1).filter_map(|rest| {
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')?;
        rest.get(..end)
    })
}

#[test]
fn no_room_looks_up() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let root = fs::read_to_string(source.join("lib.rs")).unwrap();
    let order: Vec<&str> = root
        .lines()
        .filter_map(|line| {
            let line = line.strip_prefix("pub ").unwrap_or(line);
            line.strip_prefix("mod ")?.strip_suffix(';')
        })
        .collect();
    assert!((5..=30).contains(&order.len()), "{order:?}");
    let floor = |room: &str| order.iter().position(|known| *known == room);
    let mut seen = 0;
    for path in rust_files(&source) {
        let inside = path.strip_prefix(&source).unwrap();
        let first = inside.components().next().unwrap().as_os_str();
        let room = first.to_str().unwrap().trim_end_matches(".rs");
        if room == "lib" || inside.ends_with("tests.rs") {
            continue;
        }
        let own = floor(room).expect("a room that lib.rs does not list");
        for used in rooms_in(&code(&path)) {
            let used_floor = floor(used).unwrap_or_else(|| panic!("{inside:?} uses {used}"));
            assert!(
                used_floor <= own,
                "{inside:?} is in {room} and uses {used}, which is above it"
            );
            seen += 1;
        }
    }
    assert!(seen > 100, "hardly any imports were found");
}

#[test]
fn no_crate_looks_up() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut seen = 0;
    for (own, name) in CRATES.iter().enumerate() {
        let manifest = fs::read_to_string(root.join(name).join("Cargo.toml")).unwrap();
        let needs = manifest.split("[dev-dependencies]").next().unwrap();
        for line in needs
            .lines()
            .filter_map(|line| line.strip_prefix("ferrolite-"))
        {
            let used = line.split(['.', ' ']).next().unwrap();
            let floor = CRATES
                .iter()
                .position(|known| known.rsplit('/').next() == Some(used));
            assert!(floor.is_some_and(|floor| floor < own), "{name} uses {used}");
            seen += 1;
        }
    }
    assert!(seen > 10, "hardly any dependencies were found");
}
