//! Requests over HTTP and WebSocket, to the leader and through the follower.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};

use crate::cluster::{Cluster, PATIENCE, Run};

const REFERENCE: &str = include_str!("../../../../../docs/reference/http.md");

fn connect(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream
}

/// Sends a request and returns the response, or a stream up to its first event. `line` has the method and the path.
fn request(address: &str, line: &str, media_type: &str, body: &str) -> String {
    let mut stream = connect(address);
    let head = format!(
        "{line} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\ncontent-type: {media_type}\r\ncontent-length: {}\r\n\r\n",
        body.len()
    );
    // A node may refuse a request before it has read the body.
    drop(stream.write_all(&[head.as_bytes(), body.as_bytes()].concat()));
    let (mut stream, mut response) = (BufReader::new(stream), Vec::new());
    while let Ok(length @ 1..) = stream.read_until(b'\n', &mut response) {
        if response[response.len() - length..].starts_with(b"data:") {
            break;
        }
    }
    String::from_utf8_lossy(&response).into_owned()
}

/// Sends messages, and returns the text of as many responses.
fn websocket(address: &str, database: &str, messages: &[String]) -> String {
    let mut stream = BufReader::new(connect(address));
    let head = format!(
        "GET /{database} HTTP/1.1\r\nhost: {address}\r\nconnection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n\
         sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\nsec-websocket-protocol: hrana3\r\n\r\n"
    );
    stream.get_mut().write_all(head.as_bytes()).unwrap();
    let mut lines = (&mut stream).lines().map(Result::unwrap);
    assert!(lines.next().unwrap().contains("101"));
    lines.find(String::is_empty).unwrap();
    let mut text = String::new();
    for message in messages {
        let length = (message.len() as u64).to_be_bytes();
        let length = match message.len() {
            short @ ..126 => vec![0x80 | short as u8],
            126..65_536 => [&[0xfe], &length[6..]].concat(),
            _ => [&[0xff][..], &length].concat(),
        };
        drop(
            (stream.get_mut())
                .write_all(&[&[0x81], &*length, &[0; 4], message.as_bytes()].concat()),
        );
        match receive(&mut stream) {
            Some(response) => text += &String::from_utf8_lossy(&response),
            None => return text + r#"{"error":"closed"}"#,
        }
    }
    drop(stream.get_mut().shutdown(Shutdown::Both));
    text
}

/// Reads the frames of one message. Returns `None` if the connection closes.
fn receive(stream: &mut impl Read) -> Option<Vec<u8>> {
    let mut read = |count: usize| {
        let mut bytes = vec![0; count];
        stream.read_exact(&mut bytes).ok().map(|()| bytes)
    };
    let mut message = Vec::new();
    loop {
        let head = read(2)?;
        let length = match head[1] {
            126 => read(2)?,
            127 => read(8)?,
            short => vec![short],
        };
        let payload = read(length.iter().fold(0, |sum, it| sum << 8 | usize::from(*it)))?;
        match head[0] {
            0x88 => return None,
            0x89 | 0x8a => {}
            0x80.. => return Some([message, payload].concat()),
            _ => message.extend(payload),
        }
    }
}

fn list(item: &str, count: usize) -> String {
    vec![item; count].join(",")
}

/// JSON values of about `size` bytes that a parser may expand.
fn values(size: usize) -> [String; 4] {
    let members: Vec<_> = (0..size / 10).map(|it| format!(r#""{it}":0"#)).collect();
    [
        format!("[{}]", list(r#""""#, size / 3)),
        format!("[[{}]]", list("[]", size / 3)),
        format!("{{{}}}", members.join(",")),
        format!(
            r#"{{"requests":[{{"other":[{}],"type":"close"}}]}}"#,
            list("0", size / 2)
        ),
    ]
}

/// The paths in the reference's table of routes.
fn routes() -> Vec<&'static str> {
    let is_route = |line: &&str| {
        ["| `GET", "| `POST", "| `DELETE"]
            .iter()
            .any(|it| line.starts_with(it))
    };
    let cells = REFERENCE
        .lines()
        .filter(is_route)
        .filter_map(|it| it.split('|').nth(1));
    let mut paths: Vec<_> = (cells.flat_map(|it| it.split(['`', ' '])))
        .filter(|it| it.starts_with('/'))
        .collect();
    paths.sort_unstable();
    paths.dedup();
    paths
}

fn nodes(run: &Run<'_>) -> [String; 2] {
    [run.leader, run.follower].map(str::to_owned)
}

#[test]
fn every_route() {
    let mut cluster = Cluster::lock();
    for route in routes() {
        let method = match route {
            "/remove" => "DELETE",
            _ => "POST",
        };
        cluster.check(&format!("route {route}"), 2 << 20, |run| {
            let (nodes, bodies) = (nodes(run), values(run.size));
            move || {
                for (node, body) in nodes
                    .iter()
                    .flat_map(|it| bodies.iter().map(move |body| (it, body)))
                {
                    request(node, &format!("{method} {route}"), "application/json", body);
                }
                Ok(())
            }
        });
    }
    cluster.check("WebSocket messages", 2 << 20, |run| {
        let (nodes, bodies) = (nodes(run), values(run.size));
        move || {
            for (node, body) in nodes
                .iter()
                .flat_map(|it| bodies.iter().map(move |body| (it, body)))
            {
                let message = format!(
                    r#"{{"other":{body},"type":"request","request_id":1,"request":{body}}}"#
                );
                websocket(node, "probe", &[r#"{"type":"hello"}"#.to_owned(), message]);
            }
            Ok(())
        }
    });
    cluster.finish(25);
}

fn succeeded(response: &str) -> Result<(), String> {
    match response.find(r#""error":"#) {
        Some(at) => Err(response[at..].to_owned()),
        None if response.is_empty()
            || response.starts_with("HTTP") && !response.starts_with("HTTP/1.1 200") =>
        {
            Err(response.to_owned())
        }
        None => Ok(()),
    }
}

/// Builds JSON of a size.
type Json = fn(usize) -> String;

/// Hrana statements, each with a size.
fn statements() -> [(&'static str, usize, Json); 4] {
    [
        ("text", 3 << 20, |n| {
            format!(
                r#"{{"sql":"SELECT ?","args":[{{"type":"text","value":"{}"}}]}}"#,
                "x".repeat(n)
            )
        }),
        ("arguments", 20_000, |n| {
            format!(
                r#"{{"sql":"SELECT ?{n}","args":[{}]}}"#,
                list(r#"{"type":"null"}"#, n)
            )
        }),
        ("many rows", 100_000, |n| {
            format!(r#"{{"sql":"SELECT value, 1, 2, 3 FROM generate_series(1, {n})"}}"#)
        }),
        ("wide rows", 2_000, |n| {
            format!(r#"{{"sql":"SELECT hex(zeroblob(2500)) FROM generate_series(1, {n})"}}"#)
        }),
    ]
}

const STEP: &str = r#"{"condition":{"type":"not","cond":{"type":"not","cond":{"type":"is_autocommit"}}},"stmt":{"sql":"SELECT 1"}}"#;

#[test]
fn valid_requests() {
    let mut cluster = Cluster::lock();
    let mut check = |line: &str, name: &str, size, body: &dyn Fn(usize) -> String| {
        cluster.check(&format!("{line} with {name}"), size, |run| {
            let mut connection = run.connect();
            connection.execute("CREATE TABLE t(a)").unwrap();
            if line.starts_with("GET") {
                let fill = format!(
                    "INSERT INTO t SELECT zeroblob(4000) FROM generate_series(1, {})",
                    run.size
                );
                connection.execute(&fill).unwrap();
            }
            let (nodes, body) = (nodes(run), body(run.size));
            let line = line.replacen(" /", &format!(" /{}/", run.database), 1);
            let media_type = if line.ends_with("/load") {
                "text/plain"
            } else {
                "application/json"
            };
            move || {
                (nodes.iter()).try_for_each(|it| succeeded(&request(it, &line, media_type, &body)))
            }
        });
    };
    for route in [
        "execute?transaction",
        "request?transaction",
        "execute?queue&wait",
    ] {
        check(&format!("POST /db/{route}"), "statements", 20_000, &|n| {
            format!("[{}]", list(r#"["INSERT INTO t VALUES (?)",1]"#, n))
        });
    }
    for route in ["query", "query?associative&pretty&blob_array", "request"] {
        let line = format!("POST /db/{route}");
        check(&line, "many rows", 100_000, &|n| {
            format!(r#"["SELECT value, 1, 2, 3 FROM generate_series(1, {n})"]"#)
        });
        check(&line, "a large value", 3 << 20, &|n| {
            format!(r#"["SELECT zeroblob({n})"]"#)
        });
    }
    check("POST /db/execute", "RETURNING", 2_000, &|n| {
        format!(
            r#"["INSERT INTO t SELECT 1 FROM generate_series(1, {n}) RETURNING hex(zeroblob(1000))"]"#
        )
    });
    check("POST /db/load", "a script", 20_000, &|n| {
        format!("BEGIN;{}COMMIT;", "INSERT INTO t VALUES (1);".repeat(n))
    });
    for route in [
        "db/backup",
        "db/backup?fmt=sql",
        "db/backup?compress",
        "dump",
    ] {
        check(
            &format!("GET /{route}"),
            "a database",
            if route.contains("sql") || route == "dump" {
                3_000
            } else {
                10_000
            },
            &|_| String::new(),
        );
    }
    for (name, size, statement) in statements() {
        let execute = |n| {
            format!(
                r#"{{"requests":[{{"type":"execute","stmt":{}}},{{"type":"close"}}]}}"#,
                statement(n)
            )
        };
        check("POST /v3/pipeline", name, size, &execute);
        check("POST /v3/cursor", name, size, &|n| {
            format!(r#"{{"batch":{{"steps":[{{"stmt":{}}}]}}}}"#, statement(n))
        });
        check("POST /v1/execute", name, size, &|n| {
            format!(r#"{{"stmt":{}}}"#, statement(n))
        });
    }
    check("POST /v1/batch", "steps", 20_000, &|n| {
        format!(
            r#"{{"batch":{{"steps":[{}]}}}}"#,
            list(r#"{"stmt":{"sql":"SELECT 1"}}"#, n)
        )
    });
    check("POST /v3/cursor", "steps", 20_000, &|n| {
        format!(r#"{{"batch":{{"steps":[{}]}}}}"#, list(STEP, n))
    });
    for request in [
        r#"{"type":"describe","sql":"SELECT 1"}"#,
        r#"{"type":"sequence","sql":"SELECT 1"}"#,
        r#"{"type":"get_autocommit"}"#,
        r#"{"type":"store_sql","sql_id":1,"sql":"SELECT 1"},{"type":"close_sql","sql_id":1}"#,
        r#"{"type":"batch","batch":{"steps":[{"stmt":{"sql":"SELECT 1"}}]}}"#,
    ] {
        let name = request.split('"').nth(3).unwrap();
        check("POST /v3/pipeline", name, 10_000, &|n| {
            format!(
                r#"{{"requests":[{},{{"type":"close"}}]}}"#,
                list(request, n)
            )
        });
    }
    let mut check = |name: &str, size, requests: &dyn Fn(usize) -> Vec<String>| {
        cluster.check(&format!("WebSocket with {name}"), size, |run| {
            let open = r#"{"type":"open_stream","stream_id":1}"#.to_owned();
            let requests = [open].into_iter().chain(requests(run.size));
            let mut messages = vec![r#"{"type":"hello"}"#.to_owned()];
            messages.extend(
                requests.map(|it| format!(r#"{{"type":"request","request_id":1,"request":{it}}}"#)),
            );
            let (nodes, database) = (nodes(run), run.database.to_owned());
            move || {
                (nodes.iter()).try_for_each(|it| succeeded(&websocket(it, &database, &messages)))
            }
        });
    };
    for (name, size, statement) in statements() {
        check(name, size, &|n| {
            vec![format!(
                r#"{{"type":"execute","stream_id":1,"stmt":{}}}"#,
                statement(n)
            )]
        });
    }
    check("steps", 8_000, &|n| {
        vec![format!(
            r#"{{"type":"batch","stream_id":1,"batch":{{"steps":[{}]}}}}"#,
            list(STEP, n)
        )]
    });
    check("a cursor", 20_000, &|n| {
        vec![
            format!(
                r#"{{"type":"open_cursor","stream_id":1,"cursor_id":1,"batch":{{"steps":[{}]}}}}"#,
                list(STEP, n)
            ),
            r#"{"type":"fetch_cursor","cursor_id":1,"max_count":1000000}"#.to_owned(),
        ]
    });
    cluster.finish(40);
}
