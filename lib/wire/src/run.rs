//! The values and results of RUN, the request for drivers that must behave like SQLite's own.
//!
//! dqlite's rows omit the declared types and the number of changed rows, and convert times and booleans.
//! RUN transmits the five storage classes unchanged.

use bytes::{BufMut, Bytes, BytesMut};

use crate::field::{Reader, len_u64, padding, put_blob, put_header, put_text_truncated, put_u64};
use crate::value::{Content, Value, kind};
use crate::{Header, WORD_BYTES, WireError, response};

/// The most runs of one request.
pub const MAX_RUNS: u64 = 1 << 16;

const HAS_COLUMNS: u64 = 1;
const HAS_SUMMARY: u64 = 2;

/// A column of a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// The column's name.
    pub name: String,
    /// The type in the definition of its table. It is empty for an expression, and for a column without a type.
    pub declared_type: String,
}

/// The effect of a request that has succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Summary {
    /// The rowid of the last row that the connection has inserted.
    pub last_insert_id: i64,
    /// The rows that all runs have changed, without those that triggers changed.
    pub rows_affected: u64,
}

/// One message of the response to RUN.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ResultPart {
    /// Present in the first part.
    pub columns: Option<Vec<Column>>,
    /// The values of whole rows, row by row.
    pub values: Vec<Value>,
    /// Present in the last part.
    pub summary: Option<Summary>,
}

impl ResultPart {
    /// The whole result of a statement that has no columns.
    #[must_use]
    pub fn without_rows(summary: Summary) -> Self {
        Self {
            columns: Some(Vec::new()),
            values: Vec::new(),
            summary: Some(summary),
        }
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let (flags, mut part) = (reader.u64("flags")?, Self::default());
        if flags & HAS_COLUMNS != 0 {
            let columns = (0..reader.count("columns", 2 * WORD_BYTES)?).map(|_| {
                Ok(Column {
                    name: reader.text()?,
                    declared_type: reader.text()?,
                })
            });
            part.columns = Some(columns.collect::<Result<_, WireError>>()?);
        }
        if flags & HAS_SUMMARY != 0 {
            part.summary = Some(Summary {
                last_insert_id: reader.i64("a rowid")?,
                rows_affected: reader.u64("a row count")?,
            });
        }
        part.values = decode_values(reader)?;
        Ok(part)
    }

    pub(crate) fn encode(&self, out: &mut BytesMut) {
        self.put_metadata(out);
        encode_values(&self.values, out);
    }

    fn put_metadata(&self, out: &mut BytesMut) {
        let columns = u64::from(self.columns.is_some()) * HAS_COLUMNS;
        put_u64(
            out,
            columns | (u64::from(self.summary.is_some()) * HAS_SUMMARY),
        );
        if let Some(columns) = &self.columns {
            put_u64(out, len_u64(columns.len()));
            for column in columns {
                put_text_truncated(out, &column.name);
                put_text_truncated(out, &column.declared_type);
            }
        }
        if let Some(summary) = self.summary {
            put_u64(out, summary.last_insert_id.cast_unsigned());
            put_u64(out, summary.rows_affected);
        }
    }

    /// Encodes the whole message in pieces. A string or blob of more than `large_bytes` becomes a piece without being copied.
    ///
    /// # Errors
    /// Returns [`WireError::TooLarge`] if the part does not fit in a message.
    pub fn into_pieces(self, large_bytes: usize) -> Result<Vec<Bytes>, WireError> {
        let mut open = BytesMut::zeroed(Header::LEN_BYTES);
        self.put_metadata(&mut open);
        put_types(&self.values, &mut open);
        let values = self.values.iter().map(encoded_bytes);
        let body_bytes = values.fold(open.len() - Header::LEN_BYTES, usize::saturating_add);
        put_header(&mut open, 0, body_bytes, response::kind::PART, 0)?;
        let mut pieces = Vec::new();
        for value in self.values {
            let content = match value {
                Value::Text(text) if text.len() > large_bytes => Bytes::from(text),
                Value::Blob(blob) if blob.len() > large_bytes => blob,
                small => {
                    put_value(&small, &mut open);
                    continue;
                }
            };
            put_u64(&mut open, len_u64(content.len()));
            pieces.push(open.split().freeze());
            open.put_bytes(0, padding(content.len()));
            pieces.push(content);
        }
        pieces.push(open.freeze());
        Ok(pieces)
    }
}

/// Reads the count that begins a list of values. Each takes a type byte and at least one word.
pub(crate) fn value_count(reader: &mut Reader) -> Result<usize, WireError> {
    reader.count("values", 1 + WORD_BYTES)
}

pub(crate) fn decode_values(reader: &mut Reader) -> Result<Vec<Value>, WireError> {
    let count = value_count(reader)?;
    let kinds = reader.bytes(count, "value types")?;
    reader.align("value types")?;
    let mut values = Vec::with_capacity(count);
    for code in &*kinds {
        values.push(match *code {
            kind::TEXT => Value::Text(reader.counted_text()?),
            kind::INTEGER | kind::FLOAT | kind::BLOB | kind::NULL => Value::decode(*code, reader)?,
            other => return Err(WireError::UnknownValueType(other)),
        });
    }
    Ok(values)
}

/// Times and booleans are written as their storage class.
pub(crate) fn encode_values(values: &[Value], out: &mut BytesMut) {
    put_types(values, out);
    for value in values {
        put_value(value, out);
    }
}

fn put_types(values: &[Value], out: &mut BytesMut) {
    put_u64(out, len_u64(values.len()));
    out.extend(values.iter().map(|value| match value.as_ref().kind() {
        kind::ISO8601 => kind::TEXT,
        kind::UNIX_TIME | kind::BOOLEAN => kind::INTEGER,
        storage_class => storage_class,
    }));
    out.put_bytes(0, padding(values.len()));
}

fn put_value(value: &Value, out: &mut BytesMut) {
    match value.as_ref().content() {
        Content::Word(word) => put_u64(out, word),
        Content::Text(text) => put_blob(out, text.as_bytes()),
        Content::Blob(blob) => put_blob(out, blob),
    }
}

fn encoded_bytes(value: &Value) -> usize {
    let content = value.as_ref().content_len();
    WORD_BYTES + content + padding(content)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::{Progress, Request, Response, decode_request, decode_response, take_message};

    fn values() -> Vec<Value> {
        let texts = ["", "a\0b", "eight by", "longer than a word"].map(Value::from);
        let others = [
            Value::Null,
            i64::MIN.into(),
            0.5.into(),
            b"\0\xff blob".into(),
        ];
        texts.into_iter().chain(others).collect()
    }

    fn message(mut wire: BytesMut) -> (Header, Bytes) {
        let Ok(Progress::Message(header, body)) = take_message(&mut wire, u64::MAX) else {
            panic!("the message is incomplete");
        };
        assert!(wire.is_empty());
        (header, body)
    }

    #[test]
    fn a_part_is_the_same_whole_and_in_pieces() {
        let column = Column {
            name: "at".to_owned(),
            declared_type: "TIMESTAMP".to_owned(),
        };
        let summary = Summary {
            last_insert_id: -7,
            rows_affected: 3,
        };
        for (columns, summary) in [(Some(vec![column]), None), (None, Some(summary))] {
            let part = ResultPart {
                columns,
                values: values(),
                summary,
            };
            let mut whole = BytesMut::new();
            Response::Part(part.clone()).encode(&mut whole).unwrap();
            for large_bytes in [0, 7, 100] {
                assert_eq!(
                    part.clone().into_pieces(large_bytes).unwrap().concat(),
                    whole
                );
            }
            let (header, body) = message(whole);
            assert_eq!(decode_response(header, body).unwrap(), Response::Part(part));
        }
    }

    #[test]
    fn the_runs_must_share_the_values_evenly() {
        for (runs, is_valid) in [
            (1, true),
            (4, true),
            (3, false),
            (0, false),
            (1 << 40, false),
        ] {
            let request = Request::Run {
                db: 0,
                sql: "SELECT ?, ?".to_owned(),
                runs,
                params: values(),
            };
            let mut wire = BytesMut::new();
            request.encode(&mut wire).unwrap();
            let (header, body) = message(wire);
            assert_eq!(
                decode_request(header, body).ok(),
                is_valid.then_some(request)
            );
        }
    }
}
