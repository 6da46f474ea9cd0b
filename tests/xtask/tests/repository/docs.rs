//! Checks that the files named in the documentation exist.

use std::fs;
use std::path::{Path, PathBuf};

fn pages(root: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for folder in ["", "docs", "fuzz"] {
        for entry in fs::read_dir(root.join(folder)).unwrap() {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|extension| extension == "md") {
                found.push(path);
            }
        }
    }
    found
}

/// The link targets of a page, except external links and headings of the same page.
fn links(text: &str) -> impl Iterator<Item = &str> {
    let inline = text.split("](").skip(1);
    let targets = inline.filter_map(|rest| rest.split(')').next());
    let files = targets.filter_map(|target| target.split('#').next());
    files.filter(|target| !target.is_empty() && !target.contains("://"))
}

/// The source files that a page names in backquotes, by their path from the root.
fn named(text: &str) -> impl Iterator<Item = &str> {
    let quoted = text.split('`').skip(1).step_by(2);
    quoted.filter(|name| {
        let is_path = name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
        is_path && name.contains("/src/") && name.ends_with(".rs")
    })
}

#[test]
fn every_file_that_is_named_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut seen = 0;
    for page in pages(&root) {
        let text = fs::read_to_string(&page).unwrap();
        let folder = page.parent().unwrap();
        let wanted = links(&text).map(|link| folder.join(link));
        for path in wanted.chain(named(&text).map(|name| root.join(name))) {
            assert!(path.exists(), "{} names {}", page.display(), path.display());
            seen += 1;
        }
    }
    assert!(seen > 100, "hardly any links were found");
}
