//! Tables and their constraints: the checks of [`definitions`], emulated features such as [`without_rowid`],
//! [`foreign_keys`], [vector indexes](vector_index), and access to the [rows of the schema tables](schema_rows).
#![allow(
    missing_docs,
    rustdoc::private_intra_doc_links,
    reason = "only the crates in `sql/` use this interface"
)]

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
pub mod table_syntax;
pub mod temporary_tables;
pub mod vector_index;
pub mod without_rowid;
