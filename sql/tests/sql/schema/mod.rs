//! Schema changes and the contents of `sqlite_schema`.

mod alter_table;
mod change_cost;
mod concurrent_changes;
mod definitions;
mod emulated_tables;
mod large_schema;
mod portability;
mod temporary_cache;
mod temporary_definitions;
