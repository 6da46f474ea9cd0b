//! The file `settings`: the options with which this node last had TLS, a backup or a webhook. They name files and locations, but hold no secret.
//!
//! `recover` prints them. The file also protects a node whose cluster has no records yet, such as one that is being upgraded.
//! `node/FORMATS.md` describes the format.

use std::collections::BTreeMap;
use std::io;

use bytes::{Buf, BufMut};
use ferrolite_wal::backend::Backend;

use super::table::{BACKUP, WEBHOOK};
use crate::environment::record_file;

const FILE: &str = "settings";
const MAGIC: &[u8; 8] = b"FRLTSETS";
/// Adds the webhook. A file without one keeps version 1, which 0.3.0 can read.
const VERSION: u32 = 2;
const MAX_BYTES: u64 = 1 << 20;

pub(crate) const TLS: &str = "tls";
/// The names, by their code in the file.
const NAMES: [&str; 3] = [TLS, BACKUP, WEBHOOK];

/// The options of `ferrolite serve`, by name. The lists of an embedded node are empty.
pub(crate) type Arguments = BTreeMap<&'static str, Vec<String>>;

/// Reads the file. A directory without one has no arguments.
pub(crate) fn read(directory: &dyn Backend) -> io::Result<Arguments> {
    let Some(bytes) = record_file::read(directory, FILE, MAX_BYTES)? else {
        return Ok(Arguments::new());
    };
    let invalid = "the file `settings` is corrupt, or a newer version wrote it";
    decode(&bytes).ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, invalid))
}

pub(crate) fn write(directory: &dyn Backend, arguments: &Arguments) -> io::Result<()> {
    record_file::replace(directory, FILE, &encode(arguments))
}

fn encode(all: &Arguments) -> Vec<u8> {
    let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    let mut bytes = MAGIC.to_vec();
    bytes.put_u32_le(if all.contains_key(WEBHOOK) {
        VERSION
    } else {
        1
    });
    bytes.put_u64_le(0);
    for (code, arguments) in (0..)
        .zip(NAMES)
        .filter_map(|(code, name)| Some((code, all.get(name)?)))
    {
        bytes.put_u8(code);
        bytes.put_u32_le(count(arguments.len()));
        for argument in arguments {
            bytes.put_u32_le(count(argument.len()));
            bytes.put_slice(argument.as_bytes());
        }
    }
    record_file::seal(bytes)
}

fn decode(bytes: &[u8]) -> Option<Arguments> {
    let mut rest = record_file::unseal(bytes)?.strip_prefix(MAGIC)?;
    if !(1..=VERSION).contains(&rest.try_get_u32_le().ok()?) {
        return None;
    }
    rest.try_get_u64_le().ok()?;
    let mut all = Arguments::new();
    while let Ok(code) = rest.try_get_u8() {
        let mut arguments = Vec::new();
        for _ in 0..rest.try_get_u32_le().ok()? {
            let len = usize::try_from(rest.try_get_u32_le().ok()?).ok()?;
            arguments.push(str::from_utf8(rest.split_off(..len)?).ok()?.to_owned());
        }
        all.insert(NAMES.get(usize::from(code))?, arguments);
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const GOLDEN: &[u8] = include_bytes!("../../tests/golden/settings-1");

    #[test]
    fn version_2_stays_readable() {
        let arguments = Arguments::from([(
            WEBHOOK,
            ["--cdc-config", "/etc/cdc.json"].map(str::to_owned).into(),
        )]);
        let golden = include_bytes!("../../tests/golden/settings-2");
        assert_eq!(encode(&arguments), golden);
        assert_eq!(decode(golden), Some(arguments));
    }

    #[test]
    fn version_1_stays_readable() {
        let backup = ["--backup", "s3://backups/café"].map(str::to_owned).into();
        let arguments = Arguments::from([("tls", Vec::new()), ("backup", backup)]);
        assert_eq!(decode(GOLDEN).as_ref(), Some(&arguments));
        assert_eq!(decode(&encode(&arguments)), Some(arguments));
        for at in 0..GOLDEN.len() {
            let mut bytes = GOLDEN.to_vec();
            *bytes.get_mut(at).unwrap() ^= 1;
            assert_eq!(decode(&bytes), None, "{at}");
            assert_eq!(decode(GOLDEN.get(..at).unwrap()), None, "{at}");
        }
    }
}
