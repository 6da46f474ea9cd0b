//! The nodes of a segment's b-tree.
//!
//! ```text
//! leaf     = 0 (term length doclist)+
//! interior = height first-child term*      children have consecutive block IDs; each term starts the next child
//! term     = shared length suffix          the first term of a node omits `shared`, the length of the common prefix
//! ```

use std::ops::Range;

use crate::fts3::varint;
use crate::{Error, Result};

/// A bound on the height of a node.
pub const HEIGHTS: u8 = 64;

pub fn common_prefix(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// A node that is read term by term. Once it is at its end, terms can be appended.
pub struct Node {
    pub bytes: Vec<u8>,
    pub height: u8,
    /// The current term, which is empty before the first one.
    pub term: Vec<u8>,
    /// The number of terms up to and including the current one.
    pub count: u32,
    first_child: i64,
    /// The current term's doclist, which is empty in an interior node. The next term follows it.
    doclist: Range<usize>,
}

impl Node {
    /// Creates an empty node. A leaf ignores `first_child`.
    pub fn new(height: u8, first_child: i64) -> Self {
        let mut bytes = vec![height];
        if height > 0 {
            varint::write(&mut bytes, first_child.cast_unsigned());
        }
        let doclist = bytes.len()..bytes.len();
        Self {
            bytes,
            height,
            term: Vec::new(),
            count: 0,
            first_child,
            doclist,
        }
    }

    /// Opens a node before its first term.
    pub fn parse(bytes: Vec<u8>) -> Result<Self> {
        let mut at = 1;
        let (height, first_child) = match bytes.first() {
            Some(0) => (0, 0),
            Some(&height @ ..HEIGHTS) => (height, varint::read(&bytes, &mut at)?.cast_signed()),
            _ => return Err(Error::Corrupt),
        };
        Ok(Self {
            bytes,
            height,
            term: Vec::new(),
            count: 0,
            first_child,
            doclist: at..at,
        })
    }

    /// Reads a length at `at`, and returns the range of that many bytes after it.
    #[inline]
    fn field(&self, mut at: usize) -> Result<Range<usize>> {
        match usize::try_from(varint::read(&self.bytes, &mut at)?) {
            Ok(length @ 1..) if length <= self.bytes.len() - at => Ok(at..at + length),
            _ => Err(Error::Corrupt),
        }
    }

    /// Moves to the next term, and returns whether there is one.
    pub fn advance(&mut self) -> Result<bool> {
        let mut at = self.doclist.end;
        if at == self.bytes.len() {
            return Ok(false);
        }
        if self.count > 0 {
            match usize::try_from(varint::read(&self.bytes, &mut at)?) {
                Ok(shared) if shared <= self.term.len() => self.term.truncate(shared),
                _ => return Err(Error::Corrupt),
            }
        }
        let suffix = self.field(at)?;
        self.doclist = match self.height {
            0 => self.field(suffix.end)?,
            _ => suffix.end..suffix.end,
        };
        self.term
            .extend_from_slice(self.bytes.get(suffix).unwrap_or_default());
        self.count += 1;
        Ok(true)
    }

    pub fn doclist(&self) -> &[u8] {
        self.bytes.get(self.doclist.clone()).unwrap_or_default()
    }

    /// Returns the child that follows the current term.
    pub fn child(&self) -> i64 {
        self.first_child.wrapping_add(self.count.into())
    }

    /// Returns the child that covers `term`, and moves to the term after that child, if there is one.
    pub fn find_child(&mut self, term: &[u8]) -> Result<i64> {
        loop {
            let child = self.child();
            if !self.advance()? || self.term.as_slice() > term {
                return Ok(child);
            }
        }
    }

    /// Appends a term that is greater than the last one. An interior node ignores `doclist`.
    pub fn push(&mut self, term: &[u8], doclist: &[u8]) {
        let shared = common_prefix(&self.term, term);
        if self.count > 0 {
            varint::write(&mut self.bytes, shared as u64);
        }
        let suffix = term.split_at(shared).1;
        self.push_field(suffix);
        if self.height == 0 {
            self.push_field(doclist);
        }
        self.term.truncate(shared);
        self.term.extend_from_slice(suffix);
        self.count += 1;
    }

    fn push_field(&mut self, field: &[u8]) {
        varint::write(&mut self.bytes, field.len() as u64);
        self.bytes.extend_from_slice(field);
    }

    /// Encodes the node without the terms before the current one. An interior node then starts with `first_child`,
    /// which is the result of [`Self::find_child`].
    pub fn remainder(&self, first_child: i64) -> Vec<u8> {
        let mut rest = Self::new(self.height, first_child);
        if self.height == 0 || first_child != self.child() {
            rest.push(&self.term, self.doclist());
            rest.bytes
                .extend_from_slice(self.bytes.get(self.doclist.end..).unwrap_or_default());
        }
        rest.bytes
    }
}
