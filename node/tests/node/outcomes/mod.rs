//! What the Rust client reports is what happened: remotely, embedded, and with a server that sends no state reports.

mod await_points;
mod cancellation;
mod driver;
mod leadership;
mod migrations;
mod pool;
mod round_trips;
mod transactions;

use std::sync::{Mutex, mpsc};
use std::time::Duration;

use ferrolite_client::{Builder, Client};
use ferrolite_node::functions::FunctionKind;
use ferrolite_node::{Listener, Node, Options};
use ferrolite_wire::state_report::OPEN_FLAGS;
use tempfile::{TempDir, tempdir};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Longer than any test, so that a lock that is left behind fails the test instead of expiring.
const NEVER: Duration = Duration::from_secs(3600);
/// How long a test waits for a lock that must become free.
const PATIENCE: Duration = Duration::from_secs(60);
const ENDLESS: &str =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n";

/// How a client reaches the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Route {
    Remote,
    Embedded,
    /// Through a proxy that clears the request for state reports, as dqlite and older releases ignore it.
    Unreported,
}

const ROUTES: [Route; 3] = [Route::Remote, Route::Embedded, Route::Unreported];

/// A node whose database `app` has the table `t`.
struct Fixture {
    route: Route,
    node: Node,
    /// A client with its own connections, which sees only what is committed.
    observer: Client,
    /// Lets one call of the SQL function `pause()` return.
    resume: mpsc::Sender<()>,
    proxy: String,
    _proxy_task: JoinSet<()>,
    _directory: TempDir,
}

impl Fixture {
    async fn start(route: Route) -> Self {
        Self::with_busy_timeout(route, PATIENCE).await
    }

    /// A client cannot choose its own timeout on each route, because it sends none to dqlite.
    async fn with_busy_timeout(route: Route, timeout: Duration) -> Self {
        let directory = tempdir().unwrap();
        let mut options = Options::default();
        options.busy_timeout = timeout;
        (options.idle_writer, options.idle_transaction) = (NEVER, NEVER);
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy_address = proxy.local_addr().unwrap().to_string();
        let listener = Listener::bind("127.0.0.1:0").unwrap();
        let direct = listener.address().to_owned();
        let advertised = match route {
            Route::Unreported => &proxy_address,
            _ => &direct,
        };
        let builder = Node::builder(1, advertised, directory.path().join("1"));
        let builder = builder.listen([listener]).options(options).bootstrap();
        let (resume, resumed) = mpsc::channel();
        let resumed = Mutex::new(resumed);
        let builder = builder.function("pause", 0, FunctionKind::Volatile, move |_| {
            Ok(resumed.lock().unwrap().recv_timeout(PATIENCE).is_ok())
        });
        let node = builder.start().await.unwrap();
        let mut proxy_task = JoinSet::new();
        proxy_task.spawn(hide_reports(proxy, direct));
        let observer = node.client("app");
        let create = "CREATE TABLE t(id INTEGER PRIMARY KEY, a)";
        observer.execute(create, ()).await.unwrap();
        Self {
            route,
            node,
            observer,
            resume,
            proxy: proxy_address,
            _proxy_task: proxy_task,
            _directory: directory,
        }
    }

    fn builder(&self) -> Builder {
        let builder = match self.route {
            Route::Remote => Client::builder().servers([self.node.address()]),
            Route::Embedded => self.node.client_builder(),
            Route::Unreported => Client::builder().servers([&self.proxy]),
        };
        builder.database("app").silence_timeout(PATIENCE)
    }

    async fn client(&self) -> Client {
        self.builder().connect().await.unwrap()
    }

    /// Counts the committed rows of `SELECT … FROM source`.
    async fn committed(&self, source: &str) -> u64 {
        let sql = format!("SELECT count(*) FROM {source}");
        self.observer.query_one(&sql, ()).await.unwrap()
    }

    /// Checks that no lock is left, although the client does nothing more, and that its next write commits.
    async fn check_clean(&self, write: impl AsyncFnOnce(&str) -> bool, context: &str) {
        let clear = self.observer.execute("DELETE FROM t WHERE a = 'next'", ());
        let cleared = tokio::time::timeout(PATIENCE, clear).await;
        let route = self.route;
        assert!(
            matches!(cleared, Ok(Ok(_))),
            "{route:?}, {context}: {cleared:?}"
        );
        let is_acknowledged = write("INSERT INTO t(a) VALUES ('next')").await;
        let committed = self.committed("t WHERE a = 'next'").await;
        assert_eq!(
            committed,
            u64::from(is_acknowledged),
            "{route:?}, {context}"
        );
    }

    async fn check_client(&self, db: &Client, context: &str) {
        let write = async |sql: &str| {
            db.execute(sql, ()).await.expect(context);
            true
        };
        self.check_clean(write, context).await;
    }
}

/// Runs a test on each route.
async fn on_each_route(test: impl AsyncFn(&Fixture)) {
    for route in ROUTES {
        println!("{route:?}");
        test(&Fixture::start(route).await).await;
    }
}

async fn hide_reports(listener: TcpListener, target: String) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        let server = TcpStream::connect(&target).await.unwrap();
        connections.spawn(relay(client, server));
    }
}

async fn relay(mut client: TcpStream, mut server: TcpStream) -> std::io::Result<()> {
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((mut requests, mut to_client), (mut responses, mut to_server)) =
        (client.split(), server.split());
    let upstream = async {
        let mut words = Vec::new();
        while requests.read_buf(&mut words).await? > 0 {
            let (whole, _) = words.as_chunks_mut::<8>();
            for word in whole
                .iter_mut()
                .filter(|it| **it == OPEN_FLAGS.to_le_bytes())
            {
                word.fill(0);
            }
            let length = whole.as_flattened().len();
            to_server.write_all(&words[..length]).await?;
            words.drain(..length);
        }
        Ok(())
    };
    tokio::select! {
        ended = upstream => ended,
        ended = tokio::io::copy(&mut responses, &mut to_client) => ended.map(drop),
    }
}
