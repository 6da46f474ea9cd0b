//! Messages about the cluster's settings. They are sent only to nodes that support cluster version 2.
//!
//! ```text
//! u8 'O' · u8 version = 1 · u8 kind · u64 log index of a configuration
//!   0 report   the sender's own values, as a JSON object; the index is that of the configuration that it knows
//!   1 answer   the leader's configuration, as the consensus encodes it
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ferrolite_consensus::{Configuration, Index};

use crate::options::Values;

pub(super) const SETTINGS: u8 = b'O';
const VERSION: u8 = 1;
const REPORT: u8 = 0;
const ANSWER: u8 = 1;

/// See the [module](self).
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum SettingsMessage {
    Report(Index, Values),
    Answer(Index, Box<Configuration>),
}

impl SettingsMessage {
    pub(super) fn encode(&self) -> (Bytes, Bytes) {
        let (kind, index, body) = match self {
            Self::Report(index, values) => {
                (REPORT, index, serde_json::json!(values).to_string().into())
            }
            Self::Answer(index, configuration) => (ANSWER, index, configuration.encode()),
        };
        let mut head = BytesMut::new();
        head.put_slice(&[SETTINGS, VERSION, kind]);
        head.put_u64_le(*index);
        (head.freeze(), body)
    }

    /// Returns `None` if the message is malformed or of a later version.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes.strip_prefix(&[SETTINGS, VERSION])?;
        match (rest.try_get_u8().ok()?, rest.try_get_u64_le().ok()?) {
            (REPORT, index) => Some(Self::Report(index, serde_json::from_slice(rest).ok()?)),
            (ANSWER, index) => Some(Self::Answer(
                index,
                Box::new(Configuration::decode(rest).ok()?),
            )),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_stays_readable() {
        let golden = b"O\x01\x00\x07\0\0\0\0\0\0\0{\"voters\":\"5\"}";
        let report = SettingsMessage::Report(7, [("voters".into(), "5".into())].into());
        assert_eq!(<[Bytes; 2]>::from(report.encode()).concat(), golden);
        assert_eq!(SettingsMessage::decode(golden), Some(report));
        for length in 0..golden.len() {
            assert_eq!(SettingsMessage::decode(golden.split_at(length).0), None);
        }
    }
}
