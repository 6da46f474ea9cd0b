//! The location, frequency and retention of backups, as users write them:
//!
//! - a URL (`s3://`, `gs://`, `az://`, `file://`) or the path of a directory ([`url`])
//! - a settings file in rqlite's format ([`json`])
//!
//! Missing settings are taken from the variables that the cloud providers' tools read. `Debug` output never shows secrets.

mod credentials;
mod draft;
mod environment;
mod json;
mod text;
mod url;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

pub(crate) use credentials::{
    AwsIdentity, AzureIdentity, Credentials, GoogleIdentity, Secret, amazon_endpoint,
};
pub(crate) use environment::{Environment, Source};
pub(crate) use text::read_text;

use crate::bucket::{Bucket, Folder, S3};
use crate::http::Proxies;
use crate::{Cluster, Codec, Error, Key};

/// How old the newest thing may be that is not put away yet, if nothing else is said.
const DELAY: Duration = Duration::from_secs(10);
/// How much log there is from one snapshot to the next, if nothing else is said.
const SNAPSHOT_LOG_BYTES: u64 = 64 << 20;

/// Where a backup goes, how often, and how long it is kept.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// Where objects go.
    pub place: Location,
    /// At most so much of the newest writes is not there yet.
    pub delay: Duration,
    /// How far back every moment can be brought back. Nothing is ever deleted without it.
    pub keep: Option<Duration>,
    /// The file with the secret that encrypts everything.
    pub key_file: Option<PathBuf>,
    /// Whether objects are compressed.
    pub compress: bool,
    /// A new snapshot is due when the log since the last one has so many bytes, and a quarter of what the snapshots have.
    pub snapshot_log_bytes: u64,
}

/// Where objects are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    /// Files in a folder.
    Folder(PathBuf),
    /// An object store.
    Store(Store),
}

/// A bucket in S3 or Google Cloud Storage, or a container in Azure Blob Storage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Store {
    /// The store's address with its scheme; Amazon's if there is none.
    pub endpoint: Option<String>,
    /// Where the bucket is, as the store calls it.
    pub region: String,
    /// The bucket's name.
    pub bucket: String,
    /// What all names in it begin with, without a slash at its ends. It may be empty.
    pub path: String,
    /// Whether the bucket stands in the path of requests and not in the host's name. Without a word it does where the host's name
    /// could not have it.
    pub in_path: Option<bool>,
    /// A file with the certificates to believe, in place of the system's.
    pub trusted: Option<PathBuf>,
    pub(crate) credentials: Box<Credentials>,
    pub(crate) proxies: Box<Proxies>,
}

impl Config {
    /// Reads what somebody has written: an address, a folder, or the name of a file with settings.
    ///
    /// # Errors
    /// If it cannot be understood, with the name of what is wrong.
    pub fn read(text: &str) -> Result<Self, Error> {
        Self::read_with(text, &Environment::system())
    }

    pub(crate) fn read_with(text: &str, environment: &Environment) -> Result<Self, Error> {
        if let Some(place) = url::read(text, environment)? {
            return Ok(Self::new(place));
        }
        let path = Path::new(text);
        let is_named = path.extension().is_some_and(|ending| ending == "json");
        let is_file = path.is_file() || (is_named && !path.is_dir());
        if text.is_empty() {
            Err(Error::setting("backup", "the location is empty"))
        } else if is_file {
            let settings = read_text(path);
            let settings = settings.map_err(|error| Error::setting(text, error.to_string()))?;
            json::read(&settings, environment)
        } else {
            Ok(Self::new(Location::Folder(path.to_owned())))
        }
    }

    /// Everything as it is if nothing is said of it.
    #[must_use]
    pub fn new(place: Location) -> Self {
        Self {
            place,
            delay: DELAY,
            keep: None,
            key_file: None,
            compress: true,
            snapshot_log_bytes: SNAPSHOT_LOG_BYTES,
        }
    }

    /// The bucket. It is not asked anything yet.
    ///
    /// # Errors
    /// If its address cannot be one, or there are no certificates to believe.
    pub fn open(&self) -> Result<Arc<dyn Bucket>, Error> {
        match &self.place {
            Location::Folder(path) => Ok(Arc::new(Folder::new(path.clone()))),
            Location::Store(store) => Ok(Arc::new(S3::new(store)?)),
        }
    }

    /// What makes and reads the objects of a cluster. It takes some tenths of a second if they are encrypted.
    ///
    /// # Errors
    /// If the secret cannot be read, or is none.
    pub fn codec(&self, cluster: Cluster) -> Result<Codec, Error> {
        let key = match &self.key_file {
            None => None,
            Some(path) => {
                let failed = |why: String| Error::setting(path.display().to_string(), why);
                let secret = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
                // Editors and `echo` end what they write with a line break.
                let secret = secret.strip_suffix(b"\n").unwrap_or(&secret);
                let secret = secret.strip_suffix(b"\r").unwrap_or(secret);
                let key = Key::new(secret, cluster);
                Some(key.map_err(|error| match error {
                    Error::Setting { why, .. } => failed(why),
                    other => other,
                })?)
            }
        };
        let codec = Codec::new(key);
        Ok(if self.compress {
            codec
        } else {
            codec.without_compression()
        })
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(path) => path.display().fmt(f),
            Self::Store(store) => store.fmt(f),
        }
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match *self.credentials {
            Credentials::Azure { .. } => "az",
            _ => "s3",
        };
        write!(f, "{scheme}://{}", self.bucket)?;
        if !self.path.is_empty() {
            write!(f, "/{}", self.path)?;
        }
        match &self.endpoint {
            Some(endpoint) => write!(f, " at {endpoint}"),
            None => Ok(()),
        }
    }
}

/// Reads a length of time: a number and a unit, once or several times, such as `30d` or `1h30m`.
///
/// # Errors
/// If it is none, or is 0.
pub fn duration(text: &str) -> Result<Duration, String> {
    let wrong = || format!("{text:?} is no length of time: expected one like 10s, 5m, 12h or 30d");
    let read = || {
        let mut nanos = 0_u128;
        let mut rest = text.strip_prefix('+').unwrap_or(text);
        while !rest.is_empty() {
            let is_number = |c: char| c == '.' || c.is_ascii_digit();
            let (number, tail) = rest.split_at(rest.find(|c| !is_number(c))?);
            let (unit, tail) = tail.split_at(tail.find(is_number).unwrap_or(tail.len()));
            let unit: u128 = match unit {
                "ns" => 1,
                "us" | "µs" | "μs" => 1_000,
                "ms" => 1_000_000,
                "s" => 1_000_000_000,
                "m" => 60_000_000_000,
                "h" => 3_600_000_000_000,
                "d" => 86_400_000_000_000,
                "w" => 604_800_000_000_000,
                _ => return None,
            };
            let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
            // Ten digits are more than anybody needs, and never too many.
            if number.len() > 10 || whole.len() + fraction.len() == 0 {
                return None;
            }
            let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
            nanos += digits * unit / 10_u128.pow(u32::try_from(fraction.len()).ok()?);
            rest = tail;
        }
        let nanos = u64::try_from(nanos).ok().filter(|nanos| *nanos > 0)?;
        Some(Duration::from_nanos(nanos))
    };
    read().ok_or_else(wrong)
}

#[cfg(test)]
mod tests;
