//! The fields that a node adds to the summary of a snapshot: the page size, and a link of the log.

use bytes::{Buf, BufMut, Bytes};
use ferrolite_backup::{Bucket, ChainCheck, Codec, End, History, Link, Summary};

use crate::error::Error;

/// Reads the summary from the end object of a snapshot.
pub(super) async fn read(
    bucket: &dyn Bucket,
    codec: &Codec,
    history: History,
    end: &End,
) -> Result<Summary, ferrolite_backup::Error> {
    let object = bucket.get(&history.key(end)).await?;
    codec.read_end(end, &object)
}

/// The value of [`Summary::more`].
pub(super) fn encode(page_size: u32, link: Link) -> Bytes {
    let mut bytes = Vec::new();
    bytes.put_u32_le(page_size);
    link.encode(&mut bytes);
    bytes.into()
}

pub(super) fn page_size(summary: &Summary) -> Result<u32, Error> {
    let page_size = summary.more.clone().try_get_u32_le();
    page_size.map_err(|_| Error::Unsound("a snapshot does not state its page size"))
}

/// A link at or after the snapshot's newest page. Snapshots of earlier versions have none.
pub(super) fn link(summary: &Summary) -> Option<Link> {
    Link::decode(&mut summary.more.get(size_of::<u32>()..)?)
}

/// Makes `check` compare the log with the links that the summary records.
pub(super) fn add_to(check: &mut ChainCheck, end: End, summary: &Summary) {
    check.add_snapshot(end, Link::start(end.snapshot.index, summary.term));
    if let Some(link) = link(summary) {
        check.add_snapshot(end, link);
    }
}
