//! What a statement takes from outside the database: the time, random numbers and new rowids. They are recorded, so that the statement
//! can be replayed with the same result.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;

use limbo_core::WallClockInstant;

use super::rowids::{Holder, TableKey};

/// Further random numbers and rowids are not recorded.
const MAX_VALUES: usize = 128 << 10;

thread_local! {
    static CURRENT: RefCell<Option<Inputs>> = const { RefCell::new(None) };
}

/// The inputs of one run.
#[derive(Debug, Clone)]
pub struct Inputs {
    time: Option<WallClockInstant>,
    random: VecDeque<i64>,
    rowids: VecDeque<(TableKey, i64)>,
    holder: Arc<Holder>,
    /// The run uses up the recorded values. It gets new ones if it needs more.
    is_replay: bool,
}

/// Returns the inputs to their owner, also when the engine panics.
struct Restore<'a>(&'a mut Option<Inputs>);

impl Drop for Restore<'_> {
    fn drop(&mut self) {
        *self.0 = CURRENT.take();
    }
}

impl Inputs {
    pub fn recording(holder: Arc<Holder>) -> Self {
        Self {
            time: None,
            random: VecDeque::new(),
            rowids: VecDeque::new(),
            holder,
            is_replay: false,
        }
    }

    #[must_use]
    pub fn replaying(&self) -> Self {
        Self {
            is_replay: true,
            ..self.clone()
        }
    }

    pub fn holder(&self) -> &Arc<Holder> {
        &self.holder
    }

    pub fn bytes(&self) -> usize {
        8 * self.random.capacity() + 16 * self.rowids.capacity()
    }

    /// Makes these the inputs of the engine during `run`.
    pub fn provide<T>(inputs: &mut Option<Self>, run: impl FnOnce() -> T) -> T {
        CURRENT.set(inputs.take());
        let _restore = Restore(inputs);
        run()
    }
}

pub(super) fn time(now: impl Fn() -> WallClockInstant) -> WallClockInstant {
    CURRENT.with_borrow_mut(|inputs| match inputs {
        Some(inputs) => *inputs.time.get_or_insert_with(now),
        None => now(),
    })
}

pub(crate) fn is_active() -> bool {
    CURRENT.with_borrow(Option::is_some)
}

pub(super) fn random(draw: impl Fn() -> i64) -> i64 {
    CURRENT.with_borrow_mut(|inputs| match inputs {
        Some(inputs) if inputs.is_replay => inputs.random.pop_front().unwrap_or_else(draw),
        Some(inputs) if inputs.random.len() < MAX_VALUES => {
            let number = draw();
            inputs.random.push_back(number);
            number
        }
        _ => draw(),
    })
}

/// Returns the rowid that a new row of `table` should have instead of `natural`, if there is one. The caller must check that no row has it.
pub fn other_rowid(table: TableKey, natural: i64) -> Option<i64> {
    CURRENT.with_borrow_mut(|inputs| {
        let inputs = inputs
            .as_mut()
            .filter(|it| it.is_replay || it.rowids.len() < MAX_VALUES)?;
        let rowid = if inputs.is_replay {
            let position = inputs.rowids.iter().take(64).position(|it| it.0 == table);
            let (_, rowid) = inputs.rowids.remove(position?)?;
            inputs
                .holder
                .claim(table, natural, rowid)
                .then_some(rowid)?
        } else {
            let rowid = inputs.holder.reserve(table, natural);
            inputs.rowids.push_back((table, rowid));
            rowid
        };
        (rowid != natural).then_some(rowid)
    })
}
