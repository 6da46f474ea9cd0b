//! The messages between nodes, and their encoding.
//!
//! A frame between nodes holds one [`PeerMessage`]. Its first byte identifies the kind; numbers are little-endian.
//!
//! ```text
//! consensus  as `ferrolite_consensus::message::codec` has it, whose first byte is neither of these
//!
//! page       u8 'P' · u8 version = 1 · u8 kind
//!   0 question  u32 page number · the database's name in UTF-8
//!   1 answer    u32 page number · u64 log index · u16 length of the name · name · page
//!   2 progress  u64 log index up to which the sender's database files hold everything
//!
//! freshness  u8 'F' · u8 version = 1 · u8 kind
//!   0 question  u64 number of the question; from cluster version 2 also u64 term · u64 incarnation of the sender
//!   1 answer    u64 number of the question · u64 commit index
//!   2 domain    u64 failure domain of the sender
//!   3 readers   u64 0; from cluster version 2
//! ```
//!
//! Messages that begin with `H` are described in [`history`], those with `W` in [`pacing`], those with `O` in [`settings`],
//! and those with `S` in [`spare`].
//!
//! The freshness question with the highest number has another meaning: a leader queries a follower's failure domain.
//!
//! A node disconnects on a message that it does not know, so a new one needs a new [cluster version](announcements::CLUSTER_VERSION).

pub(crate) mod announcements;
pub(crate) mod history;
pub(crate) mod pacing;
pub(crate) mod settings;
pub(crate) mod spare;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ferrolite_consensus::message::codec;
use ferrolite_consensus::{Index, Message, NodeId, Standing};

use self::history::{HISTORY, HistoryMessage};
use self::pacing::{PACING, PacingMessage};
use self::settings::{SETTINGS, SettingsMessage};
use self::spare::{SPARE, SpareMessage};

/// The bits that every node sets in its handshake. A peer that lacks one is older than the previous release.
pub(crate) const REQUIRED_CAPABILITIES: u16 = 0b1_1101_0110_1101;
/// The leader may assign the node's role automatically.
pub(crate) const AUTOMATIC_ROLE: u16 = 2;
/// The node connects in response to a handshake, so the receiver keeps its own connection.
pub(crate) const IS_RESPONSE: u16 = 16;

/// The first byte of a message that 0.3.0 sends, and that has no effect.
pub(crate) const IGNORED: u8 = b'U';

const PAGE: u8 = b'P';
const PAGE_VERSION: u8 = 1;
const PAGE_QUESTION: u8 = 0;
const PAGE_ANSWER: u8 = 1;
const PAGE_PROGRESS: u8 = 2;

const FRESHNESS: u8 = b'F';
const FRESHNESS_VERSION: u8 = 1;
const FRESHNESS_QUESTION: u8 = 0;
const FRESHNESS_ANSWER: u8 = 1;
const FRESHNESS_DOMAIN: u8 = 2;
const FRESHNESS_READERS: u8 = 3;
/// The query number that requests a node's failure domain. Other numbers start at the process's id and never reach it.
const DOMAIN_QUERY: u64 = u64::MAX;

/// See the [module](self).
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum PeerMessage {
    /// A Raft message.
    Consensus(Message),
    /// Page repair and checkpoint progress.
    Page(PageMessage),
    /// Freshness and failure domain queries.
    Freshness(FreshnessMessage),
    /// Divergence checks.
    History(HistoryMessage),
    /// Notices and users for spares.
    Spare(SpareMessage),
    /// The cluster's settings.
    Settings(SettingsMessage),
    /// Fragments of large messages, and their flow control.
    Pacing(PacingMessage),
}

impl PeerMessage {
    /// Encodes the message in two parts. The second may be large, and is not copied.
    pub(crate) fn encode(&self) -> (Bytes, Bytes) {
        match self {
            Self::Consensus(message) => codec::encode_vectored(message),
            Self::Pacing(message) => message.encode(),
            Self::Page(message) => (message.encode(), Bytes::new()),
            Self::Spare(message) => message.encode(),
            Self::Settings(message) => message.encode(),
            Self::History(message) => (message.encode(), Bytes::new()),
            Self::Freshness(message) => (message.encode(), Bytes::new()),
        }
    }

    /// Decodes a frame from the node `from`. The error describes why the frame is invalid.
    pub(crate) fn decode(from: NodeId, frame: Bytes) -> Result<Self, String> {
        match frame.first() {
            Some(&PAGE) => PageMessage::decode(frame)
                .map(Self::Page)
                .ok_or_else(|| "malformed page message".to_owned()),
            Some(&FRESHNESS) => FreshnessMessage::decode(&frame)
                .map(Self::Freshness)
                .ok_or_else(|| "malformed freshness message".to_owned()),
            Some(&SPARE) => SpareMessage::decode(frame)
                .map(Self::Spare)
                .ok_or_else(|| "malformed spare message".to_owned()),
            Some(&SETTINGS) => SettingsMessage::decode(&frame)
                .map(Self::Settings)
                .ok_or_else(|| "malformed settings message".to_owned()),
            Some(&PACING) => PacingMessage::decode(frame)
                .map(Self::Pacing)
                .ok_or_else(|| "malformed pacing message".to_owned()),
            Some(&HISTORY) => HistoryMessage::decode(&frame)
                .map(Self::History)
                .ok_or_else(|| "malformed history message".to_owned()),
            _ => match codec::decode_shared(frame) {
                Ok(message) if message.from == from => Ok(Self::Consensus(message)),
                Ok(message) => Err(format!("it claimed to be node {}", message.from)),
                Err(error) => Err(format!("malformed message: {error}")),
            },
        }
    }
}

/// Identifies a page of a database.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct PageId {
    pub(crate) database: String,
    pub(crate) page_no: u32,
}

/// A node's copy of a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PageCopy {
    pub(crate) name: PageId,
    /// The log index that wrote it, or a later one.
    pub(crate) index: u64,
    pub(crate) bytes: Bytes,
}

/// Messages for page repair and checkpoint progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PageMessage {
    Question(PageId),
    Answer(PageCopy),
    /// The sender's database files hold everything up to this log index.
    Progress(Index),
}

impl PageMessage {
    fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u8(PAGE);
        out.put_u8(PAGE_VERSION);
        match self {
            Self::Question(name) => {
                out.put_u8(PAGE_QUESTION);
                out.put_u32_le(name.page_no);
                out.put_slice(name.database.as_bytes());
            }
            Self::Answer(page) => {
                out.put_u8(PAGE_ANSWER);
                out.put_u32_le(page.name.page_no);
                out.put_u64_le(page.index);
                let name = page.name.database.as_bytes();
                // Names have at most 255 bytes; see `ferrolite_wal::frames`.
                out.put_u16_le(u16::try_from(name.len()).unwrap_or(u16::MAX));
                out.put_slice(name);
                out.put_slice(&page.bytes);
            }
            Self::Progress(done) => {
                out.put_u8(PAGE_PROGRESS);
                out.put_u64_le(*done);
            }
        }
        out.freeze()
    }

    /// Decodes a message that begins with [`PAGE`]. Returns `None` if it is malformed or of a later version.
    fn decode(mut bytes: Bytes) -> Option<Self> {
        let head = [bytes.try_get_u8().ok()?, bytes.try_get_u8().ok()?];
        if head != [PAGE, PAGE_VERSION] {
            return None;
        }
        let text = |bytes: &[u8]| std::str::from_utf8(bytes).ok().map(str::to_owned);
        let kind = bytes.try_get_u8().ok()?;
        if kind == PAGE_PROGRESS {
            let done = bytes.try_get_u64_le().ok()?;
            return bytes.is_empty().then_some(Self::Progress(done));
        }
        let page_no = bytes.try_get_u32_le().ok()?;
        match kind {
            PAGE_QUESTION => Some(Self::Question(PageId {
                database: text(&bytes)?,
                page_no,
            })),
            PAGE_ANSWER => {
                let index = bytes.try_get_u64_le().ok()?;
                let len = usize::from(bytes.try_get_u16_le().ok()?);
                let database = text(bytes.get(..len)?)?;
                bytes.advance(len);
                Some(Self::Answer(PageCopy {
                    name: PageId { database, page_no },
                    index,
                    bytes,
                }))
            }
            _ => None,
        }
    }
}

/// Freshness and failure domain queries, and their responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FreshnessMessage {
    /// Requests the leader's commit index.
    Question {
        number: u64,
        standing: Option<Standing>,
    },
    /// Everything up to this index is committed, and nothing after it was when the query was sent.
    Answer { number: u64, commit: Index },
    /// Requests the receiver's failure domain.
    WhichDomain,
    /// The sender's failure domain.
    Domain(u64),
    /// Clients of the sender wait for new entries.
    HasReaders,
}

impl FreshnessMessage {
    fn encode(self) -> Bytes {
        let (kind, number) = match self {
            Self::Question { number, .. } => (FRESHNESS_QUESTION, number),
            Self::Answer { number, .. } => (FRESHNESS_ANSWER, number),
            Self::WhichDomain => (FRESHNESS_QUESTION, DOMAIN_QUERY),
            Self::Domain(domain) => (FRESHNESS_DOMAIN, domain),
            Self::HasReaders => (FRESHNESS_READERS, 0),
        };
        let mut out = BytesMut::with_capacity(27);
        out.put_slice(&[FRESHNESS, FRESHNESS_VERSION, kind]);
        out.put_u64_le(number);
        match self {
            Self::Answer { commit, .. } => out.put_u64_le(commit),
            Self::Question {
                standing: Some(it), ..
            } => {
                out.put_u64_le(it.term);
                out.put_u64_le(it.incarnation);
            }
            _ => {}
        }
        out.freeze()
    }

    /// Decodes a message that begins with [`FRESHNESS`]. Returns `None` if it is malformed or of a later version.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut bytes = bytes.strip_prefix(&[FRESHNESS, FRESHNESS_VERSION])?;
        let kind = bytes.try_get_u8().ok()?;
        let number = bytes.try_get_u64_le().ok()?;
        let message = match kind {
            FRESHNESS_QUESTION if number == DOMAIN_QUERY => Self::WhichDomain,
            FRESHNESS_QUESTION => {
                let standing = match bytes.is_empty() {
                    true => None,
                    false => Some(Standing {
                        term: bytes.try_get_u64_le().ok()?,
                        incarnation: bytes.try_get_u64_le().ok()?,
                    }),
                };
                Self::Question { number, standing }
            }
            FRESHNESS_DOMAIN => Self::Domain(number),
            FRESHNESS_READERS if number == 0 => Self::HasReaders,
            FRESHNESS_ANSWER => Self::Answer {
                number,
                commit: bytes.try_get_u64_le().ok()?,
            },
            _ => return None,
        };
        bytes.is_empty().then_some(message)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn message() -> impl Strategy<Value = PageMessage> {
        let name =
            (".{0,60}", any::<u32>()).prop_map(|(database, page_no)| PageId { database, page_no });
        let page = proptest::collection::vec(any::<u8>(), 0..600);
        prop_oneof![
            name.clone().prop_map(PageMessage::Question),
            any::<u64>().prop_map(PageMessage::Progress),
            (name, any::<u64>(), page).prop_map(|(name, index, bytes)| {
                PageMessage::Answer(PageCopy {
                    name,
                    index,
                    bytes: Bytes::from(bytes),
                })
            }),
        ]
    }

    /// Messages with a wrong sender or an unknown kind are rejected.
    #[test]
    fn invalid_messages_are_rejected() {
        let other = PeerMessage::decode(2, Bytes::from_static(&[0; 40]));
        assert!(other.is_err());
        assert!(PeerMessage::decode(2, Bytes::new()).is_err());
        let said = PeerMessage::Freshness(FreshnessMessage::Domain(7));
        let (head, rest) = said.encode();
        assert!(rest.is_empty());
        assert_eq!(PeerMessage::decode(2, head), Ok(said));
    }

    proptest! {
        /// Encoding round-trips.
        #[test]
        fn page_messages_round_trip(message in message()) {
            prop_assert_eq!(PageMessage::decode(message.encode()), Some(message));
        }

        /// Arbitrary input is decoded safely.
        #[test]
        fn any_bytes_about_pages_are_read(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let framed = [&[PAGE, PAGE_VERSION][..], &bytes].concat();
            if let Some(message) = PageMessage::decode(Bytes::from(framed)) {
                prop_assert_eq!(PageMessage::decode(message.encode()), Some(message));
            }
            prop_assert_eq!(PageMessage::decode(Bytes::from_static(&[PAGE, PAGE_VERSION + 1, 0, 0, 0, 0, 0])), None);
        }

        /// Encoding round-trips.
        #[test]
        fn freshness_messages_round_trip(number in ..u64::MAX, commit in any::<u64>()) {
            for message in [
                FreshnessMessage::Question { number, standing: None },
                FreshnessMessage::Question { number, standing: Some(Standing { term: commit, incarnation: !commit }) },
                FreshnessMessage::Answer { number, commit },
                FreshnessMessage::WhichDomain,
                FreshnessMessage::Domain(number),
                FreshnessMessage::HasReaders,
            ] {
                prop_assert_eq!(FreshnessMessage::decode(&message.encode()), Some(message));
            }
        }

        /// Arbitrary input is decoded safely, and only complete messages are accepted.
        #[test]
        fn any_bytes_about_freshness_are_read(bytes in proptest::collection::vec(any::<u8>(), 0..24), kind in 0..4_u8) {
            let framed = [&[FRESHNESS, FRESHNESS_VERSION, kind][..], &bytes].concat();
            if let Some(message) = FreshnessMessage::decode(&framed) {
                let encoded = message.encode();
                prop_assert_eq!(&encoded[..], &framed[..]);
            }
            for head in [[FRESHNESS, FRESHNESS_VERSION + 1, FRESHNESS_QUESTION], [FRESHNESS + 1, FRESHNESS_VERSION, FRESHNESS_QUESTION]] {
                let other = [&head[..], &bytes].concat();
                prop_assert_eq!(FreshnessMessage::decode(&other), None);
            }
        }
    }
}
