//! SQL dump generation, for the shell's `.dump` and for `/db/backup?fmt=sql`.
//!
//! The layout follows sqlite3's `.dump`: one transaction with foreign keys off, so that the order of tables and rows
//! does not matter. Tables come first, each with its rows, then views, then indexes and triggers, so that no trigger
//! fires during the load and an INSTEAD OF trigger finds its view. The caller reads the database; this module decides
//! what to write.

mod loader;
mod vector_shadows;

use std::collections::{HashMap, HashSet};

use crate::lexer::{Lexeme, LexemeKind, Scanner, closed, tokens};
use crate::literal;
use crate::virtual_table::VirtualTable;

pub use loader::Loader;

/// The first lines of a dump.
pub const BEGIN: &str = "PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n";
/// The last line of a complete dump.
pub const COMMIT: &str = "COMMIT;\n";

/// The settings that an application stores in the header of its database. A dump of the whole database has them.
pub const HEADER_PRAGMAS: [&str; 2] = ["user_version", "application_id"];

/// Returns the statement that restores one of the [`HEADER_PRAGMAS`], or nothing for its default.
pub fn header_pragma(name: &str, value: i64) -> String {
    match value {
        0 => String::new(),
        _ => format!("PRAGMA {name}={value};\n"),
    }
}

/// The prefix of the engine's own tables, whose content is also in tables that SQLite knows.
const ENGINE_PREFIX: &str = "__turso_internal_";
/// The maximum size of the text and blobs in one statement. `/db/load` holds each statement in memory and limits its
/// size.
const STATEMENT_BYTES: usize = 8 << 20;
/// Values up to this size stay in their INSERT. Even 2,000 columns of them fit into [`STATEMENT_BYTES`].
const INLINE_BYTES: usize = 4 << 10;

/// A row of `sqlite_schema`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// `table`, `index`, `view` or `trigger`.
    pub kind: String,
    /// The object's name.
    pub name: String,
    /// The object's definition. Automatic indexes have none.
    pub sql: Option<String>,
}

impl Entry {
    /// Returns whether the entry is an ordinary table that is neither internal nor virtual.
    pub fn is_user_table(&self) -> bool {
        let is_internal = self.name.starts_with("sqlite_") || self.name.starts_with(ENGINE_PREFIX);
        self.kind == "table" && self.sql.is_some() && !is_internal && !self.is_virtual()
    }

    fn is_virtual(&self) -> bool {
        let sql = self.sql.as_deref().unwrap_or_default();
        let second = tokens(sql).nth(1);
        second.is_some_and(|word| word.is_keyword(sql, "virtual"))
    }

    fn has_keyword(&self, keyword: &str) -> bool {
        let sql = self.sql.as_deref().unwrap_or_default();
        tokens(sql).any(|token| token.is_keyword(sql, keyword))
    }
}

/// Returns the entries that are marked as selected, and the shadow tables of the virtual tables among them.
pub fn select(entries: Vec<(Entry, bool)>) -> Vec<Entry> {
    let selected = entries.iter().filter(|(_, is_selected)| *is_selected);
    let mut shadows = HashSet::new();
    for table in selected.filter_map(|(entry, _)| VirtualTable::parse(entry.sql.as_ref()?)) {
        shadows.extend(table.shadow_tables().map(|name| name.to_ascii_lowercase()));
    }
    let entries = entries.into_iter().filter(|(entry, is_selected)| {
        *is_selected || entry.kind == "table" && shadows.contains(&entry.name.to_ascii_lowercase())
    });
    entries.map(|(entry, _)| entry).collect()
}

/// Returns the tables whose rowids must be dumped as an additional column, each with a name for that column.
///
/// A search index refers to the rows of other tables by rowid, so a dump with a virtual table preserves all rowids.
pub fn rowid_columns(entries: &[Entry]) -> HashMap<&str, &'static str> {
    if !entries.iter().any(Entry::is_virtual) {
        return HashMap::new();
    }
    let tables = entries.iter().filter(|entry| entry.is_user_table());
    tables
        .filter_map(|table| Some((&*table.name, hidden_rowid(table.sql.as_ref()?)?)))
        .collect()
}

/// Returns a name for the rowid of a table, unless the table has none or plainly declares an alias for it.
fn hidden_rowid(definition: &str) -> Option<&'static str> {
    let tokens: Vec<_> = Scanner::new(definition).collect();
    let mut rests = (0..tokens.len()).filter_map(|start| tokens.get(start..));
    let is_dumped = rests.any(|rest| match rest {
        [without, rowid, ..] if without.is("without") && rowid.is("rowid") => true,
        // A cluster marks a WITHOUT ROWID table with the name of its primary key.
        [constraint, name, ..] if constraint.is("constraint") => {
            name.inner().ends_with("without rowid")
        }
        [before, _, kind, primary, _, order, ..] => {
            before.is_any(&["(", ","])
                && kind.is("integer")
                && primary.is("primary")
                && !order.is("desc")
        }
        _ => false,
    });
    let is_free = |name: &&str| {
        !tokens
            .iter()
            .any(|it| it.inner().eq_ignore_ascii_case(name))
    };
    ["rowid", "_rowid_", "oid"]
        .into_iter()
        .find(is_free)
        .filter(|_| !is_dumped)
}

/// A part of a dump.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step<'e> {
    /// Statements to write as they are.
    Sql(String),
    /// The rows of this table, to be written with [`Inserts`].
    Rows(&'e str),
}

/// Returns the steps of a dump between [`BEGIN`] and [`COMMIT`]. `entries` must be in creation order.
pub fn plan(entries: &[Entry]) -> Vec<Step<'_>> {
    let sql = |text: &str| Step::Sql(text.to_owned());
    let definition = |entry: &Entry| Some(Step::Sql(format!("{};\n", closed(entry.sql.as_ref()?))));
    let user_tables = || entries.iter().filter(|entry| entry.is_user_table());
    let has_table = |name: &str| entries.iter().any(|entry| entry.name == name);

    let mut steps = Vec::new();
    for table in user_tables() {
        steps.extend(definition(table));
        steps.push(Step::Rows(&table.name));
    }
    // Stored rows may violate a CHECK that depends on the date, or that was ignored when they were written.
    if user_tables().any(|table| table.has_keyword("check")) {
        steps.insert(0, sql("PRAGMA ignore_check_constraints=ON;\n"));
        steps.push(sql("PRAGMA ignore_check_constraints=OFF;\n"));
    }
    // `sqlite_sequence` outlives the last AUTOINCREMENT table, but only such a table creates it.
    if has_table("sqlite_sequence") && user_tables().any(|table| table.has_keyword("autoincrement"))
    {
        steps.push(sql("DELETE FROM sqlite_sequence;\n"));
        steps.push(Step::Rows("sqlite_sequence"));
    }
    // ANALYZE creates the table. The engine also adds a row about the schema table.
    if has_table("sqlite_stat1") {
        steps.push(sql(
            "ANALYZE sqlite_schema;\nDELETE FROM sqlite_stat1 WHERE tbl='sqlite_schema';\n",
        ));
        steps.push(Step::Rows("sqlite_stat1"));
    }
    // Creating a virtual table would also create its shadow tables, which are dumped as ordinary tables.
    let virtual_tables = entries.iter().filter(|entry| entry.is_virtual());
    let registrations: Vec<String> = virtual_tables.map(registration).collect();
    if !registrations.is_empty() {
        let registrations = registrations.concat();
        steps.push(Step::Sql(format!(
            "PRAGMA writable_schema=ON;\n{registrations}PRAGMA writable_schema=RESET;\n"
        )));
    }
    let views = entries.iter().filter(|entry| entry.kind == "view");
    let others = entries.iter();
    let others = others.filter(|entry| matches!(&*entry.kind, "index" | "trigger"));
    steps.extend(views.chain(others).filter_map(definition));
    steps
}

fn registration(table: &Entry) -> String {
    let name = literal::text(&table.name);
    let sql = literal::text(table.sql.as_deref().unwrap_or_default());
    format!(
        "INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table',{name},{name},0,{sql});\n"
    )
}

/// If the first statement of `sql` is the INSERT with which a dump adds a virtual table to `sqlite_schema`, returns the
/// table's definition.
pub fn registered_definition(sql: &str) -> Option<String> {
    fn expect(tokens: &mut Scanner<'_>, words: &str) -> Option<()> {
        let is_next = |word| {
            tokens
                .next()
                .is_some_and(|it| it.inner().eq_ignore_ascii_case(word))
        };
        words.split(' ').all(is_next).then_some(())
    }
    fn string<'t>(tokens: &mut Scanner<'t>, then: &str) -> Option<Lexeme<'t>> {
        let token = tokens.next().filter(|it| it.kind == LexemeKind::Quoted)?;
        expect(tokens, then).map(|()| token)
    }
    let tokens = &mut Scanner::new(sql);
    expect(tokens, "insert into")?;
    let target = tokens.next()?.inner();
    ["sqlite_schema", "sqlite_master"]
        .iter()
        .find(|it| it.eq_ignore_ascii_case(target))?;
    expect(
        tokens,
        "( type , name , tbl_name , rootpage , sql ) values ( table ,",
    )?;
    let names = [string(tokens, ",")?, string(tokens, ", 0 ,")?];
    let definition = string(tokens, ")")?.value();
    let table = VirtualTable::parse(&definition)?;
    let is_valid = names
        .iter()
        .all(|name| name.value().eq_ignore_ascii_case(table.name()))
        && tokens.next().is_none_or(|token| token.is(";"));
    is_valid.then(|| definition.into_owned())
}

/// A stored value.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Cell<'v> {
    /// NULL.
    Null,
    /// An integer.
    Integer(i64),
    /// A double.
    Real(f64),
    /// Text, which in a file from SQLite need not be UTF-8.
    Text(&'v [u8]),
    /// A blob.
    Blob(&'v [u8]),
}

impl<'v> Cell<'v> {
    fn bytes(self) -> &'v [u8] {
        match self {
            Self::Text(bytes) | Self::Blob(bytes) => bytes,
            Self::Null | Self::Integer(_) | Self::Real(_) => &[],
        }
    }

    fn literal(self) -> String {
        match self {
            Self::Null => "NULL".to_owned(),
            Self::Integer(integer) => integer.to_string(),
            Self::Real(real) => literal::real_in_script(real),
            Self::Text(bytes) => match std::str::from_utf8(bytes) {
                Ok(text) => literal::text_in_script(text),
                Err(_) => format!("CAST({} AS TEXT)", literal::blob(bytes)),
            },
            Self::Blob(bytes) => literal::blob(bytes),
        }
    }
}

/// Writes the INSERT statements of one table.
#[derive(Debug, Clone)]
pub struct Inserts {
    prefix: String,
    /// The temporary table in which the values of an oversized row are assembled.
    parts: String,
}

impl Inserts {
    /// Creates a writer for `table`. `columns` is the list of quoted column names, which is needed only if the table
    /// has generated columns or its [rowids](rowid_columns) are dumped.
    pub fn new(table: &str, columns: Option<&str>) -> Self {
        let columns = columns.map_or_else(String::new, |columns| format!("({columns})"));
        Self {
            prefix: format!(
                "INSERT INTO {}{columns} VALUES(",
                literal::identifier(table)
            ),
            // Derived from the table's name, so that it cannot shadow that table.
            parts: format!("temp.{}", literal::identifier(&format!("{table} parts"))),
        }
    }

    /// Appends the statements that insert a row.
    pub fn write(&self, out: &mut String, row: &[Cell<'_>]) {
        let bytes: usize = row.iter().map(|cell| cell.bytes().len()).sum();
        if bytes <= STATEMENT_BYTES {
            return self.insert(out, row.iter().map(|cell| cell.literal()));
        }
        let parts = &self.parts;
        out.push_str(&format!(
            "CREATE TABLE {parts}(n INTEGER PRIMARY KEY, part BLOB);\n"
        ));
        let mut count = 0;
        let values = row.iter().map(|cell| self.stage(out, *cell, &mut count));
        let values: Vec<String> = values.collect();
        self.insert(out, values.into_iter());
        out.push_str(&format!("DROP TABLE {parts};\n"));
    }

    fn insert(&self, out: &mut String, values: impl Iterator<Item = String>) {
        out.push_str(&self.prefix);
        for (index, value) in values.enumerate() {
            if index > 0 {
                out.push(',');
            }
            out.push_str(&value);
        }
        out.push_str(");\n");
    }

    /// Inserts a large value into the temporary table in parts, and returns the expression that joins them.
    fn stage(&self, out: &mut String, cell: Cell<'_>, count: &mut usize) -> String {
        if cell.bytes().len() <= INLINE_BYTES {
            return cell.literal();
        }
        let first = *count;
        for part in cell.bytes().chunks(STATEMENT_BYTES) {
            out.push_str(&format!("INSERT INTO {} VALUES({count},X'", self.parts));
            literal::push_hex(out, part);
            out.push_str("');\n");
            *count += 1;
        }
        let joined = self.joined(first, *count);
        match cell {
            Cell::Text(_) => format!("CAST({joined} AS TEXT)"),
            _ => joined,
        }
    }

    /// A balanced concatenation of the parts in `start..end`. Each intermediate result is cast to a blob, because the engine
    /// replaces invalid UTF-8 when it joins a blob to text.
    fn joined(&self, start: usize, end: usize) -> String {
        if end - start == 1 {
            return format!("(SELECT part FROM {} WHERE n={start})", self.parts);
        }
        let middle = start.midpoint(end);
        let (left, right) = (self.joined(start, middle), self.joined(middle, end));
        format!("CAST({left}||{right} AS BLOB)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every value keeps its type and its bytes.
    #[test]
    fn literals() {
        for (cell, expected) in [
            (Cell::Null, "NULL"),
            (Cell::Integer(i64::MIN), "-9223372036854775808"),
            (Cell::Real(1.0), "1.0"),
            (Cell::Text(b"1"), "'1'"),
            (Cell::Text(b"it's\n"), "'it''s\n'"),
            (Cell::Text(b"a\r\nb"), "replace('a\\r\nb','\\r',char(13))"),
            (Cell::Text(b"\\r\r"), "replace('\\r\\r_','\\r_',char(13))"),
            (Cell::Text(b"1\0"), "replace('1\\0','\\0',char(0))"),
            (Cell::Text(b"\xff"), "CAST(X'FF' AS TEXT)"),
            (Cell::Blob(b"1\0"), "X'3100'"),
        ] {
            assert_eq!(cell.literal(), expected);
        }
    }

    /// A virtual table is registered without rows, and a table that is merely named `virtual` is an ordinary one.
    #[test]
    fn virtual_tables() {
        let entries = [
            ("t", "CREATE VIRTUAL TABLE t USING fts5(a)"),
            ("virtual", "CREATE TABLE virtual(a)"),
        ];
        let entries = entries.map(|(name, sql)| Entry {
            kind: "table".to_owned(),
            name: name.to_owned(),
            sql: Some(sql.to_owned()),
        });
        let registered = "PRAGMA writable_schema=ON;\nINSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)\
            VALUES('table','t','t',0,'CREATE VIRTUAL TABLE t USING fts5(a)');\nPRAGMA writable_schema=RESET;\n";
        let expected = [
            Step::Sql("CREATE TABLE virtual(a);\n".to_owned()),
            Step::Rows("virtual"),
            Step::Sql(registered.to_owned()),
        ];
        assert_eq!(plan(&entries), expected);
    }
}
