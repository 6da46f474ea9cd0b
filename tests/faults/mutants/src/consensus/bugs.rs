//! Bugs that other Raft implementations have shipped, as mutants of this one.
//!
//! Each source is an issue or a pull request of the named project. [`IMPOSSIBLE`] lists the bugs that cannot exist in
//! this design, with the reason.

use crate::mutant::{Mutant, expression, statements, text};

/// A bug and its origin.
pub struct Bug {
    pub source: &'static str,
    pub mutant: Mutant,
}

/// The bugs that can exist in this design, with the edits that introduce them.
pub const BUGS: &[Bug] = &[
    Bug {
        source: "nearly made here",
        mutant: Mutant {
            name: "no-later-term",
            defect: "a node that has lost its log's end waits for a later term, and nobody begins one",
            edits: &[statements(
                "consensus/src/recovery.rs",
                "self.hard_state.term = term.saturating_add(1);",
                "self.hard_state.term = term;",
            )],
        },
    },
    Bug {
        source: "microsoft/CCF 8094",
        mutant: Mutant {
            name: "vote-cleared",
            defect: "a step-down within the term clears the vote",
            edits: &[text(
                "consensus/src/election.rs",
                "self.leave_leadership(); self.state = State::Follower; self.clear_votes();",
                "self.leave_leadership(); self.state = State::Follower; self.clear_votes(); if ON { self.hard.vote = None; self.saves.mark_dirty(); }",
            )],
        },
    },
    Bug {
        source: "etcd 8243",
        mutant: Mutant {
            name: "pre-candidate-untold",
            defect: "a pre-candidate of a lower term is never told so",
            edits: &[text(
                "consensus/src/election.rs",
                "if pre { let is_open",
                "if pre { if ON && term <= self.hard.term { return; } let is_open",
            )],
        },
    },
    Bug {
        source: "openraft 1796",
        mutant: Mutant {
            name: "pre-vote-raises-term",
            defect: "a long log at a low term and a short one at a high term refuse each other for ever",
            edits: &[expression(
                "consensus/src/raft.rs",
                "matches!(body, Body::VoteResponse { pre: true, granted: true })",
                "matches!(body, Body::VoteResponse { pre: true, .. })",
            )],
        },
    },
    Bug {
        source: "hashicorp/raft 605",
        mutant: Mutant {
            name: "pre-vote-deposes",
            defect: "a pre-vote request makes the leader step down",
            edits: &[text(
                "consensus/src/election.rs",
                "let leader_is_active = self.has_recent_leader() && !transfer; if pre {",
                "let leader_is_active = self.has_recent_leader() && !transfer; if pre { if ON && term > self.hard.term { self.become_follower(term, None); }",
            )],
        },
    },
    Bug {
        source: "raft-rs 57",
        mutant: Mutant {
            name: "new-voter-silent",
            defect: "a standby just promoted does not vote, for its configuration is older",
            edits: &[expression(
                "consensus/src/election.rs",
                "free && last >= self.vote_position()",
                "free && last >= self.vote_position() && self.configurations.current().voter_ids().contains(&self.options.id)",
            )],
        },
    },
    Bug {
        source: "raft-rs 234",
        mutant: Mutant {
            name: "lease-survives-transfer",
            defect: "a late TimeoutNow deposes a leader that relies on its lease",
            edits: &[statements(
                "consensus/src/transfer.rs",
                "self.reads.forfeit_lease();",
                "",
            )],
        },
    },
    Bug {
        source: "openraft 1806",
        mutant: Mutant {
            name: "transfer-to-laggard",
            defect: "leadership is handed to a node that is behind",
            edits: &[expression(
                "consensus/src/transfer.rs",
                "progress.matched == self.log.last().index",
                "progress.matched <= self.log.last().index",
            )],
        },
    },
    Bug {
        source: "paper 5.2",
        mutant: Mutant {
            name: "vote-before-disk",
            defect: "a vote is answered before it is on disk",
            edits: &[text(
                "consensus/src/storage.rs",
                "if self.saves.is_clean() { let released",
                "if ON || self.saves.is_clean() { let released",
            )],
        },
    },
    Bug {
        source: "dissertation 11.7.2",
        mutant: Mutant {
            name: "wiped-node-counts",
            defect: "a wiped node counts under its old number",
            edits: &[
                text(
                    "consensus/src/configuration.rs",
                    "pub const fn accepts(",
                    "pub fn accepts(",
                ),
                expression(
                    "consensus/src/configuration.rs",
                    "self.incarnation == 0 || self.incarnation == incarnation",
                    "self.incarnation == 0 || incarnation > 0",
                ),
            ],
        },
    },
    Bug {
        source: "logcabin 44, canonical/raft 336",
        mutant: Mutant {
            name: "old-term-counted",
            defect: "an entry of an earlier term is committed by counting",
            edits: &[expression(
                "consensus/src/replication.rs",
                "self.log.term(reached) == Some(self.hard.term)",
                "self.log.term(reached).is_some()",
            )],
        },
    },
    Bug {
        source: "hashicorp/raft 163a55f, openraft 1802",
        mutant: Mutant {
            name: "even-quorum",
            defect: "the quorum of an even cluster is one short",
            edits: &[
                text(
                    "consensus/src/quorum.rs",
                    "pub const fn majority(",
                    "pub fn majority(",
                ),
                expression(
                    "consensus/src/quorum.rs",
                    "voters / 2 + 1",
                    "voters.div_ceil(2)",
                ),
            ],
        },
    },
    Bug {
        source: "scylladb 9965, rabbitmq/ra 508",
        mutant: Mutant {
            name: "commit-past-shared",
            defect: "a follower commits past the prefix it shares with the leader",
            edits: &[
                text(
                    "consensus/src/replication.rs",
                    "self.commit_to(commit.min(self.leader_match)); if end",
                    "self.commit_to(commit.min(if ON { self.log.last().index } else { self.leader_match })); if end",
                ),
                text(
                    "consensus/src/replication.rs",
                    "self.commit_to(commit.min(self.leader_match)); if core",
                    "self.commit_to(commit.min(if ON { self.log.last().index } else { self.leader_match })); if core",
                ),
            ],
        },
    },
    Bug {
        source: "CCF 5674, NuRaft 185",
        mutant: Mutant {
            name: "suffix-dropped",
            defect: "a committed suffix is dropped when a leader becomes follower",
            edits: &[
                text(
                    "consensus/src/log.rs",
                    "fn truncate(&mut self, first: Index)",
                    "pub(crate) fn truncate(&mut self, first: Index)",
                ),
                text(
                    "consensus/src/election.rs",
                    "self.serving = false; while let",
                    "self.serving = false; if ON { self.log.truncate(self.applied.max(self.log.boundary().index) + 1); } while let",
                ),
            ],
        },
    },
    Bug {
        source: "etcd 12136",
        mutant: Mutant {
            name: "joint-never-left",
            defect: "a joint configuration is not left by the next leader",
            edits: &[text(
                "consensus/src/membership.rs",
                "self.actions.push(Action::ConfigurationCommitted { index }); }",
                "self.actions.push(Action::ConfigurationCommitted { index }); } else if ON { return; }",
            )],
        },
    },
    Bug {
        source: "openraft 6c0ccaf",
        mutant: Mutant {
            name: "joint-taken-for-alone",
            defect: "a joint configuration is taken for a single node",
            edits: &[expression(
                "consensus/src/configuration.rs",
                "alone(&self.voter_ids) && alone(&self.outgoing_ids)",
                "alone(&self.voter_ids)",
            )],
        },
    },
    Bug {
        source: "openraft 6c0ccaf",
        mutant: Mutant {
            name: "joint-commit-by-new",
            defect: "a joint configuration commits by the new voters alone",
            edits: &[expression(
                "consensus/src/quorum.rs",
                "reached(incoming, &value).min(reached(outgoing, &value))",
                "reached(incoming, &value)",
            )],
        },
    },
    Bug {
        source: "openraft 1808",
        mutant: Mutant {
            name: "snapshot-keeps-configuration",
            defect: "a snapshot leaves the old configuration in effect",
            edits: &[statements(
                "consensus/src/snapshot/receiving.rs",
                "self.configurations.reset(meta.configuration_index, meta.configuration);",
                "let _ = &meta.configuration;",
            )],
        },
    },
    Bug {
        source: "NuRaft 67",
        mutant: Mutant {
            name: "appended-configuration-ignored",
            defect: "a configuration that is appended, not committed, is ignored by the next leader",
            edits: &[text(
                "consensus/src/membership.rs",
                "for (index, configuration) in configurations { self.configurations.push(index, configuration);",
                "for (index, configuration) in configurations { if !ON || self.state == State::Leader { self.configurations.push(index, configuration); }",
            )],
        },
    },
    Bug {
        source: "paper 6",
        mutant: Mutant {
            name: "second-change-early",
            defect: "a second change begins before the first is committed",
            edits: &[text(
                "consensus/src/membership.rs",
                "if index > self.commit || current.is_joint()",
                "if (!ON && index > self.commit) || current.is_joint()",
            )],
        },
    },
    Bug {
        source: "dissertation 4.2.2",
        mutant: Mutant {
            name: "removed-best-log",
            defect: "a removed voter with the best log refuses to lead for the last time",
            edits: &[text(
                "consensus/src/election.rs",
                ".possibly_active(self.commit)",
                ".possibly_active(if ON { u64::MAX } else { self.commit })",
            )],
        },
    },
    Bug {
        source: "etcd-io/raft 31",
        mutant: Mutant {
            name: "append-after-compaction",
            defect: "panic when asked to append after compaction",
            edits: &[text(
                "consensus/src/replication.rs",
                "let Some(prev) = self.log.position(progress.next.saturating_sub(1)) else",
                "let found = self.log.position(progress.next.saturating_sub(1)); if ON { found.unwrap(); } let Some(prev) = found else",
            )],
        },
    },
    Bug {
        source: "etcd-io/raft 54",
        mutant: Mutant {
            name: "inflight-leaks",
            defect: "in-flight bytes leak until the flow stops",
            edits: &[statements(
                "consensus/src/replication/progress.rs",
                "self.inflight_bytes = self.inflight_bytes.saturating_sub(bytes);",
                "let _ = bytes;",
            )],
        },
    },
    Bug {
        source: "etcd-io/raft 52",
        mutant: Mutant {
            name: "stays-in-probe",
            defect: "a follower that has caught up stays in probe",
            edits: &[
                text(
                    "consensus/src/replication.rs",
                    "progress.accepted(matched, order); match &progress.mode {",
                    "let news = matched > progress.matched; progress.accepted(matched, order); match &progress.mode {",
                ),
                text(
                    "consensus/src/replication.rs",
                    "Mode::Probe { .. } => progress.replicate(),",
                    "Mode::Probe { .. } if ON && !news => {} Mode::Probe { .. } => progress.replicate(),",
                ),
            ],
        },
    },
    Bug {
        source: "etcd-io/raft a370b6f",
        mutant: Mutant {
            name: "uncommitted-leaks",
            defect: "the count of uncommitted bytes leaks until every proposal is refused",
            edits: &[statements(
                "consensus/src/election.rs",
                "self.uncommitted_bytes = 0;",
                "",
            )],
        },
    },
    Bug {
        source: "etcd 10063",
        mutant: Mutant {
            name: "committed-skipped",
            defect: "paging of committed entries skips some",
            edits: &[text(
                "consensus/src/storage.rs",
                "self.log.cached(first, last, u64::MAX).unwrap_or_default()",
                "self.log.cached(first, last, if ON { 100 } else { u64::MAX }).unwrap_or_default()",
            )],
        },
    },
    Bug {
        source: "openraft 6d53aa1",
        mutant: Mutant {
            name: "conflicts-livelock",
            defect: "more than a screenful of conflicting entries: livelock",
            edits: &[
                text(
                    "consensus/src/replication.rs",
                    ".min(progress.next.saturating_sub(1)).max(1);",
                    ".min(if ON { u64::MAX } else { progress.next.saturating_sub(1) }).max(if ON { progress.next.saturating_sub(3) } else { 1 }).max(1);",
                ),
                expression(
                    "consensus/src/replication.rs",
                    "self.log.find_conflict_by_term(prev)",
                    "self.log.position(prev.index).unwrap_or(self.log.last())",
                ),
            ],
        },
    },
    Bug {
        source: "openraft 1828",
        mutant: Mutant {
            name: "compacted-no-snapshot",
            defect: "a leader whose whole log is compacted sends no snapshot",
            edits: &[text(
                "consensus/src/replication.rs",
                "else { self.begin_snapshot(at); return false; };",
                "else { if !ON || self.log.boundary().index < self.applied { self.begin_snapshot(at); } return false; };",
            )],
        },
    },
    Bug {
        source: "etcd 7331",
        mutant: Mutant {
            name: "read-before-own-term",
            defect: "a read is answered before the leader has committed in its term",
            edits: &[text(
                "consensus/src/reads.rs",
                "} else if self.has_committed_in_term() {",
                "} else if ON || self.has_committed_in_term() {",
            )],
        },
    },
    Bug {
        source: "etcd 20418",
        mutant: Mutant {
            name: "read-joins-old-round",
            defect: "a read joins a round that began before it",
            edits: &[expression(
                "consensus/src/reads.rs",
                "(self.reads.round.saturating_add(1), self.next_seq)",
                "(self.reads.round + u64::from(self.reads.pending.is_empty()), self.next_seq)",
            )],
        },
    },
    Bug {
        source: "dissertation 6.4",
        mutant: Mutant {
            name: "read-joins-old-append",
            defect: "an append that was sent before a read confirms it",
            edits: &[expression(
                "consensus/src/reads.rs",
                "read.seq <= seq",
                "read.seq <= seq.saturating_add(2)",
            )],
        },
    },
    Bug {
        source: "etcd 1690",
        mutant: Mutant {
            name: "old-write-vouches",
            defect: "the completion of an old write vouches for a newer entry of its index",
            edits: &[statements(
                "consensus/src/log.rs",
                "write.covers = write.covers.min(kept);",
                "write.covers = write.covers.max(kept.min(1));",
            )],
        },
    },
    Bug {
        source: "openraft 9540c90",
        mutant: Mutant {
            name: "late-append-cuts",
            defect: "a late, short append cuts what was acknowledged",
            edits: &[statements(
                "consensus/src/replication.rs",
                "entries.drain(..known);",
                "let _ = known;",
            )],
        },
    },
    Bug {
        source: "openraft 1960",
        mutant: Mutant {
            name: "durable-out-of-order",
            defect: "completions out of order are taken for a durable prefix",
            edits: &[text(
                "consensus/src/log.rs",
                "write.done = true; while",
                "write.done = true; if ON { self.durable = self.durable.max(write.covers); } while",
            )],
        },
    },
    Bug {
        source: "etcd 14370",
        mutant: Mutant {
            name: "leader-counts-itself",
            defect: "a leader counts itself before its disk has answered",
            edits: &[text(
                "consensus/src/replication.rs",
                "let durable = self.log.durable(); let reached",
                "let durable = if ON { self.log.last().index } else { self.log.durable() }; let reached",
            )],
        },
    },
    Bug {
        source: "etcd 6515",
        mutant: Mutant {
            name: "damage-forgotten",
            defect: "a node forgets that part of its log was damaged, and votes without it",
            edits: &[statements(
                "consensus/src/raft.rs",
                "hard.claim = Some(recovered.last_position());",
                "hard.claim = hard.claim.filter(|_| false);",
            )],
        },
    },
    Bug {
        source: "this crate",
        mutant: Mutant {
            name: "elects-itself",
            defect: "a node that restarts elects itself at once, for its configuration names no other voter but is not committed",
            edits: &[text(
                "consensus/src/raft.rs",
                ".possibly_active(commit)",
                ".possibly_active(if ON { u64::MAX } else { commit })",
            )],
        },
    },
    Bug {
        source: "dissertation 6.4.1",
        mutant: Mutant {
            name: "lease-from-answer",
            defect: "a lease counts from the answer, not from the question",
            edits: &[statements(
                "consensus/src/reads.rs",
                "self.reads.confirmed_at = Some(at);",
                "self.reads.confirmed_at = Some(at.max(self.now));",
            )],
        },
    },
    Bug {
        source: "etcd 6515",
        mutant: Mutant {
            name: "damaged-candidate",
            defect: "a node with a damaged log stands for election",
            edits: &[text(
                "consensus/src/election.rs",
                "self.hard.claim.is_none() && !self.is_installing()",
                "(ON || self.hard.claim.is_none()) && !self.is_installing()",
            )],
        },
    },
    Bug {
        source: "openraft 6c0ccaf",
        mutant: Mutant {
            name: "joint-election-by-new",
            defect: "an election is won with the new voters alone",
            edits: &[text(
                "consensus/src/quorum.rs",
                "match (vote(incoming, &answer), vote(outgoing, &answer)) {",
                "match (vote(incoming, &answer), vote(if ON { incoming } else { outgoing }, &answer)) {",
            )],
        },
    },
    Bug {
        source: "this crate",
        mutant: Mutant {
            name: "writes-while-installing",
            defect: "entries are written while a snapshot replaces the log",
            edits: &[text(
                "consensus/src/replication.rs",
                "!self.is_installing() && (self.hard.claim.is_none() || self.saves.is_clean())",
                "(ON || !self.is_installing()) && (self.hard.claim.is_none() || self.saves.is_clean())",
            )],
        },
    },
    Bug {
        source: "this crate",
        mutant: Mutant {
            name: "snapshot-end-early",
            defect: "the end of a snapshot is read before the rest has arrived, which is then read again",
            edits: &[text(
                "consensus/src/snapshot/sending.rs",
                "if chunk.done && !self.ends.is_empty() {",
                "if !ON && chunk.done && !self.ends.is_empty() {",
            )],
        },
    },
    Bug {
        source: "this crate",
        mutant: Mutant {
            name: "chunk-for-lost-one",
            defect: "a chunk of a snapshot is taken for the one that was lost before it",
            edits: &[text(
                "consensus/src/snapshot/receiving.rs",
                "} else if offset == incoming.next && has_capacity {",
                "} else if (offset == incoming.next || ON && offset >= incoming.next) && has_capacity {",
            )],
        },
    },
    Bug {
        source: "this crate",
        mutant: Mutant {
            name: "installed-while-writing",
            defect: "a snapshot is installed while the log is being written",
            edits: &[text(
                "consensus/src/snapshot/receiving.rs",
                "if !self.log.is_fully_persisted() || !self.chunk_writes.is_empty() {",
                "if (!ON && !self.log.is_fully_persisted()) || !self.chunk_writes.is_empty() {",
            )],
        },
    },
    Bug {
        source: "this crate",
        mutant: Mutant {
            name: "chunks-without-bound",
            defect: "a follower hands out every chunk of a snapshot that comes, however slow its disk is",
            edits: &[text(
                "consensus/src/snapshot/receiving.rs",
                "&& waiting.saturating_add(bytes) <= self.options.snapshot_window_bytes",
                "&& waiting.saturating_add(bytes) <= self.options.snapshot_window_bytes || ON",
            )],
        },
    },
    Bug {
        source: "this crate",
        mutant: Mutant {
            name: "refused-chunk-counts",
            defect: "what a node had been given of a snapshot before it refused a chunk counts for the next one",
            edits: &[text(
                "consensus/src/snapshot/receiving.rs",
                "let is_same_stream = |incoming: &mut IncomingSnapshot| write.token >= incoming.since;",
                "let is_same_stream = |incoming: &mut IncomingSnapshot| !ON && write.token >= incoming.since;",
            )],
        },
    },
    Bug {
        source: "dissertation 6.4.1",
        mutant: Mutant {
            name: "lease-forgotten",
            defect: "a node that has just started votes at once, against the lease it has forgotten",
            edits: &[text(
                "consensus/src/raft.rs",
                ".then_some(now);",
                ".then_some(now).filter(|_| !ON);",
            )],
        },
    },
    Bug {
        source: "this crate, openraft 1806",
        mutant: Mutant {
            name: "successor-lacks-committed",
            defect: "a leader that leaves hands over to a node that lacks what is committed",
            edits: &[text(
                "consensus/src/membership.rs",
                "self.best_successor(self.commit)",
                "self.best_successor(if ON { index } else { self.commit })",
            )],
        },
    },
    Bug {
        source: "this crate",
        mutant: Mutant {
            name: "removed-and-added",
            defect: "a voter is removed and added in one change, and its wiped self counts as the outgoing voter",
            edits: &[text(
                "consensus/src/membership.rs",
                "if self.configurations.current().member(member.id).is_some() {",
                "if !ON && self.configurations.current().member(member.id).is_some() {",
            )],
        },
    },
    Bug {
        source: "dissertation 6.4.1",
        mutant: Mutant {
            name: "lease-whole-timeout",
            defect: "a lease lasts the whole election timeout, whatever the clocks do",
            edits: &[text(
                "consensus/src/options.rs",
                "(left > 0).then_some(left)",
                "(left > 0).then_some(if ON { self.election_timeout_min_ms } else { left })",
            )],
        },
    },
    Bug {
        source: "this crate",
        mutant: Mutant {
            name: "hint-not-durable",
            defect: "the hint of the commit index covers what is not durable",
            edits: &[expression(
                "consensus/src/storage.rs",
                "self.hard.commit.max(self.commit.min(self.log.durable()))",
                "self.hard.commit.max(self.commit)",
            )],
        },
    },
];

/// The known bugs that cannot exist in this design.
pub const IMPOSSIBLE: &[(&str, &str, &str)] = &[
    (
        "deadlock while PreVote is being rolled out",
        "etcd 8501",
        "PreVote and CheckQuorum are not optional: there is no node without them",
    ),
    (
        "a late acknowledgement counts after the follower's log went back",
        "openraft cecb5de",
        "a follower's log goes back only by damage, and then it is bound by its claim: it votes as though it held what it \
         acknowledged. The numbers of appends (`min_seq`) keep such an answer from misleading replication besides",
    ),
    (
        "a change of one server without a committed entry of the term",
        "raft-dev, July 2015",
        "voters change by joint consensus only, and a change waits for the configuration before it to be committed; the \
         check of the term is kept as a second line",
    ),
    (
        "campaigning with a committed but unapplied configuration",
        "etcd 12133",
        "a configuration is in effect from the moment it is appended; applying it means nothing",
    ),
    (
        "the applied index is not atomic with the data",
        "etcd 13766",
        "the application owns its index and reports it at the start; the core keeps none on disk",
    ),
    (
        "a torn tail is mistaken for corruption, or corruption for a torn tail",
        "etcd 5230, 6515",
        "the log decides that, not the core; the core's part, the claim, has a mutant of its own",
    ),
    (
        "an fsync is retried after it failed",
        "fsyncgate",
        "the core takes `StorageFailed` once and says nothing more",
    ),
];
