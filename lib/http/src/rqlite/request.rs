//! Parses request bodies: statements and their parameters.
//!
//! Parsed values are many times larger than their JSON. A request therefore keeps its body, and the arguments of a
//! statement are only checked at first, and read again when it runs.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ferrolite_memory::Account;
use ferrolite_sql_text::literal::decode_hex;
use ferrolite_wire::Value;

use super::state;
use crate::body::budget::Reservation;
use crate::body::upload::BufferedBody;
use crate::execution::named_parameters::Arguments;
use crate::execution::working_memory;
use crate::json::{self, Error, Quoted, Reader, Token};
use crate::memory::{Footprint, OVERHEAD_BYTES};
use crate::refusal::Refusal;

pub(super) const NO_STATEMENTS: &str = "no statements";
const NO_BYTE: &str = "unsupported type: an array must contain only integers from 0 to 255";
const NESTED_OBJECT: &str = "unsupported type: nested object";

/// An SQL string and its arguments.
#[derive(Debug, Clone, Copy)]
pub(super) struct SqlRequest<'a> {
    pub(super) sql: &'a str,
    /// Its element in the body. Empty if the SQL came as plain text.
    json: &'a [u8],
}

impl SqlRequest<'_> {
    /// Reads the arguments. The request has been charged for them.
    pub(super) fn arguments(&self) -> Arguments {
        if !self.json.starts_with(b"[") {
            return Arguments::default();
        }
        // The same text has been read before, so this cannot fail.
        let read = Reader::parse(self.json, Footprint::default(), element);
        read.map(|((_, arguments), _)| arguments)
            .unwrap_or_default()
    }
}

/// The statements of a request, or of several queued ones. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Statements(Vec<Arc<Parsed>>);

/// The statements of one request.
#[derive(Debug, Default)]
struct Parsed {
    body: Bytes,
    /// The decoded SQL strings. Consecutive statements with the same SQL share it.
    sql: String,
    entries: Vec<Entry>,
    memory: Footprint,
    _held: Option<Arc<Reservation>>,
}

/// Where a statement's SQL and JSON are.
#[derive(Debug)]
struct Entry {
    sql: Range<u32>,
    json: Range<u32>,
}

fn narrow(range: Range<usize>) -> Result<Range<u32>, Refusal> {
    let offset = |at| u32::try_from(at).map_err(|_| Refusal::bad_request("request exceeds 4 GiB"));
    Ok(offset(range.start)?..offset(range.end)?)
}

fn widen(range: &Range<u32>) -> Range<usize> {
    range.start as usize..range.end as usize
}

impl Statements {
    /// Parses `["SQL", ["SQL", value…], ["SQL", {"name": value}]]`.
    pub(super) fn parse(body: &BufferedBody, account: &Account) -> Result<Self, Refusal> {
        let memory = Footprint::of_request(account, body.bytes.len());
        let read = Reader::parse(&body.bytes, memory, entries);
        let ((sql, entries), memory) = read.map_err(|error| match error {
            Error::Memory(refusal) => refusal,
            Error::Expected(message @ (NO_BYTE | NESTED_OBJECT), _) => {
                Refusal::bad_request(message)
            }
            Error::Expected(..) | Error::Missing(_) => Refusal::bad_request("invalid request"),
            Error::Syntax(_) | Error::Value(_) => Refusal::bad_request("invalid JSON body"),
        })?;
        if entries.is_empty() {
            return Err(Refusal::bad_request(NO_STATEMENTS));
        }
        Ok(Self(vec![Arc::new(Parsed {
            body: body.bytes.clone(),
            sql,
            entries,
            memory,
            _held: Some(Arc::clone(&body.held)),
        })]))
    }

    /// A request of one SQL string without arguments. `held` is the reservation of its body.
    pub(super) fn plain(
        sql: &str,
        held: Option<Arc<Reservation>>,
        account: &Account,
    ) -> Result<Self, Refusal> {
        let mut memory = Footprint::of_request(account, sql.len());
        memory.grow(sql.len() + working_memory::of_sql(sql) + state::max_bytes(sql))?;
        let entry = Entry {
            sql: narrow(0..sql.len())?,
            json: 0..0,
        };
        let sql = sql.to_owned();
        memory.settle(0);
        Ok(Self(vec![Arc::new(Parsed {
            body: Bytes::new(),
            sql,
            entries: vec![entry],
            memory,
            _held: held,
        })]))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = SqlRequest<'_>> + Send {
        self.0.iter().flat_map(|parsed| {
            parsed.entries.iter().map(move |entry| SqlRequest {
                sql: parsed.sql.get(widen(&entry.sql)).unwrap_or_default(),
                json: parsed.body.get(widen(&entry.json)).unwrap_or_default(),
            })
        })
    }

    /// The SQL strings without consecutive repetitions, of which a bulk request mostly consists.
    pub(super) fn distinct_sql(&self) -> impl Iterator<Item = &str> {
        self.0.iter().flat_map(|parsed| {
            let runs = parsed.entries.chunk_by(|one, next| one.sql == next.sql);
            runs.filter_map(move |run| parsed.sql.get(widen(&run.first()?.sql)))
        })
    }

    /// Skips empty SQL strings, which have no result.
    pub(super) fn nonempty(&self) -> impl Iterator<Item = SqlRequest<'_>> + Send {
        self.iter().filter(|it| !it.sql.trim().is_empty())
    }

    pub(super) fn len(&self) -> usize {
        self.0.iter().map(|parsed| parsed.entries.len()).sum()
    }

    /// The memory that is charged for the statements.
    pub(super) fn bytes(&self) -> usize {
        let parts = self.0.iter();
        parts.map(|it| it.body.len() + it.memory.bytes()).sum()
    }

    /// Removes a statement from a single request that is not shared yet.
    pub(super) fn remove(&mut self, nth: usize) {
        if let Some(parsed) = self.0.first_mut().and_then(Arc::get_mut) {
            parsed.entries.remove(nth);
        }
    }

    pub(super) fn append(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// An upper bound of the size of [`to_json`](Self::to_json).
    pub(super) fn json_bytes(&self) -> usize {
        let escape_bytes = |byte| match byte {
            b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
            ..b' ' => 6,
            _ => 1,
        };
        let sizes = self.iter().map(|it| match it.json {
            [] => it.sql.bytes().map(escape_bytes).sum::<usize>() + 3,
            json => json.len() + 1,
        });
        sizes.sum::<usize>() + 2
    }

    /// The inverse of [`parse`](Self::parse).
    pub(super) fn to_json(&self) -> String {
        let mut out = String::with_capacity(self.json_bytes());
        out.push('[');
        json::list(&mut out, self.iter(), |out, it| match it.json {
            [] => json::text(out, it.sql),
            json => out.push_str(&String::from_utf8_lossy(json)),
        });
        out.push(']');
        out
    }
}

fn entries(reader: &mut Reader<'_>) -> Result<(String, Vec<Entry>), Error> {
    let (mut all_sql, mut entries) = (Vec::<u8>::new(), Vec::new());
    // Where the previous statement's SQL is, its working memory, and the state that it leaves.
    let (mut last, mut sql_bytes, mut state_bytes) = (0..0_usize, 0, 0);
    reader.array(|reader| {
        let (start, before) = (reader.position(), reader.memory.bytes());
        let (sql, arguments) = element(reader)?;
        let parsed_bytes = reader.memory.bytes() - before;
        let bound_bytes = working_memory::of_arguments(&arguments);
        drop(arguments);
        reader.memory.release(parsed_bytes);
        reader.inspect(sql, |reader, sql| {
            if all_sql.get(last.clone()) != Some(sql.as_bytes()) {
                reader.memory.make_room(&mut all_sql, sql.len())?;
                last = all_sql.len()..all_sql.len() + sql.len();
                all_sql.extend_from_slice(sql.as_bytes());
                (sql_bytes, state_bytes) = (working_memory::of_sql(sql), state::max_bytes(sql));
            }
            Ok(())
        })?;
        reader.memory.grow(state_bytes)?;
        reader.reserve_working(sql_bytes + parsed_bytes + bound_bytes)?;
        let entry = Entry {
            sql: narrow(last.clone())?,
            json: narrow(start..reader.position())?,
        };
        reader.push(&mut entries, entry)
    })?;
    let all_sql = String::from_utf8(all_sql).map_err(|_| Error::Syntax(0))?;
    Ok((all_sql, entries))
}

/// Reads one statement.
fn element<'a>(reader: &mut Reader<'a>) -> Result<(Quoted<'a>, Arguments), Error> {
    let (mut sql, mut arguments) = (None, Arguments::default());
    match reader.token()? {
        Token::Text(text) => sql = Some(text),
        Token::Array => reader.array(|reader| {
            if sql.is_none() {
                return reader.text().map(|text| sql = Some(text));
            }
            match value(reader)? {
                Some(value) => reader.push(&mut arguments.positional, value),
                None => reader.object(|reader, name| {
                    let name = reader.keep(name)?;
                    let value = value(reader)?.ok_or_else(|| reader.expected(NESTED_OBJECT))?;
                    reader.push(&mut arguments.named, (name, value))
                }),
            }
        })?,
        _ => {}
    }
    let sql = sql.ok_or_else(|| reader.expected("a statement"))?;
    Ok((sql, arguments))
}

/// Reads an argument. Returns `None` before an object.
fn value(reader: &mut Reader<'_>) -> Result<Option<Value>, Error> {
    Ok(Some(match reader.token()? {
        Token::Object => return Ok(None),
        Token::Null => Value::Null,
        Token::Bool(truth) => Value::Integer(truth.into()),
        Token::Number(number) => match number.parse() {
            Ok(integer) if number != "-0" => Value::Integer(integer),
            _ if number == json::INFINITY => Value::Float(f64::INFINITY),
            _ if number.strip_prefix('-') == Some(json::INFINITY) => {
                Value::Float(f64::NEG_INFINITY)
            }
            _ => Value::Float(json::real(number)?),
        },
        Token::Text(text) => {
            let text = reader.keep(text)?;
            blob(&text, &mut reader.memory)?.unwrap_or(Value::Text(text))
        }
        Token::Array => {
            let bytes =
                reader.list(|reader| reader.integer::<u8>().map_err(|_| reader.expected(NO_BYTE)));
            Value::Blob(bytes?.into())
        }
    }))
}

/// Parses a string such as `x'6869'` as a blob.
fn blob(text: &str, memory: &mut Footprint) -> Result<Option<Value>, Refusal> {
    let quoted = text.trim().strip_prefix(['x', 'X']);
    let Some(digits) = quoted.and_then(|it| it.strip_prefix('\'')?.strip_suffix('\'')) else {
        return Ok(None);
    };
    memory.grow(digits.len() / 2 + OVERHEAD_BYTES)?;
    Ok(decode_hex(digits).map(|bytes| Value::Blob(bytes.into())))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;
    use crate::body::budget::BodyBudget;
    use crate::limits::Limits;

    fn parse(body: &str) -> Result<Statements, Refusal> {
        let body = BufferedBody {
            bytes: body.to_owned().into(),
            held: Arc::new(BodyBudget::new(&Limits::default()).reserve(0)?),
        };
        Statements::parse(&body, &Account::default())
    }

    fn contents(statements: &Statements) -> Vec<(&str, Arguments)> {
        statements
            .iter()
            .map(|it| (it.sql, it.arguments()))
            .collect()
    }

    fn refusal(body: &str) -> String {
        parse(body).unwrap_err().message
    }

    /// All forms of a statement in one request, and all kinds of values.
    #[test]
    fn forms() {
        let statements = parse(
            r#"["SELECT 1", ["A", 1, 2.0, null, true, "x", "x'6869'", " X'' ", "x'6'", [104,105], 18446744073709551615], ["B", {"a": 1}, {"b": "y"}]]"#,
        )
        .unwrap();
        let statements = contents(&statements);
        assert_eq!(statements[0].0, "SELECT 1");
        assert_eq!(
            statements[1].1.positional,
            [
                Value::Integer(1),
                Value::Float(2.0),
                Value::Null,
                Value::Integer(1),
                Value::Text("x".into()),
                Value::Blob("hi".into()),
                Value::Blob("".into()),
                Value::Text("x'6'".into()),
                Value::Blob("hi".into()),
                Value::Float(18_446_744_073_709_551_615.0),
            ]
        );
        let named = [
            ("a".into(), Value::Integer(1)),
            ("b".into(), Value::Text("y".into())),
        ];
        assert_eq!(statements[2].1.named, named);
    }

    /// Errors use rqlite's messages, and deep nesting does not overflow the stack.
    #[test]
    fn broken_requests() {
        for body in ["", "[", "[\"a\"]x", "\u{0}", "[\"\u{1}\"]"] {
            assert_eq!(refusal(body), "invalid JSON body", "{body}");
        }
        for body in [
            "{}",
            "1",
            "[1]",
            "[[]]",
            "[[1]]",
            "[{}]",
            "[null]",
            "\"SELECT 1\"",
        ] {
            assert_eq!(refusal(body), "invalid request", "{body}");
        }
        assert_eq!(refusal("[]"), "no statements");
        for body in [
            r#"[["a",["x"]]]"#,
            r#"[["a",[256]]]"#,
            r#"[["a",{"b":{}}]]"#,
        ] {
            assert!(refusal(body).starts_with("unsupported type"), "{body}");
        }
        refusal(&"[".repeat(100_000));
        refusal(&format!("[[\"a\",{}", "{\"a\":".repeat(100_000)));
    }

    /// Statements that are encoded for another node parse to the same values.
    #[test]
    fn written_and_read() {
        let mut statements =
            parse(r#"["a\"b" , ["c", 1, 1.0, 1e300, null, "x''y", [0,255], {"n": -1}]]"#).unwrap();
        statements.append(Statements::plain("d\n\0\"", None, &Account::default()).unwrap());
        let json = statements.to_json();
        assert!(json.len() <= statements.json_bytes());
        assert_eq!(contents(&parse(&json).unwrap()), contents(&statements));
    }
}
