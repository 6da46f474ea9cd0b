//! The commands that run nodes or work on their files. The client commands are in `ferrolite-cli`.

#[cfg(feature = "shell")]
pub(crate) mod backup;
#[cfg(feature = "shell")]
pub(crate) mod certificate;
mod compatibility;
pub(crate) mod config;
pub(crate) mod encryption;
mod identity;
#[cfg(feature = "shell")]
pub(crate) mod inspect;
mod logging;
#[cfg(feature = "shell")]
pub(crate) mod manual;
mod named;
mod notify;
#[cfg(feature = "shell")]
pub(crate) mod playground;
#[cfg(feature = "shell")]
pub(crate) mod proxy;
mod recorded;
pub(crate) mod recover;
pub(crate) mod serve;
mod temporary;

use std::fmt::Display;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::builder::{PathBufValueParser, TypedValueParser};
pub(crate) use logging::{log_to_stderr, print_error};

/// The exit status for a usage error.
const EXIT_USAGE: u8 = 2;

/// Prints the error that ends a command, and returns the exit status.
fn fail(command: &str, error: impl Display) -> ExitCode {
    eprintln!("ferrolite {command}: {error}");
    ExitCode::FAILURE
}

/// Like [`fail`], for a command that logs to standard error.
fn fail_after_log(command: &str, error: impl Display) -> ExitCode {
    print_error(format_args!("ferrolite {command}: {error}"));
    ExitCode::FAILURE
}

/// Returns a function that wraps an I/O error with the failed action.
fn io_error(what: &str) -> impl Fn(std::io::Error) -> ferrolite_node::Error + Copy {
    move |source| ferrolite_node::Error::Io {
        what: what.to_owned(),
        source,
    }
}

/// Validates a `HOST:PORT` argument.
pub(crate) fn address(text: &str) -> Result<String, String> {
    let text = text.trim();
    let is_host = |host: &str| {
        !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || ",;/'\"".contains(c))
    };
    match text.rsplit_once(':') {
        Some((host, port)) if is_host(host) && port.parse::<u16>().is_ok() => Ok(text.to_owned()),
        _ => Err("expected HOST:PORT, for example 127.0.0.1:9001".to_owned()),
    }
}

/// Expands `~` in a path argument, which a shell does not do after an equals sign.
pub(crate) fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(ferrolite_text::expand::home)
}

/// Validates a directory argument. The directory need not exist yet.
pub(crate) fn directory() -> impl TypedValueParser<Value = PathBuf> {
    path().try_map(|path| match path.is_file() {
        true => Err("expected a directory, but this is a file"),
        false => Ok(path),
    })
}
