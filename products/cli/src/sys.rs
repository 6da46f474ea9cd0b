//! Operating-system-specific calls: file modes, directory sync, signals and terminal modes.
//!
//! On Windows, files inherit the access control list of their directory instead of getting a mode.
#![cfg_attr(windows, allow(unused_mut, unused_variables))]

use std::fs::File;
use std::io;
#[cfg(unix)]
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

#[cfg(unix)]
use rustix::termios::{
    LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr,
};
#[cfg(unix)]
use tokio::signal::unix::{SignalKind, signal};
#[cfg(windows)]
use winapi_util::console;

/// Returns a builder that creates temporary directories with mode 0700.
pub(crate) fn private_temporary_builder<'a>() -> tempfile::Builder<'a, 'static> {
    let mut builder = tempfile::Builder::new();
    #[cfg(unix)]
    builder.permissions(PermissionsExt::from_mode(0o700));
    builder
}

/// Sets the mode of an existing file to 0600.
pub(crate) fn make_private(file: &File) -> io::Result<()> {
    #[cfg(unix)]
    file.set_permissions(PermissionsExt::from_mode(0o600))?;
    Ok(())
}

/// Syncs the parent directory of `file`, so that its new directory entry is durable.
pub(crate) fn sync_directory(file: &Path) -> io::Result<()> {
    let parent = ferrolite_wal::backend::paths::parent(file);
    #[cfg(unix)]
    File::open(parent)?.sync_all()?;
    // Network shares may be unable to sync directories.
    #[cfg(windows)]
    drop(ferrolite_pager::Directory::at(parent).sync());
    Ok(())
}

/// The environment variable with the user's directory for program state.
pub(crate) const STATE_VARIABLE: &str = if cfg!(windows) {
    "LOCALAPPDATA"
} else {
    "XDG_STATE_HOME"
};

/// Installs the runtime's handlers for SIGINT and SIGWINCH.
pub(crate) fn install_terminal_signal_handlers() -> io::Result<()> {
    #[cfg(unix)]
    for kind in [SignalKind::interrupt(), SignalKind::window_change()] {
        // The handler stays installed after the listener is dropped.
        drop(signal(kind)?);
    }
    Ok(())
}

/// A guard that disables terminal echo and line editing. It also passes Ctrl-C to the reader as a key, because the signal could
/// otherwise end the process with echo still disabled.
#[cfg(unix)]
pub(crate) struct HiddenInput(Termios);

#[cfg(unix)]
impl HiddenInput {
    pub(crate) fn begin() -> io::Result<Self> {
        let before = tcgetattr(io::stdin())?;
        let mut hiding = before.clone();
        hiding
            .local_modes
            .remove(LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG);
        hiding.special_codes[SpecialCodeIndex::VMIN] = 1;
        hiding.special_codes[SpecialCodeIndex::VTIME] = 0;
        // Keep input that was typed before the prompt appeared.
        tcsetattr(io::stdin(), OptionalActions::Now, &hiding)?;
        Ok(Self(before))
    }
}

#[cfg(unix)]
impl Drop for HiddenInput {
    fn drop(&mut self) {
        // This fails only if the terminal has been closed.
        let _ended = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}

/// The same guard for a Windows console. It holds the previous console mode.
#[cfg(windows)]
pub(crate) struct HiddenInput(u32);

#[cfg(windows)]
impl HiddenInput {
    pub(crate) fn begin() -> io::Result<Self> {
        const ENABLE_PROCESSED_INPUT: u32 = 1;
        const ENABLE_LINE_INPUT: u32 = 2;
        const ENABLE_ECHO_INPUT: u32 = 4;
        let input = winapi_util::HandleRef::stdin();
        let before = console::mode(&input)?;
        let disabled = ENABLE_PROCESSED_INPUT | ENABLE_LINE_INPUT | ENABLE_ECHO_INPUT;
        console::set_mode(&input, before & !disabled)?;
        Ok(Self(before))
    }
}

#[cfg(windows)]
impl Drop for HiddenInput {
    fn drop(&mut self) {
        // This fails only if the console has been closed.
        let _ended = console::set_mode(winapi_util::HandleRef::stdin(), self.0);
    }
}
