//! The commands of `sqlx-cli`, for `ferrolite:` URLs.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Parser;

/// Runs a command line, which begins with the program's name.
#[tokio::main(flavor = "current_thread")]
pub async fn run(arguments: impl Iterator<Item = OsString>) -> ExitCode {
    sqlx_cli::maybe_apply_dotenv();
    let options = sqlx_cli::Opt::parse_from(arguments);
    let outcome = match sqlx::any::install_drivers(&[sqlx_ferrolite_driver::DRIVER]) {
        Ok(()) => sqlx_cli::run(options).await.map_err(|it| it.to_string()),
        Err(error) => Err(error.to_string()),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("error: {message}");
            ExitCode::FAILURE
        }
    }
}
