//! The number of crates that a program builds for the client.

use std::collections::BTreeSet;
use std::process::Command;

const MAX_CRATES: usize = 40;

/// Lists the client and all its dependencies, each version once.
fn crates(features: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args([
            "tree",
            "--locked",
            "--offline",
            "--package=ferrolite-client",
        ])
        .args(["--edges=normal,build", "--prefix=none", "--color=never"])
        .args(["--no-default-features", "--features", features])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let tree = String::from_utf8(output.stdout).unwrap();
    let name_and_version = |line: &str| line.split(" (").next().unwrap().to_owned();
    tree.lines().map(name_and_version).collect()
}

#[test]
fn the_client_without_tls_is_small() {
    for features in ["", "serde"] {
        let crates = crates(features);
        assert!(crates.iter().any(|name| name.starts_with("tokio v")));
        assert!(crates.len() <= MAX_CRATES, "{}: {crates:?}", crates.len());
    }
}

/// Only a node verifies signed tokens, which takes RSA and several elliptic curves.
#[test]
fn user_management_omits_token_verification() {
    let crates = crates("users");
    assert!(crates.iter().any(|name| name.starts_with("argon2 v")));
    assert!(!crates.iter().any(|name| name.starts_with("jsonwebtoken v")));
}
