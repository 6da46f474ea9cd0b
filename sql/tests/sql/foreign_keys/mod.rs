//! Foreign key enforcement, compared with SQLite's results.

mod child_lookup;
mod enforcement;
mod parent_affinity;
mod partial_indexes;
mod refused_actions;
mod replace;
