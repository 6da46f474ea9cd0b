//! The clients and the check of the [ledger](ferrolite_workloads::ledger) transactions.

use std::rc::Rc;
use std::time::Duration;

use ferrolite_workloads::{Connection, Failure, Value, World as _, ledger};

use crate::clients::{ClientWorld, Connected};
use crate::reference::Reference;
use crate::world::World;

/// The maximum pause before a statement, which lets transactions overtake each other.
const THINK_MS: u64 = 20;

pub(crate) async fn setup(connection: &mut Connected) -> Result<(), Failure> {
    for sql in ledger::SCHEMA {
        connection.execute(sql, &[]).await?;
    }
    Ok(())
}

/// Sends transactions until the cluster is healed.
pub(crate) async fn client(world: Rc<World>, client: u64) {
    let client_world = ClientWorld::new(&world, client);
    let mut rng = world.plan.rng_for("ledger", client);
    let (mut open, mut number) = (None, client.cast_signed() * 1_000_000);
    let mut pause = || Duration::from_millis(rng.u64(1..THINK_MS));
    while world.is_running() {
        number += 1;
        let statements = [
            vec!["BEGIN IMMEDIATE".to_owned()],
            ledger::statements(number),
            vec!["COMMIT".to_owned()],
        ];
        if open.is_none() {
            open = client_world.connect(client).await.ok();
        }
        for sql in statements.concat() {
            client_world.pause(pause()).await;
            if let Some(connection) = &mut open
                && connection.execute(&sql, &[]).await.is_err()
            {
                open = None;
            }
        }
    }
}

/// Returns the commit order and the contents.
pub(crate) async fn read(connection: &mut Connected) -> Result<[String; 2], Failure> {
    connection.execute("BEGIN", &[]).await?;
    let order = text(&connection.query(ledger::ORDER, &[]).await?);
    Ok([order, text(&connection.query(ledger::CONTENTS, &[]).await?)])
}

/// Compares the contents with those of a serial run, in stock SQLite or on a standalone engine. Returns the number of transactions.
pub(crate) fn check([order, stored]: &[String; 2], with_sqlite: bool) -> Result<u64, String> {
    let serial = match with_sqlite {
        true => ledger::contents_in_sqlite(order).map_err(|error| error.to_string()),
        false => contents_in_engine(order).map_err(|error| error.to_string()),
    };
    ledger::compare(stored, &serial?)?;
    Ok(order.split_whitespace().count() as u64)
}

fn contents_in_engine(order: &str) -> Result<String, ferrolite_sql::Error> {
    let mut reference = Reference::new()?;
    for sql in ledger::serial_run(order) {
        reference.run(&sql, &[])?;
    }
    Ok(text(&reference.run(ledger::CONTENTS, &[])?.0))
}

fn text(rows: &[Vec<Value>]) -> String {
    match rows.first().and_then(|row| row.first()) {
        Some(Value::Text(text)) => text.clone(),
        other => format!("{other:?}"),
    }
}
