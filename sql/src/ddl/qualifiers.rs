//! Renaming the references that the engine misses when it renames a table or a column.
//!
//! ```sql
//! CREATE INDEX waiting ON job(id) WHERE job.done = 0
//! CREATE VIEW open AS SELECT main.job.id FROM job
//! CREATE INDEX by_id ON job('id')
//! ```

use ferrolite_sql_text::lexer::{Lexeme, Scanner};
use ferrolite_sql_text::literal;
use turso_parser::ast::Name;

/// A qualified name: `[database.]table.column`.
pub(super) struct Path<'t> {
    pub(super) database: Option<Lexeme<'t>>,
    pub(super) table: Lexeme<'t>,
    pub(super) column: Lexeme<'t>,
}

impl Path<'_> {
    /// Whether it names this column of a trigger's NEW or OLD row.
    pub(super) fn is_of_row(&self, column: &str) -> bool {
        self.database.is_none()
            && (is_named(&self.table, "new") || is_named(&self.table, "old"))
            && is_named(&self.column, column)
    }
}

/// Returns all qualified names in `sql`. `database.table` has the same form and is included.
pub(super) fn paths(sql: &str) -> Vec<Path<'_>> {
    let all: Vec<Lexeme<'_>> = Scanner::new(sql).collect();
    let (mut rest, mut found) = (all.as_slice(), Vec::new());
    loop {
        let (database, table, column) = match rest {
            [database, dot, table, second, column, after @ ..] if dot.is(".") && second.is(".") => {
                rest = after;
                (Some(*database), *table, *column)
            }
            [table, dot, column, after @ ..] if dot.is(".") => {
                rest = after;
                (None, *table, *column)
            }
            [_, after @ ..] => {
                rest = after;
                continue;
            }
            [] => return found,
        };
        found.push(Path {
            database,
            table,
            column,
        });
    }
}

/// The columns of a table's keys or of an index that are named in single quotes, as in `PRIMARY KEY ('id')`.
pub(super) fn key_strings(sql: &str, is_index: bool) -> Vec<Lexeme<'_>> {
    let all: Vec<Lexeme<'_>> = Scanner::new(sql).collect();
    // For each open parenthesis, whether it encloses the columns of a key.
    let mut open: Vec<bool> = Vec::new();
    let mut is_first = true;
    let mut found = Vec::new();
    for window in all.windows(3) {
        let [before, token, after] = window else {
            continue;
        };
        let is_whole = (before.is("(") || before.is(","))
            && [",", ")", "asc", "desc", "collate", "autoincrement"]
                .iter()
                .any(|it| after.is(it));
        if token.is("(") {
            open.push(is_index && is_first || before.is("key") || before.is("unique"));
            is_first = false;
        } else if token.is(")") {
            open.pop();
        } else if token.text.starts_with('\'') && is_whole && open.last() == Some(&true) {
            found.push(*token);
        }
    }
    found
}

pub(super) fn is_named(token: &Lexeme<'_>, name: &str) -> bool {
    token.value().eq_ignore_ascii_case(name)
}

/// The text with `name` in place of some of its tokens, which are given in order. It is quoted where SQLite would quote it.
pub(super) fn replaced<'t>(
    sql: &str,
    tokens: impl Iterator<Item = Lexeme<'t>>,
    name: &Name,
    is_table: bool,
) -> String {
    let (mut changed, mut at) = (String::with_capacity(sql.len()), 0);
    for token in tokens {
        changed.push_str(sql.get(at..token.start).unwrap_or_default());
        if is_table || name.quoted() || token.is_quoted() {
            changed.push_str(&literal::identifier(name.as_str()));
        } else {
            changed.push_str(name.as_str());
        }
        at = token.end();
    }
    changed + sql.get(at..).unwrap_or_default()
}
