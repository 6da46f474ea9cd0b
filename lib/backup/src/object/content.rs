//! Encoding of object contents: log entries and snapshot summaries.

use bytes::{Buf, Bytes};

use super::writer::Writer;
use crate::name::LogRange;
use crate::{Error, Link, LogObject, Origin, Time};

/// A log entry with its commit time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The entry's log index.
    pub index: u64,
    /// The term in which the entry was created.
    pub term: u64,
    /// The payload type, which is opaque to this crate.
    pub kind: u8,
    /// When a node learned that the entry was committed.
    pub time: Time,
    /// The entry's payload.
    pub payload: Bytes,
}

/// Metadata of a snapshot, stored in its end object.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Summary {
    /// The term of the entry at the snapshot's index.
    pub term: u64,
    /// The total size of all parts in bytes.
    pub bytes: u64,
    /// The names of the databases and their sizes in bytes.
    pub databases: Vec<(String, u64)>,
    /// Additional data for the node, opaque to this crate.
    pub more: Bytes,
}

pub(super) fn write_entry(writer: &mut Writer<'_>, entry: &Entry) -> Result<(), Error> {
    writer.write(&entry.term.to_le_bytes())?;
    writer.write(&entry.time.micros().to_le_bytes())?;
    writer.write(&[entry.kind])?;
    write_bytes(writer, &entry.payload)
}

pub(super) fn write_origin(writer: &mut Writer<'_>, origin: Origin) -> Result<(), Error> {
    let mut link = Vec::with_capacity(Link::BYTES);
    origin.follows.encode(&mut link);
    writer.write(&link)?;
    writer.write(&origin.writer.to_le_bytes())
}

pub(super) fn read_log(name: &LogRange, has_origin: bool, content: &Bytes) -> Option<LogObject> {
    let mut rest = content.clone();
    let before = name.first.checked_sub(1)?;
    let (follows, writer) = match has_origin {
        true => (Link::decode(&mut rest)?, rest.try_get_u64_le().ok()?),
        false => (Link::start(before, 0), 0),
    };
    let mut entries = Vec::new();
    for index in name.first..=name.last {
        entries.push(Entry {
            index,
            term: rest.try_get_u64_le().ok()?,
            time: Time::from_micros(rest.try_get_u64_le().ok()?),
            kind: rest.try_get_u8().ok()?,
            payload: read_bytes(&mut rest)?,
        });
    }
    let until = entries.iter().map(|entry| entry.time).max();
    let matches_name = follows.index == before && until == Some(name.until);
    let origin = Origin { follows, writer };
    (rest.is_empty() && matches_name).then_some(LogObject { origin, entries })
}

pub(super) fn write_summary(writer: &mut Writer<'_>, summary: &Summary) -> Result<(), Error> {
    writer.write(&summary.term.to_le_bytes())?;
    writer.write(&summary.bytes.to_le_bytes())?;
    writer.write(&(summary.databases.len() as u64).to_le_bytes())?;
    for (name, bytes) in &summary.databases {
        write_bytes(writer, name.as_bytes())?;
        writer.write(&bytes.to_le_bytes())?;
    }
    write_bytes(writer, &summary.more)
}

pub(super) fn read_summary(content: &Bytes) -> Option<Summary> {
    let mut rest = content.clone();
    let mut summary = Summary {
        term: rest.try_get_u64_le().ok()?,
        bytes: rest.try_get_u64_le().ok()?,
        ..Summary::default()
    };
    // The count is untrusted, so don't preallocate.
    for _ in 0..rest.try_get_u64_le().ok()? {
        let name = String::from_utf8(read_bytes(&mut rest)?.to_vec()).ok()?;
        summary.databases.push((name, rest.try_get_u64_le().ok()?));
    }
    summary.more = read_bytes(&mut rest)?;
    rest.is_empty().then_some(summary)
}

fn write_bytes(writer: &mut Writer<'_>, bytes: &[u8]) -> Result<(), Error> {
    // Anything longer exceeds the object size limit anyway.
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    writer.write(&length.to_le_bytes())?;
    writer.write(bytes)
}

fn read_bytes(rest: &mut Bytes) -> Option<Bytes> {
    let length = usize::try_from(rest.try_get_u32_le().ok()?).ok()?;
    (length <= rest.len()).then(|| rest.split_to(length))
}
