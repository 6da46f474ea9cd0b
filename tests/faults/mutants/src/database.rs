//! The database suite: defects that the cluster simulator should detect.

mod concurrent;
mod engine;
mod log;
mod own;
mod pager;
mod reads;
mod replica;
mod search;

use std::time::Duration;

use crate::mutant::{Mutant, expression, statements, text};
use crate::run::Verdict;
use crate::{Arguments, build};

/// The cargo arguments that build the simulator. Building its test also builds the program, and shares the dependencies
/// with the other tests.
const SIMULATOR: &[&str] = &[
    "test",
    "--no-run",
    "-p",
    "ferrolite-sim",
    "--test",
    "simulator",
];
/// The default number of seeds.
const SEEDS: u64 = 200;

/// The mutants of all layers.
const LAYERS: &[(&str, &[Mutant])] = &[
    ("log", log::MUTANTS),
    ("pager", pager::MUTANTS),
    ("engine", engine::MUTANTS),
    ("replica", replica::MUTANTS),
    ("reads", reads::MUTANTS),
    ("concurrent", concurrent::MUTANTS),
];

/// All mutants, with their layers.
pub fn all() -> impl Iterator<Item = (&'static str, &'static Mutant)> {
    let layers = LAYERS.iter();
    layers.flat_map(|(layer, mutants)| mutants.iter().map(|mutant| (*layer, mutant)))
}

/// Returns extra simulator arguments for a mutant that random seeds rarely expose, because it needs a particular
/// combination of load and faults.
pub fn circumstances(mutant: &str) -> &'static [&'static str] {
    const DEPOSED: &[&str] = &["--workload", "register", "--with", "partition,suspension"];
    const LEASES: &[&str] = &[
        "--workload",
        "register",
        "--leases",
        "--with",
        "partition,transfer,suspension,clients,clock-drift,clock-jump",
    ];
    const FOLLOWERS: &[&str] = &[
        "--workload",
        "register",
        "--with",
        "follower-reads,partition,transfer,suspension",
    ];
    match mutant {
        "follower-unconfirmed"
        | "read-index-predates-read"
        | "read-index-unapplied"
        | "read-index-unconfirmed" => FOLLOWERS,
        "reads-unconfirmed" | "databases-left-open" | "old-engine-confirmed" => DEPOSED,
        "idle-writer-unconfirmed" => &["--workload", "long-fork", "--with", "partition,suspension"],
        "lease-not-taken-back" | "lease-without-end" | "lease-trusts-clocks" => LEASES,
        "torn-tail-kept" | "torn-tail-unwiped" | "superseded-terms" => {
            &["--with", "crash,torn-crash,partition"]
        }
        "full-disk-drops-append" => &["--with", "full-disk"],
        "mark-not-begun" => &["--with", "torn-crash,crash"],
        "snapshot-newest-too-low" => &["--with", "restart,crash,suspension"],
        "repair-takes-any" => &["--with", "rot,misdirected-write"],
        "shrink-forgotten" => &["--workload", "grammar"],
        "uncommitted-checkpointed" => &["--with", "stall"],
        _ if mutant.starts_with("replay-") => &["--workload", "append", "--with", "concurrent"],
        _ => &[],
    }
}

/// Tests the selected mutants, and returns the names of those that were not detected.
///
/// For each mutant, the simulator runs one seed after another until a simulation fails. A seed that also fails without
/// a mutant proves nothing and is skipped; such seeds are cached until the sources change. If no seed fails, the tests
/// of the mutated crate are tried. A timeout ends the search for a mutant, which then counts as not detected.
pub fn run(arguments: &Arguments) -> Result<Vec<&'static str>, String> {
    let chosen: Vec<(&str, &Mutant)> = all()
        .filter(|(layer, mutant)| arguments.choose(layer, mutant))
        .collect();
    if chosen.is_empty() {
        return Err(crate::NONE_SELECTED.to_owned());
    }
    if arguments.list {
        for (layer, mutant) in chosen {
            println!("{:<28} {layer:<8} {}", mutant.name, mutant.defect);
        }
        return Ok(Vec::new());
    }
    let built = build::build(SIMULATOR)?;
    let seeds = arguments.limit.unwrap_or(SEEDS).saturating_sub(1);
    let search = search::Search::new(
        &built,
        arguments.workload.clone(),
        arguments.first..=arguments.first.saturating_add(seeds),
        arguments.jobs(),
        Duration::from_secs(arguments.patience),
    )?;
    println!("| layer | defect | where | asked for | caught by | seed | seeds tried |");
    println!("|---|---|---|---|---|---|---|");
    let mut own = own::Tests::default();
    let mut missed = Vec::new();
    for (nth, (layer, mutant)) in chosen.iter().enumerate() {
        let place = mutant.edits.first().map_or("", |edit| edit.file);
        let asked = match search.asked(mutant.name).join(" ") {
            asked if asked.is_empty() => "–".to_owned(),
            asked => format!("`{asked}`"),
        };
        let head = format!("| {layer} | {} | `{place}` | {asked} |", mutant.defect);
        let progress = format!("{} of {}, {}", nth + 1, chosen.len(), mutant.name);
        let (finding, tried) = search.first_failure(mutant.name, &progress)?;
        let (verdict, seed) = match finding {
            Some(finding) => (Some(finding.verdict), finding.seed.to_string()),
            None => (own.first_failure(mutant)?, "–".to_owned()),
        };
        let caught_by = verdict.as_ref().map_or("**nothing**", Verdict::describe);
        println!("{head} {caught_by} | {seed} | {tried} |");
        if !matches!(verdict, Some(Verdict::Detected(_))) {
            missed.push(mutant.name);
        }
    }
    println!(
        "\n{} of {} caught; {} seeds fail without any defect and were passed over: {:?}",
        chosen.len() - missed.len(),
        chosen.len(),
        search.unsound().len(),
        search.unsound(),
    );
    Ok(missed)
}
