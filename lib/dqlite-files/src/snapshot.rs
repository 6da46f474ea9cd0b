//! Snapshots: all databases at one log index, either uncompressed or in one LZ4 frame.

use std::io::{self, ErrorKind, Read};

use lz4_flex::frame::FrameDecoder;

use crate::databases::Databases;
use crate::error::{Location, Result};
use crate::listing::Snapshot;
use crate::members::{self, Member};
use crate::reader::{FileReader, Reader};
use crate::wal;

const LZ4_MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];

/// Position of the page size in page 1.
const PAGE_SIZE: std::ops::Range<usize> = 16..18;

impl Snapshot {
    /// Reads the cluster members from the snapshot's metadata.
    pub fn members(&self) -> Result<Vec<Member>> {
        let mut reader = Reader::open(&self.meta)?;
        reader.format()?;
        let place = reader.location();
        let sum = reader.u64()?;
        if reader.left() > members::MAX_BYTES {
            let limit = members::MAX_BYTES;
            return Err(reader.expected(format!("at most {limit} more bytes")));
        }
        if u64::from(reader.checksum(reader.left())?) != sum {
            return Err(place.expected("the checksum of what follows"));
        }
        let _index = reader.u64()?;
        let bytes = reader.u64()?;
        reader.require(bytes)?;
        reader.set_end(reader.offset() + bytes);
        members::read(&mut reader)
    }

    /// Restores the databases from the snapshot.
    pub fn restore(&self, databases: &mut Databases) -> Result<()> {
        let mut reader = Reader::open(&self.path)?;
        let begins = if reader.left() < 4 {
            [0; 4]
        } else {
            reader.array()?
        };
        reader.seek(0)?;
        if begins != LZ4_MAGIC {
            restore(&mut reader, databases)?;
            return expect_end(reader.left() == 0, reader.location());
        }
        let compressed = FrameDecoder::new(CompressedFile {
            file: reader,
            has_ended: false,
        });
        let mut reader = Reader::new(compressed, self.path.clone(), u64::MAX, true);
        restore(&mut reader, databases)?;
        // The decoder verifies the content checksum at the end of the frame only on a further read.
        let more = match reader.inner().read(&mut [0]) {
            // Reported below.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => 0,
            more => more.map_err(|error| reader.failed(error))?,
        };
        expect_end(more == 0, reader.location())?;
        let compressed = reader.inner().get_ref();
        let place = compressed.file.location();
        match compressed.has_ended {
            true => Err(place.expected("the end of the LZ4 frame")),
            false => expect_end(compressed.file.left() == 0, place),
        }
    }
}

fn expect_end(is_there: bool, place: Location) -> Result<()> {
    match is_there {
        true => Ok(()),
        false => Err(place.expected("the end of the snapshot")),
    }
}

fn restore<R: Read>(reader: &mut Reader<R>, databases: &mut Databases) -> Result<()> {
    reader.format()?;
    let count = reader.u64()?;
    for _ in 0..count {
        restore_database(reader, databases)?;
    }
    Ok(())
}

fn restore_database<R: Read>(reader: &mut Reader<R>, databases: &mut Databases) -> Result<()> {
    let begins = reader.location();
    let name = reader.padded_text()?;
    let main_bytes = reader.u64()?;
    let wal_bytes = reader.u64()?;
    // The database was opened but never written.
    if main_bytes == 0 && wal_bytes == 0 {
        return Ok(());
    }
    let mut page = Vec::new();
    let mut place = reader.location();
    let mut pages = 0;
    if main_bytes > 0 {
        page = reader.array::<512>()?.to_vec();
        let page_bytes = page_bytes(&page);
        if !page_bytes.is_power_of_two() || !(512..=65536).contains(&page_bytes) {
            return Err(place.expected("page 1 of an SQLite database, with a page size"));
        }
        if !main_bytes.is_multiple_of(page_bytes as u64) {
            return Err(place.expected(format!(
                "a database of whole pages, not of {main_bytes} bytes"
            )));
        }
        pages = main_bytes / page_bytes as u64;
        page.resize(page_bytes, 0);
        reader.fill(page.get_mut(512..).unwrap_or_default())?;
    }
    let mut transaction = databases.begin(&name, pages, &begins)?;
    for number in 1..=pages {
        if number > 1 {
            place = reader.location();
            reader.fill(&mut page)?;
        }
        transaction.write(number, &page, &place)?;
    }
    if wal_bytes > 0 {
        let wal = wal::Header::read(reader, wal_bytes)?;
        transaction.allow(wal.pages());
        wal.apply(reader, &mut transaction)?;
    }
    transaction.commit(&begins)
}

/// Returns the page size in page 1. The value 1 encodes 65536, which does not fit in the field.
fn page_bytes(page: &[u8]) -> usize {
    match page.get(PAGE_SIZE) {
        Some([0, 1]) => 65536,
        Some([high, low]) => usize::from(*high) << 8 | usize::from(*low),
        _ => 0,
    }
}

/// The compressed input. It records EOF, because `FrameDecoder` treats a truncated frame as complete.
struct CompressedFile {
    file: FileReader,
    has_ended: bool,
}

impl Read for CompressedFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_some(buffer)?;
        self.has_ended |= read == 0 && !buffer.is_empty();
        Ok(read)
    }
}
