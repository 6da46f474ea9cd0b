//! Tuning of glibc's allocator, so that it retains less freed memory.
//!
//! By default glibc keeps up to 64 MiB of freed memory in each of up to eight arenas per processor. After a burst of
//! large statements that can be most of a small node's memory, and the node then rejects statements that would fit. It also
//! keeps 40 MiB of the stacks of finished threads, which count against `ulimit -d`. The settings are read at process
//! start, so `serve` re-executes itself once with them.

use std::ffi::{CStr, CString, OsString};
use std::os::unix::ffi::OsStringExt;
use std::{env, fs};

const VARIABLE: &str = "GLIBC_TUNABLES";
/// A node with more memory only limits its arenas, to one for each processor.
const SMALL_NODE_BYTES: u64 = 4 << 30;
/// Above the buffers for log entries, which are allocated all the time.
const THRESHOLD_BYTES: u64 = 4 << 20;
/// Up to this size, large values must not fragment the heap, and any thread must be able to reuse what another has freed.
const TINY_NODE_BYTES: u64 = 256 << 20;
const TINY_MMAP_BYTES: u64 = 256 << 10;

/// Re-executes the program with the settings if it is `serve` and the operator has set none. Returns
/// otherwise, or if the exec fails.
pub(crate) fn tune(arguments: &[OsString]) {
    let is_serve = arguments.get(1).is_some_and(|command| command == "serve");
    let is_chosen = |(name, _): (OsString, _)| {
        name == VARIABLE || name.as_encoded_bytes().starts_with(b"MALLOC_")
    };
    if !is_serve || env::vars_os().any(is_chosen) {
        return;
    }
    let limits = [ferrolite_node::memory_limit(), chosen_limit()];
    let lowest = limits.into_iter().flatten().min();
    restart_with(&tunables(lowest.unwrap_or(u64::MAX)));
}

/// The value of `--memory-mib` in bytes. The options are not parsed yet.
fn chosen_limit() -> Option<u64> {
    let arguments: Vec<String> = (env::args_os().map(OsString::into_string))
        .filter_map(Result::ok)
        .collect();
    let mut words = arguments.iter().flat_map(|it| it.splitn(2, '='));
    words.find(|it| *it == "--memory-mib")?;
    words.next()?.parse::<u64>().ok()?.checked_mul(1 << 20)
}

fn tunables(memory_bytes: u64) -> String {
    if memory_bytes > SMALL_NODE_BYTES {
        let arenas = std::thread::available_parallelism().map_or(2, |it| it.get().max(2));
        return format!("{VARIABLE}=glibc.malloc.arena_max={arenas}");
    }
    let (arenas, mmap_bytes) = match memory_bytes {
        ..=TINY_NODE_BYTES => (1, TINY_MMAP_BYTES),
        _ => ((memory_bytes >> 29).max(2), THRESHOLD_BYTES),
    };
    format!(
        "{VARIABLE}=glibc.malloc.arena_max={arenas}:glibc.malloc.mmap_threshold={mmap_bytes}:glibc.malloc.trim_threshold={THRESHOLD_BYTES}\
         :glibc.pthread.stack_cache_size=0"
    )
}

fn restart_with(setting: &str) -> Option<()> {
    let c_string = |text: OsString| CString::new(text.into_vec()).ok();
    let assignment = |(mut name, value): (OsString, OsString)| {
        name.extend(["=".into(), value]);
        name
    };
    let program = c_string(env::current_exe().ok()?.into())?;
    // After `ld.so ferrolite serve`, the executable is the loader, and `env::args_os` lacks the loader's arguments.
    let command_line = fs::read("/proc/self/cmdline").ok()?;
    let words = command_line.split_inclusive(|&byte| byte == 0);
    let arguments = words.map(|it| CStr::from_bytes_with_nul(it).ok());
    let arguments: Vec<_> = arguments.collect::<Option<_>>()?;
    let variables = env::vars_os().map(assignment).chain([setting.into()]);
    let variables: Vec<_> = variables.map(c_string).collect::<Option<_>>()?;
    // Unlike the standard library's `exec`, this does not hand the file to a shell if the kernel cannot run it, as under an emulator.
    match nix::unistd::execve(&program, &arguments, &variables).ok()? {}
}
