//! Arg-max and arg-min: `ferrolite_beside(max(ferrolite_max(key, value)))` returns the value of the row with the
//! largest key, and likewise for the smallest.
//!
//! `ferrolite_max` and `ferrolite_min` pack the key and the value into a blob that sorts like the key, and
//! `ferrolite_beside` unpacks the value. The engine's own `max()` and `min()` select the blob, because the engine
//! panics on custom aggregates that have two arguments or appear in a subquery.
//!
//! NULL is never the extreme: any other key is preferred in either direction. Among equal keys SQLite takes the first
//! row, and if all keys are NULL, the last. The key is therefore followed by a row number.
//!
//! ```text
//! 0 or 9                                                    NULL
//! 1, the nearest double (8 bytes), the remainder (8 bytes)  a number
//! 2 or 3, the bytes, 0 0                                    a string or a blob; a 0 in it is written 0 1
//! the row number (8 bytes)
//! 0 | 1 and 8 bytes | 2 and 8 bytes | 3 and a string | 4 and a blob | 5 and JSON    the value
//! ```

use std::sync::atomic::{self, AtomicU64};

use limbo_core::types::{Text, TextSubtype};
use limbo_core::{Numeric, Value};

use super::arguments::bytes;

pub(crate) const MAX: &str = "ferrolite_max";
pub(crate) const MIN: &str = "ferrolite_min";
pub const BESIDE: &str = "ferrolite_beside";

/// Whether the row with the largest or the smallest key is selected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Extreme {
    Max,
    Min,
}

/// A built-in collation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Collation {
    Binary,
    NoCase,
    RTrim,
}

impl Extreme {
    /// Returns the aggregate of this name.
    pub fn named(name: &str) -> Option<Self> {
        let mut all = [Self::Max, Self::Min].into_iter();
        all.find(|extreme| extreme.name().eq_ignore_ascii_case(name))
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Max => "max",
            Self::Min => "min",
        }
    }

    /// Returns the name of the function that packs a key and a value.
    pub fn packing(self) -> &'static str {
        match self {
            Self::Max => MAX,
            Self::Min => MIN,
        }
    }
}

impl Collation {
    /// The collation of this name, if it is one of SQLite's own.
    pub fn named(name: &str) -> Option<Self> {
        let mut all = [Self::Binary, Self::NoCase, Self::RTrim].into_iter();
        all.find(|collation| collation.name().eq_ignore_ascii_case(name))
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Binary => "binary",
            Self::NoCase => "nocase",
            Self::RTrim => "rtrim",
        }
    }
}

/// Packs a key and a value. A third argument names the key's collation.
pub(crate) fn pack(extreme: Extreme, arguments: &[Value]) -> Value {
    static ROWS: AtomicU64 = AtomicU64::new(0);

    let (key, value, collation) = match arguments {
        [key, value] => (key, value, Collation::Binary),
        [key, value, Value::Text(name)] => {
            let collation = Collation::named(name.as_str());
            (key, value, collation.unwrap_or(Collation::Binary))
        }
        _ => return Value::Null,
    };
    let mut packed = Vec::with_capacity(32 + bytes(key).len() + bytes(value).len());
    push_key(&mut packed, extreme, key, collation);
    let row = ROWS.fetch_add(1, atomic::Ordering::Relaxed);
    let later_wins = matches!(key, Value::Null);
    let ascends = (extreme == Extreme::Max) == later_wins;
    packed.extend((if ascends { row } else { !row }).to_be_bytes());
    match value {
        Value::Null => packed.push(0),
        Value::Numeric(Numeric::Integer(number)) => {
            packed.push(1);
            packed.extend(number.to_be_bytes());
        }
        Value::Numeric(Numeric::Float(number)) => {
            packed.push(2);
            packed.extend(f64::from(*number).to_be_bytes());
        }
        Value::Text(text) => {
            packed.push(if text.subtype == TextSubtype::Json {
                5
            } else {
                3
            });
            packed.extend(text.as_str().as_bytes());
        }
        Value::Blob(blob) => {
            packed.push(4);
            packed.extend(blob.iter());
        }
    }
    Value::from_blob(packed)
}

fn push_key(packed: &mut Vec<u8>, extreme: Extreme, key: &Value, collation: Collation) {
    match key {
        Value::Null => packed.push(match extreme {
            Extreme::Max => 0,
            Extreme::Min => 9,
        }),
        Value::Numeric(number) => {
            packed.push(1);
            push_number(packed, number);
        }
        Value::Text(text) => {
            packed.push(2);
            let text = text.as_str();
            match collation {
                Collation::Binary => push_bytes(packed, text.bytes()),
                Collation::NoCase => {
                    push_bytes(packed, text.bytes().map(|byte| byte.to_ascii_lowercase()));
                }
                Collation::RTrim => push_bytes(packed, text.trim_end_matches(' ').bytes()),
            }
        }
        Value::Blob(blob) => {
            packed.push(3);
            push_bytes(packed, blob.iter().copied());
        }
    }
}

fn push_number(packed: &mut Vec<u8>, number: &Numeric) {
    #[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation)]
    let (nearest, lacks) = match number {
        Numeric::Integer(integer) => {
            let nearest = *integer as f64;
            // For the largest integers, the nearest double is one more than the maximum integer.
            let lacks = i128::from(*integer) - nearest as i128;
            (nearest, lacks as i64)
        }
        // Adding 0 normalizes -0.
        Numeric::Float(float) => (f64::from(*float) + 0.0, 0),
    };
    let bits = nearest.to_bits();
    let negative = 1 << 63;
    let sorted = if bits & negative == 0 {
        bits | negative
    } else {
        !bits
    };
    packed.extend(sorted.to_be_bytes());
    packed.extend((lacks.cast_unsigned() ^ negative).to_be_bytes());
}

fn push_bytes(packed: &mut Vec<u8>, bytes: impl Iterator<Item = u8>) {
    for byte in bytes {
        packed.push(byte);
        if byte == 0 {
            packed.push(1);
        }
    }
    packed.extend([0, 0]);
}

/// Unpacks the value. Returns NULL for a blob that was not packed here.
pub(crate) fn unpack(packed: &Value) -> Value {
    let Value::Blob(packed) = packed else {
        return Value::Null;
    };
    value(packed).unwrap_or(Value::Null)
}

fn value(packed: &[u8]) -> Option<Value> {
    let (tag, rest) = packed.split_first()?;
    let key = match tag {
        0 | 9 => 0,
        1 => 16,
        2 | 3 => rest.windows(2).position(|pair| pair == [0, 0])? + 2,
        _ => return None,
    };
    let (tag, value) = rest.get(key + 8..)?.split_first()?;
    Some(match tag {
        0 => Value::Null,
        1 => Value::from_i64(i64::from_be_bytes(value.try_into().ok()?)),
        2 => Value::from_f64(f64::from_be_bytes(value.try_into().ok()?)),
        3 => Value::build_text(String::from_utf8(value.to_vec()).ok()?),
        4 => Value::from_blob(value.to_vec()),
        5 => Value::Text(Text::json(String::from_utf8(value.to_vec()).ok()?)),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::{Extreme, pack, unpack};
    use limbo_core::Value;

    /// Generates a value from a small domain, so that values are often close or equal.
    fn any(random: &mut fastrand::Rng) -> Value {
        let letters = |random: &mut fastrand::Rng| -> Vec<u8> {
            let count = random.usize(..4);
            (0..count).map(|_| random.u8(..3)).collect()
        };
        let edge = *random
            .choice(&[0, 1 << 53, i64::MAX, i64::MIN])
            .unwrap_or(&0);
        match random.u8(..5) {
            0 => Value::Null,
            1 => Value::from_i64(random.i64(-2..=2).saturating_add(edge)),
            #[allow(clippy::cast_precision_loss)]
            2 => Value::from_f64(random.f64().round() / 2.0 + edge as f64),
            3 => Value::build_text(String::from_utf8(letters(random)).unwrap_or_default()),
            _ => Value::from_blob(letters(random)),
        }
    }

    /// The correct row is selected for keys of all types, and its value is preserved.
    #[test]
    fn packed_values_sort_as_their_keys_do() {
        let mut random = fastrand::Rng::with_seed(7);
        for _ in 0..50_000 {
            let (one, other) = (any(&mut random), any(&mut random));
            let (first, second) = (
                pack(Extreme::Max, &[one.clone(), other.clone()]),
                pack(Extreme::Max, &[other.clone(), Value::Null]),
            );
            match one.cmp(&other) {
                // Among equal keys the first row is selected, among NULLs the last.
                std::cmp::Ordering::Equal => {
                    assert_eq!(first > second, !matches!(one, Value::Null), "{one:?}");
                }
                order => assert_eq!(first.cmp(&second), order, "{one:?} {other:?}"),
            }
            assert_eq!(unpack(&first), other);
        }
    }

    /// Clients can call the function with arbitrary blobs.
    #[test]
    fn arbitrary_blobs_unpack_safely() {
        let mut random = fastrand::Rng::with_seed(8);
        for _ in 0..50_000 {
            let length = random.usize(..40);
            let bytes = (0..length).map(|_| random.u8(..6)).collect();
            unpack(&Value::from_blob(bytes));
        }
        let nothing = Value::from_blob(vec![1, 2, 3]);
        assert_eq!(unpack(&nothing), Value::Null);
    }
}
