//! Compatibility rewrites for SQLite features that the engine lacks.

pub(crate) mod aggregates;
pub(crate) mod case_sensitive_like;
pub(crate) mod case_sensitive_triggers;
pub(crate) mod constant_index_keys;
pub(crate) mod dates_in_definitions;
pub(crate) mod double_quoted_strings;
pub(crate) mod expand_in_table;
pub(crate) mod expand_views;
pub(crate) mod insert_transfer;
pub(crate) mod instead_of_ddl;
pub(crate) mod instead_of_triggers;
pub(crate) mod min_max_bare_columns;
pub(crate) mod on_forward_reference;
pub(crate) mod order_by_names;
pub(crate) mod queries;
pub(crate) mod result_alias_in_subquery;
pub(crate) mod row_values;
pub(crate) mod short_circuit;
pub(crate) mod subquery_column_names;
pub(crate) mod upsert_subquery;
pub(crate) mod vacuum_schema;
pub(crate) mod view_columns;
pub(crate) mod view_dml;
