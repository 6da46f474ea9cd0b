//! Listening sockets: binding, socket activation and access control.
//!
//! A [`Listener`] is bound before the node exists, possibly by another process, so a node's listen address is
//! independent of its advertised address. TCP and Unix sockets differ only here: every accepted connection becomes
//! [the same kind of stream](super::stream::register).

use std::fs::Permissions;
use std::io::{self, ErrorKind};
use std::net::ToSocketAddrs;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use listenfd::ListenFd;
use socket2::{Domain, SockAddr, Socket, Type};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

use super::stream::{register, set_nodelay};
use crate::error::Error;

/// The listen backlog. The system caps it at its own maximum.
const BACKLOG: i32 = 4096;
/// The mode of a socket file: its owner and its group may connect.
const FILE_MODE: u32 = 0o660;
/// The address prefix of a socket in the file system.
const FILE: &str = "unix:";

/// A bound socket on which a node accepts connections. Because it is bound first, a program can learn the address, and
/// that it is free, before the node starts. See [`NodeBuilder::listen`](crate::NodeBuilder::listen).
///
/// The socket is closed, and its file removed, when the node has stopped and no clone is left.
#[derive(Debug, Clone)]
pub struct Listener {
    bound: Arc<Bound>,
    own_process_only: bool,
}

#[derive(Debug)]
struct Bound {
    /// Dropped before the socket is closed, so that no client finds a file without a listener.
    _file: Option<SocketFile>,
    socket: Socket,
    is_unix: bool,
    address: String,
}

impl Listener {
    /// Listens on `HOST:PORT`, `unix:PATH`, or the abstract Unix socket `@NAME`. With port 0, or `@` alone, the system
    /// chooses the port or the name.
    ///
    /// The owner and the group of a socket at `PATH` may connect to it (mode 0660). A stale socket file left by a dead
    /// process is replaced.
    ///
    /// # Errors
    /// Returns an error if the address is in use, or this process may not bind it.
    pub fn bind(on: &str) -> Result<Self, Error> {
        let listener = if let Some(path) = on.strip_prefix(FILE) {
            bind_file(Path::new(path)).and_then(|(socket, file)| Self::of(socket, Some(file)))
        } else if let Some(name) = on.strip_prefix('@') {
            bind_name(name).and_then(|socket| Self::of(socket, None))
        } else {
            return Self::tcp(on);
        };
        listener.map_err(|source| Error::Listen {
            address: on.to_owned(),
            source: match source.kind() {
                // The usual hint for this error kind is about ports.
                ErrorKind::PermissionDenied => {
                    io::Error::other("no permission to create a socket at this path")
                }
                _ => source,
            },
        })
    }

    /// Listens on `HOST:PORT`, and accepts no other address form.
    pub(crate) fn tcp(on: &str) -> Result<Self, Error> {
        let found = on.to_socket_addrs().map_err(|error| match error.kind() {
            ErrorKind::InvalidInput => error,
            // A name that does not resolve yet is not an address of this machine.
            _ => io::Error::new(ErrorKind::AddrNotAvailable, error),
        });
        let bound = found.and_then(|found| std::net::TcpListener::bind(found.as_slice()));
        let listener = bound.and_then(|socket| Self::of(socket.into(), None));
        listener.map_err(|source| Error::Listen {
            address: on.to_owned(),
            source,
        })
    }

    /// Adopts a listening TCP or Unix socket that is already bound.
    ///
    /// # Errors
    /// Returns an error if the descriptor is not such a socket.
    pub fn adopt(socket: OwnedFd) -> Result<Self, Error> {
        let given = format!("descriptor {}", socket.as_raw_fd());
        Self::of(socket.into(), None).map_err(|source| Error::Listen {
            address: given,
            source,
        })
    }

    /// Returns the listeners that systemd has passed to this process ([socket activation]), if any. They are returned
    /// only once, and the variables `LISTEN_FDS` and `LISTEN_PID` are removed from the environment, so call this before
    /// starting threads that read the environment.
    ///
    /// [socket activation]: https://www.freedesktop.org/software/systemd/man/latest/sd_listen_fds.html
    ///
    /// # Errors
    /// Returns an error if one of the descriptors is not a listening socket.
    pub fn systemd() -> Result<Vec<Self>, Error> {
        let mut given = ListenFd::from_env();
        let mut take = |index| -> io::Result<Option<OwnedFd>> {
            // `ListenFd` checks a socket's type before handing it over, and keeps one of another type.
            match given.take_unix_listener(index) {
                Ok(socket) => Ok(socket.map(Into::into)),
                Err(_) => Ok(given.take_tcp_listener(index)?.map(Into::into)),
            }
        };
        let mut listeners = Vec::new();
        let failed = |source| Error::Listen {
            address: "the socket passed by systemd".to_owned(),
            source,
        };
        // `take` returns `None` after the last socket.
        while let Some(socket) = take(listeners.len()).map_err(failed)? {
            listeners.push(Self::adopt(socket)?);
        }
        Ok(listeners)
    }

    fn of(socket: Socket, file: Option<SocketFile>) -> io::Result<Self> {
        let invalid = |what| io::Error::new(ErrorKind::InvalidInput, what);
        if socket.r#type()? != Type::STREAM || !socket.is_listener()? {
            return Err(invalid("it is not a listening socket"));
        }
        let name = socket.local_addr()?;
        let address = match name.as_socket() {
            Some(address) => address.to_string(),
            None if name.is_unix() => format_address(&name),
            None => return Err(invalid("it is neither a TCP nor a Unix socket")),
        };
        socket.set_cloexec(true)?;
        socket.set_nonblocking(true)?;
        let bound = Bound {
            _file: file,
            socket,
            is_unix: name.is_unix(),
            address,
        };
        Ok(Self {
            bound: Arc::new(bound),
            own_process_only: false,
        })
    }

    /// The actual address, in the form that [`bind`](Self::bind) takes.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.bound.address
    }

    /// Immediately closes connections from other processes. This has no effect on a TCP listener, because only Unix
    /// sockets identify the peer process.
    #[must_use]
    pub fn own_process_only(mut self) -> Self {
        self.own_process_only = self.bound.is_unix;
        self
    }

    /// The port, if it has one.
    pub(crate) fn port(&self) -> Option<u16> {
        let address: std::net::SocketAddr = self.address().parse().ok()?;
        Some(address.port())
    }

    /// Starts accepting connections. Must be called inside the runtime that serves them.
    pub(crate) fn open(self) -> io::Result<Acceptor> {
        let socket = self.bound.socket.try_clone()?;
        let is_file = self.bound.is_unix && self.address().starts_with(FILE);
        let is_local = is_file || self.own_process_only;
        let accepting = if self.bound.is_unix {
            Accepting::Unix {
                socket: UnixListener::from_std(socket.into())?,
                own_process_only: self.own_process_only,
            }
        } else {
            Accepting::Tcp(TcpListener::from_std(socket.into())?)
        };
        Ok(Acceptor {
            _bound: self.bound,
            accepting,
            is_local,
        })
    }
}

/// A [`Listener`] that is registered with a runtime.
pub(crate) struct Acceptor {
    _bound: Arc<Bound>,
    accepting: Accepting,
    is_local: bool,
}

enum Accepting {
    Tcp(TcpListener),
    Unix {
        socket: UnixListener,
        own_process_only: bool,
    },
}

impl Acceptor {
    /// Whether the operating system controls who may connect: by the file mode, or because only this process is
    /// accepted.
    pub(crate) fn is_local(&self) -> bool {
        self.is_local
    }

    /// Accepts the next connection.
    pub(crate) async fn accept(&self) -> io::Result<TcpStream> {
        match &self.accepting {
            Accepting::Tcp(socket) => {
                let (stream, _) = socket.accept().await?;
                set_nodelay(&stream);
                Ok(stream)
            }
            Accepting::Unix {
                socket,
                own_process_only,
            } => loop {
                let (stream, _) = socket.accept().await?;
                if !own_process_only || is_of_this_process(&stream)? {
                    return register(stream.into_std()?.into());
                }
                log::debug!("closed a connection from another process");
            },
        }
    }
}

fn is_of_this_process(stream: &UnixStream) -> io::Result<bool> {
    // A process that is not visible to this one has pid 0.
    let from = stream.peer_cred()?.pid().unwrap_or(0);
    Ok(u32::try_from(from).is_ok_and(|from| from == std::process::id()))
}

fn unix_socket() -> io::Result<Socket> {
    // Non-blocking, because connecting to a busy listener would otherwise wait.
    Socket::new(Domain::UNIX, Type::STREAM.nonblocking(), None)
}

fn bind_unix(address: &SockAddr) -> io::Result<Socket> {
    let socket = unix_socket()?;
    socket.bind(address)?;
    Ok(socket)
}

/// Listens on an abstract socket.
fn bind_name(name: &str) -> io::Result<Socket> {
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
fn bind_file(path: &Path) -> io::Result<(Socket, SocketFile)> {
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
struct SocketFile {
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

/// Formats the address of a Unix socket as [`Listener::bind`] takes it.
fn format_address(address: &SockAddr) -> String {
    match address.as_abstract_namespace() {
        Some(name) => format!("@{}", String::from_utf8_lossy(name)),
        None => format!(
            "{FILE}{}",
            address.as_pathname().unwrap_or(Path::new("")).display()
        ),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// A socket file is accessible to its owner and group, exists as long as its listener, and is never taken from
    /// another owner.
    #[test]
    fn a_socket_file_lives_as_long_as_its_listener() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("node.sock");
        let on = format!("unix:{}", path.display());
        // The standard library leaves the file behind, as a killed process does.
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
        assert!(path.exists());

        let listener = Listener::bind(&on).unwrap();
        assert_eq!(listener.address(), on);
        let mode = path.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, FILE_MODE);
        let refused = Listener::bind(&on).unwrap_err().to_string();
        assert!(refused.contains("in use"), "{refused}");
        let clone = listener.clone();
        drop(listener);
        assert!(path.exists());
        drop(clone);
        assert!(!path.exists());

        // Another file replaces the socket.
        let listener = Listener::bind(&on).unwrap();
        std::fs::remove_file(&path).unwrap();
        std::fs::write(&path, "something else").unwrap();
        drop(listener);
        assert!(path.exists());
        let refused = Listener::bind(&on).unwrap_err().to_string();
        assert!(refused.contains("not a socket"), "{refused}");
        assert!(path.exists(), "it is nobody's to remove");
    }

    /// The error for a name that does not resolve, perhaps only temporarily, explains how to start the node anyway.
    #[test]
    fn a_name_without_an_address() {
        // The label is too long for DNS, so no query is sent.
        let name = format!("{}:9001", "a".repeat(64));
        let refused = Listener::bind(&name).unwrap_err().to_string();
        assert!(refused.contains("--listen 0.0.0.0:9001"), "{refused}");
    }

    /// An adopted socket reports its address in the form that `bind` accepts.
    #[test]
    fn adopted_sockets() {
        let tcp = std::net::TcpListener::bind("[::1]:0")
            .or_else(|_| std::net::TcpListener::bind("127.0.0.1:0"))
            .unwrap();
        let address = tcp.local_addr().unwrap();
        let listener = Listener::adopt(tcp.into()).unwrap();
        assert_eq!(listener.address(), address.to_string());
        assert_eq!(listener.port(), Some(address.port()));

        let chosen = Listener::bind("@").unwrap();
        assert!(chosen.address().len() > 1, "{}", chosen.address());
        Listener::bind(chosen.address()).unwrap_err();
        let given = chosen.bound.socket.try_clone().unwrap();
        assert_eq!(
            Listener::adopt(given.into()).unwrap().address(),
            chosen.address()
        );

        let deaf = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        Listener::adopt(deaf.into()).unwrap_err();
        let (one, _other) = std::os::unix::net::UnixStream::pair().unwrap();
        Listener::adopt(one.into()).unwrap_err();
        Listener::adopt(std::fs::File::open("/dev/null").unwrap().into()).unwrap_err();
    }
}
