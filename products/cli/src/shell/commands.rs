//! The table of dot commands: their names and help text, and hints for sqlite3 commands that are not supported.

/// A command's name, its arguments as written in the help, and what it does.
pub(super) struct Entry {
    pub(super) name: &'static str,
    arguments: &'static str,
    about: &'static str,
    /// Additional text for `.help NAME`.
    details: &'static str,
    /// Whether the command exists only for sqlite3 compatibility. An ambiguous abbreviation prefers the other commands.
    is_sqlite3_compat: bool,
}

const fn entry(
    name: &'static str,
    arguments: &'static str,
    about: &'static str,
    details: &'static str,
) -> Entry {
    Entry {
        name,
        arguments,
        about,
        details,
        is_sqlite3_compat: false,
    }
}

const fn sqlite3_compat(name: &'static str, arguments: &'static str, about: &'static str) -> Entry {
    Entry {
        is_sqlite3_compat: true,
        ..entry(name, arguments, about, "")
    }
}

const ENTRIES: &[Entry] = &[
    entry(
        "cluster",
        "",
        "List the nodes, their roles and which one leads",
        "",
    ),
    entry("databases", "", "List the cluster's databases", ""),
    entry(
        "drop",
        "NAME --yes",
        "Delete the database NAME on all nodes",
        "There is no way back. Clients that have it open are told so; opened again, it is a new and\n\
         empty one. For a table there is SQL: DROP TABLE NAME;",
    ),
    entry(
        "dump",
        "[TABLE]",
        "Write the database, or one table, as SQL",
        "With --data-only it is INSERT statements and nothing else.\n\
         The SQL makes the same schema and data again, read by this shell or by sqlite3.\n\
         All of it is one consistent state. To a file: .once FILE, then .dump",
    ),
    entry(
        "exit",
        "",
        "Leave the shell (also exit, .quit and Ctrl-D)",
        "",
    ),
    entry("headers", "on|off", "Show column names", ""),
    entry(
        "help",
        "[COMMAND]",
        "Show this list, or more about one command",
        "",
    ),
    entry(
        "import",
        "FILE TABLE",
        "Load a CSV or TSV file into a table",
        super::import::options::HELP,
    ),
    entry("indexes", "[TABLE]", "List indexes", ""),
    entry("leader", "", "Show which node leads", ""),
    entry(
        "mode",
        "[MODE [TABLE]]",
        "Set how results look: .help mode lists the modes",
        "table, box and markdown draw tables; column needs only blanks. In a window that is too narrow for\n\
         them each value gets a line, as in the mode line. csv, tabs, list, json and html are for other\n\
         programs; quote writes values as SQL does, and insert INSERT statements for TABLE.",
    ),
    entry("nullvalue", "TEXT", "Show TEXT for NULL", ""),
    entry("open", "NAME", "The same as .use", ""),
    entry(
        "output",
        "[FILE]",
        "Write results to FILE; without FILE to the screen again",
        "",
    ),
    entry("quit", "", "Leave the shell", ""),
    entry(
        "read",
        "FILE",
        "Run the statements and commands in FILE",
        "",
    ),
    entry(
        "schema",
        "[TABLE]",
        "Show the CREATE statements",
        "TABLE may be a LIKE pattern: .schema 'order%'",
    ),
    entry("show", "", "Show the settings and the connection", ""),
    entry(
        "stale",
        "[MS|off]",
        "Read from any node what may be MS milliseconds old",
        "Such reads need no leader. MS may be unlimited; off reads from the leader again, and so\n\
         do writes. A node whose state is older than MS waits until it is not, or says so.",
    ),
    entry(
        "tables",
        "[PATTERN]",
        "List tables and views, all or those LIKE PATTERN",
        "",
    ),
    entry("timer", "on|off", "Show how long statements take", ""),
    entry(
        "use",
        "NAME",
        "Go to the database NAME, a new one if there is none",
        "",
    ),
    sqlite3_compat(
        "backup",
        "FILE",
        "Write the database to an SQLite file, which must be new",
    ),
    sqlite3_compat(
        "bail",
        "on|off",
        "Whether a script ends at its first error; it does",
    ),
    sqlite3_compat("cd", "DIRECTORY", "Look for files there"),
    sqlite3_compat(
        "changes",
        "on|off",
        "Show how many rows each statement changed",
    ),
    sqlite3_compat("echo", "on|off", "Show each statement before it is run"),
    sqlite3_compat("eqp", "on|off", "Show the query plan of each statement"),
    sqlite3_compat("indices", "[TABLE]", "The same as .indexes"),
    sqlite3_compat(
        "once",
        "FILE",
        "Write the next result to FILE, and no other",
    ),
    sqlite3_compat("pager", "on|off", "Show long results page by page"),
    Entry {
        details: "set NAME VALUE gives the parameter NAME a value, an SQL expression or else a text; NAME is\n\
                  as in the statement (:name, @name, $name, ?1). unset NAME and clear take them away, list shows them.",
        ..sqlite3_compat(
            "parameter",
            "set …",
            "Give a parameter of statements a value",
        )
    },
    sqlite3_compat("print", "TEXT…", "Write TEXT"),
    sqlite3_compat("save", "FILE", "The same as .backup"),
    sqlite3_compat(
        "separator",
        "TEXT [END]",
        "Write TEXT between values, and END after a row",
    ),
    sqlite3_compat("timeout", "MS", "Wait so long for other writers"),
    sqlite3_compat("version", "", "Show the versions of shell and SQL"),
    sqlite3_compat(
        "width",
        "N…",
        "Set widths of columns; -N aligns to the right",
    ),
];

/// Unsupported sqlite3 commands and their alternatives.
const UNSUPPORTED: &[(&str, &str)] = &[
    ("archive", "it is for files; tar does that"),
    ("auth", "users and their rights are those of ferrolite user"),
    ("binary", "text is written as it is, and blobs as X'…'"),
    ("check", "diff compares what .once FILE has written"),
    (
        "clone",
        "ferrolite export and ferrolite import copy a database",
    ),
    ("connection", "open another shell"),
    ("dbconfig", "there are PRAGMA statements"),
    (
        "dbinfo",
        "there are .databases, and PRAGMA page_count and its like",
    ),
    ("excel", "try .mode csv and .once FILE.csv"),
    ("expert", "there is .eqp on, which shows query plans"),
    ("explain", "EXPLAIN QUERY PLAN is shown as a tree anyway"),
    ("filectrl", "the files belong to the nodes"),
    (
        "fullschema",
        "there are .schema, and SELECT * FROM sqlite_stat1",
    ),
    ("limit", "the nodes have limits of their own"),
    ("lint", "there is .eqp on, which shows query plans"),
    ("load", "the nodes load no extensions"),
    ("log", "the nodes write logs, to their standard error"),
    ("progress", "Ctrl-C stops a statement"),
    (
        "prompt",
        "it names the database, and has a * while a transaction is open",
    ),
    (
        "recover",
        "ferrolite verify finds damage in a node's directory, and ferrolite recover founds a new cluster on one",
    ),
    (
        "restore",
        "leave the shell and run ferrolite import FILE --database NAME --replace",
    ),
    ("scanstats", "there is .eqp on, which shows query plans"),
    ("selftest", "there is PRAGMA integrity_check"),
    ("session", "ferrolite changes follows what changes"),
    (
        "sha3sum",
        "ferrolite shell NAME .dump | sha256sum does the same",
    ),
    ("shell", "use another terminal, or Ctrl-Z and fg"),
    ("stats", "there is .timer on, and ferrolite status"),
    ("system", "use another terminal, or Ctrl-Z and fg"),
    ("testcase", "diff compares what .once FILE has written"),
    ("trace", "there is .echo on"),
    ("vfsinfo", "the files belong to the nodes"),
    ("vfslist", "the files belong to the nodes"),
    ("vfsname", "the files belong to the nodes"),
];

/// The names of all commands, with their dots.
pub fn names() -> impl Iterator<Item = String> {
    ENTRIES.iter().map(|entry| format!(".{}", entry.name))
}

/// Returns the text of `.help` or `.help COMMAND`.
///
/// # Errors
/// Fails if the command does not exist.
pub fn help(command: Option<&str>) -> Result<String, String> {
    if let Some(command) = command {
        let entry = lookup(command.trim_start_matches('.'))?;
        let details = if entry.details.is_empty() {
            String::new()
        } else {
            format!("\n{}", entry.details)
        };
        return Ok(format!("{}\n{}{details}\n", usage(entry), entry.about));
    }
    let list = |sqlite3_compat: bool| -> String {
        let entries = ENTRIES
            .iter()
            .filter(|entry| entry.is_sqlite3_compat == sqlite3_compat);
        entries
            .map(|entry| format!("{:22} {}\n", usage(entry), entry.about))
            .collect()
    };
    Ok(format!(
        "{}\nFrom sqlite3:\n{}\n\
         Everything else is SQL and ends with a semicolon.\n\
         Tab completes, Ctrl-R searches the history, Ctrl-C stops a running statement.\n",
        list(false),
        list(true)
    ))
}

/// Returns a command's usage line.
pub(super) fn usage(entry: &Entry) -> String {
    format!(".{} {}", entry.name, entry.arguments)
        .trim_end()
        .to_owned()
}

/// Looks up a command by its name or a unique prefix.
pub(super) fn lookup(name: &str) -> Result<&'static Entry, String> {
    if name.is_empty() {
        return Err("a command is missing behind the dot; .help lists all".to_owned());
    }
    if let Some(entry) = ENTRIES.iter().find(|entry| entry.name == name) {
        return Ok(entry);
    }
    if let Some((_, instead)) = UNSUPPORTED.iter().find(|(known, _)| *known == name) {
        return Err(format!(".{name} is not in this shell: {instead}"));
    }
    let candidates = || ENTRIES.iter().filter(|entry| entry.name.starts_with(name));
    let own: Vec<&Entry> = candidates()
        .filter(|entry| !entry.is_sqlite3_compat)
        .collect();
    let all: Vec<&Entry> = candidates().collect();
    match (own.as_slice(), all.as_slice()) {
        ([entry], _) | (_, [entry]) => Ok(entry),
        (_, []) => {
            let start = name.get(..3);
            let mut entries = ENTRIES.iter();
            let near = entries.find(|entry| start.is_some() && entry.name.get(..3) == start);
            let near = near.map_or(String::new(), |near| format!("is .{} meant? ", near.name));
            Err(format!("unknown command .{name}; {near}.help lists all"))
        }
        _ => {
            let names: Vec<String> = all.iter().map(|entry| format!(".{}", entry.name)).collect();
            Err(format!(
                ".{name} is short for several commands: {}",
                names.join(", ")
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Every command in the help can be looked up and has its own help.
    #[test]
    fn help_and_parser_agree() {
        let all = help(None).unwrap();
        for entry in ENTRIES {
            assert!(help(Some(entry.name)).unwrap().contains(entry.about));
            assert!(lookup(entry.name).is_ok());
            assert!(all.contains(&usage(entry)));
        }
        let widest = all.lines().map(|line| line.chars().count()).max();
        assert!(widest <= Some(80), "it has to fit into a small window");
        assert!(help(Some("nope")).is_err());
    }

    /// Abbreviations keep their meaning when sqlite3 compatibility commands are added.
    #[test]
    fn short_names() {
        let name = |short: &str| lookup(short).map(|entry| entry.name);
        for (short, long) in [
            ("c", "cluster"),
            ("e", "exit"),
            ("q", "quit"),
            ("r", "read"),
            ("tab", "tables"),
            ("param", "parameter"),
            ("sep", "separator"),
            ("w", "width"),
            ("ver", "version"),
        ] {
            assert_eq!(name(short), Ok(long), "{short}");
        }
        assert!(name("s").unwrap_err().contains(".schema, .show, .stale"));
        assert!(
            name("frob")
                .unwrap_err()
                .contains("unknown command .frob; .help")
        );
        assert!(name("tabels").unwrap_err().contains("is .tables meant?"));
        assert!(name("load").unwrap_err().contains("no extensions"));
        assert!(name("").unwrap_err().contains("missing"));
    }
}
