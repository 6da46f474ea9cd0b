//! The change feed over HTTP.

use ferrolite_http::{ChangeSink, Failure, Subscription};
use ferrolite_memory::Purpose;
use ferrolite_wire::changes::Changes;
use ferrolite_wire::{ChangesFrom, Value};

use super::session::http_failure;
use crate::changes::{self, Feed, Filter};
use crate::replica::handle::Handle;
use crate::sessions::failure;

/// Changes are delivered in parts, so that a larger one consists of a few long values.
const DENSE_BYTES: usize = 128 << 10;

/// Streams a change feed to `sink` until it is complete or the sink fails.
pub(super) async fn stream(
    handle: &Handle,
    name: &str,
    subscription: Subscription,
    sink: &mut impl ChangeSink,
) -> Result<(), Failure> {
    // A consumer that resumes from a bare position may be unable to parse a full one.
    let is_bare = matches!(subscription.from, ChangesFrom::After(_)) && sink.history().is_none();
    let request = changes::Subscription {
        name: name.to_owned(),
        from: subscription.from,
        history: sink.history(),
        until_now: subscription.until_now,
        filter: Filter::new(subscription.tables, subscription.columns),
        may_enable: subscription.may_begin,
    };
    let mut feed = Feed::begin(handle, request).await.map_err(http_failure)?;
    loop {
        let next = feed.next().await.map_err(http_failure)?;
        for some in next.changes {
            // A value may be encoded in a single byte.
            let bytes = some.changes.len();
            let bytes = bytes + size_of::<Value>() * bytes.min(DENSE_BYTES);
            let charge = (handle.store.memory.account).reserve(Purpose::Responses, bytes);
            let mut charge = charge.map_err(|refusal| http_failure(refusal.into()))?;
            let changes = Changes::decode(&some.changes);
            let changes = changes.map_err(|error| http_failure(failure::Failure::from(error)))?;
            charge.settle(bytes);
            sink.set_history(some.history.filter(|_| !is_bare));
            sink.take(&changes).await?;
        }
        if next.is_last {
            return Ok(());
        }
    }
}
