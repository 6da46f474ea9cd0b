//! The `ferrolite-cli` program: the client commands of `ferrolite`, for machines that run no node.

use std::process::ExitCode;

use clap::Parser;

/// SQL shell and administration client for Ferrolite, a distributed SQLite.
#[derive(Debug, Parser)]
#[command(
    name = "ferrolite-cli",
    version,
    propagate_version = true,
    arg_required_else_help = true
)]
struct Program {
    #[command(subcommand)]
    command: ferrolite_cli::Command,
}

fn main() -> ExitCode {
    let program: Program =
        ferrolite_cli::parse_arguments(std::env::args_os()).unwrap_or_else(|error| error.exit());
    let runtime = match tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("ferrolite-cli: cannot start: {error}");
            return ExitCode::FAILURE;
        }
    };
    let result = runtime.block_on(ferrolite_cli::run(program.command));
    // A thread that is blocked on the terminal cannot be woken, and must not delay the exit.
    runtime.shutdown_background();
    ferrolite_cli::exit_code(result)
}
