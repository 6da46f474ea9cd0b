//! Enables packed relative relocations in `profile.small`.
//!
//! A position-independent executable has a relocation for every address in its data, 24 bytes each on a 64-bit machine.
//! The packed format (`DT_RELR` in the ELF specification) needs a tenth of that, which saves about 0.5 MB. The dynamic
//! loader must support it, as glibc does since 2.36. As with symbol versions, the build machine's C library decides:
//! relocations are packed if it supports them and the build is not a cross build.

use std::env::var;

/// The symbol version by which glibc advertises support.
const RELR_VERSION: &[u8] = b"GLIBC_ABI_DT_RELR";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is = |name: &str, wanted: &str| var(name).is_ok_and(|value| value == wanted);
    let for_itself = var("HOST").is_ok() && var("HOST") == var("TARGET");
    if is("OPT_LEVEL", "z")
        && is("CARGO_CFG_TARGET_ENV", "gnu")
        && for_itself
        && loader_supports_relr()
    {
        println!("cargo::rustc-link-arg-bins=-zpack-relative-relocs");
    }
}

/// Whether the C library that runs this script supports packed relocations. Returns false if that cannot be determined.
fn loader_supports_relr() -> bool {
    let Ok(maps) = std::fs::read_to_string("/proc/self/maps") else {
        return false;
    };
    let library = maps
        .lines()
        .filter_map(|line| line.split_whitespace().last())
        .find(|path| path.ends_with("/libc.so.6"));
    library
        .and_then(|path| std::fs::read(path).ok())
        .is_some_and(|bytes| {
            bytes
                .windows(RELR_VERSION.len())
                .any(|part| part == RELR_VERSION)
        })
}
