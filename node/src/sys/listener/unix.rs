//! Unix sockets and socket activation.

use std::fs::Permissions;
use std::io::{self, ErrorKind};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use listenfd::ListenFd;
use socket2::{Domain, SockAddr, Socket, Type};
use tokio::net::{TcpStream, UnixListener, UnixStream};

use super::{BACKLOG, FILE};
use crate::sys::stream::register;

/// The mode of a socket file: its owner and its group may connect.
pub(super) const FILE_MODE: u32 = 0o660;

/// A listening Unix socket that is registered with a runtime.
pub(super) struct UnixAcceptor {
    socket: UnixListener,
    own_process_only: bool,
}

impl UnixAcceptor {
    pub(super) fn new(socket: Socket, own_process_only: bool) -> io::Result<Self> {
        Ok(Self {
            socket: UnixListener::from_std(socket.into())?,
            own_process_only,
        })
    }

    pub(super) async fn accept(&self) -> io::Result<TcpStream> {
        loop {
            let (stream, _) = self.socket.accept().await?;
            if !self.own_process_only || is_of_this_process(&stream)? {
                return register(stream.into_std()?.into());
            }
            log::debug!("closed a connection from another process");
        }
    }
}

/// Names a socket in error messages.
pub(super) fn describe(socket: &OwnedFd) -> String {
    format!("descriptor {}", socket.as_raw_fd())
}

/// Takes the sockets that systemd has passed to this process.
pub(super) fn activated_sockets() -> io::Result<Vec<OwnedFd>> {
    let mut given = ListenFd::from_env();
    let mut take = |index| -> io::Result<Option<OwnedFd>> {
        // `ListenFd` checks a socket's type before handing it over, and keeps one of another type.
        match given.take_unix_listener(index) {
            Ok(socket) => Ok(socket.map(Into::into)),
            Err(_) => Ok(given.take_tcp_listener(index)?.map(Into::into)),
        }
    };
    let mut sockets = Vec::new();
    // `take` returns `None` after the last socket.
    while let Some(socket) = take(sockets.len())? {
        sockets.push(socket);
    }
    Ok(sockets)
}

fn is_of_this_process(stream: &UnixStream) -> io::Result<bool> {
    // A process that is not visible to this one has pid 0.
    let from = stream.peer_cred()?.pid().unwrap_or(0);
    Ok(u32::try_from(from).is_ok_and(|from| from == std::process::id()))
}

fn unix_socket() -> io::Result<Socket> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    // Connecting to a busy listener would otherwise wait.
    socket.set_nonblocking(true)?;
    Ok(socket)
}

fn bind_unix(address: &SockAddr) -> io::Result<Socket> {
    let socket = unix_socket()?;
    socket.bind(address)?;
    Ok(socket)
}

/// Listens on an abstract socket.
pub(super) fn bind_name(name: &str) -> io::Result<Socket> {
    if !cfg!(any(target_os = "linux", target_os = "android")) {
        let message = "abstract sockets exist only on Linux; use unix:PATH";
        return Err(io::Error::new(ErrorKind::Unsupported, message));
    }
    // Abstract names begin with a NUL byte. For an empty address the system chooses a name.
    let name = if name.is_empty() {
        String::new()
    } else {
        format!("\0{name}")
    };
    let socket = bind_unix(&SockAddr::unix(name)?)?;
    socket.listen(BACKLOG)?;
    Ok(socket)
}

/// Listens on a socket in the file system, replacing a stale one left by a dead process.
pub(super) fn bind_file(path: &Path) -> io::Result<(Socket, SocketFile)> {
    let address = SockAddr::unix(path)?;
    let socket = match bind_unix(&address) {
        Err(error) if error.kind() == ErrorKind::AddrInUse && is_stale(path, &address)? => {
            std::fs::remove_file(path)?;
            bind_unix(&address)?
        }
        bound => bound?,
    };
    let file = SocketFile::at(path)?;
    // No client can connect before `listen`.
    std::fs::set_permissions(path, Permissions::from_mode(FILE_MODE))?;
    socket.listen(BACKLOG)?;
    Ok((socket, file))
}

/// Whether a socket file no longer has a listener.
fn is_stale(path: &Path, address: &SockAddr) -> io::Result<bool> {
    if !path.symlink_metadata()?.file_type().is_socket() {
        return Err(io::Error::other("the path exists and is not a socket"));
    }
    let refused = |error: io::Error| error.kind() == ErrorKind::ConnectionRefused;
    Ok(unix_socket()?.connect(address).is_err_and(refused))
}

/// A socket file, which is removed on drop unless another file has replaced it.
#[derive(Debug)]
pub(super) struct SocketFile {
    path: PathBuf,
    /// The device and inode numbers.
    identity: (u64, u64),
}

impl SocketFile {
    fn at(path: &Path) -> io::Result<Self> {
        Ok(Self {
            // The process may change its working directory.
            path: std::path::absolute(path)?,
            identity: identity(path)?,
        })
    }
}

fn identity(path: &Path) -> io::Result<(u64, u64)> {
    let found = path.symlink_metadata()?;
    Ok((found.dev(), found.ino()))
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if identity(&self.path).is_ok_and(|found| found == self.identity)
            && let Err(error) = std::fs::remove_file(&self.path)
        {
            log::warn!(path:% = self.path.display(), error:%; "cannot remove a socket file");
        }
    }
}

/// Formats the address of a Unix socket as [`Listener::bind`](super::Listener::bind) takes it.
pub(super) fn format_address(address: &SockAddr) -> io::Result<String> {
    Ok(match address.as_abstract_namespace() {
        Some(name) => format!("@{}", String::from_utf8_lossy(name)),
        None => format!(
            "{FILE}{}",
            address.as_pathname().unwrap_or(Path::new("")).display()
        ),
    })
}
