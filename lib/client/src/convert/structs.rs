//! The serde API: rows into structs, and parameters from structs.

use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_core::Stream;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::params::FallibleParams;
use super::{deserialize, serialize};
use crate::{
    Client, FromRow, FromValue, IntoParams, IntoValue, Named, Result, Row, RowStream, Session,
    StaleClient, Statement, Transaction, Value, ValueError,
};

/// Converts a row, a column or a parameter with serde. The `query_as` methods use it.
///
/// As a row, a struct or a map takes columns by name, a tuple or a sequence other than `Vec<u8>` takes them by
/// position, and any other type takes the only column.
/// A struct ignores columns that it has no field for. A field without a column is an error, unless it is an
/// `Option` or has `#[serde(default)]`. A field that matches two columns is an error.
///
/// | Rust | SQL |
/// |---|---|
/// | integers | integer; a number that is out of range is an error |
/// | `f32`, `f64` | float, or an integer that the type represents exactly |
/// | `bool` | 0 or 1 |
/// | `String`, `char` | text |
/// | `Vec<u8>`, `[u8; N]` | blob |
/// | `None` | NULL |
/// | newtype | its content |
/// | enum variant without data | its name |
/// | times of `chrono`, `time` and `jiff`; `Uuid`; `serde_json::Value` | the same as a plain parameter of that type |
/// | any other struct, enum, sequence or map | JSON text |
///
/// Serde hides the field types of a struct under `#[serde(flatten)]`, which has four effects there: names are
/// case-sensitive, an integer is rounded to a float field, a `serde_json::Value` receives JSON text unparsed, and reading
/// is slower if a field is a boolean, blob, time or nested value. A flattened `Option` of a struct, as for an outer join,
/// is `None` whenever a column does not fit its field.
///
/// ```no_run
/// use ferrolite_client::{Client, Result, Serde};
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// enum Unit { Celsius, Bar }
///
/// # async fn example(client: Client) -> Result<()> {
/// let sql = "SELECT name, unit FROM sensor WHERE unit != ?";
/// let rows: Vec<(String, Serde<Unit>)> = client.query(sql, (Serde(Unit::Bar),)).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Serde<T>(pub T);

impl<T: DeserializeOwned> FromRow for Serde<T> {
    fn from_row(row: Row) -> Result<Self> {
        row.deserialize().map(Self)
    }
}

impl<T: DeserializeOwned> FromValue for Serde<T> {
    fn from_value(value: Value) -> Result<Self, Value> {
        deserialize::value(&value).map(Self).ok_or(value)
    }
}

impl<T: Serialize> IntoValue for Serde<T> {
    fn into_value(self) -> Result<Value, ValueError> {
        serialize::value(&self.0)
    }
}

/// Binds the fields of a struct, or the entries of a map, to the [named parameters](Named) of the same names. Fields
/// that the SQL does not use are ignored. [`Serde`] describes the conversions, and [`Named::fields`] combines fields
/// with further values. The strings and booleans of a JSON object are bound as text and integers, not as JSON.
///
/// ```no_run
/// use ferrolite_client::{Client, Fields, Result};
///
/// #[derive(serde::Serialize)]
/// struct Sensor { name: String, value: f64 }
///
/// # async fn example(client: Client, sensor: Sensor) -> Result<()> {
/// client.execute("INSERT INTO sensor VALUES (:name, :value)", Fields(&sensor)).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, Copy)]
pub struct Fields<T>(pub T);

impl<T: Serialize> FallibleParams for Fields<T> {
    fn bind(self, sql: &str) -> Result<Vec<Value>> {
        Named::new().fields(&self.0).bind(sql)
    }
}

impl Row {
    /// Converts the row with serde, as [`Serde`] describes. The result can borrow from the row.
    ///
    /// # Errors
    /// Returns [`Deserialize`](crate::Error::Deserialize) if a column does not fit its field,
    /// [`UnknownColumn`](crate::Error::UnknownColumn) if a field has no column, and
    /// [`ColumnCount`](crate::Error::ColumnCount) if a tuple or single value does not match the number of columns.
    pub fn deserialize<'de, T: Deserialize<'de>>(&'de self) -> Result<T> {
        deserialize::row(self)
    }
}

/// A [`RowStream`] whose rows are converted with serde. A row that cannot be converted does not end the stream.
#[derive(Debug)]
pub struct RowStreamAs<'a, T> {
    rows: RowStream<'a>,
    target: PhantomData<fn() -> T>,
}

impl<'a> RowStream<'a> {
    /// Converts the remaining rows with serde, as [`Serde`] describes.
    pub fn deserialize<T: DeserializeOwned>(self) -> RowStreamAs<'a, T> {
        RowStreamAs {
            rows: self,
            target: PhantomData,
        }
    }
}

impl<T: DeserializeOwned> RowStreamAs<'_, T> {
    /// Returns the column names.
    pub fn columns(&self) -> &[String] {
        self.rows.columns()
    }

    /// Returns the next row, or `None` at the end. This method is cancel safe.
    ///
    /// # Errors
    /// Same as [`RowStream::next`] and [`Row::deserialize`].
    pub async fn next(&mut self) -> Result<Option<T>> {
        let row = self.rows.next().await?;
        row.map(|row| row.deserialize()).transpose()
    }
}

impl<T: DeserializeOwned> Stream for RowStreamAs<'_, T> {
    type Item = Result<T>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<T>>> {
        let row = Pin::new(&mut self.rows).poll_next(context);
        row.map(|row| row.map(|row| row?.deserialize()))
    }
}

/// Defines the serde variants of a type's query methods. The brackets hold `async` and `.await`, or nothing.
macro_rules! query_as {
    ([$($async:tt)?][$($wait:tt)*], $owner:ty, $this:ty, ($($sql:ident)?), $rows:lifetime) => {
        #[allow(clippy::needless_arbitrary_self_type, reason = "the receiver is a macro argument")]
        impl $owner {
            /// Like [`query`](Self::query), and converts the rows with serde, as [`Serde`] describes.
            ///
            /// # Errors
            /// Same as [`query`](Self::query) and [`Row::deserialize`](crate::Row::deserialize).
            pub $($async)? fn query_as<T: DeserializeOwned>(
                self: $this,
                $($sql: &str,)?
                params: impl IntoParams,
            ) -> Result<Vec<T>> {
                let rows: Vec<Serde<T>> = self.query($($sql,)? params)$($wait)*?;
                Ok(rows.into_iter().map(|Serde(row)| row).collect())
            }

            /// Like [`query_one`](Self::query_one), and converts the row with serde.
            ///
            /// # Errors
            /// Returns [`Error::NoRow`](crate::Error::NoRow) if the result is empty. Otherwise the same as [`query_as`](Self::query_as).
            pub $($async)? fn query_one_as<T: DeserializeOwned>(
                self: $this,
                $($sql: &str,)?
                params: impl IntoParams,
            ) -> Result<T> {
                self.query_optional_as($($sql,)? params)$($wait)*?.ok_or($crate::Error::NoRow)
            }

            /// Like [`query_optional`](Self::query_optional), and converts the row with serde.
            ///
            /// # Errors
            /// Same as [`query_as`](Self::query_as).
            pub $($async)? fn query_optional_as<T: DeserializeOwned>(
                self: $this,
                $($sql: &str,)?
                params: impl IntoParams,
            ) -> Result<Option<T>> {
                let row = self.query_optional($($sql,)? params)$($wait)*?;
                Ok(row.map(|Serde(row)| row))
            }

            /// Like [`query_stream`](Self::query_stream), and converts the rows with serde.
            ///
            /// # Errors
            /// Same as [`query_stream`](Self::query_stream).
            pub $($async)? fn query_stream_as<T: DeserializeOwned>(
                self: $this,
                $($sql: &str,)?
                params: impl IntoParams,
            ) -> Result<RowStreamAs<$rows, T>> {
                Ok(self.query_stream($($sql,)? params)$($wait)*?.deserialize())
            }
        }
    };
}

pub(crate) use query_as;

query_as!([async][.await], Client, &Self, (sql), 'static);
query_as!([async][.await], StaleClient, &Self, (sql), 'static);
query_as!([async][.await], Statement, &Self, (), 'static);
query_as!([async][.await], Session, &mut Self, (sql), '_);
query_as!([async][.await], Transaction<'_>, &mut Self, (sql), '_);
