//! The file descriptor limit, and the reserve that clients may not use.
//!
//! The log, the database files and peer connections need descriptors too, and a node without them is useless to any
//! client. The last quarter of the limit is therefore a reserve, and a client that would use it is rejected
//! ([`listener`](crate::node::listener)). Half of the reserve is for databases that clients open, and the rest for the
//! log and peers. No counting is needed: the system gives every new socket or file the lowest free number, so a number
//! in the reserve means that all lower ones are in use.

use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixDatagram;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The reserve is the limit divided by this.
const RESERVE_DIVISOR: u64 = 4;
/// The maximum size of the reserve.
const MAX_RESERVED: u64 = 512;
/// The limit to request if the system reports none. Some such systems still have one, and allow this value.
const FALLBACK_LIMIT: u64 = 10_240;

/// Raises this process's limit on open files and connections to the *hard* limit of `ulimit -n`, from the 1024 that
/// most programs start with. Returns the new limit.
///
/// The `ferrolite` program does this at startup. An application that embeds a node decides for itself, because the
/// limit applies to the whole process. A high limit harms only programs that call `select`.
///
/// # Errors
/// Returns the operating system's error, and leaves the limit unchanged.
pub fn raise_descriptor_limit() -> io::Result<u64> {
    let limit = getrlimit(Resource::Nofile);
    let most = limit.maximum.unwrap_or(FALLBACK_LIMIT);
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

/// Returns the descriptor limit if `socket` has a descriptor from the reserve.
pub(crate) fn limit_reached_by(socket: &impl AsRawFd) -> Option<u64> {
    let limit = limit()?;
    (number_of(socket) >= limit - reserve(limit)).then_some(limit)
}

/// Returns the descriptor limit if no descriptor is left for another database.
pub(crate) fn limit_for_databases() -> Option<u64> {
    let limit = limit()?;
    let has_room = spare().is_some_and(|next| number_of(&next) < limit - reserve(limit) / 2);
    (!has_room).then_some(limit)
}

/// The descriptor limit; `None` if there is none.
pub(crate) fn limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// Whether clients are about to be rejected: less than half a reserve is left below the reserve.
pub(crate) fn are_scarce() -> bool {
    limit().is_some_and(|limit| {
        spare().is_none_or(|next| number_of(&next) >= limit - reserve(limit) * 3 / 2)
    })
}

/// Opens a placeholder descriptor that can be closed when another is needed; `None` if none is left. It is a socket and
/// not a file, because the program may run in a root directory without other files.
pub(crate) fn spare() -> Option<UnixDatagram> {
    UnixDatagram::unbound().ok()
}

fn number_of(open: &impl AsRawFd) -> u64 {
    u64::try_from(open.as_raw_fd()).unwrap_or(0)
}

fn reserve(limit: u64) -> u64 {
    (limit / RESERVE_DIVISOR).min(MAX_RESERVED)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// The reserve is a quarter of the limit, up to a maximum.
    #[test]
    fn the_reserve() {
        assert_eq!(reserve(1024), 256);
        assert_eq!(reserve(20_000), 512);
    }

    /// The limit is raised to the hard limit, and raising it again changes nothing.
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
