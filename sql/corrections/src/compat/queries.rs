//! Forms of queries that the engine lacks.

pub(crate) mod aggregate_values;
pub(crate) mod aliasing;
pub(crate) mod boolean_names;
pub(crate) mod compound_limit;
pub(crate) mod compound_subquery;
pub(crate) mod dbstat;
pub(crate) mod json_subtypes;
pub(crate) mod nested_join_columns;
pub(crate) mod recursive_subquery_types;
pub(crate) mod sort_terms;
pub(crate) mod uncorrelated_upsert_subquery;
pub(crate) mod unused_ctes;
pub(crate) mod view_qualifiers;
