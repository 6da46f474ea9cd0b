//! A `Uuid` is a blob of 16 bytes. Its formatted forms are text.

use ferrolite_client::Value;
use sqlx_core::types::uuid::Uuid;
use sqlx_core::types::uuid::fmt::{Hyphenated, Simple};

typed! {
    [] Uuid: Blob | Text;
    [] Hyphenated: Text;
    [] Simple: Text;
}

encoded! {
    [] Uuid: |it| Blob(it.as_bytes().to_vec().into());
    [] Hyphenated: |it| Text(it.to_string());
    [] Simple: |it| Text(it.to_string());
}

decoded! {
    ['r] Uuid: |value| match value.value {
        Value::Text(text) if text.len() != size_of::<Uuid>() => Uuid::parse_str(text),
        _ => Uuid::from_slice(value.bytes()?),
    };
    ['r] Hyphenated: |value| Uuid::parse_str(value.str()?).map(Uuid::hyphenated);
    ['r] Simple: |value| Uuid::parse_str(value.str()?).map(Uuid::simple);
}
