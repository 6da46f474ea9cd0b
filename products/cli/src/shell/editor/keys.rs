//! Custom key bindings of the prompt.
//!
//! **Ctrl-C** ends the input like Enter and sets a flag to discard it. The editor's default is to return an error,
//! which would also discard anything typed after it.
//!
//! **Tab** completes when it is typed, but is an ordinary character in pasted text, where it often indents SQL.
//! Terminals with bracketed paste need no help. For others, a Tab within [`PASTE_INTERVAL`] of the previous key counts
//! as pasted.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustyline::{
    Cmd, ConditionalEventHandler, Event, EventContext, KeyCode, KeyEvent, Modifiers, RepeatCount,
};

/// Keys that arrive faster than this are treated as pasted.
const PASTE_INTERVAL: Duration = Duration::from_millis(8);

/// The handler for all key events. See the [module documentation](self).
pub(super) struct Keys {
    interrupted: Arc<AtomicBool>,
    last: Mutex<Option<Instant>>,
}

impl Keys {
    /// Sets `interrupted` when Ctrl-C has ended an input.
    pub(super) fn new(interrupted: Arc<AtomicBool>) -> Self {
        Self {
            interrupted,
            last: Mutex::new(None),
        }
    }

    fn press(&self, key: KeyEvent, now: Instant) -> Option<Cmd> {
        let before = self.last.lock().replace(now);
        let is_pasted = before.is_some_and(|before| now.duration_since(before) < PASTE_INTERVAL);
        let is_tab = key == KeyEvent(KeyCode::Tab, Modifiers::NONE) || key == KeyEvent::ctrl('I');
        if key == KeyEvent::ctrl('C') {
            self.interrupted.store(true, Ordering::Relaxed);
            return Some(Cmd::AcceptLine);
        }
        (is_tab && is_pasted).then(|| Cmd::Insert(1, "\t".to_owned()))
    }
}

impl ConditionalEventHandler for Keys {
    fn handle(&self, event: &Event, _: RepeatCount, _: bool, _: &EventContext<'_>) -> Option<Cmd> {
        let key = event.get(0)?;
        self.press(*key, Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pasted Tab is inserted even without bracketed paste, and a typed Tab completes.
    #[test]
    fn a_pasted_tab_does_not_complete() {
        let keys = Keys::new(Arc::default());
        let tab = KeyEvent(KeyCode::Tab, Modifiers::NONE);
        let letter = KeyEvent(KeyCode::Char('a'), Modifiers::NONE);
        let start = Instant::now();
        let after = |micros| start + Duration::from_micros(micros);
        assert_eq!(keys.press(tab, start), None);
        assert_eq!(keys.press(letter, after(300_000)), None);
        assert_eq!(
            keys.press(tab, after(300_100)),
            Some(Cmd::Insert(1, "\t".to_owned()))
        );
        assert_eq!(keys.press(letter, after(300_200)), None);
        assert_eq!(keys.press(tab, after(330_000)), None);
    }

    /// Ctrl-C accepts the line, so that later input is not lost.
    #[test]
    fn ctrl_c_ends_the_input() {
        let interrupted = Arc::new(AtomicBool::new(false));
        let keys = Keys::new(Arc::clone(&interrupted));
        let pressed = keys.press(KeyEvent::ctrl('C'), Instant::now());
        assert_eq!(pressed, Some(Cmd::AcceptLine));
        assert!(interrupted.load(Ordering::Relaxed));
    }
}
