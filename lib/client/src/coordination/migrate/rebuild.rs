//! Detects table rebuilds, whose DROP TABLE must not run foreign key actions.
//!
//! A step rebuilds a table if it drops it, and gives another table one of the names that it had: the old table is dropped
//! first and the new one renamed, or the old one is renamed first and dropped last.

use std::collections::HashMap;

use ferrolite_sql_text::lexer::{Lexeme, Scanner};
use ferrolite_sql_text::literal::identifier;

use crate::{Result, Transaction};

/// The first column of each foreign key with an action on delete, by the name of its parent.
const CHILDREN: &str = "SELECT child.name, fk.\"from\" FROM sqlite_master AS child, pragma_foreign_key_list(child.name) AS fk \
     WHERE child.type = 'table' AND fk.\"table\" = ?1 COLLATE NOCASE AND child.name <> ?1 COLLATE NOCASE AND fk.seq = 0 \
     AND fk.on_delete IN ('CASCADE', 'SET NULL', 'SET DEFAULT')";

/// A change to the names of the tables, which are in lowercase.
enum Change {
    Create(String),
    Rename(String, String),
    Drop(String),
}

impl Change {
    fn of(statement: &str) -> Option<Self> {
        let words: Vec<_> = Scanner::new(statement).take(9).collect();
        let [verb, kind, rest @ ..] = words.as_slice() else {
            return None;
        };
        let rest = match rest {
            [condition, _, exists, rest @ ..] | [condition, exists, rest @ ..]
                if condition.is("IF") && exists.is("EXISTS") =>
            {
                rest
            }
            _ => rest,
        };
        let name = |token: &Lexeme<'_>| token.value().to_ascii_lowercase();
        let (table, rest) = match rest {
            _ if !kind.is("TABLE") => return None,
            [_, dot, table, rest @ ..] if dot.is(".") => (name(table), rest),
            [table, rest @ ..] => (name(table), rest),
            [] => return None,
        };
        match rest {
            _ if verb.is("CREATE") => Some(Self::Create(table)),
            _ if verb.is("DROP") => Some(Self::Drop(table)),
            [rename, to, new, ..] if rename.is("RENAME") && to.is("TO") => {
                Some(Self::Rename(table, name(new)))
            }
            _ => None,
        }
    }
}

/// Returns the positions of the statements that drop a table in order to rebuild it, each with the table's name.
pub(super) fn drops(statements: &[(usize, &str)]) -> Vec<(usize, String)> {
    // The former names of each table, and where each name was last given. Both come with positions.
    let mut former: HashMap<String, Vec<(String, usize)>> = HashMap::new();
    let (mut given, mut dropped) = (HashMap::new(), Vec::new());
    for (at, (_, statement)) in statements.iter().enumerate() {
        let mut vacate = |table: &String| {
            let mut names = former.remove(table).unwrap_or_default();
            names.push((table.clone(), at));
            names
        };
        match Change::of(statement) {
            Some(Change::Create(table)) => drop(given.insert(table, at)),
            Some(Change::Rename(old, new)) => {
                let names = vacate(&old);
                former.insert(new.clone(), names);
                given.insert(new, at);
            }
            Some(Change::Drop(table)) => dropped.push((at, vacate(&table), table)),
            None => {}
        }
    }
    let is_reused = |(name, until): &(String, usize)| given.get(name).is_some_and(|at| at > until);
    dropped.retain(|(_, names, _)| names.iter().any(is_reused));
    let dropped = dropped.into_iter();
    dropped.map(|(at, _, table)| (at, table)).collect()
}

/// Returns a table with rows that dropping `parent` would delete or change.
pub(super) async fn affected_child(
    transaction: &mut Transaction<'_>,
    parent: &str,
) -> Result<Option<String>> {
    let keys: Vec<(String, String)> = transaction.query(CHILDREN, (parent,)).await?;
    for (child, column) in keys {
        let (table, column) = (identifier(&child), identifier(&column));
        let sql = format!("SELECT 1 FROM {table} WHERE {column} IS NOT NULL LIMIT 1");
        if transaction.query_optional::<i64>(&sql, ()).await?.is_some() {
            return Ok(Some(child));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_drop_whose_name_is_reused_is_a_rebuild() {
        for (sql, expected) in [
            (
                "CREATE TABLE n(a); DROP TABLE t; ALTER TABLE n RENAME TO T",
                &[(1, "t")][..],
            ),
            (
                "DROP TABLE IF EXISTS main.[T]; CREATE TABLE IF NOT EXISTS \"t\"(a)",
                &[(0, "t")],
            ),
            (
                "ALTER TABLE t RENAME TO o; CREATE TABLE t(a); DROP TABLE o",
                &[(2, "o")],
            ),
            (
                "DROP TABLE t; CREATE TABLE u(a); CREATE INDEX t ON u(a)",
                &[],
            ),
            ("CREATE TABLE t(a); DROP TABLE t", &[]),
            ("DROP TABLE t; ALTER TABLE u RENAME a TO t", &[]),
        ] {
            let statements: Vec<_> = ferrolite_sql_text::statements(sql).enumerate().collect();
            let found = drops(&statements);
            let found: Vec<_> = found
                .iter()
                .map(|(at, name)| (*at, name.as_str()))
                .collect();
            assert_eq!(found, expected, "{sql}");
        }
    }
}
