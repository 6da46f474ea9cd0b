//! The README's commands, CI and the tests of single crates share one build of the engine and the SQL layer.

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

/// If this fails, add the features that a selection lacks to `tests/build/features/Cargo.toml`.
#[test]
fn every_selection_gives_the_sql_layer_the_same_features() {
    let layer = tree(&[
        "--package=ferrolite-sql",
        "--package=ferrolite-features",
        "--edges=normal,build",
    ]);
    let packages: BTreeSet<&str> = layer.iter().map(|it| package(it)).collect();
    assert!(packages.iter().any(|it| it.starts_with("turso_core v")));
    let in_layer = |arguments: &[&str]| -> BTreeSet<String> {
        let all = tree(arguments).into_iter();
        all.filter(|it| packages.contains(package(it))).collect()
    };
    let tests = in_layer(&["--workspace"]);
    for selection in [
        "--edges=normal,build",
        "--package=ferrolite-sql",
        "--package=ferrolite-node",
        "--package=ferrolite",
    ] {
        let selected = in_layer(&[selection]);
        let different: Vec<_> = selected.difference(&tests).collect();
        let expected = |line: &str| tests.iter().find(|it| package(it) == package(line));
        let different: Vec<_> = different.iter().map(|it| (it, expected(it))).collect();
        assert!(different.is_empty(), "{selection}: {different:#?}");
    }
}
