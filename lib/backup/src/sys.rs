//! Operating-system-specific calls: file permissions, directory syncs and socket options.

use std::fs::{DirBuilder, OpenOptions};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use tokio::net::TcpStream;

/// Returns options that restrict a newly created file to its owner.
#[cfg_attr(not(unix), allow(unused_mut))]
pub(crate) fn private_file_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options
}

/// Creates a directory that only its owner can access.
#[cfg_attr(not(unix), allow(unused_mut))]
pub(crate) fn create_private_directory(path: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(path)
}

/// Makes a directory's entries durable.
#[cfg(unix)]
pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    match std::fs::File::open(path)?.sync_all() {
        // Some network file systems cannot sync directories.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::InvalidInput | ErrorKind::Unsupported
            ) =>
        {
            Ok(())
        }
        synced => synced,
    }
}

/// Makes a directory's entries durable.
#[cfg(windows)]
pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    use std::os::windows::fs::OpenOptionsExt;
    const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
    const ERROR_INVALID_FUNCTION: i32 = 1;
    const ERROR_NOT_SUPPORTED: i32 = 50;
    let mut options = OpenOptions::new();
    options.write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS);
    match options.open(path).and_then(|opened| opened.sync_all()) {
        // Network shares may be unable to sync directories, and the bucket's parent need not be writable.
        Err(error)
            if error.kind() == ErrorKind::PermissionDenied
                || matches!(
                    error.raw_os_error(),
                    Some(ERROR_INVALID_FUNCTION | ERROR_NOT_SUPPORTED)
                ) =>
        {
            Ok(())
        }
        synced => synced,
    }
}

/// Converts the path of a `file:` URL. On Windows, `/C:/backups` means `C:/backups`.
pub(crate) fn path_from_url(path: &str) -> PathBuf {
    match path.as_bytes() {
        [b'/', _, b':', ..] if cfg!(windows) => path.trim_start_matches('/').into(),
        _ => path.into(),
    }
}

/// Keeps the kernel from queueing megabytes, so that completed writes reflect progress on the network.
pub(crate) fn limit_send_queue(stream: &TcpStream) -> io::Result<()> {
    let socket = socket2::SockRef::from(stream);
    #[cfg(target_os = "linux")]
    return socket.set_tcp_notsent_lowat(64 << 10);
    #[cfg(not(target_os = "linux"))]
    return socket.set_send_buffer_size(256 << 10);
}
