//! What a statement runs in: the [`engine`]'s files and caches, its [`budget`], the session's [`context`], and the
//! [virtual tables](virtual_tables). Nothing here rewrites a statement.
#![allow(
    missing_docs,
    rustdoc::private_intra_doc_links,
    reason = "only the crates in `sql/` use this interface"
)]

pub mod budget;
pub mod context;
pub mod engine;
pub mod error;
pub mod error_messages;
pub mod guard;
pub mod rule;
pub mod spelling;
pub mod step;
pub mod transaction;
pub mod value;
pub mod virtual_tables;

use limbo_core::NamespaceId;

/// The namespace of a schema that holds the objects of the database itself.
pub const MAIN: NamespaceId = NamespaceId::ROOT;
