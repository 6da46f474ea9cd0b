//! Deletion workload: a second database is repeatedly dropped and recreated.
//!
//! One client, the owner, does the deleting and therefore knows what to expect: no row from before an acknowledged
//! deletion, and every row acknowledged since. Another client, the guest, has the database open when deletions happen.
//! At the end, all nodes must have the same file or none.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use ferrolite_workloads::{Connection, Failure, FailureKind, Value, World as _};

use crate::clients::ClientWorld;
use crate::clients::routed::{Routed, RoutedWorld, is_missing};
use crate::plan::Fault;
use crate::trace::Source;
use crate::world::{SCRATCH, World};

const CREATE: &str =
    "CREATE TABLE IF NOT EXISTS lives(id INTEGER PRIMARY KEY, body BLOB, secret BLOB)";
pub(crate) const DELETE: &str = "BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT";
/// The client numbers.
const OWNER: u64 = 901;
const GUEST: u64 = 902;
/// Returns the marker stored in a row: bytes that occur nowhere else and that compression leaves intact.
fn secret(id: i64) -> [u8; 8] {
    (id.cast_unsigned() + 1)
        .wrapping_mul(0x9e37_79b9_7f4a_7c15)
        .to_le_bytes()
}

/// The time limit for the final read on a healed cluster.
const FINAL_READ_TIMEOUT: Duration = Duration::from_secs(60);

/// The contents that the owner expects.
#[derive(Debug, Default)]
struct Expected {
    next: i64,
    /// Rows up to this number were deleted with their database.
    gone: i64,
    /// These rows must exist, unless a deletion with an unknown outcome has removed them, which can happen at any time.
    present: BTreeSet<i64>,
    is_unsure: bool,
}

impl Expected {
    fn check(&self, found: &BTreeSet<i64>) -> Result<(), String> {
        if let Some(back) = found.iter().find(|id| **id <= self.gone) {
            return Err(format!(
                "row {back} is back, which was deleted with its database"
            ));
        }
        match self.present.difference(found).next() {
            Some(lost) if !self.is_unsure => Err(format!(
                "row {lost} is gone, and nobody has deleted the database since it was written"
            )),
            _ => Ok(()),
        }
    }
}

/// Deletes, writes and reads the database at random until the cluster is healed, and then reads it once more.
pub(crate) async fn owner(world: Rc<World>) {
    let client_world = RoutedWorld(ClientWorld::of(&world, OWNER, SCRATCH));
    let mut rng = world.plan.rng_for("deletions", OWNER);
    let (mut expected, mut open) = (Expected::default(), None);
    while world.is_running() {
        client_world
            .pause(Duration::from_millis(rng.u64(..100)))
            .await;
        step(&world, &client_world, &mut open, &mut expected, &mut rng).await;
    }
    let deadline = world.now() + FINAL_READ_TIMEOUT;
    while world.failure().is_none() {
        if let Ok(connection) = client_world.connect(OWNER).await {
            open = Some(connection);
            if read_and_check(&world, &mut open, &expected).await {
                return;
            }
        }
        if world.now() > deadline {
            world.fail("the database that is deleted now and then cannot be read at the end");
        }
        client_world.pause(Duration::from_millis(100)).await;
    }
}

async fn step(
    world: &World,
    client_world: &RoutedWorld,
    open: &mut Option<Routed>,
    expected: &mut Expected,
    rng: &mut Rng,
) {
    if open.is_none() {
        *open = client_world.connect(OWNER).await.ok();
    }
    let Some(connection) = open else {
        return;
    };
    let answer = match rng.u8(..10) {
        0 => {
            let answer = connection.execute(DELETE, &[]).await;
            match &answer {
                Ok(_) => {
                    world.count(Fault::Deletion);
                    world.record(Source::Client(OWNER), "the other database is deleted");
                    if let Some(id) = expected.present.last() {
                        world.secret.set(Some(secret(*id)));
                    }
                    *expected = Expected {
                        next: expected.next,
                        gone: expected.next,
                        ..Expected::default()
                    };
                }
                Err(failure) => expected.is_unsure |= failure.kind == FailureKind::Unknown,
            }
            answer
        }
        1..=3 => {
            read_and_check(world, open, expected).await;
            return;
        }
        _ => {
            expected.next += 1;
            let insert = format!(
                "{CREATE}; INSERT INTO lives VALUES ({}, zeroblob({}), x'{:016x}')",
                expected.next,
                rng.u32(..9_000),
                u64::from_be_bytes(secret(expected.next))
            );
            let answer = connection.execute(&insert, &[]).await;
            if answer.is_ok() {
                expected.present.insert(expected.next);
            }
            answer
        }
    };
    drop_if_broken(open, answer.err());
}

/// Drops the connection if this failure has made it unusable.
fn drop_if_broken(open: &mut Option<impl Connection>, failure: Option<Failure>) {
    if failure.is_some_and(|failure| failure.kind != FailureKind::Statement) {
        *open = None;
    }
}

/// Reads and checks all rows. Returns whether the read succeeded.
async fn read_and_check(world: &World, open: &mut Option<Routed>, expected: &Expected) -> bool {
    let Some(connection) = open else {
        return false;
    };
    let read = async {
        connection.execute(CREATE, &[]).await?;
        connection.query("SELECT id FROM lives", &[]).await
    };
    match read.await {
        Ok(rows) => {
            let ids = rows.iter().filter_map(|row| match row.first() {
                Some(Value::Integer(id)) => Some(*id),
                _ => None,
            });
            if let Err(why) = expected.check(&ids.collect()) {
                world.fail(why);
            }
            true
        }
        Err(failure) => {
            if is_missing(&failure) && !expected.is_unsure {
                world.fail(format!(
                    "a table that was just created is missing: {failure}"
                ));
            }
            drop_if_broken(open, Some(failure));
            false
        }
    }
}

/// Keeps the database open, often in the middle of a transaction.
pub(crate) async fn guest(world: Rc<World>) {
    let client_world = ClientWorld::of(&world, GUEST, SCRATCH);
    let mut rng = world.plan.rng_for("deletions", GUEST);
    let mut open = None;
    while world.is_running() {
        client_world
            .pause(Duration::from_millis(rng.u64(..60)))
            .await;
        if open.is_none() {
            open = client_world.connect(GUEST).await.ok();
        }
        let Some(connection) = &mut open else {
            continue;
        };
        let sql = match rng.u8(..6) {
            0 => "BEGIN IMMEDIATE",
            1 => "COMMIT",
            2 => "CREATE TABLE IF NOT EXISTS guests(a)",
            3 => "SELECT count(*) FROM guests",
            _ => "INSERT INTO guests VALUES (randomblob(500))",
        };
        let failure = connection.execute(sql, &[]).await.err();
        drop_if_broken(&mut open, failure);
    }
}
