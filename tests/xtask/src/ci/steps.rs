//! The steps of CI. `.ci/step` runs their commands, and defines the variables and functions in them.

use self::Kind::{Alone, Computing, Setup, Waiting};
use self::Needs::{FuzzBuild, Nothing, Release, TestBuild};
use self::When::{Always, Slow, Turn};

pub const TURNS: u32 = 12;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    Always,
    /// A slow step that also runs for one in [`TURNS`] commits.
    Turn(u32),
    Slow,
}

/// The kinds run in this order, and never overlap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Setup,
    /// Passes at any speed. Two run at a time.
    Computing,
    /// Time-sensitive, and waits much of the time. Two run at a time.
    Waiting,
    /// Time-sensitive, or needs the whole machine.
    Alone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    Nothing,
    /// `FERROLITE` names the program of this build, and of the next.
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
    pub when: When,
    pub kind: Kind,
    pub needs: Needs,
    pub command: &'static str,
}

const fn step(
    name: &'static str,
    when: When,
    kind: Kind,
    needs: Needs,
    command: &'static str,
) -> Step {
    Step {
        name,
        when,
        kind,
        needs,
        command,
    }
}

/// Sorted by kind. Where steps overlap, the long ones come first.
#[rustfmt::skip]
pub const STEPS: &[Step] = &[
    step("tools",                     Always,   Setup,     Nothing,   "prepare"),

    step("test build without C",      Always,   Computing, Nothing,   "test_build"),
    step("fetching clients",          Always,   Computing, Nothing,   "tests/clients/install || tests/clients/install"),
    step("cargo fmt",                 Always,   Computing, Nothing,   "formatted"),
    step("no C in the tree",          Always,   Computing, Nothing,   "no_c_in_the_tree"),
    step("clippy",                    Always,   Computing, Nothing,   "lint"),
    step("node without features",     Always,   Computing, Nothing,   r#"env "$checks" cargo clippy --quiet --locked --lib --no-default-features -p ferrolite-node -p ferrolite-features -- -D warnings"#),
    step("SQL with tiny thresholds",  Always,   Computing, TestBuild, "FERROLITE_TINY_THRESHOLDS=true tests/sql/run"),
    step("SQL cases",                 Turn(3),  Computing, TestBuild, "tests/sql/run"),
    step("random SQL",                Always,   Computing, TestBuild, "tests/workloads/beside-sqlite --seeds 100"),
    step("respelled SQL",             Always,   Computing, TestBuild, "tests/workloads/beside-sqlite --respelled --first 5000 --seeds 12"),
    // The limits of these writes and of "more random writes" are what remains to be fixed. Lower them with each fix.
    step("random writes",             Always,   Computing, TestBuild, "tests/workloads/beside-sqlite --writes --first 200000 --seeds 50 --refusals 34"),
    step("renamed SQL",               Always,   Computing, TestBuild, "tests/workloads/beside-sqlite --variant recased accented shadowing strict --first 3000 --seeds 40"),
    step("changes of SQLite",         Always,   Computing, TestBuild, r#"CHANGES="$examples/changes" tests/workloads/changes-on-sqlite"#),
    step("copies of a feed",          Always,   Computing, TestBuild, r#"tests/workloads/changes-copy "$target/debug/ferrolite""#),
    step("recorded SQL answers",      Always,   Computing, Nothing,   "tests/sql/run --verify-recording"),
    step("site",                      Always,   Computing, Nothing,   r#"docs/site/build "$target/site""#),
    step("licenses",                  Always,   Computing, Nothing,   "tests/build/release/dependencies"),
    step("resumed release",           Always,   Computing, Nothing,   "products/packages/test/resume"),
    step("tidy",                      Always,   Computing, Nothing,   "cargo xtask tidy"),
    step("random views",              Turn(0),  Computing, TestBuild, "tests/workloads/beside-sqlite --views --seeds 20 --steps 25"),
    // No rule was written for these seeds. Lower the number of slow queries when the optimizer improves.
    step("unseen views",              Turn(0),  Computing, TestBuild, "tests/workloads/beside-sqlite --views --first 9000 --seeds 40 --steps 25 --slow 7"),
    step("query plans",               Turn(1),  Computing, TestBuild, "tests/workloads/beside-sqlite --plans --first 500 --seeds 10 --slow 5"),
    step("random schemas",            Turn(1),  Computing, TestBuild, "tests/workloads/beside-sqlite --plans --schemas --first 700000 --seeds 10 --slow 1"),
    step("documentation",             Turn(9),  Computing, Nothing,   r#"env "$checks" RUSTDOCFLAGS=-Dwarnings cargo doc --quiet --locked --workspace --no-deps"#),
    step("crates",                    Turn(10), Computing, Nothing,   "products/packages/test/crates"),
    step("client types",              Turn(10), Computing, Nothing,   "cargo test --locked -p ferrolite-client --no-default-features --features chrono,jiff,json,time,uuid --test client conversions::"),
    step("more random SQL",           Turn(11), Computing, TestBuild, "tests/workloads/beside-sqlite --first 100 --seeds 200"),
    step("more simulations",          Slow,     Computing, TestBuild, "FERROLITE_SIM_SEEDS=300 cargo test --locked --workspace --test simulator seeds"),
    step("plan independence",         Slow,     Computing, TestBuild, "FERROLITE_JOIN_SEEDS=1000..2000 cargo test --locked --workspace --test sql plan_independence"),
    step("more respelled SQL",        Slow,     Computing, TestBuild, "tests/workloads/beside-sqlite --respelled --first 10000 --seeds 500"),
    step("more random writes",        Slow,     Computing, TestBuild, "tests/workloads/beside-sqlite --writes --first 200000 --seeds 1500 --silent 10 --refusals 775"),
    step("workflows",                 Slow,     Computing, Nothing,   "tests/build/release/workflows"),
    step("features",                  Slow,     Computing, Nothing,   r#"env "$checks" tests/minimal/features"#),
    step("installed size",            Slow,     Computing, Nothing,   "tests/build/release/size installed"),
    step("dist size",                 Slow,     Computing, Nothing,   "tests/build/release/size dist"),
    step("minimal size",              Slow,     Computing, Nothing,   "tests/build/release/size minimal"),
    step("macOS type check",          Slow,     Computing, Nothing,   r#"env "$checks" tests/platforms/macos"#),
    step("tests on s390x",            Slow,     Computing, Nothing,   "on_s390x"),
    step("fuzz targets",              Slow,     Computing, Nothing,   r#"CARGO_TARGET_DIR="$target/fuzz" fuzz/run --build"#),
    step("fuzzing",                   Slow,     Computing, FuzzBuild, r#"FUZZ_SEED=1 CARGO_TARGET_DIR="$target/fuzz" fuzz/run 10"#),

    step("real clients",              Always,   Waiting,   TestBuild, "tests/clients/run"),
    step("Python",                    Always,   Waiting,   TestBuild, r#"products/python/tests/run "$target/debug/libferrolite_python.so""#),
    step("programs for dqlite",       Always,   Waiting,   TestBuild, "on_c_library debug products/c-library/tests/programs/run"),
    step("search",                    Always,   Waiting,   TestBuild, "tests/clients/search/run"),
    step("status page",               Always,   Waiting,   TestBuild, r#"STATUS_PAGE="$examples/status-page" tests/clients/page/run"#),
    step("data view",                 Always,   Waiting,   TestBuild, "tests/clients/page/data"),
    step("browser guard",             Always,   Waiting,   TestBuild, "tests/clients/page/origins"),
    step("prompt",                    Always,   Waiting,   TestBuild, "tests/clients/prompt"),
    step("playground",                Always,   Waiting,   TestBuild, "playground"),

    step("tutorial",                  Always,   Alone,     TestBuild, r#"tests/clients/tutorial/run "$FERROLITE""#),
    step("history",                   Always,   Alone,     TestBuild, r#"HISTORY="$examples/history" tests/clients/conformance/history --seed 1"#),
    step("sensor gateways",           Always,   Alone,     TestBuild, r#"GATEWAY="$examples/sensor-gateway" tests/clients/embedding/gateways"#),
    step("interoperability",          Always,   Alone,     Nothing,   "cargo test --locked --workspace --no-fail-fast --test interop"),
    step("tests",                     Always,   Alone,     Nothing,   "cargo test --locked --workspace --no-fail-fast"),
    step("EventSource",               Turn(2),  Alone,     TestBuild, "tests/clients/page/event-source"),
    step("dropped packets",           Turn(2),  Alone,     TestBuild, "tests/faults/network/run"),
    step("embedded replicas",         Turn(4),  Alone,     TestBuild, "tests/clients/run replicas"),
    step("backups",                   Turn(5),  Alone,     TestBuild, "tests/faults/backup/run"),
    step("real input",                Turn(6),  Alone,     TestBuild, "tests/clients/real-input/run"),
    step("full disks",                Turn(7),  Alone,     TestBuild, "tests/faults/full-disk/run"),
    step("real dqlite directories",   Turn(7),  Alone,     TestBuild, "lib/dqlite-files/tests/real"),
    step("alert rules and dashboard", Turn(8),  Alone,     TestBuild, "products/monitoring/check-with-cluster"),
    step("Compose and Kubernetes",    Turn(8),  Alone,     TestBuild, r#"products/packages/test/manifests "$FERROLITE""#),
    step("long history",              Slow,     Alone,     TestBuild, r#"HISTORY="$examples/history" tests/clients/conformance/history --seed 2 --rounds 10"#),
    step("exactly once",              Slow,     Alone,     TestBuild, "cargo test --locked --workspace --test cluster -- --ignored a_counter_survives"),
    step("file accidents",            Slow,     Alone,     TestBuild, "cargo test --locked --workspace --test cluster -- --ignored --test-threads 3 accidents::matrix::full_ --skip encrypted"),
    step("encrypted file accidents",  Slow,     Alone,     TestBuild, "cargo test --locked --workspace --test cluster -- --ignored --test-threads 3 accidents::matrix::full_ --skip plain"),
    step("memory account",            Slow,     Alone,     TestBuild, "cargo test --locked --workspace --test accounting"),
    step("rolling upgrade",           Slow,     Alone,     TestBuild, "tests/faults/upgrade/run"),
    step("soak",                      Slow,     Alone,     TestBuild, "tests/clients/install && tests/faults/soak/run"),
    step("sqlx",                      Slow,     Alone,     TestBuild, r#"products/sqlx/tests/run --all "$FERROLITE""#),
    step("release build without C",   Slow,     Alone,     Nothing,   "without_c env CARGO_PROFILE_RELEASE_LTO=off cargo build --quiet --locked --release -p ferrolite -p ferrolite-c"),
    step("Python from git",           Slow,     Alone,     Nothing,   "without_c products/python/tests/from-git"),
    step("limits",                    Slow,     Alone,     Release,   "tests/faults/limits/run"),
    step("large database",            Slow,     Alone,     Release,   "tests/faults/limits/large-database 100 400"),
    step("slow links",                Slow,     Alone,     Release,   "tests/faults/slow-links/run"),
    step("packages",                  Slow,     Alone,     Release,   r#"products/packages/test/run "$target/release""#),
    step("LXD",                       Slow,     Alone,     Release,   "on_c_library release products/c-library/tests/lxd/run --systems lxd-bookworm"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_consistent_and_documented() {
        let page = include_str!("../../../../docs/internals/testing.md");
        let cells = page
            .lines()
            .filter_map(|line| line.strip_prefix("| ")?.split(" |").next());
        let documented: Vec<_> = cells.flat_map(|it| it.split(", ")).collect();
        assert!(STEPS.is_sorted_by_key(|it| it.kind));
        assert!((0..TURNS).all(|turn| STEPS.iter().any(|it| it.when == Turn(turn))));
        for (nth, step) in STEPS.iter().enumerate() {
            let is_earlier = |name| STEPS.iter().take(nth).any(|it| it.name == name);
            assert!(
                !is_earlier(step.name) && step.needs.step().is_none_or(is_earlier),
                "{step:?}"
            );
            assert!(!matches!(step.when, Turn(TURNS..)), "{step:?}");
            assert!(documented.contains(&step.name), "{step:?}");
        }
    }
}
