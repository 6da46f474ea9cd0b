//! Access to the repository's files, and commands that run in its root.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::Result;

/// The working tree. All paths are relative to its root, with `/` as the separator.
pub struct Repository {
    root: PathBuf,
}

impl Repository {
    pub fn open() -> Self {
        let home = Path::new(env!("CARGO_MANIFEST_DIR"));
        Self::at(home.ancestors().nth(2).unwrap_or(home).to_owned())
    }

    pub fn at(root: PathBuf) -> Self {
        Self { root }
    }

    pub fn path(&self, relative: &str) -> PathBuf {
        self.root.join(relative)
    }

    /// Cargo's target directory.
    pub fn target(&self) -> PathBuf {
        let configured = std::env::var_os("CARGO_TARGET_DIR");
        self.root
            .join(configured.unwrap_or_else(|| "target".into()))
    }

    pub fn read(&self, file: &str) -> Result<String> {
        fs::read_to_string(self.path(file)).map_err(|error| format!("{file}: {error}").into())
    }

    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.root);
        command
    }

    /// The paths that a git command lists.
    pub fn git_paths(&self, command: &str, arguments: &[&str]) -> Result<Vec<String>> {
        let mut git = self.command("git");
        git.args([command, "-z"]).args(arguments);
        let output = git.stderr(Stdio::inherit()).output();
        let output = output.map_err(|error| format!("cannot run git: {error}"))?;
        if !output.status.success() {
            return Err(format!("{git:?} failed: {}", output.status).into());
        }
        let paths = String::from_utf8(output.stdout)?;
        Ok(paths.split_terminator('\0').map(str::to_owned).collect())
    }

    /// The files that differ from the last commit.
    pub fn uncommitted_files(&self) -> Result<Vec<String>> {
        let mut files = self.git_paths("diff", &["--name-only", "--no-renames", "HEAD"])?;
        files.extend(self.git_paths("ls-files", &["--others", "--exclude-standard"])?);
        Ok(files)
    }

    /// All files that git tracks or would track.
    pub fn files(&self) -> Result<Vec<String>> {
        let arguments = ["--cached", "--others", "--exclude-standard"];
        let mut files = self.git_paths("ls-files", &arguments)?;
        files.retain(|file| self.path(file).is_file());
        Ok(files)
    }
}

/// Runs a command, and fails unless it succeeds.
pub fn run(command: &mut Command) -> Result {
    let program = command.get_program().display().to_string();
    let status = command.status();
    let status = status.map_err(|error| format!("cannot run {program}: {error}"))?;
    if status.success() {
        Ok(())
    } else {
        Err(format!("{program} failed: {status}").into())
    }
}
