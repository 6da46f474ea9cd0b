//! `.edit`: a statement in the user's text editor.

use std::io::{self, Write};
use std::process::Command;

/// Whether an input is this command.
pub(super) fn is_requested(input: &str) -> bool {
    [".ed", ".edi", ".edit"].contains(&input.trim().trim_end_matches(';'))
}

/// Returns the text as the editor has left it.
pub(super) fn edit(text: &str) -> io::Result<String> {
    // Only its owner can read the file.
    let mut file = tempfile::Builder::new().suffix(".sql").tempfile()?;
    writeln!(file, "{text}")?;
    let path = file.into_temp_path();
    let mut settings = ["VISUAL", "EDITOR"]
        .into_iter()
        .filter_map(|it| std::env::var(it).ok());
    let editor = settings.find(|it| !it.trim().is_empty());
    // The setting may have arguments, as in `code --wait`.
    let mut command = Command::new(if cfg!(windows) { "cmd" } else { "sh" });
    match cfg!(windows) {
        true => command.args(["/C", editor.as_deref().unwrap_or("notepad")]),
        false => command.args([
            "-c",
            &format!("{} \"$0\"", editor.as_deref().unwrap_or("vi")),
        ]),
    };
    match command.arg(&path).status()? {
        status if status.success() => Ok(std::fs::read_to_string(&path)?
            .trim_end()
            .replace("\r\n", "\n")),
        status => Err(io::Error::other(format!("the editor ended with {status}"))),
    }
}
