//! A loopback proxy whose connections can go silent: they stay open and swallow all bytes.

use std::sync::{Arc, Mutex};

use tokio::io::{copy, copy_bidirectional, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

pub struct Proxy {
    pub address: String,
    /// Where new connections go. They are silent without a target.
    target: Arc<Mutex<Option<String>>>,
    silence: watch::Sender<()>,
    task: JoinHandle<()>,
}

impl Proxy {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (target, silence) = (Arc::new(Mutex::new(None)), watch::Sender::new(()));
        let (current, signal) = (Arc::clone(&target), silence.clone());
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let (client, _) = listener.accept().await.unwrap();
                let target = current.lock().unwrap().clone();
                connections.spawn(relay(client, target, signal.subscribe()));
            }
        });
        Self {
            address,
            target,
            silence,
            task,
        }
    }

    /// Silences all open connections and sends new ones to `target`, as when a server moves to another IP address.
    pub fn move_to(&self, target: &str) {
        *self.target.lock().unwrap() = Some(target.to_owned());
        self.silence.send_replace(());
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn relay(mut client: TcpStream, target: Option<String>, mut silence: watch::Receiver<()>) {
    if let Some(target) = target {
        let mut server = TcpStream::connect(target).await.unwrap();
        tokio::select! {
            biased;
            _ = silence.changed() => {}
            _ = copy_bidirectional(&mut client, &mut server) => return,
        }
    }
    copy(&mut client, &mut sink()).await.ok();
}
