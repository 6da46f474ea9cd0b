//! The sources of certificates: files or memory.

use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::RwLock;

use crate::files::FileContents;
use crate::{Error, Files};

/// A certificate, its key and a trust store, in memory. Create it with [`Files::from_pem`].
///
/// Clones share the contents, so a program can keep one clone and [`replace`](Self::replace) the certificates of a
/// running node or client.
#[derive(Clone)]
pub struct Pem(Arc<RwLock<FileContents>>);

/// The source of the certificates of a node or a client.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum CertificateSource {
    /// PEM files.
    Files(Files),
    /// PEM text in memory.
    Pem(Pem),
}

impl Files {
    /// Uses PEM text in memory instead of files. The arguments correspond to the fields of this type, and are validated
    /// when the node starts or the client connects.
    pub fn from_pem(
        certificate: impl AsRef<[u8]>,
        key: impl AsRef<[u8]>,
        trusted: impl AsRef<[u8]>,
    ) -> Pem {
        let contents = FileContents::new(certificate.as_ref(), key.as_ref(), trusted.as_ref());
        Pem(Arc::new(RwLock::new(contents)))
    }
}

impl Pem {
    /// Replaces the contents. Nodes and clients pick them up like changed files, within a minute.
    ///
    /// # Errors
    /// Returns [`Error::Content`] if an argument is invalid or the certificate has expired, and [`Error::WrongKey`] if
    /// the key does not match the certificate. The previous contents then stay in use.
    pub fn replace(
        &self,
        certificate: impl AsRef<[u8]>,
        key: impl AsRef<[u8]>,
        trusted: impl AsRef<[u8]>,
    ) -> Result<(), Error> {
        let contents = FileContents::new(certificate.as_ref(), key.as_ref(), trusted.as_ref());
        contents.load(&memory_labels(), SystemTime::now(), None)?;
        *self.0.write() = contents;
        Ok(())
    }

    pub(crate) fn contents(&self) -> FileContents {
        self.0.read().clone()
    }
}

/// Omits the contents, which include a private key.
impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pem(…)")
    }
}

impl CertificateSource {
    /// Returns the names by which errors refer to the three parts.
    pub(crate) fn labels(&self) -> Files {
        match self {
            Self::Files(files) => files.clone(),
            Self::Pem(_) => memory_labels(),
        }
    }
}

pub(crate) fn memory_labels() -> Files {
    Files {
        certificate: "<certificate PEM>".into(),
        key: "<key PEM>".into(),
        trusted: "<trusted PEM>".into(),
    }
}

impl From<Files> for CertificateSource {
    fn from(files: Files) -> Self {
        Self::Files(files)
    }
}

impl From<Pem> for CertificateSource {
    fn from(pem: Pem) -> Self {
        Self::Pem(pem)
    }
}
