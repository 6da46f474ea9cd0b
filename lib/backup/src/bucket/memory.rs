//! An in-memory bucket with fault injection, for tests and simulations.
//!
//! Its behaviour is deterministic: it depends only on its [`Faults`] and the number of requests. It uses only tokio's
//! clock, which tests can pause.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use super::{Bucket, BucketFuture, Object, Page};
use crate::Error;

/// Number of objects per listing page.
const PAGE: usize = 100;
const PLACE: &str = "the bucket in memory";

/// The faults to inject. The default is none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Faults {
    /// The latency of every request.
    pub delay: Duration,
    /// Whether the bucket is unreachable.
    pub is_gone: bool,
    /// Whether the bucket rejects every request, as with wrong credentials.
    pub is_refusing: bool,
    /// The total capacity in bytes, if limited.
    pub room: Option<u64>,
    /// Every nth upload succeeds, but its response is lost. 0 disables this.
    pub unanswered: u32,
    /// Every nth upload is acknowledged, but the object is lost. 0 disables this.
    pub lost: u32,
    /// Every nth upload is stored with a flipped bit. 0 disables this.
    pub damaged: u32,
}

/// An in-memory bucket with fault injection, for tests and simulations.
#[derive(Debug, Default)]
pub struct Memory {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    objects: BTreeMap<String, Bytes>,
    faults: Faults,
    /// The number of uploads so far.
    puts: u32,
}

impl Memory {
    /// Creates an empty bucket.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Replaces the injected faults.
    pub fn fail(&self, faults: Faults) {
        self.state.lock().faults = faults;
    }

    /// Returns all objects, regardless of the injected faults.
    #[must_use]
    pub fn objects(&self) -> BTreeMap<String, Bytes> {
        self.state.lock().objects.clone()
    }

    /// Removes an object and returns it.
    pub fn lose(&self, name: &str) -> Option<Bytes> {
        self.state.lock().objects.remove(name)
    }

    /// Flips a bit of an object. Does nothing if the bit is out of range.
    pub fn damage(&self, name: &str, bit: usize) {
        if let Some(object) = self.state.lock().objects.get_mut(name) {
            *object = with_flipped_bit(object, bit);
        }
    }

    /// Runs a request with the injected latency and failures.
    async fn answer<T>(
        &self,
        act: impl FnOnce(&mut State) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let delay = self.state.lock().faults.delay;
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        let mut state = self.state.lock();
        let faults = state.faults;
        if faults.is_gone {
            return Err(unreachable("it is gone"));
        }
        if faults.is_refusing {
            return Err(Error::Refused {
                place: PLACE.to_owned(),
                why: "access denied".to_owned(),
            });
        }
        act(&mut state)
    }
}

fn unreachable(why: &str) -> Error {
    Error::Unreachable {
        place: PLACE.to_owned(),
        why: why.to_owned(),
    }
}

fn with_flipped_bit(object: &Bytes, bit: usize) -> Bytes {
    let mut bytes = object.to_vec();
    if let Some(byte) = bytes.get_mut(bit / 8) {
        *byte ^= 1 << (bit % 8);
    }
    bytes.into()
}

impl State {
    fn put(&mut self, name: &str, bytes: Bytes) -> Result<(), Error> {
        let others = self.objects.iter().filter(|(other, _)| *other != name);
        let used: usize = others.map(|(_, bytes)| bytes.len()).sum();
        let needed = (used + bytes.len()) as u64;
        if self.faults.room.is_some_and(|room| needed > room) {
            return Err(Error::Full {
                place: PLACE.to_owned(),
                why: format!("{needed} bytes are too many"),
            });
        }
        self.puts += 1;
        let happens = |one_in: u32| one_in > 0 && self.puts.is_multiple_of(one_in);
        let bytes = match happens(self.faults.damaged) {
            true => with_flipped_bit(&bytes, bytes.len() * 4),
            false => bytes,
        };
        let is_lost = happens(self.faults.lost);
        let is_answered = !happens(self.faults.unanswered);
        if !is_lost {
            self.objects.insert(name.to_owned(), bytes);
        }
        if is_answered {
            Ok(())
        } else {
            Err(unreachable("the answer was lost"))
        }
    }

    fn list(&self, prefix: &str, after: &str) -> Page {
        let from = if after < prefix {
            Bound::Included(prefix)
        } else {
            Bound::Excluded(after)
        };
        let found = self.objects.range::<str, _>((from, Bound::Unbounded));
        let mut found = found.take_while(|(name, _)| name.starts_with(prefix));
        let objects = found.by_ref().take(PAGE).map(|(name, bytes)| Object {
            name: name.clone(),
            bytes: bytes.len() as u64,
        });
        Page {
            objects: objects.collect(),
            is_last: found.next().is_none(),
        }
    }
}

impl Bucket for Memory {
    fn put<'a>(&'a self, name: &'a str, bytes: Bytes) -> BucketFuture<'a, ()> {
        Box::pin(self.answer(move |state| state.put(name, bytes)))
    }

    fn get<'a>(&'a self, name: &'a str) -> BucketFuture<'a, Bytes> {
        Box::pin(self.answer(move |state| {
            let missing = || Error::missing(name);
            state.objects.get(name).cloned().ok_or_else(missing)
        }))
    }

    fn list<'a>(&'a self, prefix: &'a str, after: &'a str) -> BucketFuture<'a, Page> {
        Box::pin(self.answer(move |state| Ok(state.list(prefix, after))))
    }

    fn delete<'a>(&'a self, name: &'a str) -> BucketFuture<'a, ()> {
        Box::pin(self.answer(move |state| {
            state.objects.remove(name);
            Ok(())
        }))
    }
}
