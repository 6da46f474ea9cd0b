//! Linters for shell and Python scripts. Every script is checked unless it is listed in `unlinted-scripts`.

use std::path::{Path, PathBuf};

use crate::Result;
use crate::repository::{self, Repository};

/// The scripts that predate these checks.
const UNLINTED: &str = include_str!("../../unlinted-scripts");
const RUFF: &str = "ruff==0.17.8";
const MYPY: &str = "mypy==2.5.0";
/// The Python package and its example, whose `pyproject.toml` names the files for mypy.
const PACKAGE: &str = "products/python";
/// The package is checked against the types of this library.
const SQLALCHEMY: &str = "sqlalchemy==2.1.10";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Language {
    Shell,
    Python,
}

/// The scripts to check.
pub struct Scripts<'a> {
    repository: &'a Repository,
    shell: Vec<&'a str>,
    python: Vec<&'a str>,
}

impl<'a> Scripts<'a> {
    pub fn find(repository: &'a Repository, files: &'a [String]) -> Result<Self> {
        let unlinted: Vec<&str> = UNLINTED.lines().filter(|it| !it.starts_with('#')).collect();
        if let Some(gone) = unlinted.iter().find(|it| !repository.path(it).exists()) {
            return Err(format!("unlinted-scripts lists {gone}, which does not exist").into());
        }
        let (mut shell, mut python) = (Vec::new(), Vec::new());
        for file in files.iter().map(String::as_str) {
            if unlinted.contains(&file) || file.starts_with("fuzz/corpus/") {
                continue;
            }
            match language(file, &std::fs::read(repository.path(file))?) {
                Some(Language::Shell) => shell.push(file),
                Some(Language::Python) => python.push(file),
                None => {}
            }
        }
        Ok(Self {
            repository,
            shell,
            python,
        })
    }

    pub fn shellcheck(&self) -> Result {
        if self.shell.is_empty() {
            return Ok(());
        }
        repository::run(self.repository.command("shellcheck").args(&self.shell))
    }

    pub fn ruff(&self) -> Result {
        if self.python.is_empty() {
            return Ok(());
        }
        let mut ruff = self
            .repository
            .command(self.install(RUFF)?.join("bin/ruff"));
        repository::run(ruff.args(["check", "--no-cache"]).args(&self.python))
    }

    /// Checks the types of the scripts that are not tests. Each is a program of its own, except in the package.
    pub fn mypy(&self) -> Result {
        let sources = self.python.iter().filter(|script| !is_test(script));
        let (package, programs): (Vec<&str>, Vec<&str>) =
            sources.partition(|it| it.starts_with(PACKAGE));
        if !package.is_empty() {
            let mut mypy = self.repository.command("python3");
            let paths = [self.install(MYPY)?, self.install(SQLALCHEMY)?];
            mypy.env("PYTHONPATH", std::env::join_paths(paths)?);
            mypy.current_dir(self.repository.path(PACKAGE));
            repository::run(mypy.args(["-m", "mypy", "--cache-dir=/dev/null"]))?;
        }
        for script in programs {
            let mut mypy = self.repository.command("python3");
            mypy.env("PYTHONPATH", self.install(MYPY)?);
            mypy.args(["-m", "mypy", "--strict", "--cache-dir=/dev/null", script]);
            repository::run(&mut mypy)?;
        }
        Ok(())
    }

    /// Installs a Python package into the target directory, unless it is there, and returns its location.
    fn install(&self, requirement: &str) -> Result<PathBuf> {
        let directory = self.repository.target().join("linters").join(requirement);
        // pip moves the files there only when it has all of them.
        if !directory.exists() {
            let mut pip = self.repository.command("python3");
            pip.args(["-m", "pip", "install", "--quiet", "--only-binary=:all:"]);
            pip.args(["--disable-pip-version-check", requirement, "--target"]);
            repository::run(pip.arg(&directory))?;
        }
        Ok(directory)
    }
}

fn language(file: &str, content: &[u8]) -> Option<Language> {
    let first_line = content.split(|byte| *byte == b'\n').next()?;
    let first_line = String::from_utf8_lossy(first_line);
    let interpreter = first_line.strip_prefix("#!").unwrap_or_default();
    let mut words = interpreter.split(['/', ' ']);
    if file.ends_with(".py") || words.clone().any(|word| word.starts_with("python")) {
        Some(Language::Python)
    } else if file.ends_with(".sh")
        || first_line.starts_with("# shellcheck shell=")
        || words.any(|word| matches!(word, "sh" | "bash"))
    {
        Some(Language::Shell)
    } else {
        None
    }
}

fn is_test(file: &str) -> bool {
    let mut folders = Path::new(file).iter();
    folders.any(|folder| folder == "tests" || folder == "test")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_are_recognized_by_interpreter_or_extension() {
        for (file, content, expected) in [
            ("run", "#!/usr/bin/env bash\n", Some(Language::Shell)),
            ("run", "#!/bin/sh -e\n", Some(Language::Shell)),
            ("run", "#!/usr/bin/env python3\n", Some(Language::Python)),
            ("a.py", "", Some(Language::Python)),
            ("a.rs", "#![allow(unused)]\n// sh", None),
        ] {
            assert_eq!(language(file, content.as_bytes()), expected, "{content}");
        }
    }
}
