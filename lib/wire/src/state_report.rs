//! State reports, which tell a client whether its connection is inside a transaction.
//!
//! A client enables them with an OPEN request whose flags are [`OPEN_FLAGS`]. dqlite ignores the flags
//! and send no report, and a client that does not ask receives none. From then on, a [`StateReport`] precedes every
//! FAILURE, and every other response except ROWS, EXPORT_PAGES, CHANGES and a PART that is not the last. A report is not a response.

use crate::Header;

/// The flags of an OPEN request that turns reports on for its connection.
pub const OPEN_FLAGS: u64 = u64::from_le_bytes(*b"txstate1");

const MESSAGE_TYPE: u8 = 254;
const IN_TRANSACTION: u8 = 1;
const PARTLY_COMMITTED: u8 = 2;

/// The state of a connection after a request: a message without a body, whose schema byte holds the flags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateReport {
    /// The client has a transaction to end. This includes one that the server has rolled back but keeps open.
    pub in_transaction: bool,
    /// The request was a script that failed after one of its statements may have committed.
    pub is_partly_committed: bool,
}

impl StateReport {
    /// Encodes the message.
    #[must_use]
    pub fn encode(self) -> [u8; Header::LEN_BYTES] {
        let header = Header {
            words: 0,
            kind: MESSAGE_TYPE,
            schema: (u8::from(self.in_transaction) * IN_TRANSACTION)
                | (u8::from(self.is_partly_committed) * PARTLY_COMMITTED),
        };
        header.encode()
    }

    /// Decodes a server's message, if it is a report. Unknown flags and a body are ignored.
    #[must_use]
    pub fn decode(header: Header) -> Option<Self> {
        (header.kind == MESSAGE_TYPE).then_some(Self {
            in_transaction: header.schema & IN_TRANSACTION != 0,
            is_partly_committed: header.schema & PARTLY_COMMITTED != 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_have_the_documented_bytes() {
        for (flags, in_transaction, is_partly_committed) in [
            (0, false, false),
            (1, true, false),
            (2, false, true),
            (3, true, true),
        ] {
            let report = StateReport {
                in_transaction,
                is_partly_committed,
            };
            assert_eq!(report.encode(), [0, 0, 0, 0, 254, flags, 0, 0]);
            let later_version = Header::decode([1, 0, 0, 0, 254, flags | 0x80, 0, 0]);
            assert_eq!(StateReport::decode(later_version), Some(report));
        }
        let heartbeat = Header::decode([0, 0, 0, 0, 255, 0, 0, 0]);
        assert_eq!(StateReport::decode(heartbeat), None);
    }
}
