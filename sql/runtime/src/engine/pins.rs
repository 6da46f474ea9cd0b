//! Pins: the snapshots from which private engines read.
//!
//! A private engine has no file of its own. Its pages come from a connection to the shared engine, which holds nothing but a snapshot. The
//! private engine therefore never sees a commit, and its session can write without the database's write lock.

use std::io::ErrorKind;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use ferrolite_wal::view::WalView;
use limbo_core::LimboError;
use parking_lot::Mutex;

use super::dependencies::SessionReads;
use super::io::failure;
use super::reader;

/// The pins of a database.
#[derive(Default)]
pub struct Pins {
    all: Mutex<Vec<Weak<Pin>>>,
    suspensions: AtomicUsize,
}

/// While it exists, no private engine takes a snapshot, and none keeps one beyond its current statement.
#[must_use]
pub struct Suspension<'a>(&'a Pins);

/// See the [module](self).
pub struct Pin {
    pub reads: Arc<SessionReads>,
    pub view: Arc<WalView>,
    pins: Arc<Pins>,
    state: Mutex<State>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Released,
    /// Another thread may release the snapshot.
    Idle,
    InUse,
}

impl Pins {
    pub fn add(self: &Arc<Self>, reads: SessionReads, view: Arc<WalView>) -> Arc<Pin> {
        let pin = Arc::new(Pin {
            reads: Arc::new(reads),
            view,
            pins: Arc::clone(self),
            state: Mutex::new(State::Released),
        });
        let mut all = self.all.lock();
        all.retain(|it| it.strong_count() > 0);
        all.push(Arc::downgrade(&pin));
        pin
    }

    pub fn is_empty(&self) -> bool {
        self.all.lock().iter().all(|it| it.strong_count() == 0)
    }

    pub fn suspend(&self) -> Suspension<'_> {
        self.suspensions.fetch_add(1, Ordering::SeqCst);
        Suspension(self)
    }

    fn are_suspended(&self) -> bool {
        self.suspensions.load(Ordering::SeqCst) > 0
    }
}

impl Suspension<'_> {
    /// Releases the idle snapshots. Returns whether no other remains.
    #[must_use]
    pub fn release_all(&self) -> bool {
        let all: Vec<_> = self.0.all.lock().iter().filter_map(Weak::upgrade).collect();
        let is_in_use = |pin: &&Arc<Pin>| {
            let mut state = pin.state.lock();
            if *state == State::Idle {
                pin.end(&mut state);
            }
            *state == State::InUse
        };
        all.iter().filter(is_in_use).count() == 0
    }
}

impl Drop for Suspension<'_> {
    fn drop(&mut self) {
        self.0.suspensions.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Pin {
    /// Takes the newest snapshot, and returns the WAL's sequence number and last frame. Fails with `Busy` during a suspension.
    pub fn renew(&self) -> Result<(u32, u64), LimboError> {
        let mut state = self.state.lock();
        self.end(&mut state);
        if self.pins.are_suspended() {
            return Err(LimboError::Busy);
        }
        let pager = self.reads.connection.get_pager();
        pager.begin_read_tx()?;
        *state = State::InUse;
        Ok(pager.wal_pos())
    }

    /// Keeps the snapshot until a suspension needs it.
    pub fn pause(&self) {
        let mut state = self.state.lock();
        if *state == State::InUse {
            *state = State::Idle;
        }
    }

    /// Ends a pause. Returns false if the snapshot has been released.
    pub fn resume(&self) -> bool {
        let mut state = self.state.lock();
        match *state == State::Released || self.pins.are_suspended() {
            true => self.end(&mut state),
            false => *state = State::InUse,
        }
        *state == State::InUse
    }

    pub fn release(&self) {
        self.end(&mut self.state.lock());
    }

    fn end(&self, state: &mut State) {
        if std::mem::replace(state, State::Released) != State::Released {
            self.reads.connection.get_pager().end_read_tx();
        }
    }

    /// Reads a page, or a part of one, as it is in the snapshot.
    pub fn read(&self, pos: u64, bytes: &mut [u8]) -> Result<usize, LimboError> {
        if *self.state.lock() != State::InUse {
            return Err(failure(ErrorKind::InvalidInput, "read without a snapshot"));
        }
        let page_size = self.view.page_size();
        let page_no = u32::try_from(pos / u64::from(page_size) + 1).unwrap_or(u32::MAX);
        let _reader = reader::enter_session(&self.reads);
        let read = |page| (self.reads.connection).try_wal_watermark_read_page(page_no, page, None);
        if bytes.len() == page_size as usize {
            let len = bytes.len();
            return Ok(if read(bytes)? { len } else { 0 });
        }
        let mut page = vec![0; page_size as usize];
        let is_there = read(&mut page)?;
        let part = page
            .iter()
            .skip(usize::try_from(pos % u64::from(page_size)).unwrap_or(0));
        let copied = bytes
            .iter_mut()
            .zip(part)
            .map(|(to, from)| *to = *from)
            .count();
        Ok(if is_there { copied } else { 0 })
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        self.release();
    }
}
