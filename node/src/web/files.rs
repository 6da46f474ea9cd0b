//! Database export and import over HTTP.

use std::sync::Arc;

use ferrolite_http::{Chunks, Failure, ReadConsistency, Refusal, Upload};
use ferrolite_pager::blank_page;

use super::replicas::Snapshot;
use super::session::{check_name, http_failure, staleness};
use crate::changes::resume::position_after;
use crate::context::Context;
use crate::sessions::export::{Export, PageSink, Pages};
use crate::sessions::failure;
use crate::sessions::import::FileUpload;

struct File<'f, C> {
    chunks: &'f mut C,
    page_size: u32,
}

impl<C: Chunks> PageSink for File<'_, C> {
    async fn take(&mut self, pages: Pages) -> Result<(), failure::Failure> {
        if pages.first == 1 {
            self.chunks
                .set_length(u64::from(pages.total) * u64::from(self.page_size));
        }
        let taken = self.chunks.take(pages.content).await;
        taken.map_err(|refused| failure::Failure::new(refused.code, refused.message))
    }
}

pub(super) async fn export(
    context: &Context,
    name: &str,
    reads: ReadConsistency,
    file: &mut impl Chunks,
) -> Result<(), Failure> {
    let (handle, busy_timeout) = (&context.handle, context.settings().busy_timeout);
    let copied = match staleness(reads) {
        None => Export::newest(handle, name, busy_timeout).await,
        Some(staleness) => {
            Export::stale(handle, name, staleness, busy_timeout, Arc::default()).await
        }
    };
    let copied = copied.map_err(http_failure)?;
    file.set_position(
        position_after(handle, copied.index)
            .await
            .map_err(http_failure)?,
    );
    let mut file = File {
        chunks: file,
        page_size: handle.store.page_size,
    };
    copied.send(&mut file).await.map_err(http_failure)
}

/// Sends the file with which an embedded replica begins.
pub(super) async fn export_for_replica(
    snapshot: Snapshot,
    page_size: u32,
    chunks: &mut impl Chunks,
) -> Result<(), Failure> {
    let Some(snapshot) = snapshot else {
        return chunks.take(blank_page(page_size).into()).await;
    };
    let mut file = File { chunks, page_size };
    snapshot
        .send_unmodified(&mut file)
        .await
        .map_err(http_failure)
}

pub(super) async fn import(
    context: &Context,
    name: &str,
    file: &mut Upload,
    user: Option<Arc<str>>,
) -> Result<(), Refusal> {
    check_name(name)?;
    let mut uploaded = FileUpload::new(&context.handle).map_err(http_failure)?;
    while let Some(chunk) = file.next().await? {
        uploaded.push(&chunk).await.map_err(http_failure)?;
    }
    let imported = uploaded
        .import(name, user, context.settings().busy_timeout)
        .await;
    Ok(imported.map_err(http_failure)?)
}
