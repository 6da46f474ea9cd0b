//! Handling of file descriptor exhaustion.
//!
//! Both the process and the system have a limit on open files and sockets. Reaching it is transient: open files keep
//! working, and the same call succeeds once a descriptor is closed. It is therefore never a reason to stop a log or a
//! database.
//!
//! Code that can reject or postpone a request uses [`is_out_of_descriptors`] to distinguish this case from a disk
//! failure. Code that cannot, because a change is half done or another thread depends on the result, uses
//! [`wait_for_descriptor`].

use std::io;
use std::thread::sleep;
use std::time::Duration;

use crate::sys::{EMFILE, ENFILE};

/// Delay before the first retry. It doubles with each attempt.
const INITIAL_BACKOFF: Duration = Duration::from_millis(1);
const MAX_BACKOFF: Duration = Duration::from_millis(100);

/// Returns whether `error` means that the process or the system has too many open files.
#[must_use]
pub fn is_out_of_descriptors(error: &io::Error) -> bool {
    error
        .raw_os_error()
        .is_some_and(|number| [ENFILE, EMFILE].contains(&number))
}

/// Calls `open`, retrying with backoff for as long as it fails for lack of a file descriptor.
///
/// # Errors
/// Returns any other error from `open`.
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

    /// Only descriptor exhaustion is retried. Every other result is returned immediately.
    #[test]
    fn only_descriptors_are_waited_for() {
        let mut answers = vec![
            Ok("open"),
            Err(io::Error::from_raw_os_error(ENFILE)),
            Err(io::Error::from_raw_os_error(EMFILE)),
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
