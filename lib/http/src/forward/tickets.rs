//! The headers that carry [tickets](ferrolite_wire::outcome) between the node that has received a request and the leader.

use ferrolite_wire::outcome::{Horizon, Ticket};
use hyper::HeaderMap;
use hyper::header::HeaderName;

use crate::headers::put;

/// In the responses to another node.
pub(crate) const HORIZON: HeaderName = HeaderName::from_static("x-ferrolite-horizon");
pub(crate) const TICKET: HeaderName = HeaderName::from_static("x-ferrolite-ticket");
/// The request must not run. It repeats the one with this ticket, and asks for its response.
pub(crate) const RESOLVE: HeaderName = HeaderName::from_static("x-ferrolite-resolve");

/// The ticket that an attempt of a request has.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Ticketing {
    /// The headers stay as they are.
    None,
    /// It gets one when the leader's horizon is known.
    Wanted,
    Issued(Ticket),
    Resolving(Ticket),
}

impl Ticketing {
    /// Sets the headers of a request for a leader with this horizon.
    pub(crate) fn apply(&mut self, horizon: Horizon, headers: &mut HeaderMap) {
        let mut token = [0; 16];
        match *self {
            Self::Resolving(ticket) => put(headers, RESOLVE, ticket),
            Self::Wanted if getrandom::fill(&mut token).is_ok() => {
                let token = u128::from_le_bytes(token);
                let ticket = Ticket { horizon, token };
                put(headers, TICKET, ticket);
                *self = Self::Issued(ticket);
            }
            _ => {}
        }
    }
}

pub(crate) fn ticket(headers: &HeaderMap, name: HeaderName) -> Option<Ticket> {
    Ticket::parse(headers.get(name)?.to_str().ok()?)
}

pub(super) fn take_horizon(headers: &mut HeaderMap) -> Option<Horizon> {
    Horizon::parse(headers.remove(HORIZON)?.to_str().ok()?)
}
