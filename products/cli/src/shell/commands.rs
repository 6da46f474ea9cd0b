//! The table of dot commands: their names and help text, and hints for sqlite3 commands that are not supported.

/// A command and its help.
pub(super) struct Entry {
    /// The name with its dot, and the arguments.
    pub(super) usage: &'static str,
    about: &'static str,
    /// Additional text for `.help NAME`.
    details: &'static str,
    /// Whether the command exists only for sqlite3 compatibility. An ambiguous abbreviation prefers the other commands.
    is_sqlite3_compat: bool,
    /// The length of the shortest abbreviation, so that a new command leaves existing abbreviations unambiguous.
    min_prefix: usize,
}

const fn entry(usage: &'static str, about: &'static str) -> Entry {
    Entry {
        usage,
        about,
        details: "",
        is_sqlite3_compat: false,
        min_prefix: 1,
    }
}

const fn sqlite3_compat(usage: &'static str, about: &'static str) -> Entry {
    Entry {
        is_sqlite3_compat: true,
        ..entry(usage, about)
    }
}

const fn detailed(usage: &'static str, about: &'static str, details: &'static str) -> Entry {
    Entry {
        details,
        ..entry(usage, about)
    }
}

impl Entry {
    pub(super) fn name(&self) -> &'static str {
        self.usage.split(['.', ' ']).nth(1).unwrap_or_default()
    }
}

const ENTRIES: &[Entry] = &[
    entry(".cluster", "List the nodes, their roles and the leader"),
    entry(".databases", "List the cluster's databases"),
    detailed(
        ".drop NAME --yes",
        "Delete the database NAME on all nodes",
        "This cannot be undone. Clients that have the database open receive an error; reopening it creates\nan \
         empty database. To delete a table, use DROP TABLE NAME;",
    ),
    detailed(
        ".dump [TABLE]",
        "Dump the database, or one table, as SQL",
        "With --data-only, only INSERT statements are written.\nThe output recreates the schema and data in this \
         shell or in sqlite3.\nThe dump is a consistent snapshot. To write it to a file: .once FILE, then .dump",
    ),
    Entry {
        min_prefix: 2,
        ..detailed(
            ".edit",
            "Change the last statement in your text editor",
            "The editor is VISUAL, EDITOR or vi. Its text returns to the prompt, where Enter runs it.",
        )
    },
    entry(".exit", "Leave the shell (also exit, .quit and Ctrl-D)"),
    entry(".headers on|off", "Show column names"),
    entry(
        ".help [COMMAND]",
        "Show this list, or the help for one command",
    ),
    detailed(
        ".import FILE TABLE",
        "Load a CSV, TSV, JSON or xlsx file into a table",
        super::import::options::HELP,
    ),
    entry(".indexes [TABLE]", "List indexes"),
    entry(".leader", "Show the current leader"),
    detailed(
        ".mode [MODE [TABLE]]",
        "Set the output mode; .help mode lists the modes",
        "table, box and markdown draw tables; column aligns with spaces. If the terminal is too narrow,\nthey fall \
         back to line mode. csv, tabs, list, json and html are for other programs.\nquote writes SQL literals, and \
         insert writes INSERT statements for TABLE.\nspreadsheet is CSV in which no text runs as a formula.",
    ),
    entry(".nullvalue TEXT", "Show TEXT for NULL"),
    entry(".open NAME", "Alias for .use"),
    entry(
        ".output [FILE]",
        "Write results to FILE, or to standard output again",
    ),
    entry(".quit", "Leave the shell"),
    entry(".read FILE", "Run the statements and commands in FILE"),
    detailed(
        ".schema [TABLE]",
        "Show the CREATE statements",
        "TABLE may be a LIKE pattern: .schema 'order%'",
    ),
    entry(".show", "Show the settings and the connection"),
    detailed(
        ".stale [MS|off]",
        "Allow reads from any node, at most MS ms stale",
        "Stale reads need no leader. MS may be unlimited; off reads from the leader again. Writes always\ngo to \
         the leader. A node that lags by more than MS waits to catch up, or returns an error.\n\
         With 0, reads on any node are linearizable and need a leader.",
    ),
    Entry {
        min_prefix: 4,
        ..entry(".status", "Show the health of the cluster and its nodes")
    },
    entry(
        ".tables [PATTERN]",
        "List tables and views, all or those LIKE PATTERN",
    ),
    entry(".timer on|off", "Show how long statements take"),
    entry(
        ".use NAME",
        "Switch to the database NAME, creating it if needed",
    ),
    sqlite3_compat(".backup FILE", "Export the database to a new SQLite file"),
    sqlite3_compat(
        ".bail on|off",
        "Stop a script at its first error (default: on)",
    ),
    sqlite3_compat(".cd DIRECTORY", "Change the working directory"),
    sqlite3_compat(
        ".changes on|off",
        "Show how many rows each statement changed",
    ),
    sqlite3_compat(".echo on|off", "Show each statement before it is run"),
    sqlite3_compat(".eqp on|off", "Show the query plan of each statement"),
    sqlite3_compat(".indices [TABLE]", "Alias for .indexes"),
    sqlite3_compat(".once FILE", "Write only the next result to FILE"),
    sqlite3_compat(".pager on|off", "Show long results page by page"),
    Entry {
        details: "set NAME VALUE binds NAME to an SQL expression, or else to a string. Write NAME as in the\nstatement \
         (:name, @name, $name, ?1). unset NAME and clear remove bindings; list shows them.",
        ..sqlite3_compat(".parameter set …", "Bind a value to a statement parameter")
    },
    sqlite3_compat(".print TEXT…", "Print TEXT"),
    sqlite3_compat(".save FILE", "Alias for .backup"),
    sqlite3_compat(
        ".separator TEXT [END]",
        "Set the column separator and the row separator",
    ),
    sqlite3_compat(".timeout MS", "Set the busy timeout, in milliseconds"),
    sqlite3_compat(".version", "Show the Ferrolite and SQLite versions"),
    sqlite3_compat(".width N…", "Set column widths; -N aligns to the right"),
];

/// Returns the alternative to an unsupported command of sqlite3.
fn alternative(name: &str) -> Option<&'static str> {
    Some(match name {
        "archive" => "use tar to archive files",
        "auth" => "use ferrolite user to manage users and permissions",
        "binary" => "text is written unchanged, and blobs as X'…'",
        "check" | "testcase" => "write results with .once FILE and compare them with diff",
        "clone" => "ferrolite export and ferrolite import copy a database",
        "connection" => "open another shell",
        "dbconfig" => "use PRAGMA statements",
        "dbinfo" => "use .databases, or pragmas such as PRAGMA page_count",
        "excel" => "try .mode csv and .once FILE.csv",
        "expert" | "lint" | "scanstats" => "use .eqp on to show query plans",
        "explain" => "EXPLAIN QUERY PLAN is always shown as a tree",
        "filectrl" | "vfsinfo" | "vfslist" | "vfsname" => "database files are managed by the nodes",
        "fullschema" => "use .schema and SELECT * FROM sqlite_stat1",
        "limit" => "limits are configured on the nodes",
        "load" => "extensions are not supported",
        "log" => "the nodes log to their standard error",
        "progress" => "Ctrl-C stops a statement",
        "prompt" => "the prompt shows the database name, and a * while a transaction is open",
        "recover" => {
            "use ferrolite verify to check a data directory, and ferrolite recover to create a new cluster from one"
        }
        "restore" => "leave the shell and run ferrolite import FILE --database NAME --replace",
        "selftest" => "use PRAGMA integrity_check",
        "session" => "use ferrolite changes to stream row changes",
        "sha3sum" => "use ferrolite shell NAME .dump | sha256sum",
        "shell" | "system" => "use another terminal, or Ctrl-Z and fg",
        "stats" => "use .timer on or .status",
        "trace" => "use .echo on",
        _ => return None,
    })
}

/// The names of all commands, with their dots.
pub fn names() -> impl Iterator<Item = String> {
    ENTRIES.iter().map(|entry| format!(".{}", entry.name()))
}

/// Returns the text of `.help` or `.help COMMAND`.
///
/// # Errors
/// Fails if the command does not exist.
pub fn help(command: Option<&str>) -> Result<String, String> {
    if let Some(command) = command {
        let entry = lookup(command.trim_start_matches('.'))?;
        let lines = [entry.usage, entry.about, entry.details];
        return Ok(format!("{}\n", lines.join("\n").trim_end()));
    }
    let list = |sqlite3_compat: bool| -> String {
        let entries = ENTRIES
            .iter()
            .filter(|entry| entry.is_sqlite3_compat == sqlite3_compat);
        entries
            .map(|entry| format!("{:22} {}\n", entry.usage, entry.about))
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

/// Looks up a command by its name or a unique prefix.
pub(super) fn lookup(name: &str) -> Result<&'static Entry, String> {
    if name.is_empty() {
        return Err("expected a command after the dot; .help lists the commands".to_owned());
    }
    if let Some(entry) = ENTRIES.iter().find(|entry| entry.name() == name) {
        return Ok(entry);
    }
    if let Some(instead) = alternative(name) {
        return Err(format!(".{name} is not supported: {instead}"));
    }
    let fits = |entry: &&Entry| entry.name().starts_with(name) && name.len() >= entry.min_prefix;
    let all: Vec<&Entry> = ENTRIES.iter().filter(fits).collect();
    let mut own = all.clone();
    own.retain(|entry| !entry.is_sqlite3_compat);
    match (own.as_slice(), all.as_slice()) {
        ([entry], _) | (_, [entry]) => Ok(entry),
        (_, []) => {
            let start = name.get(..3);
            let mut entries = ENTRIES.iter();
            let near = entries.find(|entry| start.is_some() && entry.name().get(..3) == start);
            let near = near.map_or(String::new(), |near| {
                format!("did you mean .{}? ", near.name())
            });
            Err(format!(
                "unknown command .{name}; {near}.help lists the commands"
            ))
        }
        _ => {
            let names: Vec<&str> = all.iter().map(|entry| entry.name()).collect();
            Err(format!(".{name} is ambiguous: .{}", names.join(", .")))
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
            assert!(help(Some(entry.name())).unwrap().contains(entry.about));
            assert!(lookup(entry.name()).is_ok());
            assert!(all.contains(entry.usage));
        }
        let widest = all.lines().map(|line| line.chars().count()).max();
        assert!(widest <= Some(80), "it has to fit into a small window");
        assert!(help(Some("nope")).is_err());
    }

    /// Abbreviations keep their meaning when sqlite3 compatibility commands are added.
    #[test]
    fn short_names() {
        let name = |short: &str| lookup(short).map(|entry| entry.name());
        for (short, long) in [
            ("c", "cluster"),
            ("e", "exit"),
            ("q", "quit"),
            ("r", "read"),
            ("sta", "stale"),
            ("stat", "status"),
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
        assert!(
            name("tabels")
                .unwrap_err()
                .contains("did you mean .tables?")
        );
        assert!(name("load").unwrap_err().contains("extensions are not"));
        assert!(name("").unwrap_err().contains("expected a command"));
    }
}
