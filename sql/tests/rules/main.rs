//! Golden scripts and canaries for the rule pipeline.
//!
//! Each rule has a script of the same name, in `tests/rules` of the crate that lists the rule. Each script is one test, so
//! `cargo test -p ferrolite-sql --test rules NAME` runs that of one rule. The commands of a script are:
//!
//! | Command | Effect |
//! |---|---|
//! | `engine VERSION` | Names the version of `turso_core` that the script's canaries were last checked with. |
//! | `> SQL` | Adds statements to the setup. Each case below runs in a new database, after the setup. |
//! | `off RULE` | Switches another rule off in the cases below, because it would hide this one. |
//! | `reset` | Clears the setup. |
//! | `[fires] > SQL` | The rule must fire. Prints the rewritten first statement, and the results. |
//! | `[skips] > SQL` | The rule must not fire. Prints the results. |
//! | `[canary] > SQL` | Like `fires`, and the results must differ when the rule is switched off. Prints those too. |
//!
//! The additional tag `columns` prints the names and declared types of result columns. `{{N text}}` stands for `N` copies of
//! the text. An optimization must give the same results when it is switched off. A case stops at its first error, unless it
//! has the tag `continues`. With the tag `code` it is one statement, and prints its error code.
//!
//! A canary that fails after an engine upgrade marks a rule that may be deleted. Set `UPDATE_GOLDENFILES=1` to
//! regenerate the output of the scripts.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, missing_docs)]

mod engine_bugs;
#[allow(dead_code, reason = "the other tests use the rest")]
#[path = "../sql/support.rs"]
mod support;

use std::collections::BTreeSet;
use std::error::Error;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use ferrolite_sql::{Rewriter, RuleInfo, RuleKind, Session};
use goldenscript::{Argument, Context};
use libtest_mimic::{Arguments, Failed, Trial};

use support::{run_all, run_first};

/// Longer lines of output are truncated.
const MAX_LINE_CHARS: usize = 400;

fn directories() -> [PathBuf; 3] {
    ["corrections", "optimizer", "dialect"].map(|it| {
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join(it)
            .join("tests/rules")
    })
}

fn path(rule: &RuleInfo) -> PathBuf {
    let mut paths = directories().into_iter().map(|it| it.join(rule.name));
    paths
        .find(|it| it.exists())
        .unwrap_or_else(|| panic!("{} has no script", rule.name))
}

fn script(rule: &RuleInfo) -> String {
    fs::read_to_string(path(rule)).unwrap()
}

fn has_case(script: &str, tag: &str) -> bool {
    script
        .lines()
        .any(|line| line.starts_with(&format!("[{tag}")))
}

enum Command {
    Engine,
    Off(String),
    Reset,
    Sql(String),
}

impl TryFrom<&goldenscript::Command> for Command {
    type Error = Box<dyn Error>;

    fn try_from(command: &goldenscript::Command) -> Result<Self, Self::Error> {
        Ok(match (command.name.as_str(), command.args.as_slice()) {
            ("engine", [Argument::Positional(_)]) => Self::Engine,
            ("off", [Argument::Positional(rule)]) => Self::Off(rule.clone()),
            ("reset", []) => Self::Reset,
            (sql, []) => Self::Sql(with_copies(sql)),
            _ => return Err("unknown command".into()),
        })
    }
}

/// Expands each `{{N text}}`.
fn with_copies(sql: &str) -> String {
    let Some((before, rest)) = sql.split_once("{{") else {
        return sql.to_owned();
    };
    let (inner, after) = rest.split_once("}}").unwrap();
    let (count, text) = inner.split_once(' ').unwrap();
    [
        before,
        &text.repeat(count.parse().unwrap()),
        &with_copies(after),
    ]
    .concat()
}

/// Runs all statements, also after one has failed. They must not contain semicolons.
fn run_each(session: &mut Session, sql: &str) -> String {
    let results = sql.split("; ").map(|one| run_all(session, one, false).0);
    results.collect::<Vec<_>>().join("; ")
}

fn line(label: &str, text: &str) -> String {
    let text = text.replace('\n', " ");
    match text.char_indices().nth(MAX_LINE_CHARS) {
        Some((end, _)) => format!("{label}: {}…\n", &text[..end]),
        None => format!("{label}: {text}\n"),
    }
}

struct Runner {
    rule: RuleInfo,
    setup: Vec<String>,
    disabled: Vec<String>,
    problems: Vec<String>,
}

impl Runner {
    /// Runs `act` in a new database after the setup, with the rules in `disabled` switched off.
    fn in_session<T>(&self, disabled: &[&str], act: impl FnOnce(&mut Session) -> T) -> T {
        let (_directory, _database, mut session) = support::open();
        for sql in &self.setup {
            let (results, is_ok) = run_all(&mut session, sql, false);
            assert!(is_ok, "{sql}: {results}");
        }
        let others = self.disabled.iter().map(String::as_str);
        let disabled: Vec<&str> = others.chain(disabled.iter().copied()).collect();
        session.trace_rules(&disabled).unwrap();
        act(&mut session)
    }

    fn case(&mut self, sql: &str, context: &Context) -> String {
        let has = |tag: &str| context.tags.contains(tag);
        let RuleInfo { name, kind, .. } = self.rule;
        let run = |session: &mut Session| match has("continues") {
            true => run_each(session, sql),
            false if has("code") => run_first(session, &mut { sql }, false)
                .unwrap_or_else(|error| format!("error {}: {error}", error.code())),
            false => run_all(session, sql, has("columns")).0,
        };
        let (results, fired) =
            self.in_session(&[], |session| (run(session), session.take_fired_rules()));
        let mut problems = Vec::new();
        match (fired.contains(&name), has("skips")) {
            (true, true) => problems.push("the rule fired"),
            (false, false) => problems.push("the rule did not fire"),
            _ => {}
        }
        let mut output = String::new();
        if !has("skips")
            && let Ok(Some(rewritten)) = self.in_session(&[], |session| session.rewrite(sql))
        {
            output += &line("compiled", &rewritten);
        }
        output += &line("result", &results);
        if has("canary") || kind == RuleKind::Optimization {
            let without = catch_unwind(AssertUnwindSafe(|| self.in_session(&[name], run)));
            let without = without.unwrap_or_else(|_| "panic".to_owned());
            match (has("canary"), without == results) {
                (true, true) => problems.push("the engine no longer needs the rule for this case"),
                (false, false) => problems.push("the optimization changed the result"),
                _ => {}
            }
            if has("canary") {
                output += &line("without the rule", &without);
            }
        }
        self.problems
            .extend(problems.iter().map(|it| format!("{name}: {it}: {sql:.80}")));
        output
    }
}

impl goldenscript::Runner for Runner {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result<String, Box<dyn Error>> {
        match command {
            Command::Engine => {}
            Command::Off(rule) => self.disabled.push(rule.clone()),
            Command::Reset => self.setup.clear(),
            Command::Sql(sql) if context.tags.is_empty() => self.setup.push(sql.clone()),
            Command::Sql(sql) => return Ok(self.case(sql, context)),
        }
        Ok(String::new())
    }
}

fn run_script(rule: RuleInfo) -> Result<(), Failed> {
    let mut runner = Runner {
        rule,
        setup: Vec::new(),
        disabled: Vec::new(),
        problems: Vec::new(),
    };
    goldenscript::run(&mut runner, path(&rule))?;
    match runner.problems.is_empty() {
        true => Ok(()),
        false => Err(runner.problems.join("\n").into()),
    }
}

fn every_rule_has_a_complete_script() {
    let rules = Rewriter::rules();
    for rule in &rules {
        let (name, script) = (rule.name, script(rule));
        let needed = match rule.kind {
            RuleKind::Optimization => "fires",
            _ => "canary",
        };
        assert!(has_case(&script, needed), "{name} has no [{needed}] case");
        assert!(has_case(&script, "skips"), "{name} has no [skips] case");
        assert!(
            rule.kind != RuleKind::Optimization || script.contains("\n# Gain: "),
            "{name} has no gain; run `tests/bench/optimizations --record`"
        );
    }
    let mut names: BTreeSet<&str> = rules.iter().map(|rule| rule.name).collect();
    assert_eq!(names.len(), rules.len(), "two rules have the same name");
    for entry in directories()
        .iter()
        .flat_map(|it| fs::read_dir(it).unwrap())
    {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert!(
            names.remove(&*name),
            "the script {name} has no rule, or exists twice"
        );
    }
}

/// After an upgrade, delete the rules whose canaries fail, and update the version in the scripts of the others.
fn canaries_name_the_locked_engine_version() {
    let lock =
        fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../Cargo.lock")).unwrap();
    let (_, rest) = lock
        .split_once("name = \"turso_core\"\nversion = \"")
        .unwrap();
    let (version, _) = rest.split_once('"').unwrap();
    let expected = format!("engine {version}");
    for rule in Rewriter::rules() {
        let script = script(&rule);
        assert!(
            !has_case(&script, "canary") || script.lines().any(|line| line == expected),
            "{} lacks the line `{expected}`",
            rule.name
        );
    }
}

fn main() {
    let checks: [(&str, fn()); 4] = [
        (
            "every_rule_has_a_complete_script",
            every_rule_has_a_complete_script,
        ),
        (
            "canaries_name_the_locked_engine_version",
            canaries_name_the_locked_engine_version,
        ),
        ("engine_bugs", engine_bugs::page_is_current),
        (
            "the_shortest_canary_is_chosen",
            engine_bugs::the_shortest_canary_is_chosen,
        ),
    ];
    let checks = checks.map(|(name, check)| {
        Trial::test(name, move || {
            check();
            Ok(())
        })
    });
    let scripts = Rewriter::rules()
        .into_iter()
        .map(|rule| Trial::test(rule.name, move || run_script(rule)));
    libtest_mimic::run(&Arguments::from_args(), scripts.chain(checks).collect()).exit();
}
