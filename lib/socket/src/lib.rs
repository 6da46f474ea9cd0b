//! A socket, in clear text or with TLS, on which one can poll for the next message before sleeping.
//!
//! Waking a sleeping thread often takes longer than a small statement. In the middle of a write transaction, for which others
//! wait, both ends of a connection therefore poll for some microseconds before they sleep, as long as that pays off: the server
//! for the next request, the client for the answer.
//!
//! Meanwhile the socket is *apart* from the runtime, which would wake another of its threads for each message, to tell it of what
//! this one has seen already. It stays apart until somebody has to sleep.
//!
//! With TLS all that is the same: whoever reads or writes also decrypts or encrypts, right there.

mod busy_poll;
mod deprecated;
mod raw;
mod stream;
mod sys;
#[cfg(test)]
mod tests;
mod tls;

use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::{BufMut, BytesMut};
use parking_lot::Mutex;
use rustls::Connection;
use rustls::pki_types::CertificateDer;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::busy_poll::BusyPollPermit;
use crate::raw::{RawSocket, read_available};
use crate::tls::TlsState;

/// How long to poll before sleeping.
const BUSY_POLL_DURATION: Duration = Duration::from_micros(60);
/// How many messages are waited for asleep after polling in vain.
const POLL_BACKOFF_MESSAGES: u32 = 32;
/// Bytes read at once while polling.
const POLL_BUFFER_BYTES: usize = 4096;
/// How long whoever is shown out may take to go, from read to read, and how many reads that may take.
const LINGER_TIMEOUT: Duration = Duration::from_millis(200);
const MAX_LINGER_READS: usize = 64;

/// See the [module](self). It may be shared by one that reads and one that writes.
#[derive(Debug)]
pub struct Socket {
    /// Locked before the place.
    secure: Option<Box<Mutex<TlsState>>>,
    registration: Mutex<Registration>,
    /// How many messages are still to be waited for asleep.
    polls_to_skip: AtomicU32,
}

#[derive(Debug)]
enum Registration {
    Runtime(Arc<TcpStream>),
    Detached(std::net::TcpStream),
    /// It could not be moved.
    Lost,
}

impl Socket {
    /// Takes a socket that is with the runtime, to speak in clear text.
    #[must_use]
    pub fn new(stream: TcpStream) -> Self {
        Self {
            secure: None,
            registration: Mutex::new(Registration::Runtime(Arc::new(stream))),
            polls_to_skip: AtomicU32::new(0),
        }
    }

    /// Takes a socket that is with the runtime, to speak TLS. Begin with the [handshake](Self::handshake).
    #[must_use]
    pub fn secure(stream: TcpStream, connection: impl Into<Connection>) -> Self {
        let mut socket = Self::new(stream);
        let secure = TlsState::new(connection.into());
        socket.secure = Some(Box::new(Mutex::new(secure)));
        socket
    }

    /// Agrees on keys with the other side, if the socket speaks TLS, and finds out whether that one is to be trusted. Whether *it*
    /// trusts this side, a client learns with the first answer only.
    ///
    /// That takes a processor for up to some milliseconds. Where many connect at once, they do it in `turns`, so that whatever else
    /// the runtime has to do is not behind all of them. Nobody has a turn while waiting for the other side.
    ///
    /// # Errors
    /// The system's; [`ErrorKind::InvalidData`] with the [error](rustls::Error) of TLS.
    pub async fn handshake(&self, permits: Option<&Semaphore>) -> io::Result<()> {
        let Some(secure) = &self.secure else {
            return Ok(());
        };
        let stream = self.attach()?;
        let mut has_begun = false;
        loop {
            poll_fn(|context| self.poll_writing(context, || self.try_flush())).await?;
            if !secure.lock().connection.is_handshaking() {
                secure.lock().release_buffer();
                return Ok(());
            }
            poll_fn(|context| stream.poll_read_ready(context)).await?;
            let _permit = match permits {
                Some(permits) => permits.acquire().await.ok(),
                None => None,
            };
            // Whoever has gone before the first answer was not ready to wait for it: others are.
            if permits.is_some() && !has_begun {
                has_begun = true;
                if stream.ready(Interest::READABLE).await?.is_read_closed() {
                    return Err(ErrorKind::UnexpectedEof.into());
                }
            }
            match secure.lock().read_records(&mut RawSocket::Runtime(&stream)) {
                Ok(true) => {}
                Ok(false) => return Err(ErrorKind::UnexpectedEof.into()),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Has TCP probe the connection while it is idle, and fail it when the other host acknowledges nothing for `timeout`.
    ///
    /// # Errors
    /// The system's, for example on a Unix socket.
    pub fn keep_alive(&self, timeout: Duration) -> io::Result<()> {
        let stream = self.attach()?;
        let socket = SockRef::from(&*stream);
        let interval = (timeout / 3).clamp(Duration::from_secs(1), Duration::from_secs(3600));
        let probes = TcpKeepalive::new()
            .with_time(interval)
            .with_interval(interval)
            .with_retries(2);
        socket.set_tcp_keepalive(&probes)?;
        sys::set_user_timeout(&socket, timeout.min(3 * interval))
    }

    /// What the other side has shown in the handshake: its own certificate first, or nothing.
    #[must_use]
    pub fn certificates(&self) -> Vec<CertificateDer<'static>> {
        let secure = self.secure.as_ref().map(|secure| secure.lock());
        let shown = secure
            .as_ref()
            .and_then(|secure| secure.connection.peer_certificates());
        shown.unwrap_or_default().to_vec()
    }

    /// Reads what comes next to the end of `into`, and returns how many bytes that were; 0 at the end. May be dropped while it
    /// waits.
    ///
    /// # Errors
    /// The system's, and those of TLS.
    pub async fn read(&self, into: &mut BytesMut) -> io::Result<usize> {
        // As long as somebody waits for it there, it stays with the runtime.
        let stream = self.attach()?;
        poll_fn(|context| self.poll_receive(&stream, context, into)).await
    }

    fn poll_receive(
        &self,
        stream: &TcpStream,
        context: &mut Context<'_>,
        into: &mut impl BufMut,
    ) -> Poll<io::Result<usize>> {
        loop {
            let received = match &self.secure {
                None => {
                    let capacity = into.chunk_mut().len();
                    read_available(stream, capacity, || stream.try_read_buf(into))
                }
                Some(secure) => secure.lock().receive(into, &mut RawSocket::Runtime(stream)),
            };
            match received {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    ready!(stream.poll_read_ready(context))?;
                }
                done => return Poll::Ready(done),
            }
        }
    }

    /// Reads what comes within a moment to the end of `into`, without sleeping, and says whether anything came. The end, and
    /// errors, show in the next [`read`](Self::read).
    pub fn busy_poll(&self, into: &mut BytesMut) -> bool {
        let sleeps = |polls_to_skip: u32| polls_to_skip.checked_sub(1);
        let relaxed = Ordering::Relaxed;
        if self
            .polls_to_skip
            .fetch_update(relaxed, relaxed, sleeps)
            .is_ok()
        {
            return false;
        }
        let Some(_permit) = BusyPollPermit::begin() else {
            return false;
        };
        let mut secure = self.secure.as_ref().map(|secure| secure.lock());
        let mut registration = self.registration.lock();
        registration.detach();
        let Registration::Detached(stream) = &mut *registration else {
            return false;
        };
        let mut bytes = [0; POLL_BUFFER_BYTES];
        let begun = Instant::now();
        while begun.elapsed() < BUSY_POLL_DURATION {
            let received = match &mut secure {
                None => stream.read(&mut bytes).inspect(|len| {
                    into.extend_from_slice(bytes.get(..*len).unwrap_or_default());
                }),
                Some(secure) => secure.receive(into, &mut RawSocket::Detached(stream)),
            };
            match received {
                Ok(1..) => return true,
                Err(error) if error.kind() == ErrorKind::WouldBlock => std::hint::spin_loop(),
                Ok(0) | Err(_) => return false,
            }
        }
        self.polls_to_skip
            .store(POLL_BACKOFF_MESSAGES, Ordering::Relaxed);
        false
    }

    /// Writes all of `bytes`.
    ///
    /// # Errors
    /// The system's, and those of TLS.
    pub async fn write_all(&self, bytes: &[u8]) -> io::Result<()> {
        let mut left = bytes;
        loop {
            let written = if left.is_empty() {
                self.try_flush().map(|()| None)
            } else {
                self.try_write(&[IoSlice::new(left)]).map(Some)
            };
            match written {
                Ok(None) => return Ok(()),
                Ok(Some(0)) => return Err(ErrorKind::WriteZero.into()),
                Ok(Some(len)) => left = left.get(len..).unwrap_or_default(),
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.writable().await?,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Writes all of `bytes` if the socket takes them at once, and says whether it has. If not, the connection is of no use any more:
    /// a part of them may be on its way.
    #[must_use]
    pub fn write_now(&self, bytes: &[u8]) -> bool {
        let written = self.try_write(&[IoSlice::new(bytes)]);
        written.is_ok_and(|len| len == bytes.len()) && self.try_flush().is_ok()
    }

    /// Writes as much of `pieces` as the socket takes at once. With TLS the last of it may be left to [`try_flush`](Self::try_flush).
    ///
    /// # Errors
    /// [`ErrorKind::WouldBlock`] when it takes nothing now; the system's, and those of TLS.
    pub fn try_write(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        let mut secure = self.secure.as_ref().map(|secure| secure.lock());
        let mut registration = self.registration.lock();
        let mut raw = registration.raw()?;
        match (&mut secure, pieces) {
            (Some(secure), _) => secure.write(pieces, &mut raw),
            (None, [piece]) => raw.write(piece),
            (None, _) => raw.write_vectored(pieces),
        }
    }

    /// Sends what was written and has not been sent yet.
    ///
    /// # Errors
    /// [`ErrorKind::WouldBlock`] when the socket does not take all of it now; the system's.
    pub fn try_flush(&self) -> io::Result<()> {
        match &self.secure {
            None => Ok(()),
            Some(secure) => secure.lock().flush(&mut self.registration.lock().raw()?),
        }
    }

    /// Says that nothing more will be sent.
    fn try_shutdown(&self) -> io::Result<()> {
        let mut secure = self.secure.as_ref().map(|secure| secure.lock());
        let mut registration = self.registration.lock();
        if let Some(secure) = &mut secure {
            secure.close(&mut registration.raw()?)?;
        }
        let ended = match &*registration {
            Registration::Runtime(stream) => SockRef::from(&**stream).shutdown(Shutdown::Write),
            Registration::Detached(stream) => stream.shutdown(Shutdown::Write),
            Registration::Lost => Ok(()),
        };
        match ended {
            // The other side was faster.
            Err(error) if error.kind() == ErrorKind::NotConnected => Ok(()),
            ended => ended,
        }
    }

    /// Ends the connection after a last word: reads away a little of what still comes, so that the word is not lost to a reset.
    ///
    /// # Errors
    /// The system's.
    pub async fn lingering_close(&self) -> io::Result<()> {
        poll_fn(|context| self.poll_writing(context, || self.try_shutdown())).await?;
        let stream = self.attach()?;
        for _ in 0..MAX_LINGER_READS {
            let read = poll_fn(|context| {
                loop {
                    match stream.try_read(&mut [0; POLL_BUFFER_BYTES]) {
                        Err(error) if error.kind() == ErrorKind::WouldBlock => {
                            ready!(stream.poll_read_ready(context))?;
                        }
                        read => return Poll::Ready(read),
                    }
                }
            });
            match timeout(LINGER_TIMEOUT, read).await {
                Ok(Ok(1..)) => {}
                _ => break,
            }
        }
        Ok(())
    }

    /// Waits until the socket may take more.
    ///
    /// # Errors
    /// The system's.
    pub async fn writable(&self) -> io::Result<()> {
        let stream = self.attach()?;
        poll_fn(|context| stream.poll_write_ready(context)).await
    }

    /// Whether nothing has arrived and nothing has ended, as far as can be seen without waiting. What has arrived is lost.
    #[must_use]
    pub fn is_quiet(&self) -> bool {
        let mut secure = self.secure.as_ref().map(|secure| secure.lock());
        let mut registration = self.registration.lock();
        let mut raw = match &mut *registration {
            Registration::Runtime(stream) => RawSocket::Direct(stream),
            Registration::Detached(stream) => RawSocket::Detached(stream),
            Registration::Lost => return false,
        };
        let read = match &mut secure {
            None => raw.read(&mut [0; 1]),
            Some(secure) => secure.receive(&mut BytesMut::new(), &mut raw),
        };
        matches!(read, Err(error) if error.kind() == ErrorKind::WouldBlock)
    }

    /// The socket, with the runtime again.
    fn attach(&self) -> io::Result<Arc<TcpStream>> {
        let mut registration = self.registration.lock();
        if let Registration::Detached(_) = &*registration
            && let Registration::Detached(stream) =
                std::mem::replace(&mut *registration, Registration::Lost)
        {
            *registration = Registration::Runtime(Arc::new(TcpStream::from_std(stream)?));
        }
        match &*registration {
            Registration::Runtime(stream) => Ok(Arc::clone(stream)),
            Registration::Detached(_) | Registration::Lost => Err(ErrorKind::NotConnected.into()),
        }
    }
}

impl Registration {
    fn raw(&mut self) -> io::Result<RawSocket<'_>> {
        match self {
            Self::Runtime(stream) => Ok(RawSocket::Runtime(stream)),
            Self::Detached(stream) => Ok(RawSocket::Detached(stream)),
            Self::Lost => Err(ErrorKind::NotConnected.into()),
        }
    }

    /// Takes the socket from the runtime, unless somebody waits for it there.
    fn detach(&mut self) {
        if let Registration::Runtime(_) = self
            && let Registration::Runtime(stream) = std::mem::replace(self, Registration::Lost)
        {
            *self = match Arc::try_unwrap(stream).map(TcpStream::into_std) {
                Ok(Ok(stream)) => Registration::Detached(stream),
                Ok(Err(_)) => Registration::Lost,
                Err(stream) => Registration::Runtime(stream),
            };
        }
    }
}

impl Drop for Socket {
    /// Says that nothing more will be sent, before what was not read any more makes the system reset the connection; and that
    /// nothing more is read, so that the other end of a Unix socket cannot write into it for another moment and wait for an answer.
    fn drop(&mut self) {
        let registration = self.registration.get_mut();
        registration.detach();
        if let Registration::Detached(stream) = registration {
            // It may have ended already.
            if let Some(secure) = &self.secure {
                drop(secure.lock().close(&mut RawSocket::Detached(stream)));
            }
            drop(stream.shutdown(Shutdown::Both));
        }
    }
}
