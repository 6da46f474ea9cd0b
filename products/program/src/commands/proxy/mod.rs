//! `ferrolite proxy`: one URL with failover, for HTTP and WebSocket clients.

mod cluster;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use ferrolite_cli::Servers;
use ferrolite_http::{Browsers, Compatibility, Options, Proxy, Server};
use ferrolite_socket::{Socket, liveness};
use ferrolite_tls::rustls::ServerConnection;
use ferrolite_tls::{ClientCredentials, Credentials, Files};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use self::cluster::Followed;
use crate::sys;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// How long a client may take for its TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long requests in progress may delay the exit.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a failure to accept a connection, which is usually a lack of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  ferrolite proxy --servers db-1:9001,db-2:9001,db-3:9001\n  ferrolite proxy --servers db-1:9001 \
                        --tls-ca ca.pem"
)]
pub(crate) struct ProxyArgs {
    /// Address for HTTP and WebSocket clients
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9000", value_parser = super::address)]
    listen: String,
    /// Serve HTTPS with this certificate, in PEM format
    #[arg(long, value_name = "FILE", value_parser = super::path(), requires = "listen_key")]
    listen_cert: Option<PathBuf>,
    /// Private key for --listen-cert, in PEM format
    #[arg(long, value_name = "FILE", value_parser = super::path(), requires = "listen_cert")]
    listen_key: Option<PathBuf>,
    /// Listen on a network address although the proxy serves plaintext, or does not make its clients log in
    #[arg(long)]
    insecure: bool,
    #[command(flatten)]
    servers: Servers,
    /// Send the clients' requests with --tls-cert, so that everyone who can reach the proxy has the rights of that certificate
    #[arg(long, requires = "tls_cert")]
    share_certificate: bool,
    /// Origins whose web pages may use the proxy, such as https://app.example
    #[arg(long, value_name = "ORIGIN,…", value_delimiter = ',')]
    #[allow(rustdoc::bare_urls, reason = "this is help text")]
    allow_origin: Vec<String>,
    /// Host names under which browsers may reach the proxy, in addition to IP addresses and localhost
    #[arg(long, value_name = "HOST,…", value_delimiter = ',')]
    allow_host: Vec<String>,
    /// The nodes' --tenant-domain. Required if they have it
    #[arg(long, value_name = "DOMAIN")]
    tenant_domain: Option<String>,
    /// The nodes' --rqlite-foreign-keys-off. Required if they have it
    #[arg(long)]
    rqlite_foreign_keys_off: bool,
    /// How long a node may take to respond before the proxy looks for another leader, in milliseconds
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(10..=600_000))]
    timeout_ms: u64,
    /// Log level: error, warn, info, debug or trace
    #[arg(long, value_name = "LEVEL", default_value = "info")]
    log_level: String,
}

impl ProxyArgs {
    fn compatibility(&self) -> Result<Compatibility, String> {
        let base =
            Compatibility::default().with_rqlite_foreign_keys_off(self.rqlite_foreign_keys_off);
        match &self.tenant_domain {
            Some(domain) => base.with_tenant_domain(domain),
            None => Ok(base),
        }
    }

    /// The TLS settings with which the clients' requests reach the leader.
    fn upstream_tls(&self) -> Result<Option<ClientCredentials>, ferrolite_tls::Error> {
        let access = self.servers.access.clone();
        let identity = access.tls_cert.clone().zip(access.tls_key.clone());
        let credentials = |trusted| match identity.filter(|_| self.share_certificate) {
            Some((certificate, key)) => ClientCredentials::read(Files {
                certificate,
                key,
                trusted,
            }),
            None => ClientCredentials::without_certificate(trusted),
        };
        let string = access.token().filter(|it| it.starts_with("ferrolite-"));
        let of_string = || string.map(|it| ClientCredentials::of_string(&it, false));
        access
            .tls_ca
            .map(credentials)
            .or_else(of_string)
            .transpose()
    }

    /// Why the proxy must not listen at `address`. A cluster with TLS gives nothing to a client that has not logged in.
    fn refusal(&self, address: std::net::SocketAddr, has_upstream_tls: bool) -> Option<String> {
        let is_closed = self.listen_cert.is_some() && has_upstream_tls && !self.share_certificate;
        (!is_closed && !self.insecure && !address.ip().to_canonical().is_loopback()).then(|| {
            format!(
                "other machines can reach {address}, so the proxy needs --listen-cert and --listen-key, and a cluster with TLS (FERROLITE_TOKEN \
                 or --tls-ca) without --share-certificate. Or listen on 127.0.0.1, or accept the risk with --insecure"
            )
        })
    }

    fn listener_tls(&self) -> Result<Option<Credentials>, ferrolite_tls::Error> {
        let identity = self.listen_cert.clone().zip(self.listen_key.clone());
        let credentials = identity.map(|(certificate, key)| {
            // Client certificates give no rights here, so it does not matter which are trusted.
            let trusted = self.servers.access.tls_ca.as_ref();
            Credentials::read(Files {
                trusted: trusted.unwrap_or(&certificate).clone(),
                certificate,
                key,
            })
        });
        credentials.transpose()
    }
}

pub(crate) async fn run(args: ProxyArgs) -> ExitCode {
    match proxy(args).await {
        Ok(status) => status,
        Err(error) => super::fail_after_log("proxy", error),
    }
}

async fn proxy(args: ProxyArgs) -> Result<ExitCode, Failure> {
    super::log_to_stderr(&args.log_level)?;
    let seeds = args.servers.addresses.clone();
    let is_unix = |it: &&String| it.starts_with("unix:") || it.starts_with('@');
    if let Some(socket) = seeds.iter().find(is_unix) {
        return Err(format!("--servers {socket}: the proxy needs TCP addresses").into());
    }
    let (mut terminate, mut interrupt) = (sys::terminate_signal()?, sys::interrupt_signal()?);
    let mut hangup = sys::hangup_signal()?;
    let (cluster, follower) = cluster::follow(
        args.servers.access.builder()?,
        seeds,
        args.upstream_tls()?,
        Duration::from_millis(args.timeout_ms),
    );
    let browsers = Browsers::new(&args.allow_origin, &args.allow_host)?;
    let (compatibility, tls) = (args.compatibility()?, args.listener_tls()?);
    let listener = TcpListener::bind(&args.listen).await;
    let listener =
        listener.map_err(|error| format!("cannot listen on {}: {error}", args.listen))?;
    if let Some(reason) = args.refusal(listener.local_addr()?, args.upstream_tls()?.is_some()) {
        super::print_error(format_args!("ferrolite proxy: {reason}"));
        return Ok(ExitCode::from(super::EXIT_USAGE));
    }
    let scheme = if tls.is_some() { "https" } else { "http" };
    let url = format!("{scheme}://{}", listener.local_addr()?);
    let proxy = Arc::new(Proxy::new(cluster, url.clone()));
    let server = Server::with_compatibility(proxy, Options::default(), browsers, compatibility);
    let server = Arc::new(server);
    writeln!(std::io::stdout(), "ready: proxy on {url}")?;
    let mut following = tokio::spawn(follower.run());
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => drop(tokio::spawn(serve(Arc::clone(&server), socket(stream, tls.as_ref())?))),
                Err(error) => {
                    log::warn!(error:%; "cannot accept a connection");
                    sleep(ACCEPT_PAUSE).await;
                }
            },
            _ = hangup.recv() => if let Some(Err(error)) = tls.as_ref().map(Credentials::refresh) {
                log::warn!(error:%; "cannot reload --listen-cert");
            },
            refusal = &mut following => return Err(refusal?.into()),
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
        }
    }
    drop(listener);
    drop(timeout(SHUTDOWN_TIMEOUT, server.end()).await);
    Ok(ExitCode::SUCCESS)
}

fn socket(stream: TcpStream, tls: Option<&Credentials>) -> Result<Socket, Failure> {
    // The connection also works without these options.
    drop(stream.set_nodelay(true));
    drop(liveness::enable(&stream));
    Ok(match tls {
        Some(tls) => Socket::secure(stream, ServerConnection::new(tls.server())?),
        None => Socket::new(stream),
    })
}

async fn serve(server: Arc<Server<Proxy<Followed>>>, socket: Socket) {
    if let Ok(Ok(())) = timeout(HANDSHAKE_TIMEOUT, socket.handshake(None)).await {
        let (stream, reset) = ferrolite_socket::Resetting::new(socket);
        let received = Default::default();
        server.serve_with_reset(received, stream, (), reset).await;
    }
}
