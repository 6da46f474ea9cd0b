//! Prints generated statements as JSON lines, for trying the grammar on a database by hand.
//!
//! Usage: `cargo run -p ferrolite-workloads --example steps -- SEED CLIENTS STEPS`. The clients take turns, one step
//! each. Each line is an object with `client`, `transactional`, `last` (in its step), `kind`, `productions`, `sql` and
//! `params`. A blob is an object with its bytes in hexadecimal.

use std::io::{BufWriter, stdout};

use fastrand::Rng;
use ferrolite_workloads::grammar::{Generator, Profile};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    use std::io::Write;
    let numbers: Result<Vec<u64>, _> = std::env::args().skip(1).map(|arg| arg.parse()).collect();
    let [seed, clients, steps] = numbers?[..] else {
        return Err("usage: steps SEED CLIENTS STEPS".into());
    };
    let mut rng = Rng::with_seed(seed);
    let mut generators = Vec::new();
    for _ in 0..clients {
        let profile = Profile::draw(&mut rng);
        generators.push(Generator::new(rng.fork(), profile));
    }
    let mut out = BufWriter::new(stdout().lock());
    for _ in 0..steps {
        for (client, generator) in generators.iter_mut().enumerate() {
            let step = generator.next_step();
            let count = step.statements.len();
            for (place, statement) in step.statements.iter().enumerate() {
                writeln!(
                    out,
                    "{{\"client\": {client}, \"transactional\": {}, \"last\": {}, {}}}",
                    step.transactional,
                    place + 1 == count,
                    statement.json_members()
                )?;
            }
        }
    }
    Ok(())
}
