//! A raw client protocol connection to one server, whether or not it is the leader.
//!
//! `ferrolite-client` finds the leader automatically and cancels its requests when it is dropped. With a raw
//! connection, a test chooses the server, pipelines requests, and can disconnect abruptly.

use std::os::fd::OwnedFd;

use bytes::BytesMut;
use ferrolite_client::{ErrorCode, Value};
use ferrolite_wire::{
    Progress, Request, Response, RowsBatch, Version, decode_response, take_message,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::WAIT_TIMEOUT;

const MAX_ANSWER_BYTES: u64 = 1 << 30;

/// A connection that has sent its protocol version.
#[derive(Debug)]
pub struct RawConnection {
    stream: TcpStream,
    received: BytesMut,
}

impl RawConnection {
    /// Connects.
    pub async fn open(address: &str) -> Self {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        stream.write_all(&Version::One.encode()).await.unwrap();
        Self {
            stream,
            received: BytesMut::new(),
        }
    }

    /// Uses a connected socket of any kind.
    pub async fn over(socket: OwnedFd) -> Self {
        let stream = std::net::TcpStream::from(socket);
        stream.set_nonblocking(true).unwrap();
        let mut stream = TcpStream::from_std(stream).unwrap();
        stream.write_all(&Version::One.encode()).await.unwrap();
        Self {
            stream,
            received: BytesMut::new(),
        }
    }

    /// Connects and opens a database, which gets ID 0.
    pub async fn open_database(address: &str, name: &str) -> Self {
        Self::open_with(address, name, "").await
    }

    /// Like [`open_database`](Self::open_database), with a VFS name: `stale` or `stale:MILLISECONDS` enables stale
    /// reads.
    pub async fn open_with(address: &str, name: &str, vfs: &str) -> Self {
        let mut connection = Self::open(address).await;
        let answer = connection.call(&open(name, vfs)).await;
        assert!(matches!(answer, Response::Database { id: 0 }), "{answer:?}");
        connection
    }

    /// Sends a request.
    pub async fn send(&mut self, request: &Request) {
        let mut out = BytesMut::new();
        request.encode(&mut out).unwrap();
        self.stream.write_all(&out).await.unwrap();
    }

    /// Receives the next response.
    ///
    /// # Errors
    /// Returns an error if the server closes the connection.
    pub async fn next(&mut self) -> std::io::Result<Response> {
        loop {
            match take_message(&mut self.received, MAX_ANSWER_BYTES).unwrap() {
                Progress::Message(header, body) => {
                    return Ok(decode_response(header, body).unwrap());
                }
                Progress::Partial { .. } => {}
            }
            let read = timeout(WAIT_TIMEOUT, self.stream.read_buf(&mut self.received)).await;
            if read.expect("the server answers in time")? == 0 {
                return Err(std::io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Sends a request and returns its first response.
    pub async fn call(&mut self, request: &Request) -> Response {
        self.send(request).await;
        self.next().await.unwrap()
    }

    /// Runs statements on the open database.
    pub async fn exec(&mut self, sql: &str) -> Response {
        self.call(&exec(sql)).await
    }

    /// Runs a query on the open database and returns all of its rows.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<Vec<Value>>, ErrorCode> {
        self.send(&query(sql)).await;
        let mut rows = Vec::new();
        loop {
            let batch = self.batch().await?;
            rows.extend(batch.rows);
            if !batch.more {
                return Ok(rows);
            }
        }
    }

    /// Receives the next response as rows or an error code.
    pub async fn rows(&mut self) -> Result<Vec<Vec<Value>>, ErrorCode> {
        Ok(self.batch().await?.rows)
    }

    async fn batch(&mut self) -> Result<RowsBatch, ErrorCode> {
        match self.next().await.unwrap() {
            Response::Rows(batch) => Ok(batch),
            Response::Failure { code, message } => {
                println!("{code}: {message}");
                Err(code)
            }
            other => panic!("rows were asked for, and came {other:?}"),
        }
    }
}

/// Builds a request that opens a database.
pub fn open(name: &str, vfs: &str) -> Request {
    Request::Open {
        name: name.to_owned(),
        flags: 0,
        vfs: vfs.to_owned(),
    }
}

/// Builds a request that runs statements.
pub fn exec(sql: &str) -> Request {
    Request::ExecSql {
        db: 0,
        sql: sql.to_owned(),
        params: Vec::new(),
    }
}

/// Builds a query request.
pub fn query(sql: &str) -> Request {
    Request::QuerySql {
        db: 0,
        sql: sql.to_owned(),
        params: Vec::new(),
    }
}

/// Returns whether a write has succeeded.
pub fn is_done(answer: &Response) -> bool {
    matches!(answer, Response::Result { .. })
}
