//! Parameters by position and by name, and numbers in rows.

use ferrolite_client::{Error, IntoParams, Named, Value, named, params};
use ferrolite_wire::Request;

use super::{bound, echo, row};

#[test]
fn names_are_resolved_like_in_sqlite() {
    let null = None::<i64>;
    let (a, r#type) = (1, "x");
    for (sql, given, expected) in [
        ("SELECT 1", named! {}, vec![]),
        (
            "SELECT :type, :a, :type",
            named! { a, r#type },
            params!["x", 1].to_vec(),
        ),
        (
            "SELECT :a, @a, $a",
            named! { a, "@a": 2 },
            params![1, 2, 1].to_vec(),
        ),
        (
            "SELECT ?2, :a, ?5, ?2",
            named! { a, 2: 20, "?5": 50u64 },
            params![null, 20, 1, null, 50].to_vec(),
        ),
        ("SELECT :a + ?1", named! { a }, params![1].to_vec()),
        (
            "SELECT ':b', [:c], \"@d\" /* :e */, :größe -- :f",
            named! { größe: 3 },
            params![3].to_vec(),
        ),
        (
            "UPDATE t SET x = :b, y = :a; CREATE TRIGGER g AFTER DELETE ON t BEGIN SELECT ';'; END;; DELETE FROM t WHERE y IN (:a, ?3, :b);",
            named! { a, b: 2, 3: 3 },
            params![2, 1, 1, null, 3, 2].to_vec(),
        ),
    ] {
        assert_eq!(bound(sql, &given), Ok(expected), "{sql}");
    }
}

#[test]
fn mismatched_names_are_errors() {
    for (sql, given, expected) in [
        (
            "SELECT :a; SELECT :A",
            named! { a: 1 },
            ":A: no value was given; the names are [\"a\"]",
        ),
        (
            "SELECT :a",
            named! { a: 1, b: 2 },
            "b: the SQL has no such parameter",
        ),
        ("SELECT :a", named! { a: 1, a: 2 }, "a: it was given twice"),
        (
            "SELECT :a, ?",
            named! { a: 1 },
            "?: it has no name; with named parameters, write :name or ?NNN",
        ),
        (
            "SELECT ?1; SELECT :a, ?1",
            named! { a: 1, 1: 2 },
            "?1: SQLite gives :a the same number; use a name instead",
        ),
        (
            "SELECT @a",
            Named::new().with("a".to_owned(), u64::MAX),
            "@a: 18446744073709551615 is outside the range of SQLite's 64-bit signed integers",
        ),
    ] {
        let expected = format!("cannot bind the parameter {expected}");
        assert_eq!(bound(sql, given), Err(expected));
    }
}

/// Every method binds names, and sends nothing if a value cannot be bound.
#[tokio::test]
async fn all_methods_bind_names() {
    let (server, client) = echo().await;
    let sql = "SELECT :a :b";
    let statement = client.prepare(sql).await.unwrap();
    let stale = client.stale(std::time::Duration::from_secs(1));
    let mut session = client.session().await.unwrap();
    let mut tx = client.transaction().await.unwrap();
    for (value, is_valid) in [(2, true), (u64::MAX, false)] {
        let (given, before) = (&named! { b: value, a: 1 }, server.log().len());
        let results = [
            client.execute(sql, given).await.map(drop),
            client.query::<(u8, u8)>(sql, given).await.map(drop),
            client.query_stream(sql, given).await.map(drop),
            statement.execute(given).await.map(drop),
            statement.query::<(u8, u8)>(given).await.map(drop),
            statement.query_stream(given).await.map(drop),
            stale.query::<(u8, u8)>(sql, given).await.map(drop),
            stale.query_stream(sql, given).await.map(drop),
            session.execute(sql, given).await.map(drop),
            session.execute_prepared(sql, given).await.map(drop),
            session.query_stream(sql, given).await.map(drop),
            session.query_prepared(sql, given).await.map(drop),
            tx.execute(sql, given).await.map(drop),
            tx.execute_prepared(sql, given).await.map(drop),
            tx.query_stream(sql, given).await.map(drop),
        ];
        let requests = server.log().split_off(before).into_iter();
        let sent = requests.filter_map(|(_, request)| match request {
            Request::Exec { params, .. }
            | Request::Query { params, .. }
            | Request::ExecSql { params, .. }
            | Request::QuerySql { params, .. } => Some(params),
            _ => None,
        });
        let count = if is_valid { results.len() } else { 0 };
        assert_eq!(sent.collect::<Vec<_>>(), vec![params![1, 2]; count]);
        for result in results {
            assert_eq!(matches!(result, Err(Error::Parameter { .. })), !is_valid);
        }
    }
}

#[test]
fn wide_integers_never_wrap() {
    let most = i64::MAX.unsigned_abs();
    let expected = params![i64::MAX, 2, 3, None::<i64>, 5, "six"].to_vec();
    let (five, six) = (5, Some("six".to_owned()));
    let mixed = (most, 2usize, Some(3u64), None::<usize>, &five, &six);
    assert_eq!(bound("", mixed), Ok(expected));
    assert_eq!(
        bound("", params![1, 2u64, "x"]),
        Ok(params![1, 2, "x"].to_vec())
    );
    for result in [
        bound("", (1, most + 1)),
        bound("", ("x", Some(&(most + 1)))),
        bound("", [1, most + 1, u64::MAX]),
        bound("", vec![1, u128::from(most) + 1]),
        bound("", params![1, most + 1, "x"]),
    ] {
        assert_eq!(
            result.unwrap_err(),
            "cannot bind the parameter ?2: 9223372036854775808 is outside the range of SQLite's 64-bit signed integers"
        );
    }
}

/// Code that was written for `Into<Value>` and `into_params` keeps compiling.
#[test]
fn custom_and_generic_parameters() {
    struct Id(i64);
    impl From<Id> for Value {
        fn from(id: Id) -> Self {
            id.0.into()
        }
    }
    struct Pair(i64);
    impl IntoParams for Pair {
        fn into_params(self) -> Vec<Value> {
            vec![self.0.into(), self.0.into()]
        }
    }
    struct Column<T>(Vec<T>);
    impl<T: Into<Value> + Clone> IntoParams for &Column<T> {
        fn into_params(self) -> Vec<Value> {
            self.0.clone().into_params()
        }
    }
    assert_eq!(bound("", &Column(vec![4])), Ok(vec![4.into()]));
    fn generic<T: Into<Value>>(first: T, second: T) -> ([Value; 1], Vec<Value>) {
        (params![first], (Some(second),).into_params())
    }
    assert_eq!(generic(Id(1), Id(2)), ([1.into()], vec![2.into()]));
    assert_eq!(bound("", Pair(3)), Ok(vec![3.into(), 3.into()]));
}

#[tokio::test]
async fn integers_read_as_floats_if_exact() {
    let exact = 1i64 << 53;
    let values = (
        0,
        -exact,
        i64::MIN,
        exact + 1,
        i64::MAX,
        (1 << 24) + 1,
        0.1,
        1e300,
    );
    let row = row("a b c d e f g h", values).await;
    let doubles = [0, 1, 2, 3, 4].map(|column| row.get::<f64>(column).ok());
    let negative = |exponent| Some(-(2f64.powi(exponent)));
    assert_eq!(doubles, [Some(0.0), negative(53), negative(63), None, None]);
    let singles = [0, 5, 6, 7].map(|column| row.get::<f32>(column).ok());
    assert_eq!(singles, [Some(0.0), None, Some(0.1), None]);
}

/// dqlite and 0.3.0 lack counted text.
#[tokio::test]
async fn a_server_without_counted_text_is_explained() {
    use crate::scripted::{Act, Leadership, Server};
    use ferrolite_wire::{ErrorCode, Request, Response};
    let server = Server::start(&Leadership::default(), |_, request| {
        let (code, message) = (ErrorCode::PARSE, "not an error".to_owned());
        matches!(request, Request::ExecSql { .. })
            .then(|| vec![Act::Answer(Response::Failure { code, message })])
    })
    .await;
    let client = ferrolite_client::Client::connect([&server.address])
        .await
        .unwrap();
    let error = client
        .execute("INSERT INTO t VALUES (?)", ("a\0",))
        .await
        .unwrap_err();
    assert!(error.to_string().contains("text with a NUL"), "{error}");
}
