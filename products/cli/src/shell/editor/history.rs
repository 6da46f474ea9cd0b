//! The shell's history file.
//!
//! It is in the user's XDG state directory. Only the user may read it, because statements contain data.

use std::io;
use std::path::{Path, PathBuf};

/// The history file of this user: `$XDG_STATE_HOME/ferrolite/history`, by default
/// `~/.local/state/ferrolite/history`. None if neither variable is set. Windows uses `%LOCALAPPDATA%`.
pub fn path() -> Option<PathBuf> {
    let absolute = |name: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let state = absolute(crate::sys::STATE_VARIABLE)
        .or_else(|| Some(absolute("HOME")?.join(".local/state")))?;
    Some(state.join("ferrolite").join("history"))
}

/// Creates the file if necessary and makes it private to the user.
///
/// # Errors
/// Returns any file system error.
pub fn prepare(path: &Path) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        crate::private::create_dir_all(parent)?;
    }
    let opened = crate::private::file()
        .create(true)
        .append(true)
        .open(path)?;
    // An existing file may have been created with a wider mode.
    crate::sys::make_private(&opened)
}

#[cfg(all(test, unix))]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    /// Other users cannot read the history.
    #[test]
    fn only_the_user_reads_the_history() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("new/state/history");
        prepare(&path).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        prepare(&path).unwrap();
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&path), 0o600);
        assert_eq!(mode(path.parent().unwrap()), 0o700);
    }
}
