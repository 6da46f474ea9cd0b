//! Tests of corrections and functions that need the whole dialect.

mod case_affinity;
mod cte_scope;
mod expand_in_table;
mod expression_column_names;
mod on_forward_reference;
mod order_by_names;
mod printf;
mod references_not_null;
mod result_alias_in_subquery;
mod short_circuit;
mod strings;
mod upsert_replace_constraint;
