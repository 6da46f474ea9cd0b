//! Layering: a module of this crate imports only from its own layer and from the layers below it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The layers, from the bottom to the top. The modules of one layer may use each other. A module belongs to the layer
/// of its longest prefix in this table.
const LAYERS: &[&[&str]] = &[
    &["rule", "step", "sys", "value"],
    &["budget", "error", "error_messages", "guard"],
    &["engine", "transaction"],
    &["context", "virtual_tables"],
    &["functions"],
    &["ast"],
    &["parameters", "parser"],
    &["schema"],
    &["vector_index"],
    &["checks"],
    &["compat"],
    &["foreign_keys"],
    &["workarounds"],
    &["optimizer"],
    &["virtual_tables::dml"],
    &["pragma"],
    // These look at the statement and the schema to improve a message.
    &[
        "error_messages::illegal_tokens",
        "error_messages::refine",
        "error_messages::unique",
    ],
    // The pipeline plans a schema change, and the change runs further statements through the pipeline.
    &["ddl", "dialect"],
    // A database creates sessions and checks the files that it opens; a session refers to its database.
    &[
        "apply",
        "database",
        "import_check",
        "page_snapshot",
        "session",
    ],
    &["convert", "rewriter", "rows"],
    &["deprecated"],
];

fn layer(path: &[String]) -> Option<usize> {
    (1..=path.len()).rev().find_map(|length| {
        let prefix = path[..length].join("::");
        LAYERS.iter().position(|layer| layer.contains(&&*prefix))
    })
}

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

/// Splits source code into identifiers and single punctuation characters, without comment lines and inline test modules.
fn tokens(source: &str) -> Vec<&str> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut tokens = Vec::new();
    let mut in_tests = false;
    for line in source.lines() {
        in_tests |= line.ends_with("mod tests {");
        let mut rest = line.trim_start();
        while !in_tests
            && !rest.starts_with("//")
            && let Some(first) = rest.chars().next()
        {
            let length = match is_word(first) {
                true => rest.find(|c| !is_word(c)).unwrap_or(rest.len()),
                false => first.len_utf8(),
            };
            tokens.push(&rest[..length]);
            rest = rest[length..].trim_start();
        }
        in_tests &= line != "}";
    }
    tokens
}

/// Reads the path or use tree at the start of `tokens` relative to `path`, and returns the remaining tokens.
fn read_tree<'t>(
    tokens: &'t [&'t str],
    mut path: Vec<String>,
    found: &mut Vec<Vec<String>>,
) -> &'t [&'t str] {
    let (first, mut rest) = tokens.split_first().unwrap();
    match *first {
        "{" => {
            while rest[0] != "}" {
                rest = read_tree(rest, path.clone(), found);
                // Skips a rename.
                rest = &rest[rest.iter().position(|it| matches!(*it, "," | "}")).unwrap()..];
                rest = rest.strip_prefix(&[","]).unwrap_or(rest);
            }
            return &rest[1..];
        }
        "crate" => path.clear(),
        "super" => drop(path.pop()),
        "self" | "*" | "<" => {}
        name => path.push(name.to_owned()),
    }
    match rest {
        [":", ":", rest @ ..] => read_tree(rest, path, found),
        _ => {
            found.push(path);
            rest
        }
    }
}

/// Returns the absolute paths that the source of `module` names through `crate::` or `super::`.
fn imports(source: &str, module: &[String]) -> Vec<Vec<String>> {
    let tokens = tokens(source);
    let mut rest = tokens.as_slice();
    let mut found = Vec::new();
    while !rest.is_empty() {
        rest = match rest {
            ["crate" | "super", ":", ":", ..] => read_tree(rest, module.to_vec(), &mut found),
            _ => &rest[1..],
        };
    }
    found
}

/// Returns the paths that the crate root re-exports, by name.
fn exports(root: &str) -> BTreeMap<String, Vec<String>> {
    let paths = imports(&root.replace("pub use ", "pub use crate::"), &[]).into_iter();
    paths
        .map(|path| (path.last().unwrap().clone(), path))
        .collect()
}

#[test]
fn grouped_and_relative_imports_are_seen() {
    let source = "use crate::{a, b::{self, C as D, e::*}};\nuse super::super::f;\n// crate::comment\n\
        fn g() { super::h::<u8>(); }\nmod tests {\n    use crate::test;\n}\npub(crate) use crate::i;";
    let found = imports(source, &["x".to_owned(), "y".to_owned()]);
    let found: Vec<String> = found.iter().map(|path| path.join("::")).collect();
    assert_eq!(found, ["a", "b", "b::C", "b::e", "f", "x::h", "i"]);
}

#[test]
fn no_import_points_upward() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let exports = exports(&fs::read_to_string(source.join("lib.rs")).unwrap());
    let mut upward = Vec::new();
    let mut seen = 0;
    for file in rust_files(&source) {
        let relative = file.strip_prefix(&source).unwrap().with_extension("");
        let names = relative
            .iter()
            .map(|name| name.to_str().unwrap().to_owned());
        let module: Vec<String> = names.filter(|name| name != "mod").collect();
        if module == ["lib"] || module.iter().any(|name| name == "tests") {
            continue;
        }
        let own = layer(&module).unwrap_or_else(|| panic!("{module:?} is in no layer"));
        for path in imports(&fs::read_to_string(&file).unwrap(), &module) {
            let used = layer(&path).or_else(|| layer(exports.get(path.first()?)?));
            if used.is_none_or(|used| used > own) {
                upward.push(format!("{} uses {}", module.join("::"), path.join("::")));
            }
            seen += 1;
        }
    }
    assert!(upward.is_empty(), "{upward:#?}");
    assert!(seen > 500, "only {seen} imports were found");
}
