//! Process statistics from `/proc`. All are `None` on systems other than Linux.
//!
//! The crate `procfs` would add about 65 KiB to the minimal node, for this module and [`memory`](super::memory).

use std::fs;
use std::str::FromStr;

use super::cgroup::Cgroups;

/// Linux reports process times in this many ticks per second, regardless of the kernel's timer frequency.
const TICKS: f64 = 100.0;

pub(crate) fn resident_bytes() -> Option<f64> {
    resident(&read("status"))
}

pub(crate) fn cpu_seconds() -> Option<f64> {
    processor(&read("stat"))
}

pub(crate) fn open_descriptors() -> Option<usize> {
    cfg!(unix).then(|| fs::read_dir("/proc/self/fd").map(Iterator::count).ok())?
}

pub(crate) fn max_descriptors() -> Option<f64> {
    limit(&read("limits"))
}

/// Whether a thread with one of these names is running, or waits for a processor or a disk.
pub(crate) fn has_working_thread(names: &[&str]) -> Option<bool> {
    let threads = cfg!(target_os = "linux").then(|| fs::read_dir("/proc/self/task").ok())??;
    for thread in threads {
        let stat = fs::read_to_string(thread.ok()?.path().join("stat")).ok()?;
        let (name, fields) = stat.split_once('(')?.1.rsplit_once(") ")?;
        if names.contains(&name) && fields.starts_with(['R', 'D']) {
            return Some(true);
        }
    }
    Some(false)
}

/// The lower of `ulimit -u` and the limit of the cgroup. Other processes may count against both.
pub(crate) fn max_threads() -> Option<u64> {
    let own: Option<u64> = number_after("Max processes", &read("limits"));
    own.into_iter()
        .chain(Cgroups::of_process("pids").max_threads())
        .min()
}

fn read(name: &str) -> String {
    super::memory::read(format!("/proc/self/{name}"))
}

fn resident(status: &str) -> Option<f64> {
    number_after("VmRSS:", status).map(|kibibytes: f64| kibibytes * 1024.0)
}

/// The program's name may contain anything, including spaces and parentheses.
fn processor(stat: &str) -> Option<f64> {
    let (_, fields) = stat.rsplit_once(')')?;
    let mut times = fields.split_whitespace().skip(11);
    let (user, system) = (times.next()?, times.next()?);
    Some((user.parse::<f64>().ok()? + system.parse::<f64>().ok()?) / TICKS)
}

fn limit(limits: &str) -> Option<f64> {
    number_after("Max open files", limits)
}

/// The first value in the line that begins with `label`.
fn number_after<T: FromStr>(label: &str, text: &str) -> Option<T> {
    let line = text.lines().find_map(|line| line.strip_prefix(label))?;
    line.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The files are parsed in the kernel's format, whatever the program is called.
    #[test]
    fn proc_files_are_parsed() {
        let stat = "7 (a) b) S 1 2 3 4 5 6 7 8 9 10 150 50 0 0 20 0 9 0 100 1 2";
        assert_eq!(processor(stat), Some(2.0));
        assert_eq!(
            resident("Name:\tx\nVmRSS:\t    2048 kB\n"),
            Some(2_097_152.0)
        );
        let limits = "Limit  Soft Limit  Hard Limit  Units\nMax open files            1024                 524288               files\n";
        assert_eq!(limit(limits), Some(1024.0));
        assert_eq!((processor(""), resident(""), limit("")), (None, None, None));
    }
}
