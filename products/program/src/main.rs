//! The `ferrolite` program.

fn main() -> std::process::ExitCode {
    ferrolite::run(std::env::args_os().collect())
}
