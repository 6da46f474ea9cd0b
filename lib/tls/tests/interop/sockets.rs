//! Loopback connections to external TLS clients and servers.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread;

use ferrolite_tls::rustls::{ClientConnection, ServerConnection, StreamOwned};
use ferrolite_tls::{Credentials, server_name};

/// Serves one connection: reads a line, responds with `heard LINE` and closes.
pub fn serve_once(credentials: &Credentials) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let config = credentials.server();
    // If the peer never connects, the thread ends with the test process.
    thread::spawn(move || -> std::io::Result<()> {
        let (socket, _) = listener.accept()?;
        let connection = ServerConnection::new(config).expect("a server");
        let mut stream = BufReader::new(StreamOwned::new(connection, socket));
        let mut line = String::new();
        stream.read_line(&mut line)?;
        let stream = stream.get_mut();
        stream.write_all(format!("heard {line}").as_bytes())?;
        stream.conn.send_close_notify();
        stream.flush()
    });
    address
}

/// Sends a line to a server and returns the response line.
pub fn ask(credentials: &Credentials, address: &str, line: &str) -> std::io::Result<String> {
    let name = server_name(address).unwrap();
    let connection = ClientConnection::new(credentials.client(), name).unwrap();
    let socket = TcpStream::connect(address)?;
    let mut stream = BufReader::new(StreamOwned::new(connection, socket));
    stream.get_mut().write_all(line.as_bytes())?;
    let mut answer = String::new();
    stream.read_line(&mut answer)?;
    Ok(answer)
}

/// An external server process, which is killed on drop.
pub struct Server {
    child: Child,
    _output: BufReader<ChildStdout>,
    pub address: String,
}

impl Server {
    /// Starts a server that prints `ACCEPT ADDRESS` once it is listening.
    pub fn start(command: &mut Command) -> Self {
        let command = command.stdin(Stdio::null()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        let mut line = String::new();
        let address = loop {
            line.clear();
            assert!(
                output.read_line(&mut line).unwrap() > 0,
                "it does not listen"
            );
            if let Some(address) = line.strip_prefix("ACCEPT ") {
                break address.trim().to_owned();
            }
        };
        Self {
            child,
            _output: output,
            address,
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        self.child.wait().unwrap();
    }
}

/// Runs an external client with this input and returns its output.
pub fn run_client(command: &mut Command, input: &str) -> String {
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(input.as_bytes()).unwrap();
    let mut output = String::new();
    let mut stdout = child.stdout.take().unwrap();
    stdout.read_to_string(&mut output).unwrap();
    child.wait().unwrap();
    output
}

pub fn path(path: &Path) -> &str {
    path.to_str().unwrap()
}
