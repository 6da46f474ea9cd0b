//! The exported functions that inspect or recover the directory of a stopped node.

use std::ffi::c_int;
use std::mem::MaybeUninit;

use ferrolite_dqlite_files::Directory;
use ferrolite_node::recovery::{self, Member, Role};

use super::with;
use crate::directory_lock::DirectoryLock;
use crate::error::Error;
use crate::ffi::{Array, CStrPtr, NodeInfo, NodeInfoExt, Opaque, OutPtr};
use crate::settings::Identity;

pub(crate) fn node_recover(node: *mut Opaque, infos: Array<NodeInfo>, count: c_int) -> c_int {
    recover(node, || {
        let members = infos.items(count).iter();
        members
            .map(|info| member(info.id, info.address, 0))
            .collect()
    })
}

pub(crate) fn node_recover_ext(
    node: *mut Opaque,
    infos: Array<NodeInfoExt>,
    count: c_int,
) -> c_int {
    recover(node, || {
        let members = infos.extensible_items(count)?.into_iter();
        members
            .map(|info| member(info.id, info.address(), info.role))
            .collect()
    })
}

fn member(id: u64, address: CStrPtr, role: u64) -> Result<Member, Error> {
    let role = match role {
        0 => Role::Voter,
        1 => Role::Standby,
        2 => Role::Spare,
        _ => return Err(Error::misuse(format!("unknown role {role}"))),
    };
    let address = address.read("address of a member")?;
    Ok(Member { id, address, role })
}

fn recover(node: *mut Opaque, members: impl FnOnce() -> Result<Vec<Member>, Error>) -> c_int {
    with(node, |node| {
        let members = members()?;
        node.with_directory(|identity| {
            let _lock = DirectoryLock::acquire(identity.directory())?;
            recovery::reconfigure(&identity.files(), &members)?;
            Ok(())
        })
    })
}

pub(crate) fn node_describe_last_entry(
    node: *mut Opaque,
    index: OutPtr<u64>,
    term: OutPtr<u64>,
) -> c_int {
    with(node, |node| {
        let (Some(index), Some(term)) = (index, term) else {
            return Err(Error::misuse(
                "the output pointer for the index or the term is NULL",
            ));
        };
        let last = node.with_directory(last_entry)?;
        MaybeUninit::write(index, last.0);
        MaybeUninit::write(term, last.1);
        Ok(())
    })
}

fn last_entry(identity: &Identity) -> Result<(u64, u64), Error> {
    let last = recovery::last_entry(&identity.files())?;
    if last != (0, 0) {
        return Ok(last);
    }
    // Fall back to dqlite's files, which the node migrates when it starts.
    let old = Directory::open(identity.directory());
    let old = old.map_err(|error| Error::failed(error.to_string()))?;
    let last = old.and_then(|old| old.last_entry());
    Ok(last.map_or((0, 0), |last| (last.index, last.term)))
}
