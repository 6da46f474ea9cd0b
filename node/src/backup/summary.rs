//! The fields that a node adds to the summary of a snapshot: the page size, a link of the log, and the cluster's settings.

use bytes::{Buf, BufMut, Bytes};
use ferrolite_backup::{Bucket, ChainCheck, Codec, End, History, Link, Summary};

use crate::error::Error;
use crate::options::Values;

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
pub(super) fn encode(page_size: u32, link: Link, settings: &Values) -> Bytes {
    let mut bytes = Vec::new();
    bytes.put_u32_le(page_size);
    link.encode(&mut bytes);
    let json = serde_json::json!(settings).to_string();
    bytes.put_u32_le(u32::try_from(json.len()).unwrap_or(u32::MAX));
    bytes.put_slice(json.as_bytes());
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

/// The settings at or after the snapshot's index. Snapshots of earlier versions have none.
pub(super) fn settings(summary: &Summary) -> Result<Values, Error> {
    let mut rest = summary.more.get(size_of::<u32>()..).unwrap_or_default();
    let Some(len) = Link::decode(&mut rest).and_then(|_| rest.try_get_u32_le().ok()) else {
        return Ok(Values::new());
    };
    let settings = rest
        .get(..len as usize)
        .and_then(|json| serde_json::from_slice(json).ok());
    settings.ok_or(Error::Unsound("the settings of a snapshot are malformed"))
}

/// Makes `check` compare the log with the links that the summary records.
pub(super) fn add_to(check: &mut ChainCheck, end: End, summary: &Summary) {
    check.add_snapshot(end, Link::start(end.snapshot.index, summary.term));
    if let Some(link) = link(summary) {
        check.add_snapshot(end, link);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const GOLDEN: &[u8] = include_bytes!("../../tests/golden/snapshot-summary-settings");

    #[test]
    fn summaries_with_and_without_settings_stay_readable() {
        let values = Values::from([("tenant-domain".to_owned(), "db.example".to_owned())]);
        assert_eq!(encode(4096, Link::start(7, 2), &values), GOLDEN);
        let read = |len: usize| {
            let more = Bytes::from_static(GOLDEN).slice(..len);
            settings(&Summary {
                term: 2,
                bytes: 0,
                databases: Vec::new(),
                more,
            })
            .ok()
        };
        assert_eq!(read(GOLDEN.len()), Some(values));
        assert_eq!(
            [4, 36].map(read),
            [Some(Values::new()), Some(Values::new())]
        );
        assert_eq!(read(GOLDEN.len() - 1), None);
    }
}
