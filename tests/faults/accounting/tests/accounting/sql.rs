//! Statements, functions and virtual tables.

use ferrolite_wire::Value;

use crate::cluster::Cluster;
use crate::dqlite::Connection;

/// The file of cases, which describes its format.
const CASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/accounting/cases.sql");

/// The first keywords of SQLite's statements.
const KEYWORDS: &str = "ALTER ANALYZE ATTACH BEGIN COMMIT CREATE DELETE DETACH DROP END EXPLAIN INSERT PRAGMA REINDEX RELEASE \
                        REPLACE ROLLBACK SAVEPOINT SELECT UPDATE VACUUM VALUES WITH";

/// Replaces `{n}` by the size, and `{text|separator}` by that many copies of the text, in which `#` counts them.
fn expand(line: &str, size: usize) -> String {
    let mut parts = line.split('{');
    let mut text = parts.next().unwrap().to_owned();
    for part in parts {
        let (pattern, rest) = part.split_once('}').unwrap();
        match pattern.rsplit_once('|') {
            None => text += &size.to_string(),
            Some((item, "")) if !item.contains('#') => text += &item.repeat(size),
            Some((item, separator)) => {
                let items: Vec<_> = (1..=size)
                    .map(|it| item.replace('#', &it.to_string()))
                    .collect();
                text += &items.join(separator);
            }
        }
        text += rest;
    }
    text.replace("(LIST)", &format!("({}0)", "a + 1, ".repeat(2_999)))
}

/// Runs a line of a case. A line that begins with `?` may fail.
fn run_line(connection: &mut Connection, line: &str) -> Result<(), String> {
    let sql = line.trim_start_matches(['?', '>', ' ']);
    let outcome = match sql.contains(';') {
        true => connection.execute(sql),
        false => connection.query(sql, Vec::new()).map(drop),
    };
    outcome.or_else(|error| {
        if line.starts_with('?') {
            Ok(())
        } else {
            Err(error)
        }
    })
}

#[test]
fn every_statement_and_virtual_table() {
    let mut cluster = Cluster::lock();
    let cases = std::fs::read_to_string(CASES).unwrap();
    let modules = Connection::open(cluster.leader(), "probe").names("name", "pragma_module_list");
    for module in modules {
        assert!(
            cases.contains(&format!(" {module}(")),
            "no case uses the module {module}"
        );
    }
    for keyword in KEYWORDS.split_whitespace() {
        let mut statements = cases
            .lines()
            .flat_map(|it| it.trim_start_matches('?').split(';'));
        assert!(
            statements.any(|it| it.trim().starts_with(keyword)),
            "no case uses {keyword}"
        );
    }
    for case in cases.split("\n-- @ ").skip(1) {
        let (title, body) = case.split_once('\n').unwrap();
        let (name, size) = title.rsplit_once(", ").unwrap();
        cluster.check(name, size.replace('_', "").parse().unwrap(), |run| {
            let lines = body.lines().filter(|it| !it.is_empty());
            let lines = lines.map(|it| expand(it, run.size));
            let (setup, measured): (Vec<_>, Vec<_>) = lines.partition(|it| it.starts_with('>'));
            let mut connection = run.connect();
            for line in setup {
                run_line(&mut connection, &line).unwrap_or_else(|error| panic!("{name}: {error}"));
            }
            move || (measured.iter()).try_for_each(|it| run_line(&mut connection, it))
        });
    }
    cluster.finish(50);
}

#[test]
fn every_function() {
    let mut cluster = Cluster::lock();
    let signature = "name || ' ' || iif(narg < 0, 2, narg) || ' ' || (type = 's')";
    let mut probe = Connection::open(cluster.leader(), "probe");
    for function in probe.names(
        signature,
        "pragma_function_list WHERE narg <> 0 AND name GLOB '[a-z]*'",
    ) {
        let [name, count, is_scalar] = function.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{function}");
        };
        let count: usize = count.parse().unwrap();
        cluster.check(&format!("function {name}/{count}"), 1 << 20, |run| {
            // The text is valid JSON and a valid vector, and has many tokens.
            let text = format!("[{}0]", "0,".repeat(run.size / 2));
            let from = if is_scalar == "1" {
                ""
            } else {
                "FROM generate_series(1, 4)"
            };
            let calls = ["?1", "','", "'$'"].map(|other| {
                let arguments = std::iter::once("?1")
                    .chain(std::iter::repeat(other))
                    .take(count);
                format!(
                    "SELECT length({name}({})) {from}",
                    arguments.collect::<Vec<_>>().join(", ")
                )
            });
            let mut connection = run.connect();
            move || {
                // Most functions refuse such arguments.
                for sql in calls.iter().take(if count == 1 { 1 } else { 3 }) {
                    drop(connection.query(sql, vec![Value::Text(text.clone())]));
                }
                Ok(())
            }
        });
    }
    cluster.finish(150);
}
