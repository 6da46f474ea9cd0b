//! `ferrolite status`: is the cluster well?
//!
//! Every node is asked at the same time whether it answers and whom it takes for the leader, whether or not there is one
//! (`survey.rs`). The table shows what each says, and below it stands what that comes to. The exit status is 0 if a majority of the voters answers and agrees on a leader, else 1, so that the command
//! serves as a health check.

mod split;
mod webhook;

use std::time::{Duration, Instant};

use anstream::println;
use clap::Args;
use ferrolite_client::Role;
use serde_json::{Value as Json, json};
use tokio::time::timeout;

use crate::error::{Error, Result};
use crate::interrupt::Interrupts;
use crate::report::{Report, ReportFormat};
use crate::servers::Servers;
use crate::shell::runner::counted;
use crate::survey::{self, Answer, Survey};
use crate::{cluster, progress};

/// When the answer is there, whatever happens.
const END: Duration = Duration::from_millis(1700);
/// How long of that the leader may take to tell how large the databases are.
const SIZES: Duration = Duration::from_millis(500);

/// The arguments of `ferrolite status`.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  ferrolite status --servers db1:9001,db2:9001,db3:9001
  ferrolite status --format json | jq '.nodes[].answers'

The exit status is 0 if a majority of the voters answers and agrees on the leader. It is 1 otherwise, and when two nodes \
lead or the nodes belong to different clusters. Without a leader the nodes \
are listed all the same, as those that answer know them. \"ms\" is how long a node took to answer, \"behind\" how many \
changes it has still to make, \"free\" what its disk has left.")]
pub struct StatusArgs {
    /// Where the cluster is.
    #[command(flatten)]
    pub servers: Servers,
    /// How to write the answer
    #[arg(long, value_enum, default_value_t)]
    pub format: ReportFormat,
}

/// Runs `ferrolite status`.
///
/// # Errors
/// When no majority answers and agrees on a leader, or the nodes are split.
pub async fn run(args: StatusArgs) -> Result<()> {
    Interrupts::listen().or_interrupt(status(args)).await
}

async fn status(args: StatusArgs) -> Result<()> {
    // A password may be typed at leisure.
    drop(args.servers.access.builder()?);
    let started = Instant::now();
    let mut survey = survey::take(&args.servers, true).await?;
    // During a failover the old leader may have answered just before the new one.
    if split::leaders(&survey).is_some() {
        survey = survey::take(&args.servers, true).await?;
    }
    match args.format {
        ReportFormat::Table => {
            report(&survey).print(ReportFormat::Table)?;
            for advice in missing(&survey).into_iter().chain(full_disks(&survey)) {
                println!("{advice}");
            }
            if survey.leader.is_some() {
                let left = END.saturating_sub(started.elapsed()).min(SIZES);
                println!("{}", sizes(&args.servers, left).await);
            }
            if let Some(backup) = backup(&survey) {
                println!("{backup}");
            }
            for line in webhook::lines(states(&survey)) {
                println!("{line}");
            }
        }
        ReportFormat::Json => {
            let leader = survey.leader.as_ref();
            let leader = leader.map(|leader| json!({ "id": leader.id, "address": leader.address }));
            let nodes: Vec<Json> = survey
                .answers
                .iter()
                .map(|answer| to_json(answer, &survey))
                .collect();
            println!("{:#}", json!({ "leader": leader, "nodes": nodes }));
        }
    }
    judge(&survey)
}

/// Whether this is the node that leads.
fn leads(answer: &Answer, survey: &Survey) -> bool {
    let leader = survey.leader.as_ref();
    leader.is_some_and(|leader| answer.id() == Some(leader.id))
}

fn role(answer: &Answer) -> Json {
    let member = answer.member.as_ref();
    member.map_or(Json::Null, |member| json!(member.role.name()))
}

/// What a node says: whom it follows, or why it says nothing.
fn says(answer: &Answer, survey: &Survey) -> String {
    let heard = match &answer.result {
        Ok(heard) => heard,
        Err(error) => return error.clone(),
    };
    let state = heard.state.as_ref();
    if let Some(reason) = state.and_then(|state| state.get("halted")?.as_str()) {
        return format!("stopped: {reason}");
    }
    let leader = survey.leader.as_ref();
    let says = match &heard.leader {
        None => "knows of no leader".to_owned(),
        Some(named) if answer.id() == Some(named.id) => "leads".to_owned(),
        Some(named) if leader.is_some_and(|leader| leader.address == named.address) => {
            "follows".to_owned()
        }
        Some(named) => format!("takes {} for the leader", named.address),
    };
    match &answer.member {
        None => format!("{says}, and is no member of the cluster"),
        Some(member) if member.address != answer.address => {
            format!("{says}; the others look for it at {}", member.address)
        }
        Some(_) => says,
    }
}

/// The number in a node's state that these names lead to.
fn number(answer: &Answer, names: [&str; 2]) -> Option<u64> {
    let mut found = answer.result.as_ref().ok()?.state.as_ref()?;
    for name in names {
        found = found.get(name)?;
    }
    found.as_u64()
}

/// How many entries of the log a node has not applied yet that the cluster has committed.
fn behind(answer: &Answer, survey: &Survey) -> Option<u64> {
    let committed = survey.answers.iter();
    let committed = committed.filter_map(|answer| number(answer, ["log", "committed"]));
    let applied = number(answer, ["log", "applied"])?;
    Some(committed.max()?.saturating_sub(applied))
}

fn version(answer: &Answer) -> Option<&str> {
    let state = answer.result.as_ref().ok()?.state.as_ref()?;
    state.get("version")?.as_str()
}

fn report(survey: &Survey) -> Report {
    let mut report = Report::new(&[
        "id", "address", "role", "says", "ms", "behind", "free", "version",
    ]);
    for answer in &survey.answers {
        let heard = answer.result.as_ref().ok();
        let round_trip = heard.map(|heard| {
            let ms = heard.round_trip.as_secs_f64() * 1e3;
            if ms < 10.0 {
                format!("{ms:.1}")
            } else {
                format!("{ms:.0}")
            }
        });
        report.push(vec![
            json!(answer.id()),
            json!(answer.address),
            role(answer),
            json!(says(answer, survey)),
            json!(round_trip),
            json!(behind(answer, survey)),
            json!(number(answer, ["disk", "free_bytes"]).map(progress::bytes)),
            json!(version(answer)),
        ]);
    }
    report
}

fn voters(survey: &Survey) -> impl Iterator<Item = &Answer> {
    let is_voter =
        |answer: &&Answer| matches!(&answer.member, Some(member) if member.role == Role::Voter);
    survey.answers.iter().filter(is_voter)
}

/// Who has to come back, where too few voters answer.
fn missing(survey: &Survey) -> Option<String> {
    if survey.answers.iter().all(|answer| answer.result.is_err()) {
        return Some("no node answers. Do they run, does --servers name them, and do both sides speak TLS or neither?"
                .to_owned());
    }
    let needed = voters(survey).count() / 2 + 1;
    let silent = voters(survey).filter(|answer| answer.result.is_err());
    let silent: Vec<&str> = silent.map(|answer| answer.address.as_str()).collect();
    let answering = voters(survey).count().saturating_sub(silent.len());
    if answering >= needed || silent.is_empty() {
        return None;
    }
    let lacking = needed.saturating_sub(answering);
    Some(format!(
        "{answering} of {} voters answer, and it takes {needed}. {lacking} of these must run again: {}",
        voters(survey).count(),
        silent.join(", ")
    ))
}

/// Whose disk has too little room for writes.
fn full_disks(survey: &Survey) -> impl Iterator<Item = String> {
    let is_full = |answer: &&Answer| {
        let free = number(answer, ["disk", "free_bytes"]);
        let reserve = number(answer, ["disk", "reserve_bytes"]);
        free.zip(reserve)
            .is_some_and(|(free, reserve)| free < reserve)
    };
    let full = survey.answers.iter().filter(is_full);
    full.map(|answer| {
        format!(
            "the disk of {} is nearly full: as the leader it takes no writes until there is room",
            answer.address
        )
    })
}

/// How much data there is. What is wrong with that is no reason to call the cluster ill.
async fn sizes(servers: &Servers, patience: Duration) -> String {
    let asking = async { cluster::databases(&cluster::connect(servers).await?).await };
    match timeout(patience, asking).await {
        Ok(Ok(databases)) => {
            let sizes = databases.iter().map(|database| database.size_bytes);
            let count = u64::try_from(databases.len()).unwrap_or(u64::MAX);
            let total = progress::bytes(sizes.fold(0, u64::saturating_add));
            format!("{}, {total}", counted(count, "database"))
        }
        Ok(Err(error)) => format!("the databases are not known: {error}"),
        Err(_) => "the databases are not known: no answer".to_owned(),
    }
}

/// The states that the nodes have reported.
fn states(survey: &Survey) -> impl Iterator<Item = &Json> + Clone {
    let answers = survey.answers.iter();
    answers.filter_map(|answer| answer.result.as_ref().ok()?.state.as_ref())
}

/// How the backup is doing, by the word of the node that sees to it.
fn backup(survey: &Survey) -> Option<String> {
    let backups = states(survey).filter_map(|state| state.get("backup"));
    let ships = |backup: &&Json| backup.get("ships").and_then(Json::as_bool) == Some(true);
    let backup = backups.clone().find(ships);
    let Some(backup) = backup else {
        let is_wanted = backups.clone().any(Json::is_object);
        return is_wanted.then(|| "the backup waits for a leader that has one to make".to_owned());
    };
    let text = |name| backup.get(name).and_then(Json::as_str);
    let place = text("place").unwrap_or_default();
    let behind = backup.get("behind_seconds").and_then(Json::as_u64);
    let behind = behind.unwrap_or_default();
    let state = match (text("trouble"), text("last_success")) {
        (Some(trouble), last) => format!(
            "the backup to {place} is {behind} s behind, and waits: {trouble}{}",
            last.map(|last| format!("; it last worked at {last}"))
                .unwrap_or_default()
        ),
        (None, Some(last)) => format!("backed up to {place}, {behind} s behind; last at {last}"),
        (None, None) => format!("the backup to {place} begins"),
    };
    let histories = backup.get("histories").and_then(Json::as_u64);
    let Some(histories) = histories.filter(|histories| *histories > 1) else {
        return Some(state);
    };
    Some(format!(
        "{state}\nwarning: the backup has {histories} histories, because the cluster was cloned or restored from a disk image{}; \
         this cluster writes to history {}. See `ferrolite restore --list`",
        text("fork")
            .map(|reason| format!(" ({reason})"))
            .unwrap_or_default(),
        text("history").unwrap_or_default()
    ))
}

fn to_json(answer: &Answer, survey: &Survey) -> Json {
    let heard = answer.result.as_ref().ok();
    let follows = heard.and_then(|heard| heard.leader.as_ref());
    json!({
        "id": answer.id(),
        "address": answer.address,
        "role": role(answer),
        "leader": leads(answer, survey),
        "answers": heard.is_some(),
        "round_trip_ms": heard.map(|heard| heard.round_trip.as_secs_f64() * 1e3),
        "follows": follows.map(|leader| &leader.address),
        "state": heard.and_then(|heard| heard.state.as_ref()),
        "error": answer.result.as_ref().err(),
    })
}

fn judge(survey: &Survey) -> Result<()> {
    if let Some(error) = split::clusters(survey).or_else(|| split::leaders(survey)) {
        return Err(error);
    }
    let voters: Vec<&Answer> = voters(survey).collect();
    let agrees = |answer: &&&Answer| {
        let heard = answer.result.as_ref().ok();
        let named = heard.and_then(|heard| heard.leader.as_ref());
        named.is_some() && named == survey.leader.as_ref()
    };
    let agreeing = voters.iter().filter(agrees).count();
    if agreeing > voters.len() / 2 {
        return Ok(());
    }
    Err(Error::Unhealthy {
        agreeing,
        voters: voters.len(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::survey::Heard;
    use ferrolite_client::{Leader, NodeInfo};

    fn answer(id: u64, role: Role, leader: Option<u64>) -> Answer {
        let address = |id| format!("h:{id}");
        Answer {
            address: address(id),
            member: Some(NodeInfo {
                id,
                address: address(id),
                role,
            }),
            result: match leader {
                Some(leader) => Ok(Heard {
                    leader: (leader != 0).then(|| Leader {
                        id: leader,
                        address: address(leader),
                    }),
                    ..Heard::default()
                }),
                None => Err("refused".to_owned()),
            },
        }
    }

    fn is_well(leads: bool, answers: [Answer; 3]) -> bool {
        let leader = leads.then(|| Leader {
            id: 1,
            address: "h:1".to_owned(),
        });
        let answers = answers.to_vec();
        judge(&Survey { leader, answers }).is_ok()
    }

    /// Protects: the exit status of the health check; only voters count, and only those that agree.
    #[test]
    fn a_majority_of_voters_must_agree() {
        use Role::{Standby, Voter};
        let dead = || answer(3, Voter, None);
        let leader = || answer(1, Voter, Some(1));
        assert!(is_well(true, [leader(), answer(2, Voter, Some(1)), dead()]));
        assert!(!is_well(
            true,
            [leader(), answer(2, Voter, Some(0)), dead()]
        ));
        let standby = answer(2, Standby, Some(1));
        assert!(!is_well(true, [leader(), standby, dead()]));
        let without = [answer(1, Voter, Some(0)), answer(2, Voter, Some(0)), dead()];
        assert!(!is_well(false, without));
    }

    /// Protects: the words that people act on when a cluster does not work.
    #[test]
    fn the_table_says_who_is_missing() {
        use Role::Voter;
        let answers = vec![
            answer(1, Voter, Some(0)),
            answer(2, Voter, None),
            answer(3, Voter, None),
        ];
        let survey = Survey {
            leader: None,
            answers,
        };
        let said: Vec<String> = survey.answers.iter().map(|a| says(a, &survey)).collect();
        assert_eq!(said, ["knows of no leader", "refused", "refused"]);
        let advice = "1 of 3 voters answer, and it takes 2. 1 of these must run again: h:2, h:3";
        assert_eq!(missing(&survey).as_deref(), Some(advice));

        let silent = Survey {
            leader: None,
            answers: vec![answer(1, Voter, None)],
        };
        assert!(missing(&silent).is_some_and(|advice| advice.contains("--servers")));

        let leads = |state| Answer {
            result: Ok(Heard {
                state: Some(state),
                leader: Some(Leader {
                    id: 1,
                    address: "h:1".to_owned(),
                }),
                ..Heard::default()
            }),
            ..answer(1, Voter, None)
        };
        let state = |applied: u64| {
            json!({
                "version": "1.0",
                "log": { "committed": 9, "applied": applied },
                "disk": { "free_bytes": applied, "reserve_bytes": 5 },
            })
        };
        let survey = Survey {
            leader: None,
            answers: vec![leads(state(9)), leads(state(4))],
        };
        let lag: Vec<_> = survey.answers.iter().map(|a| behind(a, &survey)).collect();
        assert_eq!(lag, [Some(0), Some(5)]);
        assert_eq!(missing(&survey), None);
        assert_eq!(full_disks(&survey).count(), 1);
        let said = serde_json::to_string(&report(&survey).to_json());
        assert!(said.is_ok_and(|said| said.contains(r#""behind":5,"free":"4 B""#)));
    }
}
