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
    let files = identity.files();
    let last = recovery::last_entry(&files)?;
    if last != (0, 0) || recovery::owner(&files)?.is_some() {
        return Ok(last);
    }
    // Only a node that has never started migrates dqlite's files.
    let old = Directory::open(identity.directory());
    let old = old.map_err(|error| Error::failed(error.to_string()))?;
    let last = old.and_then(|old| old.last_entry());
    Ok(last.map_or((0, 0), |last| (last.index, last.term)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use ferrolite_dqlite_files::testing::{Entry, segment};

    use super::*;
    use crate::settings::Settings;

    /// A member that waits for its data must not be chosen as the survivor because of dqlite's old log.
    #[test]
    fn the_log_of_dqlite_counts_only_until_the_first_start() {
        let directory = tempfile::tempdir().unwrap();
        let log = segment(&[vec![Entry::configuration(7, &[])]]);
        std::fs::write(directory.path().join("open-1"), log).unwrap();
        let identity = Identity::new(2, "2".to_owned(), directory.path()).unwrap();
        let members = [1, 2].map(|id: u64| Member {
            id,
            address: id.to_string(),
            role: Role::Voter,
        });
        recovery::reconfigure(&identity.files(), &members).unwrap();
        assert_eq!(last_entry(&identity).unwrap(), (1, 7));

        let mut settings = Settings::default();
        settings.bind("@").unwrap();
        let node = identity.launch(&mut settings).unwrap();
        node.close(false).unwrap();
        assert_eq!(last_entry(&identity).unwrap(), (0, 0));
    }
}
