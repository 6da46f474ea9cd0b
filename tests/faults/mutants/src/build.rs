//! Builds the workspace with all mutants compiled in.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::mutant::{ASKS, apply};

/// Directories of the workspace that are not copied.
const NO_SOURCES: &[&str] = &["target"];

/// The executables of a build with all mutants.
pub struct Built {
    executables: Vec<Executable>,
    /// A directory for files that stay valid until the sources change.
    pub directory: PathBuf,
    /// A checksum of the sources.
    pub sources: u32,
}

struct Executable {
    name: String,
    /// The directory of its crate, relative to the workspace.
    home: PathBuf,
    is_test: bool,
    path: PathBuf,
}

impl Built {
    /// Returns the path of a program.
    pub fn program(&self, name: &str) -> Result<&Path, String> {
        let mut programs = self.executables.iter().filter(|one| !one.is_test);
        let program = programs.find(|one| one.name == name);
        let program = program.ok_or_else(|| format!("{name} was not built"))?;
        Ok(&program.path)
    }

    /// Returns the test executables of the crate in the directory `home`.
    pub fn tests(&self, home: &Path) -> impl Iterator<Item = &Path> {
        let tests = self.executables.iter().filter(|one| one.is_test);
        let tests = tests.filter(move |one| one.home == home);
        tests.map(|one| one.path.as_path())
    }

    /// Returns the directory of the mutated sources.
    pub fn scratch(&self) -> PathBuf {
        self.directory.join("source")
    }
}

/// Runs cargo with these arguments on the mutated sources.
pub fn build(what: &[&str]) -> Result<Built, String> {
    let home = Path::new(env!("CARGO_MANIFEST_DIR"));
    let workspace = home.ancestors().nth(3).unwrap_or(home);
    let target = std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| workspace.join("target"), PathBuf::from);
    let mut built = Built {
        executables: Vec::new(),
        directory: target.join("mutants"),
        sources: 0,
    };
    let scratch = built.scratch();
    let files = mutated(workspace)?;
    let mut sum = crc32fast::Hasher::new();
    for (path, bytes) in &files {
        sum.update(path.as_os_str().as_encoded_bytes());
        sum.update(bytes);
    }
    built.sources = sum.finalize();
    refresh(&scratch, &files)
        .map_err(|error| format!("copying the sources to {}: {error}", scratch.display()))?;
    eprintln!("building with all mutants");
    // Build as for tests, with all assertions enabled. Messages are requested as JSON, because the mutants cause many
    // warnings.
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .args(what)
        .args(["--locked", "--message-format=json"])
        .current_dir(&scratch)
        .env("CARGO_TARGET_DIR", built.directory.join("target"))
        .stderr(Stdio::inherit());
    let done = cargo.output().map_err(|error| error.to_string())?;
    let said = String::from_utf8_lossy(&done.stdout);
    if !done.status.success() {
        let errors: String = said.lines().filter_map(error).collect();
        return Err(format!(
            "it does not build with the mutants in it\n{errors}"
        ));
    }
    let lines = said.lines().filter_map(|line| executable(line, &scratch));
    built.executables.extend(lines);
    // A crate's unit tests, which have the crate's name, come first because they are the fastest.
    let is_crate = |one: &Executable| one.name.starts_with("ferrolite");
    built.executables.sort_by_key(|one| !is_crate(one));
    Ok(built)
}

/// Extracts the compiler error from a cargo message, if it has one.
fn error(line: &str) -> Option<String> {
    let said: serde_json::Value = serde_json::from_str(line).ok()?;
    let message = said.get("message")?;
    let is_error = message.get("level")? == "error";
    let rendered = message.get("rendered")?.as_str()?;
    is_error.then(|| rendered.to_owned())
}

/// Extracts the executable from a cargo message, if it has one.
fn executable(line: &str, scratch: &Path) -> Option<Executable> {
    let said: serde_json::Value = serde_json::from_str(line).ok()?;
    let home = Path::new(said.get("manifest_path")?.as_str()?).parent()?;
    // The directory may be reached through a symbolic link.
    let scratch = scratch.canonicalize().ok()?;
    Some(Executable {
        name: said.get("target")?.get("name")?.as_str()?.to_owned(),
        home: home
            .canonicalize()
            .ok()?
            .strip_prefix(scratch)
            .ok()?
            .to_owned(),
        is_test: said.get("profile")?.get("test")?.as_bool()?,
        path: said.get("executable")?.as_str()?.into(),
    })
}

/// Returns all source files by workspace path, with all mutants applied.
fn mutated(workspace: &Path) -> Result<BTreeMap<PathBuf, Vec<u8>>, String> {
    let mut files = BTreeMap::new();
    read(workspace, Path::new(""), &mut files).map_err(|error| error.to_string())?;
    let mut crates = BTreeSet::new();
    for mutant in crate::all() {
        for edit in mutant.edits {
            let file = files
                .get_mut(Path::new(edit.file))
                .ok_or_else(|| format!("there is no {}", edit.file))?;
            let source = String::from_utf8(std::mem::take(file)).map_err(|e| e.to_string())?;
            let edited = apply(&source, mutant, edit);
            *file = edited
                .map_err(|why| format!("{}: {why}", mutant.name))?
                .into_bytes();
            let (name, _) = edit.file.split_once("/src/").unwrap_or_default();
            crates.insert(Path::new(name).join("src/lib.rs"));
        }
    }
    for root in crates {
        let root = files.get_mut(&root).ok_or("a crate has no src/lib.rs")?;
        root.extend_from_slice(ASKS.as_bytes());
    }
    Ok(files)
}

fn read(
    workspace: &Path,
    within: &Path,
    files: &mut BTreeMap<PathBuf, Vec<u8>>,
) -> std::io::Result<()> {
    for item in std::fs::read_dir(workspace.join(within))? {
        let item = item?;
        let name = item.file_name();
        let is_source = name
            .to_str()
            .is_some_and(|name| !name.starts_with('.') && !NO_SOURCES.contains(&name));
        let path = within.join(&name);
        if !is_source {
            continue;
        }
        if item.file_type()?.is_dir() {
            read(workspace, &path, files)?;
        } else if item.file_type()?.is_file() {
            files.insert(path, std::fs::read(item.path())?);
        }
    }
    Ok(())
}

/// Makes `scratch` contain exactly these files. Unchanged files are not touched, so they are not rebuilt.
fn refresh(scratch: &Path, files: &BTreeMap<PathBuf, Vec<u8>>) -> std::io::Result<()> {
    std::fs::create_dir_all(scratch)?;
    let mut old = BTreeMap::new();
    read(scratch, Path::new(""), &mut old)?;
    for gone in old.keys().filter(|path| !files.contains_key(*path)) {
        std::fs::remove_file(scratch.join(gone))?;
    }
    for (path, bytes) in files {
        if old.get(path) != Some(bytes) {
            let path = scratch.join(path);
            if let Some(parent) = path.parent() {
                std::fs::create_dir_all(parent)?;
            }
            std::fs::write(path, bytes)?;
        }
    }
    Ok(())
}
