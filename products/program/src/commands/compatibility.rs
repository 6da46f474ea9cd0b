//! The options of `ferrolite serve` for applications that were written for libSQL's or rqlite's server, or for an earlier release.

use clap::{Args, ValueEnum};
use ferrolite_node::{ChangePositions, Options};

#[derive(Debug, Clone, Args)]
pub(super) struct CompatibilityArgs {
    /// Select the database by host name, like libSQL's namespaces: HTTP and WebSocket requests to NAME.DOMAIN use the
    /// database NAME. Use the same setting on all nodes
    #[arg(long, value_name = "DOMAIN")]
    tenant_domain: Option<String>,
    /// Start requests to rqlite's API with foreign keys off, as rqlite does without -fk. Use the same setting on all nodes
    #[arg(long)]
    rqlite_foreign_keys_off: bool,
    /// Form of change feed positions. Use the same setting on all nodes
    #[arg(
        long,
        value_name = "FORM",
        value_enum,
        default_value_t,
        env = "FERROLITE_CHANGE_POSITIONS"
    )]
    change_positions: PositionForm,
}

#[derive(Debug, Clone, Copy, Default, ValueEnum)]
enum PositionForm {
    /// With the cluster and its history, such as 1204@3fa2c81b.9d04e7aa
    #[default]
    Full,
    /// Only the log index, such as 1204 or 1204-3, for consumers that parse or compare positions
    Index,
}

impl CompatibilityArgs {
    pub(super) fn apply(&self, options: &mut Options) {
        options.tenant_domain.clone_from(&self.tenant_domain);
        options.rqlite_foreign_keys_off = self.rqlite_foreign_keys_off;
        options.change_positions = match self.change_positions {
            PositionForm::Full => ChangePositions::Full,
            PositionForm::Index => ChangePositions::Index,
        };
    }
}
