//! Development commands. The crate has no dependencies, so it builds in a few seconds.

mod ci;
mod quick;
mod repository;
mod tidy;

use std::process::ExitCode;

use repository::Repository;

const USAGE: &str = "\
Usage: cargo xtask COMMAND

  quick [CRATE_DIRECTORY...]  Check formatting, then lint and test the changed crates, or the named ones
  ci [--slow | STEP...]       Run the steps of CI, the slow steps, or the named ones
  ci [--plan] --since COMMIT  Choose the optional steps by the changes after COMMIT; --plan only prints the choice
  list                        List the CI steps
  tidy                        Check the layout, the layers and the links, and lint the scripts";

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

fn run(arguments: &[String]) -> Result {
    let repository = Repository::open();
    let Some((command, rest)) = arguments.split_first() else {
        return Err(USAGE.into());
    };
    match (command.as_str(), rest) {
        ("quick", crates) => quick::run(&repository, crates),
        ("ci", steps) => ci::run(&repository, steps),
        ("list", []) => ci::list(),
        ("tidy", []) => tidy::run(&repository),
        ("help" | "-h" | "--help", []) => {
            println!("{USAGE}");
            Ok(())
        }
        _ => Err(USAGE.into()),
    }
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
