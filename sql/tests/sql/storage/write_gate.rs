//! The engine may modify the database file only during a checkpoint.
//!
//! Sessions disable the engine's own checkpoints, so no SQL reaches this second safeguard.

use std::sync::Arc;

use ferrolite_pager::PageFile;
use ferrolite_sql_runtime::engine::io::EngineIo;
use ferrolite_wal::view::{NoPages, WalView};
use limbo_core::{Buffer, Completion, IO, OpenFlags};

const PAGE_BYTES: usize = 4096;

#[test]
fn only_a_checkpoint_modifies_the_database_file() {
    let directory = tempfile::tempdir().unwrap();
    let pages = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
    let view = Arc::new(WalView::new(4096, 1 << 30, Box::new(NoPages)));
    let io = EngineIo::new("a".into(), Arc::clone(&pages), view, None).unwrap();
    let file = io.open_file("a", OpenFlags::Create, false).unwrap();
    let write = |byte| {
        let page = Arc::new(Buffer::new(vec![byte; PAGE_BYTES]));
        file.pwrite(0, page, Completion::new_write(|_| {})).is_ok()
    };
    let truncate = || file.truncate(0, Completion::new_trunc(|_| {})).is_ok();

    assert!(!write(1));
    assert_eq!(pages.len().unwrap(), 0);
    assert!(io.gate.open(|| write(2)));

    assert!(!write(3));
    assert!(!truncate());
    let mut stored = [0; PAGE_BYTES];
    assert_eq!(pages.read_at(0, &mut stored).unwrap(), PAGE_BYTES);
    assert_eq!(stored, [2; PAGE_BYTES]);

    assert!(io.gate.open(truncate));
    assert_eq!(pages.len().unwrap(), 0);
}
