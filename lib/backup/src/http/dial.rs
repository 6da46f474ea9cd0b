//! Opens a connection: name resolution, TCP, a proxy tunnel and TLS, each with a timeout.

use std::io;
use std::time::Duration;

use ferrolite_socket::Socket;
use ferrolite_tls::ClientCredentials;
use futures_util::future::select_ok;
use tokio::net::TcpStream;
#[cfg(not(test))]
use tokio::net::lookup_host;
use tokio::time::{sleep, timeout};

#[cfg(test)]
use super::loopback::lookup_host;
use super::{INACTIVITY_TIMEOUT, Proxy};
use crate::sys;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay between attempts on the addresses of one name. Attempts overlap, so a silent address does not block the others.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to `HOST:PORT`. Without TLS, a connection through a proxy ends at the proxy.
pub(super) async fn connect(
    address: &str,
    proxy: Option<&Proxy>,
    tls: Option<&ClientCredentials>,
) -> Result<Socket, String> {
    let stream = match proxy {
        None => tcp(address).await?,
        Some(proxy) => {
            let failed = |why: String| format!("proxy {}: {why}", proxy.address());
            let mut stream = tcp(proxy.address()).await.map_err(failed)?;
            if tls.is_some() {
                let tunnel = proxy.tunnel(&mut stream, address);
                step("CONNECT", INACTIVITY_TIMEOUT, tunnel)
                    .await
                    .map_err(failed)?;
            }
            stream
        }
    };
    let Some(tls) = tls else {
        return Ok(Socket::new(stream));
    };
    let connection = tls.connection_to(address);
    let socket = Socket::secure(stream, connection.map_err(|error| error.to_string())?);
    step("TLS handshake", INACTIVITY_TIMEOUT, socket.handshake(None)).await?;
    Ok(socket)
}

async fn tcp(address: &str) -> Result<TcpStream, String> {
    let addresses = step("name resolution", INACTIVITY_TIMEOUT, lookup_host(address)).await?;
    let attempts = addresses.zip(0..).map(|(address, position)| {
        Box::pin(async move {
            if position > 0 {
                sleep(ATTEMPT_DELAY * position).await;
            }
            TcpStream::connect(address).await
        })
    });
    let attempts: Vec<_> = attempts.collect();
    if attempts.is_empty() {
        return Err("the host name has no address".to_owned());
    }
    let (stream, _) = step("connection", CONNECT_TIMEOUT, select_ok(attempts)).await?;
    // The connection also works without these options.
    drop(stream.set_nodelay(true));
    drop(sys::limit_send_queue(&stream));
    Ok(stream)
}

async fn step<T>(
    name: &str,
    limit: Duration,
    future: impl Future<Output = io::Result<T>>,
) -> Result<T, String> {
    match timeout(limit, future).await {
        Ok(Ok(output)) => Ok(output),
        Ok(Err(error)) => {
            let why = ferrolite_tls::explain(&error).unwrap_or_else(|| error.to_string());
            Err(format!("{name} failed: {why}"))
        }
        Err(_) => Err(format!("{name} timed out after {} s", limit.as_secs())),
    }
}
