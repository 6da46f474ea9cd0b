//! Protocol sniffing, which lets one port serve TLS, HTTP and the binary protocols.

/// A TLS `handshake_failure` alert. A port without TLS sends it in response to a handshake, so that the peer gets a
/// clear error.
pub const NO_TLS: [u8; 7] = [0x15, 3, 3, 0, 2, 2, 40];

/// The protocol of an incoming connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DetectedProtocol {
    /// A TLS handshake.
    Tls,
    /// A plaintext HTTP request.
    Http,
    /// The plaintext dqlite or node-to-node protocol, which starts with an eight-byte little-endian version.
    Clear,
}

impl DetectedProtocol {
    /// Identifies the protocol from the first byte, which can be peeked from a socket without consuming it.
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

    /// The first byte of each protocol is classified correctly.
    #[test]
    fn protocols_are_detected() {
        assert_eq!(DetectedProtocol::of(0x16), DetectedProtocol::Tls);
        for first in *b"GPHDO" {
            assert_eq!(DetectedProtocol::of(first), DetectedProtocol::Http);
        }
        // The current and the legacy version of the dqlite protocol.
        for version in [1_u64, 0x8610_4dd7_6043_3fe5] {
            let [first, ..] = version.to_le_bytes();
            assert_eq!(DetectedProtocol::of(first), DetectedProtocol::Clear);
        }
    }
}
