//! Imports restored databases into a cluster.
//!
//! The settings and the users come first, so that no database is ever open to other clients than theirs. The users would lock this command out, so they
//! arrive with a token for it. A token outlasts a failover, which the rights of a connection would not.

use std::fmt::Display;

use anstream::println;
use ferrolite_cli::{ImportArgs, Result};
use ferrolite_client::Client;
use ferrolite_client::users::{DATABASE as USERS, LIMITS_DATABASE};
use ferrolite_node::backup::{Database, Rebuilt};
use serde_json::{Value, json};

use super::{RestoreArgs, describe_restored, failed};

/// The label of that token. Only this process knows the token, so one that it leaves behind gives no access.
const LABEL: &str = "ferrolite restore";

/// Imports the `wanted` databases, `with_settings` or without. A single one may get another `name`.
pub(super) async fn import(
    args: &RestoreArgs,
    rebuilt: &Rebuilt,
    mut wanted: Vec<&Database>,
    name: Option<&str>,
    with_settings: bool,
) -> Result<()> {
    let mut client = ferrolite_cli::connect(&args.servers).await?;
    let names = wanted.iter().map(|found| name.unwrap_or(&found.name));
    ferrolite_cli::refuse_existing(&client, args.replace, names).await?;
    if with_settings && !rebuilt.settings.is_empty() {
        restore_settings(&client, rebuilt).await?;
    }
    // Earlier releases allowed such names. Their refusal must not hold up the other databases.
    // The limits come last too, because they could refuse the databases that they apply to.
    wanted.sort_by_key(|found| (found.name.contains('*'), found.name == LIMITS_DATABASE));
    let token = match wanted.len() {
        1 => None,
        _ => rebuilt.add_token(LABEL).map_err(failed)?,
    };
    for found in wanted {
        println!("{}", describe_restored(found, rebuilt));
        let file = rebuilt.file(&found.name).map_err(failed)?;
        let import = ImportArgs {
            client: Some(client.clone()),
            ..args.import(file, name.unwrap_or(&found.name).to_owned())
        };
        ferrolite_cli::import_as(&format!("{} restored", found.name), import).await?;
        if let Some(token) = token.as_ref().filter(|_| found.name == USERS) {
            client = client.with_token(token.as_str());
        }
    }
    let (users, revoke) = (
        client.with_database(USERS),
        "DELETE FROM token WHERE name = ?",
    );
    if token.is_some()
        && let Err(error) = users.execute(revoke, (LABEL,)).await
    {
        eprintln!("warning: the token {LABEL:?} may remain, but nobody knows it: {error}");
    }
    Ok(())
}

/// Sets each of the backup's settings for which the cluster has no value of its own.
async fn restore_settings(client: &Client, rebuilt: &Rebuilt) -> Result<()> {
    let unable =
        |error: &dyn Display| failed(format!("cannot restore the cluster's settings: {error}"));
    let listed = client.settings().await.map_err(|it| unable(&it))?;
    let listed: Vec<Value> = serde_json::from_str(&listed).map_err(|it| unable(&it))?;
    for (name, value) in &rebuilt.settings {
        let is_own = |it: &&Value| {
            it["name"] == **name && (it["source"] == "cluster" || it["deviating"] != json!({}))
        };
        match listed.iter().find(is_own) {
            Some(own) if own["value"] == **value => {}
            Some(_) => eprintln!(
                "-- the cluster keeps its own value of {name}; that of the backup is {value:?}"
            ),
            None => {
                client
                    .change_setting(name, Some(value))
                    .await
                    .map_err(|it| unable(&it))?;
                println!("setting {name} restored: {value}");
            }
        }
    }
    Ok(())
}
