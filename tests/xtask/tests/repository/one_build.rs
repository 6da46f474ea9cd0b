//! The README's commands, CI and the tests of single crates share one build of the program and its dependencies.

use std::collections::BTreeSet;
use std::process::Command;

/// Lists packages as `name version|features`.
fn tree(arguments: &[&str]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
        .args([
            "tree",
            "--locked",
            "--offline",
            "--prefix=none",
            "--color=never",
            "--format={p}|{f}",
        ])
        .args(arguments)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let tree = String::from_utf8(output.stdout).unwrap();
    tree.lines().map(|line| line.replace(" (*)", "")).collect()
}

fn package(line: &str) -> &str {
    line.split('|').next().unwrap()
}

/// If this fails, add the features that a selection lacks to `tests/build/features`, or to `node-features` beside it.
#[test]
fn every_selection_gives_the_program_the_same_features() {
    let program = tree(&["--edges=normal,build"]);
    let sql = tree(&[
        "--package=ferrolite-sql",
        "--package=ferrolite-features",
        "--edges=normal,build",
    ]);
    assert!(sql.iter().any(|it| it.starts_with("turso_core v")));
    let tests = tree(&["--workspace"]);
    for (selection, shared) in [
        ("--edges=normal,build", &program),
        ("--package=ferrolite-sql", &sql),
        ("--package=ferrolite-node", &program),
        ("--package=ferrolite", &program),
    ] {
        let mut selected = tree(&[selection]);
        selected.retain(|line| shared.iter().any(|it| package(it) == package(line)));
        let different: Vec<_> = selected.difference(&tests).collect();
        let expected = |line: &str| tests.iter().find(|it| package(it) == package(line));
        let different: Vec<_> = different.iter().map(|it| (it, expected(it))).collect();
        assert!(different.is_empty(), "{selection}: {different:#?}");
    }
}

/// An optimized crate would call that crate's instances of generic functions, such as `min`, instead of inlining its own.
#[test]
fn the_sql_layer_has_no_unoptimized_dependency() {
    let manifest = include_str!("../../../../Cargo.toml").lines();
    let unoptimized: Vec<_> = manifest
        .filter_map(|line| line.strip_suffix(" = { opt-level = 0 }"))
        .collect();
    assert!(!unoptimized.is_empty());
    for line in tree(&[
        "--package=ferrolite-sql",
        "--package=ferrolite-features",
        "--edges=normal,no-proc-macro",
    ]) {
        assert!(
            !unoptimized.contains(&line.split(' ').next().unwrap()),
            "{line}"
        );
    }
}
