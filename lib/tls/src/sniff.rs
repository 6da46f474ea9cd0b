//! What a connection begins with, so that one port can serve all.

/// What a port that speaks no TLS answers to a handshake, so that the other side need not guess: an alert, `handshake_failure`.
pub const NO_TLS: [u8; 7] = [0x15, 3, 3, 0, 2, 2, 40];

/// How the other side begins to speak.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DetectedProtocol {
    /// A handshake of TLS.
    Tls,
    /// A method of HTTP, in clear text.
    Http,
    /// dqlite's protocol, or a node's, in clear text: a version of eight bytes, the lowest first.
    Clear,
}

impl DetectedProtocol {
    /// Tells by the first byte, which a socket can be asked for without taking it.
    #[must_use]
    pub fn of(first: u8) -> Self {
        match first {
            0x16 => Self::Tls,
            b'A'..=b'Z' => Self::Http,
            _ => Self::Clear,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A port that mixes them up would answer nobody.
    #[test]
    fn protocols_are_detected() {
        assert_eq!(DetectedProtocol::of(0x16), DetectedProtocol::Tls);
        for first in *b"GPHDO" {
            assert_eq!(DetectedProtocol::of(first), DetectedProtocol::Http);
        }
        // dqlite's versions: the one of today, and the one before it was numbered.
        for version in [1_u64, 0x8610_4dd7_6043_3fe5] {
            let [first, ..] = version.to_le_bytes();
            assert_eq!(DetectedProtocol::of(first), DetectedProtocol::Clear);
        }
    }
}
