//! Schema support: table features that are emulated, and access to the rows of the schema tables.

pub(crate) mod autoincrement;
pub(crate) mod composite_key;
pub(crate) mod constant_defaults;
pub(crate) mod create_table_text;
pub(crate) mod duplicate_keys;
pub(crate) mod exact_numbers;
pub(crate) mod footprint;
pub(crate) mod null_rowid_alias;
pub(crate) mod schema_rows;
pub(crate) mod sqlite_sequence;
pub(crate) mod stored_columns;
pub(crate) mod temporary_tables;
pub(crate) mod without_rowid;
