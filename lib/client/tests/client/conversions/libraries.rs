//! Times, UUIDs and JSON.

use std::fmt::Debug;

use ferrolite_client::{Fields, FromValue, IntoValue, Json, Serde, Value};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::structs::Flat;
use super::{bound, row};

type ChronoUtc = chrono::DateTime<chrono::Utc>;
type ChronoOffset = chrono::DateTime<chrono::FixedOffset>;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Holder<T> {
    v: T,
    optional: Option<T>,
}

/// Reads a value as a column, a field, and a whole row. All must agree.
async fn read<T>(stored: impl Into<Value>) -> Option<T>
where
    T: FromValue + DeserializeOwned + PartialEq + Debug,
{
    let stored = stored.into();
    let plain = T::from_value(stored.clone()).ok();
    let holder = row("v", [stored]).await.deserialize::<Holder<T>>();
    assert_eq!(holder.ok().map(|holder| holder.v), plain);
    plain
}

/// Checks that a type reads `stored`, and writes it back unchanged as a parameter and as a field.
async fn round_trip<T>(stored: impl Into<Value>) -> T
where
    T: FromValue + IntoValue + Serialize + DeserializeOwned + Clone + PartialEq + Debug,
{
    let stored = stored.into();
    let v: T = read(stored.clone()).await.unwrap();
    assert_eq!(v.clone().into_value().unwrap(), stored);
    assert_eq!(Serde(&v).into_value().unwrap(), stored);
    let holder = Holder {
        v: v.clone(),
        optional: Some(v.clone()),
    };
    let values = bound(":v :optional", Fields(&holder));
    assert_eq!(values, Ok(vec![stored.clone(), stored]));
    v
}

/// Like [`round_trip`], also in a flattened struct and as a whole row.
async fn scalar<T>(stored: impl Into<Value> + Clone) -> T
where
    T: FromValue + IntoValue + Serialize + DeserializeOwned + Clone + PartialEq + Debug,
{
    let v: T = round_trip(stored.clone()).await;
    let row = row("v", [stored.into()]).await;
    assert_eq!(row.deserialize::<Flat<Holder<T>>>().unwrap().inner.v, v);
    assert_eq!(row.deserialize::<T>().unwrap(), v);
    v
}

#[tokio::test]
async fn all_time_libraries_use_the_same_text() {
    let date = "2024-12-31";
    scalar::<chrono::NaiveDate>(date).await;
    scalar::<jiff::civil::Date>(date).await;
    scalar::<time::Date>(date).await;
    for clock in ["00:00:00", "23:59:59.500", "01:02:03.000000004"] {
        scalar::<chrono::NaiveTime>(clock).await;
        scalar::<jiff::civil::Time>(clock).await;
        scalar::<time::Time>(clock).await;
        let local = &format!("{date} {clock}");
        scalar::<chrono::NaiveDateTime>(local).await;
        scalar::<jiff::civil::DateTime>(local).await;
        scalar::<time::PrimitiveDateTime>(local).await;
        let utc = &format!("{local}+00:00");
        scalar::<ChronoUtc>(utc).await;
        scalar::<jiff::Timestamp>(utc).await;
        scalar::<time::UtcDateTime>(utc).await;
        let west = &format!("{local}-03:30");
        scalar::<ChronoOffset>(west).await;
        scalar::<time::OffsetDateTime>(west).await;
    }
}

#[tokio::test]
async fn times_are_read_from_all_forms() {
    let seconds = 1_700_000_000;
    for stored in [
        Value::Integer(seconds),
        Value::UnixTime(seconds),
        Value::Iso8601("2023-11-14 22:13:20".to_owned()),
        "2023-11-14T22:13:20Z".into(),
        "2023-11-15 00:13:20.0+02:00".into(),
    ] {
        let v = || stored.clone();
        let found = [
            read::<ChronoUtc>(v()).await.unwrap().timestamp(),
            read::<ChronoOffset>(v()).await.unwrap().timestamp(),
            (read::<chrono::NaiveDateTime>(v()).await.unwrap().and_utc()).timestamp(),
            read::<jiff::Timestamp>(v()).await.unwrap().as_second(),
            (read::<time::OffsetDateTime>(v()).await.unwrap()).unix_timestamp(),
            (read::<time::UtcDateTime>(v()).await.unwrap()).unix_timestamp(),
        ];
        assert_eq!(found, [seconds; 6], "{stored:?}");
        // A date would lose the time of day.
        assert_eq!(read::<jiff::civil::Date>(v()).await, None);
        assert_eq!(read::<time::Date>(v()).await, None);
    }
    for stored in [
        Value::from(2_460_000.5),
        (seconds * 1000).into(),
        "soon".into(),
    ] {
        assert_eq!(read::<ChronoUtc>(stored.clone()).await, None);
        assert_eq!(read::<time::OffsetDateTime>(stored).await, None);
    }
}

#[test]
fn times_that_sqlite_cannot_parse_are_rejected() {
    let leap = chrono::NaiveTime::from_hms_milli_opt(23, 59, 59, 1500).unwrap();
    let late = chrono::NaiveDate::from_ymd_opt(10_000, 1, 1).unwrap();
    let early = time::Date::from_ordinal_date(-1, 1).unwrap();
    for result in [
        leap.into_value(),
        Serde(leap).into_value(),
        late.into_value(),
        Serde(late).into_value(),
        early.into_value(),
        Serde(early).into_value(),
        jiff::Timestamp::MIN.into_value(),
        Serde(jiff::Timestamp::MIN).into_value(),
    ] {
        let message = result.unwrap_err().to_string();
        assert!(message.contains("SQLite's date functions"), "{message}");
    }
}

/// Strings stay as they are, whatever they look like, and so do explicit formats.
#[tokio::test]
async fn only_the_types_are_converted() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(transparent)]
    struct Id(uuid::Uuid);
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Explicit {
        a: String,
        b: String,
        #[serde(with = "chrono::serde::ts_milliseconds")]
        c: ChronoUtc,
        d: Id,
    }
    let uuid = uuid::Uuid::from_u128(7);
    let explicit = Explicit {
        a: uuid.to_string(),
        b: "2024-01-01T00:00:00Z".to_owned(),
        c: ChronoUtc::from_timestamp(2, 0).unwrap(),
        d: Id(uuid),
    };
    let row = row(":a :b :c :d", Fields(&explicit)).await;
    let (a, b) = ((&explicit.a).into(), (&explicit.b).into());
    assert_eq!(row.values(), [a, b, 2000.into(), uuid.as_bytes().into()]);
    assert_eq!(row.deserialize::<Explicit>().unwrap(), explicit);
}

#[tokio::test]
async fn uuids_are_blobs() {
    let uuid: uuid::Uuid = scalar(&[7; 16]).await;
    assert_eq!(read(uuid.to_string()).await, Some(uuid));
    assert_eq!(read::<uuid::Uuid>(&[7; 15]).await, None);
}

#[tokio::test]
async fn json_is_text_or_a_number() {
    for (stored, expected) in [
        (Value::from(r#"{"a":[1]}"#), json!({ "a": [1] })),
        (r#""text""#.into(), json!("text")),
        ("true".into(), json!(true)),
        ("18446744073709551615".into(), json!(u64::MAX)),
        ((-3).into(), json!(-3)),
        (0.5.into(), json!(0.5)),
        (Value::Null, json!(null)),
    ] {
        assert_eq!(round_trip::<serde_json::Value>(stored).await, expected);
    }
    assert_eq!(read::<serde_json::Value>("text").await, None);
    let row = row("a", (Json([1u8, 2]),)).await;
    assert_eq!(row.values(), ["[1,2]".into()]);
    assert_eq!(row.get::<Json<Vec<u8>>>(0).unwrap().0, [1, 2]);
}
