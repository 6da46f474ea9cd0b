//! The program `sqlx`.

fn main() -> std::process::ExitCode {
    sqlx_ferrolite_cli::run(std::env::args_os())
}
