//! The administration of whole databases on the leader, for every front end. The caller has checked the client's rights.
//!
//! [`creation`] creates and copies databases, [`limits`] stores their size limits and write blocks, and [`summary`] describes them.
//! A [deletion](crate::sessions::deletion) is among the sessions, because a statement can request it.

pub(crate) mod creation;
pub(crate) mod limits;
pub(crate) mod summary;

use crate::sessions::failure::Failure;

/// Rejects a name that no database can have as an error of the client. Opening it would report an I/O error, which invites retries.
pub(crate) fn check_name(name: &str) -> Result<(), Failure> {
    let checked = ferrolite_pager::file_name(name).map(drop);
    checked.map_err(|error| Failure::misuse(error.to_string()))
}
