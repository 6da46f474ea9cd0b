//! Schema support: table features that are emulated, and access to the rows of the schema tables.
#![allow(missing_docs, reason = "only the crates in `sql/` use this interface")]

pub mod autoincrement;
pub mod composite_key;
pub mod constant_defaults;
pub mod create_table_text;
pub mod definitions;
pub mod duplicate_keys;
pub mod exact_numbers;
pub mod footprint;
pub mod foreign_keys;
pub mod null_rowid_alias;
pub mod schema_rows;
pub mod sqlite_sequence;
pub mod stored_columns;
pub mod temporary_tables;
pub mod vector_index;
pub mod without_rowid;
