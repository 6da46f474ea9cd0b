//! Lets the leader take back a part of a pipeline response that it has already sent.
//!
//! A statement can fail after many rows. An HTTP client's response then has to be aborted, which ends its stream. A
//! [socket](crate::websocket) buffers the response anyway, and sends [`HEADER`] to receive a marker instead: a NUL, a decimal
//! offset into the body, and another NUL. Everything from that offset to the end of the marker is void. JSON has no NULs.

use hyper::header::HeaderName;

/// Announces that the sender understands markers.
pub(crate) const HEADER: HeaderName = HeaderName::from_static("x-ferrolite-retractions");

pub(crate) fn marker(offset: usize) -> String {
    format!("\0{offset}\0")
}

/// Removes the void parts of a body. Returns `None` if a marker is malformed.
pub(crate) fn apply(body: &mut String) -> Option<()> {
    let mut unchecked = body.len();
    while let Some(end) = body.get(..unchecked)?.rfind('\0') {
        let (before, offset) = body.get(..end)?.rsplit_once('\0')?;
        unchecked = offset
            .parse()
            .ok()
            .filter(|offset| before.is_char_boundary(*offset))?;
        body.drain(unchecked..=end);
    }
    Some(())
}
