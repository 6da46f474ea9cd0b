//! Records: named text that a [`Configuration`](crate::Configuration) carries for the application.
//!
//! A node knows its configuration before any leader is elected, and a snapshot includes it. That suits what members must agree
//! on in order to talk or to start, such as their keys. Records have no meaning to this crate.

use alloc::{collections::BTreeMap, string::String, sync::Arc, vec::Vec};
use bytes::BufMut;
use core::fmt;

use crate::codec::{DecodeError, Reader};
use crate::configuration::ConfigurationError;
use crate::entry::NodeId;

/// Text values by owner and name. The owner is a member, whose records end with its membership, or [`Records::CLUSTER`].
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Records(
    /// Shared, because drivers copy and compare configurations often. `None` if there is no record.
    Option<Arc<BTreeMap<(NodeId, String), String>>>,
);

/// Omits the values, which may be secret.
impl fmt::Debug for Records {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.iter().map(|(owner, name, _)| (owner, name)))
            .finish()
    }
}

impl Records {
    /// The owner of the records that belong to no member.
    pub const CLUSTER: NodeId = 0;
    /// The maximum length of a name or a value, in bytes.
    pub const MAX_TEXT_BYTES: usize = u16::MAX as usize;
    /// The maximum length of all names and values together, in bytes.
    pub const MAX_BYTES: usize = 256 * 1024;
    pub(crate) const NONE: Self = Self(None);
    /// The encoded size of a record without text.
    const MIN_BYTES: usize = 12;

    /// Returns the value of a record.
    #[must_use]
    pub fn get(&self, owner: NodeId, name: &str) -> Option<&str> {
        let value = self.0.as_ref()?.get(&(owner, name.into()));
        value.map(String::as_str)
    }

    /// Returns the owner, name and value of each record, in that order.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &str, &str)> {
        let all = self.0.iter().flat_map(|all| all.iter());
        all.map(|((owner, name), value)| (*owner, name.as_str(), value.as_str()))
    }

    /// Sets a record, or removes it if `value` is `None`.
    pub fn set(&mut self, owner: NodeId, name: &str, value: Option<String>) {
        self.edit(|all| match value {
            Some(value) => drop(all.insert((owner, name.into()), value)),
            None => drop(all.remove(&(owner, name.into()))),
        });
    }

    /// Keeps only the records whose owner and name satisfy `keep`.
    pub fn retain(&mut self, keep: impl Fn(NodeId, &str) -> bool) {
        self.edit(|all| all.retain(|(owner, name), _| keep(*owner, name)));
    }

    fn edit(&mut self, edit: impl FnOnce(&mut BTreeMap<(NodeId, String), String>)) {
        let mut all = self.0.take().unwrap_or_default();
        edit(Arc::make_mut(&mut all));
        self.0 = (!all.is_empty()).then_some(all);
    }

    pub(crate) fn check(&self) -> Result<(), ConfigurationError> {
        let lengths = || {
            self.iter()
                .flat_map(|(_, name, value)| [name.len(), value.len()])
        };
        match lengths().all(|it| it <= Self::MAX_TEXT_BYTES)
            && lengths().sum::<usize>() <= Self::MAX_BYTES
        {
            true => Ok(()),
            false => Err(ConfigurationError::RecordsTooLong),
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        // Neither conversion can fail after `check`.
        out.put_u32_le(u32::try_from(self.iter().count()).unwrap_or(u32::MAX));
        for (owner, name, value) in self.iter() {
            out.put_u64_le(owner);
            for text in [name, value] {
                out.put_u16_le(u16::try_from(text.len()).unwrap_or(u16::MAX));
                out.put_slice(text.as_bytes());
            }
        }
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<Self, DecodeError> {
        let mut all = BTreeMap::new();
        for _ in 0..reader.count(Self::MIN_BYTES)? {
            let key = (reader.u64()?, reader.text()?);
            if all.last_key_value().is_some_and(|(last, _)| *last >= key) {
                return Err(DecodeError::Invalid("order of records"));
            }
            all.insert(key, reader.text()?);
        }
        Ok(Self((!all.is_empty()).then(|| Arc::new(all))))
    }
}
