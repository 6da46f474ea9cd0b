//! Checks the address that a starting node advertises.

use ferrolite_socket::address;

use super::NodeBuilder;
use crate::environment::data_directory::DataDirectory;
use crate::error::Error;

impl NodeBuilder {
    /// Whether addresses are names that only the application interprets. A node with a plain name that does not listen
    /// on TCP is reached only through its application.
    pub(super) fn has_opaque_addresses(&self) -> bool {
        let is_hosted = !self.address.contains(':')
            && !self.listeners.is_empty()
            && self.listeners.iter().all(|on| on.port().is_none());
        self.any_addresses || self.dial.is_some() || is_hosted
    }

    /// Refuses an invalid address, unless the node may be a member under it already.
    pub(super) fn check_address(&self, directory: &DataDirectory) -> Result<(), Error> {
        let checked = match self.address.strip_suffix(":0") {
            _ if self.has_opaque_addresses() => Ok(()),
            // The system chooses the port.
            Some(host) if address::check(&format!("{host}:1")).is_ok() => Ok(()),
            _ => address::check(&self.address),
        };
        let Err(fault) = checked else {
            return Ok(());
        };
        if !self.may_be_known_by_address(directory)? {
            return Err(Error::Options(fault));
        }
        let fault = fault.trim_start_matches("cannot advertise ");
        log::warn!("restart this node with a valid address; it still advertises {fault}");
        Ok(())
    }

    fn may_be_known_by_address(&self, directory: &DataDirectory) -> Result<bool, Error> {
        if directory.owner()?.is_none() {
            return Ok(false);
        }
        let members = directory.members()?;
        Ok(match members.iter().find(|(id, _)| *id == self.id) {
            Some((_, known)) => *known == self.address,
            // A spare need not have the membership. The leader checks its address.
            None => !(members.is_empty() && self.bootstrap && self.join.is_empty()),
        })
    }
}
