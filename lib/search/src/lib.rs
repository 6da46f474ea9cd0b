//! Full-text, spatial and vector search in the formats of SQLite and libSQL.
//!
//! An index consists of ordinary rows in SQLite's *shadow tables*, so transactions, replication and backups need no
//! special handling, and stock SQLite can read and change the same file. This crate has no SQL engine, clock or I/O. It
//! reaches those rows through a [`Store`], which the host implements.
//!
//! [`connect`] turns a [`Definition`] into a [`Table`]. A table opens a [`Cursor`] for each query, and a [`Writer`] for
//! each transaction that changes it.
//!
//! Clients can write to shadow tables, so their content is untrusted. Invalid content yields [`Error::Corrupt`].
//! Every loop whose length depends on an argument or on data calls [`Store::charge`], and every such allocation follows a
//! call of [`Store::reserve`].

mod content;
mod definition;
mod error;
mod fts3;
mod fts5;
mod limits;
mod listing;
pub mod memory;
mod metering;
mod modules;
mod pending;
mod rtree;
mod store;
mod table;
pub mod tokenize;
mod value;
mod varint;
pub mod vector;

pub use definition::Definition;
pub use error::{Error, Result};
pub(crate) use error::{ensure, required};
pub use modules::{Catalog, MODULES, connect};
pub use rtree::RTree;
pub use store::{Direction, KeyRange, Relation, Store, Visitor};
pub use table::{
    Change, Column, Constraint, Cursor, OnConflict, Operator, Order, Query, Role, Shadow, Slicing,
    Support, Table, Target, Writer, Written,
};
pub use value::{Value, ValueRef};
