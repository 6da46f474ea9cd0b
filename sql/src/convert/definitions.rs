//! Respelling of the definitions that the engine cannot load as SQLite stored them.
//!
//! These are the edits that a session makes when it runs a CREATE statement, so a file imports like its dump.

use std::sync::Arc;

use ferrolite_pager::ScratchPath;
use ferrolite_pager::validate::{self, SchemaEntry};
use ferrolite_sql_dialect as dialect;
use ferrolite_sql_dialect::ddl;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_schema::constant_defaults;
use ferrolite_sql_schema::create_table_text;
use ferrolite_sql_syntax::parser::{bracket_identifiers, definition};
use ferrolite_sql_text::collations::{self, Replacement};
use limbo_core::schema::{BTreeTable, Schema};

use super::{ConversionOptions, Stop, vector_indexes};
use crate::import_check::is_safe_to_parse;

/// The schema of a file, in a spelling that the engine understands.
#[derive(Debug)]
pub(super) struct Definitions {
    pub(super) entries: Vec<SchemaEntry>,
    /// The objects whose definitions have changed, and how.
    pub(super) changes: Vec<(SchemaEntry, &'static str)>,
    /// Whether the engine would mistake which column of a table is the rowid.
    pub(super) corrects_rowids: bool,
    /// Whether a collation was replaced, so that any index may be in another order.
    pub(super) changes_collations: bool,
}

impl Definitions {
    pub(super) fn read(path: &ScratchPath, options: &ConversionOptions) -> Result<Self, Stop> {
        let mut this = Self {
            entries: validate::schema(path)?,
            changes: Vec::new(),
            corrects_rowids: false,
            changes_collations: false,
        };
        let listed = options.without.iter();
        let replacements: Vec<_> = listed.filter_map(|it| Replacement::of_listed(it)).collect();
        this.changes_collations = this.edit("its collations are replaced", |_, sql| {
            collations::replace(sql, &replacements)
        });
        this.edit("names in brackets are now in backquotes", |_, sql| {
            Some(bracket_identifiers::with_quotes(sql).ok()??.text)
        });
        for index in vector_indexes::convert(&mut this.entries) {
            this.changes.push((
                index,
                "it is now an exact vector index, without shadow tables",
            ));
        }
        this.edit("its constraints have an equivalent spelling", |_, sql| {
            create_table_text::with_parsable_constraints(sql)
        });
        this.correct_rowid_types();
        let schema = this.tables();
        this.edit(
            "double-quoted strings are now in single quotes",
            |entry, sql| (entry.kind == "index").then(|| with_string_literals(sql, &schema))?,
        );
        Ok(this)
    }

    /// Applies an edit to every definition, and returns whether one has changed.
    fn edit(
        &mut self,
        change: &'static str,
        edit: impl Fn(&SchemaEntry, &str) -> Option<String>,
    ) -> bool {
        let before = self.changes.len();
        for entry in &mut self.entries {
            let edited = entry.sql.as_deref().and_then(|sql| edit(entry, sql));
            if edited.is_some() && edited != entry.sql {
                entry.sql = edited;
                self.changes.push((entry.clone(), change));
            }
        }
        self.changes.len() > before
    }

    fn correct_rowid_types(&mut self) {
        let automatic = self.entries.iter().filter(|it| it.sql.is_none());
        let indexed: Vec<String> = automatic.map(|it| it.table.clone()).collect();
        self.corrects_rowids = self.edit(
            "the type of its primary key has an equivalent spelling",
            |table, sql| {
                let edited = create_table_text::with_rowid_type(sql).filter(|it| it != sql)?;
                // Earlier releases stored such a table as the engine reads it. The number of its indexes reveals that.
                let stored = indexed
                    .iter()
                    .filter(|it| it.eq_ignore_ascii_case(&table.name));
                (describe(&edited, table.root)?.unique_sets.len() == stored.count())
                    .then_some(edited)
            },
        );
    }

    /// Returns a schema with the ordinary tables, for resolving column names.
    fn tables(&self) -> Schema {
        let describe = |entry: &SchemaEntry| describe(entry.sql.as_deref()?, entry.root);
        let mut schema = Schema::new();
        for table in self
            .entries
            .iter()
            .filter(|it| it.kind == "table")
            .filter_map(describe)
        {
            // The import check reports a table that cannot be added.
            let _ = schema.add_btree_table(MAIN, Arc::new(table));
        }
        schema
    }
}

/// Returns the engine's description of a table.
fn describe(sql: &str, root: i64) -> Option<BTreeTable> {
    let kept = is_safe_to_parse(sql).then(|| dialect::kept_table(sql, None))?;
    let stmt = definition(&constant_defaults::with_quoted_words(&kept.ok()?))?;
    dialect::rewritten_table(stmt, root).ok()
}

/// Returns a definition with its double-quoted strings in single quotes, or `None` if it has none.
pub(super) fn with_string_literals(sql: &str, schema: &Schema) -> Option<String> {
    let written = (sql.contains('"') && is_safe_to_parse(sql)).then(|| definition(sql))??;
    let mut stmt = written.clone();
    dialect::with_string_literals(&mut stmt, schema).ok()?;
    (stmt != written)
        .then(|| ddl::with_string_literals(sql, schema).unwrap_or_else(|| stmt.to_string()))
}
