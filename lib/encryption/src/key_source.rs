//! Loads key-encryption keys from a file, a command or the application.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use base64::Engine;
use zeroize::Zeroizing;

use crate::cipher::KEY_BYTES;
use crate::error::Error;

const MAX_TEXT_BYTES: usize = 16 << 10;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
const FORMAT: &str = "a key is 32 random bytes: raw, as 64 hexadecimal digits, or in base64. Generate one with `openssl rand -hex 32`";

pub(crate) type Key = Zeroizing<[u8; KEY_BYTES]>;
type Text = Zeroizing<Vec<u8>>;

/// Where key-encryption keys come from.
///
/// A file, or the output of a command, has one key on each line, in hexadecimal or base64. It may also be one key of 32 raw bytes. The
/// first key is the current one, and the others are previous keys, which are accepted until the node has switched to the first.
#[derive(Clone)]
pub struct KeySource(Origin);

#[derive(Clone)]
enum Origin {
    File(PathBuf),
    Command(String),
    Keys(Arc<Keys>),
}

/// Loaded keys.
#[derive(Clone)]
pub struct Keys {
    pub(crate) current: Key,
    pub(crate) previous: Vec<Key>,
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Keys")
    }
}

impl fmt::Debug for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            // A command, or a key in the place of a path, must not reach a log.
            Origin::File(path) if path.to_str().and_then(decode).is_some() => {
                f.write_str("a file whose name is itself a key")
            }
            Origin::File(path) => write!(f, "the file {}", path.display()),
            Origin::Command(_) => f.write_str("its command"),
            Origin::Keys(_) => f.write_str("the application"),
        }
    }
}

impl KeySource {
    /// Reads the keys from a file.
    pub fn file(path: impl Into<PathBuf>) -> Self {
        Self(Origin::File(path.into()))
    }

    /// Reads the keys from the standard output of a shell command, which must finish within a minute.
    pub fn command(command: impl Into<String>) -> Self {
        Self(Origin::Command(command.into()))
    }

    /// Uses this key, which must be random.
    #[must_use]
    pub fn bytes(key: [u8; KEY_BYTES]) -> Self {
        Self::rotated(key, &[])
    }

    /// Like [`bytes`](Self::bytes), for a directory that may still have one of the `previous` keys.
    #[must_use]
    pub fn rotated(current: [u8; KEY_BYTES], previous: &[[u8; KEY_BYTES]]) -> Self {
        let previous = previous.iter().copied().map(Key::new).collect();
        Self(Origin::Keys(Arc::new(Keys {
            current: Key::new(current),
            previous,
        })))
    }

    /// Reads the file or runs the command.
    ///
    /// # Errors
    /// Returns [`Error::Source`] if that fails, or yields anything but keys.
    pub fn load(&self) -> Result<Keys, Error> {
        let text = match &self.0 {
            Origin::File(path) => File::open(path).and_then(read),
            Origin::Command(command) => run(command),
            Origin::Keys(keys) => return Ok(Keys::clone(keys)),
        };
        let keys = text
            .map_err(|error| error.to_string())
            .and_then(|it| parse(&it));
        keys.map_err(|reason| Error::Source {
            origin: format!("{self:?}"),
            reason,
        })
    }
}

fn read(source: impl Read) -> io::Result<Text> {
    // A buffer that grows would leave copies behind.
    let mut text = Text::new(Vec::with_capacity(2 * MAX_TEXT_BYTES));
    source
        .take(MAX_TEXT_BYTES as u64 + 1)
        .read_to_end(&mut text)?;
    match text.len() > MAX_TEXT_BYTES {
        true => Err(io::Error::other(format!("it is too long; {FORMAT}"))),
        false => Ok(text),
    }
}

fn run(command: &str) -> io::Result<Text> {
    let [shell, option] = if cfg!(windows) {
        ["cmd", "/C"]
    } else {
        ["/bin/sh", "-c"]
    };
    let mut child = Command::new(shell)
        .args([option, command])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()?;
    let output = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
    let (sender, receiver) = mpsc::channel();
    let reader = std::thread::Builder::new().spawn(move || drop(sender.send(read(output))));
    let late = |_| io::Error::other("it has not finished within a minute");
    let text = reader.and_then(|_| receiver.recv_timeout(COMMAND_TIMEOUT).map_err(late)?);
    if text.is_err() {
        drop(child.kill());
    }
    match (text, child.wait()?) {
        (Ok(_), status) if !status.success() => {
            Err(io::Error::other(format!("it has failed with {status}")))
        }
        (text, _) => text,
    }
}

fn decode(line: &str) -> Option<Key> {
    let mut key = Key::default();
    let base64 = base64::engine::general_purpose::STANDARD;
    let is_key = hex::decode_to_slice(line, &mut *key).is_ok()
        || base64.decode_slice(line, &mut *key) == Ok(KEY_BYTES);
    is_key.then_some(key)
}

fn parse(bytes: &[u8]) -> Result<Keys, String> {
    // Text of this length is a password or half of a key.
    let is_text = bytes
        .iter()
        .all(|it| it.is_ascii_graphic() || it.is_ascii_whitespace());
    if let (Ok(raw), false) = (bytes.try_into(), is_text) {
        return Ok(Keys {
            current: Key::new(raw),
            previous: Vec::new(),
        });
    }
    let text = Zeroizing::new(ferrolite_text::decode_lossy(bytes));
    let lines = (1..).zip(text.lines().map(str::trim));
    let mut keys = lines
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
        .map(|(number, line)| {
            decode(line).ok_or_else(|| format!("line {number} is not a key; {FORMAT}"))
        });
    Ok(Keys {
        current: keys
            .next()
            .ok_or_else(|| format!("it is empty; {FORMAT}"))??,
        previous: keys.collect::<Result<_, _>>()?,
    })
}
