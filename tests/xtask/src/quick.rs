//! `cargo xtask quick`: formatting, lints and tests for the changed crates only.

use std::collections::BTreeSet;

use crate::Result;
use crate::repository::{self, Repository};

/// The program's manifest declares these tests, although they are outside its directory.
const CLUSTER_TESTS: (&str, &str) = ("tests/cluster", "products/program");

/// Checks the crates in `named`. By default, those with uncommitted changes, or else those that the last commit changed.
pub fn run(repository: &Repository, named: &[String]) -> Result {
    let manifest = repository.read("Cargo.toml")?;
    let members = members(&manifest);
    let paths = match named {
        [] => changed_files(repository)?,
        _ => named.to_vec(),
    };
    if let Some(unknown) = named.iter().find(|path| owner(&members, path).is_none()) {
        return Err(format!(
            "{unknown} is not a crate; use one of: {}",
            members.join(" ")
        )
        .into());
    }
    let mut crates: BTreeSet<&str> = paths.iter().filter_map(|it| owner(&members, it)).collect();
    // Most tests of the SQL layer need all its crates.
    if crates.iter().any(|it| it.starts_with("sql/")) {
        crates.insert("sql");
    }
    let mut packages = Vec::new();
    for directory in crates {
        let manifest = repository.read(&format!("{directory}/Cargo.toml"))?;
        let name = package_name(&manifest).ok_or(format!("{directory} has no package name"))?;
        packages.push(format!("--package={name}"));
    }
    let cargo = |command| {
        let mut cargo = repository.command(env!("CARGO"));
        cargo.arg(command).args(&packages);
        cargo
    };
    if packages.is_empty() {
        println!("No crate has changed.");
        return Ok(());
    }
    repository::run(cargo("fmt").arg("--check"))?;
    repository::run(cargo("clippy").args(["--all-targets", "--", "-D", "warnings"]))?;
    repository::run(&mut cargo("test"))
}

fn changed_files(repository: &Repository) -> Result<Vec<String>> {
    let files = repository.uncommitted_files()?;
    if files.is_empty() {
        return repository.git_paths("show", &["--name-only", "--format=", "HEAD"]);
    }
    Ok(files)
}

/// The directories in the workspace's `members`.
fn members(manifest: &str) -> Vec<&str> {
    let lines = manifest.lines().skip_while(|line| *line != "members = [");
    let lines = lines.take_while(|line| *line != "]");
    lines.filter_map(|line| line.split('"').nth(1)).collect()
}

fn package_name(manifest: &str) -> Option<&str> {
    let line = manifest.lines().find(|line| line.starts_with("name = "))?;
    line.split('"').nth(1)
}

/// The member that `path` belongs to.
fn owner<'a>(members: &[&'a str], path: &str) -> Option<&'a str> {
    let is_in = |directory: &str| std::path::Path::new(path).starts_with(directory);
    let (tests, program) = CLUSTER_TESTS;
    let member = members.iter().copied().filter(|member| is_in(member));
    let member = member.max_by_key(|member| member.len());
    member.or(is_in(tests).then_some(program))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn paths_map_to_their_packages() {
        let repository = Repository::open();
        let manifest = repository.read("Cargo.toml").unwrap();
        let members = members(&manifest);
        for (path, package) in [
            ("sql/src/lib.rs", Some("ferrolite-sql")),
            ("sql/optimizer/src/lib.rs", Some("ferrolite-sql-optimizer")),
            ("lib/sql-text", Some("ferrolite-sql-text")),
            ("tests/cluster/main.rs", Some("ferrolite")),
            ("tests/sql/run", None),
            ("sqlite.md", None),
        ] {
            let manifest = owner(&members, path)
                .map(|member| repository.read(&format!("{member}/Cargo.toml")).unwrap());
            assert_eq!(manifest.as_deref().and_then(package_name), package);
        }
    }
}
