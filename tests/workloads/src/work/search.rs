//! The search workload: the set workload, read through indexes that triggers maintain.
//!
//! Each element is in an FTS5 index, an FTS4 table and an R*Tree. A read returns NULL for an element that is not in all
//! three, which the workload reports. Small leaves and frequent merges put most failovers in the middle of a merge.

use super::set::{SetIn, Storage};
use crate::transaction::failing_at_last;

/// The search workload.
pub type Search = SetIn<Indexes>;

/// A table with two full-text indexes and a spatial index.
#[derive(Debug, Default)]
pub struct Indexes;

impl Storage for Indexes {
    const SETUP: &[&str] = &[
        "CREATE TABLE IF NOT EXISTS note(id INTEGER PRIMARY KEY, number, body)",
        "CREATE VIRTUAL TABLE IF NOT EXISTS note_fts5 USING fts5(number, body, content=note, content_rowid=id)",
        "CREATE VIRTUAL TABLE IF NOT EXISTS note_fts4 USING fts4(number, body)",
        "CREATE VIRTUAL TABLE IF NOT EXISTS note_box USING rtree_i32(id, low, high)",
        "INSERT INTO note_fts5(note_fts5, rank) VALUES ('pgsz', 64), ('automerge', 2)",
        "CREATE TRIGGER IF NOT EXISTS note_inserted AFTER INSERT ON note BEGIN \
         INSERT INTO note_fts5(rowid, number, body) VALUES (new.id, new.number, new.body); \
         INSERT INTO note_fts4(docid, number, body) VALUES (new.id, new.number, new.body); \
         INSERT INTO note_box VALUES (new.id, new.number, new.number); END",
        "CREATE TRIGGER IF NOT EXISTS note_updated AFTER UPDATE ON note BEGIN \
         INSERT INTO note_fts5(note_fts5, rowid, number, body) VALUES ('delete', old.id, old.number, old.body); \
         INSERT INTO note_fts5(rowid, number, body) VALUES (new.id, new.number, new.body); \
         UPDATE note_fts4 SET number = new.number WHERE docid = old.id; \
         UPDATE note_box SET low = new.number, high = new.number WHERE id = old.id; END",
    ];
    const ADD: &str = "INSERT INTO note(number, id, body) VALUES (?, ?, replace(?, 'e', ' '))";
    const READ: &str = "SELECT iif(count(*) = 3, id, NULL) FROM (\
        SELECT rowid AS id FROM note_fts5 WHERE note_fts5 MATCH 'number:' || ?1 UNION ALL \
        SELECT docid FROM note_fts4 WHERE number MATCH ?1 UNION ALL \
        SELECT id FROM note_box WHERE low <= ?1 AND high >= ?1) GROUP BY id ORDER BY id";
    const HALF_DONE: &str = concat!(
        "UPDATE note SET number = number + ",
        failing_at_last!("id" of "note"),
        " WHERE id > (SELECT max(id) FROM note) - 8"
    );
}
