//! The shadow tables of a virtual table, derived from its definition alone.
//!
//! Dumps, imports and change data capture must recognize them even if the table's tokenizer or options are unsupported.

use crate::lexer::Scanner;

/// Begins a comment in the definition of an ordinary table that an import has put in place of a full-text table. The
/// rest of the comment is the reason.
pub const CONVERSION_NOTE: &str = "/* imported without its full-text index: ";

/// An outline of a CREATE VIRTUAL TABLE statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VirtualTable {
    name: String,
    module: String,
    /// The `key = value` arguments in lower case, each with the first token of its value.
    options: Vec<(String, String)>,
}

impl VirtualTable {
    /// Reads a definition in the form that `sqlite_schema` stores: without a schema name or IF NOT EXISTS.
    pub fn parse(sql: &str) -> Option<Self> {
        let mut tokens = Scanner::new(sql);
        for keyword in ["create", "virtual", "table"] {
            tokens.next().filter(|token| token.is(keyword))?;
        }
        let name = tokens.next()?.value().into_owned();
        tokens.next().filter(|token| token.is("using"))?;
        let module = tokens.next()?.value().to_ascii_lowercase();
        let mut options = Vec::new();
        let mut depth = 0_usize;
        while let Some(token) = tokens.next() {
            depth = (depth + usize::from(token.is("("))).saturating_sub(token.is(")").into());
            let mut ahead = tokens.clone();
            if depth == 1
                && token.is_any(&["(", ","])
                && let Some(key) = ahead.next()
                && ahead.next().is_some_and(|token| token.is("="))
            {
                let value = ahead.next().filter(|token| !token.is_any(&[",", ")"]));
                let value = value.map(|token| token.value().to_ascii_lowercase());
                options.push((key.text.to_ascii_lowercase(), value.unwrap_or_default()));
            }
        }
        Some(Self {
            name,
            module,
            options,
        })
    }

    /// Returns the unquoted name of the table.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the lower-case name of the module.
    pub fn module(&self) -> &str {
        &self.module
    }

    /// Returns the names that the module uses for shadow tables, with any options.
    pub fn reserved_names(&self) -> impl Iterator<Item = String> {
        self.suffixes()
            .map(|suffix| format!("{}_{suffix}", self.name))
    }

    /// Returns the names of this table's shadow tables. FTS3 creates one of them only when it is needed.
    pub fn shadow_tables(&self) -> impl Iterator<Item = String> {
        let used = self.suffixes().filter(|suffix| match *suffix {
            "content" => {
                self.option("content").is_none()
                    || self.option("contentless_unindexed") == Some("1")
            }
            "docsize" => {
                self.module != "fts3"
                    && self.option("columnsize") != Some("0")
                    && self.option("matchinfo").is_none()
            }
            _ => true,
        });
        used.map(|suffix| format!("{}_{suffix}", self.name))
    }

    /// Returns whether `table` is one of the [shadow tables](Self::shadow_tables).
    pub fn has_shadow(&self, table: &str) -> bool {
        self.shadow_tables()
            .any(|name| name.eq_ignore_ascii_case(table))
    }

    pub(crate) fn option(&self, name: &str) -> Option<&str> {
        let mut options = self.options.iter();
        let (_, value) = options.rfind(|(key, _)| key == name && self.module != "fts3")?;
        Some(value)
    }

    fn suffixes(&self) -> impl Iterator<Item = &'static str> {
        let suffixes: &[_] = match self.module() {
            "fts3" | "fts4" => &["segments", "segdir", "content", "docsize", "stat"],
            "fts5" => &["data", "idx", "content", "docsize", "config"],
            "rtree" | "rtree_i32" | "geopoly" => &["node", "rowid", "parent"],
            _ => &[],
        };
        suffixes.iter().copied()
    }
}

/// If a table has the name and the columns of a shadow table, returns the name of its virtual table.
pub fn shadow_owner<'n, 'c>(
    table: &'n str,
    columns: impl Iterator<Item = &'c str>,
) -> Option<&'n str> {
    let (owner, suffix) = table.rsplit_once('_')?;
    // Columns that hold the user's values are numbered: `c0`, `c0title` or `a0`.
    let is_numbered = |name: &&str| matches!(name.as_bytes(), [b'a' | b'c', b'0'..=b'9', ..]);
    let (numbered, fixed): (Vec<_>, Vec<_>) = columns.partition(is_numbered);
    let is_shadow = match (suffix, &*fixed) {
        ("content", ["id" | "docid"]) => !numbered.is_empty(),
        ("data", ["id", "block"])
        | ("idx", ["segid", "term", "pgno"])
        | ("docsize", ["id", "sz", ..] | ["docid", "size"])
        | ("config", ["k", "v"])
        | ("segments", ["blockid", "block"])
        | ("segdir", ["level", "idx", ..])
        | ("stat", ["id", "value"])
        | ("node", ["nodeno", "data"])
        | ("rowid", ["rowid", "nodeno"])
        | ("parent", ["nodeno", "parentnode"]) => true,
        _ => false,
    };
    is_shadow.then_some(owner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_determine_the_shadow_tables() {
        for (using, expected) in [
            ("FTS5(content)", "data idx content docsize config"),
            ("fts5(a, Content = t_content)", "data idx docsize config"),
            ("'fts5'(a, content=, columnsize='0')", "data idx config"),
            ("fts4(content=[c], matchinfo=fts3)", "segments segdir stat"),
            ("fts3(content=c)", "segments segdir content stat"),
            ("rtree_i32(id, a, b)", "node rowid parent"),
            ("fts5vocab(f, row)", ""),
        ] {
            let table = VirtualTable::parse(&format!("create virtual table [t] using {using}"));
            let names: Vec<_> = table.iter().flat_map(VirtualTable::shadow_tables).collect();
            assert_eq!(names.join(" ").replace("t_", ""), expected, "{using}");
        }
    }
}
