//! Tests of transactions whose pages exceed the view's memory and go to its spill file.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation
)]
use std::io;
use std::sync::OnceLock;

use super::tests::{Named, PAGE, at, frame, page_of};
use super::*;
use crate::backend::{Backend, FaultBackend, MemBackend};

/// A spill file that stores only the first eight bytes of each page and repeats them on read.
#[derive(Debug)]
pub(super) struct Stub {
    page_bytes: u64,
    pages: Mutex<Vec<[u8; 8]>>,
}

impl Stub {
    pub(super) fn new(page_bytes: u64) -> Arc<Self> {
        Arc::new(Self {
            page_bytes,
            pages: Mutex::default(),
        })
    }
}

/// Returns a 4096-byte page filled with `number`.
fn numbered(number: u64) -> Vec<u8> {
    number.to_le_bytes().repeat(4096 / 8)
}

impl BackendFile for Stub {
    fn len(&self) -> io::Result<u64> {
        Ok(self.pages.lock().len() as u64 * self.page_bytes)
    }
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        let number = self.pages.lock()[(offset / self.page_bytes) as usize];
        buf.copy_from_slice(&number.repeat(buf.len() / 8));
        Ok(buf.len())
    }
    fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        assert!(offset.is_multiple_of(self.page_bytes) && buf.len() as u64 == self.page_bytes);
        let mut pages = self.pages.lock();
        let nth = (offset / self.page_bytes) as usize;
        let len = pages.len().max(nth + 1);
        pages.resize(len, [0; 8]);
        pages[nth].copy_from_slice(&buf[..8]);
        Ok(())
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.pages
            .lock()
            .resize((len / self.page_bytes) as usize, [0; 8]);
        Ok(())
    }
    fn sync(&self) -> io::Result<()> {
        panic!("nothing of it has to be durable")
    }
}

/// A 1 GB transaction uses at most 32 MiB of memory, even with a reader open throughout. The same holds for a second
/// transaction while the first is being written to the log.
#[test]
fn a_gigabyte_takes_little_memory() {
    const BOUND: u64 = 32 << 20;
    const FRAMES: u64 = (1 << 30) / 4096;
    let file = Stub::new(4096);
    let source = Box::new(Named);
    let view = WalView::new(4096, 4 << 30, source).with_spill(file.clone(), 8 << 20);
    view.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
    let at = |frame: u64| WAL_HEADER_BYTES as u64 + (frame - 1) * (4096 + 24);
    let write = |frame: u64, page_no: u32, db_size: u32| {
        let mut bytes = vec![0; 24];
        bytes[..4].copy_from_slice(&page_no.to_be_bytes());
        bytes[4..8].copy_from_slice(&db_size.to_be_bytes());
        bytes.extend(numbered(frame));
        view.write_at(at(frame), &bytes).unwrap();
    };
    let read = |frame: u64| {
        let mut page = vec![0; 4096];
        assert_eq!(view.read_at(at(frame) + 24, &mut page).unwrap(), 4096);
        page
    };
    write(1, 1, 1);
    let mut highest = 0;
    let mut gauge = || {
        highest = highest.max(view.memory_bytes());
        assert!(highest <= BOUND, "{highest} bytes");
    };
    for frame in 2..=FRAMES {
        let last = frame == FRAMES;
        write(frame, frame as u32, if last { FRAMES as u32 } else { 0 });
        if frame % 4096 == 0 {
            gauge();
            // The writer reads one of its own pages, and the reader an old one.
            assert_eq!(read(frame / 2), numbered(frame / 2));
            assert_eq!(read(1), numbered(1));
        }
    }
    assert!(view.spilled_bytes() > (1 << 30) - (9 << 20));
    let taken = view.take().unwrap();
    assert_eq!(
        (taken.first_frame, taken.last_frame, taken.pages),
        (1, FRAMES, FRAMES)
    );
    for (page, frame) in view.pages_of(&taken).zip(1_u64..) {
        let page = page.unwrap();
        assert_eq!(
            (page.frame, page.image[8..16].to_vec()),
            (frame, frame.to_le_bytes().to_vec())
        );
        if frame % 4096 == 0 {
            gauge();
        }
    }
    // A second transaction is spilled entirely, because the first occupies the memory.
    write(FRAMES + 1, 9, FRAMES as u32);
    let second = view.take().unwrap();
    assert_eq!(read(FRAMES + 1), numbered(FRAMES + 1));
    gauge();
    let location = |index| FrameLocation {
        index,
        offset: 52,
        len: 4096,
        encoding: 0,
    };
    view.bind((1..=FRAMES).map(|frame| (frame, location(frame))));
    assert_eq!(view.spilled_bytes(), 4096);
    assert_eq!(read(1), vec![1; 4096], "out of the log now");
    view.bind([(second.last_frame, location(5))]);
    assert_eq!((view.spilled_bytes(), file.len().unwrap()), (0, 0));
    gauge();
    println!("1 GiB in {FRAMES} frames took at most {highest} bytes of memory");
}

/// If a spill slot is freed and reused during a read, the reader gets the page from its new location.
#[test]
fn spilled_pages_that_move_while_they_are_read() {
    #[derive(Debug)]
    struct Moving {
        inner: Arc<dyn BackendFile>,
        view: OnceLock<Arc<WalView>>,
    }
    impl BackendFile for Moving {
        fn len(&self) -> io::Result<u64> {
            self.inner.len()
        }
        fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
            let view = self.view.get().unwrap();
            let (index, offset_there, len, encoding) = (42, 52, 512, 0);
            let location = FrameLocation {
                index,
                offset: offset_there,
                len,
                encoding,
            };
            view.bind([(2, location)]);
            // Another frame now reuses the slot.
            view.write_at(at(3), &frame(9, 9, 0xee)).unwrap();
            self.inner.read_at(offset, buf)
        }
        fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
            self.inner.write_at(offset, buf)
        }
        fn set_len(&self, len: u64) -> io::Result<()> {
            self.inner.set_len(len)
        }
        fn sync(&self) -> io::Result<()> {
            self.inner.sync()
        }
    }
    let file = Arc::new(Moving {
        inner: MemBackend::new().open("spill", true).unwrap(),
        view: OnceLock::new(),
    });
    let view = WalView::new(PAGE as u32, 1 << 20, Box::new(Named));
    let view = Arc::new(view.with_spill(file.clone(), PAGE as u64));
    file.view.set(Arc::clone(&view)).unwrap();
    view.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
    view.write_at(at(1), &[frame(1, 0, 1), frame(2, 2, 2)].concat())
        .unwrap();
    assert_eq!(view.spilled_bytes(), PAGE as u64);
    view.take().unwrap();
    assert_eq!(page_of(&view, 2), 42);
    view.close();
}

/// If spilling fails, the write is rejected and no frame is added.
#[test]
fn spilling_to_a_full_disk_fails() {
    let disk = FaultBackend::new();
    let file = disk.open("spill", true).unwrap();
    let view =
        WalView::new(PAGE as u32, 1 << 20, Box::new(Named)).with_spill(file, 2 * PAGE as u64);
    view.write_at(0, &[7; WAL_HEADER_BYTES]).unwrap();
    disk.set_capacity(Some(3 * PAGE as u64));
    let frames = |fills: &[u8]| -> Vec<u8> {
        fills
            .iter()
            .flat_map(|fill| frame(u32::from(*fill), 0, *fill))
            .collect()
    };
    view.write_at(at(1), &frames(&[1, 2, 3, 4])).unwrap();
    assert_eq!(view.spilled_bytes(), 2 * PAGE as u64);
    for from in [5, 4] {
        assert!(matches!(
            view.write_at(at(from), &frames(&[5, 6, 7, 8])),
            Err(ViewError::Spill(_))
        ));
        let left = from - 1;
        assert_eq!(
            (view.frame_count(), view.spilled_bytes()),
            (left, (left - 2) * PAGE as u64)
        );
        assert!((1..=left).all(|nth| u64::from(page_of(&view, nth)) == nth));
    }
    view.write_at(at(4), &frame(4, 0, 4)).unwrap();
    disk.set_capacity(None);
    view.write_at(at(5), &frame(9, 9, 9)).unwrap();
    let taken = view.take().unwrap();
    let pages: Vec<_> = view
        .pages_of(&taken)
        .map(|page| page.unwrap().image[0])
        .collect();
    assert_eq!(pages, [1, 2, 3, 4, 9]);
    view.close();
    assert!(
        view.pages_of(&taken)
            .all(|page| matches!(page, Err(ViewError::Closed)))
    );
    assert_eq!((view.spilled_bytes(), disk.used()), (0, 0));
}
