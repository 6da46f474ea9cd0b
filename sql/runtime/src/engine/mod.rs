//! The engine's runtime: I/O, page caches, savepoints and the write lock.

pub mod byte_order;
pub mod dependencies;
pub mod environment;
pub mod first_page;
pub mod inputs;
pub mod io;
pub mod packed;
pub mod page_caches;
pub mod pins;
pub mod reader;
pub mod rowids;
pub mod savepoints;
pub mod scratch_io;
pub mod spills;
pub mod subquery;
pub mod temporary_encryption;
pub mod temporary_wal;
pub mod write_lock;
