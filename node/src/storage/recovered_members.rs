//! Who goes on with a data directory: what [`reconfigure`](crate::recovery::reconfigure) leaves for the next start.
//!
//! The folder `successors` names the members of a new cluster. Each of them may start on the directory, or on a copy of it:
//!
//! - The *founder*, the voter with the lowest number, goes on with the data. It founds the cluster, as its only voter, and keeps the names
//!   in `promised` until the others have [their votes](crate::node).
//! - *Any other* begins with nothing, like a node that joins, and gets the data from the founder. What lay in the directory is put
//!   aside, with the names. It founds no cluster, whatever it is told.
//!
//! # Why no node can vote twice
//!
//! A vote is a promise that stands in a directory, and a directory can be copied. So nobody takes one over: the founder is alone in a
//! cluster that did not exist before it started, and the others are made voters as in any cluster, with the data that they have by
//! then. The number of the cluster and the incarnation of each directory are drawn at the start, and tell apart what began as copies:
//!
//! - *Two copies start as the founder.* These are two clusters, and each node belongs to the one that speaks to it first.
//! - *A copy is laid over a node that has a vote.* The cluster knows that voter by its incarnation, and does not listen to the copy.
//!   It has to be removed and added again, like any voter that has lost its directory.
//! - *Several nodes are told the same members*, each with its own directory. The founder's data goes on. If another had more, that
//!   is not lost: what was its own and no copy stays where it was put aside.

use std::path::Path;

use ferrolite_consensus::{Configuration, HardState, NodeId, Role};
use ferrolite_wal::backend::DirBackend;
use ferrolite_wal::slot::SlotFile;

use crate::error::Error;
use crate::storage::identity::{HARD_STATE, IDENTITY, is_data_directory, owner};
use crate::storage::{membership, recovery};

const SUCCESSORS: &str = "successors";
/// What becomes of the same folder where the founder has started.
const PROMISED: &str = "promised";
/// Where the data of a member is that has begun with nothing.
const ASIDE: &str = "superseded";
/// What a node has to keep, the file that makes it a data directory last. The rest is made anew at each start.
pub(super) const DATA: [&str; 6] = [
    "log",
    "databases",
    "checkpoint",
    "membership",
    "hard-state",
    IDENTITY.name,
];

/// Has these members go on with the directory.
pub(super) fn name(directory: &Path, members: &Configuration) -> Result<(), Error> {
    let folder = DirBackend::open(directory)?.subdirectory(SUCCESSORS)?;
    membership::save(&folder, &[(0, members.clone())])
}

/// The members that are to go on with the directory, if it waits for them.
pub(super) fn named(directory: &Path) -> Result<Option<Configuration>, Error> {
    read(directory, SUCCESSORS)
}

fn read(directory: &Path, folder: &str) -> Result<Option<Configuration>, Error> {
    if !directory.join(folder).exists() {
        return Ok(None);
    }
    let folder = DirBackend::open(directory)?.subdirectory(folder)?;
    Ok(membership::load(&folder)?.pop().map(|(_, members)| members))
}

/// Whether node `id` goes on with the data itself.
pub(super) fn is_founder(members: &Configuration, id: u64) -> bool {
    members.voter_ids().first() == Some(&id)
}

/// Nobody is waited for any more, and nobody is owed a vote.
pub(super) fn forget(directory: &Path) -> Result<(), Error> {
    remove(&directory.join(SUCCESSORS))?;
    keep_promises(directory)
}

/// The nodes to which this one, their cluster's founder, still owes a vote.
pub(crate) fn promised(directory: &Path) -> Result<Vec<NodeId>, Error> {
    let members = read(directory, PROMISED)?;
    Ok(members.map_or(Vec::new(), |members| members.voter_ids().to_vec()))
}

/// They all have it.
pub(crate) fn keep_promises(directory: &Path) -> Result<(), Error> {
    remove(&directory.join(PROMISED))
}

/// Has node `id` go on with the directory, if it was left for members of a new cluster. Says which role it is to get from
/// the founder, if it is none itself.
pub(super) fn claim(directory: &Path, id: u64) -> Result<Option<Role>, Error> {
    let Some(members) = named(directory)? else {
        return awaited(directory, id);
    };
    if members.member(id).is_none() {
        return Err(Error::NoSuccessor {
            directory: directory.to_owned(),
            id,
            members: members.members().iter().map(|member| member.id).collect(),
        });
    }
    if is_founder(&members, id) {
        let new = recovery::found(directory, &members)?;
        keep_promises(directory)?;
        let promised = std::fs::rename(directory.join(SUCCESSORS), directory.join(PROMISED));
        promised.map_err(|error| Error::io("noting who is to get a vote", error))?;
        log::info!(node = id, cluster:% = format_args!("{:032x}", new.cluster), index = new.last.0; "this node founds a new cluster with the data that it has");
        return Ok(None);
    }
    put_aside(directory)?;
    log::info!(
        node = id;
        "this node begins anew, and waits for node {:?} to send it the data; what lay here is in {}",
        members.voter_ids().first(),
        directory.join(ASIDE).display()
    );
    awaited(directory, id)
}

/// Moves everything out of the way, the names last. Doing it again goes on with it.
fn put_aside(directory: &Path) -> Result<(), Error> {
    let (root, aside) = (DirBackend::open(directory)?, directory.join(ASIDE));
    if is_data_directory(directory) && is_data_directory(&aside) {
        // It is of another time.
        remove(&aside)?;
    }
    root.subdirectory(ASIDE)?;
    for name in DATA.into_iter().chain([PROMISED, SUCCESSORS]) {
        move_into(directory, &aside, name)?;
    }
    Ok(())
}

/// The role that the node is to get, as long as there is what was put aside. A copy goes once a leader has taken the node in.
fn awaited(directory: &Path, id: u64) -> Result<Option<Role>, Error> {
    let aside = directory.join(ASIDE);
    let Some(members) = named(&aside)? else {
        return Ok(None);
    };
    if owner(&aside)? != Some(id) && is_member(directory)? {
        remove(&aside)?;
        return Ok(None);
    }
    Ok(members.member(id).map(|member| member.role))
}

fn is_member(directory: &Path) -> Result<bool, Error> {
    let saved = SlotFile::open(&DirBackend::open(directory)?, HARD_STATE)?;
    let state = saved.and_then(|(_, payload)| HardState::decode(&payload).ok());
    Ok(state.is_some_and(|state| state.cluster != 0))
}

/// Moves a file or folder into another directory of the same disk, if it is there; durable on return.
pub(super) fn move_into(from: &Path, to: &Path, name: &str) -> Result<(), Error> {
    let (old, new) = (from.join(name), to.join(name));
    if !old.exists() {
        return Ok(());
    }
    if new.is_dir() {
        remove(&new)?;
    }
    let sync = |directory: &Path| std::fs::File::open(directory)?.sync_all();
    let moved = std::fs::rename(&old, &new)
        .and_then(|()| sync(to))
        .and_then(|()| sync(from));
    moved.map_err(|error| Error::io(format!("moving {}", old.display()), error))
}

/// Removes a folder, if it is there.
pub(super) fn remove(folder: &Path) -> Result<(), Error> {
    match std::fs::remove_dir_all(folder) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(Error::io(format!("removing {}", folder.display()), error))
        }
        _ => Ok(()),
    }
}
