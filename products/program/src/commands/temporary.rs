//! A fallback directory for temporary files on systems that have none.
//!
//! A static program in a chroot or a device with a minimal image may have no `/tmp`, and in a container it may be read-only.

use std::io;
use std::path::Path;

use ferrolite_node::temporary::claim;

/// Puts the temporary files below `data_dir`, if the system's directory is unusable.
pub(super) fn replace_missing(data_dir: &Path) -> io::Result<()> {
    let system = std::env::temp_dir();
    let Err(why) = claim(&system) else {
        return Ok(());
    };
    let fallback = data_dir.join("temporary");
    std::fs::create_dir_all(&fallback)?;
    claim(&fallback)?;
    let (system, fallback, why) = (system.display(), fallback.display(), why.kind());
    log::info!("using {fallback} for temporary files because {system} is not writable: {why}");
    Ok(())
}
