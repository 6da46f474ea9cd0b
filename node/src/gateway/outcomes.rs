//! The messages with which a client learns the [outcome](ferrolite_wire::outcome) of a request whose response was lost.

use ferrolite_users::Level;
use ferrolite_wire::Response;
use ferrolite_wire::outcome::{Horizon, Outcome, Ticket};

use super::Connection;
use crate::sessions::failure::Failure;

impl Connection {
    /// Queues the horizon if the client has requested it and it has changed.
    pub(super) fn report_horizon(&mut self) {
        let Some(reported) = &mut self.horizon else {
            return;
        };
        let now = self.context.handle.horizon();
        // Only clients with access to a database learn how much is written.
        let now = Horizon {
            index: if self.databases.is_empty() {
                0
            } else {
                now.index
            },
            ..now
        };
        let before = std::mem::replace(reported, now);
        if before.cluster != now.cluster {
            let predecessors = self.predecessors(now.cluster);
            self.out.push_horizon(now, &predecessors);
        } else if before != now {
            self.out.push_horizon(now, &[]);
        }
    }

    pub(super) async fn resolve(&mut self, db: u64, ticket: Ticket) -> Result<Response, Failure> {
        let database = self.database(db)?;
        let outcome = match database.level >= Level::Write {
            true => database.handle.resolve(&database.name, ticket).await,
            false => Some(Outcome::Unknown),
        };
        outcome
            .map(Response::Outcome)
            .ok_or_else(Failure::not_leader)
    }
}
