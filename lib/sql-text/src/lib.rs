//! What those have to know of SQL's grammar who pass it on: the shell, and a node's HTTP side.
//!
//! The engine parses SQL; they only have to answer four smaller questions. Where does a statement
//! end, so that it can be sent? ([`Splitter`]) Does it return rows, so that it is sent as a query?
//! Does it open or close a transaction, so that a failover in the middle can be reported? Does it
//! change the schema, so that completion learns the new names? ([`classify()`]) And, in the other
//! direction: how is a value written so that reading it gives the same value? ([`literal`])
//!
//! They also need to know which [`Parameters`] a statement has, and how a [`dump`] is laid out.
//!
//! All of them stand on one small [`lexer`], which knows quotes, comments and words and nothing more.

pub mod classify;
pub mod dump;
pub mod lexer;
pub mod literal;
pub mod parameters;
pub mod splitter;

pub use classify::{StatementKind, TransactionEffect, classify};
pub use parameters::Parameters;
pub use splitter::{Splitter, Statement, statements};
