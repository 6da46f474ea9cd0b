//! libSQL's vector functions and indexes. Blobs and messages are those of libSQL.

mod functions;
mod indexes;
mod scans;
