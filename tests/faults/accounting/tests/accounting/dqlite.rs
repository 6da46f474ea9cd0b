//! Requests of the dqlite protocol.

use std::io::{self, BufReader, Read, Write};
use std::net::TcpStream;

use bytes::BytesMut;
use ferrolite_wire::{Header, Request, Value, Version};

use crate::cluster::{Cluster, PATIENCE};

const FAILURE: u8 = 0;
const ROWS: u8 = 7;
const TRANSFER: u8 = 17;
/// The end of a message of rows that another follows.
const MORE_ROWS: [u8; 8] = [0xee; 8];

/// A blocking client.
pub struct Connection(BufReader<TcpStream>);

impl Connection {
    pub fn new(address: &str) -> Self {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.write_all(&Version::One.encode()).unwrap();
        Self(BufReader::new(stream))
    }

    pub fn open(address: &str, database: &str) -> Self {
        let mut connection = Self::new(address);
        let open = Request::Open {
            name: database.to_owned(),
            flags: 0,
            vfs: String::new(),
        };
        connection.call(&open).unwrap();
        connection
    }

    fn receive(&mut self) -> io::Result<(u8, Vec<u8>)> {
        let mut word = [0; 8];
        self.0.read_exact(&mut word)?;
        let header = Header::decode(word);
        let mut body = vec![0; header.body_len_bytes() as usize];
        self.0.read_exact(&mut body)?;
        Ok((header.kind, body))
    }

    /// Returns the body of the last message of the response, or the message of a failure.
    fn response(&mut self) -> Result<Vec<u8>, String> {
        loop {
            match self.receive().map_err(|error| error.to_string())? {
                (FAILURE, body) => return Err(String::from_utf8_lossy(&body[8..]).into_owned()),
                (ROWS, body) if body.ends_with(&MORE_ROWS) => {}
                (_, body) => return Ok(body),
            }
        }
    }

    pub fn call(&mut self, request: &Request) -> Result<Vec<u8>, String> {
        let sent = self.0.get_mut().write_all(&encoded(request));
        sent.map_err(|error| error.to_string())?;
        self.response()
    }

    pub fn execute(&mut self, sql: &str) -> Result<(), String> {
        let (sql, params) = (sql.to_owned(), Vec::new());
        self.call(&Request::ExecSql { db: 0, sql, params })
            .map(drop)
    }

    pub fn query(&mut self, sql: &str, params: Vec<Value>) -> Result<Vec<u8>, String> {
        let sql = sql.to_owned();
        self.call(&Request::QuerySql { db: 0, sql, params })
    }

    /// Returns the values of the only column of `from`.
    pub fn names(&mut self, column: &str, from: &str) -> Vec<String> {
        let sql = format!("SELECT '<' || group_concat(DISTINCT {column}) || '>' AS n FROM {from}");
        let body = self.query(&sql, Vec::new()).unwrap();
        let text = String::from_utf8_lossy(&body);
        let list = text.split_once('<').unwrap().1.rsplit_once('>').unwrap().0;
        list.split(',').map(str::to_owned).collect()
    }
}

fn encoded(request: &Request) -> BytesMut {
    let mut message = BytesMut::new();
    request.encode(&mut message).unwrap();
    message
}

/// Bodies of about `size` bytes that a decoder may read as long text or as long lists.
fn bodies(size: usize) -> [Vec<u8>; 4] {
    let words = size / 8;
    let text = [b"x".repeat(words * 8), vec![0; 64]].concat();
    let count = words / 9 * 8;
    let mut parameters = [
        vec![0; 8],
        (count as u32).to_le_bytes().to_vec(),
        vec![3; count],
        vec![0; 4],
    ]
    .concat();
    parameters.extend(b"x\0\0\0\0\0\0\0".repeat(count));
    let list = [
        vec![0; 8],
        (words as u64).to_le_bytes().to_vec(),
        vec![0; words * 8],
    ]
    .concat();
    [[vec![0; 8], text.clone()].concat(), text, parameters, list]
}

/// Sends a message of any content, and waits for the first response or the end of the connection.
fn send(connection: &mut Connection, kind: u8, schema: u8, body: &[u8]) -> Option<String> {
    let words = (body.len() / 8) as u32;
    let mut message = [
        &Header {
            words,
            kind,
            schema,
        }
        .encode(),
        body,
        // Some types have no response.
        &encoded(&Request::Leader),
    ]
    .concat();
    if kind == TRANSFER {
        // Without a target, the leader would wait for another voter.
        message[Header::LEN_BYTES] = 9;
    }
    drop(connection.0.get_mut().write_all(&message));
    match connection.receive() {
        Ok((FAILURE, body)) => Some(String::from_utf8_lossy(&body).into_owned()),
        _ => None,
    }
}

#[test]
fn every_message_type() {
    let mut cluster = Cluster::lock();
    let leader = cluster.leader().to_owned();
    let is_known = |kind: &u8| {
        let failure = send(
            &mut Connection::open(&leader, "probe"),
            *kind,
            0,
            &[0xff; 8],
        );
        !failure.is_some_and(|it| it.contains("unrecognized request type"))
    };
    let kinds: Vec<u8> = (0..=u8::MAX).filter(is_known).collect();
    assert!(kinds.len() < 100, "{kinds:?}");
    for kind in kinds {
        cluster.check(&format!("message type {kind}"), 10 << 20, |run| {
            let shapes = bodies(run.size).into_iter().zip([0, 0, 1, 0]);
            let messages: Vec<_> = shapes.map(|it| (run.connect(), it)).collect();
            move || {
                for (mut connection, (body, schema)) in messages {
                    send(&mut connection, kind, schema, &body);
                }
                Ok(())
            }
        });
    }
    cluster.finish(30);
}

#[test]
fn valid_requests() {
    let mut cluster = Cluster::lock();
    let insert = |params: Vec<Value>| Request::ExecSql {
        db: 0,
        sql: format!(
            "INSERT INTO t VALUES {}",
            vec!["(?)"; params.len()].join(",")
        ),
        params,
    };
    let prepare = |sql: String| Request::Prepare {
        db: 0,
        sql,
        with_tail: false,
    };
    type Requests<'a> = &'a dyn Fn(usize, &str) -> Vec<Request>;
    let cases: [(&str, usize, Requests<'_>); 8] = [
        ("text parameter", 40 << 20, &|n, _| {
            vec![insert(vec![Value::Text("x".repeat(n))])]
        }),
        ("blob parameter", 40 << 20, &|n, _| {
            vec![insert(vec![Value::Blob(vec![1; n].into())])]
        }),
        ("medium parameters", 40 << 20, &|n, _| {
            vec![insert(vec![Value::Text("x".repeat(n / 400)); 400])]
        }),
        ("many parameters", 20_000, &|n, _| {
            vec![insert(vec![Value::Integer(1); n])]
        }),
        ("pipelined requests", 600_000, &|n, _| {
            vec![insert(vec![Value::Text("x".repeat(n))]); 80]
        }),
        ("unfinalized statements", 4_000, &|n, _| {
            (0..n)
                .map(|it| prepare(format!("SELECT * FROM t WHERE a = {it} ORDER BY -a")))
                .collect()
        }),
        ("long prepared statements", 600_000, &|n, _| {
            vec![prepare(format!("SELECT '{}'", "x".repeat(n))); 40]
        }),
        ("dump", 10_000, &|n, name| {
            let sql = format!("INSERT INTO t SELECT zeroblob(4000) FROM generate_series(1, {n})");
            vec![
                Request::ExecSql {
                    db: 0,
                    sql,
                    params: Vec::new(),
                },
                Request::Dump {
                    name: name.to_owned(),
                },
            ]
        }),
    ];
    for (name, size, requests) in cases {
        cluster.check(name, size, |run| {
            let mut connection = run.connect();
            connection.execute("CREATE TABLE t(a)").unwrap();
            let messages: Vec<_> = requests(run.size, run.database)
                .iter()
                .map(encoded)
                .collect();
            move || {
                let mut stream = connection.0.get_ref().try_clone().unwrap();
                std::thread::scope(|scope| {
                    scope.spawn(|| messages.iter().try_for_each(|it| stream.write_all(it)));
                    let outcomes: Vec<_> = messages
                        .iter()
                        .map(|_| connection.response().map(drop))
                        .collect();
                    outcomes.into_iter().collect()
                })
            }
        });
    }
    cluster.check("connections", 400, |run| {
        run.connect()
            .execute("CREATE TABLE t AS SELECT zeroblob(3000) AS a FROM generate_series(1, 50)")
            .unwrap();
        let (count, leader, database) = (
            run.size.min(400),
            run.leader.to_owned(),
            run.database.to_owned(),
        );
        move || {
            let mut connections: Vec<_> = (0..count)
                .map(|_| Connection::open(&leader, &database))
                .collect();
            (connections.iter_mut()).try_for_each(|it| it.execute("SELECT max(a) FROM t"))
        }
    });
    cluster.finish(9);
}
