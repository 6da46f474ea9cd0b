//! Numbers, strings, byte strings and JSON.

use std::borrow::Cow;
use std::fmt::Display;
use std::rc::Rc;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sqlx_core::error::BoxDynError;
use sqlx_core::types::{Json, Text};

typed! {
    [] bool: Bool | Integer | Int4;
    [] f32: Float;
    [] f64: Float;
    [] u64: Integer | Int4;
    [] str: Text;
    [] String: Text;
    [] [u8]: Blob | Text;
    [] Vec<u8>: Blob | Text;
    [const N: usize] [u8; N]: Blob | Text;
    [T] Json<T>: Text;
    [T] Text<T>: Text;
}

encoded! {
    [] bool: |it| Integer((*it).into());
    [] f32: |it| Float((*it).into());
    [] f64: |it| Float(*it);
    [const N: usize] [u8; N]: |it| Blob(it.to_vec().into());
    [T: Serialize] Json<T>: |it| Text(it.encode_to_string()?);
    [T: Display] Text<T>: |it| Text(it.0.to_string());
}

decoded! {
    ['r] bool: |value| value.integer().map(|it| it != 0);
    ['r] f32: |value| value.real().map(narrow);
    ['r] f64: |value| value.real();
    ['r] u64: |value| Self::try_from(value.integer()?);
    ['r] &'r str: |value| value.str();
    ['r] String: |value| value.text().map(Cow::into_owned);
    ['r] &'r [u8]: |value| value.bytes();
    ['r] Vec<u8>: |value| value.bytes().map(<[u8]>::to_vec).or_else(|_| value.text().map(|it| it.as_bytes().to_vec()));
    ['r, const N: usize] [u8; N]: |value| Self::try_from(value.bytes()?);
    ['r, T: 'r + Deserialize<'r>] Json<T>: |value| Self::decode_from_bytes(value.bytes()?);
    ['r, T: FromStr<Err: Into<BoxDynError>>] Text<T>: |value| value.text()?.parse().map(Text);
}

#[allow(
    clippy::cast_possible_truncation,
    reason = "the caller asks for less precision"
)]
fn narrow(real: f64) -> f32 {
    real as f32
}

macro_rules! integers {
    ($($type:ty: $own:ident | $other:ident;)*) => {$(
        typed! { [] $type: $own | $other; }
        encoded! { [] $type: |it| Integer((*it).into()); }
        decoded! { ['r] $type: |value| Self::try_from(value.integer()?); }
    )*};
}

integers! {
    i8: Int4 | Integer;
    i16: Int4 | Integer;
    i32: Int4 | Integer;
    i64: Integer | Int4;
    u8: Int4 | Integer;
    u16: Int4 | Integer;
    u32: Integer | Int4;
}

macro_rules! strings {
    ($($text:ty, $bytes:ty;)*) => {$(
        encoded! {
            [] $text: |it| Text(it.to_string());
            [] $bytes: |it| Blob(it.to_vec().into());
        }
    )*};
}

strings! {
    &str, &[u8];
    String, Vec<u8>;
    Box<str>, Box<[u8]>;
    Cow<'_, str>, Cow<'_, [u8]>;
    Arc<str>, Arc<[u8]>;
    Rc<str>, Rc<[u8]>;
}
