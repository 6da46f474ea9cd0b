//! systemd readiness notification for services of `Type=notify`: datagrams to `NOTIFY_SOCKET`.
//!
//! The crate `sd-notify` cannot reach an abstract socket, which that variable may name.

use crate::sys::send_datagram;

/// Reports that the node accepts connections. `systemctl status` shows the status text.
pub(crate) fn ready(status: &str) {
    notify("READY=1", status);
}

/// Reports that the node is shutting down.
pub(crate) fn stopping(status: &str) {
    notify("STOPPING=1", status);
}

fn notify(state: &str, status: &str) {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET") else {
        return;
    };
    if let Err(error) = send_datagram(&socket, &message(state, status)) {
        log::warn!(error:%; "cannot send the node's status to systemd");
    }
}

/// Formats one assignment per line. The status can contain untrusted text, which must not inject further assignments.
fn message(state: &str, status: &str) -> String {
    let status = status.replace(char::is_control, " ");
    format!("{state}\nSTATUS={status}\n")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    /// The message is delivered to both file system and abstract sockets.
    #[cfg(target_os = "linux")]
    #[test]
    fn sends_to_both_kinds_of_socket() {
        use std::os::linux::net::SocketAddrExt;
        use std::os::unix::net::{SocketAddr, UnixDatagram};

        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("notify");
        let abstract_name = format!("ferrolite-notify-{}", std::process::id());
        let abstract_address = SocketAddr::from_abstract_name(&abstract_name).unwrap();
        for (receiver, name) in [
            (UnixDatagram::bind(&path).unwrap(), path.into_os_string()),
            (
                UnixDatagram::bind_addr(&abstract_address).unwrap(),
                format!("@{abstract_name}").into(),
            ),
        ] {
            send_datagram(&name, &message("READY=1", "node 1 leads")).unwrap();
            let mut buffer = [0; 100];
            let length = receiver.recv(&mut buffer).unwrap();
            let expected = b"READY=1\nSTATUS=node 1 leads\n".as_slice();
            assert_eq!(buffer.get(..length), Some(expected));
        }
    }

    /// An address chosen by another node cannot inject an assignment.
    #[test]
    fn a_status_is_one_line() {
        assert_eq!(
            message("READY=1", "follows x\nMAINPID=1"),
            "READY=1\nSTATUS=follows x MAINPID=1\n"
        );
    }
}
