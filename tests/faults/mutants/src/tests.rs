//! Checks that the mutants still apply to the source code.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::mutant::{ASKS, SWITCH, apply};

/// Mutants would silently become obsolete as the source changes. The edits are applied cumulatively, as in a real run,
/// because they must not conflict.
#[test]
fn every_mutant_still_applies() {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let mut sources: BTreeMap<&str, String> = BTreeMap::new();
    let mut failures = Vec::new();
    for mutant in crate::all() {
        for edit in mutant.edits {
            let source = sources.entry(edit.file).or_insert_with(|| {
                std::fs::read_to_string(workspace.join(edit.file)).expect("the edited file exists")
            });
            match apply(source, mutant, edit) {
                Ok(edited) => *source = edited,
                Err(error) => failures.push(format!("{}: {error}", mutant.name)),
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// A name must select exactly one mutant.
#[test]
fn names_are_unique() {
    let names: BTreeSet<&str> = crate::all().map(|mutant| mutant.name).collect();
    assert_eq!(names.len(), crate::all().count());
}

/// The code that is compiled into the crates reads the variable that the search sets.
#[test]
fn the_switch_is_the_one_that_is_asked_for() {
    assert!(ASKS.contains(&format!("{:?}", SWITCH)));
}
