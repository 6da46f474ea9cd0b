//! Rows into structs, and parameters from structs.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::IpAddr;

use ferrolite_client::{Fields, IntoParams, Serde, Value, named, params};
use futures_util::TryStreamExt;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{bound, echo, row};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Unit {
    Bar,
    Scaled(u32),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Rule {
    Above { limit: i64, strict: bool },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Id(u64);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Sensor {
    id: Id,
    #[serde(rename = "label")]
    name: String,
    note: Option<String>,
    value: f32,
    active: bool,
    spare: Option<bool>,
    raw: Vec<u8>,
    empty: Vec<u8>,
    mac: [u8; 2],
    tags: Vec<String>,
    ports: Vec<u16>,
    pair: (u8, String),
    unit: Unit,
    scaled: Unit,
    rule: Rule,
    address: IpAddr,
}

const ALL: &str = ":id :label :note :value :active :spare :raw :empty :mac :tags :ports :pair :unit :scaled :rule :address";

fn sensor() -> Sensor {
    Sensor {
        id: Id(1),
        name: "[1]".to_owned(),
        note: None,
        value: 1.5,
        active: true,
        spare: Some(false),
        raw: vec![1, 2],
        empty: Vec::new(),
        mac: [3, 4],
        tags: Vec::new(),
        ports: vec![80],
        pair: (1, "x".to_owned()),
        unit: Unit::Bar,
        scaled: Unit::Scaled(2),
        rule: Rule::Above {
            limit: 3,
            strict: true,
        },
        address: [127, 0, 0, 1].into(),
    }
}

/// A struct whose columns serde buffers, so that their target types are unknown.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Flat<T> {
    #[serde(flatten)]
    pub(super) inner: T,
}

async fn read<T: DeserializeOwned>(columns: &str, values: impl IntoParams) -> Result<T, String> {
    let read = row(columns, values).await.deserialize();
    read.map_err(|error| error.to_string())
}

#[tokio::test]
async fn fields_are_stored_natively_and_read_back() {
    let stored = row(ALL, Fields(&sensor())).await;
    let rule = r#"{"kind":"Above","limit":3,"strict":true}"#;
    #[rustfmt::skip]
    let expected = params![
        1, "[1]", (), 1.5, 1, 0, &[1, 2], &[], &[3, 4], "[]", "[80]", r#"[1,"x"]"#, "bar", r#"{"scaled":2}"#, rule,
        "127.0.0.1",
    ];
    assert_eq!(stored.values(), expected);
    assert_eq!(stored.deserialize::<Sensor>().unwrap(), sensor());

    let flat = Flat { inner: sensor() };
    assert_eq!(row(ALL, Fields(&flat)).await, stored);
    assert_eq!(stored.deserialize::<Flat<Sensor>>().unwrap(), flat);
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Small {
    a: u8,
    #[serde(default)]
    b: f64,
}

#[tokio::test]
async fn columns_match_by_name() {
    let small = |a, b| Ok(Small { a, b });
    assert_eq!(read("x b x a", ("x", 2, "x", 1)).await, small(1, 2.0));
    assert_eq!(read("a", (1,)).await, small(1, 0.0));
    assert_eq!(read("B A a", (2.5, 9, 1)).await, small(1, 2.5));
    assert_eq!(read("a", (Value::UnixTime(7),)).await, small(7, 0.0));

    #[derive(Debug, PartialEq, Deserialize)]
    struct Presented {
        n_bool: i32,
        yes_bool: bool,
        at: String,
    }
    let values = (true, true, Value::Iso8601("2024-01-01".to_owned()));
    let row = row("n_bool yes_bool at", values).await;
    let expected = Presented {
        n_bool: 1,
        yes_bool: true,
        at: "2024-01-01".to_owned(),
    };
    assert_eq!(row.deserialize::<Presented>().unwrap(), expected);
    assert_eq!(
        row.deserialize::<Flat<Presented>>().unwrap().inner,
        expected
    );
    assert_eq!(
        row.deserialize::<(u8, bool, &str)>().unwrap().2,
        "2024-01-01"
    );
}

#[tokio::test]
async fn other_shapes() {
    assert_eq!(read("a", (5,)).await, Ok(Id(5)));
    assert_eq!(read("a", ("bar",)).await, Ok(Some(Unit::Bar)));
    assert_eq!(read("a", ((),)).await, Ok(None::<Unit>));
    assert_eq!(read("a", (&[1, 2],)).await, Ok(vec![1u8, 2]));
    assert_eq!(read("a b", (1, 2)).await, Ok(vec![1i64, 2]));
    assert_eq!(read("a b", (1, "bar")).await, Ok((true, Unit::Bar)));
    let object = serde_json::json!({ "a": 1, "b": "text", "c": null });
    assert_eq!(read("a b c", (1, "text", ())).await, Ok(object));
    let rule = read("limit kind strict", (3, "Above", 1)).await;
    assert_eq!(rule, Ok(sensor().rule));

    let row = row("a b", (Serde(Unit::Bar), Serde(sensor().rule))).await;
    assert_eq!(row.get::<Serde<Unit>>(0).unwrap().0, Unit::Bar);
    assert_eq!(row.get::<Serde<Rule>>(1).unwrap().0, sensor().rule);
}

#[tokio::test]
async fn errors_name_the_column() {
    #[derive(Debug, Deserialize)]
    struct One<T> {
        #[serde(rename = "v")]
        _value: T,
        #[serde(rename = "z")]
        _later: bool,
    }
    /// Checks the error of a plain and of a flattened struct.
    async fn check<T: DeserializeOwned + Debug>(value: impl Into<Value>, expected: &str) {
        let row = row("x v z", (1, value.into(), 1)).await;
        let expected = format!("column \"v\": {expected}");
        let plain = row.deserialize::<One<T>>().unwrap_err();
        assert_eq!(plain.to_string(), expected);
        let flat = row.deserialize::<Flat<One<T>>>().unwrap_err();
        assert_eq!(flat.to_string(), expected);
    }
    check::<u8>(256, "expected u8, found the integer 256").await;
    check::<u64>(-1, "expected u64, found the integer -1").await;
    check::<i64>(1.5, "expected i64, found float").await;
    check::<i64>("1", "expected i64, found text").await;
    check::<String>((), "expected a string, found null").await;
    check::<String>(1, "expected a string, found the integer 1").await;
    check::<bool>(2, "expected a boolean, found the integer 2").await;
    check::<Unit>("psi", "unknown variant `psi`, expected `bar` or `scaled`").await;

    let duplicate = "column \"a\": several columns have this name; rename one with AS";
    for (error, expected) in [
        (read::<Small>("a b a", (1, 2, 3)).await.err(), duplicate),
        (read::<Flat<Small>>("a a", (1, 2)).await.err(), duplicate),
        (
            read::<BTreeMap<String, u8>>("a a", (1, 2)).await.err(),
            duplicate,
        ),
        (
            read::<Small>("b", (1,)).await.err(),
            "no column is named \"a\"",
        ),
        (
            read::<Flat<Small>>("b", (1,)).await.err(),
            "no column is named \"a\"",
        ),
        (
            read::<u8>("a b", (1, 2)).await.err(),
            "expected a row of 1 columns, found 2",
        ),
        (
            read::<(u8, u8)>("a b c", (1, 2, 3)).await.err(),
            "expected a row of 2 columns, found 3",
        ),
        (
            read::<Small>("a b", (1, i64::MAX)).await.err(),
            "column \"b\": expected f64, found the integer 9223372036854775807",
        ),
        (
            read::<(Vec<i64>,)>("a", (&[1],)).await.err(),
            "column \"a\": expected i64, found blob",
        ),
        (
            read::<String>("a", (b"x",)).await.err(),
            "column \"a\": expected a string, found blob",
        ),
        (
            read::<(Vec<i64>,)>("a", ("[1] 2",)).await.err(),
            "column \"a\": invalid JSON: trailing characters at line 1 column 5",
        ),
    ] {
        assert_eq!(error.as_deref(), Some(expected));
    }
}

#[test]
fn only_the_fields_that_are_used_must_be_valid() {
    #[derive(Serialize)]
    struct Mixed {
        good: u8,
        large: u64,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        skipped: Vec<u8>,
    }
    let mixed = Mixed {
        good: 1,
        large: u64::MAX,
        skipped: Vec::new(),
    };
    assert_eq!(bound(":good", Fields(&mixed)), Ok(vec![1.into()]));
    let combined = named! { large: 2, other: 3 }.fields(&mixed);
    let expected = params![1, 2, 3].to_vec();
    assert_eq!(bound(":good :large :other", combined), Ok(expected));
    let map = BTreeMap::from([("k", "v")]);
    assert_eq!(bound("$k", Fields(map)), Ok(vec!["v".into()]));
    for (error, expected) in [
        (
            bound(":large", Fields(&mixed)),
            ":large: 18446744073709551615 is outside",
        ),
        (
            bound(":skipped", Fields(&mixed)),
            ":skipped: the field is omitted",
        ),
        (
            bound(":other", Fields(&mixed)),
            ":other: no value was given",
        ),
        (bound(":a", Fields((1, 2))), "expected a struct or a map"),
    ] {
        let error = error.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

/// The futures are `Send`, although the parameters borrow.
#[tokio::test]
async fn every_handle_has_the_serde_methods() {
    let (_server, client) = echo().await;
    let task = tokio::spawn(async move {
        let (sql, small) = ("SELECT :a :b", Small { a: 1, b: 2.0 });
        let given = Fields(&small);
        let statement = client.prepare(sql).await.unwrap();
        let stale = client.stale(std::time::Duration::from_secs(1));
        let mut session = client.session().await.unwrap();
        let mut tx = client.transaction().await.unwrap();
        let mut all: Vec<Small> = client.query_as(sql, given).await.unwrap();
        all.push(statement.query_one_as(given).await.unwrap());
        all.extend(stale.query_optional_as::<Small>(sql, given).await.unwrap());
        let mut rows = session.query_stream_as::<Small>(sql, given).await.unwrap();
        all.extend(rows.next().await.unwrap());
        let mut rows = tx.query_stream_as::<Small>(sql, given).await.unwrap();
        all.extend(rows.try_next().await.unwrap());
        assert_eq!(all.iter().filter(|row| **row == small).count(), 5);
    });
    task.await.unwrap();
}

#[tokio::test]
async fn the_blocking_client_has_the_serde_methods() {
    let (server, _) = echo().await;
    let address = server.address.clone();
    let calls = tokio::task::spawn_blocking(move || {
        let client = ferrolite_client::blocking::Client::connect([address]).unwrap();
        let (sql, given) = ("SELECT :a :b", &named! { a: 1, b: 2 });
        let mut all: Vec<Small> = client.query_as(sql, given).unwrap();
        all.push(client.prepare(sql).unwrap().query_one_as(given).unwrap());
        let mut transaction = client.transaction().unwrap();
        let rows = transaction.query_stream_as::<Small>(sql, given).unwrap();
        all.extend(rows.map(Result::unwrap));
        assert_eq!(all, [0; 3].map(|_| Small { a: 1, b: 2.0 }));
    });
    calls.await.unwrap();
}

/// An untagged enum reports neither the value nor the type that it has rejected.
#[tokio::test]
async fn untagged_enums_in_flattened_structs() {
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(untagged)]
    enum Limit {
        Fixed(i64),
        Range { least: i64 },
    }
    #[derive(Debug, PartialEq, Deserialize)]
    struct Alarm {
        armed: bool,
        fixed: Limit,
        range: Limit,
        loud: bool,
    }
    let inner = Alarm {
        armed: true,
        fixed: Limit::Fixed(5),
        range: Limit::Range { least: 2 },
        loud: false,
    };
    let alarm = read("armed fixed range loud", (1, 5, r#"{"least":2}"#, 0)).await;
    assert_eq!(alarm, Ok(Flat { inner }));
}

/// The text of this address is as long as that of a UUID, and its compact form has 16 bytes.
#[test]
fn an_ipv6_address_is_not_a_uuid() {
    let text = "2001:db8:85a3:1234:5678:8a2e:370:733";
    let address: std::net::Ipv6Addr = text.parse().unwrap();
    assert_eq!(bound("", (Serde(address),)), Ok(vec![text.into()]));
}

#[tokio::test]
async fn floats_in_json_are_read_exactly() {
    let floats: Vec<f64> = (1..100).map(|n| f64::from(n).sqrt() / 7.0).collect();
    assert_eq!(read("a", (Serde(&floats),)).await, Ok((floats,)));
}

/// The values of a map are columns in both directions. Only a field of a struct is a JSON document.
#[tokio::test]
async fn json_objects_bind_their_members() {
    #[derive(Serialize)]
    struct Open {
        a: serde_json::Value,
        #[serde(flatten)]
        rest: BTreeMap<&'static str, Option<serde_json::Value>>,
    }
    let object = serde_json::json!({ "a": "text", "b": true, "c": null, "d": ["x"], "e": 5 });
    let expected = params!["text", true, (), r#"["x"]"#, 5].to_vec();
    assert_eq!(bound(":a :b :c :d :e", Fields(&object)), Ok(expected));

    let columns = row("a b", ("text", 5)).await;
    let object: serde_json::Value = columns.deserialize().unwrap();
    assert_eq!(row(":a :b", Fields(object)).await, columns);

    let open = Open {
        a: "text".into(),
        rest: BTreeMap::from([("b", Some("text".into()))]),
    };
    let expected = params![r#""text""#, "text"].to_vec();
    assert_eq!(bound(":a :b", Fields(open)), Ok(expected));
}

/// Serde turns any error in such a struct into `None`, including one that another view of a column avoids.
#[tokio::test]
async fn optional_flattened_structs_are_not_lost() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Switch {
        on: bool,
        tags: Vec<String>,
        spare: bool,
    }
    #[derive(Debug, PartialEq, Deserialize)]
    struct Joined {
        #[serde(flatten)]
        switch: Option<Switch>,
        #[serde(flatten)]
        small: Option<Small>,
        #[serde(flatten)]
        rule: Option<Rule>,
    }
    let switch = || Switch {
        on: true,
        tags: vec!["x".to_owned()],
        spare: false,
    };
    let columns = "on tags spare a kind limit strict";
    let first = Joined {
        switch: Some(switch()),
        small: None,
        rule: None,
    };
    let values = (1, r#"["x"]"#, 0, (), (), (), ());
    assert_eq!(read(columns, values).await, Ok(first));
    let all = Joined {
        switch: Some(switch()),
        small: Some(Small { a: 1, b: 0.0 }),
        rule: Some(sensor().rule),
    };
    let values = (1, r#"["x"]"#, 0, 1, "Above", 3, 1);
    assert_eq!(read(columns, values).await, Ok(all));
    let none = Flat::<Option<Switch>> { inner: None };
    assert_eq!(read("on tags spare", ((), (), ())).await, Ok(none));

    // An untagged enum also discards errors, and still receives the stored type.
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(untagged)]
    enum Any {
        Flag(bool),
        Number(i64),
    }
    let inner = BTreeMap::from([("a".to_owned(), Any::Number(1))]);
    assert_eq!(read("a", (1,)).await, Ok(Flat { inner }));
}

#[test]
fn json_text_refuses_numbers_that_it_cannot_represent() {
    use ferrolite_client::{IntoValue, Serde};
    let json = |number: f64| Serde(vec![("a", Some(number)), ("b", None)]).into_value();
    assert_eq!(json(0.5).unwrap(), r#"[["a",0.5],["b",null]]"#.into());
    for number in [f64::NAN, f64::INFINITY] {
        let error = json(number).unwrap_err().to_string();
        assert!(error.contains("JSON cannot represent"), "{error}");
    }
}
