//! Client load: workloads whose histories are checked, and clients that send random SQL from the grammar.
//!
//! The random SQL exercises pages, schemas and the engine. Its results are not checked, but corruption errors and
//! internal engine errors count as failures.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use fastrand::Rng;
use ferrolite_client::{Client, Error, ErrorCode, Row, Session, Value};
use ferrolite_harness::Result;
use ferrolite_workloads::grammar::{Generator, Production, Profile, Statement};
use ferrolite_workloads::{Connection, Failure, FailureKind, Value as WorkloadValue, World};
use tokio::time::sleep;

use crate::site::builder;

/// The database of the clients that send random SQL.
pub(crate) const GRAMMAR: &str = "grammar";
/// The delay before such a client tries to connect again.
const RECONNECT: Duration = Duration::from_millis(200);
/// The maximum number of findings that are kept.
const MAX_FINDINGS: usize = 20;

/// Counts of statement outcomes.
#[derive(Debug)]
pub(crate) struct Tally {
    begun: Instant,
    pub(crate) statements: Cell<u64>,
    pub(crate) acknowledged: Cell<u64>,
    pub(crate) unknown: Cell<u64>,
    findings: RefCell<Vec<String>>,
}

fn add(cell: &Cell<u64>, more: u64) {
    cell.set(cell.get() + more);
}

impl Tally {
    fn new(begun: Instant) -> Self {
        Self {
            begun,
            statements: Cell::default(),
            acknowledged: Cell::default(),
            unknown: Cell::default(),
            findings: RefCell::default(),
        }
    }

    fn note<T>(&self, sql: &str, answer: &Result<T, Error>) {
        add(&self.statements, 1);
        let Err(error) = answer else {
            return add(&self.acknowledged, 1);
        };
        add(&self.unknown, u64::from(error.is_outcome_unknown()));
        let code = error.server_code().map(ErrorCode::primary);
        let fatal = [ErrorCode::CORRUPT, ErrorCode::INTERNAL, ErrorCode::NOTADB];
        let broken = matches!(
            error,
            Error::Protocol { .. } | Error::UnexpectedAnswer { .. }
        );
        let mut findings = self.findings.borrow_mut();
        if (broken || code.is_some_and(|code| fatal.contains(&code)))
            && findings.len() < MAX_FINDINGS
        {
            let sql: String = sql.chars().take(200).collect();
            let at = self.begun.elapsed().as_secs_f64();
            findings.push(format!("{error} at {at:.3} s, to: {sql}"));
        }
    }

    /// Returns the errors that no client may ever receive.
    pub(crate) fn findings(&self) -> Vec<String> {
        self.findings.borrow().clone()
    }
}

/// A workload's view of the cluster.
#[derive(Debug, Clone)]
pub(crate) struct ClientWorld {
    client: Client,
    pub(crate) tally: Rc<Tally>,
    begun: Instant,
    until: Duration,
    /// Set to end the load early.
    ended: Rc<Cell<bool>>,
}

impl ClientWorld {
    /// Connects to `database` for a load that runs for `lasts`, or until `ended` is set.
    ///
    /// # Errors
    /// Returns an error if no leader is found.
    pub(crate) async fn new(
        nodes: u64,
        database: &str,
        lasts: Duration,
        ended: &Rc<Cell<bool>>,
    ) -> Result<Self> {
        let client = builder(nodes).database(database).connect().await?;
        let begun = Instant::now();
        Ok(Self {
            client,
            tally: Rc::new(Tally::new(begun)),
            begun,
            until: lasts,
            ended: Rc::clone(ended),
        })
    }
}

impl World for ClientWorld {
    type Connection = LeaderConnection;

    fn now(&self) -> Duration {
        let now = self.begun.elapsed();
        match self.ended.get() {
            true => now.max(self.until),
            false => now,
        }
    }

    async fn pause(&self, time: Duration) {
        sleep(time).await;
    }

    async fn connect(&self, _client: u64) -> Result<LeaderConnection, Failure> {
        let session = self.client.session().await.map_err(failure)?;
        Ok(LeaderConnection {
            session,
            tally: Rc::clone(&self.tally),
        })
    }
}

/// A connection to the leader.
#[derive(Debug)]
pub(crate) struct LeaderConnection {
    session: Session,
    tally: Rc<Tally>,
}

impl Connection for LeaderConnection {
    async fn execute(&mut self, sql: &str, params: &[WorkloadValue]) -> Result<u64, Failure> {
        let params: Vec<Value> = params.iter().map(to_client).collect();
        let answer = self.session.execute(sql, params).await;
        self.tally.note(sql, &answer);
        Ok(answer.map_err(failure)?.rows_affected)
    }

    async fn query(
        &mut self,
        sql: &str,
        params: &[WorkloadValue],
    ) -> Result<Vec<Vec<WorkloadValue>>, Failure> {
        let params: Vec<Value> = params.iter().map(to_client).collect();
        let answer = self.session.query::<Row>(sql, params).await;
        self.tally.note(sql, &answer);
        let rows = answer.map_err(failure)?.into_iter();
        Ok(rows
            .map(|row| row.into_values().into_iter().map(from_client).collect())
            .collect())
    }
}

fn to_client(value: &WorkloadValue) -> Value {
    match value {
        WorkloadValue::Null => Value::Null,
        WorkloadValue::Integer(number) => Value::Integer(*number),
        WorkloadValue::Real(number) => Value::Float(*number),
        WorkloadValue::Text(text) => Value::Text(text.clone()),
        WorkloadValue::Blob(bytes) => Value::Blob(bytes.clone().into()),
    }
}

fn from_client(value: Value) -> WorkloadValue {
    match value {
        Value::Null => WorkloadValue::Null,
        Value::Integer(number) | Value::UnixTime(number) => WorkloadValue::Integer(number),
        Value::Float(number) => WorkloadValue::Real(number),
        Value::Text(text) | Value::Iso8601(text) => WorkloadValue::Text(text),
        Value::Blob(bytes) => WorkloadValue::Blob(bytes.to_vec()),
        Value::Boolean(is) => WorkloadValue::Integer(is.into()),
    }
}

/// Classifies an error by what is known about the statement's effect.
fn failure(error: Error) -> Failure {
    let kind = match &error {
        error if error.is_outcome_unknown() => FailureKind::Unknown,
        // Only a statement-level error leaves the connection usable.
        Error::Server { code, .. }
            if error.is_constraint() || code.primary() == ErrorCode::ERROR =>
        {
            FailureKind::Statement
        }
        _ => FailureKind::Refused,
    };
    Failure::new(kind, error.to_string())
}

/// Sends random SQL until the load ends, and omits statements that contain a production in `without`.
pub(crate) async fn send_random_sql(world: &ClientWorld, mut rng: Rng, without: &[Production]) {
    let profile = Profile::draw(&mut rng);
    let mut generator = Generator::new(rng, profile);
    let mut open = None;
    while world.now() < world.until {
        let step = generator.next_step();
        let mut session = match open.take() {
            Some(session) => session,
            None => match world.client.session().await {
                Ok(session) => session,
                Err(_) => {
                    sleep(RECONNECT).await;
                    continue;
                }
            },
        };
        let (mut failed, mut usable) = (false, true);
        let left_out = |statement: &&Statement| {
            let mut productions = statement.productions.iter();
            productions.any(|production| without.contains(production))
        };
        for statement in step.statements.iter().filter(|one| !left_out(one)) {
            let answer = send(&mut session, statement).await;
            world.tally.note(&statement.sql, &answer);
            failed |= answer.is_err();
            // The node is no longer the leader, or the connection is lost.
            usable =
                !answer.is_err_and(|error| error.is_not_leader() || error.is_outcome_unknown());
            if !usable || session.is_closed() {
                break;
            }
        }
        if usable && failed && step.transactional {
            // This fails harmlessly if the transaction has already ended.
            let _ = session.execute("ROLLBACK", ()).await;
        }
        if usable && !session.is_closed() {
            open = Some(session);
        }
    }
}

async fn send(session: &mut Session, statement: &Statement) -> Result<(), Error> {
    let params: Vec<Value> = statement.params.iter().map(to_client).collect();
    let sql = &statement.sql;
    match statement.has_rows() {
        true => session.query::<Row>(sql, params).await.map(drop),
        false => session.execute(sql, params).await.map(drop),
    }
}

/// Writes a row, and reads the schema of the random SQL database.
///
/// # Errors
/// Returns the error of the first request that fails.
pub(crate) async fn write_and_read(nodes: u64) -> Result<(), Error> {
    let client = builder(nodes).connect().await?;
    let table = "CREATE TABLE IF NOT EXISTS healed (at INTEGER PRIMARY KEY)";
    client.execute(table, ()).await?;
    client
        .execute("INSERT INTO healed DEFAULT VALUES", ())
        .await?;
    let drawn = client.with_database(GRAMMAR);
    drawn
        .query::<Row>("SELECT * FROM sqlite_schema", ())
        .await?;
    Ok(())
}
