//! JSON documents in columns and parameters.

use serde::Serialize;
use serde::de::{DeserializeOwned, Error as _};

use crate::{Value, ValueError};

/// Serializes data as a JSON document.
pub(super) fn print<T: Serialize + ?Sized>(data: &T) -> Result<String, ValueError> {
    let text = serde_json::to_string(data).map_err(ValueError::new)?;
    if text.contains("null") {
        super::finite::check(data).map_err(ValueError::new)?;
    }
    Ok(text)
}

/// Parses a value as a JSON document. SQLite stores a document that is only a number as a number.
pub(super) fn parse<T: DeserializeOwned>(value: &Value) -> serde_json::Result<T> {
    match value {
        Value::Text(text) | Value::Iso8601(text) => serde_json::from_str(text),
        Value::Null => serde_json::from_value(serde_json::Value::Null),
        Value::Integer(v) | Value::UnixTime(v) => serde_json::from_value((*v).into()),
        Value::Boolean(v) => serde_json::from_value((*v).into()),
        Value::Float(v) if v.is_finite() => serde_json::from_value((*v).into()),
        Value::Float(_) => Err(serde_json::Error::custom("the number is not finite")),
        // The binary format JSONB could be mistaken for JSON text.
        Value::Blob(_) => Err(serde_json::Error::custom(
            "found a blob; convert it with json()",
        )),
    }
}

/// A value that is stored as JSON text, as a parameter or as a column.
///
/// ```no_run
/// use ferrolite_client::{Client, Json, Result};
///
/// # async fn example(client: Client) -> Result<()> {
/// client.execute("INSERT INTO post (tags) VALUES (?)", (Json(["rust", "sql"]),)).await?;
/// let Json(tags): Json<Vec<String>> = client.query_one("SELECT tags FROM post", ()).await?;
/// # Ok(())
/// # }
/// ```
#[cfg(feature = "json")]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Json<T>(pub T);

#[cfg(feature = "json")]
mod conversions {
    use serde::Serialize;
    use serde::de::DeserializeOwned;

    use super::{Json, parse, print};
    use crate::{FromRow, FromValue, IntoValue, Result, Row, Value, ValueError};

    impl<T: Serialize> IntoValue for Json<T> {
        fn into_value(self) -> Result<Value, ValueError> {
            print(&self.0).map(Value::Text)
        }
    }

    impl<T: DeserializeOwned> FromValue for Json<T> {
        fn from_value(value: Value) -> Result<Self, Value> {
            parse(&value).map(Self).map_err(|_| value)
        }
    }

    impl<T: DeserializeOwned> FromRow for Json<T> {
        fn from_row(row: Row) -> Result<Self> {
            <(Self,)>::from_row(row).map(|(value,)| value)
        }
    }
}
