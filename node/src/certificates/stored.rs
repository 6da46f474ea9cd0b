//! The file `trust`, which a node with managed trust has.
//!
//! ```text
//! "FRLTTRST" · u32 version = 1 · u32 CRC-32 of what follows
//! the fields of `Stored`, as postcard encodes them
//! ```

use ferrolite_wal::backend::Backend;
use serde::{Deserialize, Serialize};

use crate::environment::record_file;
use crate::error::Error;

pub(super) const FILE: &str = "trust";
const MAGIC: &[u8; 8] = b"FRLTTRST";
const VERSION: u32 = 1;
const MAX_BYTES: u64 = 4 << 20;

/// See the [module](self). It has private keys, and therefore no `Debug`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stored {
    /// The node's own private key.
    pub(super) key: String,
    /// Whether the node got its secret as one of several members of a cluster without TLS.
    pub(super) was_open: bool,
    /// The configuration with the newest state of trust, or nothing.
    pub(super) configuration: Vec<u8>,
}

impl Stored {
    pub(super) fn read(root: &dyn Backend) -> Result<Option<Self>, Error> {
        let bytes = record_file::read(root, FILE, MAX_BYTES)
            .map_err(|error| Error::io("reading the node's key", error))?;
        let damaged = || ferrolite_wal::Error::Damaged {
            file: FILE.to_owned(),
            offset: 0,
            index: None,
            term: None,
        };
        Ok(bytes
            .map(|bytes| Self::decode(&bytes).ok_or_else(damaged))
            .transpose()?)
    }

    /// Replaces the file; durable on return.
    pub(super) fn write(&self, root: &dyn Backend) -> Result<(), Error> {
        record_file::replace(root, FILE, &self.encode())
            .map_err(|error| Error::io("saving the node's key", error))
    }

    fn encode(&self) -> Vec<u8> {
        record_file::frame(
            MAGIC,
            VERSION,
            &postcard::to_allocvec(self).unwrap_or_default(),
        )
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(record_file::unframe(MAGIC, VERSION, bytes)?).ok()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use ferrolite_consensus::Configuration;

    use super::*;
    use crate::certificates::state::State;

    /// The golden file is read and written alike, and so is the state in it. Every flipped bit is detected.
    #[test]
    fn version_1_stays_readable() {
        let golden = include_bytes!("../../tests/golden/trust-1");
        let stored = Stored::decode(golden).unwrap();
        assert_eq!(stored.encode(), golden);
        let state = State::of(&Configuration::decode(&stored.configuration).unwrap()).unwrap();
        assert_eq!(
            (
                state.holders.len(),
                state.removed.len(),
                state.invitations.len()
            ),
            (1, 1, 1)
        );
        for bit in 0..golden.len() * 8 {
            let mut bad = golden.to_vec();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(Stored::decode(&bad).is_none(), "bit {bit}");
        }
    }
}
