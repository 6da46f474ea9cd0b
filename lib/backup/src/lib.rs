//! Backup storage and formats for a Ferrolite cluster.
//!
//! A new node receives a snapshot of the database files, followed by log entries. A backup stores the same two things
//! in a bucket, which thus acts like a passive follower.
//!
//! ```text
//! Config ──► Bucket     object storage: a directory, S3, GCS or Azure
//!        └─► Codec      encodes log entries and snapshot parts, with compression, checksums and encryption
//!            Name       describes the content of an object
//!            Catalogue  derives restore points, restore plans and expired objects from a listing
//!            History    separates the backups of diverged copies of a cluster
//!            ChainCheck verifies that objects belong to one history
//! ```
//!
//! The crate knows nothing about nodes and treats entry payloads as opaque. It has no background tasks and does not
//! read the clock. The node uploads objects, retries failures, installs snapshots and replays the log.
//!
//! ```
//! use ferrolite_backup::{Catalogue, Cluster, Codec, End, Entry, Memory, Bucket, Snapshot, Summary, Target, Time, list_all};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let (bucket, codec) = (Memory::new(), Codec::default());
//! let cluster = Cluster(7);
//! // Upload a snapshot at log index 10, in one part.
//! let snapshot = Snapshot { cluster, index: 10, base: 0, attempt: 1 };
//! let part = codec.part(&snapshot, 0, b"pages")?;
//! bucket.put(&part.name, part.bytes).await?;
//! let end = End { snapshot, newest: 10, time: Time::from_micros(1_000), parts: 1 };
//! let last = codec.end(&end, &Summary::default())?;
//! bucket.put(&last.name, last.bytes).await?;
//! // Upload the next log entry.
//! let entry = Entry { index: 11, term: 1, kind: 1, time: Time::from_micros(2_000), payload: "changes".into() };
//! let log = codec.log(cluster, &[entry])?;
//! bucket.put(&log.name, log.bytes).await?;
//! // Plan a restore to the latest restore point.
//! let catalogue = Catalogue::new(list_all(&bucket, "").await?);
//! let archive = catalogue.cluster(cluster).ok_or("nothing there")?;
//! let plan = archive.plan(Target::Last)?;
//! assert_eq!(plan.snapshots, [end]);
//! let log = bucket.get(&plan.log[0].to_string()).await?;
//! assert_eq!(codec.read_log(&plan.log[0], &log)?[0].payload, "changes");
//! # Ok(())
//! # }
//! ```

mod bucket;
mod catalogue;
mod chain;
mod config;
mod error;
mod history;
pub mod http;
mod mac;
mod name;
mod object;
mod sys;
mod time;

pub use bucket::{
    Bucket, BucketFuture, Faults, Folder, MAX_OBJECT_BYTES, Memory, Object, Page, S3, list_all,
};
pub use catalogue::{
    Archive, Catalogue, ClockStep, Defect, Frontier, Plan, PlanError, RestorePoint, Span, Target,
    TimeSearch, Until,
};
pub use chain::{ChainCheck, Conflict, Link, LogObject, Origin};
pub use config::{Config, Location, Store, duration, duration_text};
pub use error::Error;
pub use history::{History, InvalidHistory};
pub use name::{Cluster, End, InvalidName, LogRange, MAX_ENTRIES, Name, Part, Snapshot};
pub use object::{Codec, EncodedObject, Entry, Key, MAX_CONTENT_BYTES, Summary};
pub use time::{CLOCK_TOLERANCE, InvalidTime, Time};
