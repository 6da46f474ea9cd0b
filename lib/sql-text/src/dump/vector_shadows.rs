//! The shadow tables of libSQL's vector indexes in a dump. Their graphs are many times larger than the vectors, and exact
//! search does not use them.

use crate::lexer::Scanner;

/// libSQL creates this table before the first graph.
const METADATA: &str = "libsql_vector_meta_shadow";

/// The shadow tables that a dump has defined so far.
#[derive(Debug, Default)]
pub(super) struct VectorShadows(Vec<String>);

impl VectorShadows {
    /// Returns whether the next statement of the dump creates, fills or indexes such a table.
    pub(super) fn owns(&mut self, sql: &str) -> bool {
        let mut tokens = Scanner::new(sql).filter(|it| !it.is_any(&["if", "not", "exists"]));
        let (Some(verb), Some(kind)) = (tokens.next(), tokens.next()) else {
            return false;
        };
        // The table of an index follows its name and ON.
        let name = tokens.nth(if kind.is("index") { 2 } else { 0 });
        let Some(name) = name.filter(|_| verb.is_any(&["create", "insert"])) else {
            return false;
        };
        let name = name.value();
        if !kind.is("table") {
            return self.0.iter().any(|it| *it == name);
        }
        let is_shadow = name == METADATA
            || !self.0.is_empty()
                && name.ends_with("_shadow")
                && tokens.any(|it| it.is("index_key"))
                && tokens.any(|it| it.is("data"));
        self.0.extend(is_shadow.then(|| name.into_owned()));
        is_shadow
    }
}

#[cfg(test)]
mod tests {
    use crate::dump::Loader;

    #[test]
    fn only_the_shadow_tables_of_a_dump_are_skipped() {
        let mut loader = Loader::default();
        for (sql, is_skipped) in [
            ("BEGIN TRANSACTION;", false),
            ("CREATE TABLE own_shadow(index_key, data);", false),
            ("CREATE TABLE libsql_vector_meta_shadow(name);", true),
            (
                "CREATE TABLE IF NOT EXISTS \"i_shadow\"(index_key, data);",
                true,
            ),
            ("INSERT INTO i_shadow VALUES(1, X'00');", true),
            ("CREATE TABLE t_shadow(note);", false),
            ("INSERT INTO t_shadow VALUES(1);", false),
            ("CREATE INDEX i_shadow_idx ON i_shadow(index_key);", true),
            ("CREATE INDEX i ON t(libsql_vector_idx(e));", false),
            ("COMMIT;", false),
            ("BEGIN TRANSACTION;", false),
            ("INSERT INTO i_shadow VALUES(1, 2);", false),
        ] {
            assert_eq!(loader.adapt(sql), is_skipped.then(Vec::new), "{sql}");
        }
    }
}
