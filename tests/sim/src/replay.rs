//! Differential testing by replay: random transactions run on the cluster, and then on a standalone engine in commit
//! order.
//!
//! Each transaction inserts a row with a unique number into a marker table. A write transaction holds the write lock
//! from its BEGIN IMMEDIATE, so the order of these rows is the commit order. A standalone engine then runs the same
//! statements in that order, and must return the same result for each.

pub(crate) mod ledger;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use ferrolite_workloads::grammar::{Kind, Production, Statement};
use ferrolite_workloads::{Connection, Failure, FailureKind, Value};

use crate::clients::Connected;
use crate::random_sql::{self, Answer};
use crate::reference::Reference;
use crate::world::World;

const CREATE: &str =
    "CREATE TABLE IF NOT EXISTS replayed(place INTEGER PRIMARY KEY, number INTEGER NOT NULL)";
const MARK: &str = "INSERT INTO replayed(number) VALUES (?)";
/// Errors of statements that had no effect in the cluster but would succeed on a standalone engine: the statement read
/// a corrupt page, or the engine had lost track of the schema and the node had not noticed yet.
const NOTHING_DONE: [&str; 2] = ["invalid data", "Database schema changed"];

/// What is known about whether a transaction committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Committed,
    /// The outcome is unknown.
    Unknown,
    NotCommitted,
}

/// A transaction and the results that were received for it.
#[derive(Debug)]
struct Recorded {
    client: u64,
    statements: Vec<(Statement, Option<Result<Answer, String>>)>,
    outcome: Outcome,
}

/// The transactions of all clients, indexed by number.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    recorded: RefCell<Vec<Recorded>>,
}

impl Replay {
    /// Creates the marker table.
    pub(crate) async fn setup(&self, connection: &mut Connected) -> Result<(), Failure> {
        connection.execute(CREATE, &[]).await.map(drop)
    }

    /// Sends transactions until the cluster is healed.
    pub(crate) async fn client(&self, world: Rc<World>, number: u64) {
        random_sql::steps(
            &world,
            "replay",
            number,
            async |connection, step| match replayable(step) {
                Some(statements) => self.transaction(connection, number, statements).await,
                None => Ok(()),
            },
        )
        .await;
    }

    fn note(&self, number: usize, note: impl FnOnce(&mut Recorded)) {
        if let Some(recorded) = self.recorded.borrow_mut().get_mut(number) {
            note(recorded);
        }
    }

    /// Runs a transaction. Returns an error only if the connection is no longer usable.
    async fn transaction(
        &self,
        connection: &mut Connected,
        client: u64,
        statements: Vec<Statement>,
    ) -> Result<(), Failure> {
        // The standalone engine would choose other rowids than a concurrent transaction.
        connection.is_concurrent = false;
        connection.execute("BEGIN IMMEDIATE", &[]).await?;
        let number = self.recorded.borrow().len();
        let kept = statements.iter().map(|statement| (statement.clone(), None));
        self.recorded.borrow_mut().push(Recorded {
            client,
            statements: kept.collect(),
            outcome: Outcome::NotCommitted,
        });
        for (place, statement) in statements.iter().enumerate() {
            let answer = random_sql::send(connection, statement).await;
            let actual = match &answer {
                Ok(answer) => Ok(answer.clone()),
                Err(failure) if failure.kind == FailureKind::Statement => {
                    Err(failure.message.clone())
                }
                Err(failure) => return Err(failure.clone()),
            };
            self.note(number, |recorded| {
                if let Some((_, answer)) = recorded.statements.get_mut(place) {
                    *answer = Some(actual);
                }
            });
            if !connection.in_transaction() {
                // The statement has ended the transaction.
                return Ok(());
            }
        }
        let mark = i64::try_from(number).unwrap_or(i64::MAX);
        let marked = connection.execute(MARK, &[Value::Integer(mark)]).await;
        let marked = match marked {
            Err(failure) if failure.kind != FailureKind::Statement => return Err(failure),
            marked => marked.is_ok(),
        };
        if !marked {
            if connection.in_transaction() {
                connection.execute("ROLLBACK", &[]).await?;
            }
            return Ok(());
        }
        // From here on, the transaction may have committed.
        self.note(number, |recorded| recorded.outcome = Outcome::Unknown);
        match connection.execute("COMMIT", &[]).await {
            Ok(_) => {
                self.note(number, |recorded| recorded.outcome = Outcome::Committed);
                Ok(())
            }
            Err(failure) if failure.kind == FailureKind::Unknown => Err(failure),
            Err(failure) => {
                self.note(number, |recorded| recorded.outcome = Outcome::NotCommitted);
                if failure.kind == FailureKind::Statement && connection.in_transaction() {
                    connection.execute("ROLLBACK", &[]).await?;
                }
                if failure.kind == FailureKind::Statement {
                    Ok(())
                } else {
                    Err(failure)
                }
            }
        }
    }

    /// Reads the commit order of the transactions.
    pub(crate) async fn order(&self, connection: &mut Connected) -> Result<Vec<usize>, Failure> {
        let rows = connection.query("SELECT number FROM replayed ORDER BY place", &[]);
        let numbers = rows.await?.into_iter().filter_map(|row| {
            let number = row.first()?.as_integer()?;
            usize::try_from(number).ok()
        });
        Ok(numbers.collect())
    }

    /// Compares the recorded results with those of a standalone engine. Returns the number of transactions compared.
    pub(crate) fn check(&self, order: &[usize]) -> Result<u64, String> {
        let recorded = self.recorded.borrow();
        let mut seen = BTreeSet::new();
        for number in order {
            let Some(transaction) = recorded.get(*number) else {
                return Err(format!("there is a transaction {number} that nobody sent"));
            };
            if transaction.outcome == Outcome::NotCommitted {
                return Err(format!(
                    "transaction {number} is there and certainly did not commit"
                ));
            }
            if !seen.insert(*number) {
                return Err(format!("transaction {number} is there twice"));
            }
        }
        for (number, transaction) in recorded.iter().enumerate() {
            if transaction.outcome == Outcome::Committed && !seen.contains(&number) {
                return Err(format!(
                    "transaction {number} of client {} was acknowledged and is lost",
                    transaction.client
                ));
            }
        }
        let mut reference = Reference::new().map_err(|error| error.to_string())?;
        reference
            .run(CREATE, &[])
            .map_err(|error| error.to_string())?;
        for number in order {
            if let Some(transaction) = recorded.get(*number) {
                replay(&mut reference, *number, transaction)?;
            }
        }
        Ok(order.len() as u64)
    }
}

fn replay(reference: &mut Reference, number: usize, transaction: &Recorded) -> Result<(), String> {
    // If a statement has several errors, which one the engine reports depends on how it loaded the schema, and some
    // errors end the transaction. The transaction is then replayed without that statement.
    let mut omitted = BTreeSet::new();
    while let Some(statement) = replay_without(reference, number, transaction, &omitted)? {
        omitted.insert(statement);
    }
    Ok(())
}

/// Replays a transaction without the `omitted` statements. Returns the index of a statement that ended the transaction,
/// if it also failed in the cluster.
fn replay_without(
    reference: &mut Reference,
    number: usize,
    transaction: &Recorded,
    omitted: &BTreeSet<usize>,
) -> Result<Option<usize>, String> {
    let unable = |error: ferrolite_sql::Error| format!("transaction {number}: {error}");
    reference.run("BEGIN IMMEDIATE", &[]).map_err(unable)?;
    for (at, (statement, actual)) in transaction.statements.iter().enumerate() {
        if omitted.contains(&at) {
            continue;
        }
        let nothing_done = |why: &String| NOTHING_DONE.iter().any(|words| why.contains(words));
        if matches!(actual, Some(Err(why)) if nothing_done(why)) {
            continue;
        }
        let expected = reference.run(&statement.sql, &statement.params);
        let Some(actual) = actual else {
            continue;
        };
        if expected.is_err() && actual.is_err() && !reference.in_transaction() {
            return Ok(Some(at));
        }
        let same = match (&expected, actual) {
            (Ok((rows, _)), Ok(Answer::Rows(actual))) => {
                if statement.ordered {
                    rows == actual
                } else {
                    sorted(rows) == sorted(actual)
                }
            }
            (Ok((_, changed)), Ok(Answer::Changed(actual))) => {
                // For other statements, the change count refers to an earlier statement.
                !counts(&statement.sql) || changed == actual
            }
            (Err(_), Err(_)) => true,
            _ => false,
        };
        // A committed transaction was still open after each of its statements.
        if !same || !reference.in_transaction() {
            let expected = match expected {
                Ok((rows, changed)) if statement.has_rows() => format!("{rows:?} ({changed})"),
                Ok((_, changed)) => format!("{changed} changed"),
                Err(error) => error.to_string(),
            };
            let ended = if reference.in_transaction() {
                ""
            } else {
                ", which ends the transaction"
            };
            return Err(format!(
                "transaction {number} of client {}: {}\n  with {:?}\n  was answered {actual:?}\n  and one engine says {expected}{ended}",
                transaction.client, statement.sql, statement.params
            ));
        }
    }
    let mark = i64::try_from(number).unwrap_or(i64::MAX);
    reference
        .run(MARK, &[Value::Integer(mark)])
        .map_err(unable)?;
    reference.run("COMMIT", &[]).map_err(unable)?;
    Ok(None)
}

fn sorted(rows: &[Vec<Value>]) -> Vec<String> {
    let mut rows: Vec<_> = rows.iter().map(|row| format!("{row:?}")).collect();
    rows.sort();
    rows
}

fn counts(sql: &str) -> bool {
    let verbs = ["INSERT", "UPDATE", "DELETE", "REPLACE"];
    verbs.iter().any(|verb| sql.trim_start().starts_with(verb))
}

/// Returns the statements of a step without its transaction control, or `None` if the step cannot be replayed.
fn replayable(step: Vec<Statement>) -> Option<Vec<Statement>> {
    let is_unfit = |statement: &Statement| {
        // A failed DROP COLUMN leaves the engine in an inconsistent state. A node recovers from that, but a standalone
        // engine does not.
        let omitted = [
            Production::Random,
            Production::Vacuum,
            Production::DropColumn,
        ];
        // The schema and the size of the database include tables that the replay does not have.
        let sql = &statement.sql;
        let tells = sql.contains("sqlite_schema")
            || sql.starts_with("PRAGMA") && !sql.contains("user_version");
        let mut productions = omitted.iter();
        // Once the largest rowid is in use, the next one is chosen at random.
        let is_largest = |value: &Value| *value == Value::Integer(i64::MAX);
        let fills = sql.contains("9223372036854775807") || statement.params.iter().any(is_largest);
        tells || fills || productions.any(|production| statement.productions.contains(production))
    };
    if step.iter().any(is_unfit) {
        return None;
    }
    let is_frame = |statement: &Statement| {
        let sql = statement.sql.trim_start();
        statement.kind == Kind::Control
            && ["BEGIN", "COMMIT", "END", "ROLLBACK", "PRAGMA"]
                .iter()
                .any(|word| sql.starts_with(word))
            && !sql.contains(" TO ")
    };
    let statements: Vec<_> = step
        .into_iter()
        .filter(|statement| !is_frame(statement))
        .collect();
    (!statements.is_empty()).then_some(statements)
}
