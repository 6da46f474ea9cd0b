//! Decoding of transaction parts.

use bytes::{Buf, Bytes};

use super::delta::Delta;
use super::page::verify;
use super::transition::{TRANSITION_PAGE, Transition};
use super::{
    ENCODING_DELTA, ENCODING_LZ4, ENCODING_WHOLE, FLAG_ABANDONED, FLAG_DELTAS, FLAG_LAST,
    FLAG_USER, FRAME_PREFIX_BYTES, KIND_TRANSACTION, PART_HEADER_BYTES, RECEIPTS_PAGE,
    TransactionId, VERSION, decode_page,
};
use crate::error::Error;
use crate::view::FrameLocation;

/// One part of a transaction, decoded with all lengths validated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    header: PartHeader,
    frames: Vec<Frame>,
    user: Option<String>,
    transition: Option<Transition>,
    receipts: Bytes,
}

/// The supported encodings.
const ENCODINGS: [u8; 3] = [ENCODING_WHOLE, ENCODING_LZ4, ENCODING_DELTA];

/// An encoded page in a [`Part`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    page_no: u32,
    crc: u32,
    encoding: u8,
    /// Offset of the data within the part.
    offset: u32,
    bytes: Bytes,
}

/// The header of a transaction part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartHeader {
    /// The database's name.
    pub database: String,
    /// The transaction ID.
    pub id: TransactionId,
    /// Number of the part, from 0.
    pub number: u32,
    /// Whether the part commits the transaction.
    pub last: bool,
    /// Whether the part ends the transaction without a commit.
    pub abandoned: bool,
    /// Whether deltas in this or a later entry may have a base before this entry. If not, the entry is an
    /// [anchor](super#anchors).
    pub leans: bool,
    /// Size of a page, in bytes.
    pub page_size: u32,
    /// Size of the database after the transaction, in pages. Zero except in the last part.
    pub db_size: u32,
    frames: u32,
    /// Whether the name of the committing user follows the frames.
    has_user: bool,
}

impl PartHeader {
    /// Decodes the header at the start of a part.
    ///
    /// # Errors
    /// Returns [`Error::Malformed`] if the bytes are not a transaction part of a supported version.
    pub fn decode(mut bytes: &[u8]) -> Result<Self, Error> {
        let wrong = |reason| Err(Error::malformed("transaction in the log", reason));
        if bytes.len() < PART_HEADER_BYTES {
            return wrong("too short");
        }
        if bytes.get_u8() != VERSION {
            return wrong("unknown format version");
        }
        if bytes.get_u8() != KIND_TRANSACTION {
            return wrong("unknown kind");
        }
        let flags = bytes.get_u8();
        let (last, abandoned) = (flags & FLAG_LAST != 0, flags & FLAG_ABANDONED != 0);
        let leans = flags & FLAG_DELTAS != 0;
        let name_len = usize::from(bytes.get_u8());
        let (page_size, db_size, number) =
            (bytes.get_u32_le(), bytes.get_u32_le(), bytes.get_u32_le());
        let id = TransactionId(bytes.get_u64_le(), bytes.get_u64_le());
        let frames = bytes.get_u32_le();
        let Some(name) = bytes
            .get(..name_len)
            .and_then(|name| std::str::from_utf8(name).ok())
        else {
            return wrong("invalid database name");
        };
        if !(512..=65536).contains(&page_size) || !page_size.is_power_of_two() {
            return wrong("invalid page size");
        }
        if last && db_size == 0 {
            return wrong("it would leave the database without a page");
        }
        let has_user = flags & FLAG_USER != 0;
        let known = FLAG_LAST | FLAG_ABANDONED | FLAG_DELTAS | FLAG_USER;
        if flags & !known != 0 || (last && abandoned) || (has_user && !last) {
            return wrong("invalid flags");
        }
        Ok(Self {
            database: name.to_owned(),
            id,
            number,
            last,
            abandoned,
            leans,
            page_size,
            db_size,
            frames,
            has_user,
        })
    }
}

impl Part {
    /// Decodes a part without copying its frames. Page checksums are verified later, when a page is extracted.
    ///
    /// # Errors
    /// Returns [`Error::Malformed`] if the bytes are not a valid part.
    pub fn decode(bytes: Bytes) -> Result<Self, Error> {
        let wrong = |reason| Error::malformed("transaction in the log", reason);
        let header = PartHeader::decode(&bytes)?;
        let mut rest = bytes.slice(PART_HEADER_BYTES + header.database.len()..);
        // Every frame has a prefix, which bounds the plausible frame count.
        let max_len = rest.len() / FRAME_PREFIX_BYTES;
        let count = usize::try_from(header.frames)
            .ok()
            .filter(|count| *count <= max_len);
        let count = count.ok_or_else(|| wrong("fewer pages than declared"))?;
        let mut pages = Vec::with_capacity(count);
        for _ in 0..count {
            if rest.len() < FRAME_PREFIX_BYTES {
                return Err(wrong("fewer pages than declared"));
            }
            let (page_no, crc) = (rest.get_u32_le(), rest.get_u32_le());
            let (len, encoding) = (rest.get_u32_le(), rest.get_u32_le());
            let encoding = u8::try_from(encoding)
                .ok()
                .filter(|encoding| ENCODINGS.contains(encoding))
                .ok_or_else(|| wrong("unknown page encoding"))?;
            let offset = u32::try_from(bytes.len() - rest.len())
                .map_err(|_| wrong("exceeds the maximum entry size"))?;
            let len = usize::try_from(len).ok().filter(|len| *len <= rest.len());
            let bytes = rest.split_to(len.ok_or_else(|| wrong("a page is truncated"))?);
            if page_no == 0 {
                return Err(wrong("a page without a number"));
            }
            if encoding == ENCODING_DELTA && !header.leans {
                return Err(wrong("unexpected delta in a part without deltas"));
            }
            pages.push(Frame {
                page_no,
                crc,
                encoding,
                offset,
                bytes,
            });
        }
        let user = match header.has_user {
            true => Some(take_string(&mut rest).ok_or_else(|| wrong("invalid user name"))?),
            false => None,
        };
        if !rest.is_empty() {
            return Err(wrong("more bytes than declared"));
        }
        let is_transition =
            |it: &&Frame| (it.page_no, it.encoding) == (TRANSITION_PAGE, ENCODING_WHOLE);
        let transition = pages
            .last()
            .filter(is_transition)
            .and_then(|it| Transition::decode(&it.bytes));
        let is_corrupt = |it: &Frame| crc32fast::hash(&it.bytes) != it.crc;
        let states = pages.pop_if(|_| transition.is_some());
        if states.as_ref().is_some_and(is_corrupt) {
            return Err(wrong("the checksum of its states is wrong"));
        }
        let receipts = pages.pop_if(|it| transition.is_some() && it.page_no == RECEIPTS_PAGE);
        if receipts.as_ref().is_some_and(is_corrupt) {
            return Err(wrong("the checksum of its receipts is wrong"));
        }
        Ok(Self {
            receipts: receipts.map(|it| it.bytes).unwrap_or_default(),
            header,
            frames: pages,
            user,
            transition,
        })
    }

    /// Returns the part's header.
    #[must_use]
    pub fn header(&self) -> &PartHeader {
        &self.header
    }

    /// Returns the database's name.
    #[must_use]
    pub fn database(&self) -> &str {
        &self.header.database
    }

    /// Returns the page size, in bytes.
    #[must_use]
    pub fn page_size(&self) -> u32 {
        self.header.page_size
    }

    /// Returns the size of the database after the transaction, in pages. Zero except in the last part.
    #[must_use]
    pub fn db_size(&self) -> u32 {
        self.header.db_size
    }

    /// Returns the part's number, starting at 0.
    #[must_use]
    pub fn number(&self) -> u32 {
        self.header.number
    }

    /// Returns the transaction ID.
    #[must_use]
    pub fn id(&self) -> TransactionId {
        self.header.id
    }

    /// Returns whether this part commits the transaction.
    #[must_use]
    pub fn is_last(&self) -> bool {
        self.header.last
    }

    /// Returns whether this part aborts the transaction.
    #[must_use]
    pub fn is_abandoned(&self) -> bool {
        self.header.abandoned
    }

    /// Returns whether deltas in this or a later entry may have a base before this entry; see [`PartHeader::leans`].
    #[must_use]
    pub fn allows_deltas(&self) -> bool {
        self.header.leans
    }

    /// Returns the name of the user that committed the transaction, if this is the last part and records one.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    /// Returns the states before and after the transaction, if this is the last part and names them.
    #[must_use]
    pub fn transition(&self) -> Option<Transition> {
        self.transition
    }

    /// Returns the transaction's [receipts](super::PartWriter::with_receipts), which only the last part can have.
    #[must_use]
    pub fn receipts(&self) -> &[u8] {
        &self.receipts
    }

    /// Returns the part's frames.
    pub fn frames(&self) -> impl ExactSizeIterator<Item = &Frame> + DoubleEndedIterator {
        self.frames.iter()
    }
}

/// Reads a UTF-8 string with a `u16` length prefix.
fn take_string(bytes: &mut Bytes) -> Option<String> {
    let len = usize::from(bytes.try_get_u16_le().ok()?);
    let text = (len <= bytes.len()).then(|| bytes.split_to(len))?;
    std::str::from_utf8(&text).ok().map(str::to_owned)
}

impl Frame {
    /// Returns the page number, starting at 1.
    #[must_use]
    pub fn page_no(&self) -> u32 {
        self.page_no
    }

    /// Returns the CRC-32 of the decoded page.
    #[must_use]
    pub fn crc(&self) -> u32 {
        self.crc
    }

    /// Returns the frame's encoding.
    #[must_use]
    pub fn encoding(&self) -> u8 {
        self.encoding
    }

    /// Returns the frame's location in the log, given the index of its entry.
    #[must_use]
    pub fn location(&self, index: u64) -> FrameLocation {
        FrameLocation {
            index,
            offset: self.offset,
            // Cannot overflow, because all offsets in the part fit in a `u32`.
            len: u32::try_from(self.bytes.len()).unwrap_or(u32::MAX),
            encoding: self.encoding,
        }
    }

    /// Returns the frame's delta, or `None` if the frame holds a full image.
    ///
    /// # Errors
    /// Returns [`Error::Malformed`] if the data is not a valid delta for a page of that size.
    pub fn delta(&self, page_size: u32) -> Result<Option<Delta<'_>>, Error> {
        if self.encoding != ENCODING_DELTA {
            return Ok(None);
        }
        let page_size = usize::try_from(page_size).unwrap_or(0);
        Delta::decode(&self.bytes, page_size).map(Some)
    }

    /// Applies this frame's delta to the base image in `page`, and verifies the result's checksum.
    ///
    /// # Errors
    /// Returns [`Error::Malformed`] if the frame is not a valid delta or the checksum does not match.
    pub fn apply_delta(&self, page: &mut [u8]) -> Result<(), Error> {
        if self.encoding != ENCODING_DELTA {
            return Err(Error::malformed("page in the log", "it is not a delta"));
        }
        Delta::decode(&self.bytes, page.len())?.apply(page);
        verify(self.crc, page)
    }

    /// Decodes the frame's full image and verifies its checksum.
    ///
    /// # Errors
    /// Returns [`Error::Malformed`] if the size or checksum is wrong, or if the frame is a [delta](Frame::delta). Use
    /// [`resolve`](super::resolve) to read frames of any encoding.
    pub fn page(&self, page_size: u32) -> Result<Vec<u8>, Error> {
        let mut page = vec![0; usize::try_from(page_size).unwrap_or(0)];
        decode_page(self.encoding, &self.bytes, &mut page)?;
        verify(self.crc, &page)?;
        Ok(page)
    }
}
