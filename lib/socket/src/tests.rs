//! Tests of sockets, with and without TLS.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use ferrolite_tls::rustls::{ClientConnection, ServerConnection};
use ferrolite_tls::{Credentials, Files, server_name, shared};
use rustix::process::{Signal, getpid, kill_process};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

use super::*;

/// Small kernel buffers, which fill up quickly.
const SYSTEM_BYTES: usize = 32 << 10;

async fn streams() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (one, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
    let (one, other) = (one.unwrap(), accepted.unwrap().0);
    for socket in [SockRef::from(&one), SockRef::from(&other)] {
        socket.set_send_buffer_size(SYSTEM_BYTES).unwrap();
        socket.set_recv_buffer_size(SYSTEM_BYTES).unwrap();
    }
    (one, other)
}

fn credentials() -> Credentials {
    let directory = tempfile::tempdir().unwrap();
    let day = Duration::from_secs(24 * 60 * 60);
    let issued = shared(&["localhost".to_owned()], day).unwrap();
    let path = |name| directory.path().join(name);
    let files = Files {
        certificate: path("cert.pem"),
        key: path("key.pem"),
        trusted: path("cert.pem"),
    };
    std::fs::write(&files.certificate, &issued.certificate).unwrap();
    std::fs::write(&files.key, issued.key.as_bytes()).unwrap();
    Credentials::read(files).unwrap()
}

/// Returns one plaintext socket pair and one TLS socket pair.
async fn pairs() -> [(Socket, Socket); 2] {
    let (one, other) = streams().await;
    let clear = (Socket::new(one), Socket::new(other));
    let (one, other) = streams().await;
    let credentials = credentials();
    let name = server_name("localhost:1").unwrap();
    let client = ClientConnection::new(credentials.client(), name).unwrap();
    let server = ServerConnection::new(credentials.server()).unwrap();
    let (one, other) = (Socket::secure(one, client), Socket::secure(other, server));
    let (here, there) = tokio::join!(one.handshake(None), other.handshake(None));
    here.unwrap();
    there.unwrap();
    assert_eq!(one.certificates(), other.certificates());
    assert_eq!(one.certificates().len(), 1);
    [clear, (one, other)]
}

async fn answer(socket: &Socket, bytes: &mut BytesMut) {
    if !socket.busy_poll(bytes) {
        assert!(socket.read(bytes).await.unwrap() > 0);
    }
}

/// Messages of any size arrive in both directions, whether early, late or without polling, on attached and detached
/// sockets.
#[tokio::test]
async fn messages_arrive_detached_and_attached() {
    for (one, other) in pairs().await {
        let mut received = BytesMut::new();
        for round in 0..200_usize {
            let sent = vec![u8::try_from(round % 251).unwrap(); 1 + (round % 7) * 3000];
            let (from, to) = if round % 2 == 0 {
                (&one, &other)
            } else {
                (&other, &one)
            };
            // Some messages are preceded by an unsuccessful poll.
            if round % 3 == 0 {
                assert!(!to.busy_poll(&mut received));
            }
            from.write_all(&sent).await.unwrap();
            while received.len() < sent.len() {
                answer(to, &mut received).await;
            }
            assert!(received.split() == sent);
            assert!(to.is_quiet());
        }
    }
}

/// A detached socket can write more than the kernel buffers hold.
#[tokio::test]
async fn a_detached_socket_waits_for_buffer_space() {
    for (one, other) in pairs().await {
        let mut received = BytesMut::new();
        other.write_all(b"a").await.unwrap();
        answer(&one, &mut received).await;
        let sent: Vec<u8> = (0..1_u32 << 20).map(|n| n.to_le_bytes()[1]).collect();
        let (written, ()) = tokio::join!(one.write_all(&sent), async {
            received.clear();
            while received.len() < sent.len() {
                assert!(other.read(&mut received).await.unwrap() > 0);
            }
        });
        written.unwrap();
        assert!(received == sent);
    }
}

/// An empty write succeeds, as needed for the empty last part of a response.
#[tokio::test]
async fn nothing_can_be_written() {
    for (one, other) in pairs().await {
        one.write_all(b"").await.unwrap();
        assert!(other.is_quiet());
    }
}

/// The end of the stream is seen after a short read, whether the peer closed before or after that read.
#[tokio::test]
async fn eof_is_seen_after_the_last_message() {
    for ends_before in [false, true] {
        for (one, other) in pairs().await {
            let mut received = BytesMut::with_capacity(4096);
            other.write_all(b"last").await.unwrap();
            let mut other = Some(other);
            if ends_before {
                other = None;
            }
            while received.len() < 4 {
                assert!(one.read(&mut received).await.unwrap() > 0);
            }
            drop(other);
            // `is_quiet` detects the close before the runtime does.
            assert!(!one.is_quiet());
            assert_eq!(one.read(&mut received).await.unwrap(), 0);
            assert!(received == b"last"[..]);
        }
    }
}

/// Polling, reading and `is_quiet` all handle the end of the stream.
#[tokio::test]
async fn the_end_is_seen() {
    for (one, other) in pairs().await {
        let mut received = BytesMut::new();
        drop(other);
        assert!(!one.busy_poll(&mut received));
        assert_eq!(one.read(&mut received).await.unwrap(), 0);
        assert!(!one.is_quiet());
        assert!(received.is_empty());
    }
}

/// The socket works as a tokio stream, as HTTP requires.
#[tokio::test]
async fn a_stream_like_any_other() {
    for (mut one, mut other) in pairs().await {
        let sent: Vec<u8> = (0..1_u32 << 18).map(|n| n.to_le_bytes()[1]).collect();
        let writing = async {
            AsyncWriteExt::write_all(&mut one, &sent).await.unwrap();
            one.shutdown().await.unwrap();
            let mut back = String::new();
            one.read_to_string(&mut back).await.unwrap();
            assert_eq!(back, "thanks");
        };
        let reading = async {
            let mut received = Vec::new();
            other.read_to_end(&mut received).await.unwrap();
            assert!(received == sent);
            AsyncWriteExt::write_all(&mut other, b"thanks")
                .await
                .unwrap();
            other.shutdown().await.unwrap();
        };
        tokio::join!(writing, reading);
    }
}

/// Vectored writes from any thread arrive in order, as messages between nodes require.
#[tokio::test]
async fn pieces_arrive_in_order() {
    for (one, other) in pairs().await {
        let one = Arc::new(one);
        let pieces = [vec![1; 10], vec![], vec![2; 300_000], vec![3; 7]];
        let all = pieces.concat();
        let writing = Arc::clone(&one);
        let thread = std::thread::spawn(move || {
            let mut written = 0;
            for _ in 0..20 {
                let pieces: Vec<_> = pieces.iter().map(|piece| IoSlice::new(piece)).collect();
                match writing.try_write(&pieces) {
                    // Bytes that were not accepted are not sent later.
                    Ok(len) => written += len,
                    Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock),
                }
                if written > 0 {
                    break;
                }
            }
            written
        });
        let written = tokio::task::spawn_blocking(|| thread.join().unwrap())
            .await
            .unwrap();
        assert!(written > 0);
        one.write_all(&[]).await.unwrap();
        let mut received = BytesMut::new();
        while received.len() < written {
            assert!(other.read(&mut received).await.unwrap() > 0);
        }
        assert!(all.starts_with(&received));
    }
}

#[tokio::test]
async fn a_stream_takes_several_pieces_at_once() {
    for (mut one, mut other) in pairs().await {
        assert!(tokio::io::AsyncWrite::is_write_vectored(&one));
        let pieces = [b"head".as_slice(), b"", b"body"].map(IoSlice::new);
        assert_eq!(one.write_vectored(&pieces).await.unwrap(), 8);
        one.flush().await.unwrap();
        let mut received = [0; 8];
        other.read_exact(&mut received).await.unwrap();
        assert_eq!(&received, b"headbody");
    }
}

/// `write_now` reports success only if all bytes were sent.
#[tokio::test]
async fn at_once_or_not_at_all() {
    for (one, other) in pairs().await {
        one.writable().await.unwrap();
        assert!(one.write_now(b"small"));
        let mut received = BytesMut::new();
        while received.len() < 5 {
            assert!(other.read(&mut received).await.unwrap() > 0);
        }
        assert!(!one.write_now(&vec![0; 1 << 20]));
    }
}

/// Writing to a closed peer returns an error and raises no SIGPIPE, which could terminate a host program.
#[tokio::test]
async fn a_closed_peer_is_an_error_without_sigpipe() {
    let mut pipe = signal(SignalKind::pipe()).unwrap();
    let mut last = signal(SignalKind::user_defined1()).unwrap();
    for (one, other) in pairs().await {
        drop(other);
        let pieces = [IoSlice::new(b"a"), IoSlice::new(b"b")];
        let error = loop {
            match one.try_write(&pieces) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    one.writable().await.unwrap();
                }
                Ok(_) => {}
                Err(error) => break error,
            }
        };
        let gone = [ErrorKind::BrokenPipe, ErrorKind::ConnectionReset];
        assert!(gone.contains(&error.kind()), "{error}");
    }
    // Pending signals are dispatched together, so an earlier SIGPIPE would be delivered with this one.
    kill_process(getpid(), Signal::USR1).unwrap();
    last.recv().await;
    let none = tokio::time::timeout(Duration::ZERO, pipe.recv()).await;
    assert!(none.is_err(), "SIGPIPE was raised");
}

/// A peer that connects and then stays silent holds no handshake permit.
#[tokio::test]
async fn a_silent_peer_holds_no_permit() {
    let (credentials, permits) = (credentials(), Semaphore::new(1));
    let server = || ServerConnection::new(credentials.server()).unwrap();
    let (mut silent, other) = streams().await;
    AsyncWriteExt::write_all(&mut silent, &[0x16, 3, 1, 2, 0, 1])
        .await
        .unwrap();
    let waiting = Socket::secure(other, server());
    let mut waiting = std::pin::pin!(waiting.handshake(Some(&permits)));
    let (one, other) = streams().await;
    let client = credentials.connection_to("localhost:1").unwrap();
    let (one, other) = (Socket::secure(one, client), Socket::secure(other, server()));
    let agreed = async { tokio::join!(one.handshake(None), other.handshake(Some(&permits))) };
    tokio::select! {
        biased;
        ended = &mut waiting => panic!("{ended:?}"),
        (here, there) = agreed => {
            here.unwrap();
            there.unwrap();
        }
    }
}

/// No handshake starts for a peer that has disconnected, so that it does not delay waiting peers.
#[tokio::test]
async fn no_handshake_starts_for_a_closed_peer() {
    let (credentials, permits) = (credentials(), Semaphore::new(0));
    let (mut gone, other) = streams().await;
    let mut client = credentials.connection_to("localhost:1").unwrap();
    let mut hello = Vec::new();
    client.write_tls(&mut hello).unwrap();
    AsyncWriteExt::write_all(&mut gone, &hello).await.unwrap();
    drop(gone);
    let server = ServerConnection::new(credentials.server()).unwrap();
    let server = Socket::secure(other, server);
    let stream = server.attach().unwrap();
    while !stream
        .ready(Interest::READABLE)
        .await
        .unwrap()
        .is_read_closed()
    {
        tokio::task::yield_now().await;
    }
    permits.add_permits(1);
    let ended = server.handshake(Some(&permits)).await.unwrap_err();
    assert_eq!(ended.kind(), ErrorKind::UnexpectedEof);
    // The ClientHello was never read.
    assert!(stream.try_read(&mut [0; 16]).unwrap() > 0);
}

/// A client rejects an untrusted server, and the server receives the alert.
#[tokio::test]
async fn an_untrusted_server_fails_the_handshake() {
    let (one, other) = streams().await;
    let name = server_name("localhost:1").unwrap();
    let client = ClientConnection::new(credentials().client(), name).unwrap();
    let server = ServerConnection::new(credentials().server()).unwrap();
    let (one, other) = (Socket::secure(one, client), Socket::secure(other, server));
    let (here, there) = tokio::join!(one.handshake(None), other.handshake(None));
    let here = here.unwrap_err().to_string();
    assert!(here.contains("UnknownIssuer"), "{here}");
    let there = there.unwrap_err().to_string();
    assert!(there.contains("alert"), "{there}");
}

/// A reset is an error for the peer, with and without TLS, until it is turned off again.
#[tokio::test]
async fn reset_on_close() {
    for resets in [true, false] {
        for (mut one, mut other) in pairs().await {
            one.set_reset_on_close(true).unwrap();
            one.set_reset_on_close(resets).unwrap();
            drop(one);
            let read = other.read_to_end(&mut Vec::new()).await;
            let expected = resets.then_some(ErrorKind::ConnectionReset);
            assert_eq!(read.err().map(|error| error.kind()), expected);
        }
    }
}
