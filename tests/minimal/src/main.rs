//! The smallest program that embeds a node: `ferrolite-minimal ID ADDRESS DIRECTORY [--bootstrap] [SERVER…]`.
//!
//! It prints the node's address. It then executes each line of standard input as SQL, and prints the number of changed
//! rows or the error. At the end of the input it stops the node. `run` in this directory builds and checks it.

use std::error::Error;
use std::process::ExitCode;

use ferrolite_node::Node;

const USAGE: &str = "usage: ferrolite-minimal ID ADDRESS DIRECTORY [--bootstrap] [SERVER…]";

fn run() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [id, address, directory, rest @ ..] = &arguments[..] else {
        return Err(USAGE.into());
    };
    let builder = Node::builder(id.parse()?, address, directory);
    let builder = match rest {
        [flag, servers @ ..] if flag == "--bootstrap" => builder.bootstrap().join(servers),
        servers => builder.join(servers),
    };
    let node = builder.launch()?;
    let client = node.blocking_client("app")?;
    println!("{}", node.address());
    for sql in std::io::stdin().lines() {
        match client.execute(&sql?, ()) {
            Ok(result) => println!("{}", result.rows_affected),
            Err(error) => println!("error: {error}"),
        }
    }
    Ok(node.close(true)?)
}

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
