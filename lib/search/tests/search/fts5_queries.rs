//! The limits and the robustness of FTS5 queries. The interop tests compare results with SQLite.

use ferrolite_search::Direction::{Ascending, Descending};
use ferrolite_search::ValueRef::{Integer, Null, Text};
use ferrolite_search::{
    Change, Constraint, Error, OnConflict, Operator, Order, Result, Target, Value,
};

use crate::fts5_session::Session;

/// Creates rows such as `all odd n1` and `all even n2`, in small leaves of several segments.
fn numbered(rows: i64) -> Session {
    let mut session = Session::create("a").unwrap();
    session.command("pgsz", Integer(128)).unwrap();
    for rowid in 1..=rows {
        let text = format!(
            "all {} n{rowid}",
            if rowid % 2 == 0 { "even" } else { "odd" }
        );
        session
            .insert(Null, &[Text(&text)], OnConflict::Fail)
            .unwrap();
        if rowid % (rows / 2) == 0 {
            session.commit();
        }
    }
    session
}

fn ranked(session: &Session, query: &str) -> Result<Vec<Vec<Value>>> {
    let cursor = session.open(&[session.matching(query)], Some(Order::Rank(Ascending)))?;
    let arguments = [Integer(-1), Text("["), Text("]"), Text("…"), Integer(2)];
    session.fetch(cursor, &[], &[("snippet", &arguments)])
}

#[test]
fn unsupported_options_are_refused_by_name() {
    for (option, name) in [
        ("locale=1", "locale"),
        ("tokendata=1", "tokendata"),
        ("tokenize=icu", "icu"),
    ] {
        let error = Session::create(&format!("a, {option}")).err().unwrap();
        assert!(error.to_string().contains(name), "{error}");
    }
}

#[test]
fn wide_queries_run_and_deep_ones_are_refused() {
    let session = numbered(200);
    let terms: Vec<_> = (101..5000).map(|n| format!("n{n}")).collect();
    let rows = ranked(&session, &terms.join(" OR ")).unwrap();
    assert_eq!(rows.len(), 100);
    assert_eq!(rows[99][1], Value::Text("…even [n200]".into()));
    let exclusions = |count| format!("all{}", " NOT odd".repeat(count));
    assert_eq!(ranked(&session, &exclusions(256)).unwrap().len(), 100);
    for query in [exclusions(100_000), "(".repeat(100_000)] {
        assert!(matches!(ranked(&session, &query), Err(Error::Invalid(_))));
    }
}

#[test]
fn selective_queries_skip_most_of_a_common_term() {
    let session = numbered(10_000);
    let work = |constraints: &[Constraint<'_>]| {
        session.store.work.set(0);
        let cursor = session.open(constraints, None).unwrap();
        assert!(!session.fetch(cursor, &[], &[]).unwrap().is_empty());
        session.store.work.get()
    };
    let all = session.matching("all");
    let one_row = Constraint {
        target: Target::Rowid,
        operator: Operator::Equal,
        value: Integer(9000),
    };
    assert!(work(&[session.matching("\"all even\" n9000")]) * 5 < work(&[all]));
    assert!(work(&[all, one_row]) * 5 < work(&[all]));
}

#[test]
fn long_work_can_be_interrupted() {
    let mut session = numbered(2000);
    session.store.work_limit.set(Some(1000));
    session.store.work.set(0);
    assert!(matches!(
        ranked(&session, "\"even all\""),
        Err(Error::Store(_))
    ));
    for command in ["integrity-check", "rebuild"] {
        session.store.work.set(0);
        assert!(matches!(
            session.command(command, Null),
            Err(Error::Store(_))
        ));
    }
}

#[test]
fn cursors_survive_writes_of_their_session() {
    for query in [None, Some("all"), Some("odd OR even"), Some("NEAR(all n*)")] {
        for order in [
            Order::Rowid(Ascending),
            Order::Rowid(Descending),
            Order::Rank(Ascending),
        ] {
            let mut session = numbered(60);
            let constraint = query.map(|it| session.matching(it));
            let mut cursor = session.open(constraint.as_slice(), Some(order)).unwrap();
            let mut remaining: Vec<i64> = (1..=60).collect();
            if order == Order::Rowid(Descending) {
                remaining.reverse();
            }
            for pair in remaining.chunks(2) {
                assert_eq!(cursor.next(&session.store).unwrap(), Some(pair[0]));
                session.apply(&Change::Delete { rowid: pair[1] }).unwrap();
                session.command("optimize", Null).unwrap();
                let text = cursor
                    .call(&session.store, "highlight", &[Integer(0), Text("["), Null])
                    .unwrap();
                assert_eq!(
                    text.as_ref().to_text().unwrap().contains('['),
                    query.is_some()
                );
            }
            assert_eq!(cursor.next(&session.store).unwrap(), None);
        }
    }
}

#[test]
fn damaged_sizes_and_missing_content_are_reported() {
    let blobs = [vec![], vec![0x80], vec![3, 3], vec![0xff; 9]];
    let sizes = blobs.map(|blob| ("t_docsize", Some(Value::Blob(blob))));
    for (table, value) in sizes
        .into_iter()
        .chain([("t_docsize", None), ("t_content", None)])
    {
        let session = numbered(40);
        assert!(session.table.check(&session.store).unwrap().is_empty());
        let mut rows = session.store.rows(table).unwrap();
        match value {
            Some(value) => rows[30][1] = value,
            None => _ = rows.remove(30),
        }
        session.store.set_rows(table, rows).unwrap();
        assert!(matches!(ranked(&session, "odd"), Err(Error::Corrupt)));
        assert_eq!(ranked(&session, "even").unwrap().len(), 20);
        let report = session.table.check(&session.store).unwrap();
        assert_eq!(report, ["malformed inverted index for FTS5 table main.t"]);
    }
}

#[test]
fn new_rowids_fill_gaps_after_the_largest_one() {
    let mut session = numbered(2);
    for rowid in [Integer(i64::MAX), Null, Null] {
        session
            .insert(rowid, &[Text("late")], OnConflict::Fail)
            .unwrap();
    }
    session.commit();
    let rowids: Vec<_> = ranked(&session, "late")
        .unwrap()
        .iter()
        .map(|row| row[0].clone())
        .collect();
    assert_eq!(rowids, [3, 4, i64::MAX].map(Value::Integer));
}
