//! A node whose disk fails or hangs, or whose threads are blocked, steps aside.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_client::Client;
use ferrolite_pager::Directory;
use ferrolite_wal::backend::{Backend, BackendFile, Layer, Layout, Transform};
use parking_lot::{Condvar, Mutex};
use tempfile::TempDir;

use crate::environment::{Disk, Environment, Space};
use crate::error::Error;
use crate::node::Node;
use crate::options::Options;
use crate::replica::vitals::Fault;

/// Only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(120);
const SCAN: &str = "SELECT sum(length(a)) FROM t";
const SUM: i64 = 900_000;
const BAD_OFFSET: u64 = 100 * 4096;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Defect {
    ReadsFail,
    ReadsHang,
    /// One page is unreadable until it is written.
    BadSector,
    /// The check that the data directory exists, which the replica's thread makes.
    LookupsHang,
}

#[derive(Debug, Default)]
struct Switch {
    defect: Mutex<Option<Defect>>,
    changed: Condvar,
}

impl Switch {
    fn set(&self, defect: Option<Defect>) {
        *self.defect.lock() = defect;
        self.changed.notify_all();
    }

    fn wait_while(&self, hang: Defect) -> Option<Defect> {
        let mut defect = self.defect.lock();
        self.changed.wait_while(&mut defect, |it| *it == Some(hang));
        *defect
    }
}

#[derive(Debug)]
struct Faulty<T>(T, Arc<Switch>);

impl Transform for Switch {
    fn wrap(self: Arc<Self>, file: Arc<dyn BackendFile>, _: Layout) -> Arc<dyn BackendFile> {
        Arc::new(Faulty(file, self))
    }
}

fn covers_bad_sector(offset: u64, buf: &[u8]) -> bool {
    (offset..offset + buf.len() as u64).contains(&BAD_OFFSET)
}

impl BackendFile for Faulty<Arc<dyn BackendFile>> {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        match self.1.wait_while(Defect::ReadsHang) {
            Some(Defect::ReadsFail) => Err(io::Error::other("dead disk")),
            Some(Defect::BadSector) if covers_bad_sector(offset, buf) => {
                Err(io::Error::other("bad sector"))
            }
            _ => self.0.read_at(offset, buf),
        }
    }

    fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        (self.1.defect.lock())
            .take_if(|it| *it == Defect::BadSector && covers_bad_sector(offset, buf));
        self.0.write_at(offset, buf)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

impl Disk for Faulty<Arc<dyn Disk>> {
    fn path(&self) -> &Path {
        self.0.path()
    }

    fn root(&self) -> Arc<dyn Backend> {
        self.0.root()
    }

    fn part(&self, name: &str) -> Result<Arc<dyn Backend>, Error> {
        self.0.part(name)
    }

    fn pages(&self) -> Directory {
        self.0.pages().observed_by(Layer::new(self.1.clone()))
    }

    fn exists(&self) -> bool {
        self.1.wait_while(Defect::LookupsHang);
        true
    }

    fn space(&self) -> io::Result<Space> {
        self.0.space()
    }
}

async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let polled = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    assert!(
        tokio::time::timeout(TIMEOUT, polled).await.is_ok(),
        "{what}"
    );
}

/// A cluster whose first node leads, has the faulty disk, and has a table in its file but not in a cache.
struct Site {
    nodes: Vec<Node>,
    client: Client,
    switch: Arc<Switch>,
    _directory: TempDir,
}

impl Site {
    async fn start(count: u64) -> Self {
        let (directory, switch) = (tempfile::tempdir().unwrap(), Arc::<Switch>::default());
        let builder = |id: u64| {
            let options = Options {
                latency: Duration::from_millis(50),
                network_threads: 2,
                ..Options::default()
            };
            Node::builder(id, "127.0.0.1:0", directory.path().join(id.to_string())).options(options)
        };
        let first = builder(1).bootstrap().start().await.unwrap();
        let fill =
            "CREATE TABLE t(a); INSERT INTO t SELECT randomblob(900) FROM generate_series(1, 1000)";
        drop(super::session(&first, "app", fill).await);
        first.shutdown().await.unwrap();
        let open = |path: &Path| {
            let mut environment = Environment::system(path)?;
            environment.disk = Arc::new(Faulty(environment.disk, Arc::clone(&switch)));
            Ok(environment)
        };
        let mut nodes = vec![builder(1).launch_in(open).unwrap()];
        for id in 2..=count {
            let joining = builder(id).join([nodes[0].address()]);
            nodes.push(joining.start().await.unwrap());
        }
        let client = Client::builder().servers(nodes.iter().map(Node::address));
        let client = client
            .database("app")
            .retry_deadline(TIMEOUT)
            .connect()
            .await
            .unwrap();
        client.query_one::<i64>("SELECT 1", ()).await.unwrap();
        Self {
            nodes,
            client,
            switch,
            _directory: directory,
        }
    }

    async fn serves(&self) {
        let scans = async || self.client.query_one(SCAN, ()).await.ok() == Some(SUM);
        eventually("the table is served", scans).await;
    }

    async fn reports(&self, fault: Option<Fault>) {
        let node = &self.nodes[0];
        eventually(&format!("{fault:?}"), async || {
            node.handle.vitals.fault() == fault
        })
        .await;
        let status = if fault.is_some() { b" 503" } else { b" 200" };
        let probe = || {
            node.web
                .as_ref()
                .unwrap()
                .probe(b"GET /readyz HTTP/1.1\r\n")
                .unwrap()
        };
        eventually("/readyz agrees", async || probe()[8..].starts_with(status)).await;
    }
}

async fn steps_aside(defect: Defect, fault: Fault) {
    let site = Site::start(3).await;
    site.switch.set(Some(defect));
    tokio::join!(site.serves(), site.reports(Some(fault)));
    let successor = || site.nodes[1..].iter().find(|it| it.is_serving());
    eventually("another node leads", async || successor().is_some()).await;
    site.client.execute("CREATE TABLE u(a)", ()).await.unwrap();
    site.switch.set(None);
    site.reports(None).await;
    let peers = successor().unwrap().handle.status().peers;
    assert!(
        peers[0].weight > peers[1].weight,
        "it stays the last choice"
    );
}

async fn a_sole_voter_keeps_serving() {
    let site = Site::start(1).await;
    site.switch.set(Some(Defect::ReadsFail));
    site.client.query_one::<i64>(SCAN, ()).await.unwrap_err();
    site.reports(Some(Fault::ReadErrors)).await;
    site.client.query_one::<i64>("SELECT 1", ()).await.unwrap();
    site.switch.set(None);
    site.serves().await;
}

/// The cases mostly wait, so they run together.
#[tokio::test(flavor = "multi_thread")]
async fn an_unhealthy_leader_steps_aside() {
    tokio::join!(
        Box::pin(steps_aside(Defect::ReadsFail, Fault::ReadErrors)),
        Box::pin(steps_aside(Defect::ReadsHang, Fault::Reads)),
        Box::pin(steps_aside(Defect::LookupsHang, Fault::Replica)),
        Box::pin(a_sole_voter_keeps_serving()),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_sector_is_rewritten() {
    let site = Site::start(2).await;
    site.switch.set(Some(Defect::BadSector));
    site.serves().await;
    assert_eq!(*site.switch.defect.lock(), None);
}
