//! Every accident to every part of one node's data directory.
//!
//! A cluster is built once, and each case starts from images of its directories and its backup. The parts come from a
//! listing, so a new kind of file is covered without a change here. `FERROLITE_ACCIDENTS` restricts the full matrix to
//! the cases whose names start with one of its comma-separated values.

use std::time::Duration;

use ferrolite_client::{Role, params};
use ferrolite_harness::{Result, eventually};
use tokio::time::timeout;

use super::damage::{EVERYTHING, Image, Part};
use super::site::{Rows, Site, succeeded};
use crate::harness::{WAIT_TIMEOUT, finished, program, text};
use crate::storage::encryption::Key;

/// The node that has the accident.
const VICTIM: u64 = 3;
const NEW_MEMBER: u64 = 4;
/// `app` has change capture, `idle` has no entry left in the log, and `late` is missing from the oldest image.
const DATABASES: [&str; 3] = ["app", "idle", "late"];
/// How long two nodes get for an election that may rightly never happen. No check depends on their meeting it.
const ELECTIONS: Duration = Duration::from_secs(3);
const OTHER_BACKUP: &str = "--change-setting=backup";
/// A refusal must contain one of these.
const REMEDIES: [&str; 2] = ["cluster remove", "replace th"];

/// The state of the cluster at the time of the accident.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Scene {
    /// The victim was shut down. The others accept writes before it returns.
    Stopped,
    /// All nodes crashed, and only node 1 and the victim have the last write. Node 1 returns last.
    Crashed,
    /// All nodes run. The victim is asked to lead, and restarts only after that.
    Running,
}

/// A stopped cluster and its images.
struct Fixture {
    site: Site,
    scene: Scene,
    key: Vec<String>,
    nodes: [Image; 3],
    bucket: Image,
    rows: Rows,
    /// The victim before the log was compacted, and at its previous shutdown.
    old: Image,
    recent: Image,
    /// What the current case is doing, and what it has found wrong.
    step: &'static str,
    faults: Vec<String>,
}

/// Restarts the victim, and returns the image of its directory in between. Later entries have a new term.
async fn take_image(site: &mut Site) -> Image {
    site.cluster.transfer(VICTIM).await;
    site.backed_up().await.unwrap();
    let mut node = site.cluster.node(VICTIM);
    assert!(node.terminate().await.success());
    let image = Image::read(&node.directory);
    node.start(&[]).await;
    site.cluster.transfer(1).await;
    image
}

/// Writes to the database `dropped` until no log has the present entries.
async fn compact(site: &Site) -> Result<()> {
    let client = site.client("dropped").await?;
    let last = (*site.cluster).leader().await?.last;
    eventually("the logs are compacted", async || {
        let sql = "UPDATE t SET label = randomblob(50000)";
        client.execute(sql, params![]).await?;
        let statuses = site.cluster.statuses().await;
        let compacted = statuses.iter().filter(|status| status.first > last);
        Ok((compacted.count() == 3).then_some(()))
    })
    .await
}

impl Fixture {
    async fn build(name: &'static str, scene: Scene, key: &[&str]) -> Result<Self> {
        let mut site = Site::start(name, &[&["--log-mib", "1"], key].concat()).await?;
        site.write(&["app", "idle", "dropped"]).await?;
        succeeded(&site.run("changes app --until-now").await)?;
        // Anonymous clients keep their access, so that no case spends time on password hashes.
        succeeded(&site.run("user grant * admin").await)?;
        succeeded(&site.run("user add root --admin --no-password").await)?;
        site.write(&["app"]).await?;
        let old = take_image(&mut site).await;

        site.write(&DATABASES).await?;
        succeeded(&site.run("user add second --no-password").await)?;
        compact(&site).await?;
        succeeded(&site.run("drop dropped --yes").await)?;
        site.acknowledged.remove("dropped");
        let recent = take_image(&mut site).await;

        site.write(&["app", "late"]).await?;
        site.backed_up().await?;
        site.cluster.settled().await;
        match scene {
            Scene::Stopped | Scene::Running => site.cluster.stop().await,
            Scene::Crashed => {
                site.cluster.node(2).kill();
                site.write(&["app"]).await?;
                site.cluster.node(VICTIM).kill();
                site.cluster.node(1).kill();
            }
        }
        Ok(Self {
            nodes: [1, 2, 3].map(|id| Image::read(&site.cluster.node(id).directory)),
            bucket: Image::read(&site.bucket()),
            rows: site.acknowledged.clone(),
            key: key.iter().map(|&word| word.to_owned()).collect(),
            site,
            scene,
            old,
            recent,
            step: "",
            faults: Vec::new(),
        })
    }

    /// Returns the name and the result of each accident that changes the part in its own way.
    fn accidents(&self, part: &Part, foreign: &Image) -> Vec<(String, Image)> {
        let [_, peer, intact] = &self.nodes;
        let from = |source| intact.with_replaced(part, source);
        let (nothing, exchanged) = (Image::default(), intact.with_exchanged("app", "idle"));
        let mut distinct: Vec<(String, Image)> = Vec::new();
        for (accident, image) in [
            ("deleted", from(&nothing)),
            ("emptied", intact.with_truncated(part, 0)),
            ("halved", intact.with_truncated(part, 50)),
            ("rolled back far", from(&self.old)),
            ("rolled back one start", from(&self.recent)),
            ("of another node", from(peer)),
            ("of another cluster", from(foreign)),
            ("of another database", from(&exchanged)),
        ] {
            if image != *intact && distinct.iter().all(|(_, other)| *other != image) {
                distinct.push((format!("{} {accident}", part.name), image));
            }
        }
        distinct
    }

    /// Runs a case, prints its outcome, and returns whether it passed.
    async fn passes(&mut self, name: &str, damaged: &Image) -> bool {
        for (id, image) in (1..).zip(&self.nodes) {
            image.write(&self.site.cluster.node(id).directory);
            self.site.cluster.node(id).clear_log().unwrap();
        }
        Image::default().write(&self.site.cluster.make(NEW_MEMBER).directory);
        self.bucket.write(&self.site.bucket());
        self.site.acknowledged.clone_from(&self.rows);

        let ended = timeout(WAIT_TIMEOUT, self.run(name, damaged)).await;
        match ended.unwrap_or_else(|_| Err("timed out".into())) {
            Ok(outcome) if self.faults.is_empty() => println!("ok - {name}: {outcome}"),
            Ok(_) => {}
            Err(error) => self.faults.push(format!("{}: {error}", self.step)),
        }
        let faults = std::mem::take(&mut self.faults);
        if !faults.is_empty() {
            println!("not ok - {name}: {}", faults.join("; "));
            for node in self.site.cluster.nodes() {
                let log = node.log();
                let lines: Vec<_> = log.lines().collect();
                for line in &lines[lines.len().saturating_sub(12)..] {
                    println!("    node {}: {line}", node.id);
                }
            }
        }
        self.site.cluster.discard(NEW_MEMBER);
        (1..=3).for_each(|id| self.site.cluster.node(id).kill());
        faults.is_empty()
    }

    async fn run(&mut self, name: &str, damaged: &Image) -> Result<String> {
        let is_foreign = name == format!("{EVERYTHING} of another cluster");
        // That directory names another backup, which would stop the node before it meets its peers.
        let arguments = &mut (*self.site.cluster).node(VICTIM)?.arguments;
        arguments.retain(|it| it != OTHER_BACKUP);
        arguments.extend(is_foreign.then(|| OTHER_BACKUP.to_owned()));
        if self.scene == Scene::Running {
            self.step = "running";
            self.site.cluster.revive().await?;
            self.site.cluster.transfer(1).await;
        }
        damaged.write_changes(&self.nodes[2], &self.site.cluster.node(VICTIM).directory);
        if self.scene == Scene::Running {
            // Any of this may fail, as long as no acknowledged row is lost.
            drop(timeout(ELECTIONS, self.leads()).await);
            drop(timeout(ELECTIONS, self.site.write(&DATABASES)).await);
            drop(timeout(ELECTIONS, self.add_member()).await);
            self.site
                .cluster
                .nodes_mut()
                .try_for_each(|node| node.kill())?;
        }

        self.step = "starting alone";
        let is_reported = !self.verifies().await;
        let starts = self.starts_alone(name).await?;
        if !starts && !is_reported {
            self.faults
                .push("verify accepts a directory on which the node does not start".into());
        }

        self.step = "starting the cluster";
        let peers = self.site.cluster.addresses()[..2].join(",");
        self.site.cluster.node(2).start(&[]).await;
        if let Ok(node) = (*self.site.cluster).node(NEW_MEMBER) {
            node.spawn(&["--join", &peers])?;
        }
        if self.scene != Scene::Crashed {
            self.site.cluster.node(1).start(&[]).await;
            self.site.write(&["app"]).await?;
        }
        self.site.cluster.node(VICTIM).spawn(&["--join", &peers]);
        if self.scene == Scene::Crashed {
            self.elect_without_node_1().await?;
            self.site.cluster.node(1).start(&[]).await;
        }

        self.step = "making the node lead";
        // With that directory, the victim is a sound member of another cluster. It waits for that one until the operator stops it.
        let is_stranger = is_foreign && starts;
        let recovers = match is_stranger {
            true => timeout(ELECTIONS, self.leads())
                .await
                .unwrap_or(Ok(false))?,
            false => self.leads().await?,
        };
        if recovers && !starts {
            self.faults
                .push("the node refuses only its first start".into());
        }
        if !recovers {
            self.step = "replacing the node";
            if !is_stranger {
                self.check_remedy().await?;
            }
            self.replace(&peers).await?;
        }

        self.step = "writing";
        self.site.write(&DATABASES).await?;
        self.step = "adding a member";
        self.add_member().await?;
        self.step = "checking";
        self.site.check().await?;
        self.check_catalog().await?;
        self.check_changes().await?;
        let reaction = match (starts, recovers) {
            (false, _) => "refuses to start",
            (true, false) => "stops",
            (true, true) => "recovers",
        };
        let verdict = if is_reported { "fails" } else { "passes" };
        Ok(format!("verify {verdict}, the node {reaction}"))
    }

    async fn add_member(&mut self) -> Result<()> {
        if !self.site.cluster.running().contains(&NEW_MEMBER) {
            self.site.join(NEW_MEMBER).await?;
        }
        self.site.cluster.caught_up(NEW_MEMBER).await;
        Ok(())
    }

    async fn verifies(&mut self) -> bool {
        let mut verify = program();
        verify.arg("verify").args(&self.key);
        verify.arg(&self.site.cluster.node(VICTIM).directory);
        finished(&mut verify).await.status.success()
    }

    /// Returns whether the victim starts on local evidence. If so, it must have its vote, and serve no wrong rows.
    async fn starts_alone(&mut self, name: &str) -> Result<bool> {
        let node = (*self.site.cluster).node(VICTIM)?;
        node.spawn(&[])?;
        let starts = node.ready().await.is_ok();
        // A whole directory is consistent in itself.
        let is_whole = name.starts_with(EVERYTHING);
        if starts && !is_whole {
            let rows = Site::rows_at(&node.address, "idle", Duration::from_millis(200)).await;
            match rows {
                Ok(rows) if rows.starts_with(&self.rows["idle"]) => {}
                Err(error) if !error.to_string().contains("no such") => {}
                wrong => self.faults.push(format!("a stale read returns {wrong:?}")),
            }
            // Half of the file can hold the latest value, and a running node may have saved it again.
            if name.starts_with("hard-state")
                && !name.ends_with("halved")
                && self.scene != Scene::Running
            {
                self.faults
                    .push("the node runs without its last vote".into());
            }
        }
        self.site.cluster.node(VICTIM).kill();
        // Only the operator knows that this is the wrong directory.
        Ok(starts || (is_whole && name.ends_with("of another node")))
    }

    fn has_exited(&mut self) -> bool {
        let mut node = self.site.cluster.node(VICTIM);
        node.exited().is_some() || !node.is_running()
    }

    /// Gives the victim the opportunity to form a quorum with the node that lacks the last write.
    async fn elect_without_node_1(&mut self) -> Result<()> {
        let election = eventually("an election", async || {
            let is_over = self.has_exited() || self.site.cluster.leader_now().await.is_some();
            Ok(is_over.then_some(()))
        });
        timeout(ELECTIONS, election).await.unwrap_or(Ok(()))
    }

    /// Waits until the victim leads or exits, and returns whether it leads.
    async fn leads(&mut self) -> Result<bool> {
        let builder = self.site.cluster.builder().retry_deadline(ELECTIONS);
        eventually("the node leads or exits", async || {
            if self.has_exited() {
                return Ok(Some(false));
            }
            let Some(leader) = self.site.cluster.leader_now().await else {
                return Ok(None);
            };
            let is_up = self.site.cluster.status(VICTIM).await.is_some();
            if leader.id != VICTIM
                && is_up
                && let Ok(client) = builder.clone().connect().await
            {
                // A failure is retried. A standby may have replaced the victim as a voter.
                client.assign(VICTIM, Role::Voter).await.ok();
                client.transfer(VICTIM).await.ok();
            }
            Ok((leader.id == VICTIM).then_some(true))
        })
        .await
    }

    async fn check_remedy(&mut self) -> Result<()> {
        let mut node = self.site.cluster.node(VICTIM);
        // If all files are empty, nothing shows that they were encrypted, and the remedy has two steps.
        if node.log().contains("move that elsewhere") {
            std::fs::remove_file(node.directory.join("keys"))?;
            node.spawn(&[]);
            node.ended().await;
        }
        let log = self.site.cluster.node(VICTIM).log();
        let message = log
            .rsplit("ferrolite serve: ")
            .next()
            .unwrap_or_default()
            .trim();
        if !REMEDIES
            .iter()
            .any(|remedy| message.to_lowercase().contains(remedy))
        {
            self.faults.push(format!("no remedy in {message:?}"));
        }
        Ok(())
    }

    /// Applies the remedy.
    async fn replace(&mut self, peers: &str) -> Result<()> {
        self.site.cluster.node(VICTIM).kill();
        self.site.cluster.remove(VICTIM).await;
        let node = (*self.site.cluster).node(VICTIM)?;
        std::fs::remove_dir_all(&node.directory)?;
        node.spawn(&["--join", peers])?;
        node.ready().await?;
        match self.leads().await? {
            true => Ok(()),
            false => Err("the replacement has exited".into()),
        }
    }

    /// Checks that no user is lost, and that the dropped database has not returned.
    async fn check_catalog(&self) -> Result<()> {
        let client = self.site.client("app").await?;
        let (users, databases) = (client.users().list().await?, client.databases().await?);
        if users.len() != 2 || databases.iter().any(|it| it.name == "dropped") {
            return Err(format!("wrong catalog: {users:?}, {databases:?}").into());
        }
        Ok(())
    }

    /// Checks that the change feed has no gap and no foreign row. It may have lost its beginning.
    async fn check_changes(&self) -> Result<()> {
        let feed = self
            .site
            .run(&format!(
                "changes app --from first --until-now --servers {}",
                self.site.cluster.addresses()[2]
            ))
            .await;
        let printed = text(&feed.stdout);
        let labels = printed.lines().filter_map(|line| line.split('\'').nth(1));
        let labels: Vec<_> = labels.map(str::to_owned).collect();
        succeeded(&feed)?;
        if labels.is_empty() || !self.site.acknowledged["app"].ends_with(&labels) {
            return Err(format!("wrong change feed: {labels:?}").into());
        }
        Ok(())
    }
}

/// Runs the cases whose names start with one of the `selected` strings.
async fn run_matrix(scene: Scene, is_encrypted: bool, selected: &[&str]) {
    let key = Key::new("1");
    let key = if is_encrypted { &key.option()[..] } else { &[] };
    // The foreign cluster has the same history and key. It keeps its ports reserved, because its files name them.
    let (own, foreign) = tokio::join!(
        Fixture::build("own", scene, key),
        Fixture::build("foe", scene, key)
    );
    let (mut own, foreign) = (own.unwrap(), foreign.unwrap());
    let (mut ran, mut failed) = (Vec::new(), Vec::new());
    for part in Part::all(&own.nodes[2], &own.old) {
        for (name, damaged) in own.accidents(&part, &foreign.nodes[2]) {
            if selected.iter().any(|wanted| name.starts_with(wanted)) {
                if !own.passes(&name, &damaged).await {
                    failed.push(name.clone());
                }
                ran.push(name);
            }
        }
    }
    assert!(
        failed.is_empty(),
        "of {} cases, these failed: {failed:#?}",
        ran.len()
    );
    for wanted in selected {
        assert!(
            ran.iter().any(|name| name.starts_with(wanted)),
            "there is no case {wanted:?}"
        );
    }
}

async fn run_full_matrix(scene: Scene, is_encrypted: bool) {
    let selected = std::env::var("FERROLITE_ACCIDENTS").unwrap_or_default();
    run_matrix(
        scene,
        is_encrypted,
        &selected.split(',').collect::<Vec<_>>(),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_wrong_database_files_damages_nothing() {
    let cases = [
        "databases/idle.sqlite deleted",
        "databases/idle.* rolled back far",
        "databases/app.* of another cluster",
        "everything emptied",
    ];
    run_matrix(Scene::Stopped, false, &cases).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_two_holders_of_a_write_loses_its_log_or_its_vote() {
    let cases = ["log rolled back one start", "hard-state deleted"];
    run_matrix(Scene::Crashed, true, &cases).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "part of .ci/run --slow"]
async fn full_stopped_plain() {
    run_full_matrix(Scene::Stopped, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "part of .ci/run --slow"]
async fn full_stopped_encrypted() {
    run_full_matrix(Scene::Stopped, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "part of .ci/run --slow"]
async fn full_crashed_plain() {
    run_full_matrix(Scene::Crashed, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "part of .ci/run --slow"]
async fn full_crashed_encrypted() {
    run_full_matrix(Scene::Crashed, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "part of .ci/run --slow"]
async fn full_running_plain() {
    run_full_matrix(Scene::Running, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "part of .ci/run --slow"]
async fn full_running_encrypted() {
    run_full_matrix(Scene::Running, true).await;
}
