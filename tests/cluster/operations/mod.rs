//! Running a node: commands, listeners, certificates and embedding.

mod certificates;
mod commands;
mod embedding;
mod listening;
mod names;
mod settings;
