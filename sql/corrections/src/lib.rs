//! Rules that make the engine accept, reject and compute what SQLite does.
//!
//! [`rules`] lists them in order. A rule's module begins with the behavior of SQLite that it preserves, a minimal
//! statement before and after, and what it must not change. Its golden script is in `tests/rules`.
#![allow(
    missing_docs,
    rustdoc::private_intra_doc_links,
    reason = "only the crates in `sql/` use this interface"
)]

pub mod checks;
pub mod compat;
pub mod rules;
pub mod virtual_table_writes;
pub mod workarounds;
