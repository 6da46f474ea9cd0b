//! Integration tests of the commands against scripted servers.

mod bench;
mod commands;
mod import_dqlite;
#[path = "../../../../lib/client/tests/client/scripted/mod.rs"]
mod scripted;
