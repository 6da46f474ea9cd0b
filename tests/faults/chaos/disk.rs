//! Node disks: a small tmpfs for each node, which a filler file next to the data directory can fill up.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use ferrolite_harness::Result;
use tokio::process::Command;

const CHUNK: usize = 256 * 1024;

/// A node's file system. It disappears with its mount namespace.
#[derive(Debug)]
pub(crate) struct Disk {
    root: PathBuf,
}

impl Disk {
    /// Mounts a file system of `mib` MiB at `root`, replacing any existing one.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be created or `mount` fails.
    pub(crate) async fn mount(root: &Path, mib: u32) -> Result<Self> {
        std::fs::create_dir_all(root)?;
        let _ = Command::new("umount").arg(root).output().await?;
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={mib}m"), "none"])
            .arg(root)
            .output()
            .await?;
        if !mounted.status.success() {
            let printed = String::from_utf8_lossy(&mounted.stderr);
            return Err(printed.trim().to_owned().into());
        }
        Ok(Self {
            root: root.to_owned(),
        })
    }

    /// Returns the node's data directory.
    pub(crate) fn data(&self) -> PathBuf {
        self.root.join("data")
    }

    fn filler(&self) -> PathBuf {
        self.root.join("filler")
    }

    /// Fills the file system completely.
    ///
    /// # Errors
    /// Returns an error if the filler file cannot be created.
    pub(crate) async fn fill(&self) -> Result<()> {
        let mut filler = File::create(self.filler())?;
        tokio::task::spawn_blocking(move || {
            let zeros = vec![0; CHUNK];
            // Write until the disk is full.
            while filler.write_all(&zeros).is_ok() {}
        })
        .await?;
        Ok(())
    }

    /// Removes the filler file.
    pub(crate) fn free(&self) {
        // The file may not exist.
        let _ = std::fs::remove_file(self.filler());
    }
}
