//! What some keys do at the prompt, other than in the line editor by itself.
//!
//! **Ctrl-C** ends the input like Enter, and a flag says that it is not wanted. The editor's own way is an error, and with that it
//! would forget what was typed behind it.
//!
//! **Tab** completes for a person. In a text that is pasted it is a character like others, and many indent SQL with it. Terminals
//! that mark what is pasted need no help; for the others the time tells: nobody's Tab follows another key within
//! [`PASTED`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustyline::{
    Cmd, ConditionalEventHandler, Event, EventContext, KeyCode, KeyEvent, Modifiers, RepeatCount,
};

/// Keys that follow each other so fast come from no fingers.
const PASTE_INTERVAL: Duration = Duration::from_millis(8);

/// Sees all keys. See the [module](self).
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

    /// Protects: SQL that is indented with tabs, where the terminal does not say that it is pasted; and completion.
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

    /// Protects: what is typed behind Ctrl-C.
    #[test]
    fn ctrl_c_ends_the_input() {
        let interrupted = Arc::new(AtomicBool::new(false));
        let keys = Keys::new(Arc::clone(&interrupted));
        let pressed = keys.press(KeyEvent::ctrl('C'), Instant::now());
        assert_eq!(pressed, Some(Cmd::AcceptLine));
        assert!(interrupted.load(Ordering::Relaxed));
    }
}
