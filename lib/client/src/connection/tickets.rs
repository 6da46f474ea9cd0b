//! Issues the [tickets](ferrolite_wire::outcome) of a connection.

use std::hash::{BuildHasher, RandomState};
use std::time::SystemTime;

use ferrolite_wire::outcome::{Horizon, Ticket};

#[derive(Debug, Default)]
pub(crate) struct Tickets {
    /// `None` if the server does not support tickets.
    pub(super) horizon: Option<Horizon>,
    /// The ticket to send with the next request.
    pub(super) next: Option<Ticket>,
    last_token: Option<u128>,
}

impl Tickets {
    pub(crate) fn issue(&mut self) -> Option<Ticket> {
        let horizon = self.horizon?;
        let token = self
            .last_token
            .map_or_else(first_token, |it| it.wrapping_add(1));
        (self.last_token, self.next) = (Some(token), Some(Ticket { horizon, token }));
        self.next
    }
}

fn first_token() -> u128 {
    // The children of a fork inherit the same random keys.
    let half = || u128::from(RandomState::new().hash_one((std::process::id(), SystemTime::now())));
    half() << 64 | half()
}
