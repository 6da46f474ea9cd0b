//! Lexical tools for SQL text, shared by the SQL layer, the shell and the HTTP API.
//!
//! The engine parses SQL. This crate covers the tasks that need no parser:
//!
//! - [`Splitter`] finds the end of a statement, so that it can be sent.
//! - [`classify()`] determines whether a statement returns rows (it is then sent as a query), opens or closes a
//!   transaction (a failover in between must be reported), or changes the schema (completion must reload its names).
//! - [`transaction`] tracks savepoints, and decides which statements end a transaction that was aborted.
//! - [`Parameters`] lists the parameters of a statement.
//! - [`literal`] writes values so that they read back unchanged.
//! - [`normalize`] removes the values from a statement, for statistics and logs.
//! - [`shape`] replaces literals by parameters, so that similar statements can share a program.
//! - [`settings`] lists the PRAGMAs that must not leak from one caller of a shared connection to the next.
//! - [`dump`] lays out an SQL dump.
//! - [`virtual_table`] names the shadow tables of a virtual table.
//!
//! The [`lexer`] underneath recognizes quotes, comments, words and parameters.

pub mod classify;
pub mod collations;
pub mod dump;
pub mod lexer;
pub mod literal;
pub mod normalize;
pub mod parameters;
pub mod settings;
pub mod shape;
pub mod splitter;
pub mod transaction;
pub mod virtual_table;

pub use classify::{StatementKind, TransactionEffect, classify};
pub use parameters::Parameters;
pub use splitter::{Splitter, Statement, statements};
