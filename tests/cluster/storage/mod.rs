//! Data directories, corruption, recovery, and the life cycle of databases.

pub mod corruption;
mod data_directory;
mod deletion;
mod disaster_recovery;
pub mod encryption;
mod file_formats;
mod file_names;
mod imports;
mod permissions;
mod restore;
mod states;
mod table_imports;
mod temporary_tables;
mod tenants;
