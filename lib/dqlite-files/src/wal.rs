//! The write-ahead logs in older snapshots: SQLite `-wal` files that contain only whole transactions.
//!
//! SQLite ignores a corrupt WAL tail, but here it is an error. The snapshot was complete when it got its name, so an
//! earlier state is not one that a node ever had. See <https://www.sqlite.org/fileformat2.html#walformat> for the
//! format.

use std::io::Read;

use crate::databases::Transaction;
use crate::error::Result;
use crate::reader::Reader;

const HEADER_BYTES: u64 = 32;
const FRAME_HEADER_BYTES: u64 = 24;
const MAGIC: u32 = 0x377f_0682;

/// SQLite's WAL checksum: two running sums over 32-bit words, in the byte order that the header specifies.
#[derive(Debug, Clone, Copy)]
pub struct Checksum {
    is_big_endian: bool,
    values: (u32, u32),
}

impl Checksum {
    /// The checksum of no bytes.
    #[must_use]
    pub fn new(is_big_endian: bool) -> Self {
        Self {
            is_big_endian,
            values: (0, 0),
        }
    }

    /// Adds `bytes`, whose length must be a multiple of 8, and returns the checksum so far.
    pub fn add(&mut self, bytes: &[u8]) -> [u8; 8] {
        let word = |bytes: [u8; 4]| match self.is_big_endian {
            true => u32::from_be_bytes(bytes),
            false => u32::from_le_bytes(bytes),
        };
        let (mut a, mut b) = self.values;
        for pair in bytes.as_chunks::<8>().0 {
            let [b0, b1, b2, b3, b4, b5, b6, b7] = *pair;
            a = a.wrapping_add(word([b0, b1, b2, b3])).wrapping_add(b);
            b = b.wrapping_add(word([b4, b5, b6, b7])).wrapping_add(a);
        }
        self.values = (a, b);
        (u64::from(a) << 32 | u64::from(b)).to_be_bytes()
    }
}

/// A WAL header.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Header {
    page_bytes: usize,
    frames: u64,
    salts: [u8; 8],
    sum: Checksum,
}

impl Header {
    /// Reads the header of a WAL that is `bytes` long.
    pub fn read<R: Read>(reader: &mut Reader<R>, bytes: u64) -> Result<Self> {
        let place = reader.location();
        let header = reader.array::<32>()?;
        let number = |at: usize| {
            let field = header.get(at..).and_then(|field| field.first_chunk());
            field.map_or(0, |field| u32::from_be_bytes(*field))
        };
        if number(0) & !1 != MAGIC {
            return Err(place.expected("an SQLite write-ahead log header"));
        }
        let mut sum = Checksum::new(number(0) & 1 == 1);
        let (summed, stored) = header.split_at(24);
        if sum.add(summed) != stored {
            return Err(place.expected("the checksum of the log's header"));
        }
        let page_bytes = number(8);
        if !(512..=65536).contains(&page_bytes) || !page_bytes.is_power_of_two() {
            return Err(place.expected(format!("a log with a page size, not {page_bytes}")));
        }
        let frame_bytes = FRAME_HEADER_BYTES + u64::from(page_bytes);
        let frames = bytes.saturating_sub(HEADER_BYTES);
        if !frames.is_multiple_of(frame_bytes) {
            return Err(place.expected(format!("a log of whole pages, not of {bytes} bytes")));
        }
        Ok(Self {
            page_bytes: usize::try_from(page_bytes).unwrap_or(usize::MAX),
            frames: frames / frame_bytes,
            salts: header
                .get(16..)
                .and_then(|salts| salts.first_chunk())
                .copied()
                .unwrap_or_default(),
            sum,
        })
    }

    /// Returns the number of frames in the WAL.
    pub fn pages(&self) -> u64 {
        self.frames
    }

    /// Reads the frames that follow the header and writes their pages to a database.
    pub fn apply<R: Read>(self, reader: &mut Reader<R>, to: &mut Transaction<'_>) -> Result<()> {
        let mut sum = self.sum;
        let mut page = vec![0; self.page_bytes];
        let mut is_whole = true;
        for _ in 0..self.frames {
            let place = reader.location();
            let counted = reader.array::<8>()?;
            let salts = reader.array::<8>()?;
            let stored = reader.array::<8>()?;
            reader.fill(&mut page)?;
            if salts != self.salts {
                return Err(place.expected("a page whose salts match this log"));
            }
            sum.add(&counted);
            if sum.add(&page) != stored {
                return Err(place.expected("the checksum of a page in a log"));
            }
            let [n0, n1, n2, n3, commit @ ..] = counted;
            is_whole = commit != [0; 4];
            to.write(u32::from_be_bytes([n0, n1, n2, n3]).into(), &page, &place)?;
        }
        match is_whole {
            true => Ok(()),
            false => Err(reader.expected("a log that ends with a whole transaction")),
        }
    }
}
