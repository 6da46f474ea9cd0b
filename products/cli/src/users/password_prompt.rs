//! Password prompts.

use std::io::{self, BufRead, IsTerminal, Read, Write};

use crate::error::{Error, Result};
use crate::sys::HiddenInput;

/// Prompts for a new password.
pub(super) async fn ask(name: String) -> Result<String> {
    let asking = tokio::task::spawn_blocking(move || type_twice(&name));
    asking.await.map_err(|_| Error::Interrupted)?
}

/// Reads a line from standard input, without echo on a terminal.
///
/// # Errors
/// Fails if the input cannot be read or Ctrl-C is pressed.
pub(crate) fn read_hidden(prompt: &str) -> Result<String> {
    let failed = Error::terminal("cannot read the password");
    let input = io::stdin();
    if !input.is_terminal() {
        return first_line(input.lock()).map_err(failed);
    }
    let hidden = HiddenInput::begin().map_err(failed)?;
    let mut said = io::stderr();
    write!(said, "{prompt}").map_err(failed)?;
    let typed = take_line(input.lock().bytes());
    drop(hidden);
    writeln!(said).map_err(failed)?;
    typed.map_err(failed)?.ok_or(Error::Interrupted)
}

/// Reads a password from a pipe or a file.
fn first_line(mut input: impl BufRead) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.read_until(b'\n', &mut bytes)?;
    // In UTF-16, that byte is only half of a character.
    if bytes.contains(&0) || matches!(bytes.first(), Some(0xfe | 0xff)) {
        input.read_to_end(&mut bytes)?;
    }
    let text = ferrolite_text::decode(&bytes)?;
    Ok(text.lines().next().unwrap_or_default().to_owned())
}

/// Reads keys up to Enter. Returns `None` if the user cancels.
fn take_line(keys: impl Iterator<Item = io::Result<u8>>) -> io::Result<Option<String>> {
    const CTRL_C: u8 = 3;
    const CTRL_D: u8 = 4;
    const CTRL_U: u8 = 21;
    const BACKSPACES: [u8; 2] = [8, 127];
    let mut line = Vec::new();
    for key in keys {
        match key? {
            b'\r' | b'\n' => {
                let line = String::from_utf8(line).map_err(io::Error::other)?;
                return Ok(Some(line));
            }
            CTRL_C | CTRL_D => return Ok(None),
            CTRL_U => line.clear(),
            key if BACKSPACES.contains(&key) => {
                // Remove a whole UTF-8 character: its continuation bytes and its leading byte.
                while line.pop().is_some_and(|byte| byte & 0xc0 == 0x80) {}
            }
            key => line.push(key),
        }
    }
    Ok(None)
}

/// Prompts twice on a terminal, where a typing error would be invisible.
fn type_twice(name: &str) -> Result<String> {
    let typed = read_hidden(&format!("New password for {name}: "))?;
    if std::io::stdin().is_terminal() && typed != read_hidden("Repeat the password: ")? {
        return Err(Error::input(
            "the passwords do not match: nothing was changed",
        ));
    }
    Ok(typed)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_password_file_from_windows() {
        let text = "\u{feff}上 #pw \r\nnext";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &utf16] {
            assert_eq!(first_line(bytes).unwrap(), "上 #pw ");
        }
    }

    /// Editing keys are applied, and Ctrl-C cancels the prompt.
    #[test]
    fn keys() {
        let typed = |keys: &str| take_line(keys.bytes().map(Ok)).unwrap();
        assert_eq!(typed("geheim\r").as_deref(), Some("geheim"));
        assert_eq!(
            typed("gr\u{fc}\u{7f}\u{fc}\u{df}e\n").as_deref(),
            Some("gr\u{fc}\u{df}e")
        );
        assert_eq!(
            typed("falsch\u{15}richtig\u{8}\u{8}\n").as_deref(),
            Some("richt")
        );
        assert_eq!(typed("\u{7f}\n").as_deref(), Some(""));
        for none in ["geheim\u{3}\n", "\u{4}", "geheim"] {
            assert_eq!(typed(none), None);
        }
    }
}
