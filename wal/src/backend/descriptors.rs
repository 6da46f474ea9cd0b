//! What to do when there is no file descriptor left.
//!
//! The files and sockets that a process, and the machine as a whole, may have open are limited. At the limit nothing can be opened, and
//! nothing else is wrong: what is open works, and the same call succeeds once somebody has closed something. So it is never a
//! reason to give up a log or a database. Code that can refuse what was asked, or put it off, does that:
//! [`is_out_of_descriptors`] tells it from a failed disk. Code that cannot, because a change is half done or another thread counts on
//! the answer, waits: [`wait_for_descriptor`].

use std::io;
use std::thread::sleep;
use std::time::Duration;

use crate::sys::{EMFILE, ENFILE};

/// Pause before the second try; it doubles from try to try.
const INITIAL_BACKOFF: Duration = Duration::from_millis(1);
const MAX_BACKOFF: Duration = Duration::from_millis(100);

/// Whether something could not be opened only because the process, or the machine, has too much open.
#[must_use]
pub fn is_out_of_descriptors(error: &io::Error) -> bool {
    error
        .raw_os_error()
        .is_some_and(|number| [ENFILE, EMFILE].contains(&number))
}

/// Calls `open`, again and again for as long as there is no descriptor for it, and returns what it answers then.
///
/// # Errors
/// Those of `open`, except a lack of descriptors.
pub fn wait_for_descriptor<T>(mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut pause = INITIAL_BACKOFF;
    loop {
        match open() {
            Err(error) if is_out_of_descriptors(&error) => {
                sleep(pause);
                pause = (pause * 2).min(MAX_BACKOFF);
            }
            other => return other,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// A lack of descriptors is waited for, and every other answer is passed on at once.
    #[test]
    fn only_descriptors_are_waited_for() {
        let mut answers = vec![
            Ok("open"),
            Err(io::Error::from_raw_os_error(23)),
            Err(io::Error::from_raw_os_error(24)),
        ];
        let opened = wait_for_descriptor(|| answers.pop().unwrap());
        assert_eq!(opened.unwrap(), "open");
        let mut calls = 0;
        let refused = wait_for_descriptor(|| -> io::Result<()> {
            calls += 1;
            Err(io::ErrorKind::NotFound.into())
        });
        assert_eq!(refused.unwrap_err().kind(), io::ErrorKind::NotFound);
        assert_eq!(calls, 1);
    }
}
