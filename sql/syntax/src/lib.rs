//! What rules are written with: the [`parser`], the analysis of an [`ast`], shared [`edits`], the limits of
//! [`expansion`], and the input of each [`stage`].
#![allow(
    missing_docs,
    rustdoc::private_intra_doc_links,
    reason = "only the crates in `sql/` use this interface"
)]

pub mod ast;
pub mod edits;
pub mod expansion;
pub mod parser;
pub mod stage;
