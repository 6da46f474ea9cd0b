//! Former names of public methods, kept for compatibility.

use std::io;

use bytes::BytesMut;

use crate::Socket;

impl Socket {
    #[doc(hidden)]
    pub fn look_out(&self, into: &mut BytesMut) -> bool {
        self.busy_poll(into)
    }

    #[doc(hidden)]
    pub async fn part(&self) -> io::Result<()> {
        self.lingering_close().await
    }
}
