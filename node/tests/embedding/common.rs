//! Helpers for the tests of embedded nodes.

use std::io::{Read, Write};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::process::Command;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use ferrolite_wire::{Progress, Request, Response, Version, decode_response, take_message};

/// The timeout for any operation.
const TIMEOUT: Duration = Duration::from_secs(60);
const ALONE: &str = "FERROLITE_TEST_ALONE";

/// Polls `look` until it returns a value.
pub fn eventually<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(begun.elapsed() < TIMEOUT, "not in time: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Runs the test `name` alone in a child process. Returns whether this is that process.
pub fn is_alone(name: &str) -> bool {
    if std::env::var_os(ALONE).is_some() {
        return true;
    }
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args([name, "--exact", "--nocapture"]).env(ALONE, name);
    let output = test.output().unwrap();
    let (said, also) = (&output.stdout, &output.stderr);
    assert!(
        output.status.success() && String::from_utf8_lossy(said).contains(" 1 passed"),
        "{}{}",
        String::from_utf8_lossy(said),
        String::from_utf8_lossy(also)
    );
    false
}

/// Connects to an abstract Unix socket, `@NAME`.
pub fn connect(address: &str) -> std::io::Result<UnixStream> {
    let name = address.strip_prefix('@').unwrap();
    UnixStream::connect_addr(&SocketAddr::from_abstract_name(name)?)
}

/// A client on a Unix socket.
pub struct Wire {
    pub stream: UnixStream,
    received: BytesMut,
}

impl Wire {
    /// Connects to `@NAME`, and sends the protocol version.
    pub fn open(address: &str) -> Self {
        let mut stream = connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.write_all(&Version::One.encode()).unwrap();
        Self {
            stream,
            received: BytesMut::new(),
        }
    }

    /// Sends a request, in one write.
    pub fn send(&mut self, request: &Request) -> std::io::Result<()> {
        let mut out = BytesMut::new();
        request.encode(&mut out).unwrap();
        self.stream.write_all(&out)
    }

    /// Reads the next response.
    pub fn next(&mut self) -> std::io::Result<Response> {
        loop {
            if let Progress::Message(header, body) =
                take_message(&mut self.received, 1 << 20).unwrap()
            {
                return Ok(decode_response(header, body).unwrap());
            }
            let mut bytes = [0; 4096];
            match self.stream.read(&mut bytes)? {
                0 => return Err(std::io::ErrorKind::UnexpectedEof.into()),
                read => self.received.extend_from_slice(&bytes[..read]),
            }
        }
    }

    /// Sends a request, and returns its response.
    pub fn call(&mut self, request: &Request) -> Response {
        self.send(request).unwrap();
        self.next().unwrap()
    }

    /// Opens the database `app`.
    pub fn open_database(&mut self) {
        let answer = self.call(&Request::Open {
            name: "app".to_owned(),
            flags: 0,
            vfs: String::new(),
        });
        assert!(matches!(answer, Response::Database { id: 0 }), "{answer:?}");
    }

    /// Runs statements.
    pub fn exec(&mut self, sql: &str) -> Response {
        self.call(&statement(sql))
    }
}

/// A request that runs statements on the first opened database.
pub fn statement(sql: &str) -> Request {
    Request::ExecSql {
        db: 0,
        sql: sql.to_owned(),
        params: Vec::new(),
    }
}
