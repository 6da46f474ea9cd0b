//! `cargo xtask tidy`: checks of the repository that compile none of its crates.

mod layout;
mod scripts;

use crate::Result;
use crate::repository::{self, Repository};

/// Runs every check, even after a failure. The last line is `N passed, N failed`.
pub fn run(repository: &Repository) -> Result {
    let files = repository.files()?;
    let scripts = scripts::Scripts::find(repository, &files)?;
    let tests = [
        "test",
        "--quiet",
        "--package=xtask",
        "--",
        "--include-ignored",
    ];
    let checks = [
        ("top-level folders", layout::check_top_level(&files)),
        ("folder sizes", layout::check_folder_sizes(&files)),
        (
            "layers, links and steps",
            repository::run(repository.command(env!("CARGO")).args(tests)),
        ),
        ("shellcheck", scripts.shellcheck()),
        ("ruff", scripts.ruff()),
        ("mypy", scripts.mypy()),
    ];
    for (name, outcome) in &checks {
        match outcome {
            Ok(()) => println!("ok - {name}"),
            Err(error) => println!("not ok - {name}: {error}"),
        }
    }
    let failed = checks.iter().filter(|(_, it)| it.is_err()).count();
    println!("{} passed, {failed} failed", checks.len() - failed);
    match failed {
        0 => Ok(()),
        _ => Err("the repository is not tidy".into()),
    }
}
