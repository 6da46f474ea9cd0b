//! Answers health probes that arrive in clear text on a port that requires TLS.
//!
//! Kubernetes and load balancers probe with plain HTTP unless they are configured otherwise. They get a status code and nothing else.

/// The answer to the request that `head` begins with, if that is a probe.
pub(super) fn answer(head: &[u8], is_ready: impl FnOnce() -> bool) -> Option<&'static [u8]> {
    let mut words = head.split(|byte| matches!(byte, b' ' | b'?'));
    let is_healthy = match (words.next()?, words.next()?) {
        (b"GET" | b"HEAD", b"/livez") => true,
        (b"GET" | b"HEAD", b"/readyz" | b"/health") => is_ready(),
        _ => return None,
    };
    Some(match is_healthy {
        true => b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
        false => {
            b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
        }
    })
}
