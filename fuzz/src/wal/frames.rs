//! Fuzz target for the encoding of transactions in log entries.

use std::collections::BTreeMap;

use bytes::Bytes;
use ferrolite_wal::frames::{
    Assembler, Base, Committed, DatabaseState, ENCODING_DELTA, ENCODING_WHOLE, MAX_DEPTH, Part,
    PartHeader, PartWriter, Previous, TransactionId, Transition,
};
use ferrolite_wal::view::FrameLocation;

use crate::tape::Tape;

/// This many pages of the largest size need more than one part.
const MAX_PAGES: usize = 20;

/// Uses the input in three ways. As a transaction part, it decodes without a panic, and its full pages round-trip. As
/// pages, each one that is written can be read back. As the actions of leaders, the parts of each transaction are
/// assembled correctly.
pub fn wal_frames(data: &[u8]) {
    if let Ok(part) = Part::decode(Bytes::copy_from_slice(data)) {
        read_part(&part, data);
    } else if let Ok(header) = PartHeader::decode(data) {
        assert!(header.database.len() < data.len());
    }
    write_parts(&mut Tape::new(data));
    assemble(&mut Tape::new(data));
}

fn read_part(part: &Part, data: &[u8]) {
    let header = PartHeader::decode(data).expect("the whole was read");
    assert_eq!(
        (part.database(), part.id(), part.number(), part.is_last()),
        (
            header.database.as_str(),
            header.id,
            header.number,
            header.last
        )
    );
    assert_eq!(
        (part.page_size(), part.db_size(), part.is_abandoned()),
        (header.page_size, header.db_size, header.abandoned)
    );
    assert!(!(part.is_last() && part.is_abandoned()));
    assert!(
        part.user()
            .is_none_or(|user| part.is_last() && user.len() < data.len())
    );
    // A frame takes at least 16 bytes, so the input size bounds the count.
    assert!(part.frames().len() * 16 <= data.len());

    // Deltas need a base. With an arbitrary base, the result is the intended page or an error.
    for frame in part.frames() {
        let mut page = vec![0x5a; part.page_size() as usize];
        let difference = frame.delta(part.page_size());
        if let Ok(Some(difference)) = &difference {
            assert!(part.allows_deltas(), "an anchor has no differences");
            assert!((1..=MAX_DEPTH).contains(&difference.depth()));
            for index in [1, 2, 1000, u64::MAX] {
                let base = difference.base(index).map(|base| base.index);
                assert!(base.is_none_or(|base| 0 < base && base < index));
                assert!(difference.root(index).is_none_or(|root| Some(root) <= base));
            }
            difference.apply(&mut page);
            difference.apply(&mut page[..1]);
        }
        let changed = frame.apply_delta(&mut page).is_ok();
        assert!(!changed || matches!(difference, Ok(Some(_))));
    }
    let pages: Vec<_> = part
        .frames()
        .filter_map(|frame| Some((frame.page_no(), frame.page(part.page_size()).ok()?)))
        .collect();
    let mut writer =
        PartWriter::new(part.database(), part.page_size(), part.id()).expect("the name was read");
    let mut parts = Vec::new();
    for (page_no, page) in &pages {
        assert_eq!(page.len(), part.page_size() as usize);
        parts.extend(writer.push(*page_no, page).expect("the page was read").1);
    }
    if let Some(transition) = part.transition() {
        writer = writer.with_receipts(part.receipts());
        writer = writer.with_transition(transition);
    }
    parts.push(writer.finish_for(part.db_size().max(1), part.user()));
    same_pages(&parts, &pages, &BTreeMap::new());
    let last = parts.last().expect("it was pushed").clone();
    let last = Part::decode(last).expect("what was written is read");
    assert_eq!(
        (last.user(), last.transition(), last.receipts()),
        (part.user(), part.transition(), part.receipts())
    );
}

/// Writes the input as pages, some of which are compressible.
fn write_parts(tape: &mut Tape<'_>) {
    let page_size = 512_u32 << (tape.byte() % 8);
    let db_size = u32::from(tape.byte()) + 1;
    let name = String::from_utf8_lossy(tape.piece(32)).into_owned();
    let id = TransactionId(tape.long().into(), tape.long().into());
    let mut writer = PartWriter::new(&name, page_size, id).expect("the name is short");
    let leans = tape.byte() % 4 > 0;
    if leans {
        writer = writer.with_deltas(2);
    }
    let (mut pages, mut parts, mut bases) = (Vec::new(), Vec::new(), BTreeMap::new());
    let receipts = tape.rest();
    while !tape.is_empty() && pages.len() < MAX_PAGES {
        let page_no = u32::from(tape.byte()) + 1;
        let piece = tape.piece(u8::MAX);
        let page: Vec<u8> = if piece.is_empty() {
            noise(page_no).take(page_size as usize).collect()
        } else {
            let content = piece.iter().copied();
            content.cycle().take(page_size as usize).collect()
        };
        // Encode against an image in an earlier entry, which the tape chooses.
        let mut before = page.clone();
        for byte in tape.piece(16) {
            let at = usize::from(*byte) * 97 % before.len();
            before[at] ^= byte | 1;
        }
        let previous = match tape.byte() % 4 {
            3 => Previous::Image(base(&before)),
            _ => Previous::FullImage,
        };
        let (placed, full) = writer
            .push_image(page_no, &page, previous)
            .expect("it is a page");
        assert_eq!(placed.part as usize, parts.len());
        assert_eq!(u8::from(placed.encoding == ENCODING_DELTA), placed.depth);
        if placed.encoding == ENCODING_DELTA {
            assert!(leans && placed.part == 0);
            bases.insert(pages.len(), before);
        }
        parts.extend(full);
        pages.push((page_no, page));
    }
    let to = DatabaseState {
        pages: db_size,
        checksum: id.0,
    };
    let from = leans.then_some(DatabaseState::EMPTY);
    let transition = Transition { from, to };
    let writer = writer.with_receipts(receipts).with_transition(transition);
    parts.push(writer.finish(db_size));
    same_pages(&parts, &pages, &bases);
    let last = Part::decode(parts.remove(parts.len() - 1)).expect("what was written is read");
    assert_eq!(
        (last.database(), last.db_size(), last.id()),
        (name.as_str(), db_size, id)
    );
    assert_eq!(
        (last.transition(), last.receipts()),
        (Some(transition), receipts)
    );
}

/// An unfinished transaction: its writer, and the entries of it that the reader has seen.
struct Open {
    writer: PartWriter,
    parts: Vec<u64>,
    whole: bool,
}

/// Leaders interleave the transactions of several databases, and a reader starts anywhere in the log.
fn assemble(tape: &mut Tape<'_>) {
    let mut assembler = Assembler::default();
    let mut open: BTreeMap<u8, Open> = BTreeMap::new();
    let mut id = 0;
    for index in 1.. {
        if tape.is_empty() {
            break;
        }
        let byte = tape.byte();
        let (step, database) = (byte % 16, byte / 16 % 4);
        match step {
            0 => {
                open.clear();
                assembler.new_leader();
                continue;
            }
            1 => {
                assembler = Assembler::default();
                for open in open.values_mut() {
                    (open.parts, open.whole) = (Vec::new(), false);
                }
                continue;
            }
            // The transaction is abandoned without an aborting part.
            2 => drop(open.remove(&database)),
            _ => {}
        }
        let mut transaction = open.remove(&database).unwrap_or_else(|| {
            id += 1;
            let writer = PartWriter::new(&database.to_string(), 512, TransactionId(1, id));
            Open {
                writer: writer.expect("the name is short"),
                parts: Vec::new(),
                whole: true,
            }
        });
        let (bytes, committed) = match step {
            2..=9 => {
                let part = transaction.writer.cut();
                transaction.parts.push(index);
                open.insert(database, transaction);
                (part, None)
            }
            10 | 11 => (transaction.writer.abandon(), None),
            _ => {
                let committed = Committed {
                    earlier: transaction.parts,
                    whole: transaction.whole,
                };
                (transaction.writer.finish(1), Some(committed))
            }
        };
        let header = PartHeader::decode(&bytes).expect("what was written is read");
        assert_eq!(assembler.take(index, &header), committed);
        let seen = || open.values().filter(|open| !open.parts.is_empty());
        let first = |open: &Open| open.parts[0];
        assert_eq!(assembler.oldest_open(), seen().map(first).min());
        let whole = seen().filter(|open| open.whole);
        assert_eq!(assembler.oldest_whole(), whole.map(first).min());
    }
}

/// Returns incompressible bytes.
fn noise(seed: u32) -> impl Iterator<Item = u8> {
    let mut state = seed;
    std::iter::repeat_with(move || {
        // Xorshift (Marsaglia 2003).
        state ^= state << 13;
        state ^= state >> 17;
        state ^= state << 5;
        state.to_le_bytes()[3]
    })
}

/// Returns a base image in entry 1.
fn base(image: &[u8]) -> Base<'_> {
    Base {
        place: FrameLocation {
            index: 1,
            offset: 52,
            len: 512,
            encoding: ENCODING_WHOLE,
        },
        depth: 0,
        root: 1,
        image,
    }
}

/// Checks that the parts are numbered in order, that only the last one commits, and that together they hold `pages`.
/// `bases` has the base images of the pages that are stored as deltas.
fn same_pages(parts: &[Bytes], pages: &[(u32, Vec<u8>)], bases: &BTreeMap<usize, Vec<u8>>) {
    let mut found = Vec::new();
    for (nth, bytes) in parts.iter().enumerate() {
        let part = Part::decode(bytes.clone()).expect("what was written is read");
        assert_eq!(part.number() as usize, nth);
        assert_eq!(part.is_last(), nth + 1 == parts.len());
        for frame in part.frames() {
            let place = frame.location(7);
            let at = place.offset as usize;
            assert!(at + place.len as usize <= bytes.len() && at > 36);
            assert_eq!((place.index, place.encoding), (7, frame.encoding()));
        }
        for frame in part.frames() {
            let page = match bases.get(&found.len()) {
                None => frame.page(part.page_size()),
                Some(base) => {
                    let mut page = base.clone();
                    frame.apply_delta(&mut page).map(|()| page)
                }
            };
            let page = page.expect("what was written is read");
            found.push((frame.page_no(), page));
        }
    }
    assert!(found == pages, "the pages are not the ones that went in");
}
