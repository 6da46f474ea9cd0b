//! Lists and changes the [cluster's settings](crate::settings), for administrators.

use ferrolite_consensus::{Configuration, Records};
use ferrolite_wire::Response;
use serde_json::{Map, Value as Json, json};

use super::Connection;
use crate::sessions::failure::Failure;
use crate::settings::ledger::Ledger;
use crate::settings::table::{self, SETTINGS, Setting};

/// The records of TLS, which other commands change.
const TRUST: &str = "trust.";
/// How much of such a record is listed.
const TRUST_CHARS: usize = 24;

impl Connection {
    /// Handles SETTINGS. An empty name changes nothing.
    pub(super) async fn settings(
        &self,
        name: &str,
        value: Option<&str>,
    ) -> Result<Response, Failure> {
        let handle = &self.context.handle;
        self.wait_until_serving().await?;
        if name.starts_with(TRUST) {
            return Err(Failure::misuse(format!(
                "{name} is read-only here; it follows the nodes' TLS options"
            )));
        }
        let Some(members) = handle
            .status()
            .configuration
            .filter(|it| it.cluster_version() > Configuration::FIRST_CLUSTER_VERSION)
        else {
            return Err(Failure::misuse(
                "the cluster records its settings once all members are upgraded; see `ferrolite status`",
            ));
        };
        if !name.is_empty() {
            let before = Ledger::new(Some(&members));
            let mut after = before.clone();
            let setting = table::find(name).map_err(Failure::misuse)?;
            after.command(setting, value).map_err(Failure::misuse)?;
            for change in after.changes_since(&before) {
                handle.change_with_force(change, false).await?;
            }
        }
        let json = list(&handle.status().configuration.unwrap_or(members)).to_string();
        Ok(Response::Status { json })
    }
}

fn list(members: &Configuration) -> Json {
    let ledger = Ledger::new(Some(members));
    let setting = |setting: &Setting| {
        let value = ledger
            .recorded(setting)
            .map_or_else(|| setting.default(), str::to_owned);
        // The members on which another value applies, and those whose own value does not.
        let (mut deviating, mut ignored) = (Map::new(), Map::new());
        for id in members.members().iter().map(|it| it.id) {
            let applied = ledger.value_on(id, setting);
            if let Some(own) = ledger.get(id, setting.name).filter(|own| *own != applied) {
                ignored.insert(id.to_string(), own.into());
            }
            if applied != value {
                deviating.insert(id.to_string(), applied.into());
            }
        }
        json!({
            "name": setting.name,
            "value": value,
            "source": ledger.recorded(setting).map_or("default", |_| "cluster"),
            "deviating": deviating,
            "ignored": ignored,
        })
    };
    let trust = members
        .records()
        .iter()
        .filter(|(_, name, _)| name.starts_with(TRUST));
    let trust = trust.map(|(owner, name, value)| {
        let mut short: String = value.chars().take(TRUST_CHARS).collect();
        short.extend((short.len() < value.len()).then_some('…'));
        let source = match owner {
            Records::CLUSTER => "cluster".to_owned(),
            id => format!("node {id}"),
        };
        json!({ "name": name, "value": short.replace('\n', " "), "source": source, "deviating": {}, "ignored": {} })
    });
    SETTINGS.iter().map(setting).chain(trust).collect()
}
