//! Chooses the optional steps by the changed paths.
//!
//! A clean clone does not tell where the submitted commits begin. So the choice looks back further than any series of commits, and
//! prefers the steps with the newest changes: a path that the series has changed always precedes one that it has not.

use std::fmt;

use super::steps::{Step, When};
use crate::Result;
use crate::repository::Repository;

/// The number of commits that count as changes, unless a base is given.
const RECENT_COMMITS: u32 = 150;
/// The optional steps of one run take at most this long together.
pub const BUDGET_SECONDS: u64 = 6 * 60;

/// An optional step that a change concerns.
pub struct Choice<'a> {
    pub step: &'a Step,
    /// False if the step does not fit into the budget.
    pub runs: bool,
    seconds: u64,
    /// The newest of its changed paths.
    path: &'a str,
}

impl fmt::Display for Choice<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = if self.runs { "runs" } else { "left to --slow" };
        let Self {
            step,
            seconds,
            path,
            ..
        } = self;
        write!(
            f,
            "{:28} {seconds:5} s  {verdict:14}  for {path}",
            step.name
        )
    }
}

/// Returns a description of the changes after `base`, and their paths, newest first.
pub fn changes(repository: &Repository, base: Option<&str>) -> Result<(String, Vec<String>)> {
    let (description, range) = match base {
        Some(base) => (format!("the commits after {base}"), format!("{base}..HEAD")),
        None => (
            format!("the last {RECENT_COMMITS} commits"),
            format!("--max-count={RECENT_COMMITS}"),
        ),
    };
    let mut paths = repository.uncommitted_files()?;
    let log = [
        "--name-only",
        "--no-renames",
        "--topo-order",
        "--format=",
        &range,
        "--",
    ];
    paths.extend(repository.git_paths("log", &log)?);
    Ok((description, paths))
}

/// Returns the steps that `changed` concerns, in its order. Each runs if it fits into what the earlier ones leave of `budget`.
pub fn choose<'a>(steps: &'a [Step], changed: &'a [String], mut budget: u64) -> Vec<Choice<'a>> {
    let mut choices = Vec::<Choice>::new();
    for path in changed.iter().filter(|path| !path.ends_with(".md")) {
        for step in steps {
            if let When::Changed(seconds, paths) = step.when
                && paths.iter().any(|it| path.starts_with(it))
                && !choices.iter().any(|it| it.step.name == step.name)
            {
                let left = budget.checked_sub(seconds);
                budget = left.unwrap_or(budget);
                choices.push(Choice {
                    step,
                    runs: left.is_some(),
                    seconds,
                    path,
                });
            }
        }
    }
    choices
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::ci::steps::{Kind, Needs, STEPS};
    use crate::repository;

    fn chosen(changed: &[&str]) -> Vec<(&'static str, bool)> {
        let step = |name, when| Step {
            name,
            kind: Kind::Alone,
            needs: Needs::Nothing,
            when,
        };
        let steps = [
            step("regular", When::Always),
            step(
                "backups",
                When::Changed(60, &["lib/backup", "node/src/backup"]),
            ),
            step("views", When::Changed(60, &["sql"])),
            step("crates", When::Changed(40, &["Cargo.toml"])),
        ];
        let changed: Vec<_> = changed.iter().map(ToString::to_string).collect();
        let choices = choose(&steps, &changed, 100);
        choices.iter().map(|it| (it.step.name, it.runs)).collect()
    }

    #[test]
    fn only_changed_code_selects_a_step() {
        assert_eq!(chosen(&["lib/backup/README.md", "lib/sql-text/a.rs"]), []);
        assert_eq!(
            chosen(&["node/src/backup.rs", "lib/backup/a.rs"]),
            [("backups", true)]
        );
    }

    #[test]
    fn the_newest_changes_get_the_budget() {
        assert_eq!(
            chosen(&["sql/a.rs", "lib/backup/a.rs", "Cargo.toml"]),
            [("views", true), ("backups", false), ("crates", true)]
        );
        assert_eq!(
            chosen(&["lib/backup/a.rs", "sql/a.rs"]),
            [("backups", true), ("views", false)]
        );
    }

    #[test]
    fn every_optional_step_fits_into_the_budget() {
        for step in STEPS {
            assert!(
                !matches!(step.when, When::Changed(seconds, _) if seconds > BUDGET_SECONDS),
                "{step:?}"
            );
        }
    }

    #[test]
    #[ignore = "needs git; part of cargo xtask tidy"]
    fn changes_are_listed_from_the_newest_to_the_base() {
        let root = std::env::temp_dir().join(format!("xtask-changes-{}", std::process::id()));
        std::fs::create_dir(&root).unwrap();
        let repository = Repository::at(root.clone());
        let history = "git init -q && echo 1 >b && commit && echo 2 >c && commit && git mv c a && commit && echo 3 >new";
        let commit = "commit() { git add . && git -c user.name=t -c user.email=t@example.org -c commit.gpgsign=false commit -qm t; }";
        repository::run(
            repository
                .command("sh")
                .args(["-c", &format!("{commit}; {history}")]),
        )
        .unwrap();
        let paths = |base| changes(&repository, base).map(|it| it.1.join(" ")).ok();
        let found = [None, Some("HEAD~1"), Some("HEAD"), Some("missing")].map(paths);
        std::fs::remove_dir_all(root).unwrap();
        let expected = [Some("new a c c b"), Some("new a c"), Some("new"), None];
        assert_eq!(found.each_ref().map(Option::as_deref), expected);
    }
}
