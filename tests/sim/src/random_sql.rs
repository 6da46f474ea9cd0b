//! Clients that send random SQL from the grammar.
//!
//! Their results are not checked. They exist to modify pages: whatever the engine does with a statement, all nodes must
//! end up with the same pages.

use std::rc::Rc;
use std::time::Duration;

use ferrolite_workloads::grammar::{Generator, Profile, Statement};
use ferrolite_workloads::{Connection, Failure, FailureKind, Value, World as _};

use crate::clients::{ClientWorld, Connected};
use crate::world::World;

/// The maximum pause between two steps.
const THINK_MS: u64 = 30;

/// Sends steps until the cluster is healed.
pub(crate) async fn client(world: Rc<World>, number: u64) {
    steps(&world, "free", number, run).await;
}

/// Generates steps for the client with this kind and number, and passes them to `send` until the cluster is healed. The
/// client reconnects after an error.
pub(crate) async fn steps(
    world: &Rc<World>,
    kind: &str,
    number: u64,
    mut send: impl AsyncFnMut(&mut Connected, Vec<Statement>) -> Result<(), Failure>,
) {
    let client_world = ClientWorld::new(world, number);
    let mut rng = world.plan.rng_for(kind, number);
    let profile = Profile::draw(&mut rng);
    let mut generator = Generator::new(rng.fork(), profile);
    let mut open: Option<Connected> = None;
    while world.is_running() {
        client_world
            .pause(Duration::from_millis(rng.u64(..THINK_MS)))
            .await;
        let mut connection = match open.take() {
            Some(connection) => connection,
            None => match client_world.connect(number).await {
                Ok(connection) => connection,
                Err(_) => {
                    client_world
                        .pause(Duration::from_millis(rng.u64(..200)))
                        .await;
                    continue;
                }
            },
        };
        let step = generator.next_step();
        if send(&mut connection, step.statements).await.is_ok() {
            open = Some(connection);
        }
    }
}

/// Sends the statements of a step. Returns an error only if the connection is no longer usable.
async fn run(connection: &mut Connected, statements: Vec<Statement>) -> Result<(), Failure> {
    for statement in &statements {
        match send(connection, statement).await {
            Ok(_) => {}
            Err(failure) if failure.kind == FailureKind::Statement => break,
            Err(failure) => return Err(failure),
        }
    }
    if connection.in_transaction() {
        connection.execute("ROLLBACK", &[]).await?;
    }
    Ok(())
}

/// The result of a statement.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Answer {
    Rows(Vec<Vec<Value>>),
    Changed(u64),
}

pub(crate) async fn send(
    connection: &mut Connected,
    statement: &Statement,
) -> Result<Answer, Failure> {
    if statement.has_rows() {
        let rows = connection.query(&statement.sql, &statement.params).await?;
        return Ok(Answer::Rows(rows));
    }
    let changed = connection
        .execute(&statement.sql, &statement.params)
        .await?;
    Ok(Answer::Changed(changed))
}
