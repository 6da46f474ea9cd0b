//! Queries and data changes, compared with SQLite's results.

mod compat;
mod composite_keys;
mod compounds;
mod conditions;
mod fuzz_rewriter;
mod having;
mod index_conditions;
mod index_order;
mod instruction_counts;
mod join_order;
mod many_rows;
mod min_max;
mod plan_independence;
mod row_values;
mod rowids;
mod search;
mod small_hash_tables;
mod subquery_plans;
mod top_n;
mod views;
