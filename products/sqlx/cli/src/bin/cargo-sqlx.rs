//! `cargo sqlx`, for which Cargo passes `sqlx` as the first argument.

fn main() -> std::process::ExitCode {
    sqlx_ferrolite_cli::run(std::env::args_os().skip(1))
}
