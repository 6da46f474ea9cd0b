//! Detects listening addresses that are reachable from other machines.

use std::net::SocketAddr;

/// Returns the first such address.
pub(super) fn find<'a>(addresses: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let mut addresses = addresses.into_iter();
    let found = addresses.find(|address| {
        // A Unix socket has no such address.
        let address = address.parse::<SocketAddr>();
        address.is_ok_and(|address| !address.ip().to_canonical().is_loopback())
    });
    found.map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Loopback addresses and Unix sockets are not public.
    #[test]
    fn exposed() {
        let inside = [
            "127.0.0.1:9001",
            "[::1]:9001",
            "[::ffff:127.0.0.1]:1",
            "@node",
            "unix:/run/node",
        ];
        assert_eq!(find(inside), None);
        for address in ["0.0.0.0:9001", "[::]:9001", "10.0.0.1:9001"] {
            let found = find(inside.into_iter().chain([address]));
            assert_eq!(found.as_deref(), Some(address));
        }
    }
}
