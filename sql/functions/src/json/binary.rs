//! Nodes of [JSONB](https://sqlite.org/jsonb.html), the form in which documents are edited.

use std::borrow::Cow;

use limbo_core::{LimboError, Value, json};

use crate::arguments::{Result, sum};
use crate::invalid_text::refuse_blob;

pub(super) const NULL: u8 = 0;
pub(super) const TRUE: u8 = 1;
pub(super) const FALSE: u8 = 2;
pub(super) const INTEGER: u8 = 3;
pub(super) const INTEGER_JSON5: u8 = 4;
pub(super) const FLOAT: u8 = 5;
pub(super) const FLOAT_JSON5: u8 = 6;
/// A string that needs no escapes.
pub(super) const TEXT: u8 = 7;
/// A string with the escapes of JSON.
pub(super) const TEXT_JSON: u8 = 8;
/// A string with the escapes of JSON5.
pub(super) const TEXT_JSON5: u8 = 9;
/// A string without escapes, which may need some in JSON text.
pub(super) const TEXT_RAW: u8 = 10;
pub(super) const ARRAY: u8 = 11;
pub(super) const OBJECT: u8 = 12;

/// The type of a node and its offsets in the document.
#[derive(Debug, Clone, Copy)]
pub(super) struct Node {
    pub(super) kind: u8,
    pub(super) start: usize,
    pub(super) payload: usize,
    pub(super) end: usize,
}

impl Node {
    pub(super) fn at(document: &[u8], start: usize) -> Result<Self> {
        let node = Self::read(document, start);
        node.ok_or_else(|| LimboError::ParseError("malformed JSON".to_owned()))
    }

    pub(super) fn read(document: &[u8], start: usize) -> Option<Self> {
        let first = *document.get(start)?;
        let (width, size) = match first >> 4 {
            size @ ..12 => (0, u64::from(size)),
            code => {
                let width = 1 << (code - 12);
                let size = document.get(start + 1..start + 1 + width)?.iter();
                (
                    width,
                    size.fold(0, |size, byte| size << 8 | u64::from(*byte)),
                )
            }
        };
        let payload = start + 1 + width;
        let end = payload.checked_add(usize::try_from(size).ok()?)?;
        (end <= document.len()).then_some(Self {
            kind: first & 0x0f,
            start,
            payload,
            end,
        })
    }

    pub(super) fn is_container(self) -> bool {
        matches!(self.kind, ARRAY | OBJECT)
    }

    /// The node with its header.
    pub(super) fn bytes(self, document: &[u8]) -> &[u8] {
        document.get(self.start..self.end).unwrap_or_default()
    }

    /// The elements of an array, or the alternating keys and values of an object.
    pub(super) fn children(self, document: &[u8]) -> impl Iterator<Item = Self> {
        let inside = document.get(..self.end).unwrap_or_default();
        std::iter::successors(Self::read(inside, self.payload), move |child| {
            Self::read(inside, child.end)
        })
    }

    /// The keys and values of an object.
    pub(super) fn members(self, document: &[u8]) -> impl Iterator<Item = (Self, Self)> {
        let mut children = self.children(document);
        std::iter::from_fn(move || Some((children.next()?, children.next()?)))
    }

    /// The first member of an object with this key.
    pub(super) fn member(self, document: &[u8], key: &[u8]) -> Result<Option<(Self, Self)>> {
        for (candidate, value) in self.members(document) {
            if *candidate.string(document)? == *key {
                return Ok(Some((candidate, value)));
            }
        }
        Ok(None)
    }

    /// The content of a string, with escapes resolved.
    pub(super) fn string(self, document: &[u8]) -> Result<Cow<'_, [u8]>> {
        let payload = document.get(self.payload..self.end).unwrap_or_default();
        if matches!(self.kind, TEXT_JSON | TEXT_JSON5) && payload.contains(&b'\\') {
            return unescape(payload).map(Cow::Owned);
        }
        Ok(Cow::Borrowed(payload))
    }
}

/// Resolves the escapes of JSON5, which include those of JSON.
pub(super) fn unescape(string: &[u8]) -> Result<Vec<u8>> {
    super::surrogates::check(string)?;
    refuse_blob(str::from_utf8(string).is_err())?;
    let node = document(TEXT_JSON5, string)?;
    let node = json::convert_dbtype_to_jsonb(Value::Blob(node), json::Conv::Strict)?;
    Ok(node.scalar_string_value()?.into_bytes())
}

/// A document of one node. Its wide header cannot be mistaken for JSON text.
pub(super) fn document(kind: u8, payload: &[u8]) -> Result<Vec<u8>> {
    let size = u32::try_from(payload.len()).map_err(|_| LimboError::TooBig)?;
    Ok([&[0xe0 | kind][..], &size.to_be_bytes(), payload].concat())
}

/// The shortest header of a node with a payload of `size` bytes.
pub(super) fn header(kind: u8, size: usize) -> Vec<u8> {
    let size = (size as u64).to_be_bytes();
    let (code, width) = match size {
        [0, 0, 0, 0, 0, 0, 0, size @ ..12] => (size, 0),
        [0, 0, 0, 0, 0, 0, 0, _] => (12, 1),
        [0, 0, 0, 0, 0, 0, ..] => (13, 2),
        [0, 0, 0, 0, ..] => (14, 4),
        _ => (15, 8),
    };
    let size = size.into_iter().skip(size.len() - width);
    std::iter::once(code << 4 | kind).chain(size).collect()
}

pub(super) fn node(kind: u8, payload: &[u8]) -> Vec<u8> {
    [&header(kind, payload.len()), payload].concat()
}

/// Whether a blob is one node. Any other is read as text.
pub(super) fn is_document(blob: &[u8]) -> bool {
    Node::read(blob, 0).is_some_and(|root| root.end == blob.len())
}

/// Whether a blob is JSONB throughout, and all its strings are valid UTF-8.
pub(crate) fn is_valid_document(blob: &[u8]) -> bool {
    let mut end = 0;
    let is_valid = |node: Node| {
        end = node.end;
        let payload = blob.get(node.payload..node.end).unwrap_or_default();
        node.is_container() || node.kind <= TEXT_RAW && str::from_utf8(payload).is_ok()
    };
    is_document(blob) && nodes(blob).all(is_valid) && end == blob.len()
}

/// All nodes of a document, each container before its children.
fn nodes(document: &[u8]) -> impl Iterator<Item = Node> {
    std::iter::successors(Node::read(document, 0), |node| {
        let next = if node.is_container() {
            node.payload
        } else {
            node.end
        };
        Node::read(document, next)
    })
}

/// The number of nodes in a blob. One that is not JSONB has at most one for each byte.
pub(super) fn count_nodes(blob: &[u8]) -> usize {
    match is_document(blob) {
        true => nodes(blob).count(),
        false => blob.len(),
    }
}

/// The size of a document as JSON text, without the closing brackets. JSON5 numbers and escapes can differ by a few bytes each.
pub(super) fn text_size(document: &[u8]) -> usize {
    let sizes = nodes(document).map(|node| {
        let payload = document.get(node.payload..node.end).unwrap_or_default();
        // Each node but the first follows a bracket, a comma or a colon.
        1 + match node.kind {
            NULL | TRUE => 4,
            FALSE => 5,
            TEXT | TEXT_JSON => payload.len() + 2,
            TEXT_RAW => super::quoted_size(payload),
            TEXT_JSON5 => {
                super::quoted_size(payload)
                    - payload
                        .iter()
                        .filter(|it| matches!(it, b'\\' | b'"'))
                        .count()
            }
            ARRAY | OBJECT => 0,
            _ => payload.len(),
        }
    });
    sum(sizes).saturating_sub(1)
}
