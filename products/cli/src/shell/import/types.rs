//! Column types, the `--types` option, and the conversion of fields to values.

use std::str::FromStr;

use super::fields::FieldType;
use super::numbers::{self, Class, Number};

/// The kind of values that a column stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ColumnType {
    Text,
    Integer,
    Real,
    /// Integers and reals.
    Numeric,
    Boolean,
    Blob,
    /// No declared type: each value keeps the type that it has in the file.
    Any,
}

impl ColumnType {
    pub fn name(self) -> &'static str {
        match self {
            Self::Text => "TEXT",
            Self::Integer => "INTEGER",
            Self::Real => "REAL",
            Self::Numeric => "NUMERIC",
            Self::Boolean => "BOOLEAN",
            Self::Blob => "BLOB",
            Self::Any => "ANY",
        }
    }

    pub fn is_numeric(self) -> bool {
        matches!(self, Self::Integer | Self::Real | Self::Numeric)
    }

    /// Classifies a declared type. Affinity does not decide this, because date columns also have numeric affinity.
    pub fn of_declared(declared: &str) -> Self {
        let declared = declared.to_ascii_uppercase();
        let rules: [(&[&str], Self); 6] = [
            (&["INT"], Self::Integer),
            (&["CHAR", "CLOB", "TEXT"], Self::Text),
            (&["BLOB"], Self::Blob),
            (&["REAL", "FLOA", "DOUB"], Self::Real),
            (&["DEC", "NUM", "MONEY"], Self::Numeric),
            (&["BOOL"], Self::Boolean),
        ];
        let rule = rules
            .iter()
            .find(|(parts, _)| parts.iter().any(|part| declared.contains(part)));
        rule.map_or(Self::Any, |(_, column_type)| *column_type)
    }
}

impl FromStr for ColumnType {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Ok(match name.trim().to_ascii_uppercase().as_str() {
            "TEXT" | "VARCHAR" | "STRING" => Self::Text,
            "INTEGER" | "INT" | "BIGINT" => Self::Integer,
            "REAL" | "FLOAT" | "DOUBLE" => Self::Real,
            "NUMERIC" | "DECIMAL" => Self::Numeric,
            "BOOLEAN" | "BOOL" => Self::Boolean,
            "BLOB" => Self::Blob,
            "ANY" => Self::Any,
            _ => {
                return Err(format!(
                    "unknown type {name:?}: expected COLUMN=TYPE with TEXT, INTEGER, REAL, NUMERIC, BOOLEAN, BLOB or ANY"
                ));
            }
        })
    }
}

/// The argument of `--types`: pairs of a column name and a type. The name `*` stands for all other columns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TypeList(pub Vec<(String, ColumnType)>);

impl FromStr for TypeList {
    type Err = String;

    fn from_str(mut text: &str) -> Result<Self, String> {
        if !text.contains(['=', ':']) {
            return Ok(Self(vec![("*".to_owned(), text.parse()?)]));
        }
        let assignment = if text.contains('=') { '=' } else { ':' };
        let mut pairs = Vec::new();
        while !text.trim().is_empty() {
            // A name may contain commas, but a type may not.
            let pair = text.split_once(assignment);
            let (name, rest) =
                pair.ok_or_else(|| format!("{text:?} has no type: expected COLUMN=TYPE"))?;
            let (column_type, rest) = rest.split_once(',').unwrap_or((rest, ""));
            pairs.push((name.trim().to_owned(), column_type.parse()?));
            text = rest;
        }
        Ok(Self(pairs))
    }
}

/// A converted field. Text and blobs are borrowed from the record.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Cell<T> {
    Null,
    Integer(i64),
    Real(f64),
    Text(T),
    /// A blob in hexadecimal.
    Hex(T),
}

impl<T> Cell<T> {
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Cell<U> {
        match self {
            Self::Null => Cell::Null,
            Self::Integer(number) => Cell::Integer(number),
            Self::Real(number) => Cell::Real(number),
            Self::Text(text) => Cell::Text(convert(text)),
            Self::Hex(digits) => Cell::Hex(convert(digits)),
        }
    }
}

impl From<Cell<&str>> for ferrolite_wire::Value {
    fn from(cell: Cell<&str>) -> Self {
        match cell {
            Cell::Null => Self::Null,
            Cell::Integer(number) => Self::Integer(number),
            Cell::Real(number) => Self::Float(number),
            Cell::Text(text) => Self::Text(text.to_owned()),
            Cell::Hex(digits) => Self::Blob(from_hex(digits).into()),
        }
    }
}

/// The conversion of one column's fields.
#[derive(Debug, Clone, Copy)]
pub(super) struct Conversion {
    pub column_type: ColumnType,
    /// The decimal separator, if numbers are localized.
    pub decimal: Option<u8>,
    /// Whether the column is new. An existing column receives a value of another type as text, as in SQLite.
    pub is_new: bool,
    /// Whether percentages and amounts of money lose their symbols.
    pub takes_amounts: bool,
    /// Whether an unquoted empty field is NULL.
    pub empty_is_null: bool,
}

impl Conversion {
    /// Converts a field. Returns `None` if it does not fit the type of a new column.
    pub fn apply(self, field_type: FieldType, text: &str) -> Option<Cell<&str>> {
        let is_empty = text.is_empty() && field_type == FieldType::Plain;
        if field_type.is_null() || (is_empty && self.empty_is_null) {
            return Some(Cell::Null);
        }
        let converted = match (self.column_type, field_type) {
            (_, FieldType::Blob) => blob_digits(text).map(Cell::Hex),
            (ColumnType::Text, _) => return Some(Cell::Text(text)),
            (_, FieldType::Boolean) => boolean(text),
            (ColumnType::Boolean | ColumnType::Blob, FieldType::String) if !self.is_new => None,
            (ColumnType::Boolean, _) if boolean(text).is_some() || self.is_new => boolean(text),
            (_, FieldType::Number) => self.number(text),
            (ColumnType::Any, _) => return Some(Cell::Text(text)),
            (ColumnType::Blob, FieldType::String) if is_hex(text) => Some(Cell::Hex(text)),
            (ColumnType::Blob, _) => blob_digits(text).map(Cell::Hex),
            _ => self.localized(text).or_else(|| {
                let amount = numbers::amount(text).filter(|_| self.takes_amounts)?;
                self.localized(&amount.number)
            }),
        };
        converted.or_else(|| match self.is_new {
            true => (text.is_empty() || is_missing_marker(text)).then_some(Cell::Null),
            false => Some(Cell::Text(text)),
        })
    }

    fn localized(self, text: &str) -> Option<Cell<&'static str>> {
        match self.decimal {
            Some(decimal) => self.number(&numbers::localized(text.trim(), decimal)?),
            None => self.number(text.trim_ascii()),
        }
    }

    fn number(self, text: &str) -> Option<Cell<&'static str>> {
        if let Ok(integer) = text.parse() {
            return Some(Cell::Integer(integer));
        }
        let real = Number::value_of(text)?;
        let is_integer = || real.fract() == 0.0 && real.abs() < numbers::EXACT_INTEGERS;
        let needs_integer = self.is_new && self.column_type == ColumnType::Integer;
        (!needs_integer || is_integer()).then_some(Cell::Real(real))
    }
}

/// Parses the common spellings of a boolean.
pub(super) fn boolean(text: &str) -> Option<Cell<&'static str>> {
    if text.len() > "false".len() {
        return None;
    }
    let spellings = [
        ["false", "0", "f", "no", "n", "off"],
        ["true", "1", "t", "yes", "y", "on"],
    ];
    let mut numbered = (0..).zip(spellings);
    let found =
        numbered.find(|(_, words)| words.iter().any(|word| text.eq_ignore_ascii_case(word)));
    found.map(|(truth, _)| Cell::Integer(truth))
}

/// Whether R, pandas, a database or a spreadsheet writes this string for a missing value.
pub(crate) fn is_missing_marker(text: &str) -> bool {
    matches!(
        text,
        "NA" | "N/A" | "n/a" | "#N/A" | "<NA>" | "NaN" | "nan" | "NULL" | "null" | "None" | "\\N"
    )
}

/// Whether an unquoted field with this text could become a number, a boolean or NULL in a new column.
pub(crate) fn spells_other_type(text: &str) -> bool {
    Number::parse(text).is_some_and(|it| !matches!(it.class, Class::LeadingZero | Class::Imprecise))
        || ["true", "false"]
            .iter()
            .any(|it| text.eq_ignore_ascii_case(it))
        || is_missing_marker(text)
}

pub(super) fn from_hex(digits: &str) -> Vec<u8> {
    ferrolite_sql_text::literal::decode_hex(digits).unwrap_or_default()
}

fn is_hex(text: &str) -> bool {
    text.len().is_multiple_of(2) && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the digits of a blob literal such as `X'00FF'`.
pub(super) fn blob_digits(text: &str) -> Option<&str> {
    let digits = text.strip_prefix("X'")?.strip_suffix('\'')?;
    is_hex(digits).then_some(digits)
}
