//! The steps of CI. Each has a function in `.ci/steps`.

use self::Kind::{Alone, Background, Computing, Setup, Waiting};
use self::Needs::{FuzzBuild, Nothing, Release, TestBuild};
use self::When::{Always, Changed, Slow};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    Always,
    /// An optional step: its seconds on two cores, and the beginnings of the paths whose change selects it.
    Changed(u64, &'static [&'static str]),
    Slow,
}

/// The kinds run in this order. Only the last overlaps others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Setup,
    /// Passes on a busy machine. Two run at a time.
    Computing,
    /// Time-sensitive, and waits much of the time. Two run at a time.
    Waiting,
    /// Time-sensitive, or needs the whole machine.
    Alone,
    /// Has no timeouts of its own, and gets only the processor time that the time-sensitive steps leave. One runs at a time.
    Background,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    Nothing,
    TestBuild,
    Release,
    FuzzBuild,
}

impl Needs {
    pub fn step(self) -> Option<&'static str> {
        match self {
            Nothing => None,
            TestBuild => Some("test build without C"),
            Release => Some("release build without C"),
            FuzzBuild => Some("fuzz targets"),
        }
    }
}

#[derive(Debug)]
pub struct Step {
    pub name: &'static str,
    pub kind: Kind,
    pub needs: Needs,
    pub when: When,
}

impl Step {
    /// The name of its function in `.ci/steps`.
    pub fn function(&self) -> String {
        format!("step_{}", self.name.replace(' ', "_"))
    }
}

const fn step(name: &'static str, kind: Kind, needs: Needs, when: When) -> Step {
    Step {
        name,
        kind,
        needs,
        when,
    }
}

const OPTIMIZER: &[&str] = &["sql/optimizer", "sql/corrections", "tests/workloads"];
const PUBLIC_CRATES: &[&str] = &["node/src", "lib/client/src", "consensus/src"];

/// Sorted by kind. Where steps overlap, the long ones come first.
#[rustfmt::skip]
pub const STEPS: &[Step] = &[
    step("tools",                      Setup,      Nothing,   Always),

    step("test build without C",       Computing,  Nothing,   Always),
    step("fetching clients",           Computing,  Nothing,   Always),
    step("cargo fmt",                  Computing,  Nothing,   Always),
    step("no C in the tree",           Computing,  Nothing,   Always),
    step("SQL with tiny thresholds",   Computing,  TestBuild, Always),
    step("random SQL",                 Computing,  TestBuild, Always),
    step("respelled SQL",              Computing,  TestBuild, Always),
    step("random writes",              Computing,  TestBuild, Always),
    step("renamed SQL",                Computing,  TestBuild, Always),
    step("changes of SQLite",          Computing,  TestBuild, Always),
    step("copies of a feed",           Computing,  TestBuild, Always),
    step("recorded SQL answers",       Computing,  Nothing,   Always),
    step("site",                       Computing,  Nothing,   Always),
    step("licenses",                   Computing,  Nothing,   Always),
    step("resumed release",            Computing,  Nothing,   Always),
    step("full simulations",           Computing,  TestBuild, Changed(180, &["consensus/src", "wal/src", "pager/src", "node/src/replica", "node/src/storage", "node/src/sessions", "tests/sim"])),
    step("clippy for sqlx",            Computing,  Nothing,   Changed(120, &["products/sqlx", "lib/client/src", "sql/describe"])),
    step("all SQL forms",              Computing,  TestBuild, Changed(270, &["tests/sql", "sql/dialect", "sql/syntax"])),
    step("SQL cases",                  Computing,  TestBuild, Changed(240, &["tests/sql", "node/src/thresholds"])),
    step("full SQL tests",             Computing,  TestBuild, Changed(100, &["sql"])),
    step("more random SQL",            Computing,  TestBuild, Changed(60, &["sql/corrections", "sql/functions", "tests/workloads"])),
    step("random views",               Computing,  TestBuild, Changed(30, OPTIMIZER)),
    step("unseen views",               Computing,  TestBuild, Changed(50, OPTIMIZER)),
    step("query plans",                Computing,  TestBuild, Changed(40, OPTIMIZER)),
    step("random schemas",             Computing,  TestBuild, Changed(40, OPTIMIZER)),
    step("documentation",              Computing,  Nothing,   Changed(90, PUBLIC_CRATES)),
    step("client types",               Computing,  TestBuild, Changed(60, &["lib/client/src/convert", "lib/wire/src/convert"])),
    step("crates",                     Computing,  Nothing,   Changed(30, &["Cargo.toml", "Cargo.lock", "products/packages/crates", "products/packages/test/crates"])),
    step("workflows",                  Computing,  Nothing,   Changed(10, &[".github"])),
    step("more simulations",           Computing,  TestBuild, Slow),
    step("plan independence",          Computing,  TestBuild, Slow),
    step("more plan independence",     Computing,  TestBuild, Slow),
    step("more respelled SQL",         Computing,  TestBuild, Slow),
    step("more random writes",         Computing,  TestBuild, Slow),
    step("features",                   Computing,  Nothing,   Slow),
    step("macOS type check",           Computing,  Nothing,   Slow),
    step("tests on s390x",             Computing,  Nothing,   Slow),
    step("fuzz targets",               Computing,  Nothing,   Slow),
    step("fuzzing",                    Computing,  FuzzBuild, Slow),

    step("real clients",               Waiting,    TestBuild, Always),
    step("Python",                     Waiting,    TestBuild, Always),
    step("programs for dqlite",        Waiting,    TestBuild, Always),
    step("search",                     Waiting,    TestBuild, Always),
    step("status page",                Waiting,    TestBuild, Always),
    step("data view",                  Waiting,    TestBuild, Always),
    step("browser guard",              Waiting,    TestBuild, Always),
    step("prompt",                     Waiting,    TestBuild, Always),
    step("playground",                 Waiting,    TestBuild, Always),

    step("tutorial",                   Alone,      TestBuild, Always),
    step("sensor gateways",            Alone,      TestBuild, Always),
    step("tests",                      Alone,      Nothing,   Always),
    step("history",                    Alone,      TestBuild, Changed(180, &["consensus/src", "node/src/replica", "node/src/sessions", "lib/client/src", "lib/http/src", "tests/clients/conformance"])),
    step("interoperability",           Alone,      Nothing,   Changed(100, &["lib/tls", "lib/wire", "lib/search", "lib/client/src/driver", "node/src/gateway", "products/c-library"])),
    step("full routes",                Alone,      TestBuild, Changed(150, &["node/src/sessions"])),
    step("full node tests",            Alone,      TestBuild, Changed(150, &["node/src/node", "node/src/embedded", "node/tests", "lib/client/src/driver"])),
    step("full cluster tests",         Alone,      TestBuild, Changed(180, &["consensus/src", "wal/src", "pager/src", "node/src/replica", "node/src/storage", "tests/cluster"])),
    step("EventSource",                Alone,      TestBuild, Changed(40, &["lib/http/src/changes", "node/src/changes", "tests/clients/page/event-source"])),
    step("dropped packets",            Alone,      TestBuild, Changed(120, &["lib/socket", "node/src/peers", "lib/http/src/forward", "tests/faults/network"])),
    step("wrong dates",                Alone,      TestBuild, Changed(40, &["lib/tls", "node/src/certificates", "tests/faults/dates"])),
    step("embedded replicas",          Alone,      TestBuild, Changed(90, &["lib/http/src/replicas", "node/src/sessions/client_database/deletion", "tests/clients/http/replica"])),
    step("backups",                    Alone,      TestBuild, Changed(180, &["lib/backup", "node/src/backup", "tests/faults/backup"])),
    step("real input",                 Alone,      TestBuild, Changed(120, &["products/cli/src/shell/import", "products/cli/src/transfer", "node/src/sessions/import", "lib/text", "tests/clients/real-input"])),
    step("full disks",                 Alone,      TestBuild, Changed(90, &["wal/src", "pager/src", "node/src/storage", "tests/faults/full-disk"])),
    step("real dqlite directories",    Alone,      TestBuild, Changed(40, &["lib/dqlite-files"])),
    step("alert rules and dashboard",  Alone,      TestBuild, Changed(30, &["products/monitoring", "node/src/metrics", "lib/http/src/metrics"])),
    step("Compose and Kubernetes",     Alone,      TestBuild, Changed(60, &["products/packages/container", "products/packages/kubernetes", "products/packages/test/manifests"])),
    step("long history",               Alone,      TestBuild, Slow),
    step("more long history",          Alone,      TestBuild, Slow),
    step("file systems",               Alone,      TestBuild, Slow),
    step("exactly once",               Alone,      TestBuild, Slow),
    step("file accidents",             Alone,      TestBuild, Slow),
    step("encrypted file accidents",   Alone,      TestBuild, Slow),
    step("remedies",                   Alone,      TestBuild, Slow),
    step("memory account",             Alone,      TestBuild, Slow),
    step("rolling upgrade",            Alone,      TestBuild, Slow),
    step("soak",                       Alone,      TestBuild, Slow),
    step("sqlx",                       Alone,      TestBuild, Slow),
    step("newest dependencies",        Alone,      Nothing,   Slow),
    step("size and memory",            Alone,      Nothing,   Slow),
    step("instruction counts",         Alone,      Nothing,   Slow),
    step("minimal node",               Alone,      Nothing,   Slow),
    step("release build without C",    Alone,      Nothing,   Slow),
    step("Python from git",            Alone,      Nothing,   Slow),
    step("limits",                     Alone,      Release,   Slow),
    step("large database",             Alone,      Release,   Slow),
    step("slow links",                 Alone,      Release,   Slow),
    step("packages",                   Alone,      Release,   Slow),
    step("LXD",                        Alone,      Release,   Slow),

    step("tidy",                       Background, Nothing,   Always),
    step("clippy",                     Background, Nothing,   Always),
    step("node without features",      Background, Nothing,   Always),
];

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeSet;

    use super::*;
    use crate::repository::Repository;

    #[test]
    fn the_table_is_consistent_and_documented() {
        let page = include_str!("../../../../docs/internals/testing.md");
        let cells = page
            .lines()
            .filter_map(|line| line.strip_prefix("| ")?.split(" |").next());
        let documented: Vec<_> = cells.flat_map(|it| it.split(", ")).collect();
        assert!(STEPS.is_sorted_by_key(|it| it.kind));
        for (nth, step) in STEPS.iter().enumerate() {
            let is_earlier = |name| STEPS.iter().take(nth).any(|it| it.name == name);
            assert!(
                !is_earlier(step.name) && step.needs.step().is_none_or(is_earlier),
                "{step:?}"
            );
            assert!(documented.contains(&step.name), "{step:?}");
        }
    }

    #[test]
    fn steps_and_functions_correspond() {
        let script = include_str!("../../../../.ci/steps").lines();
        let defined = script.filter(|line| line.starts_with("step_"));
        let defined = defined.filter_map(|line| Some(line.split_once("()")?.0.to_owned()));
        let wanted: BTreeSet<_> = STEPS.iter().map(Step::function).collect();
        assert_eq!(defined.collect::<BTreeSet<_>>(), wanted);
    }

    /// A step would silently stop running after its code has moved.
    #[test]
    #[ignore = "needs git; part of cargo xtask tidy"]
    fn the_paths_of_optional_steps_exist() {
        let files = Repository::open().files().unwrap();
        for step in STEPS {
            let Changed(_, paths) = step.when else {
                continue;
            };
            for path in paths {
                assert!(
                    files.iter().any(|it| it.starts_with(path)),
                    "{}: {path}",
                    step.name
                );
            }
        }
    }
}
