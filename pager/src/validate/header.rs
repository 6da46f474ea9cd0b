//! Validation of the database header (section 1.3) against the file length.

use super::source::Opened;
use crate::error::Error;
use crate::format::{HEADER_BYTES, Header, RawHeader};

/// Reads and validates the header of a database that can be replicated. Also returns the page count.
pub(crate) fn read(source: &Opened<'_>) -> Result<(Header, u32), Error> {
    let (header, pages) = read_any(source)?;
    if header.text_encoding > 1 {
        return Err(source.refuse("its text is UTF-16; only UTF-8 can be replicated"));
    }
    Ok((header, pages))
}

/// Like [`read`], but accepts any text encoding.
pub(crate) fn read_any(source: &Opened<'_>) -> Result<(Header, u32), Error> {
    let len = source.len()?;
    if len == 0 {
        return Err(source.refuse("it is empty"));
    }
    let mut bytes = [0; HEADER_BYTES];
    if source.read_at(0, &mut bytes)? < HEADER_BYTES {
        return Err(source.refuse("it is shorter than a header"));
    }
    let header = Header::parse(&bytes).map_err(|reason| source.refuse(reason))?;
    if len % u64::from(header.page_size) != 0 {
        return Err(source.refuse(format!(
            "its {len} bytes are not a multiple of the page size, {}",
            header.page_size
        )));
    }
    let in_file = u32::try_from(len / u64::from(header.page_size))
        .map_err(|_| source.refuse("it exceeds SQLite's maximum page count"))?;
    let Some(pages) = RawHeader::new(&bytes).valid_database_pages() else {
        return Ok((header, in_file));
    };
    if pages > in_file {
        return Err(source.refuse(format!(
            "its header declares {pages} pages, but the file has {in_file}"
        )));
    }
    Ok((header, pages))
}
