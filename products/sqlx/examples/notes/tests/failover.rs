//! Three processes of the example start together, and keep their notes when any one of them is killed.

#![allow(clippy::unwrap_used, missing_docs)]

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(120);

struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).unwrap();
    }
}

/// Repeats a request until it succeeds, and returns the response.
fn request(address: &str, method: &str, body: &str) -> String {
    let attempt = || {
        let (mut stream, mut response) = (TcpStream::connect(address)?, String::new());
        let length = body.len();
        write!(
            stream,
            "{method} /notes HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}"
        )?;
        stream.read_to_string(&mut response).map(|_| response)
    };
    let deadline = Instant::now() + PATIENCE;
    loop {
        match attempt() {
            Ok(response) if response.starts_with("HTTP/1.0 200") => return response,
            other => assert!(Instant::now() < deadline, "{other:?}"),
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn notes_survive_the_loss_of_each_process() {
    let root = tempfile::tempdir().unwrap();
    let listeners = [(); 6].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [a, b, c, web @ ..] = listeners.map(|it| it.local_addr().unwrap().to_string());
    let peers = [a, b, c].join(",");
    let start = |(id, listen): (usize, &String)| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_notes"));
        command.args([&id.to_string(), &peers, &format!("data-{id}"), listen]);
        Some(Process(command.current_dir(&root).spawn().unwrap()))
    };
    let mut processes: Vec<_> = (1..).zip(&web).map(start).collect();
    let survivors = web.iter().cycle().skip(1);
    for (((id, own), other), process) in (1..).zip(&web).zip(survivors).zip(&mut processes) {
        request(other, "GET", "");
        request(own, "POST", &format!("before {id}"));
        *process = None;
        request(other, "POST", &format!("without {id}"));
        *process = start((id, own));
    }
    for address in &web {
        let notes = request(address, "GET", "");
        for id in 1..=3 {
            assert_eq!(notes.matches(&format!("before {id}")).count(), 1);
            assert!(notes.contains(&format!("without {id}")));
        }
    }
}
