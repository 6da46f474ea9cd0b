//! Writing parts.

use bytes::{BufMut, Bytes, BytesMut};

use super::delta::{MAX_DEPTH, encode_into};
use super::{
    ENCODING_DELTA, ENCODING_LZ4, ENCODING_WHOLE, FLAG_ABANDONED, FLAG_DELTAS, FLAG_LAST,
    FLAG_USER, KIND_TRANSACTION, MAX_NAME_BYTES, PART_BYTES, PART_HEADER_BYTES, TransactionId,
    VERSION,
};
use crate::error::Error;
use crate::view::FrameLocation;

/// Room for a part of one or two small differences, which most are.
const SMALL_PART_BYTES: usize = 512;
/// A difference of less than this part of a page is taken without a look at how small the page could be made by itself.
const SMALL_DELTA_DIVISOR: usize = 8;

/// Where a page went: into which part, and where in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Placed {
    /// Number of the part, from 0.
    pub part: u32,
    /// Offset of the page's bytes from the start of the part.
    pub offset: u32,
    /// Their length.
    pub len: u32,
    /// Their encoding.
    pub encoding: u8,
    /// How many differences there are from here to a whole image: 0 when this is one.
    pub depth: u8,
}

/// What a page may be written as a difference of.
#[derive(Debug, Clone, Copy)]
pub enum Previous<'a> {
    /// Nothing: the page goes in whole, or compressed.
    FullImage,
    /// Its image in an earlier entry, if that makes it small enough.
    Image(Base<'a>),
}

/// An image of a page that is in the log already.
#[derive(Debug, Clone, Copy)]
pub struct Base<'a> {
    /// Where it is.
    pub place: FrameLocation,
    /// [`Placed::depth`] of that frame.
    pub depth: u8,
    /// Index of the entry with the whole image at the root of its chain; its own, if that is whole.
    pub root: u64,
    /// The page as it was then.
    pub image: &'a [u8],
}

impl Base<'_> {
    /// Whether a reader would follow a difference in entry `index` to it.
    fn is_valid_for(&self, index: u64) -> bool {
        let place = &self.place;
        let chain = match place.encoding {
            ENCODING_DELTA => self.depth > 0 && self.root < place.index,
            _ => self.depth == 0 && self.root == place.index,
        };
        chain && self.root > 0 && place.index < index && self.depth < MAX_DEPTH
    }
}

/// Cuts a transaction into parts.
///
/// ```
/// use ferrolite_wal::frames::{Part, PartWriter, TransactionId};
///
/// # fn main() -> Result<(), ferrolite_wal::Error> {
/// let mut writer = PartWriter::new("app", 4096, TransactionId(7, 1))?;
/// let (placed, full) = writer.push(3, &[1; 4096])?;
/// assert!(full.is_none() && placed.part == 0);
/// let part = Part::decode(writer.finish(10))?;
/// assert!(part.is_last() && part.database() == "app" && part.db_size() == 10);
/// assert_eq!(part.frames().next().unwrap().page(4096)?, vec![1; 4096]);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct PartWriter {
    name: String,
    page_size: u32,
    id: TransactionId,
    part: u32,
    /// The entry that the present part will be, if it may lean on earlier ones.
    delta_index: Option<u64>,
    frames: u32,
    buffer: BytesMut,
    /// A part is cut once it has this size.
    part_bytes: usize,
    compressed: Vec<u8>,
    changed: Vec<u8>,
}

impl PartWriter {
    /// A writer for a transaction of the database `name`.
    ///
    /// # Errors
    /// [`Error::TooLarge`] when the name is longer than [`MAX_NAME_BYTES`].
    pub fn new(name: &str, page_size: u32, id: TransactionId) -> Result<Self, Error> {
        if name.len() > MAX_NAME_BYTES {
            return Err(Error::TooLarge {
                what: "name of a database",
                len: name.len() as u64,
                max: MAX_NAME_BYTES as u64,
            });
        }
        let mut writer = Self {
            name: name.to_owned(),
            page_size,
            id,
            part: 0,
            delta_index: None,
            frames: 0,
            buffer: BytesMut::with_capacity(SMALL_PART_BYTES),
            part_bytes: PART_BYTES,
            compressed: Vec::new(),
            changed: Vec::new(),
        };
        writer.begin();
        Ok(writer)
    }

    /// Cuts parts at `bytes`, if that is less than [`PART_BYTES`].
    #[must_use]
    pub fn with_part_bytes(mut self, bytes: usize) -> Self {
        self.part_bytes = bytes.min(PART_BYTES);
        self
    }

    /// Says that the present part will be entry `index` of the log, and is no [anchor](super#anchors): its pages may be
    /// differences, and so may those of later entries be, against images from before it.
    #[must_use]
    pub fn with_deltas(mut self, index: u64) -> Self {
        self.delta_index = Some(index);
        self
    }

    /// Ends the present part early: what was pushed so far goes out, and the transaction goes on in the next.
    #[must_use]
    pub fn cut(&mut self) -> Bytes {
        let part = self.close(0, 0);
        self.part += 1;
        self.delta_index = None;
        self.begin();
        part
    }

    fn begin(&mut self) {
        self.frames = 0;
        self.buffer.put_u8(VERSION);
        self.buffer.put_u8(KIND_TRANSACTION);
        self.buffer.put_u8(0);
        self.buffer
            .put_u8(u8::try_from(self.name.len()).unwrap_or(u8::MAX));
        self.buffer.put_u32_le(self.page_size);
        self.buffer.put_u32_le(0);
        self.buffer.put_u32_le(self.part);
        self.buffer.put_u64_le(self.id.0);
        self.buffer.put_u64_le(self.id.1);
        self.buffer.put_u32_le(0);
        self.buffer.put_slice(self.name.as_bytes());
    }

    /// Adds the image of page `page_no`, whole or compressed. Says where it went, and hands out the part that it
    /// filled, if so.
    ///
    /// # Errors
    /// [`Error::Malformed`] when the image is not of the page size.
    pub fn push(&mut self, page_no: u32, image: &[u8]) -> Result<(Placed, Option<Bytes>), Error> {
        self.push_image(page_no, image, Previous::FullImage)
    }

    /// Adds the image of page `page_no` in the smallest of its encodings. Of two that are nearly as small, the one that
    /// is quicker to read is taken: the whole page, then LZ4, then a difference.
    ///
    /// A base that cannot be one, above all because its chain has [`MAX_DEPTH`] differences already, is as good as none, and
    /// so is any in a part that does not [lean](Self::with_deltas). That no anchor lies between its root and this part is the
    /// caller's to see to.
    ///
    /// # Errors
    /// [`Error::Malformed`] when the image, or the one before, is not of the page size.
    pub fn push_image(
        &mut self,
        page_no: u32,
        image: &[u8],
        previous: Previous<'_>,
    ) -> Result<(Placed, Option<Bytes>), Error> {
        let page_size = usize::try_from(self.page_size).unwrap_or(usize::MAX);
        let size_of_base = match previous {
            Previous::FullImage => page_size,
            Previous::Image(base) => base.image.len(),
        };
        if image.len() != page_size || size_of_base != page_size || page_no == 0 {
            return Err(Error::malformed(
                "page",
                "it has another size than the database's pages, or no number",
            ));
        }
        let base = match (previous, self.delta_index) {
            (Previous::Image(base), Some(index)) if base.is_valid_for(index) => Some((base, index)),
            _ => None,
        };
        let changed =
            base.is_some_and(|(base, index)| encode_into(&base, index, image, &mut self.changed));
        let changed_len = if changed {
            self.changed.len()
        } else {
            usize::MAX
        };
        // Where so little changed, compressing is not even tried.
        let mut best = (ENCODING_WHOLE, page_size);
        if changed_len > page_size / SMALL_DELTA_DIVISOR {
            let max_len = lz4_flex::block::get_maximum_output_size(page_size);
            self.compressed.resize(max_len, 0);
            let compressed = lz4_flex::block::compress_into(image, &mut self.compressed);
            best = match compressed {
                Ok(len) if saves_a_quarter(len, page_size) => (ENCODING_LZ4, len),
                _ => best,
            };
        }
        if saves_a_quarter(changed_len, best.1) {
            best = (ENCODING_DELTA, changed_len);
        }
        let (encoding, bytes) = match best {
            (ENCODING_LZ4, len) => (ENCODING_LZ4, self.compressed.get(..len).unwrap_or_default()),
            (ENCODING_DELTA, _) => (ENCODING_DELTA, self.changed.as_slice()),
            _ => (ENCODING_WHOLE, image),
        };
        self.buffer.put_u32_le(page_no);
        self.buffer.put_u32_le(crc32fast::hash(image));
        let len = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        self.buffer.put_u32_le(len);
        self.buffer.put_u32_le(u32::from(encoding));
        let offset = u32::try_from(self.buffer.len()).unwrap_or(u32::MAX);
        self.buffer.put_slice(bytes);
        self.frames += 1;
        let base = base.filter(|_| encoding == ENCODING_DELTA);
        let placed = Placed {
            part: self.part,
            offset,
            len,
            encoding,
            depth: base.map_or(0, |(base, _)| base.depth + 1),
        };
        let full = (self.buffer.len() >= self.part_bytes).then(|| self.cut());
        Ok((placed, full))
    }

    /// The last part, which commits the transaction: the database has `db_size` pages then.
    #[must_use]
    pub fn finish(self, db_size: u32) -> Bytes {
        self.finish_for(db_size, None)
    }

    /// The same, and who has committed it: only for readers that all [know of users](super). A name of more than
    /// [`MAX_USER_BYTES`](super::MAX_USER_BYTES) is left out.
    #[must_use]
    pub fn finish_for(mut self, db_size: u32, user: Option<&str>) -> Bytes {
        let len = |user: &str| u16::try_from(user.len()).ok();
        let Some((user, len)) = user.and_then(|user| Some((user, len(user)?))) else {
            return self.close(db_size, FLAG_LAST);
        };
        self.buffer.put_u16_le(len);
        self.buffer.put_slice(user.as_bytes());
        self.close(db_size, FLAG_LAST | FLAG_USER)
    }

    /// A part that says that the transaction will not be finished; what was not handed out yet is dropped.
    #[must_use]
    pub fn abandon(mut self) -> Bytes {
        self.buffer.clear();
        self.delta_index = None;
        self.begin();
        self.close(0, FLAG_ABANDONED)
    }

    fn close(&mut self, db_size: u32, flags: u8) -> Bytes {
        let mut part = std::mem::take(&mut self.buffer);
        if let Some(header) = part.first_chunk_mut::<PART_HEADER_BYTES>() {
            let leans = if self.delta_index.is_some() {
                FLAG_DELTAS
            } else {
                0
            };
            header[2] = flags | leans;
            header[8..12].copy_from_slice(&db_size.to_le_bytes());
            header[32..36].copy_from_slice(&self.frames.to_le_bytes());
        }
        part.freeze()
    }
}

fn saves_a_quarter(len: usize, of: usize) -> bool {
    len.saturating_mul(4) <= of.saturating_mul(3)
}
