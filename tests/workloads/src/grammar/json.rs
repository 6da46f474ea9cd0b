//! JSON encoding of generated statements, for programs in other languages. A blob is an object with its bytes in
//! hexadecimal.

use std::fmt::Write;

use crate::grammar::statement::{Statement, Value};

/// Encodes a string.
#[must_use]
pub fn text(text: &str) -> String {
    let mut quoted = String::from("\"");
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            c if u32::from(c) < 0x20 => {
                // Writing to a `String` cannot fail.
                let _ = write!(quoted, "\\u{:04x}", u32::from(c));
            }
            c => quoted.push(c),
        }
    }
    quoted + "\""
}

/// Encodes a value.
#[must_use]
pub fn value(value: &Value) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Integer(number) => number.to_string(),
        Value::Real(number) if number.is_infinite() && *number > 0.0 => "Infinity".to_owned(),
        Value::Real(number) if number.is_infinite() => "-Infinity".to_owned(),
        Value::Real(number) => format!("{number:?}"),
        Value::Text(string) => text(string),
        Value::Blob(bytes) => {
            let hexadecimal: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            format!("{{\"blob\": \"{hexadecimal}\"}}")
        }
    }
}

impl Statement {
    /// Encodes the statement as the members of a JSON object, without the enclosing braces.
    #[must_use]
    pub fn json_members(&self) -> String {
        let params: Vec<String> = self.params.iter().map(value).collect();
        format!(
            "\"kind\": \"{:?}\", \"ordered\": {}, \"productions\": \"{:?}\", \"sql\": {}, \"params\": [{}]",
            self.kind,
            self.ordered,
            self.productions,
            text(&self.sql),
            params.join(", ")
        )
    }
}
