//! The statements of a dump that are not run: file settings, and objects that are excluded or unsupported.

use std::collections::HashSet;

use crate::error::{Error, Result};
use crate::sql::Statement;
use crate::sql::dump::registered_definition;
use crate::sql::lexer::Scanner;
use crate::sql::virtual_table::VirtualTable;

/// The settings that a cluster manages itself.
const FILE_PRAGMAS: [&str; 6] = [
    "auto_vacuum",
    "encoding",
    "journal_mode",
    "locking_mode",
    "page_size",
    "secure_delete",
];
/// The errors for definitions that only SQLite or an application understands.
const UNSUPPORTED: [&str; 4] = [
    "no such module",
    "no such tokenizer",
    "no such collation",
    "no such function",
];

/// The object that a statement creates, or the table that it writes to.
#[derive(Debug)]
pub(super) struct Target {
    /// The type of a created object, in lower case.
    kind: Option<String>,
    name: String,
    virtual_table: Option<VirtualTable>,
}

impl Target {
    pub(super) fn of(sql: &str) -> Option<Self> {
        if let Some(definition) = registered_definition(sql) {
            return Self::of(&definition);
        }
        let mut words = Scanner::new(sql);
        let verb = words
            .next()
            .filter(|it| it.is_any(&["create", "insert", "replace", "delete"]))?;
        let kind =
            words.find(|it| it.is_any(&["table", "index", "view", "trigger", "into", "from"]))?;
        let mut name = words.find(|it| !it.is_any(&["if", "not", "exists"]))?;
        if words.next().is_some_and(|it| it.is(".")) {
            name = words.next()?;
        }
        Some(Self {
            kind: verb.is("create").then(|| kind.text.to_ascii_lowercase()),
            name: name.value().into_owned(),
            virtual_table: VirtualTable::parse(sql),
        })
    }

    pub(super) fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }
}

#[derive(Debug, Default)]
pub(super) struct Omissions {
    /// The names in `--without`, and whether the dump has them.
    excluded: Vec<(String, bool)>,
    /// The omitted tables and views, in lower case.
    tables: HashSet<String>,
    /// The shadow tables of excluded virtual tables. They may precede their table, so they are dropped at the end.
    pub(super) shadows: Vec<String>,
    obstacles: Vec<String>,
    /// The line on which the dump has enabled foreign keys, until that has been reported.
    foreign_keys: Option<u64>,
    warnings: Vec<String>,
}

impl Omissions {
    pub(super) fn new(without: &[String]) -> Self {
        Self {
            excluded: without.iter().map(|name| (name.clone(), false)).collect(),
            ..Self::default()
        }
    }

    /// Decides whether a statement is omitted.
    pub(super) fn omits(&mut self, statement: &Statement) -> bool {
        if self.is_setting(statement) {
            return true;
        }
        let Some(target) = Target::of(&statement.text) else {
            return false;
        };
        let mut is_excluded = false;
        for (_, is_found) in self.excluded.iter_mut().filter(|(name, _)| target.is(name)) {
            (*is_found, is_excluded) = (true, true);
        }
        if is_excluded {
            self.shadows.extend(
                target
                    .virtual_table
                    .iter()
                    .flat_map(VirtualTable::shadow_tables),
            );
            self.omit(&target);
            return true;
        }
        // The engine does not use samples.
        if target.is("sqlite_stat3") || target.is("sqlite_stat4") {
            return true;
        }
        if target.kind.is_none() {
            return self.tables.contains(&target.name.to_ascii_lowercase());
        }
        target.is("sqlite_sequence")
            || target.is("sqlite_stat1")
            || self.is_dependent(statement, &target)
    }

    fn is_setting(&mut self, statement: &Statement) -> bool {
        let mut words = Scanner::new(&statement.text)
            .filter(|it| !it.is_any(&["main", ".", "=", "(", ")", ";"]));
        let Some(verb) = words.next() else {
            return false;
        };
        if verb.is_any(&["insert", "replace", "update", "delete"])
            && let Some(line) = self.foreign_keys.take()
        {
            self.warnings.push(format!(
                "line {line}: ignored PRAGMA foreign_keys; an import neither checks foreign keys nor runs their actions"
            ));
        }
        if !verb.is("pragma") {
            return verb.is("vacuum") && words.next().is_none();
        }
        let (Some(name), Some(value)) = (words.next(), words.next()) else {
            return false;
        };
        if name.is("foreign_keys") {
            let is_on = ["on", "1", "true", "yes"]
                .iter()
                .any(|it| value.inner().eq_ignore_ascii_case(it));
            self.foreign_keys = is_on.then_some(statement.line);
        }
        let is_managed = name.is_any(&FILE_PRAGMAS);
        if is_managed {
            self.warnings.push(format!(
                "line {}: ignored PRAGMA {}, which the cluster manages",
                statement.line, name.text
            ));
        }
        is_managed
    }

    /// Omits a definition that uses an omitted table. Only the table's own indexes and triggers are no obstacle.
    fn is_dependent(&mut self, statement: &Statement, target: &Target) -> bool {
        let words = || Scanner::new(&statement.text);
        let used = words().zip(words().skip(1)).find(|(before, name)| {
            before.is_any(&["on", "from", "join", "into", "update"])
                && self.tables.contains(&name.value().to_ascii_lowercase())
        });
        let Some((before, table)) = used.filter(|_| target.kind.as_deref() != Some("table")) else {
            return false;
        };
        let owner = words().find(|it| it.is_any(&["on", "as"]));
        if owner.is_none_or(|on| on.start != before.start) {
            self.add_obstacle(
                target,
                statement.line,
                &format!("it uses {}, which is excluded", table.value()),
            );
        }
        true
    }

    /// Records a failed statement if it defines an unsupported object, and returns whether it does.
    pub(super) fn is_obstacle(&mut self, statement: &Statement, message: &str) -> bool {
        let target = Target::of(&statement.text).filter(|it| it.kind.is_some());
        let target = target.filter(|_| UNSUPPORTED.iter().any(|it| message.starts_with(it)));
        target
            .inspect(|it| self.add_obstacle(it, statement.line, message))
            .is_some()
    }

    fn add_obstacle(&mut self, target: &Target, line: u64, reason: &str) {
        let prefix = if target.virtual_table.is_some() {
            "virtual "
        } else {
            ""
        };
        let kind = target.kind.as_deref().unwrap_or_default();
        self.obstacles.push(format!(
            "{prefix}{kind} {} (line {line}): {reason}",
            target.name
        ));
        self.omit(target);
    }

    fn omit(&mut self, target: &Target) {
        if matches!(target.kind.as_deref(), Some("table" | "view")) {
            self.tables.insert(target.name.to_ascii_lowercase());
        }
    }

    /// Returns the warnings, or fails if the user has not allowed the omissions.
    pub(super) fn finish(mut self, dump: &str, skip_unsupported: bool) -> Result<Vec<String>> {
        if let Some((name, _)) = self.excluded.iter().find(|(_, is_found)| !is_found) {
            return Err(Error::input(format!(
                "cannot exclude {name}: {dump} has no object with that name"
            )));
        }
        if !skip_unsupported && !self.obstacles.is_empty() {
            return Err(Error::advised(
                format!(
                    "{dump} has objects that are not supported:\n  {}",
                    self.obstacles.join("\n  ")
                ),
                "--skip-unsupported imports everything else; --without NAME skips one object",
            ));
        }
        self.warnings
            .extend(self.obstacles.iter().map(|it| format!("skipped {it}")));
        Ok(self.warnings)
    }
}
