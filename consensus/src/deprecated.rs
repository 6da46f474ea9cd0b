//! Former names of public methods, kept for compatibility and hidden from the documentation.

use alloc::vec::Vec;

use crate::{Configuration, ConfigurationError, Member, NodeId, Raft, Recovered};

impl Raft {
    #[doc(hidden)]
    pub fn set_at_rest(&mut self, now: u64, at_rest: bool) {
        self.set_idle(now, at_rest);
    }

    #[doc(hidden)]
    pub fn tell_commit(&mut self, peer: NodeId) {
        self.send_commit(peer);
    }
}

impl Configuration {
    #[doc(hidden)]
    pub fn towards(&self, members: Vec<Member>) -> Result<Self, ConfigurationError> {
        self.transition_to(members)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn settled(&self) -> Self {
        self.leave_joint()
    }
}

impl Recovered {
    #[doc(hidden)]
    pub fn lose_end(&mut self) {
        self.mark_tail_lost();
    }
}
