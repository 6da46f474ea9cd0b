//! Tracks whether a response can still reach its client.
//!
//! A request can hold a write lock while it runs, and a Hrana stream can hold it until the next request. Both must end
//! if the client cannot continue: the response with the next baton was lost, or the node that forwarded the request has
//! stopped sending [keepalives](crate::forward::keepalive).

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use hyper::body::Body as _;
use hyper::{HeaderMap, Request, Response, Version};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::body::{self, Body, CHUNK_BYTES, Watcher};
use crate::forward::keepalive::Message;
use crate::route;

/// A forwarding node is lost after this much silence, or after [`SILENT_LATENCIES`] if that is longer.
const SILENCE_TIMEOUT: Duration = Duration::from_millis(1200);
/// The number of one-way latencies in which a node can connect with TLS and send a keepalive.
const SILENT_LATENCIES: u32 = 12;
/// The interval at which a delivery is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The forwarding nodes that have requests or streams on this node, by token.
pub(crate) struct Forwarders {
    timeout: Duration,
    known: Mutex<HashMap<u128, Weak<Mutex<Contact>>>>,
}

/// The latest news from a forwarding node.
struct Contact {
    heard: Instant,
    /// The requests whose responses it could not deliver.
    undelivered: Vec<u64>,
}

impl Forwarders {
    pub(crate) fn new(latency: Duration) -> Self {
        Self {
            timeout: SILENCE_TIMEOUT.max(latency.saturating_mul(SILENT_LATENCIES)),
            known: Mutex::default(),
        }
    }

    /// Records a keepalive or a forwarded request, and returns the route back for a request.
    fn receive(&self, headers: &HeaderMap) -> Option<Relay> {
        let (token, message) = Message::read(headers)?;
        let mut known = self.known.lock();
        let contact = known.get(&token).and_then(Weak::upgrade);
        let heard = Instant::now();
        match message {
            Message::Keepalive { undelivered } => {
                *contact?.lock() = Contact { heard, undelivered };
                None
            }
            Message::Request { number } => {
                let contact = contact.unwrap_or_else(|| {
                    let undelivered = Vec::new();
                    let contact = Arc::new(Mutex::new(Contact { heard, undelivered }));
                    known.retain(|_, contact| contact.strong_count() > 0);
                    known.insert(token, Arc::downgrade(&contact));
                    contact
                });
                contact.lock().heard = heard;
                Some(Relay {
                    contact,
                    number,
                    timeout: self.timeout,
                })
            }
        }
    }
}

/// The node through which a response travels.
struct Relay {
    contact: Arc<Mutex<Contact>>,
    /// That node's number for the request.
    number: u64,
    timeout: Duration,
}

/// The way of one response to its client. It is an extension of the request.
pub(crate) struct Delivery {
    relay: Option<Relay>,
    /// Whether this node has sent the response. Unset until that is known.
    is_sent: OnceLock<bool>,
}

impl Delivery {
    /// Completes when the response is known to be lost, or when its forwarding node is silent while `is_urgent` holds.
    pub(crate) async fn abandoned(&self, is_urgent: impl Fn() -> bool) {
        // A process that was suspended sees its timers before the keepalives that have arrived, so one check is not enough.
        let mut was_silent = false;
        loop {
            sleep(CHECK_INTERVAL).await;
            let relay = match (self.is_sent.get(), &self.relay) {
                (Some(false), _) => return,
                (Some(true), None) => return std::future::pending().await,
                (None, None) => continue,
                (_, Some(relay)) => relay,
            };
            let is_silent = {
                let contact = relay.contact.lock();
                if contact.undelivered.contains(&relay.number) {
                    return;
                }
                contact.heard.elapsed() >= relay.timeout
            };
            if std::mem::replace(&mut was_silent, is_silent) && is_silent && is_urgent() {
                return;
            }
        }
    }
}

/// The deliveries of one connection.
pub(crate) struct Deliveries {
    /// The forwarded request that is in progress.
    forwarded: watch::Sender<Option<Arc<Delivery>>>,
    /// See [`Server::serve_with_reset`](crate::Server::serve_with_reset).
    reset: Arc<AtomicBool>,
    /// The body that needs `reset` has ended, but may still be buffered.
    awaits_flush: AtomicBool,
}

impl Deliveries {
    pub(crate) fn new(reset: Arc<AtomicBool>) -> Self {
        Self {
            forwarded: watch::Sender::new(None),
            reset,
            awaits_flush: AtomicBool::new(false),
        }
    }

    /// Begins the delivery for a request.
    pub(crate) fn begin<B>(
        self: &Arc<Self>,
        forwarders: &Forwarders,
        request: &mut Request<B>,
    ) -> Outgoing {
        let delivery = Arc::new(Delivery {
            relay: forwarders.receive(request.headers()),
            is_sent: OnceLock::new(),
        });
        if delivery.relay.is_some() {
            self.forwarded.send_replace(Some(Arc::clone(&delivery)));
        }
        request.extensions_mut().insert(Arc::clone(&delivery));
        Outgoing {
            connection: Arc::clone(self),
            delivery,
            has_chunks: request.version() >= Version::HTTP_11,
            ends_with_baton: route::ends_with_baton(request.uri().path()),
            needs_reset: false,
        }
    }

    /// The peer has sent or accepted bytes. On a saturated link, they delay its keepalives.
    pub(crate) fn note_progress(&self) {
        let forwarded = self.forwarded.borrow();
        if let Some(relay) = forwarded.as_ref().and_then(|it| it.relay.as_ref()) {
            relay.contact.lock().heard = Instant::now();
        }
    }

    /// All output has been flushed. Returns whether that ends the need for a reset.
    pub(crate) fn note_flush(&self) -> bool {
        self.awaits_flush.swap(false, Ordering::Relaxed)
            && self.reset.swap(false, Ordering::Relaxed)
    }

    /// Completes when the node that forwarded the current request is lost, or has given the request up.
    pub(crate) async fn abandoned(&self) {
        let mut forwarded = self.forwarded.subscribe();
        loop {
            let current = forwarded.borrow_and_update().clone();
            let abandoned = async {
                match current {
                    Some(delivery) => delivery.abandoned(|| true).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                _ = forwarded.changed() => {}
                () = abandoned => return,
            }
        }
    }
}

/// A response that has not been sent completely. Dropping it fails its delivery.
pub(crate) struct Outgoing {
    connection: Arc<Deliveries>,
    delivery: Arc<Delivery>,
    has_chunks: bool,
    ends_with_baton: bool,
    needs_reset: bool,
}

impl Outgoing {
    /// Follows `response` to its end.
    pub(crate) fn send(mut self, response: Response<Body>) -> Response<Body> {
        if matches!(response.body(), Body::Whole(_)) {
            self.complete();
            return response;
        }
        if !self.ends_with_baton {
            self.delivery.is_sent.get_or_init(|| true);
        }
        let length = body::announced_length(&response).or(response.body().size_hint().exact());
        // Only chunks show every client that a body is incomplete. Some do not compare a download with its length.
        self.needs_reset = length.map_or(!self.has_chunks, |length| length > CHUNK_BYTES as u64);
        if self.needs_reset {
            self.connection.awaits_flush.store(false, Ordering::Relaxed);
            self.connection.reset.store(true, Ordering::Relaxed);
        }
        body::watch(response, self)
    }
}

impl Watcher for Outgoing {
    fn complete(&mut self) {
        self.delivery.is_sent.get_or_init(|| true);
        if self.needs_reset {
            self.connection.awaits_flush.store(true, Ordering::Relaxed);
        }
    }
}

impl Drop for Outgoing {
    fn drop(&mut self) {
        self.delivery.is_sent.get_or_init(|| false);
        if self.delivery.relay.is_some() {
            self.connection.forwarded.send_replace(None);
        }
    }
}
