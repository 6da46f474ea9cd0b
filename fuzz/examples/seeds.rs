//! Generates the seed corpus in `corpus/`: small inputs that reach code that random bytes do not.
//!
//! Run `cargo run --example seeds` after a format has changed. It replaces the seeds that it generates and keeps all
//! others, such as inputs that once failed.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use ferrolite_backup::{Cluster, End, LogRange, Snapshot, Time};
use ferrolite_consensus::message::codec::encode;
use ferrolite_consensus::{
    AppendOutcome, Body, Configuration, Entry, EntryKind, HardState, Member, Message, Position,
    Role, SnapshotMeta,
};
use ferrolite_fuzz::trust::{INVITATION, key_of};
use ferrolite_tls::managed::{Presenter, client_config};
use ferrolite_tls::rustls::ClientConnection;
use ferrolite_tls::rustls::client::ResolvesClientCert;
use ferrolite_wal::frames::{Base, ENCODING_WHOLE, PartWriter, Previous, TransactionId};
use ferrolite_wal::view::FrameLocation;
use ferrolite_wire::{Header, RowsEncoder, ValueRef};

// With this feature, libFuzzer is linked and requires an entry point, which is never called here.
#[cfg(feature = "libfuzzer")]
libfuzzer_sys::fuzz_target!(|_data: &[u8]| ());

type Outcome = Result<(), Box<dyn Error>>;

fn main() -> Outcome {
    backup()?;
    wire()?;
    consensus()?;
    frames()?;
    trust()?;
    tapes()
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn seed(target: &str, name: &str, bytes: &[u8]) -> Outcome {
    let dir = root().join("corpus").join(target);
    fs::create_dir_all(&dir)?;
    Ok(fs::write(dir.join(name), bytes)?)
}

/// Writes the chain of an invited node, that of a stranger who has copied its endorsement, and the start of a handshake.
fn trust() -> Outcome {
    seed(
        "trust_invitation",
        "invitation",
        INVITATION.expose().as_bytes(),
    )?;
    let secret = format!(" ferrolite-secret-{}\r\n", "C3".repeat(32));
    seed("trust_invitation", "secret", secret.as_bytes())?;
    let [invited, stranger] = [1, 2].map(|node| Arc::new(Presenter::new(key_of(node), [])));
    invited.sign_with(None, &[INVITATION.join_key()])?;
    let chain = |node: &Presenter| -> Result<Vec<u8>, Box<dyn Error>> {
        let mut bytes = Vec::new();
        for der in &node.resolve(&[], &[]).ok_or("no chain")?.cert {
            bytes.extend(u16::try_from(der.len())?.to_le_bytes().iter().chain(&**der));
        }
        Ok(bytes)
    };
    seed("trust_handshake", "invited", &chain(&invited)?)?;
    let copied = [chain(&stranger)?, chain(&invited)?].concat();
    seed("trust_handshake", "stranger", &copied)?;
    let (config, mut hello) = (client_config(Some(invited), |_| true)?, Vec::new());
    ClientConnection::new(config, "localhost".try_into()?)?.write_tls(&mut hello)?;
    seed("trust_handshake", "hello", &hello)
}

/// Writes a listing with two clusters, a gap and foreign files, and the content of each kind of object for the target
/// to checksum.
fn backup() -> Outcome {
    let time = Time::from_micros(1_000_000);
    let mut names = vec!["db.sqlite3.gz".to_owned()];
    for (cluster, base) in [(1, 0), (2, 0), (2, 20)] {
        let cluster = Cluster(cluster);
        let snapshot = Snapshot {
            cluster,
            index: 20 + base,
            base,
            attempt: 1,
        };
        let end = End {
            snapshot,
            newest: snapshot.index + 1,
            time,
            parts: 1,
        };
        names.extend(end.all_parts().map(|part| part.to_string()));
        names.push(end.to_string());
        for first in [1, 11, 21, 31, 51] {
            let stretch = LogRange {
                cluster,
                first,
                last: first + 9,
                until: time,
            };
            names.push(stretch.to_string());
        }
    }
    seed("backup_names", "clusters", names.join("\n").as_bytes())?;
    let oldest = names.join("\n") + "\n\u{1}\0\0\0";
    seed("backup_names", "old", oldest.as_bytes())?;
    // An entry: term, time, kind and payload.
    let entry = [
        &[
            1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0,
        ][..],
        b"ab",
    ]
    .concat();
    seed("backup_object", "log", &[&[0, 2], &entry[..]].concat())?;
    seed("backup_object", "part", b"\x01\x02pages")?;
    // An LZ4 block of ten identical letters.
    seed(
        "backup_object",
        "squeezed",
        b"\x01\x03\x0a\0\0\0\x10a\x01\0\x50aaaaa",
    )?;
    let numbers = [[1, 0, 0, 0, 0, 0, 0, 0]; 3].concat();
    let database = [&[1, 0, 0, 0, b'a'][..], &[0; 8], &[0; 4]].concat();
    seed(
        "backup_object",
        "end",
        &[&[2, 2], &numbers[..], &database].concat(),
    )
}

/// Writes one message of each type from the golden scripts, and streams of some of them.
fn wire() -> Outcome {
    let mut stream = Vec::new();
    for script in fs::read_dir(root().join("../lib/wire/testdata"))? {
        for line in fs::read_to_string(script?.path())?.lines() {
            let Some((direction @ ("request" | "response"), words)) = line.split_once(' ') else {
                continue;
            };
            let digits = words.replace(' ', "");
            let bytes = digits
                .as_bytes()
                .chunks(2)
                .map(|pair| Ok(u8::from_str_radix(std::str::from_utf8(pair)?, 16)?))
                .collect::<Result<Vec<u8>, Box<dyn Error>>>()?;
            let Some(word) = bytes.first_chunk() else {
                continue;
            };
            let header = Header::decode(*word);
            let name = format!("{:03}-{}", header.kind, header.schema);
            if bytes.len() <= 256 {
                seed(&format!("wire_{direction}"), &name, &bytes)?;
            }
            if stream.len() < 300 {
                stream.extend_from_slice(&bytes);
            }
        }
    }
    let mut rows = RowsEncoder::new(&["i", "f", "t", "b", "n"]);
    for nth in 0..3 {
        rows.push(&[
            ValueRef::Integer(-nth),
            ValueRef::Float(f64::NAN),
            ValueRef::Text("caf\u{e9}"),
            ValueRef::Blob(&[1, 2, 3]),
            ValueRef::Null,
        ])?;
        rows.cut()?;
    }
    let rows = rows.finish()?;
    // A row update, and a feed position.
    seed(
        "wire_changes",
        "rows",
        b"\xac\x02\x01\x01\x01\x01t\x01\x01x\x01\0\0\x02\x01\x01\0\x01\x01\x01\x01\x04\x01\x01\x01\x03\x02\xc3\xa9\x02\x04",
    )?;
    seed("wire_changes", "nothing", b"\xb4\x09\x01\0\0\0")?;
    seed("wire_response", "rows", &rows)?;
    // The body size limit, the chunk size, and the stream.
    seed(
        "wire_stream",
        "whole",
        &[&[0, 4, 255], &stream[..]].concat(),
    )?;
    seed("wire_stream", "bytes", &[&[0, 4, 0], &stream[..]].concat())?;
    seed("wire_stream", "rows", &[&[255, 255, 7], &rows[..]].concat())?;
    seed(
        "wire_stream",
        "too-large",
        &[&[16, 0, 2], &stream[..]].concat(),
    )
}

/// Writes a message of each kind, a configuration and a hard state.
fn consensus() -> Outcome {
    let members = vec![
        Member::new(1, Role::Voter, "10.0.0.1:9001"),
        Member::new(2, Role::Standby, "10.0.0.2:9001").with_incarnation(3),
        Member::new(3, Role::Spare, ""),
    ];
    let plain = Configuration::new(members)?;
    let joint = plain.transition_to(vec![Member::new(2, Role::Voter, "b:1")])?;
    let position = Position::new(9, 2);
    let entry = |index, kind, payload: Bytes| Entry {
        index,
        term: 3,
        kind,
        payload,
    };
    let bodies = [
        (
            "vote-request",
            Body::VoteRequest {
                last: position,
                pre: true,
                transfer: false,
            },
        ),
        (
            "vote-response",
            Body::VoteResponse {
                pre: false,
                granted: true,
            },
        ),
        (
            "append",
            Body::Append {
                seq: 4,
                prev: position,
                commit: 8,
                entries: vec![
                    entry(10, EntryKind::Noop, Bytes::new()),
                    entry(11, EntryKind::Normal, Bytes::from_static(b"pages")),
                    entry(12, EntryKind::Config, joint.encode()),
                ],
            },
        ),
        (
            "accepted",
            Body::AppendResponse {
                seq: 4,
                outcome: AppendOutcome::Accepted { matched: 12 },
            },
        ),
        (
            "rejected",
            Body::AppendResponse {
                seq: 4,
                outcome: AppendOutcome::Rejected { hint: position },
            },
        ),
        (
            "heartbeat",
            Body::Heartbeat {
                round: 1,
                commit: 9,
            },
        ),
        (
            "heartbeat-response",
            Body::HeartbeatResponse {
                round: 1,
                seq: 4,
                received: 12,
                matched: 11,
                applied: 9,
                weight: 5,
            },
        ),
        (
            "snapshot",
            Body::Snapshot {
                meta: SnapshotMeta {
                    id: 77,
                    position,
                    configuration_index: 5,
                    configuration: plain.clone(),
                },
                offset: 4096,
                data: Bytes::from_static(b"chunk"),
                done: true,
            },
        ),
        (
            "snapshot-response",
            Body::SnapshotResponse {
                id: 77,
                next: 4101,
                installed: true,
            },
        ),
        ("timeout-now", Body::TimeoutNow),
    ];
    for (name, body) in bodies {
        let message = Message {
            cluster: 0xfeed,
            from: 1,
            incarnation: 1,
            to: 2,
            term: 3,
            body,
        };
        seed("consensus_message", name, &encode(&message))?;
    }
    seed("consensus_message", "configuration", &joint.encode())?;
    let state = HardState {
        term: 3,
        vote: Some(2),
        commit: 9,
        cluster: 0xfeed,
        claim: Some(position),
    };
    seed("consensus_message", "hard-state", &state.encode())
}

/// Writes transaction parts: with uncompressed and compressed pages, a committing part, and an aborting part.
fn frames() -> Outcome {
    let writer = || PartWriter::new("app", 512, TransactionId(3, 8));
    let noise: Vec<u8> = (0..512_u32)
        .map(|n| (n.wrapping_mul(2_654_435_761) >> 24).to_le_bytes()[0])
        .collect();
    let mut mixed = writer()?;
    mixed.push(1, &noise)?;
    mixed.push(7, &[0; 512])?;
    seed("wal_frames", "whole-and-squeezed", &mixed.finish(7))?;
    let mut squeezed = writer()?;
    squeezed.push(2, &[7; 512])?;
    seed("wal_frames", "squeezed", &squeezed.finish(2))?;
    seed("wal_frames", "empty", &writer()?.finish(1))?;
    seed("wal_frames", "user", &writer()?.finish_for(1, Some("ada")))?;
    seed("wal_frames", "abandoned", &writer()?.abandon())?;
    // A delta with a few changed bytes against a base in the previous entry.
    let base = Base {
        place: FrameLocation {
            index: 1,
            offset: 55,
            len: 512,
            encoding: ENCODING_WHOLE,
        },
        depth: 0,
        root: 1,
        image: &noise,
    };
    let mut changed = noise.clone();
    changed[40..60].fill(9);
    changed[300..302].fill(0);
    let mut difference = writer()?.with_deltas(2);
    difference.push_image(5, &changed, Previous::Image(base))?;
    difference.push(6, &[7; 512])?;
    seed("wal_frames", "difference", &difference.finish(9))?;
    seed("wal_frames", "leaning", &writer()?.with_deltas(9).finish(1))?;
    let pages = [3, 9, 4, b'n', b'a', b'm', b'e', 1, 0, 0, 0, 2, 0, 0, 0, 1];
    let pages = [&pages[..], &[1, 5, 1, 2, 3, 4, 5, 2, 0, 1, 3, 9, 9, 9]].concat();
    seed("wal_frames", "pages", &pages)?;
    // Twenty incompressible pages of 64 KiB, which need two parts.
    let mut large = vec![7, 19, 1, b'n', 0, 0, 0, 0, 0, 0, 0, 0, 0];
    (0..20).for_each(|nth| large.extend([nth, 0]));
    seed("wal_frames", "two-parts", &large)
}

/// Writes the seeds of the targets that read their input as decisions. Each target defines what the bytes mean.
fn tapes() -> Outcome {
    // A flipped bit in a segment's header, and in a record.
    seed("wal_log", "flip-header", &[0, 2, 40, 0, 0, 0, 3])?;
    seed("wal_log", "flip-record", &[0, 3, 60, 16, 0, 0, 1])?;
    seed("wal_log", "flip-hint", &[0, 0, 30, 0, 0, 0, 1])?;
    // An overwritten tail, a truncated file, a removed file, and one file replaced by another.
    let overwritten = [
        1, 0, 3, 3, 200, 16, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13,
    ];
    seed("wal_log", "overwritten", &overwritten)?;
    seed("wal_log", "cut", &[1, 0, 4, 7, 0, 17, 0, 0])?;
    seed("wal_log", "removed", &[1, 0, 3, 13, 0, 0, 0, 0])?;
    seed(
        "wal_log",
        "swapped",
        &[1, 1, 2, 0x3c, 0, 0, 0, 0, 4, 4, 0, 16, 0, 0],
    )?;
    // Forged fields: a segment's previous index and its position, and a record's index and length.
    seed("wal_log", "forged-index", &[3, 0, 1, 0x00, 5, 1, 1])?;
    seed("wal_log", "forged-position", &[3, 0, 2, 0x40, 2, 0, 1])?;
    seed(
        "wal_log",
        "forged-record",
        &[3, 0, 0, 0x02, 2, 9, 0, 0, 0, 0, 0],
    )?;
    seed(
        "wal_log",
        "forged-length",
        &[3, 0, 0, 0x43, 0, 0, 0, 0, 0, 0, 0],
    )?;
    seed(
        "wal_slot",
        "flip",
        &[0, 9, 3, 10, 20, 30, 0, 0, 20, 16, 0, 0, 4],
    )?;
    seed("wal_slot", "block", &[0, 200, 2, 100, 0, 1, 1, 255])?;
    seed(
        "wal_slot",
        "damage",
        &[0, 5, 1, 6, 2, 1, 0, 5, 0, 0, 0, 0, 0, 4, 0, 32, 0, 0],
    )?;
    seed(
        "wal_slot",
        "file",
        &[&[2], &b"FUZZSLOT\x01\0\0\0"[..]].concat(),
    )?;
    seed("wal_slot", "value", b"\x03value")?;
    // A header and three frames with a commit, which are taken, bound, read and backfilled before the view restarts.
    let life = [
        0, 0, 3, 3, 0, 1, 2, 1, 8, 10, 3, 0, 42, 13, 0, 0, 0, 8, 11, 3, 0, 13, 40, 0, 0, 4, 12, 0,
    ];
    seed("wal_view", "life", &life)?;
    // Spilled frames that are overwritten, and two transactions of which one is checkpointed.
    let spilled = [
        0, 0, 3, 5, 1, 1, 2, 3, 4, 5, 1, 2, 0, 6, 6, 8, 3, 4, 0, 1, 1, 2, 2, 9, 11, 2, 0, 10, 9, 0,
        7, 13, 0, 0, 0, 8, 0, 0, 12, 0,
    ];
    seed("wal_view", "spilled", &spilled)?;
    seed(
        "wal_view",
        "closed",
        &[0, 0, 3, 1, 0, 1, 15, 255, 8, 13, 0, 0, 9, 0, 0],
    )?;
    // Two databases, unchanged and then with each kind of change.
    let databases = [0, 2, 3, b'a', b'p', b'p', 3, 7, 1, b'b', 2, 9];
    let changed = |change: &[u8]| [&databases[..], change].concat();
    seed("pager_snapshot", "whole", &changed(&[0]))?;
    seed(
        "pager_snapshot",
        "in-chunks",
        &changed(&[0, 33, 2, 40, 70, 5]),
    )?;
    seed(
        "pager_snapshot",
        "flipped",
        &changed(&[1, 200, 0, 0, 0, 0, 3]),
    )?;
    seed("pager_snapshot", "cut", &changed(&[1, 0, 3, 0, 0, 1]))?;
    let forged_head = [1, 16, 0, 0, 0, 6, 4, 0, 4, 0, 0];
    seed("pager_snapshot", "forged-head", &changed(&forged_head))?;
    // An open segment with two transactions; a closed segment, and a snapshot whose log has its first entries; a
    // compressed snapshot; a corrupt one.
    let transactions = [2, 10, 1, 0, 2, 2, 9, 1, 2, 0];
    let databases = [2, 1, 1, 2, 0];
    seed(
        "dqlite_directory",
        "open",
        &[&[1, 1], &transactions[..]].concat(),
    )?;
    let closed = [&[2, 2], &transactions[..], &[3, 3], &databases].concat();
    seed("dqlite_directory", "closed", &closed)?;
    let packed = [&[4, 6], &databases[..]].concat();
    seed("dqlite_directory", "packed", &packed)?;
    let flipped = [&packed[..], &[3, 90, 0, 0, 0, 1, 7]].concat();
    seed("dqlite_directory", "flipped", &flipped)?;
    seed("encrypted_file", "intact", &[0, 1, 0, 8, 0])?;
    seed(
        "encrypted_file",
        "modified",
        &[1, 2, 0, 32, 1, 0, 0, 0, 3, 0, 0, 3, 1, 2, 3],
    )?;
    seed(
        "encrypted_file",
        "truncated",
        &[0, 0, 0, 8, 1, 0, 1, 200, 3, 0, 0],
    )?;
    seed(
        "encrypted_file",
        "forged",
        &[0, 1, 0, 8, 1, 0, 2, 33, 0, 0, 0, 4],
    )?;
    // Three pages: unchanged, corrupt, truncated, with corrupt checksums, and with a forged block.
    let pages = [2, 1, 2, 3, 9, 0, 0, 0];
    let damaged = |change: &[u8]| [&pages[..], change].concat();
    seed("pager_sums", "whole", &damaged(&[0]))?;
    seed("pager_sums", "rot", &damaged(&[1, 0, 44, 2, 0, 0, 0, 3]))?;
    seed("pager_sums", "cut", &damaged(&[1, 0, 0, 3, 0, 0, 2, 7]))?;
    seed("pager_sums", "damaged", &damaged(&[1, 1, 0, 2, 0, 0, 0, 1]))?;
    let forged = [1, 1, 0, 2, 0, 0, 3, 4, 8, 0, 7, 7, 0, 0, 0, 0];
    seed("pager_sums", "forged", &damaged(&forged))?;
    let forged_database = [1, 0, 0, 0, 0, 7, 8, 2, 0, b'.', b'.', 0, 0, 0, 0];
    seed(
        "pager_snapshot",
        "forged-database",
        &changed(&forged_database),
    )
}
