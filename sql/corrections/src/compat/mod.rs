//! Compatibility rewrites for SQLite features that the engine lacks.

pub(crate) mod aggregates;
pub(crate) mod case_sensitive_like;
pub(crate) mod case_sensitive_triggers;
pub mod constant_index_keys;
pub mod dates_in_definitions;
pub mod double_quoted_strings;
pub mod drop_if_exists;
pub mod expand_in_table;
pub mod expand_views;
pub(crate) mod insert_transfer;
pub mod instead_of_ddl;
pub mod instead_of_triggers;
pub(crate) mod min_max_bare_columns;
pub(crate) mod on_forward_reference;
pub(crate) mod order_by_names;
pub(crate) mod queries;
pub(crate) mod result_alias_in_subquery;
pub(crate) mod row_values;
pub(crate) mod short_circuit;
pub(crate) mod subquery_column_names;
pub mod upsert_subquery;
pub mod vacuum_schema;
pub mod view_columns;
pub(crate) mod view_dml;
