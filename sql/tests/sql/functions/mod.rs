//! SQL functions and operators stay within the limits of their statement.

mod application;
mod computed_keys;
mod extreme_arguments;
mod extreme_exponents;
mod extreme_table_arguments;
mod invalid_text;
mod json;
mod library;
mod limits;
#[path = "../../../../fuzz/src/functions.rs"]
mod target;

/// Closes a database, and replaces a text in its file by one that is no longer.
fn replace_text(
    directory: &tempfile::TempDir,
    database: &std::sync::Arc<ferrolite_sql::Database>,
    old: &str,
    new: &str,
) {
    crate::support::reopened(directory, database).close();
    let (path, width) = (directory.path().join("a"), old.len());
    let mut file = std::fs::read(&path).unwrap();
    while let Some(at) = file.windows(width).position(|it| it == old.as_bytes()) {
        file[at..at + width].copy_from_slice(format!("{new:width$}").as_bytes());
    }
    std::fs::write(&path, file).unwrap();
}
