//! Implementation of log inspection: lists each segment's contents and every corrupt location.
//!
//! As in recovery, [`assemble`] decides which records are live and where a torn write starts. This module adds a pass
//! over each segment that locates and describes the corruption.

use std::ops::Range;

use bytes::Bytes;

use super::assemble::{Mode, RecoveredSegment, assemble};
use super::marks::{HINT, MARK, open_hint, open_mark};
use super::recovery::{Directory, SegmentFile, known_durable};
use super::{DamagedRange, TermRun};
use crate::backend::Backend;
use crate::error::Error;
use crate::record::{HEADER_BYTES, Record, RecordHeader};
use crate::report::{Damage, LogReport, SegmentReport, SegmentState};
use crate::segment::{HEADER_COPIES_AT, RECORDS_AT, SegmentHeader, segment_name};

pub(crate) fn read_salt(backend: &dyn Backend) -> Result<Option<u64>, Error> {
    // The mark is enough, and opening every segment would take many file descriptors.
    if let Some((_, mark)) = open_mark(backend)? {
        return Ok(Some(mark.salt));
    }
    Ok(Directory::read(backend, |_, name| backend.open(name, false))?.salt)
}

/// Inspects the log, and passes its intact records with these indexes to `visit`.
pub(crate) fn inspect(
    backend: &dyn Backend,
    indexes: Range<u64>,
    visit: &mut dyn FnMut(Record),
) -> Result<LogReport, Error> {
    let Directory {
        mark,
        first,
        segments,
        stale,
        salt,
        ..
    } = Directory::read(backend, |_, name| backend.open(name, false))?;
    let salt = salt.unwrap_or(0);
    let hint = open_hint(backend, salt)?;
    let known = known_durable(mark.as_ref(), hint.as_ref());
    let marks: Vec<_> = [MARK, HINT]
        .into_iter()
        .filter_map(|kind| crate::slot::inspect(backend, kind).transpose())
        .collect::<Result<_, _>>()?;

    let mut walk = Walk::default();
    for segment in &segments {
        walk.begin(segment)?;
    }
    let lowest = segments.first().map_or(1, |segment| segment.number);
    let first = if mark.is_some() { first } else { lowest };
    let mut show = |recovered: RecoveredSegment<'_>| {
        walk.check_segment(&recovered);
        let found = recovered.found.iter();
        for record in found.filter(|it| it.payload_ok && indexes.contains(&it.header.index)) {
            let (header, start) = (record.header, (record.offset + HEADER_BYTES) as usize);
            let payload = recovered.bytes.get(start..start + header.len as usize);
            visit(Record {
                index: header.index,
                term: header.term,
                kind: header.kind,
                payload: Bytes::copy_from_slice(payload.unwrap_or_default()),
            });
        }
    };
    let log = assemble(segments, first, salt, known, &mut Mode::Inspect(&mut show))?;

    walk.account(&log.obsolete, first, known);
    for damage in &mut walk.damage {
        damage.loses_entries = log.map.damaged().iter().any(|range| loses(damage, range));
    }
    walk.damage
        .extend(marks.iter().flat_map(|mark| mark.damage()));
    let live = walk.segments.iter();
    let live = live.filter(|segment| segment.state != SegmentState::Obsolete);
    let used_bytes = live.map(|segment| segment.used_bytes).sum();
    let mut allocated_bytes: u64 = walk.segments.iter().map(|s| s.allocated_bytes).sum();
    for name in &stale {
        let len = backend.open(name, false).and_then(|file| file.len());
        allocated_bytes += len.map_err(|e| Error::at("open", name, e))?;
    }
    Ok(LogReport {
        first_index: log.map.first_index(),
        last_index: log.map.last_index(),
        base: log.map.base(),
        terms: log.map.term_runs(),
        segments: walk.segments,
        useless_files: stale,
        used_bytes,
        allocated_bytes,
        end_position: log.durable.max(log.writer.end),
        torn_bytes: log.torn_bytes,
        damaged: log.map.damaged().to_vec(),
        damage: walk.damage,
        marks,
    })
}

/// Returns whether `damage` is responsible for the loss of entries in `range`.
fn loses(damage: &Damage, range: &DamagedRange) -> bool {
    match damage.index {
        Some(first) => {
            let last = damage.last_index.unwrap_or(u64::MAX);
            range.first <= last && range.last.is_none_or(|range_last| first <= range_last)
        }
        None => damage.file == range.file,
    }
}

/// The segment reports and corruption collected so far.
#[derive(Default)]
struct Walk {
    segments: Vec<SegmentReport>,
    damage: Vec<Damage>,
}

/// The entries affected by a corrupt location, as far as they are known.
#[derive(Default)]
struct Lost {
    index: Option<u64>,
    last_index: Option<u64>,
    term: Option<u64>,
}

impl Walk {
    fn note(&mut self, file: &str, offset: u32, reason: &'static str, lost: Lost) {
        self.damage.push(Damage {
            file: file.to_owned(),
            offset: u64::from(offset),
            index: lost.index,
            last_index: lost.last_index,
            term: lost.term.filter(|term| *term != 0),
            loses_entries: false,
            reason,
        });
    }

    /// Adds a report for a file and checks its header copies.
    fn begin(&mut self, segment: &SegmentFile) -> Result<(), Error> {
        let failed = |e| Error::at("read", &segment.name, e);
        let allocated_bytes = segment.file.len().map_err(failed)?;
        self.segments.push(SegmentReport {
            file: segment.name.clone(),
            number: segment.number,
            state: SegmentState::Unreadable,
            base: None,
            first_index: None,
            last_index: None,
            terms: Vec::new(),
            records: 0,
            used_bytes: 0,
            allocated_bytes,
        });
        if segment.header.is_some() {
            for at in HEADER_COPIES_AT {
                let mut block = [0; RECORDS_AT as usize / 2];
                let read = segment.file.read_at(u64::from(at), &mut block);
                let reason = match read.map(|_| SegmentHeader::decode_copy(&block)) {
                    Ok(copy) if copy == segment.header => continue,
                    Ok(_) => {
                        "this copy of the segment's header is corrupt; the other copy is intact"
                    }
                    Err(_) => "the system cannot read this copy of the segment's header",
                };
                self.note(&segment.name, at, reason, Lost::default());
            }
        }
        Ok(())
    }

    /// Checks the records of a live segment.
    fn check_segment(&mut self, recovered: &RecoveredSegment<'_>) {
        let header = recovered.header;
        if recovered.restored {
            let reason = "both copies of the segment's header are corrupt; its content was inferred from the adjacent segments";
            self.note(recovered.name, 0, reason, Lost::default());
        }
        let mut terms: Vec<TermRun> = Vec::new();
        let (mut records, mut whole) = (0, None);
        let (mut offset, mut index) = (RECORDS_AT, header.prev_index + 1);
        for found in recovered.found {
            if found.offset > offset {
                let lost = Lost {
                    index: Some(index),
                    last_index: Some(found.header.index - 1),
                    term: Some(found.header.prev_term),
                };
                let reason = describe_damage(recovered, offset);
                self.note(recovered.name, offset, reason, lost);
            }
            (offset, index) = (found.end, found.header.index + 1);
            if !found.payload_ok {
                let reason = "the checksum of the record's payload is wrong";
                let lost = Lost {
                    index: Some(found.header.index),
                    last_index: Some(found.header.index),
                    term: Some(found.header.term),
                };
                self.note(recovered.name, found.offset, reason, lost);
                continue;
            }
            records += 1;
            let first = whole.map_or(found.header.index, |(first, _)| first);
            whole = Some((first, found.header.index));
            if terms.last().is_none_or(|run| run.term != found.header.term) {
                terms.push(TermRun {
                    first_index: found.header.index,
                    term: found.header.term,
                });
            }
        }
        if recovered.cut.is_none() && recovered.durable_end > offset {
            let lost = Lost {
                index: Some(index),
                ..Lost::default()
            };
            let reason = describe_damage(recovered, offset);
            self.note(recovered.name, offset, reason, lost);
        }
        let report = self.segments.iter_mut().find(|s| s.number == header.number);
        if let Some(report) = report {
            report.state = if header.start {
                SegmentState::Start
            } else {
                SegmentState::Entries
            };
            report.base = Some((header.prev_index, header.prev_term));
            report.first_index = whole.map(|(first, _)| first);
            report.last_index = whole.map(|(_, last)| last);
            report.terms = terms;
            report.records = records;
            report.used_bytes = u64::from(offset);
        }
    }

    /// Reports the segments that assembly skipped: obsolete ones, ones without a usable header, and missing ones.
    fn account(&mut self, obsolete: &[String], first: u64, known: u64) {
        let mut expected = first.max(1);
        let mut lost = Vec::new();
        for segment in &mut self.segments {
            if obsolete.contains(&segment.file) {
                segment.state = SegmentState::Obsolete;
                expected = segment.number + 1;
                continue;
            }
            if segment.number > expected && segment.state != SegmentState::Start {
                lost.push((
                    segment_name(expected),
                    "the file is missing, and later files may be missing too",
                ));
            }
            expected = segment.number + 1;
            if segment.state == SegmentState::Unreadable {
                let reason = "the segment's header and first record are corrupt";
                lost.push((segment.file.clone(), reason));
            }
        }
        if self.segments.is_empty() && known > 0 {
            let reason = "the file is missing, so the whole log is lost";
            lost.push((segment_name(expected), reason));
        }
        for (file, reason) in lost {
            self.note(&file, 0, reason, Lost::default());
        }
    }
}

/// Describes why there is no valid record at `offset`.
fn describe_damage(recovered: &RecoveredSegment<'_>, offset: u32) -> &'static str {
    let at = offset as usize;
    let Some(bytes) = recovered.bytes.get(at..at + HEADER_BYTES as usize) else {
        return "the file ends before the record";
    };
    if recovered.unreadable.iter().any(|range| range.contains(&at)) {
        return "the system cannot read the record";
    }
    match RecordHeader::decode(recovered.header.address(offset), bytes) {
        Some(_) => "the record there does not follow the one before it",
        None if bytes.iter().all(|byte| *byte == 0) => "the record was overwritten with zeros",
        None => "the record's header is corrupt",
    }
}
