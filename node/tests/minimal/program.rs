//! Runs the program of `tests/minimal`, whose path is in the variable `FERROLITE_MINIMAL`.

use std::io::{BufRead, BufReader, Lines, Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

/// A running node without features. Dropping it kills the process.
pub struct Minimal {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
    pub address: String,
}

impl Minimal {
    /// Starts the program. Returns its error message if it refuses to start.
    pub fn start(id: u64, address: &str, directory: &Path, rest: &[&str]) -> Result<Self, String> {
        let program = std::env::var_os("FERROLITE_MINIMAL");
        let mut child = Command::new(program.expect("run these tests with tests/minimal/run"))
            .args([&id.to_string(), address])
            .arg(directory)
            .args(rest)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let output = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut node = Self {
            child,
            output,
            address: String::new(),
        };
        match node.output.next() {
            Some(address) => node.address = address.unwrap(),
            None => return Err(node.errors()),
        }
        Ok(node)
    }

    fn errors(&mut self) -> String {
        let mut errors = String::new();
        let stream = self.child.stderr.as_mut().unwrap();
        stream.read_to_string(&mut errors).unwrap();
        errors
    }

    /// Executes SQL with the program's embedded client. Returns the number of changed rows, or the error.
    pub fn execute(&mut self, sql: &str) -> String {
        writeln!(self.child.stdin.as_mut().unwrap(), "{sql}").unwrap();
        tokio::task::block_in_place(|| self.output.next().unwrap().unwrap())
    }

    /// Stops the node gracefully.
    pub fn stop(mut self) {
        let status = tokio::task::block_in_place(|| self.child.wait().unwrap());
        assert!(status.success(), "{}", self.errors());
    }
}

impl Drop for Minimal {
    fn drop(&mut self) {
        // The process may have ended already.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
