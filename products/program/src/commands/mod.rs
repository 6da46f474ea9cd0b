//! The commands that run nodes or work on their files. The client commands are in `ferrolite-cli`.

#[cfg(feature = "shell")]
pub(crate) mod backup;
#[cfg(feature = "shell")]
pub(crate) mod certificate;
pub(crate) mod config;
#[cfg(feature = "shell")]
pub(crate) mod inspect;
mod logging;
#[cfg(feature = "shell")]
pub(crate) mod manual;
mod notify;
#[cfg(feature = "shell")]
pub(crate) mod playground;
pub(crate) mod recover;
pub(crate) mod serve;
mod temporary;

use std::path::PathBuf;

use clap::builder::{PathBufValueParser, TypedValueParser};
pub(crate) use logging::log_to_stderr;

/// Validates a `HOST:PORT` argument.
pub(crate) fn address(text: &str) -> Result<String, String> {
    match text.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => {
            Ok(text.to_owned())
        }
        _ => Err("expected HOST:PORT, for example 127.0.0.1:9001".to_owned()),
    }
}

/// Validates a directory argument. The directory need not exist yet.
pub(crate) fn directory() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| match path.is_file() {
        true => Err("expected a directory, but this is a file"),
        false => Ok(path),
    })
}
