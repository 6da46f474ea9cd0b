//! The routes of libSQL's embedded replicas. `tests/clients/http/replicas.py` has the real clients.

use serde_json::json;

use super::client::{ask, post};
use super::{alone, three};

const PAGE_BYTES: usize = 4096;
const FRAME_BYTES: usize = 24 + PAGE_BYTES;

/// The page number of a frame, and the size of the database if it commits.
fn header(frame: &[u8]) -> [usize; 2] {
    [0, 4].map(|at| u32::from_be_bytes(frame[at..at + 4].try_into().unwrap()) as usize)
}

pub(super) struct Replica {
    pub(super) file: Vec<u8>,
    generation: u64,
    frames: usize,
}

impl Replica {
    pub(super) async fn open(at: &str) -> Self {
        let info = ask(at, "GET /app/info", "").await.json();
        let generation = info["current_generation"].as_u64().unwrap();
        let file = ask(at, &format!("GET /app/export/{generation}"), "").await;
        Self {
            file: file.body,
            generation,
            frames: 0,
        }
    }

    /// Asks for `count` frames at a time.
    pub(super) async fn sync(&mut self, at: &str, count: usize) {
        loop {
            let (generation, from) = (self.generation, self.frames + 1);
            let answer = ask(
                at,
                &format!("GET /app/sync/{generation}/{from}/{}", from + count),
                "",
            )
            .await;
            if answer.status == 400 && answer.json()["generation"] == generation {
                return;
            }
            if answer.status == 400 {
                (self.generation, self.frames) = (generation + 1, 0);
                continue;
            }
            assert_eq!(answer.status, 200, "{}", answer.text());
            for frame in answer.body.chunks(FRAME_BYTES) {
                let [page, size] = header(frame);
                self.file.resize(self.file.len().max(page * PAGE_BYTES), 0);
                self.file[(page - 1) * PAGE_BYTES..][..PAGE_BYTES].copy_from_slice(&frame[24..]);
                if size > 0 {
                    self.file.resize(size * PAGE_BYTES, 0);
                }
                self.frames += 1;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn frames_rebuild_the_file_through_every_node() {
    let (_root, nodes) = three().await;
    let mut replicas = Vec::new();
    for (step, sql) in [
        "CREATE TABLE t(a INTEGER PRIMARY KEY, b)",
        "INSERT INTO t VALUES (0, 0)",
        "INSERT INTO t SELECT value, randomblob(4000) FROM generate_series(1, 1100)",
        "DELETE FROM t WHERE a > 20",
        "VACUUM",
    ]
    .into_iter()
    .enumerate()
    {
        let at = nodes[step % 3].address();
        replicas.push(Replica::open(at).await);
        post(at, "/app/db/execute", &json!([sql])).await;
        let expected = ask(at, "GET /app/db/backup", "").await.body;
        let counts = [128, 30, 1000, crate::support::repetitions(13, 1), 1];
        for (replica, count) in replicas.iter_mut().zip(counts) {
            replica.sync(nodes[(step + 1) % 3].address(), count).await;
            // The header differs in its journal mode.
            assert!(replica.file[20..] == expected[20..], "after {sql}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_history_is_served_and_other_positions_are_refused() {
    let (_root, node) = alone().await;
    let at = node.address();
    assert_eq!(ask(at, "GET /old/sync/7/1/129", "").await.status, 410);
    // A restore leaves the journal without tables.
    let empty = node.client("ferrolite.replicas");
    empty.execute("PRAGMA user_version = 0", ()).await.unwrap();
    assert_eq!(ask(at, "GET /old/sync/7/1/129", "").await.status, 410);
    Replica::open(at).await;
    let golden = include_str!("../../golden/replicas-1.sql");
    let journal = node.client("ferrolite.replicas");
    journal.execute(golden, ()).await.unwrap();
    let frames = ask(at, "GET /old/sync/7/1/129", "").await.body;
    let headers: Vec<_> = frames.chunks(FRAME_BYTES).map(header).collect();
    assert_eq!(headers, [[1, 0], [2, 0], [3, 0], [4, 4]]);
    // The second frame of a batch follows an uncommitted one, which any leader may have sent.
    for (end, generation) in [
        ("7/5/133", 8),
        ("8/1/129", 8),
        ("7/2/130", 7),
        ("7/6/134", 7),
        ("8/2/130", 8),
    ] {
        let answer = ask(at, &format!("GET /old//sync/{end}"), "").await;
        assert_eq!(
            (answer.status, answer.json()),
            (400, json!({"generation": generation})),
            "{end}"
        );
    }
    for (request, status) in [
        ("GET /old/sync/6/1/129", 410),
        ("GET /old/sync/9/1/129", 410),
        ("GET /old/sync/8/3/131", 410),
        ("GET /old/export/7", 410),
        ("GET /old/sync/8/2/3", 409),
        ("GET /ferrolite.users/info", 409),
        ("GET /old/sync/7/0/129", 404),
        ("GET /old/sync/7/5/5", 404),
        ("GET /old/sync/7/1/4294967296", 404),
        ("POST /old/sync/8/1/2", 405),
    ] {
        assert_eq!(ask(at, request, "").await.status, status, "{request}");
    }
}
