//! Runs one target on files, such as the inputs saved in `artifacts/`: `cargo run --example run -- TARGET FILE…`
//!
//! This does the same as passing the files to the target's libFuzzer program, but needs no libFuzzer.

use std::error::Error;
use std::path::PathBuf;

// With this feature, libFuzzer is linked and requires an entry point, which is never called here.
#[cfg(feature = "libfuzzer")]
libfuzzer_sys::fuzz_target!(|_data: &[u8]| ());

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let wanted = arguments.next().ok_or("which target?")?;
    let (_, target) = ferrolite_fuzz::targets()
        .into_iter()
        .find(|(name, _)| *name == wanted)
        .ok_or("there is no such target")?;
    for path in arguments.map(PathBuf::from) {
        println!("{}", path.display());
        target(&std::fs::read(&path)?);
    }
    Ok(())
}
