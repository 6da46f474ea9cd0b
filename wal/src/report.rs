//! Report types for recovery and [inspection](crate::inspect).

/// A range of entries that were durable but are now unreadable.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DamagedRange {
    /// The file that held the entries.
    pub file: String,
    /// Offset at which the corruption starts, in bytes.
    pub offset: u64,
    /// Index of the first affected entry.
    pub first: u64,
    /// Index of the last affected entry. `None` if the log's tail is lost and its length is unknown;
    /// [`Log::last_index`](crate::Log::last_index) is then `first - 1`.
    pub last: Option<u64>,
    /// Term of the last affected entry, if known.
    pub term: Option<u64>,
}

/// A run of entries with the same term, from `first_index` to the start of the next run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TermRun {
    /// Index of the run's first entry.
    pub first_index: u64,
    /// The term, or 0 for corrupt entries whose term is unknown.
    pub term: u64,
}

/// The result of [`inspect::log`](crate::inspect::log).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogReport {
    /// Index of the first entry; one more than `last_index` when the log is empty.
    pub first_index: u64,
    /// Index of the last entry.
    pub last_index: u64,
    /// Index and term of the entry before the first.
    pub base: (u64, u64),
    /// Terms of all live entries, in ascending order.
    pub terms: Vec<TermRun>,
    /// All segment files, sorted by number.
    pub segments: Vec<SegmentReport>,
    /// Files that recovery would remove: spare files, and segments before the first live one.
    pub useless_files: Vec<String>,
    /// Size of the headers and records in live segments, in bytes.
    pub used_bytes: u64,
    /// Total size of the log's files in bytes, including those that recovery would remove.
    pub allocated_bytes: u64,
    /// The [durable position](crate::Log::durable_position) that the log would have once it is opened.
    pub end_position: u64,
    /// Size of the torn write that recovery would discard, in bytes.
    pub torn_bytes: u64,
    /// The corrupt entries that recovery would report.
    pub damaged: Vec<DamagedRange>,
    /// All corrupt locations on disk.
    pub damage: Vec<Damage>,
    /// Reports for `log.mark` and `log.durable`, if they exist.
    pub marks: Vec<SlotReport>,
}

impl LogReport {
    /// Returns whether everything that was durable is intact.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.damage.is_empty() && self.damaged.is_empty()
    }
}

/// The report for one segment file.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SegmentReport {
    /// The file's name.
    pub file: String,
    /// The segment's number.
    pub number: u64,
    /// The segment's role in the log.
    pub state: SegmentState,
    /// Index and term of the entry before the segment's first, if the header is known.
    pub base: Option<(u64, u64)>,
    /// Index of the first intact record, even if it is superseded.
    pub first_index: Option<u64>,
    /// Index of the last intact record.
    pub last_index: Option<u64>,
    /// Terms of the intact records.
    pub terms: Vec<TermRun>,
    /// Number of intact records.
    pub records: u64,
    /// End offset of the last intact record, in bytes.
    pub used_bytes: u64,
    /// Length of the file in bytes.
    pub allocated_bytes: u64,
}

/// The role of a segment file in its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum SegmentState {
    /// The segment continues the log.
    Entries,
    /// The segment starts the log, which makes all older segments obsolete.
    Start,
    /// A newer segment starts the log. Recovery would remove this one.
    Obsolete,
    /// The header is lost, so the segment's records cannot be assigned to the log.
    Unreadable,
}

/// A corrupt location on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Damage {
    /// The file.
    pub file: String,
    /// Offset at which the corruption starts, in bytes.
    pub offset: u64,
    /// Index of the first affected entry, if known.
    pub index: Option<u64>,
    /// Index of the last affected entry, if known.
    pub last_index: Option<u64>,
    /// Term of the last affected entry, if known.
    pub term: Option<u64>,
    /// Whether the log loses an entry as a result. If not, the data has another copy or was superseded.
    pub loses_entries: bool,
    /// A description of the corruption.
    pub reason: &'static str,
}

/// The result of [`inspect::slot`](crate::inspect::slot).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SlotReport {
    /// The file's name.
    pub file: &'static str,
    /// Number of times the value was saved, or `None` if no copy is valid.
    pub generation: Option<u64>,
    /// The latest value, or `None` if no copy is valid.
    pub value: Option<Vec<u8>>,
    /// The four copies, in file order.
    pub copies: [CopyReport; 4],
}

impl SlotReport {
    /// Returns the corrupt locations in the file. Invalid copies in the slot that does not hold the latest value are
    /// excluded, because an interrupted save leaves them that way.
    pub fn damage(&self) -> impl Iterator<Item = Damage> + '_ {
        let newest = self.generation.map(|generation| generation % 2);
        let copies = self.copies.iter().zip([0_u64, 1, 0, 1]);
        copies
            .zip((0_u64..).step_by(4096))
            .filter(move |((copy, slot), _)| {
                let bad = matches!(copy.state, CopyState::Damaged | CopyState::Unreadable);
                newest.is_none_or(|newest| bad && newest == *slot)
            })
            .map(|((copy, _), offset)| Damage {
                file: self.file.to_owned(),
                offset,
                index: None,
                last_index: None,
                term: None,
                loses_entries: false,
                reason: match copy.state {
                    CopyState::Unreadable => "the system cannot read this copy of the value",
                    CopyState::Empty => "no copy of the value exists",
                    _ => "this copy of the value is corrupt",
                },
            })
    }
}

/// One of the four copies in a slot file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct CopyReport {
    /// The state of the copy.
    pub state: CopyState,
    /// The copy's generation, if it is valid.
    pub generation: Option<u64>,
}

/// The state of a copy in a slot file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum CopyState {
    /// The copy is intact.
    Valid,
    /// The copy was never written.
    Empty,
    /// The checksum does not match, because of corruption or a torn write.
    Damaged,
    /// Reading the copy failed.
    Unreadable,
}
