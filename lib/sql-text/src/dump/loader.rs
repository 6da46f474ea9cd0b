//! Repair of dumps that contain both the rows of a virtual table and the rows of its shadow tables.
//!
//! rqlite and Python's `iterdump` write such dumps, and SQLite cannot load them. The shadow tables take precedence,
//! because only they have the rowids, the settings and the index of a contentless table.
//!
//! | The dump | Repair |
//! |---|---|
//! | inserts a virtual table into `sqlite_master`, and then inserts rows into that table | the rows are skipped |
//! | creates a virtual table, and then inserts rows that the table cannot accept | the rows are skipped |
//! | creates a virtual table, and then creates and fills its shadow tables | the existing shadow tables are emptied |
//!
//! Only a transaction that begins with `BEGIN TRANSACTION` is repaired, and only after a statement that fails in SQLite.
//! In such a transaction, the shadow tables of libSQL's vector indexes are also skipped.

use std::borrow::Cow;

use super::registered_definition;
use super::vector_shadows::VectorShadows;
use crate::lexer::{Lexeme, Scanner};
use crate::literal;
use crate::virtual_table::VirtualTable;

/// Adapts the statements of a script, so that dumps of rqlite and Python load although they contain virtual tables.
#[derive(Debug, Default)]
pub struct Loader {
    in_dump: bool,
    /// The table whose rows are skipped if they follow immediately.
    skipped: Option<String>,
    /// The virtual tables that the transaction has created.
    created: Vec<Created>,
    vector_shadows: VectorShadows,
}

#[derive(Debug)]
struct Created {
    table: VirtualTable,
    /// The shadow tables that the script has created again. They are emptied at the first row for any of them, so a
    /// script with only definitions leaves the table usable.
    repeated: Vec<String>,
    has_rows: bool,
}

impl Loader {
    /// Returns the statements to run instead of the next statement of the script, or `None` to run it unchanged. The
    /// loader must be replaced if a statement fails.
    pub fn adapt(&mut self, sql: &str) -> Option<Vec<String>> {
        let mut tokens = Scanner::new(sql);
        let (first, second) = (tokens.next()?, tokens.next()?);
        let skipped = self.skipped.take();
        if first.is_any(&["begin", "commit", "end", "rollback", "drop", "alter"]) {
            self.created.clear();
            self.vector_shadows = VectorShadows::default();
            self.in_dump = first.is("begin") && second.is("transaction");
        }
        let name = tokens.next().filter(|_| self.in_dump)?;
        if self.vector_shadows.owns(sql) {
            return Some(Vec::new());
        }
        if first.is("insert") && second.is("into") {
            let is_dumped_row = name.is_quoted() && tokens.next()?.is("values");
            if is_dumped_row && skipped.as_deref().map(Cow::from) == Some(name.value()) {
                self.skipped = skipped;
                return Some(Vec::new());
            }
            return self.insert(sql, &name.value());
        }
        if first.is("create") && second.is("table") {
            return self.create_shadow(sql, name);
        }
        let table = VirtualTable::parse(sql)?;
        self.skipped = rejects_rows(&table).then(|| table.name().to_owned());
        self.created.push(Created {
            table,
            repeated: Vec::new(),
            has_rows: false,
        });
        None
    }

    fn insert(&mut self, sql: &str, table: &str) -> Option<Vec<String>> {
        if let Some(definition) = registered_definition(sql) {
            self.skipped = Some(VirtualTable::parse(&definition)?.name().to_owned());
            return None;
        }
        let mut created = self.created.iter_mut();
        let owner = created.find(|it| it.repeated.iter().any(|name| name == table))?;
        owner.has_rows = true;
        Some(owner.empty_shadows().chain([sql.to_owned()]).collect())
    }

    fn create_shadow(&mut self, sql: &str, name: Lexeme<'_>) -> Option<Vec<String>> {
        let mut created = self.created.iter_mut();
        let owner = created.find(|it| name.is_quoted() && it.table.has_shadow(&name.value()))?;
        let mut statements = vec![format!(
            "CREATE TABLE IF NOT EXISTS {}",
            sql.get(name.start..)?
        )];
        owner.repeated.push(name.value().into_owned());
        if owner.has_rows {
            statements.extend(owner.empty_shadows());
        }
        Some(statements)
    }
}

impl Created {
    fn empty_shadows(&mut self) -> impl Iterator<Item = String> {
        let names = self.repeated.drain(..);
        names.map(|name| format!("DELETE FROM {};", literal::identifier(&name)))
    }
}

/// Returns whether every INSERT without a rowid fails.
fn rejects_rows(table: &VirtualTable) -> bool {
    let lacks_content = table.option("content").is_some();
    match table.module() {
        "fts4" => lacks_content,
        "fts5" => lacks_content && table.option("columnsize") == Some("0"),
        module => matches!(module, "fts5vocab" | "fts4aux"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn adapted(script: &str) -> String {
        let mut loader = Loader::default();
        let adapt = |sql: &str| {
            loader
                .adapt(sql)
                .map_or_else(|| sql.to_owned(), |all| all.concat())
        };
        script.split_inclusive(';').map(adapt).collect()
    }

    #[test]
    fn only_new_shadow_tables_with_dumped_rows_are_emptied() {
        let begin = "BEGIN TRANSACTION;CREATE VIRTUAL TABLE f USING fts5(a);";
        let (create, insert) = (
            "CREATE TABLE 'f_data'(a);",
            "INSERT INTO \"f_data\" VALUES(1);",
        );
        let empties = |script: &[&str]| adapted(&script.concat()).matches("DELETE").count();
        assert_eq!(empties(&[begin, create, insert, insert]), 1);
        assert_eq!(empties(&[begin, create]), 0);
        assert_eq!(empties(&[begin, insert]), 0);
        assert_eq!(
            empties(&[begin, "COMMIT;BEGIN TRANSACTION;", create, insert]),
            0
        );
    }
}
