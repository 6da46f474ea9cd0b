//! The memory account covers what clients make a node allocate.
//!
//! A leader and a follower run in this process, under an allocator that compares the live memory with their accounts at
//! every allocation. Each case runs at the sizes n and 10 n, and fails if the live memory ever exceeds the charges by
//! more than a fixed allowance. A charge that follows its allocation is therefore too late.
//!
//! The cases do not depend on a list of the places that allocate. They come from the interfaces: every message type, every
//! documented route, and every statement keyword, function and module that the node reports or documents.
//!
//! `FERROLITE_ACCOUNTING_SCALE` multiplies all sizes. `FERROLITE_ACCOUNTING_CASE` selects the cases whose names contain
//! one of its comma-separated parts. `--nocapture` shows the figures.

mod allocator;
mod cluster;
mod dqlite;
mod http;
mod sql;
