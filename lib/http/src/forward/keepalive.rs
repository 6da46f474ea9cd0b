//! Keepalives from a forwarding node to the leader, which [releases the locks](crate::forward::delivery) of a silent node's clients.
//!
//! A process identifies itself by a random token. Each forwarded request that may take a lock has the header
//! `X-Ferrolite-Relay: TOKEN NUMBER`. While such a request runs, or its stream may be open, the node also sends
//! `GET /version` with `X-Ferrolite-Keepalive: TOKEN NUMBER…`, which lists the requests whose responses it could not deliver.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::header::{HeaderName, HeaderValue};
use hyper::{HeaderMap, Request, Response};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::pool::ConnectionPool;
use crate::body::{self, Body, Watcher};
use crate::forward::heartbeat::SILENCE_TIMEOUT;
use crate::forward::members;
use crate::node::erased::DynNode;
use crate::route::{self, Target};
use crate::task::boxed;

const RELAY: HeaderName = HeaderName::from_static("x-ferrolite-relay");
pub(crate) const KEEPALIVE: HeaderName = HeaderName::from_static("x-ferrolite-keepalive");
/// The interval between two keepalives.
const INTERVAL: Duration = Duration::from_millis(250);
/// Maximum number of undelivered responses that a keepalive lists.
const MAX_UNDELIVERED: usize = 1024;

/// The contents of the headers, apart from the token.
pub(crate) enum Message {
    Request { number: u64 },
    Keepalive { undelivered: Vec<u64> },
}

impl Message {
    /// Returns the sender's token and its message, if the headers have a valid one.
    pub(crate) fn read(headers: &HeaderMap) -> Option<(u128, Self)> {
        let relay = headers.get(RELAY);
        let mut words = relay.or(headers.get(KEEPALIVE))?.to_str().ok()?.split(' ');
        let token = u128::from_str_radix(words.next()?, 16).ok()?;
        let mut numbers = words.map_while(|word| word.parse().ok());
        let message = match relay {
            Some(_) => Self::Request {
                number: numbers.next()?,
            },
            None => Self::Keepalive {
                undelivered: numbers.take(MAX_UNDELIVERED).collect(),
            },
        };
        Some((token, message))
    }
}

/// See the [module](self).
pub(super) struct Keepalives {
    /// `None` if the system has no random numbers. No keepalives are sent then.
    token: Option<u128>,
    /// The idle timeout of a stream in a transaction.
    stream_timeout: Duration,
    pool: ConnectionPool,
    state: Mutex<State>,
}

struct State {
    leader: u64,
    last_number: u64,
    /// The number of requests in progress.
    active: usize,
    /// When the last stream expires.
    streams_until: Instant,
    /// Requests whose responses were lost, and when their streams expire anyway.
    undelivered: VecDeque<(u64, Instant)>,
    is_sending: bool,
}

impl Keepalives {
    pub(super) fn new(pool: ConnectionPool, stream_timeout: Duration) -> Self {
        let mut token = [0; size_of::<u128>()];
        let filled = getrandom::fill(&mut token);
        Self {
            token: filled.ok().map(|()| u128::from_le_bytes(token)),
            // Bounded, so that it can be added to an instant.
            stream_timeout: stream_timeout.min(Duration::from_secs(u32::MAX.into())),
            pool,
            state: Mutex::new(State {
                leader: 0,
                last_number: 0,
                active: 0,
                streams_until: Instant::now(),
                undelivered: VecDeque::new(),
                is_sending: false,
            }),
        }
    }

    /// Marks a request that may take a lock, and sends keepalives to `leader` for it.
    pub(super) fn cover(
        self: &Arc<Self>,
        node: &Arc<dyn DynNode>,
        leader: u64,
        request: &mut Request<Body>,
    ) -> Option<Covered> {
        request.headers_mut().remove(RELAY);
        request.headers_mut().remove(KEEPALIVE);
        let (token, path) = (self.token?, request.uri().path());
        let route = Target::new(path).route?;
        let has_stream = route::is_hrana(route);
        if !has_stream && !matches!(route, "/db/execute" | "/db/request" | "/db/load") {
            return None;
        }
        let ends_with_baton = route::ends_with_baton(path);
        let mut state = self.state.lock();
        state.last_number += 1;
        let number = state.last_number;
        request
            .headers_mut()
            .insert(RELAY, header(token, [number])?);
        state.leader = leader;
        state.active += 1;
        if !std::mem::replace(&mut state.is_sending, true) {
            tokio::spawn(boxed(
                Arc::clone(self).send_all(Arc::downgrade(node), token),
            ));
        }
        Some(Covered {
            keepalives: Arc::clone(self),
            number,
            has_stream,
            ends_with_baton,
            is_delivered: false,
        })
    }

    /// Sends keepalives until the leader can have no lock for this node's clients.
    async fn send_all(self: Arc<Self>, node: Weak<dyn DynNode>, token: u128) {
        loop {
            sleep(INTERVAL).await;
            let (mut state, now) = (self.state.lock(), Instant::now());
            let is_needed = state.active > 0 || now < state.streams_until;
            let Some(node) = node.upgrade().filter(|_| is_needed) else {
                state.is_sending = false;
                return;
            };
            state.undelivered.retain(|(_, until)| now < *until);
            let mut request = members::version_request();
            let value = header(token, state.undelivered.iter().map(|(number, _)| *number));
            request
                .headers_mut()
                .extend(value.map(|it| (KEEPALIVE, it)));
            let (pool, leader) = (self.pool.clone(), state.leader);
            // A keepalive on a dead connection must not delay the next one.
            tokio::spawn(boxed(timeout(SILENCE_TIMEOUT, async move {
                let mut link = pool.get(&*node, leader).await.ok()?;
                let response = link.sender.send_request(request).await.ok()?;
                response.into_body().collect().await.ok()?;
                pool.keep(link);
                Some(())
            })));
        }
    }
}

fn header(token: u128, numbers: impl IntoIterator<Item = u64>) -> Option<HeaderValue> {
    let numbers = numbers.into_iter().map(|number| format!(" {number}"));
    let text: String = [format!("{token:x}")].into_iter().chain(numbers).collect();
    HeaderValue::try_from(text).ok()
}

/// A forwarded request in progress. Dropping it early reports its response as undelivered.
pub(super) struct Covered {
    keepalives: Arc<Keepalives>,
    number: u64,
    has_stream: bool,
    ends_with_baton: bool,
    is_delivered: bool,
}

impl Covered {
    /// Follows the leader's response to its end.
    pub(super) fn relay(mut self, response: Response<Body>) -> Response<Body> {
        self.is_delivered = !self.ends_with_baton;
        body::watch(response, self)
    }
}

impl Watcher for Covered {
    fn complete(&mut self) {
        self.is_delivered = true;
    }
}

impl Drop for Covered {
    fn drop(&mut self) {
        let mut state = self.keepalives.state.lock();
        state.active -= 1;
        if !self.has_stream && self.is_delivered {
            return;
        }
        let until = Instant::now() + self.keepalives.stream_timeout;
        state.streams_until = until;
        if !self.is_delivered {
            if state.undelivered.len() >= MAX_UNDELIVERED {
                state.undelivered.pop_front();
            }
            state.undelivered.push_back((self.number, until));
        }
    }
}
