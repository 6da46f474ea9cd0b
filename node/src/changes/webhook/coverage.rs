//! The databases that a webhook ignores because its configuration names none.
//!
//! Such a webhook delivers `default`, as in rqlite. While only other databases exist, it can deliver nothing: a node
//! refuses to start, and a running one reports a failure.

use ferrolite_consensus::Index;
use tokio::time::Instant;

use super::WebhookConfig;
use crate::error::Error;
use crate::replica::handle::Handle;
use crate::sessions::export::run_blocking;
use crate::sessions::failure::Failure;

/// The number of ignored databases that are named.
const NAMED: usize = 3;
/// The pause after listing the databases, as a multiple of the time that it took. There may be thousands.
const PAUSE_FACTOR: u32 = 50;

/// The description of some ignored databases.
#[derive(Debug, Clone)]
struct Ignored {
    message: String,
    /// The delivered database does not exist.
    is_everything: bool,
}

/// Blocks on the disk.
fn ignored(handle: &Handle, config: &WebhookConfig) -> Result<Option<Ignored>, Error> {
    if !config.is_database_implied {
        return Ok(None);
    }
    let (mut names, delivered) = (handle.databases()?, &config.database);
    let is_everything = names.remove(delivered).is_none();
    names.retain(|name, _| !name.starts_with("ferrolite."));
    let Some(example) = names.keys().next() else {
        return Ok(None);
    };
    let named: Vec<_> = names
        .keys()
        .take(NAMED)
        .map(|it| format!("{it:?}"))
        .collect();
    let more = if names.len() > NAMED {
        " and others"
    } else {
        ""
    };
    let missing = if is_everything {
        ", which does not exist"
    } else {
        ""
    };
    let message = format!(
        "the webhook ignores {}{more}: it delivers only the database {delivered:?}{missing}; give --cdc-config a file \
         that names the database, such as {{\"endpoint\": URL, \"database\": {example:?}}}",
        named.join(", ")
    );
    Ok(Some(Ignored {
        message,
        is_everything,
    }))
}

/// Fails if a starting node has only databases that the webhook ignores.
pub(crate) fn check(handle: &Handle, config: &WebhookConfig) -> Result<(), Error> {
    match ignored(handle, config)? {
        // A database that has a blank file may have its content in the log.
        Some(ignored) if !handle.has_database(&config.database)? => {
            Err(Error::Options(ignored.message))
        }
        _ => Ok(()),
    }
}

/// The ignored databases of a leader.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    /// The commit index at which the databases were listed.
    listed: Index,
    /// When they may be listed again.
    due: Option<Instant>,
    ignored: Option<Ignored>,
}

impl Coverage {
    /// Publishes the ignored databases. Returns the reason if the webhook ignores all.
    pub(super) async fn refresh(
        &mut self,
        handle: &Handle,
        config: &WebhookConfig,
    ) -> Result<Option<String>, Failure> {
        let (committed, now) = (handle.committed(), Instant::now());
        if config.is_database_implied && self.listed != committed && self.due <= Some(now) {
            let (own, config) = (handle.clone(), config.clone());
            let ignored = run_blocking(move || ignored(&own, &config)).await??;
            if let Some(ignored) = ignored
                .as_ref()
                .filter(|it| !it.is_everything && self.ignored.is_none())
            {
                log::warn!("{}", ignored.message);
            }
            (self.listed, self.ignored) = (committed, ignored);
            self.due = Some(now + now.elapsed() * PAUSE_FACTOR);
        }
        let ignored = self.ignored.clone();
        handle.journal.webhook.update(|state| {
            state.ignored = ignored.as_ref().map(|it| it.message.clone());
        });
        Ok(ignored.filter(|it| it.is_everything).map(|it| it.message))
    }
}
