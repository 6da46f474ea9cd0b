//! What a backup of a cluster is made of.
//!
//! A node that is new gets a snapshot of the database files, and then the entries of the log. A backup is the same two things, put
//! away: a bucket is a follower that only writes down.
//!
//! ```text
//! Config ──► Bucket     where objects are: a directory, S3, GCS or Azure
//!        └─► Codec      their bytes: entries of the log, parts of snapshots; compressed, checked, encrypted
//!            Name       what is in an object; a listing of names makes a
//!            Catalogue  which moments can be brought back, from what, and what may go
//!            History    keeps the backups of diverged copies of a cluster apart; a `ChainCheck` proves that objects belong together
//! ```
//!
//! What a node is, and what stands in the entries, nothing here knows. There is no task and no clock: who puts objects away and tries
//! again is the node's business, and so is installing snapshots and redoing the log.
//!
//! ```
//! use ferrolite_backup::{Catalogue, Cluster, Codec, End, Entry, Memory, Bucket, Snapshot, Summary, Target, Time, list_all};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let (bucket, codec) = (Memory::new(), Codec::default());
//! let cluster = Cluster(7);
//! // A snapshot after log index 10, in one part …
//! let snapshot = Snapshot { cluster, index: 10, base: 0, attempt: 1 };
//! let part = codec.part(&snapshot, 0, b"pages")?;
//! bucket.put(&part.name, part.bytes).await?;
//! let end = End { snapshot, newest: 10, time: Time::from_micros(1_000), parts: 1 };
//! let last = codec.end(&end, &Summary::default())?;
//! bucket.put(&last.name, last.bytes).await?;
//! // … and an entry that came after it …
//! let entry = Entry { index: 11, term: 1, kind: 1, time: Time::from_micros(2_000), payload: "changes".into() };
//! let log = codec.log(cluster, &[entry])?;
//! bucket.put(&log.name, log.bytes).await?;
//! // … bring the last moment back.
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
mod deprecated;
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
pub use config::{Config, Location, Store, duration};
pub use error::Error;
pub use history::{History, InvalidHistory};
pub use name::{Cluster, End, InvalidName, LogRange, MAX_ENTRIES, Name, Part, Snapshot};
pub use object::{Codec, EncodedObject, Entry, Key, MAX_CONTENT_BYTES, Summary};
pub use time::{CLOCK_TOLERANCE, InvalidTime, Time};

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::{
    BucketFuture as Answer, Defect as Trouble, EncodedObject as Piece, InvalidName as NotAName,
    InvalidTime as NotATime, Location as Place, LogRange as Stretch, PlanError as Refusal,
    RestorePoint as Moment,
};
