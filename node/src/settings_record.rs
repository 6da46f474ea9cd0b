//! The file in which a node records that it ran with TLS or a backup.
//!
//! A node works without either, so an operator would not notice that a restart has lost one. A setting therefore stays in the record,
//! and is reported as *missing*, until the node has it again or the operator confirms its removal. The record also keeps the options
//! that selected it, which name files and locations but hold no secret. `node/FORMATS.md` describes the format.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::{Buf, BufMut};
use ferrolite_wal::backend::Backend;
use parking_lot::Mutex;

use crate::environment::record_file;
use crate::sys::clock::micros;

const FILE: &str = "settings";
const MAGIC: &[u8; 8] = b"FRLTSETS";
const VERSION: u32 = 1;
const MAX_BYTES: u64 = 1 << 20;

/// A setting whose loss is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Setting {
    Tls = 0,
    Backup = 1,
}

impl Setting {
    pub(crate) const ALL: [Self; 2] = [Self::Tls, Self::Backup];

    /// The name in the status and the metrics.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Tls => "tls",
            Self::Backup => "backup",
        }
    }
}

/// How a node was started with respect to one setting.
#[derive(Debug, Clone, Default)]
pub(crate) struct Choice {
    /// The options of `ferrolite serve` that select the setting; none in an embedded node.
    pub(crate) arguments: Vec<String>,
    /// The operator has confirmed that the node runs without it.
    pub(crate) is_removed: bool,
}

/// The contents of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) settings: BTreeMap<Setting, Vec<String>>,
    /// The Unix time since which writes have not been backed up because the backup is missing.
    stopped_at: Option<Duration>,
}

impl Record {
    /// Reads the file. A directory without one has an empty record.
    pub(crate) fn read(directory: &dyn Backend) -> io::Result<Self> {
        let Some(bytes) = record_file::read(directory, FILE, MAX_BYTES)? else {
            return Ok(Self::default());
        };
        let invalid = "the file `settings` is corrupt, or a newer version wrote it";
        Self::decode(&bytes).ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, invalid))
    }

    fn encode(&self) -> Vec<u8> {
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let mut bytes = MAGIC.to_vec();
        bytes.put_u32_le(VERSION);
        bytes.put_u64_le(self.stopped_at.map_or(0, micros));
        for (setting, arguments) in &self.settings {
            bytes.put_u8(*setting as u8);
            bytes.put_u32_le(count(arguments.len()));
            for argument in arguments {
                bytes.put_u32_le(count(argument.len()));
                bytes.put_slice(argument.as_bytes());
            }
        }
        record_file::seal(bytes)
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut rest = record_file::unseal(bytes)?.strip_prefix(MAGIC)?;
        if rest.try_get_u32_le().ok()? != VERSION {
            return None;
        }
        let stopped_at = rest.try_get_u64_le().ok()?;
        let mut settings = BTreeMap::new();
        while let Ok(kind) = rest.try_get_u8() {
            let mut arguments = Vec::new();
            for _ in 0..rest.try_get_u32_le().ok()? {
                let len = usize::try_from(rest.try_get_u32_le().ok()?).ok()?;
                arguments.push(str::from_utf8(rest.split_off(..len)?).ok()?.to_owned());
            }
            settings.insert(*Setting::ALL.get(usize::from(kind))?, arguments);
        }
        Some(Self {
            settings,
            stopped_at: (stopped_at > 0).then(|| Duration::from_micros(stopped_at)),
        })
    }
}

/// The record of a running node.
#[derive(Debug)]
pub(crate) struct SettingsRecord {
    missing: Vec<Setting>,
    /// One message for each missing setting.
    warnings: Vec<String>,
    /// Locked while the file is written.
    saved: Mutex<Record>,
}

impl SettingsRecord {
    /// Compares this start with the record, updates the record, and logs the missing settings. `given` lists each setting, whether
    /// the node has it, and how it was chosen. An unusable file does not prevent the start.
    pub(crate) fn open(directory: &dyn Backend, given: [(Setting, bool, &Choice); 2]) -> Self {
        let before = Record::read(directory).inspect_err(|error| {
            log::warn!(
                error:%;
                "cannot determine whether this node had TLS or a backup before; check its options, and delete the file `settings` \
                 in the data directory if this message persists"
            );
        });
        let before = before.ok();
        let mut record = before.clone().unwrap_or_default();
        let (mut missing, mut warnings) = (Vec::new(), Vec::new());
        for (setting, is_configured, choice) in given {
            if is_configured {
                record.settings.insert(setting, choice.arguments.clone());
            } else if choice.is_removed {
                record.settings.remove(&setting);
            } else if let Some(arguments) = record.settings.get(&setting) {
                missing.push(setting);
                warnings.push(warning(setting, arguments));
            }
        }
        if !missing.contains(&Setting::Backup) {
            record.stopped_at = None;
        }
        if before.unwrap_or_default() != record {
            save(&record, directory);
        }
        for warning in &warnings {
            log::warn!("{warning}");
        }
        Self {
            missing,
            warnings,
            saved: Mutex::new(record),
        }
    }

    /// The settings that the node had and now lacks.
    pub(crate) fn missing(&self) -> &[Setting] {
        &self.missing
    }

    /// The same settings by name.
    pub(crate) fn missing_names(&self) -> Vec<&'static str> {
        self.missing.iter().map(|it| it.name()).collect()
    }

    /// The messages that were logged for them.
    pub(crate) fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// The Unix time since which the missing backup lacks writes.
    pub(crate) fn stopped_at(&self) -> Option<Duration> {
        self.saved.lock().stopped_at
    }

    /// Records that time, so that a restart does not hide the stop. Blocks on the disk if it has changed.
    pub(crate) fn set_stopped_at(&self, directory: &dyn Backend, time: Option<Duration>) {
        let mut saved = self.saved.lock();
        if self.missing.contains(&Setting::Backup) && saved.stopped_at != time {
            saved.stopped_at = time;
            save(&saved, directory);
        }
    }
}

fn save(record: &Record, directory: &dyn Backend) {
    if let Err(error) = record_file::replace(directory, FILE, &record.encode()) {
        log::warn!(error:%; "cannot record the TLS and backup settings in the data directory");
    }
}

fn warning(setting: Setting, arguments: &[String]) -> String {
    let problem = match setting {
        Setting::Tls => {
            "this node had TLS, but was started without it: its connections are not encrypted"
        }
        Setting::Backup => {
            "this node had a backup, but was started without it: no write is backed up while it is the leader"
        }
    };
    let name = setting.name();
    match arguments {
        [] => format!(
            "{problem}. Configure it again, or confirm the change with --no-{name} or NodeBuilder::without_{name}"
        ),
        _ => format!(
            "{problem}. Confirm the change with --no-{name}, or restart the node with {}",
            arguments.join(" ")
        ),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use ferrolite_wal::backend::MemBackend;

    use super::*;

    const GOLDEN: &[u8] = include_bytes!("../tests/golden/settings-1");

    #[test]
    fn version_1_stays_readable() {
        let arguments = |line: &str| line.split(' ').map(str::to_owned).collect();
        let record = Record {
            settings: BTreeMap::from([
                (Setting::Tls, Vec::new()),
                (Setting::Backup, arguments("--backup s3://backups/café")),
            ]),
            stopped_at: Some(Duration::from_micros(1_797_516_185_123_456)),
        };
        assert_eq!(record.encode(), GOLDEN);
        assert_eq!(Record::decode(GOLDEN), Some(record));
        for at in 0..GOLDEN.len() {
            let mut bytes = GOLDEN.to_vec();
            *bytes.get_mut(at).unwrap() ^= 1;
            assert_eq!(Record::decode(&bytes), None, "{at}");
            assert_eq!(Record::decode(GOLDEN.get(..at).unwrap()), None, "{at}");
        }
    }

    /// A setting is missing at every start until it returns or its removal is confirmed.
    #[test]
    fn a_setting_stays_missing() {
        let disk = MemBackend::new();
        let start = |has_tls, has_backup, is_removed| {
            let (arguments, unchanged) = (Vec::new(), Choice::default());
            let choice = Choice {
                arguments,
                is_removed,
            };
            let backup = (Setting::Backup, has_backup, &unchanged);
            SettingsRecord::open(&disk, [(Setting::Tls, has_tls, &choice), backup])
        };
        assert!(start(false, false, false).missing().is_empty());
        assert!(disk.list().unwrap().is_empty());
        assert!(start(true, true, false).missing().is_empty());
        let time = Some(Duration::from_secs(7));
        start(false, false, false).set_stopped_at(&disk, time);
        let again = start(false, false, false);
        assert_eq!(
            (again.missing(), again.stopped_at()),
            (&Setting::ALL[..], time)
        );
        assert_eq!(start(false, false, true).missing(), [Setting::Backup]);
        let restored = start(false, true, false);
        assert_eq!((restored.missing(), restored.stopped_at()), (&[][..], None));

        disk.open(FILE, false).unwrap().set_len(9).unwrap();
        assert!(start(true, false, false).missing().is_empty());
        assert_eq!(start(false, false, false).missing(), [Setting::Tls]);
    }
}
