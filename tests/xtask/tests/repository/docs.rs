//! Checks the links and images of all Markdown pages, and the paths by which pages and code refer to each other.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest.ancestors().nth(2).unwrap().to_owned()
}

/// The paths and contents of the text files below `folder`, without build output and fuzzing inputs.
fn text_files(folder: &Path) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(folder).unwrap() {
        let entry = entry.unwrap();
        let (path, name) = (entry.path(), entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            let name = name.to_string_lossy();
            let is_skipped = (name.starts_with('.') && name != ".ci")
                || ["target", "corpus", "node_modules"].contains(&&*name)
                || path.join("CACHEDIR.TAG").exists();
            if !is_skipped {
                found.extend(text_files(&path));
            }
        } else if let Ok(text) = fs::read_to_string(&path) {
            found.insert(path, text);
        }
    }
    found
}

fn is_page(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "md")
}

/// The lines of a page outside fenced code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    page.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    })
}

/// The targets of a page's links, images and link definitions, except external ones.
fn links(page: &str) -> Vec<String> {
    let mut targets = Vec::new();
    for line in prose(page) {
        let line: String = line.split('`').step_by(2).collect();
        let inline = line.split("](").skip(1);
        let inline = inline.filter_map(|rest| rest.split([')', ' ']).next());
        let defined = line.strip_prefix('[').and_then(|it| it.split_once("]: "));
        let all = inline.chain(defined.map(|(_, target)| target));
        targets.extend(all.filter(|it| !it.contains("://")).map(str::to_owned));
    }
    targets
}

/// The anchors that GitHub and mdBook generate for a page's headings.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let headings = prose(page).filter(|line| line.starts_with('#'));
    for heading in headings.filter_map(|line| line.trim_start_matches('#').strip_prefix(' ')) {
        let mut anchor = heading.trim().to_lowercase().replace(' ', "-");
        anchor.retain(|c| c.is_alphanumeric() || "-_".contains(c));
        let mut unique = anchor.clone();
        let mut repetitions = 0;
        while !found.insert(unique) {
            repetitions += 1;
            unique = format!("{anchor}-{repetitions}");
        }
    }
    found
}

/// The source files that a page names in backquotes, by their path from the root.
fn named_sources(page: &str) -> impl Iterator<Item = &str> {
    let quoted = prose(page).flat_map(|line| line.split('`').skip(1).step_by(2));
    quoted.filter(|name| {
        name.chars().all(is_path_character) && name.contains("/src/") && name.ends_with(".rs")
    })
}

/// The pages that a text names by their path from the root, each with its anchor if it has one.
fn named_pages(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c| !is_path_character(c) && !":#".contains(c));
    let local = words.filter(|word| !word.contains("://"));
    let paths = local.filter_map(|word| word.get(word.find("docs/")?..)?.split(':').next());
    let paths = paths.map(|path| path.trim_end_matches('.'));
    paths.filter(|path| path.ends_with(".md") || path.contains(".md#"))
}

fn is_path_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || "/._-".contains(c)
}

/// Whether the file and the heading of `target` exist. A target without a file refers to `source`.
fn resolves(source: &Path, base: &Path, target: &str) -> bool {
    let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
    let path = match file {
        "" => source.to_owned(),
        _ => base.join(file),
    };
    if anchor.is_empty() || !is_page(&path) {
        return path.exists();
    }
    fs::read_to_string(path).is_ok_and(|page| anchors(&page).contains(anchor))
}

#[test]
fn every_link_and_named_file_exists() {
    let root = root();
    let (mut links_seen, mut names_seen) = (0, 0);
    let mut broken = Vec::new();
    for (path, text) in text_files(&root) {
        let mut check = |base: &Path, target: &str| {
            if !resolves(&path, base, target) {
                let source = path.strip_prefix(&root).unwrap();
                broken.push(format!("{}: {target}", source.display()));
            }
        };
        if is_page(&path) {
            for link in links(&text) {
                check(path.parent().unwrap(), &link);
                links_seen += 1;
            }
            named_sources(&text).for_each(|name| check(&root, name));
        }
        for name in named_pages(&text) {
            check(&root, name);
            names_seen += 1;
        }
    }
    assert!(broken.is_empty(), "not found:\n{}", broken.join("\n"));
    assert!(links_seen > 100, "hardly any links were found");
    assert!(names_seen > 30, "hardly any page names were found");
}

#[test]
fn links_and_images_are_found_outside_code() {
    let page = "[a](a.md#x) ![b](b.png) `[c](c.md)` [`d`](#d) [e](https://e.example)\n\
                ```\n[f](f.md)\n```\n[g]: g.md\n";
    assert_eq!(links(page), ["a.md#x", "b.png", "#d", "g.md"]);
}

#[test]
fn anchors_follow_the_headings() {
    let page = "# SQLite's `--flag`, now\n```sh\n# comment\n```\n## Twice\n## Twice\n";
    let expected = ["sqlites---flag-now", "twice", "twice-1"];
    assert_eq!(anchors(page), expected.map(String::from).into());
}

#[test]
fn page_names_are_found_in_code() {
    let code = "// See docs/faq.md. \"$root/docs/clients.md#go\": https://a.example/docs/b.md docs/site/build";
    let found: Vec<_> = named_pages(code).collect();
    assert_eq!(found, ["docs/faq.md", "docs/clients.md#go"]);
}

#[test]
fn a_missing_file_or_heading_does_not_resolve() {
    let root = root();
    let resolves = |target| resolves(&root.join("README.md"), &root, target);
    assert!(resolves("#ferrolite") && resolves("docs/faq.md#faq"));
    assert!(!resolves("#missing") && !resolves("README.md#missing") && !resolves("missing.png"));
}
