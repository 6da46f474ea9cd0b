//! An example of embedding the client commands in a program without the node, as the `ferrolite` program does.
//!
//! ```text
//! cargo run -p ferrolite-cli --example commands -- shell --servers 127.0.0.1:9001
//! ```

use std::process::ExitCode;

use clap::Parser;

/// Clients of a Ferrolite or dqlite cluster
#[derive(Parser)]
#[command(name = "commands")]
struct Arguments {
    #[command(subcommand)]
    command: ferrolite_cli::Invocation,
}

#[tokio::main]
async fn main() -> ExitCode {
    ferrolite_cli::exit_code(Arguments::parse().command.run().await)
}
