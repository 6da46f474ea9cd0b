//! A new cluster out of one data directory, when a majority of the old one is gone for good, or all its members have moved.
//!
//! No election can be won any more then, and rightly so: what is left cannot know whether the lost nodes have
//! acknowledged more than it holds. Calling a function of this module is the decision to go on with what this directory
//! has. One node becomes the only voter of a cluster with a *new* number; every other node of the old cluster is
//! refused by it from then on, whatever it holds, and can come back only with an empty directory. So two
//! halves of one cluster can never be recovered and then meet.
//!
//! Everything in this directory's log counts as committed afterwards, also what was never acknowledged.
//!
//! [`found_anew`] does this at once, for the node whose directory it is. [`reconfigure`] leaves it to the next start, for any
//! members, which go on with copies of the directory.

use std::path::Path;

use ferrolite_consensus as consensus;
pub use ferrolite_consensus::Role;
use ferrolite_consensus::{Configuration, Entry, HardState, Index, Recovered, Term, force_members};
use ferrolite_wal::Record;
use ferrolite_wal::backend::DirBackend;

use crate::environment::{Environment, SystemRandom};
use crate::error::Error;
use crate::options::Options;
use crate::storage::{
    self, dqlite_migration, identity, initial_state, inspection, recovered_members,
};

/// A member of the cluster that [`reconfigure`] is to bring about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its number, not 0.
    pub id: u64,
    /// Where the others reach it.
    pub address: String,
    /// What it is to do.
    pub role: Role,
}

/// Result of [`found_anew`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewCluster {
    /// The node whose directory it is.
    pub id: u64,
    /// Number of the cluster that is no more.
    pub old_cluster: u128,
    /// Number of the new one.
    pub cluster: u128,
    /// Log index and term up to which the directory's databases reach.
    pub last: (Index, Term),
    /// The members that the directory knew.
    pub old_members: Vec<(u64, String)>,
}

/// The number of the node whose data directory this is; `None` if it is no data directory.
///
/// # Errors
/// When the directory is damaged, in use by a live process, or written by a newer program.
pub fn owner(directory: &Path) -> Result<Option<u64>, Error> {
    identity::owner(directory)
}

/// Index and term of the last entry in a directory's log; (0, 0) where there is no data. Changes nothing, and does not ask whose it
/// is. Of several directories the one with the highest term, and among those the highest index, has the most.
///
/// # Errors
/// When the directory is in use by a live process, written by a newer program, or cannot be read.
pub fn last_entry(directory: &Path) -> Result<(Index, Term), Error> {
    match identity::is_data_directory(directory) {
        true => inspection::last_entry(directory),
        false => Ok((0, 0)),
    }
}

/// Makes the node of this data directory the only voter of a new cluster, with `address` as its own. Durable on
/// return; the node is then started as always. See the [module](self) for what that means.
///
/// # Errors
/// When `directory` is not a data directory of a node that held data, is damaged, in use by a live process, or not
/// writable. Nothing was changed then, unless writing failed half-way; it can be called again in any case.
pub fn found_anew(directory: &Path, address: &str) -> Result<NewCluster, Error> {
    let Some(id) = owner(directory)? else {
        return Err(Error::NoDataDirectory(directory.to_owned()));
    };
    if last_entry(directory)? == (0, 0) {
        return Err(Error::NothingToRecover(directory.to_owned()));
    }
    let address = address.to_owned();
    let role = Role::Voter;
    let new = found(directory, &configuration(&[Member { id, address, role }])?)?;
    recovered_members::forget(directory)?;
    Ok(new)
}

/// Has `members` go on as a new cluster with the data of this directory, when they are started next: each on this directory, on a copy
/// of it, or on an empty one. An empty directory will do as well, and need not exist.
///
/// The voter with the lowest number founds the cluster and sends the others the data, so it has to be there first. The other voters get
/// their votes from it once they have the data. Where the nodes have directories of their own, and each of these is given the same members,
/// it is the founder's data that goes on.
///
/// # Errors
/// When the directory is damaged, in use by a live process, or not writable, and when the members make no cluster. Nothing was changed
/// then.
pub fn reconfigure(directory: &Path, members: &[Member]) -> Result<(), Error> {
    let members = configuration(members)?;
    dqlite_migration::finish(directory)?;
    if let Some(id) = owner(directory)? {
        // What keeps the data from going on is to be known now.
        let environment = Environment::system(directory)?;
        let (store, past) = storage::open(environment, id, &Options::default())?;
        force(&past.recovered, store.incarnation(), &members)?;
    }
    recovered_members::name(directory, &members)
}

fn configuration(members: &[Member]) -> Result<Configuration, Error> {
    let members = members.iter();
    let members = members.map(|m| consensus::Member::new(m.id, m.role, &*m.address));
    Ok(Configuration::new(members.collect()).map_err(consensus::Error::from)?)
}

/// Makes the directory that of the first voter, which founds a cluster of these members with what is in it.
pub(super) fn found(directory: &Path, members: &Configuration) -> Result<NewCluster, Error> {
    let id = members.voter_ids().first().copied().unwrap_or_default();
    identity::renew(&DirBackend::open(directory)?, id, &SystemRandom)?;
    let (store, past) = storage::open(Environment::system(directory)?, id, &Options::default())?;
    let recovered = past.recovered;
    let (state, entry) = force(&recovered, store.incarnation(), members)?;
    store.save_hard_state(&state)?;
    store.log.append(&[Record {
        index: entry.index,
        term: entry.term,
        kind: entry.kind.to_byte(),
        payload: entry.payload,
    }])?;
    store.log.sync()?;
    let last = recovered.last_position();
    Ok(NewCluster {
        id,
        old_cluster: recovered.hard_state.cluster,
        cluster: state.cluster,
        last: (last.index, last.term),
        old_members: members_of(&recovered),
    })
}

/// What a directory has to be given for that. Only the first voter has its vote from the beginning.
fn force(
    recovered: &Recovered,
    incarnation: u64,
    members: &Configuration,
) -> Result<(HardState, Entry), Error> {
    let founder = members.voter_ids().first().copied();
    let members = members.members().iter().cloned().map(|mut member| {
        if Some(member.id) == founder {
            member.incarnation = incarnation;
        } else {
            member.role = member.role.max(Role::Standby);
        }
        member
    });
    let members = Configuration::new(members.collect()).map_err(consensus::Error::from)?;
    let cluster = initial_state::random_cluster(&SystemRandom)?;
    Ok(force_members(recovered, cluster, &members)?)
}

/// The members that the log knows, with their addresses.
fn members_of(recovered: &Recovered) -> Vec<(u64, String)> {
    let newest = recovered.configurations.last();
    let members = newest.or(recovered.configuration.as_ref());
    let members = members.map_or(&[][..], |(_, configuration)| configuration.members());
    members.iter().map(|m| (m.id, m.address.clone())).collect()
}
