//! Cluster configuration: the members and their roles.
//!
//! A [`Configuration`] is stored in a log entry of kind [`Config`](crate::EntryKind::Config). It becomes active on a
//! node as soon as that entry is appended, whether or not it is committed (paper §6). A *joint* configuration has two
//! sets of voters, and every election and commit requires a majority of both.
//!
//! | role | receives the log | grants votes | counts towards a quorum |
//! |---|---|---|---|
//! | voter | yes | yes | yes |
//! | standby | yes | on request | no |
//! | spare | no | on request | no |
//!
//! A node responds to vote requests regardless of its own role, because its configuration may be older than the
//! candidate's. The candidate's configuration alone determines which votes count.

use alloc::{string::String, vec::Vec};
use bytes::{BufMut, Bytes};
use core::fmt;

use crate::codec::{DecodeError, Reader};
use crate::entry::{Incarnation, NodeId};
use crate::quorum::{self, VoteResult};
use crate::records::Records;

/// The role of a cluster member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Role {
    /// Replicates the log, votes, and counts towards a quorum.
    Voter,
    /// Replicates the log, so it can be promoted to voter without delay. A learner in the dissertation (§4.2.1).
    Standby,
    /// Is registered with an ID and an address, but does not replicate the log.
    Spare,
}

impl Role {
    const fn to_byte(self) -> u8 {
        match self {
            Self::Voter => 0,
            Self::Standby => 1,
            Self::Spare => 2,
        }
    }

    const fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::Voter),
            1 => Some(Self::Standby),
            2 => Some(Self::Spare),
            _ => None,
        }
    }
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Member {
    /// The node ID. Must not be zero.
    pub id: NodeId,
    /// The member's role.
    pub role: Role,
    /// The address at which peers reach the member. Opaque to this crate.
    pub address: String,
    /// The incarnation of the member's data directory, or zero if unknown. Once it is known, responses from other
    /// incarnations are rejected. It is always known for a member that was promoted to voter.
    pub incarnation: Incarnation,
}

impl Member {
    /// Creates a member whose incarnation is unknown.
    #[must_use]
    pub fn new(id: NodeId, role: Role, address: impl Into<String>) -> Self {
        Self {
            id,
            role,
            address: address.into(),
            incarnation: 0,
        }
    }

    /// Returns the member with the given incarnation.
    #[must_use]
    pub fn with_incarnation(mut self, incarnation: Incarnation) -> Self {
        self.incarnation = incarnation;
        self
    }

    /// Returns whether a response from `incarnation` may be attributed to this member, and not to a wiped node with the
    /// same ID.
    #[must_use]
    pub const fn accepts(&self, incarnation: Incarnation) -> bool {
        self.incarnation == 0 || self.incarnation == incarnation
    }
}

/// The reason why a set of members is not a valid configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConfigurationError {
    /// There is no voter.
    NoVoter,
    /// Two members have the same ID.
    DuplicateId(NodeId),
    /// A member has ID zero.
    ZeroId,
    /// There are more than [`Configuration::MAX_MEMBERS`] members.
    TooManyMembers,
    /// An address is longer than [`Configuration::MAX_ADDRESS_BYTES`].
    AddressTooLong(NodeId),
    /// A member of the outgoing set is not a voter.
    OutgoingNotVoter(NodeId),
    /// The records exceed [`Records::MAX_TEXT_BYTES`] or [`Records::MAX_BYTES`].
    RecordsTooLong,
    /// There are records, but the cluster version is the first.
    RecordsTooEarly,
}

impl fmt::Display for ConfigurationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoVoter => f.write_str("a configuration needs at least one voter"),
            Self::DuplicateId(id) => write!(f, "two members have the id {id}"),
            Self::ZeroId => f.write_str("a member id cannot be 0"),
            Self::TooManyMembers => write!(f, "more than {} members", Configuration::MAX_MEMBERS),
            Self::AddressTooLong(id) => {
                write!(
                    f,
                    "the address of member {id} is longer than {} bytes",
                    Configuration::MAX_ADDRESS_BYTES
                )
            }
            Self::OutgoingNotVoter(id) => write!(f, "outgoing member {id} is not a voter"),
            Self::RecordsTooLong => write!(
                f,
                "a record is longer than {} bytes, or all are longer than {}",
                Records::MAX_TEXT_BYTES,
                Records::MAX_BYTES
            ),
            Self::RecordsTooEarly => {
                f.write_str("this change needs cluster version 2; upgrade all members first")
            }
        }
    }
}

impl core::error::Error for ConfigurationError {}

/// The members of a cluster and, during joint consensus, the outgoing voters.
///
/// All constructors and decoding enforce these invariants: there is at least one voter, IDs are unique and non-zero,
/// and both lists are sorted by ID. The configuration also records the [order](Self::members_in_join_order) in which
/// the members joined.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(into = "Parts", try_from = "Parts"))]
pub struct Configuration {
    members: Vec<Member>,
    outgoing: Vec<Member>,
    /// The IDs of `members`, in join order.
    join_order: Vec<NodeId>,
    /// Sorted IDs of the voters in `members`. Cached because every quorum calculation needs them.
    voter_ids: Vec<NodeId>,
    /// Sorted IDs of `outgoing`.
    outgoing_ids: Vec<NodeId>,
    cluster_version: u32,
    records: Records,
}

impl Configuration {
    /// The maximum number of members.
    pub const MAX_MEMBERS: usize = 1024;
    /// The maximum length of an address, in bytes.
    pub const MAX_ADDRESS_BYTES: usize = 1024;
    /// The [cluster version](Self::cluster_version) of a new configuration.
    pub const FIRST_CLUSTER_VERSION: u32 = 1;
    /// The newest encoding. Encoding 1 has no cluster version.
    const VERSION: u8 = 2;
    /// The minimum encoded size of a member; see [`encode`](Self::encode).
    const MIN_MEMBER_BYTES: usize = 19;

    /// Creates a non-joint configuration whose members join together, and are therefore ordered by ID.
    ///
    /// # Errors
    /// Returns a [`ConfigurationError`] if `members` violates an invariant or exceeds a limit.
    pub fn new(mut members: Vec<Member>) -> Result<Self, ConfigurationError> {
        members.sort_by_key(|member| member.id);
        Self::in_join_order(members)
    }

    /// Creates a non-joint configuration whose members have joined in the given order.
    ///
    /// # Errors
    /// Returns a [`ConfigurationError`] if `members` violates an invariant or exceeds a limit.
    pub fn in_join_order(members: Vec<Member>) -> Result<Self, ConfigurationError> {
        Self::build(members, Vec::new())
    }

    /// `members` must be in join order.
    fn build(
        mut members: Vec<Member>,
        mut outgoing: Vec<Member>,
    ) -> Result<Self, ConfigurationError> {
        let join_order = members.iter().map(|member| member.id).collect();
        for list in [&mut members, &mut outgoing] {
            list.sort_by_key(|member| member.id);
            Self::check(list)?;
        }
        let voter_ids: Vec<_> = voters(&members).map(|m| m.id).collect();
        if voter_ids.is_empty() {
            return Err(ConfigurationError::NoVoter);
        }
        if let Some(other) = outgoing.iter().find(|m| m.role != Role::Voter) {
            return Err(ConfigurationError::OutgoingNotVoter(other.id));
        }
        let outgoing_ids = outgoing.iter().map(|m| m.id).collect();
        Ok(Self {
            members,
            outgoing,
            join_order,
            voter_ids,
            outgoing_ids,
            cluster_version: Self::FIRST_CLUSTER_VERSION,
            records: Records::NONE,
        })
    }

    /// Returns the empty placeholder that a node uses before it has a configuration. Never encoded or logged.
    pub(crate) const fn none() -> Self {
        Self {
            members: Vec::new(),
            outgoing: Vec::new(),
            join_order: Vec::new(),
            voter_ids: Vec::new(),
            outgoing_ids: Vec::new(),
            cluster_version: Self::FIRST_CLUSTER_VERSION,
            records: Records::NONE,
        }
    }

    fn check(sorted: &[Member]) -> Result<(), ConfigurationError> {
        if sorted.len() > Self::MAX_MEMBERS {
            return Err(ConfigurationError::TooManyMembers);
        }
        let mut before = 0;
        for member in sorted {
            match member.id {
                0 => return Err(ConfigurationError::ZeroId),
                id if id == before => return Err(ConfigurationError::DuplicateId(id)),
                id if member.address.len() > Self::MAX_ADDRESS_BYTES => {
                    return Err(ConfigurationError::AddressTooLong(id));
                }
                id => before = id,
            }
        }
        Ok(())
    }

    /// Returns the cluster version, a number that never decreases. An application [raises](Change::RaiseClusterVersion) it once
    /// all members run a new release, and lets it enable that release's features. It has no meaning to this crate.
    #[must_use]
    pub const fn cluster_version(&self) -> u32 {
        self.cluster_version
    }

    /// Returns the configuration with a [cluster version](Self::cluster_version) of at least `version`.
    #[must_use]
    pub fn raised_to(mut self, version: u32) -> Self {
        self.cluster_version = self.cluster_version.max(version);
        self
    }

    /// Returns the application's records.
    #[must_use]
    pub const fn records(&self) -> &Records {
        &self.records
    }

    /// Returns the configuration with these records in place of its own. Those whose owner is no member are dropped.
    ///
    /// # Errors
    /// Returns a [`ConfigurationError`] if the records exceed a limit, or the cluster version is the first.
    pub fn with_records(mut self, mut records: Records) -> Result<Self, ConfigurationError> {
        records.retain(|owner, _| owner == Records::CLUSTER || self.member(owner).is_some());
        records.check()?;
        if records != Records::NONE && self.cluster_version == Self::FIRST_CLUSTER_VERSION {
            return Err(ConfigurationError::RecordsTooEarly);
        }
        self.records = records;
        Ok(self)
    }

    /// Returns the members, sorted by ID.
    #[must_use]
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// Returns the members in the order in which they joined. Changes of role or address do not affect it.
    pub fn members_in_join_order(&self) -> impl Iterator<Item = &Member> {
        let ids = self.join_order.iter();
        ids.filter_map(|id| find(&self.members, *id))
    }

    /// Returns the outgoing voters. Empty unless the configuration is joint.
    #[must_use]
    pub fn outgoing(&self) -> &[Member] {
        &self.outgoing
    }

    /// Returns the IDs of the incoming voters.
    #[must_use]
    pub fn voter_ids(&self) -> &[NodeId] {
        &self.voter_ids
    }

    /// Returns the IDs of the outgoing voters.
    #[must_use]
    pub fn outgoing_ids(&self) -> &[NodeId] {
        &self.outgoing_ids
    }

    /// Returns whether this is a joint configuration.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns the member with this ID. In a joint configuration this includes outgoing voters that are being removed.
    #[must_use]
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        find(&self.members, id).or_else(|| find(&self.outgoing, id))
    }

    /// Returns whether the node is an incoming or outgoing voter.
    #[must_use]
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voter_ids.binary_search(&id).is_ok() || self.outgoing_ids.binary_search(&id).is_ok()
    }

    /// Returns whether the node receives the log, that is, whether it is a standby or a voter of either set.
    #[must_use]
    pub fn replicates_to(&self, id: NodeId) -> bool {
        find(&self.members, id).is_some_and(|m| m.role != Role::Spare)
            || self.outgoing_ids.binary_search(&id).is_ok()
    }

    /// Returns each member that receives the log once, in no particular order.
    pub fn replicating(&self) -> impl Iterator<Item = &Member> {
        let only_outgoing = self
            .outgoing
            .iter()
            .filter(|m| find(&self.members, m.id).is_none_or(|member| member.role == Role::Spare));
        self.members
            .iter()
            .filter(|m| m.role != Role::Spare)
            .chain(only_outgoing)
    }

    /// Tallies an election. `answer` returns a voter's vote, or `None` if the voter has not responded.
    pub fn vote_result(&self, answer: impl Fn(NodeId) -> Option<bool>) -> VoteResult {
        quorum::joint_vote(&self.voter_ids, &self.outgoing_ids, answer)
    }

    /// Returns the greatest value that a quorum has reached, given each voter's `value`.
    pub fn quorum_reached(&self, value: impl Fn(NodeId) -> u64) -> u64 {
        quorum::joint_reached(&self.voter_ids, &self.outgoing_ids, value)
    }

    /// Returns whether the node is the only voter, and therefore a quorum by itself.
    #[must_use]
    pub fn is_only_voter(&self, id: NodeId) -> bool {
        let alone = |ids: &[NodeId]| ids.iter().all(|&voter| voter == id);
        alone(&self.voter_ids) && alone(&self.outgoing_ids)
    }

    /// Returns the next configuration on the way to `members`: a joint configuration if the voters differ, otherwise
    /// the target itself. Existing members keep their join order, and new ones follow in the given order.
    ///
    /// # Errors
    /// Returns a [`ConfigurationError`] if `members` is not a valid configuration.
    pub fn transition_to(&self, mut members: Vec<Member>) -> Result<Self, ConfigurationError> {
        let rank = |id| self.join_order.iter().position(|known| *known == id);
        members.sort_by_cached_key(|member| rank(member.id).unwrap_or(usize::MAX));
        let mut next = Self::in_join_order(members)?;
        let identity = |m: &Member| (m.id, m.incarnation);
        let before = voters(&self.members).map(identity);
        if before.ne(voters(&next.members).map(identity)) {
            let outgoing = voters(&self.members).cloned().collect();
            next = Self::build(next.members_in_join_order().cloned().collect(), outgoing)?;
        }
        next.raised_to(self.cluster_version)
            .with_records(self.records.clone())
    }

    /// Returns the final configuration that follows a joint one: the same members, without outgoing voters.
    #[must_use]
    pub fn leave_joint(&self) -> Self {
        let mut records = self.records.clone();
        records
            .retain(|owner, _| owner == Records::CLUSTER || find(&self.members, owner).is_some());
        Self {
            outgoing: Vec::new(),
            outgoing_ids: Vec::new(),
            records,
            ..self.clone()
        }
    }

    /// Encodes the configuration as the payload of a [`Config`](crate::EntryKind::Config) entry.
    ///
    /// ```text
    /// u8 version = 2, u32 members, members…, u32 outgoing, outgoing…, u32 cluster version, u32 records, records…
    /// member: u64 id, u8 role (0 voter, 1 standby, 2 spare), u64 incarnation, u16 length, address in UTF-8
    /// record: u64 owner, u16 length, name in UTF-8, u16 length, value in UTF-8
    /// ```
    ///
    /// The members are in join order. The first cluster version is encoded as version 1, which ends after the outgoing voters.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(64);
        let is_raised = self.cluster_version > Self::FIRST_CLUSTER_VERSION;
        out.put_u8(if is_raised { Self::VERSION } else { 1 });
        let members: Vec<_> = self.members_in_join_order().collect();
        for list in [members, self.outgoing.iter().collect()] {
            // Neither conversion can fail: the invariants limit the list and address lengths.
            out.put_u32_le(u32::try_from(list.len()).unwrap_or(u32::MAX));
            for member in list {
                out.put_u64_le(member.id);
                out.put_u8(member.role.to_byte());
                out.put_u64_le(member.incarnation);
                out.put_u16_le(u16::try_from(member.address.len()).unwrap_or(u16::MAX));
                out.put_slice(member.address.as_bytes());
            }
        }
        if is_raised {
            out.put_u32_le(self.cluster_version);
            self.records.encode(&mut out);
        }
        Bytes::from(out)
    }

    /// Decodes the output of [`encode`](Self::encode). Allocation is bounded by the input length.
    ///
    /// # Errors
    /// Returns a [`DecodeError`] if the bytes are not a valid configuration.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(Bytes::copy_from_slice(bytes));
        let is_raised = bytes.first() != Some(&1);
        reader.version(if is_raised { Self::VERSION } else { 1 })?;
        let members = Self::decode_members(&mut reader)?;
        let outgoing = Self::decode_members(&mut reader)?;
        let (cluster_version, records) = match is_raised {
            true => (reader.u32()?, Records::decode(&mut reader)?),
            false => (Self::FIRST_CLUSTER_VERSION, Records::NONE),
        };
        if is_raised && cluster_version <= Self::FIRST_CLUSTER_VERSION {
            return Err(DecodeError::Invalid("cluster version"));
        }
        reader.finish()?;
        let built = Self::build(members, outgoing).map_err(|_| DecodeError::Invalid("members"))?;
        let built = built
            .raised_to(cluster_version)
            .with_records(records.clone());
        built
            .ok()
            .filter(|it| it.records == records)
            .ok_or(DecodeError::Invalid("records"))
    }

    fn decode_members(reader: &mut Reader) -> Result<Vec<Member>, DecodeError> {
        let count = reader.count(Self::MIN_MEMBER_BYTES)?;
        if count > Self::MAX_MEMBERS {
            return Err(DecodeError::Invalid("members"));
        }
        let mut members = Vec::with_capacity(count);
        for _ in 0..count {
            members.push(Member {
                id: reader.u64()?,
                role: Role::from_byte(reader.u8()?).ok_or(DecodeError::Invalid("role"))?,
                incarnation: reader.u64()?,
                address: reader.text()?,
            });
        }
        Ok(members)
    }
}

/// The serde representation of a configuration. Deserializing through it checks the invariants.
///
/// A further field would make stored values unreadable in formats without field names. The cluster version and the records
/// therefore follow the outgoing voters as entries with the ID 0, which no member has: first the version as an incarnation, then a
/// name and a value for each record as addresses, with the owner as their incarnation.
#[cfg(feature = "serde")]
#[derive(serde::Serialize, serde::Deserialize)]
struct Parts {
    members: Vec<Member>,
    outgoing: Vec<Member>,
}

#[cfg(feature = "serde")]
impl From<Configuration> for Parts {
    fn from(configuration: Configuration) -> Self {
        let members = configuration.members_in_join_order().cloned().collect();
        let (mut outgoing, version) = (configuration.outgoing, configuration.cluster_version);
        let mut push = |number, text| {
            outgoing.push(Member::new(0, Role::Voter, text).with_incarnation(number))
        };
        if version > Configuration::FIRST_CLUSTER_VERSION {
            push(version.into(), "");
        }
        for (owner, name, value) in configuration.records.iter() {
            push(owner, name);
            push(owner, value);
        }
        Self { members, outgoing }
    }
}

#[cfg(feature = "serde")]
impl TryFrom<Parts> for Configuration {
    type Error = ConfigurationError;

    fn try_from(parts: Parts) -> Result<Self, ConfigurationError> {
        let (added, outgoing): (Vec<_>, _) = parts.outgoing.into_iter().partition(|it| it.id == 0);
        let mut added = added.into_iter();
        let version = u32::try_from(added.next().map_or(0, |it| it.incarnation));
        let version = version.map_err(|_| ConfigurationError::ZeroId)?;
        let mut records = Records::NONE;
        while let Some(name) = added.next() {
            let value = added.next().ok_or(ConfigurationError::ZeroId)?;
            records.set(name.incarnation, &name.address, Some(value.address));
        }
        Self::build(parts.members, outgoing)?
            .raised_to(version)
            .with_records(records)
    }
}

fn voters(members: &[Member]) -> impl Iterator<Item = &Member> {
    members.iter().filter(|m| m.role == Role::Voter)
}

fn find(sorted: &[Member], id: NodeId) -> Option<&Member> {
    sorted
        .binary_search_by_key(&id, |member| member.id)
        .ok()
        .and_then(|at| sorted.get(at))
}

/// A membership change, for [`Raft::change_membership`](crate::Raft::change_membership).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// Adds a standby or a spare. To add a voter, add a standby and promote it once it has caught up. To re-add an
    /// existing member, first remove it in a separate request.
    Add(Member),
    /// Changes a member's role.
    SetRole {
        /// The member's ID.
        id: NodeId,
        /// The new role.
        role: Role,
    },
    /// Changes a member's address.
    SetAddress {
        /// The member's ID.
        id: NodeId,
        /// The new address.
        address: String,
    },
    /// Sets the incarnation of a non-voter, or clears it with zero. Responses from other incarnations are then
    /// rejected. A voter's incarnation is recorded at promotion and cannot change.
    SetIncarnation {
        /// The member's ID.
        id: NodeId,
        /// The incarnation of the member's data directory.
        incarnation: Incarnation,
    },
    /// Removes a member.
    Remove {
        /// The member's ID.
        id: NodeId,
    },
    /// Raises the [cluster version](Configuration::cluster_version), unless it is that high already. Versions of this crate up
    /// to 0.3.0 cannot decode the result.
    RaiseClusterVersion(u32),
    /// Sets or removes one of the [records](Configuration::records), which need a raised cluster version.
    SetRecord {
        /// A member's ID, or [`Records::CLUSTER`].
        owner: NodeId,
        /// The record's name.
        name: String,
        /// The new value, or `None` to remove the record.
        value: Option<String>,
    },
}
