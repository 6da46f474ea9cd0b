//! `ferrolite settings`: lists and changes the settings that belong to the cluster.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::cluster::connect;
use crate::error::{Error, Result};
use crate::interrupt::interruptible;
use crate::report::{Report, ReportFormat};
use crate::servers::Servers;

/// The arguments of `ferrolite settings`.
#[derive(Debug, Clone, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "\
Examples:
  ferrolite settings --servers db1:9001
  ferrolite settings set max-statement-ms 30000
  ferrolite settings unset tenant-domain

The settings are options of ferrolite serve. The cluster records a value once all nodes were started with it, and a node without \
the option inherits it. Only administrators may use this command. The rows that begin with \"trust.\" are abbreviated and read-only."
)]
pub struct SettingsArgs {
    #[command(subcommand)]
    command: Option<SettingsCommand>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Clone, Args)]
struct Common {
    #[command(flatten)]
    servers: Servers,
    /// Output format
    #[arg(long, value_enum, default_value_t)]
    format: ReportFormat,
}

#[derive(Debug, Clone, Subcommand)]
enum SettingsCommand {
    /// Change a setting on all nodes, without a restart
    Set {
        /// Option of `ferrolite serve`, without its dashes
        name: String,
        /// New value: true or false for a switch, and commas between the items of a list. Omit it to record the backup, backup-key,
        /// cdc-config or functions that all nodes have
        value: Option<String>,
        #[command(flatten)]
        common: Common,
    },
    /// Return a setting to its default, or allow nodes to start without it
    Unset {
        /// Option of `ferrolite serve`, without its dashes
        name: String,
        #[command(flatten)]
        common: Common,
    },
}

#[derive(Debug, Serialize, Deserialize)]
struct Setting {
    name: String,
    value: String,
    source: String,
    /// The nodes on which another value applies.
    deviating: BTreeMap<u64, String>,
    /// The nodes whose own value does not apply.
    ignored: BTreeMap<u64, String>,
}

impl Setting {
    fn notes(&self) -> String {
        let shown = |value: &'_ str| if value.is_empty() { "none" } else { value }.to_owned();
        let deviating = self
            .deviating
            .iter()
            .map(|(id, it)| format!("node {id} uses {}", shown(it)));
        let ignored = self
            .ignored
            .iter()
            .map(|(id, it)| format!("node {id} ignores its own {}", shown(it)));
        deviating.chain(ignored).collect::<Vec<_>>().join("; ")
    }
}

pub(crate) async fn run(args: SettingsArgs) -> Result<()> {
    interruptible(execute(args)).await
}

async fn execute(args: SettingsArgs) -> Result<()> {
    let (name, value, common) = match args.command {
        None => (None, None, args.common),
        Some(SettingsCommand::Set {
            name,
            value,
            common,
        }) => (Some(name), Some(value), common),
        Some(SettingsCommand::Unset { name, common }) => (Some(name), None, common),
    };
    if name.as_deref() == Some("") {
        return Err(Error::input("the name of the setting is empty"));
    }
    let client = connect(&common.servers).await?;
    let listed = match &name {
        None => client
            .settings()
            .await
            .map_err(Error::client("cannot list the settings"))?,
        Some(name) => {
            let value = value.map(Option::unwrap_or_default);
            let changed = client.change_setting(name, value.as_deref()).await;
            changed.map_err(Error::client(format!("cannot change {name}")))?
        }
    };
    let mut settings: Vec<Setting> = serde_json::from_str(&listed)
        .map_err(|error| Error::input(format!("invalid list of settings: {error}")))?;
    settings.retain(|it| name.as_ref().is_none_or(|name| *name == it.name));
    if common.format == ReportFormat::Json {
        anstream::println!("{:#}", json!(settings));
        return Ok(());
    }
    let mut report = Report::new(&["setting", "value", "source", "nodes"]);
    for it in &settings {
        report.push(vec![
            json!(it.name),
            json!(it.value),
            json!(it.source),
            json!(it.notes()),
        ]);
    }
    report.print(ReportFormat::Table)
}
