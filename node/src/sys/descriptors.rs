//! File descriptors: how many the process may have, and which of them are not for clients.
//!
//! Log, database files and connections to other nodes need descriptors as clients do, and a node without them is of no use to
//! any client. So the last quarter of what the process may have open is a reserve, and a client who would take one of those is
//! turned away ([`listener`](crate::node::listener)). Half of the reserve is for databases that clients open; the rest is the log's and the
//! peers'. Nobody counts for that: the system gives every new socket or file the lowest number that is free, so a number in the
//! reserve means that everything below it is taken, by whomever.

use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixDatagram;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// One part in so many is the reserve, ...
const RESERVED_SHARE: u64 = 4;
/// ... but no more descriptors than this.
const MOST_RESERVED: u64 = 512;
/// What is asked for on a system that says there is no limit; some have one all the same, and this is what they allow.
const INSTEAD_OF_NO_LIMIT: u64 = 10_240;

/// Lets this process have as many files and connections open as the system allows it to (the *hard* limit of `ulimit -n`),
/// instead of the 1024 that most programs start with. Returns how many that are.
///
/// The program `ferrolite` does this when it starts. An application that embeds a node decides for itself: the limit is the whole
/// process's, and the only programs that a high one harms are those that call `select`.
///
/// # Errors
/// The system's answer; then the limit is what it was.
pub fn raise_descriptor_limit() -> io::Result<u64> {
    let limit = getrlimit(Resource::Nofile);
    let most = limit.maximum.unwrap_or(INSTEAD_OF_NO_LIMIT);
    match limit.current {
        Some(current) if current < most => {
            let raised = Rlimit {
                current: Some(most),
                maximum: limit.maximum,
            };
            setrlimit(Resource::Nofile, raised)?;
            Ok(most)
        }
        current => Ok(current.unwrap_or(u64::MAX)),
    }
}

/// How many descriptors the process may have, if `socket` has one of those that clients are not to take.
pub(crate) fn limit_reached_by(socket: &impl AsRawFd) -> Option<u64> {
    let limit = limit()?;
    (number_of(socket) >= limit - reserve(limit)).then_some(limit)
}

/// How many descriptors the process may have, if there are none left for another database.
pub(crate) fn limit_for_databases() -> Option<u64> {
    let limit = limit()?;
    let has_room = spare().is_some_and(|next| number_of(&next) < limit - reserve(limit) / 2);
    (!has_room).then_some(limit)
}

/// How many descriptors the process may have; `None` if there is no limit.
pub(crate) fn limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// Whether clients are about to be turned away: less than half a reserve is left below the reserve.
pub(crate) fn are_scarce() -> bool {
    limit().is_some_and(|limit| {
        spare().is_none_or(|next| number_of(&next) >= limit - reserve(limit) * 3 / 2)
    })
}

/// A descriptor that is of no use but to be closed when another one is needed; none if there is none. No file is opened for it:
/// the program runs in a root directory that has no other, too.
pub(crate) fn spare() -> Option<UnixDatagram> {
    UnixDatagram::unbound().ok()
}

fn number_of(open: &impl AsRawFd) -> u64 {
    u64::try_from(open.as_raw_fd()).unwrap_or(0)
}

fn reserve(limit: u64) -> u64 {
    (limit / RESERVED_SHARE).min(MOST_RESERVED)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// A quarter is kept, and of a high limit no more than is ever needed.
    #[test]
    fn the_reserve() {
        assert_eq!(reserve(1024), 256);
        assert_eq!(reserve(20_000), 512);
    }

    /// Afterwards the limit is what the system allows, and raising it again changes nothing.
    #[test]
    fn the_limit_is_raised_once() {
        let raised = raise_descriptor_limit().unwrap();
        assert_eq!(raise_descriptor_limit().unwrap(), raised);
        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current.unwrap_or(u64::MAX), raised);
        assert!(limit.maximum.is_none_or(|most| most == raised));
        let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        assert_eq!(limit_reached_by(&socket), None);
        assert_eq!(limit_for_databases(), None);
    }
}
