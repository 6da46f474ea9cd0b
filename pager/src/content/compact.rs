//! Compaction: a copy of a database in which every b-tree is packed and no page is free.
//!
//! The records of a b-tree are already in key order, so they are copied without being decoded or sorted. Only the root
//! page numbers in the schema table change.

use std::io::{self, Seek, SeekFrom, Write};
use std::ops::Range;

use super::{Builder, Content, Encoding, Kind, Settings, Value, values};
use crate::error::Error;

/// The position of the root page number in a row of the schema table.
const ROOT_COLUMN: usize = 3;
/// The position in page 1 of the suggested cache size (section 1.3.11).
const DEFAULT_CACHE_SIZE: Range<usize> = 48..52;

impl Content<'_> {
    /// Passes each page of a compacted copy to `write`, with its number. The pages arrive in order, except that page 1
    /// is the last. Memory use depends on the size of the schema, and not on the number or size of other rows.
    ///
    /// The copy has the same page layout, rowids, schema text, schema cookie, `user_version` and `application_id`.
    ///
    /// # Errors
    /// Returns [`Error::Unsound`] or [`Error::Refused`] if the database is corrupt or not in UTF-8, and [`Error::Io`]
    /// with the original error if reading or `write` fails.
    pub fn compact(&self, write: impl FnMut(u32, &[u8]) -> io::Result<()>) -> Result<(), Error> {
        if self.encoding() != Encoding::Utf8 {
            return Err(Error::refused("only a database in UTF-8 can be compacted"));
        }
        let header = self.header();
        let mut old_header = [0; DEFAULT_CACHE_SIZE.end];
        self.read_start(&mut old_header)?;
        let out = PageWriter {
            write,
            page_size: header.page_size as usize,
            page_no: 1,
            page: Vec::new(),
            first_page: Vec::new(),
        };
        let mut builder = Builder::with_reserved(out, header.page_size, header.reserved_bytes)?;
        let records = self.schema_records()?;
        let mut schema = Vec::with_capacity(records.len());
        for record in &records {
            let row = values(record).map_err(|why| self.unsound(1, why))?;
            let mut row: [Value<'_>; 5] = row
                .try_into()
                .map_err(|_| self.unsound(1, "a schema row does not have five columns"))?;
            if let Value::Integer(root @ 1..) = &mut row[ROOT_COLUMN] {
                let old = u32::try_from(*root).unwrap_or_default();
                *root = self.copy_tree(old, &mut builder)?.into();
            }
            schema.push(row);
        }
        let settings = Settings {
            schema_cookie: header.schema_cookie,
            user_version: header.user_version,
            application_id: header.application_id,
        };
        let mut out = builder.finish(schema, &settings)?;
        if let Some(cache_size) = out.first_page.get_mut(DEFAULT_CACHE_SIZE) {
            cache_size.copy_from_slice(&old_header[DEFAULT_CACHE_SIZE]);
        }
        (out.write)(1, &out.first_page).map_err(super::writer::failed)
    }

    fn schema_records(&self) -> Result<Vec<Vec<u8>>, Error> {
        let mut tree = self.tree(1);
        let mut records = Vec::new();
        while tree.advance()? {
            records.push(tree.gather(u64::MAX)?);
        }
        Ok(records)
    }

    /// Copies a b-tree and returns its new root page.
    fn copy_tree<W: Write + Seek>(&self, root: u32, to: &mut Builder<W>) -> Result<u32, Error> {
        let mut from = self.tree(root);
        let mut has_record = from.advance()?;
        let mut to = to.tree(from.kind().unwrap_or(Kind::Table));
        while has_record {
            to.copy_record(&mut from)?;
            has_record = from.advance()?;
        }
        to.finish()
    }
}

/// Splits the output of a [`Builder`] into pages. It retains page 1, which the builder writes twice.
struct PageWriter<F> {
    write: F,
    page_size: usize,
    /// The number of the page that is being filled.
    page_no: u32,
    page: Vec<u8>,
    first_page: Vec<u8>,
}

impl<F: FnMut(u32, &[u8]) -> io::Result<()>> Write for PageWriter<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (taken, _) = bytes.split_at(bytes.len().min(self.page_size - self.page.len()));
        self.page.extend_from_slice(taken);
        if self.page.len() == self.page_size {
            match self.page_no {
                1 => self.first_page.clone_from(&self.page),
                page_no => (self.write)(page_no, &self.page)?,
            }
            self.page.clear();
            self.page_no += 1;
        }
        Ok(taken.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<F> Seek for PageWriter<F> {
    /// The builder seeks only to return to page 1.
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        if to != SeekFrom::Start(0) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        self.page.clear();
        self.page_no = 1;
        Ok(0)
    }
}
