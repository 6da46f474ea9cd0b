//! The plan of a simulation, generated from a seed.
//!
//! Each part of a simulation has its own random number generator, derived from the seed and the part's name. Removing a
//! part during [minimization](crate::minimise) therefore does not change the random numbers of the others.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use fastrand::Rng;
use ferrolite_workloads::Name;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// Messages between nodes are lost.
    Loss,
    /// Messages between nodes are duplicated.
    Duplication,
    /// Messages between nodes are delayed and reordered.
    Delay,
    /// The network is partitioned, in one direction or both.
    Partition,
    /// A machine loses power between two disk operations.
    Crash,
    /// A machine loses power in the middle of its disk operations.
    TornCrash,
    /// All machines lose power.
    Blackout,
    /// A disk is temporarily slow.
    SlowDisk,
    /// A disk is temporarily full.
    FullDisk,
    /// Bits of a database file are flipped on one machine.
    Corruption,
    /// A page overwrites another page on one machine.
    Misdirected,
    /// Clocks run at different rates.
    Drift,
    /// Clocks jump.
    Jump,
    /// Leadership is transferred.
    Transfer,
    /// Nodes join and leave.
    Members,
    /// Nodes undergo a rolling restart.
    Restart,
    /// Client connections break.
    Clients,
    /// A process is suspended and later resumed.
    Suspension,
    /// Bits of the log are flipped on one machine.
    LogCorruption,
    /// A leader's checkpoint is delayed while the leader is isolated.
    Stall,
    /// A database is deleted and recreated.
    Deletion,
    /// A process runs out of file descriptors.
    Descriptors,
    /// Automatic role management is enabled, and replaces a voter as soon as it is absent.
    Roles,
    /// Backup is enabled, and the bucket is temporarily slow, full, rejecting requests or unreachable.
    Bucket,
    /// The SQL engine of one database fails on the leader, and is replaced.
    Engine,
    /// Connections between nodes drop frames without a reset, until they are dialled again.
    Silence,
    /// Wall clocks are set forward or back by hours.
    WallClock,
    /// After the final checks, a quorum is restored from older disk images.
    OldDisks,
    /// After the final checks, a node loses its volume and bootstraps again.
    LostVolume,
    /// After the final checks, a clone of the cluster backs up to the same bucket.
    Clone,
    /// After the final checks, a database is dropped before its last write is backed up.
    DropDuringBackup,
    /// Half of the clients send their reads to any node, as linearizable follower reads.
    FollowerReads,
    /// The links between nodes have limited bandwidth and keep frames in order, and leaders pace what they send.
    Bandwidth,
    /// Files of one node are deleted, truncated, rolled back or replaced. An operator replaces the node if it gives up.
    Files,
    /// Reads fail temporarily on one machine.
    ReadErrors,
    /// A power loss may leave only the start or the end of a write to a sector.
    TornSectors,
    /// After the final checks, a copy of a member starts at another address.
    MemberCopy,
    /// The transactions of two clients in three are concurrent.
    Concurrent,
    /// A machine is paused, and its clock stands still meanwhile. No seed selects this together with leases, which it breaks.
    StoppedClock,
}

impl Fault {
    /// Returns all faults.
    pub fn all() -> impl Iterator<Item = Self> {
        let all = Self::FIRST.iter().chain(Self::LATER);
        let all = all.chain(Self::DISASTERS).copied();
        all.chain([Self::FollowerReads, Self::Bandwidth, Self::Concurrent])
            .chain(Self::ACCIDENTS)
            .chain([Self::StoppedClock])
    }

    /// Accidents of a single node, which are selected last.
    const ACCIDENTS: [Self; 4] = [
        Self::Files,
        Self::ReadErrors,
        Self::TornSectors,
        Self::MemberCopy,
    ];

    /// Faults that were added later. They are selected after everything else, so that existing seeds keep the rest of
    /// their plans.
    const LATER: &[Self] = &[
        Self::Suspension,
        Self::LogCorruption,
        Self::Stall,
        Self::Deletion,
        Self::Descriptors,
        Self::Roles,
        Self::Bucket,
        Self::Engine,
        Self::Silence,
    ];

    /// Faults that run a [cluster of their own](crate::disasters), and are therefore selected less often.
    const DISASTERS: &[Self] = &[
        Self::WallClock,
        Self::OldDisks,
        Self::LostVolume,
        Self::Clone,
        Self::DropDuringBackup,
    ];

    const FIRST: &[Self] = &[
        Self::Loss,
        Self::Duplication,
        Self::Delay,
        Self::Partition,
        Self::Crash,
        Self::TornCrash,
        Self::Blackout,
        Self::SlowDisk,
        Self::FullDisk,
        Self::Corruption,
        Self::Misdirected,
        Self::Drift,
        Self::Jump,
        Self::Transfer,
        Self::Members,
        Self::Restart,
        Self::Clients,
    ];
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Loss => "loss",
            Self::Duplication => "duplication",
            Self::Delay => "delay",
            Self::Partition => "partition",
            Self::Crash => "crash",
            Self::TornCrash => "torn crash",
            Self::Blackout => "blackout",
            Self::SlowDisk => "slow disk",
            Self::FullDisk => "full disk",
            Self::Corruption => "rot",
            Self::Misdirected => "misdirected write",
            Self::Drift => "clock drift",
            Self::Jump => "clock jump",
            Self::Transfer => "transfer",
            Self::Members => "members",
            Self::Restart => "restart",
            Self::Clients => "clients",
            Self::Suspension => "suspension",
            Self::LogCorruption => "log rot",
            Self::Stall => "stall",
            Self::Deletion => "deletion",
            Self::Descriptors => "descriptors",
            Self::Roles => "roles",
            Self::Bucket => "bucket",
            Self::Engine => "engine",
            Self::Silence => "silence",
            Self::WallClock => "wall clock",
            Self::OldDisks => "old disks",
            Self::LostVolume => "lost volume",
            Self::Clone => "clone",
            Self::DropDuringBackup => "drop during backup",
            Self::FollowerReads => "follower reads",
            Self::Bandwidth => "bandwidth",
            Self::Concurrent => "concurrent",
            Self::StoppedClock => "stopped clock",
            Self::Files => "files",
            Self::ReadErrors => "read errors",
            Self::TornSectors => "torn sectors",
            Self::MemberCopy => "member copy",
        })
    }
}

impl std::str::FromStr for Fault {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let written = |fault: &Self| fault.to_string().replace(' ', "-");
        Self::all()
            .find(|fault| written(fault) == name)
            .ok_or_else(|| {
                let all: Vec<_> = Self::all().map(|fault| written(&fault)).collect();
                format!("there are {}", all.join(", "))
            })
    }
}

/// A kind of client load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Load {
    /// A workload with a checker of its own.
    Workload(Name),
    /// Random SQL from any number of clients. The resulting databases must be identical on all nodes.
    Grammar,
    /// Random SQL in transactions whose commit order is recorded. A standalone engine must return the same results.
    Replay,
    /// Inserts, some of which depend on the order of rowids. A serial run must store the same. No seed selects it.
    Ledger,
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Workload(name) => name.fmt(f),
            Self::Grammar => f.write_str("grammar"),
            Self::Replay => f.write_str("replay"),
            Self::Ledger => f.write_str("ledger"),
        }
    }
}

impl std::str::FromStr for Load {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name {
            "grammar" => Ok(Self::Grammar),
            "replay" => Ok(Self::Replay),
            "ledger" => Ok(Self::Ledger),
            other => other
                .parse()
                .map(Self::Workload)
                .map_err(|why: String| format!("{why}, grammar, replay, ledger")),
        }
    }
}

/// The parameters of a simulation.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The seed of all random choices.
    pub seed: u64,
    /// The initial number of nodes.
    pub nodes: u64,
    /// The client loads.
    pub loads: Vec<Load>,
    /// The number of clients per load.
    pub clients: u64,
    /// How long clients run and faults are injected.
    pub time: Duration,
    /// The enabled faults.
    pub faults: BTreeSet<Fault>,
    /// The mean interval between faults of one kind.
    pub pause: Duration,
    /// The minimum and maximum message latency, in milliseconds.
    pub latency_ms: (u64, u64),
    /// The maximum duration of a disk sync, in milliseconds.
    pub sync_ms: u64,
    /// One in this many unsynced writes is lost in a crash; 0 means none and 1 means all.
    pub lost_in: u64,
    /// The amount of log that nodes retain, in bytes.
    pub log_bytes: u64,
    /// The amount of log that triggers a checkpoint, in bytes.
    pub checkpoint_bytes: u64,
    /// Whether reads use leader leases.
    pub lease: bool,
    /// How long a voter may be absent before it is replaced, if [role management](Fault::Roles) is enabled.
    pub absence: Duration,
    /// The number of failure domains.
    pub racks: u64,
    /// The desired number of standbys.
    pub standbys: usize,
    /// The retention of the [backup](Fault::Bucket), or `None` to keep everything.
    pub keep: Option<Duration>,
    /// The amount of log between two backup snapshots, in bytes.
    pub snapshot_log_bytes: u64,
    /// The number of restores by log index at the end, and also of restores by time. The latest state is always
    /// restored.
    pub moments: usize,
    /// Whether the nodes' internal size thresholds are set very low.
    pub tiny_thresholds: bool,
    /// Whether the nodes encrypt their files.
    pub encrypted: bool,
    /// Whether [follower reads](Fault::FollowerReads) skip their confirmation. This is a defect that the checkers must
    /// detect.
    pub unconfirmed_reads: bool,
    /// The statements that are not sent, as pairs of client and sequence number.
    pub omitted: BTreeSet<(u64, u64)>,
}

/// Returns the random number generator for one part of the simulation with this seed.
#[must_use]
pub fn rng_for(seed: u64, part: &str, number: u64) -> Rng {
    let mut mixed = Rng::with_seed(seed ^ u64::from(crc32fast::hash(part.as_bytes())) << 20);
    let salt = mixed.u64(..);
    Rng::with_seed(salt ^ number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

impl Plan {
    /// Generates the plan of a seed, with the given load or with random ones.
    #[must_use]
    pub fn draw(seed: u64, load: Option<Load>) -> Self {
        let mut rng = rng_for(seed, "plan", 0);
        let faults = Fault::FIRST
            .iter()
            .copied()
            .filter(|_| rng.u8(..100) < 35)
            .collect();
        let mut plan = Self {
            seed,
            nodes: *rng.choice(&[3, 3, 3, 3, 5, 1]).unwrap_or(&3),
            loads: Vec::new(),
            clients: rng.u64(2..=5),
            time: Duration::from_millis(rng.u64(4_000..16_000)),
            faults,
            pause: Duration::from_millis(rng.u64(300..3_000)),
            latency_ms: (1, *rng.choice(&[1, 2, 4, 20]).unwrap_or(&2)),
            sync_ms: *rng.choice(&[0, 1, 3, 10]).unwrap_or(&1),
            lost_in: *rng.choice(&[0, 1, 2, 2, 3, 10]).unwrap_or(&2),
            log_bytes: *rng
                .choice(&[64 << 10, 256 << 10, 1 << 20])
                .unwrap_or(&(1 << 20)),
            checkpoint_bytes: *rng
                .choice(&[16 << 10, 64 << 10, 512 << 10])
                .unwrap_or(&(64 << 10)),
            lease: rng.bool(),
            absence: Duration::ZERO,
            racks: 1,
            standbys: 3,
            keep: None,
            snapshot_log_bytes: u64::MAX,
            moments: 2,
            tiny_thresholds: false,
            encrypted: false,
            unconfirmed_reads: false,
            omitted: BTreeSet::new(),
        };
        // The search workload runs only on request, so that the regression seeds keep their simulations.
        let mut names = Name::ALL.to_vec();
        names.retain(|name| *name != Name::Search);
        let drawn = match rng.u8(..10) {
            0..=2 => Load::Grammar,
            3..=4 => Load::Replay,
            _ => Load::Workload(*rng.choice(&names).unwrap_or(&Name::Append)),
        };
        plan.loads.push(load.unwrap_or(drawn));
        if load.is_none() && rng.u8(..3) == 0 {
            let other = *rng.choice(&names).unwrap_or(&Name::Bank);
            if plan.loads.first() != Some(&Load::Workload(other)) {
                plan.loads.push(Load::Workload(other));
            }
        }
        let mut later = rng_for(seed, "plan", 1);
        let drawn = Fault::LATER.iter().filter(|_| later.u8(..100) < 35);
        plan.faults.extend(drawn);
        let drawn = Fault::DISASTERS.iter().filter(|_| later.u8(..100) < 10);
        plan.faults.extend(drawn);
        if later.u8(..100) < 35 {
            plan.faults.insert(Fault::FollowerReads);
        }
        // On a link that keeps frames in order, each late frame holds back all others, so that no leader could last.
        if later.u8(..100) < 20 && !plan.has(Fault::Delay) {
            plan.faults.insert(Fault::Bandwidth);
        }
        let drawn = Fault::ACCIDENTS.iter().filter(|_| later.u8(..100) < 20);
        plan.faults.extend(drawn);
        if rng_for(seed, "concurrent", 0).u8(..100) < 35 {
            plan.faults.insert(Fault::Concurrent);
        }
        if rng_for(seed, "stopped clock", 0).u8(..100) < 35 && !plan.lease {
            plan.faults.insert(Fault::StoppedClock);
        }
        let mut backup = rng_for(seed, "backup", 0);
        plan.keep = (backup.u8(..3) == 0).then(|| Duration::from_millis(backup.u64(1_000..8_000)));
        plan.snapshot_log_bytes = *backup
            .choice(&[1, 64 << 10, 512 << 10, u64::MAX])
            .unwrap_or(&1);
        plan
    }

    /// Returns whether the fault is enabled.
    #[must_use]
    pub fn has(&self, fault: Fault) -> bool {
        self.faults.contains(&fault)
    }

    /// Returns whether processes are suspended, with or without their clocks.
    pub(crate) fn has_suspensions(&self) -> bool {
        self.has(Fault::Suspension) || self.has(Fault::StoppedClock)
    }

    /// Returns the random number generator for one part of this simulation.
    #[must_use]
    pub fn rng_for(&self, part: &str, number: u64) -> Rng {
        rng_for(self.seed, part, number)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let loads: Vec<_> = self.loads.iter().map(ToString::to_string).collect();
        let faults: Vec<_> = self.faults.iter().map(ToString::to_string).collect();
        write!(
            f,
            "seed {}: {} nodes, {} clients each of {}, {} ms, {}{}{}, faults every {} ms: {}{}",
            self.seed,
            self.nodes,
            self.clients,
            loads.join(" and "),
            self.time.as_millis(),
            if self.lease { "leases" } else { "no leases" },
            if self.tiny_thresholds {
                ", tiny thresholds"
            } else {
                ""
            },
            if self.encrypted { ", encrypted" } else { "" },
            self.pause.as_millis(),
            if faults.is_empty() {
                "none".to_owned()
            } else {
                faults.join(", ")
            },
            match self.omitted.len() {
                0 => String::new(),
                statements => format!("; {statements} statements are not sent"),
            },
        )
    }
}
