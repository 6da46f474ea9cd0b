//! Backup configuration: the location, frequency and retention of backups. It is given as:
//!
//! - a URL (`s3://`, `gs://`, `az://`, `file://`) or the path of a directory ([`url`])
//! - a settings file in rqlite's format ([`json`])
//!
//! Missing settings are taken from the variables that the cloud providers' tools read. `Debug` output never shows
//! secrets.

mod credentials;
mod draft;
mod environment;
mod json;
mod url;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ferrolite_text::expand;
use ferrolite_time::{Units, parse_nanos};

pub(crate) use credentials::{
    AwsIdentity, AzureIdentity, Credentials, GoogleIdentity, Secret, amazon_endpoint,
};
pub(crate) use environment::{Environment, Source};

use crate::bucket::{Bucket, Folder, S3};
use crate::http::Proxies;
use crate::{Cluster, Codec, Error, Key};

/// The default of [`Config::delay`].
const DELAY: Duration = Duration::from_secs(10);
/// The default of [`Config::snapshot_log_bytes`].
const SNAPSHOT_LOG_BYTES: u64 = 64 << 20;

/// The location, frequency and retention of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// The storage location.
    pub place: Location,
    /// The maximum time before a committed write is uploaded (the recovery point objective).
    pub delay: Duration,
    /// The retention period for point-in-time recovery. If it is `None`, nothing is ever deleted.
    pub keep: Option<Duration>,
    /// The file that contains the encryption secret.
    pub key_file: Option<PathBuf>,
    /// Whether objects are compressed.
    pub compress: bool,
    /// A new snapshot is due when the log since the last one reaches both this size and a quarter of the snapshots'
    /// size.
    pub snapshot_log_bytes: u64,
}

/// The storage location of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    /// A file system directory.
    Folder(PathBuf),
    /// An object store.
    Store(Store),
}

/// A bucket in S3 or Google Cloud Storage, or a container in Azure Blob Storage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Store {
    /// The store's URL, including the scheme. The default is Amazon's.
    pub endpoint: Option<String>,
    /// The bucket's region.
    pub region: String,
    /// The bucket's name.
    pub bucket: String,
    /// The prefix of all keys, without leading or trailing slashes. It may be empty.
    pub path: String,
    /// Whether to use path-style instead of virtual-hosted-style requests. By default, path style is used if the bucket
    /// cannot be part of the host name.
    pub in_path: Option<bool>,
    /// A file of CA certificates that replace those of the system.
    pub trusted: Option<PathBuf>,
    pub(crate) credentials: Box<Credentials>,
    pub(crate) proxies: Box<Proxies>,
}

impl Config {
    /// Parses a URL, the path of a directory, or the path of a settings file.
    ///
    /// # Errors
    /// Returns [`Error::Setting`] with the name of the invalid setting.
    pub fn read(text: &str) -> Result<Self, Error> {
        Self::read_with(text, &Environment::system())
    }

    pub(crate) fn read_with(text: &str, environment: &Environment) -> Result<Self, Error> {
        if let Some(place) = url::read(text, environment)? {
            return Ok(Self::new(place));
        }
        let path = expand::home(text).map_err(|why| Error::setting(text, why))?;
        let is_named = path.extension().is_some_and(|ending| ending == "json");
        let is_file = path.is_file() || (is_named && !path.is_dir());
        if text.is_empty() {
            Err(Error::setting("backup", "the location is empty"))
        } else if is_file {
            json::read_file(&path, environment)
        } else {
            Ok(Self::new(Location::Folder(path)))
        }
    }

    /// Creates a configuration with default settings.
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

    /// Opens the bucket without sending a request.
    ///
    /// # Errors
    /// Returns [`Error::Setting`] if the location is invalid or no CA certificates can be loaded.
    pub fn open(&self) -> Result<Arc<dyn Bucket>, Error> {
        match &self.place {
            Location::Folder(path) => Ok(Arc::new(Folder::new(path.clone()))),
            Location::Store(store) => Ok(Arc::new(S3::new(store)?)),
        }
    }

    /// Returns a number that tells the encryption secret from others, in any cluster. Testing a guess against it takes as long as
    /// deriving a key.
    ///
    /// # Errors
    /// Same as [`codec`](Self::codec).
    pub fn key_fingerprint(&self) -> Result<Option<u32>, Error> {
        let fingerprint = self.codec(Cluster(0))?.key().map(Key::fingerprint);
        Ok(fingerprint.map(|[a, b, c, d, ..]| u32::from_be_bytes([a, b, c, d])))
    }

    /// Creates the codec for a cluster's objects. With encryption, the key derivation takes a few tenths of a second.
    ///
    /// # Errors
    /// Returns [`Error::Setting`] if the secret cannot be read or is too short.
    pub fn codec(&self, cluster: Cluster) -> Result<Codec, Error> {
        let codec = match &self.key_file {
            None => Codec::new(None),
            Some(path) => encrypting_codec(path, cluster)?,
        };
        Ok(if self.compress {
            codec
        } else {
            codec.without_compression()
        })
    }
}

/// Creates a codec from a key file. The file may be binary, so it is decoded only if it has a byte order mark.
fn encrypting_codec(path: &Path, cluster: Cluster) -> Result<Codec, Error> {
    let failed = |why: String| Error::setting(path.display().to_string(), why);
    let derive = |secret: &[u8]| {
        // Editors and `echo` append a line break.
        let secret = secret.strip_suffix(b"\n").unwrap_or(secret);
        let secret = secret.strip_suffix(b"\r").unwrap_or(secret);
        Key::new(secret, cluster).map_err(|error| match error {
            Error::Setting { why, .. } => failed(why),
            other => other,
        })
    };
    let bytes = ferrolite_text::read_bytes(path).map_err(|error| failed(error.to_string()))?;
    let verbatim = derive(&bytes)?;
    if ferrolite_text::has_byte_order_mark(&bytes)
        && let Ok(text) = ferrolite_text::decode(&bytes)
        && let Ok(decoded) = derive(text.as_bytes())
    {
        // Earlier releases encrypted with the undecoded bytes.
        return Ok(Codec::new(Some(decoded)).with_former_key(verbatim));
    }
    Ok(Codec::new(Some(verbatim)))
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

/// Writes a [`duration`] in the largest unit that keeps it exact.
#[must_use]
pub fn duration_text(duration: Duration) -> String {
    let units = [("d", 86_400), ("h", 3600), ("m", 60), ("s", 1)];
    let (seconds, nanos) = (duration.as_secs(), duration.subsec_nanos());
    match units
        .iter()
        .find(|(_, size)| nanos == 0 && seconds.is_multiple_of(*size))
    {
        Some((unit, size)) => format!("{}{unit}", seconds / size),
        None => format!("{}ns", duration.as_nanos()),
    }
}

/// Parses a duration of one or more numbers with units, such as `30d` or `1h30m`.
///
/// # Errors
/// Returns a message if the duration is malformed or zero.
pub fn duration(text: &str) -> Result<Duration, String> {
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    parse_nanos(unsigned, Units::UpToWeeks)
        .and_then(|nanos| u64::try_from(nanos).ok())
        .filter(|nanos| *nanos > 0)
        .map(Duration::from_nanos)
        .ok_or_else(|| {
            format!("{text:?} is not a duration: expected a value such as 10s, 5m, 12h or 30d")
        })
}

#[cfg(test)]
mod tests;
