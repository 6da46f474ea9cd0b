//! Encryption at rest: a [`Layer`](ferrolite_wal::backend::Layer) below the log and the page store.
//!
//! An operator supplies *key-encryption keys* through a [`KeySource`]. They wrap the [`Keyring`] of a directory, whose *data key*
//! encrypts each block of each file with a new random nonce. `docs/internals/encryption.md` has the design, the threat model and the
//! formats.
//!
//! ```
//! use std::sync::Arc;
//! use ferrolite_encryption::{Cipher, KeySource, Keyring};
//! use ferrolite_wal::backend::{Backend, Layout, MemBackend};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let (disk, keys) = (Arc::new(MemBackend::new()), KeySource::bytes([7; 32]).load()?);
//! let keyring = Keyring::encrypt(&*disk, &keys, Cipher::fastest(), &[])?;
//! let directory = keyring.file_layer()?.directory(disk.clone(), Layout::Records);
//! directory.open("a", true)?.write_at(0, b"secret")?;
//! assert_eq!(directory.open("a", false)?.len()?, 6);
//! assert_eq!(disk.open("a", false)?.len()?, 1024);
//! # Ok(())
//! # }
//! ```

mod blocks;
mod cipher;
mod conversion;
mod error;
mod file;
mod header;
mod key_source;
mod keyring;

pub use cipher::Cipher;
pub use conversion::StoredFile;
pub use error::Error;
pub use file::layer_with_key;
pub use header::is_encrypted;
pub use key_source::{KeySource, Keys};
pub use keyring::{KEYRING_FILE, Keyring};
