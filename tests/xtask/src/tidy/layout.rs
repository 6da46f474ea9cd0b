//! Limits on the repository's folders.

use std::collections::{BTreeMap, BTreeSet};

use crate::Result;

const TOP_LEVEL: [&str; 10] = [
    "consensus",
    "pager",
    "wal",
    "sql",
    "node",
    "fuzz",
    "tests",
    "docs",
    "lib",
    "products",
];

/// A larger folder no longer explains itself, and needs subfolders.
const MAX_SOURCE_FILES: usize = 25;

pub fn check_top_level(files: &[String]) -> Result {
    let folders = files
        .iter()
        .filter_map(|file| Some(file.split_once('/')?.0));
    let unknown: BTreeSet<&str> = folders
        .filter(|folder| !folder.starts_with('.') && !TOP_LEVEL.contains(folder))
        .collect();
    if unknown.is_empty() {
        return Ok(());
    }
    Err(format!("move {unknown:?} into lib/, products/ or tests/").into())
}

/// `mod.rs` does not count, so the limit is the same for both ways to lay out a module.
pub fn check_folder_sizes(files: &[String]) -> Result {
    let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
    for (folder, name) in files.iter().filter_map(|file| file.rsplit_once('/')) {
        if name.ends_with(".rs") && name != "mod.rs" {
            *sizes.entry(folder).or_default() += 1;
        }
    }
    sizes.retain(|_, size| *size > MAX_SOURCE_FILES);
    if sizes.is_empty() {
        return Ok(());
    }
    Err(format!("more than {MAX_SOURCE_FILES} source files in {sizes:?}").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_top_level_folder_is_reported() {
        let mut files = ["README.md", ".ci/run", "lib/a/b.rs"]
            .map(String::from)
            .to_vec();
        assert!(check_top_level(&files).is_ok());
        files.push("scripts/a".to_owned());
        assert!(check_top_level(&files).is_err());
    }

    #[test]
    fn a_large_folder_is_reported() {
        let mut files: Vec<_> = (0..MAX_SOURCE_FILES).map(|n| format!("a/{n}.rs")).collect();
        files.extend(["a/mod.rs", "a/notes.md", "a/b/c.rs"].map(String::from));
        assert!(check_folder_sizes(&files).is_ok());
        files.push("a/more.rs".to_owned());
        assert!(check_folder_sizes(&files).is_err());
    }
}
