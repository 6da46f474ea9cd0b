//! Databases for tests, which take the place of those in memory.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ferrolite_client::Builder;
use sqlx_core::error::BoxDynError;

use super::{FerroliteConnectOptions, Source, url};

/// How the names of all test databases begin.
pub(crate) const PREFIX: &str = "_sqlx_test_";
const DELETION_TIMEOUT: Duration = Duration::from_secs(5);

/// Deletes a database when the last of its options and connections is dropped.
#[derive(Debug)]
pub(crate) struct Throwaway {
    builder: Builder,
    name: String,
    is_used: AtomicBool,
}

/// Returns the options of the cluster in which tests create their databases.
pub(crate) fn cluster() -> Result<FerroliteConnectOptions, BoxDynError> {
    let url = dotenvy::var("DATABASE_URL").ok();
    let url = url.filter(|it| url::is_of_cluster(it)).or_else(|| {
        let servers = dotenvy::var("FERROLITE_SERVERS").ok()?;
        Some(format!("ferrolite://{servers}"))
    });
    let unset = "a test database needs a node, such as that of `ferrolite serve`; set DATABASE_URL or FERROLITE_SERVERS";
    url::parse(&url.ok_or(unset)?)
}

impl FerroliteConnectOptions {
    /// Selects a new database of the same cluster, which is deleted when it is no longer used.
    pub(super) fn thrown_away(mut self) -> Self {
        let random = || RandomState::new().hash_one(std::process::id());
        self.database = format!("{PREFIX}{:016x}{:016x}", random(), random());
        if let Source::Servers(_, builder) = &self.source {
            self.throwaway = Some(Arc::new(Throwaway {
                builder: builder.clone().retry_deadline(DELETION_TIMEOUT),
                name: self.database.clone(),
                is_used: AtomicBool::new(false),
            }));
        }
        self
    }
}

impl Throwaway {
    pub(super) fn note_use(&self) {
        self.is_used.store(true, Ordering::Relaxed);
    }
}

impl Drop for Throwaway {
    /// A test's runtime ends with the test, so the deletion has its own.
    fn drop(&mut self) {
        if !*self.is_used.get_mut() {
            return;
        }
        let (builder, name) = (self.builder.clone(), self.name.clone());
        let delete = move || -> Result<(), BoxDynError> {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            let deletion = async { builder.connect().await?.drop_database(&name).await };
            Ok(runtime.enable_all().build()?.block_on(deletion)?)
        };
        if let Ok(Ok(Err(error))) = std::thread::Builder::new()
            .spawn(delete)
            .map(|it| it.join())
        {
            log::debug!("the test database {} was not deleted: {error}", self.name);
        }
    }
}
