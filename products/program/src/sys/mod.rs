//! Operating-system-specific calls: signals, process settings, file modes and Unix sockets.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod allocator;

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::net::{SocketAddr, UnixDatagram};

use rustix::fs::Mode;
use rustix::process::umask;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Tunes glibc's allocator, which may re-execute the process. Does nothing with other C libraries.
pub(crate) fn tune_allocator() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    allocator::tune();
}

/// Disables transparent huge pages for this process, on a best-effort basis.
pub(crate) fn disable_transparent_huge_pages() {
    #[cfg(target_os = "linux")]
    let _ = nix::sys::prctl::set_thp_disable(true);
}

/// Denies other users access to every file that this process creates from now on. The SQL engine creates its own temporary
/// files and directories, with the modes that the umask allows.
pub(crate) fn restrict_umask() {
    let others = Mode::RWXG | Mode::RWXO;
    umask(umask(others) | others);
}

/// Listens for SIGTERM.
pub(crate) fn terminate_signal() -> io::Result<Signal> {
    signal(SignalKind::terminate())
}

/// Listens for SIGINT.
pub(crate) fn interrupt_signal() -> io::Result<Signal> {
    signal(SignalKind::interrupt())
}

/// Listens for SIGHUP.
pub(crate) fn hangup_signal() -> io::Result<Signal> {
    signal(SignalKind::hangup())
}

/// Removes a prefix from a command-line argument, which need not be UTF-8.
pub(crate) fn strip_prefix(argument: &OsStr, prefix: &str) -> Option<OsString> {
    let rest = argument.as_bytes().strip_prefix(prefix.as_bytes())?;
    Some(OsString::from_vec(rest.to_vec()))
}

/// Sends a datagram to a Unix socket, given as a path or as `@NAME` in the abstract namespace.
pub(crate) fn send_datagram(socket: &OsStr, message: &str) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address)?;
    Ok(())
}

/// Converts Unix mode bits to permissions.
#[cfg(feature = "shell")]
pub(crate) fn permissions(mode: u32) -> std::fs::Permissions {
    std::os::unix::fs::PermissionsExt::from_mode(mode)
}

/// Returns the user id of a file's owner.
#[cfg(feature = "shell")]
pub(crate) fn owner(metadata: &std::fs::Metadata) -> u32 {
    std::os::unix::fs::MetadataExt::uid(metadata)
}

/// Spawns a child in a new process group, where it receives no signals from the terminal.
#[cfg(feature = "shell")]
pub(crate) fn spawn_in_own_group(
    command: &mut std::process::Command,
) -> io::Result<std::process::Child> {
    std::os::unix::process::CommandExt::process_group(command, 0).spawn()
}
