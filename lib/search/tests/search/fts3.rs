//! FTS3 and FTS4: transactions, bounded merging, interrupts and damaged data.

use fastrand::Rng;
use ferrolite_search::{Direction, Error, Order, Slicing, Value, ValueRef, Written};

use crate::fts3_session::{Session, long_words, text};

/// Creates a table with one flush for each row.
fn filled(rows: i64, long_words_per_row: usize) -> Session {
    let mut session = Session::create("fts4(x, y, prefix=1)").unwrap();
    let rng = &mut Rng::with_seed(1);
    for docid in 0..rows {
        session
            .replace(
                docid,
                &[&(text(rng) + "all"), &long_words(rng, long_words_per_row)],
            )
            .unwrap();
        session.flush().unwrap();
    }
    session
}

fn segments(session: &Session) -> usize {
    session.store.rows("t_segdir").unwrap().len()
}

#[test]
fn unsupported_options_are_refused_by_name() {
    for (option, name) in [
        ("compress=f", "compress"),
        ("languageid=l", "languageid"),
        ("tokenize=icu", "icu"),
    ] {
        let error = Session::create(&format!("fts4(x, {option})"))
            .err()
            .unwrap();
        assert!(error.to_string().contains(name), "{error}");
    }
}

#[test]
fn a_rollback_restores_the_changes_of_earlier_statements() {
    for command in ["flush", "rebuild"] {
        let mut session = Session::create("fts4").unwrap();
        session.replace(1, &["kept"]).unwrap();
        session.writer.begin_statement();
        let snapshot = session.store.clone();
        session.replace(2, &["undone"]).unwrap();
        session.command(command).unwrap();
        session.store.restore(&snapshot);
        session.writer.rollback_statement();
        session.command("integrity-check").unwrap();
        assert_eq!(
            session.store.rows("t_stat").unwrap()[0][1],
            Value::Blob(vec![1, 1, 4])
        );
    }
}

#[test]
fn a_cursor_survives_deletes_and_merges() {
    let mut session = filled(10, 10);
    let mut cursor = session.search("all", None).unwrap();
    let mut seen = Vec::new();
    while let Some(docid) = cursor.next(&session.store).unwrap() {
        seen.push(docid);
        session.delete(docid + 1).unwrap();
        session.command("optimize").unwrap();
        assert_ne!(cursor.column(&session.store, 0).unwrap(), Value::Null);
    }
    assert_eq!(seen, [0, 2, 4, 6, 8]);
}

#[test]
fn flushes_keep_the_number_of_segments_small() {
    let mut session = filled(300, 3);
    assert!(segments(&session) < 40, "{}", segments(&session));
    session.command("integrity-check").unwrap();
}

#[test]
fn a_sliced_optimize_ends_despite_other_writes() {
    let mut session = filled(0, 0);
    for docid in 0..5 {
        let words: String = (0..1000)
            .map(|it| format!("{it}{}{docid} ", "x".repeat(1000)))
            .collect();
        session.replace(docid, &[&words]).unwrap();
        session.flush().unwrap();
    }
    let (mut slicing, mut pauses) = (Slicing::First, 0);
    while let Written::Unfinished(state) = session.slice("optimize", slicing).unwrap() {
        (slicing, pauses) = (Slicing::Next(state), pauses + 1);
        assert!(session.is_merging() && pauses < 5);
        session.replace(-pauses, &["0 z"]).unwrap();
        session.flush().unwrap();
    }
    assert!(pauses >= 2 && !session.is_merging());
    assert!(segments(&session) as i64 <= 2 + pauses);
    session.command("integrity-check").unwrap();
}

#[test]
fn long_work_can_be_interrupted() {
    for command in [
        None,
        Some("optimize"),
        Some("rebuild"),
        Some("integrity-check"),
    ] {
        let mut session = filled(10, 20);
        session
            .store
            .work_limit
            .set(Some(session.store.work.get() + 1000));
        let result = match command {
            Some(command) => session.command(command),
            None => session.select("1x* OR 2x*", None, &[]).map(drop),
        };
        assert!(matches!(result, Err(Error::Store(_))), "{command:?}");
    }
}

fn damage(rng: &mut Rng, value: &mut Value) {
    match value {
        Value::Blob(bytes) if !bytes.is_empty() => {
            // Most bytes of a node are terms, so prefer its ends.
            let near = rng.usize(..bytes.len().min(12));
            let at = [near, bytes.len() - 1 - near, rng.usize(..bytes.len())][rng.usize(..3)];
            match rng.u8(..4) {
                0 => bytes.truncate(at),
                1 => drop(bytes.splice(at..at, vec![0xff; rng.usize(1..11)])),
                2 => bytes[at] = rng.u8(..3),
                _ => bytes[at] = rng.u8(..),
            }
        }
        Value::Text(text) if rng.bool() => {
            *text = format!(
                "{} {}",
                text.split(' ').next().unwrap(),
                rng.choice([i64::MIN, i64::MAX]).unwrap()
            )
        }
        _ => {
            *value = rng
                .choice([i64::MIN, -1, 0, 1, 5, 1023, i64::MAX])
                .map(Value::Integer)
                .unwrap()
        }
    }
}

#[test]
fn damaged_shadow_tables_are_reported() {
    let mut session = filled(6, 8);
    session.command("merge=2,2").unwrap();
    assert!(session.is_merging());
    let intact = session.store.clone();
    let mut reported = 0;
    for seed in 0..400 {
        let rng = &mut Rng::with_seed(seed);
        session.store.restore(&intact);
        session.writer = session.table.clone().writer().unwrap();
        session
            .store
            .work_limit
            .set(Some(session.store.work.get() + 1_000_000));
        for _ in 0..2 {
            let name = rng
                .choice([
                    "t_segments",
                    "t_segments",
                    "t_segdir",
                    "t_segdir",
                    "t_stat",
                    "t_docsize",
                ])
                .unwrap();
            let mut rows = session.store.rows(name).unwrap();
            let row = rng.choice(&mut rows).unwrap();
            let column = rng.usize(..2 * row.len()).min(row.len() - 1);
            damage(rng, &mut row[column]);
            session.store.set_rows(name, rows).unwrap();
        }
        let calls = [
            ("snippet", &[][..]),
            ("matchinfo", &[ValueRef::Text("nalsxyb")]),
            ("offsets", &[]),
        ];
        let order = rng.bool().then_some(Order::Rowid(Direction::Descending));
        let results = [
            session
                .select("all OR a* NEAR b* OR \"c* ab*\" OR 11*", order, &calls)
                .map(drop),
            session.terms().map(drop),
            session.command("integrity-check"),
            session.command("merge=1,2"),
            session.delete(1).and_then(|_| session.command("optimize")),
        ];
        for error in results.iter().filter_map(|it| it.as_ref().err()) {
            assert!(
                matches!(error, Error::Corrupt | Error::Full),
                "seed {seed}: {error}"
            );
        }
        reported += usize::from(results.iter().any(Result::is_err));
        session.command("rebuild").unwrap();
        assert_eq!(session.select("all", None, &[]).unwrap().len(), 5);
    }
    assert!(reported > 300, "{reported}");
}
