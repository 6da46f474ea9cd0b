//! The object header.

use crate::{Error, Key, Name};

pub(crate) const MAGIC: &[u8; 8] = b"FERRBKUP";
/// The first format version, which snapshots still use.
pub(crate) const FIRST_VERSION: u32 = 1;
/// The format version of log objects that record their origin.
pub(crate) const CHAINED_VERSION: u32 = 2;
/// Number of header bytes before the name.
const FIXED: usize = 44;

/// The type of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Kind {
    Log = 1,
    Part = 2,
    End = 3,
}

/// Encodes a header, including its CRC. The header of an encrypted object contains the key's fingerprint and a salt.
pub(crate) fn write(
    kind: Kind,
    version: u32,
    name: &str,
    encryption: Option<(&Key, [u8; 16])>,
) -> Vec<u8> {
    let mut header = Vec::with_capacity(FIXED + name.len() + 4);
    header.extend_from_slice(MAGIC);
    header.extend_from_slice(&version.to_le_bytes());
    header.extend_from_slice(&crc32fast::hash(&header).to_le_bytes());
    header.push(kind as u8);
    header.push(u8::from(encryption.is_some()));
    // This crate's names are far shorter than the limit.
    let length = u16::try_from(name.len()).unwrap_or(u16::MAX);
    header.extend_from_slice(&length.to_le_bytes());
    let (fingerprint, salt) =
        encryption.map_or(([0; 8], [0; 16]), |(key, salt)| (key.fingerprint(), salt));
    header.extend_from_slice(&salt);
    header.extend_from_slice(&fingerprint);
    header.extend_from_slice(name.as_bytes());
    header.extend_from_slice(&crc32fast::hash(&header).to_le_bytes());
    header
}

/// Checks that an object has the expected header. Returns the format version, the header and the remaining bytes.
pub(crate) fn read<'a>(
    kind: Kind,
    name: Name,
    key: Option<&Key>,
    object: &'a [u8],
) -> Result<(u32, &'a [u8], &'a [u8]), Error> {
    let name = name.to_string();
    let damaged = |why| Error::damaged(&name, why);
    let prefix = object.first_chunk::<16>();
    let prefix = prefix.ok_or_else(|| damaged("it is truncated"))?;
    let (fields, sum) = prefix.split_at(12);
    if !fields.starts_with(MAGIC) || crc32fast::hash(fields).to_le_bytes() != sum {
        return Err(damaged("it is not a backup object"));
    }
    let version = fields.last_chunk().copied().map_or(0, u32::from_le_bytes);
    let known = match kind {
        Kind::Log => CHAINED_VERSION,
        Kind::Part | Kind::End => FIRST_VERSION,
    };
    if version > known {
        return Err(Error::Newer {
            name,
            version,
            known,
        });
    }
    let (header, rest) = object
        .split_at_checked(FIXED + name.len() + 4)
        .ok_or_else(|| damaged("it is truncated"))?;
    let (fields, sum) = header.split_at(FIXED + name.len());
    let is_sound = crc32fast::hash(fields).to_le_bytes() == sum;
    if !is_sound || fields.get(FIXED..) != Some(name.as_bytes()) {
        return Err(damaged(
            "its header is corrupt or belongs to another object",
        ));
    }
    let is_encrypted = fields.get(17) == Some(&1);
    let wrong = match key {
        None if is_encrypted => Some("encrypted, and no key was given"),
        // An unencrypted object is not authenticated, so a reader with a key rejects it.
        Some(_) if !is_encrypted => Some("not encrypted: read it without a key"),
        Some(key) if fields.get(36..FIXED) != Some(&key.fingerprint()[..]) => {
            Some("encrypted with another key")
        }
        _ => None,
    };
    if let Some(why) = wrong {
        return Err(Error::Locked { name, why });
    }
    let salt = fields.get(20..36).and_then(|it| it.first_chunk().copied());
    let encryption = key.zip(salt);
    if write(kind, version.max(FIRST_VERSION), &name, encryption) != header {
        return Err(damaged("it has the wrong object type"));
    }
    Ok((version, header, rest))
}
