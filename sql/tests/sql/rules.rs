//! Golden scripts and canaries for the rule pipeline.
//!
//! Each rule has a script of the same name in `tests/rules`. Its commands are:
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

use std::collections::BTreeSet;
use std::error::Error;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use ferrolite_sql::{Rewriter, RuleInfo, RuleKind, Session, Step, ValueRef};
use goldenscript::{Argument, Context};

use crate::support;

/// Longer lines of output are truncated.
const MAX_LINE_CHARS: usize = 400;

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/rules")
}

pub fn script(rule: &RuleInfo) -> String {
    let path = directory().join(rule.name);
    fs::read_to_string(path).unwrap_or_else(|_| panic!("{} has no script", rule.name))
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

/// Runs the first statement of `sql`, removes it from `sql`, and returns its rows.
fn run_first(
    session: &mut Session,
    sql: &mut &str,
    with_columns: bool,
) -> Result<String, ferrolite_sql::Error> {
    let mut statement = session.prepare(sql)?.unwrap();
    *sql = sql[statement.tail()..].trim_start();
    if session.lacks_write_lock(&statement) {
        let lock = session.database().write_queue().try_take().unwrap();
        session.take_write_lock(lock);
    }
    let mut rows = Vec::new();
    if with_columns {
        let columns = statement.columns();
        for (name, declared) in columns.names.iter().zip(&columns.declared) {
            let declared = declared.as_ref().map(|it| format!(" {it}"));
            rows.push(format!("<{name}{}>", declared.unwrap_or_default()));
        }
    }
    while session.step(&mut statement)? == Step::Row {
        let values = statement.row().map(|value| match value {
            ValueRef::Null => "NULL".to_owned(),
            ValueRef::Integer(value) => value.to_string(),
            ValueRef::Real(value) => format!("{value:?}"),
            ValueRef::Text(value) => format!("'{value}'"),
            ValueRef::Blob(value) => format!("{value:?}"),
        });
        rows.push(format!("({})", values.collect::<Vec<_>>().join(", ")));
    }
    Ok(if rows.is_empty() {
        "ok".to_owned()
    } else {
        rows.join(" ")
    })
}

/// Runs statements up to the first that fails. Returns their results, and whether all succeeded.
fn run_all(session: &mut Session, mut sql: &str, with_columns: bool) -> (String, bool) {
    let mut results = Vec::new();
    let mut is_ok = true;
    while is_ok && !sql.is_empty() {
        let result = run_first(session, &mut sql, with_columns);
        session.settle(drop);
        is_ok = result.is_ok();
        results.push(result.unwrap_or_else(|error| format!("error: {error}")));
    }
    (results.join("; "), is_ok)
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

/// Runs the scripts of all rules of one kind.
fn run_scripts(kind: RuleKind) {
    let mut problems = Vec::new();
    for rule in Rewriter::rules().into_iter().filter(|it| it.kind == kind) {
        let mut runner = Runner {
            rule,
            setup: Vec::new(),
            disabled: Vec::new(),
            problems: Vec::new(),
        };
        let run = || goldenscript::run(&mut runner, directory().join(rule.name)).unwrap();
        if catch_unwind(AssertUnwindSafe(run)).is_err() {
            problems.push(format!("{}: the script failed", rule.name));
        }
        problems.append(&mut runner.problems);
    }
    assert!(problems.is_empty(), "{problems:#?}");
}

#[test]
fn checks() {
    run_scripts(RuleKind::Check);
}

#[test]
fn compatibility() {
    run_scripts(RuleKind::Compatibility);
}

#[test]
fn foreign_keys() {
    run_scripts(RuleKind::ForeignKeys);
}

#[test]
fn workarounds() {
    run_scripts(RuleKind::Workaround);
}

#[test]
fn optimizations() {
    run_scripts(RuleKind::Optimization);
}

#[test]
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
    }
    let names: BTreeSet<&str> = rules.iter().map(|rule| rule.name).collect();
    assert_eq!(names.len(), rules.len(), "two rules have the same name");
    for entry in fs::read_dir(directory()).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert!(names.contains(&*name), "the script {name} has no rule");
    }
}

/// After an upgrade, delete the rules whose canaries fail, and update the version in the scripts of the others.
#[test]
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

#[test]
fn a_rewriter_reports_rules_in_order_and_switches_them_off() {
    let rewriter =
        Rewriter::new(&["CREATE TABLE t(a)", "CREATE VIEW v AS SELECT a FROM t"]).unwrap();
    let sql = r#"SELECT "b" FROM v"#;
    rewriter.rewrite(sql).unwrap();
    assert!(
        rewriter.take_fired_rules().is_empty(),
        "nothing is recorded by default"
    );

    rewriter.trace_rules(&[]).unwrap();
    rewriter.rewrite(sql).unwrap();
    let all = [
        "expand_views",
        "double_quoted_strings",
        "qualify_names",
        "flatten_subqueries",
        "optimizer",
    ];
    assert_eq!(rewriter.take_fired_rules(), all);

    rewriter.trace_rules(&["flatten_subqueries"]).unwrap();
    let rewritten = rewriter.rewrite(sql).unwrap().unwrap();
    assert_eq!(rewritten, "SELECT 'b' FROM (SELECT a FROM t) AS v");
    assert_eq!(rewriter.take_fired_rules(), all[..2]);

    assert!(rewriter.trace_rules(&["no_such_rule"]).is_err());
}

/// Each trigger logs a number that is exact only with the rule `number_literals`.
#[test]
fn switches_reach_the_bodies_of_triggers() {
    const SCHEMA: &str = "CREATE TABLE t(a); CREATE TABLE log(x); \
        CREATE VIEW v AS SELECT a FROM t; CREATE TEMP VIEW w AS SELECT a FROM t";
    const BODY: &str = "BEGIN INSERT INTO log VALUES (1e-300); END";
    for (trigger, target) in [
        ("TRIGGER g AFTER INSERT ON t", "t"),
        ("TRIGGER g INSTEAD OF INSERT ON v", "v"),
        ("TEMP TRIGGER g AFTER INSERT ON t", "t"),
        ("TEMP TRIGGER g INSTEAD OF INSERT ON w", "w"),
    ] {
        let create = format!("CREATE {trigger} {BODY}");
        let fire = format!("DELETE FROM log; INSERT INTO {target} VALUES (1); SELECT x FROM log");
        let (_directory, _database, mut session) = support::open();
        let (results, is_ok) = run_all(&mut session, &format!("{SCHEMA}; {create}; {fire}"), false);
        assert!(is_ok, "{trigger}: {results}");
        let mut check = |disabled: &[&str], sql: &str| {
            session.trace_rules(disabled).unwrap();
            let (results, _) = run_all(&mut session, sql, false);
            let is_on = disabled.is_empty();
            let logged = if is_on {
                "(1e-300)"
            } else {
                "(9.999999999999999e-301)"
            };
            assert!(
                results.ends_with(logged),
                "{trigger}, {disabled:?}: {results}"
            );
            let has_fired = session.take_fired_rules().contains(&"number_literals");
            assert_eq!(has_fired, is_on, "{trigger}");
        };
        for sql in [&fire, &format!("DROP TRIGGER g; {create}; {fire}")] {
            check(&["number_literals"], sql);
            check(&[], sql);
        }
    }
}

#[test]
fn switches_do_not_reach_the_triggers_of_other_sessions() {
    let (_directory, database, mut traced) = support::open();
    traced.trace_rules(&["number_literals"]).unwrap();
    let schema = "CREATE TABLE t(a); CREATE TABLE log(x); \
        CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log VALUES (1e-300); END";
    assert!(run_all(&mut traced, schema, false).1);
    let fire = "DELETE FROM log; INSERT INTO t VALUES (1); SELECT x FROM log";
    let mut other = database.connect().unwrap();
    for _ in 0..2 {
        assert_eq!(
            run_all(&mut traced, fire, false).0,
            "ok; ok; (9.999999999999999e-301)"
        );
        assert_eq!(run_all(&mut other, fire, false).0, "ok; ok; (1e-300)");
    }
}

#[test]
fn rules_within_predicate_pushdown_are_switched_off_alone() {
    let rewriter = Rewriter::new(&[
        "CREATE TABLE t(id INTEGER PRIMARY KEY, a INTEGER)",
        "CREATE TABLE u(id INTEGER PRIMARY KEY, b INTEGER)",
    ])
    .unwrap();
    for (rule, sql, pushed, effect) in [
        (
            "push_down_limit",
            "SELECT id FROM (SELECT id FROM t UNION ALL SELECT id FROM u) WHERE id > 3 ORDER BY id LIMIT 2",
            "u.id > 3",
            "ORDER BY 1 LIMIT 2",
        ),
        (
            "subquery_to_lateral",
            "SELECT v.b FROM t AS x LEFT JOIN (SELECT t.id AS id, b FROM t JOIN u ON u.id = t.a) AS v ON v.id = x.a AND v.b > 3",
            "u.b > 3",
            "LATERAL",
        ),
    ] {
        for disabled in [&[][..], &[rule]] {
            rewriter.trace_rules(disabled).unwrap();
            let rewritten = rewriter.rewrite(sql).unwrap().unwrap();
            assert!(rewritten.contains(pushed), "{rewritten}");
            assert_eq!(
                rewritten.contains(effect),
                disabled.is_empty(),
                "{rewritten}"
            );
            let has_fired = rewriter.take_fired_rules().contains(&rule);
            assert_eq!(has_fired, disabled.is_empty(), "{rule}");
        }
    }
}
