//! Tests for each row of the failure table in the parent module.

#![allow(clippy::unwrap_used)]

use std::collections::VecDeque;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use super::{Abort, Begin, Transaction, TransactionMode};
use crate::connection::FailureKind::{Refused, Statement, Unknown};
use crate::connection::{Connection, Failure, FailureKind};
use crate::history::Outcome;
use crate::value::Value;

/// A connection with scripted responses.
struct Script {
    /// The response to each statement, in order. Any further statements succeed.
    answers: VecDeque<Option<FailureKind>>,
    /// The statements that were sent.
    sent: Vec<String>,
}

impl Script {
    fn new(answers: &[Option<FailureKind>]) -> Self {
        Self {
            answers: answers.iter().copied().collect(),
            sent: Vec::new(),
        }
    }
}

impl Connection for Script {
    async fn execute(&mut self, sql: &str, _: &[Value]) -> Result<u64, Failure> {
        self.sent.push(sql.to_owned());
        match self.answers.pop_front().flatten() {
            Some(kind) => Err(Failure::new(kind, "scripted")),
            None => Ok(1),
        }
    }

    async fn query(&mut self, sql: &str, params: &[Value]) -> Result<Vec<Vec<Value>>, Failure> {
        self.execute(sql, params).await.map(|_| Vec::new())
    }
}

fn now<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(ready) => ready,
        Poll::Pending => panic!("a script does not wait"),
    }
}

fn mode(begin: Begin) -> TransactionMode {
    TransactionMode {
        begin,
        rollback: false,
        failing_statement: None,
    }
}

/// Runs a transaction with one write and one read.
async fn run(connection: &mut Script, mode: TransactionMode) -> Result<(), Abort> {
    let mut transaction = Transaction::begin(connection, mode).await?;
    transaction.execute("WRITE", &[]).await?;
    transaction.query("READ", &[]).await?;
    transaction.end().await
}

/// Returns the known effect, whether the connection is usable, and the statements sent.
fn attempt(mode: TransactionMode, answers: &[Option<FailureKind>]) -> (&'static str, bool, String) {
    let mut script = Script::new(answers);
    let (effect, usable) = match now(run(&mut script, mode)) {
        Ok(()) => ("done", true),
        Err(Abort {
            undone: true,
            usable,
            ..
        }) => ("none", usable),
        Err(Abort { usable, .. }) => ("unknown", usable),
    };
    (effect, usable, script.sent.join(", "))
}

fn is(effect: &'static str, usable: bool, sent: &str) -> (&'static str, bool, String) {
    (effect, usable, sent.to_owned())
}

#[test]
fn a_statement_alone() {
    let alone = mode(Begin::Autocommit);
    assert_eq!(attempt(alone, &[]), is("done", true, "WRITE, READ"));
    assert_eq!(
        attempt(alone, &[Some(Statement)]),
        is("none", true, "WRITE")
    );
    assert_eq!(attempt(alone, &[Some(Refused)]), is("none", false, "WRITE"));
    assert_eq!(
        attempt(alone, &[Some(Unknown)]),
        is("unknown", false, "WRITE")
    );
}

#[test]
fn begin() {
    for (begin, sql) in [
        (Begin::Deferred, "BEGIN"),
        (Begin::Immediate, "BEGIN IMMEDIATE"),
    ] {
        let mode = mode(begin);
        assert_eq!(attempt(mode, &[Some(Statement)]), is("none", true, sql));
        assert_eq!(attempt(mode, &[Some(Refused)]), is("none", false, sql));
        assert_eq!(attempt(mode, &[Some(Unknown)]), is("none", false, sql));
    }
}

#[test]
fn a_statement_in_a_transaction() {
    let deferred = mode(Begin::Deferred);
    let undone = "BEGIN, WRITE, ROLLBACK";
    assert_eq!(
        attempt(deferred, &[None, Some(Statement)]),
        is("none", true, undone)
    );
    // If ROLLBACK fails, the connection is dropped.
    for kind in [Statement, Refused, Unknown] {
        let answers = [None, Some(Statement), Some(kind)];
        assert_eq!(attempt(deferred, &answers), is("none", false, undone));
    }
    assert_eq!(
        attempt(deferred, &[None, Some(Refused)]),
        is("none", false, "BEGIN, WRITE")
    );
    assert_eq!(
        attempt(deferred, &[None, Some(Unknown)]),
        is("none", false, "BEGIN, WRITE")
    );
    assert_eq!(
        attempt(deferred, &[None, None, Some(Unknown)]),
        is("none", false, "BEGIN, WRITE, READ")
    );
}

/// The failing statement is sent once, and does not change the outcome.
#[test]
fn a_failing_statement() {
    let with_failing_statement = |begin| TransactionMode {
        failing_statement: Some("SLIP"),
        ..mode(begin)
    };
    let (alone, together) = (
        with_failing_statement(Begin::Autocommit),
        with_failing_statement(Begin::Immediate),
    );
    let all = "BEGIN IMMEDIATE, WRITE, SLIP, READ, COMMIT";
    assert_eq!(
        attempt(alone, &[Some(Statement)]),
        is("done", true, "SLIP, WRITE, READ")
    );
    assert_eq!(
        attempt(together, &[None, None, Some(Statement)]),
        is("done", true, all)
    );
    for kind in [Refused, Unknown] {
        assert_eq!(attempt(alone, &[Some(kind)]), is("none", false, "SLIP"));
        assert_eq!(
            attempt(together, &[None, None, Some(kind)]),
            is("none", false, "BEGIN IMMEDIATE, WRITE, SLIP")
        );
    }
    let succeeded = now(run(&mut Script::new(&[]), alone)).unwrap_err();
    assert!(succeeded.malformed);
}

#[test]
fn commit() {
    let deferred = mode(Begin::Deferred);
    let all = "BEGIN, WRITE, READ, COMMIT";
    let commit = |kind| [None, None, None, Some(kind)];
    assert_eq!(attempt(deferred, &[]), is("done", true, all));
    assert_eq!(
        attempt(deferred, &commit(Statement)),
        is("none", true, "BEGIN, WRITE, READ, COMMIT, ROLLBACK")
    );
    assert_eq!(attempt(deferred, &commit(Refused)), is("none", false, all));
    assert_eq!(
        attempt(deferred, &commit(Unknown)),
        is("unknown", false, all)
    );
}

#[test]
fn rollback() {
    let mode = TransactionMode {
        rollback: true,
        ..mode(Begin::Immediate)
    };
    let all = "BEGIN IMMEDIATE, WRITE, READ, ROLLBACK";
    assert_eq!(attempt(mode, &[]), is("none", true, all));
    assert_eq!(
        attempt(mode, &[None, None, None, Some(Unknown)]),
        is("none", false, all)
    );
}

#[test]
fn a_stop_says_the_same_as_outcome_and_as_failure() {
    let stopped =
        |begin, answers: &[_]| now(run(&mut Script::new(answers), mode(begin))).unwrap_err();
    let kind = |stop: Abort| Failure::from(stop).kind;
    let statement = stopped(Begin::Autocommit, &[Some(Statement)]);
    let refused = stopped(Begin::Autocommit, &[Some(Refused)]);
    let unknown = stopped(Begin::Autocommit, &[Some(Unknown)]);
    assert!(matches!(
        statement.clone().outcome::<()>(),
        Outcome::Failed(_)
    ));
    assert!(matches!(
        refused.clone().outcome::<()>(),
        Outcome::Failed(_)
    ));
    assert!(matches!(
        unknown.clone().outcome::<()>(),
        Outcome::Unknown(_)
    ));
    assert_eq!(
        [kind(statement), kind(refused), kind(unknown)],
        [Statement, Refused, Unknown]
    );
}
