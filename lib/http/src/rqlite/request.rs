//! Parses and encodes request bodies: statements and their parameters.

use std::fmt;

use bytes::Bytes;
use ferrolite_wire::Value;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use crate::execution::named_parameters::Arguments;
use crate::json;
use crate::refusal::Refusal;

/// An SQL string and its arguments.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SqlRequest {
    pub(crate) sql: String,
    pub(crate) arguments: Arguments,
}

/// Parses `["SQL", ["SQL", value…], ["SQL", {"name": value}]]`.
pub(crate) fn parse(body: &[u8]) -> Result<Vec<SqlRequest>, Refusal> {
    let sql_request: Vec<SqlRequest> = serde_json::from_slice(body).map_err(|error| {
        if !error.is_data() {
            return Refusal::bad_request("invalid JSON body");
        }
        let message = error.to_string();
        let is_known = message.starts_with(UNSUPPORTED);
        Refusal::bad_request(if is_known {
            &message
        } else {
            "invalid request"
        })
    })?;
    if sql_request.is_empty() {
        return Err(Refusal::bad_request(NO_STATEMENTS));
    }
    Ok(sql_request)
}

pub(super) const NO_STATEMENTS: &str = "no statements";
const UNSUPPORTED: &str = "unsupported type";

/// The inverse of [`parse`].
pub(crate) fn write(statements: &[SqlRequest]) -> String {
    let mut out = String::from("[");
    json::list(&mut out, statements, |out, sql_request| {
        out.push('[');
        json::text(out, &sql_request.sql);
        for value in &sql_request.arguments.positional {
            out.push(',');
            write_value(out, value);
        }
        for (name, value) in &sql_request.arguments.named {
            out.push_str(",{");
            json::text(out, name);
            out.push(':');
            write_value(out, value);
            out.push('}');
        }
        out.push(']');
    });
    out.push(']');
    out
}

fn write_value(out: &mut String, value: &Value) {
    match value {
        Value::Null => out.push_str("null"),
        Value::Integer(integer) | Value::UnixTime(integer) => json::number(out, integer),
        Value::Boolean(truth) => json::number(out, u8::from(*truth)),
        // Includes a decimal point or an exponent, so that it is parsed as a float.
        Value::Float(float) => json::number(out, format_args!("{float:?}")),
        Value::Text(text) | Value::Iso8601(text) => json::text(out, text),
        Value::Blob(bytes) => {
            out.push('[');
            json::list(out, bytes.iter(), json::number);
            out.push(']');
        }
    }
}

impl<'de> Deserialize<'de> for SqlRequest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Form;
        impl<'de> Visitor<'de> for Form {
            type Value = SqlRequest;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a statement")
            }

            fn visit_str<E: Error>(self, sql: &str) -> Result<SqlRequest, E> {
                Ok(SqlRequest {
                    sql: sql.to_owned(),
                    arguments: Arguments::default(),
                })
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<SqlRequest, A::Error> {
                let sql = items.next_element::<String>()?;
                let sql = sql.ok_or_else(|| A::Error::custom("a statement without SQL"))?;
                let mut arguments = Arguments::default();
                while let Some(item) = items.next_element()? {
                    match item {
                        Item::Value(value) => arguments.positional.push(value),
                        Item::Named(named) => arguments.named.extend(named),
                    }
                }
                Ok(SqlRequest { sql, arguments })
            }
        }
        deserializer.deserialize_any(Form)
    }
}

/// An array element after the SQL.
enum Item {
    Value(Value),
    Named(Vec<(String, Value)>),
}

impl<'de> Deserialize<'de> for Item {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Form;
        impl<'de> Visitor<'de> for Form {
            type Value = Item;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a value")
            }

            fn visit_unit<E: Error>(self) -> Result<Item, E> {
                Ok(Item::Value(Value::Null))
            }

            fn visit_bool<E: Error>(self, truth: bool) -> Result<Item, E> {
                Ok(Item::Value(Value::Integer(truth.into())))
            }

            fn visit_i64<E: Error>(self, integer: i64) -> Result<Item, E> {
                Ok(Item::Value(Value::Integer(integer)))
            }

            #[expect(
                clippy::cast_precision_loss,
                reason = "what fits no integer is a float"
            )]
            fn visit_u64<E: Error>(self, integer: u64) -> Result<Item, E> {
                let signed = i64::try_from(integer).map(Value::Integer);
                Ok(Item::Value(signed.unwrap_or(Value::Float(integer as f64))))
            }

            fn visit_f64<E: Error>(self, float: f64) -> Result<Item, E> {
                Ok(Item::Value(Value::Float(float)))
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Item, E> {
                let value = blob(text).unwrap_or_else(|| Value::Text(text.to_owned()));
                Ok(Item::Value(value))
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Item, A::Error> {
                let mut bytes = Vec::new();
                let wrong = || {
                    A::Error::custom(format_args!(
                        "{UNSUPPORTED}: an array must contain only integers from 0 to 255"
                    ))
                };
                while let Some(byte) = items.next_element::<u8>().map_err(|_| wrong())? {
                    bytes.push(byte);
                }
                Ok(Item::Value(Value::Blob(bytes.into())))
            }

            fn visit_map<A: MapAccess<'de>>(self, mut items: A) -> Result<Item, A::Error> {
                let mut named = Vec::new();
                while let Some((name, item)) = items.next_entry()? {
                    let Item::Value(value) = item else {
                        return Err(A::Error::custom(format_args!(
                            "{UNSUPPORTED}: nested object"
                        )));
                    };
                    named.push((name, value));
                }
                Ok(Item::Named(named))
            }
        }
        deserializer.deserialize_any(Form)
    }
}

/// Parses a string such as `x'6869'` as a blob.
fn blob(text: &str) -> Option<Value> {
    let digits = text.trim().strip_prefix(['x', 'X'])?.strip_prefix('\'')?;
    let digits = digits.strip_suffix('\'')?.as_bytes();
    let bytes: Option<Vec<u8>> = digits.chunks(2).map(hex).collect();
    Some(Value::Blob(Bytes::from(bytes?)))
}

/// Decodes two hexadecimal digits.
fn hex(digits: &[u8]) -> Option<u8> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let [high, low] = digits else {
        return None;
    };
    u8::try_from(digit(high)? * 16 + digit(low)?).ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;

    fn refusal(body: &str) -> String {
        parse(body.as_bytes()).unwrap_err().message
    }

    /// All forms of a statement in one request, and all kinds of values.
    #[test]
    fn forms() {
        let sql_request = parse(
            br#"["SELECT 1", ["A", 1, 2.0, null, true, "x", "x'6869'", " X'' ", "x'6'", [104,105], 18446744073709551615], ["B", {"a": 1}, {"b": "y"}]]"#,
        )
        .unwrap();
        assert_eq!(sql_request[0].sql, "SELECT 1");
        assert_eq!(
            sql_request[1].arguments.positional,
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
        assert_eq!(sql_request[2].arguments.named, named);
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
        let sql_request =
            parse(br#"["a\"b", ["c", 1, 1.0, 1e300, null, "x''y", [0,255], {"n": -1}]]"#).unwrap();
        assert_eq!(parse(write(&sql_request).as_bytes()).unwrap(), sql_request);
    }
}
