//! Executes the actions that the Raft core emits.

use ferrolite_consensus::{Action, Body, Event as Input, HardState, Index, TransferOutcome};

use super::Replica;
use super::divergence::fence::Fence;
use crate::databases::checkpoint::Job;
use crate::error::Refusal;
use crate::replica::transport::Transport;
use crate::storage::log_writer::Work;
use crate::storage::{snapshot, store};

impl Replica {
    /// Executes the core's actions until none are left, and publishes the resulting status. The other steps are the
    /// [review](super::driver::review).
    pub(super) fn act(&mut self, now: u64, peers: &mut dyn Transport) {
        if let Some(reason) = self.node.store.monitor.failed_sync.get().cloned() {
            self.halt(now, reason);
        }
        self.watch_proof(now);
        if self.is_review_due(now) {
            // The round may end the transition.
            self.review.mark();
            self.redial(now, peers);
            self.follow_settings(now);
            self.advance_changes(now);
            self.advance_transfers(now);
        }
        loop {
            let actions = self.raft.take_actions();
            // Update the lease before sending any message that may end it.
            self.node.lease.set_until(self.raft.lease_until());
            debug_assert!(
                now < self.raft.lease_until() || !self.node.lease.holds(),
                "a lease holds no longer than the consensus says"
            );
            self.note_freshness();
            if actions.is_empty() {
                break;
            }
            for action in actions {
                self.review.note_action(&action);
                self.perform(now, action, peers);
            }
            if self.is_review_due(now) {
                self.follow_settings(now);
                self.advance_changes(now);
            }
        }
        let reviews = self.is_review_due(now);
        if reviews {
            self.review.done(now);
            self.retain_pacers();
            self.record_terms();
            self.introduce(now);
            self.notify_spares(now);
        }
        self.send_paced(now, peers);
        for (to, message) in std::mem::take(&mut self.messages) {
            self.connections.send(now, to, &message, peers);
        }
        // Peers are waiting for these messages, and the rest is not urgent.
        peers.flush();
        self.verify_files();
        self.time_log_writes(now);
        if !reviews {
            return self.publish_progress();
        }
        self.follow_cluster_version();
        self.watch_health(now);
        self.advance_purge(now);
        if self.files.prompt_at().is_some() {
            self.checkpoint_if_due(now);
        }
        self.continue_phase();
        self.publish();
        self.requests.send_responses();
        self.end_drain(now);
        self.answer_transfers();
    }

    fn perform(&mut self, now: u64, action: Action, peers: &mut dyn Transport) {
        match action {
            Action::Send(message) if !self.passes_probation(now, &message) => {}
            Action::Send(message)
                if matches!(message.body, Body::VoteRequest { pre: true, .. })
                    && self.defers_election(now) => {}
            Action::Send(message) => {
                if let Body::Heartbeat { round, .. } = message.body {
                    let trips = &self.node.store.counters.round_trips;
                    trips.asked(message.to, round);
                }
                self.send_consensus(now, message, peers);
            }
            Action::Append { seq, entries } => {
                self.note_appended(&entries);
                self.files.note_configurations(&entries);
                self.send_work(Work::Append { seq, entries });
            }
            Action::SaveHardState { seq, state } => self.save(seq, state),
            Action::Commit { index } => self.commit(index),
            Action::Apply {
                first,
                last,
                entries,
            } => self.apply(now, first, last, entries),
            Action::ReadLog {
                token,
                lo,
                hi,
                max_bytes,
                ..
            } => self.read_log(now, token, lo, hi, max_bytes),
            Action::ReadReady { token, index } => self.read_ended(token, Some(index)),
            Action::ReadFailed { token, .. } => self.read_ended(token, None),
            Action::StateChanged {
                state,
                term,
                leader,
            } => self.state_changed(state, term, leader),
            Action::Serving { term } => self.begin_leadership(now, term),
            Action::ConfigurationChanged {
                index,
                configuration,
            } => {
                self.files
                    .configurations
                    .retain(|(known, _)| *known < index);
                self.files.configurations.push((index, configuration));
                self.settings.has_changed = true;
            }
            Action::ConfigurationCommitted { index } => self.configuration_committed(index),
            Action::ReadSnapshot {
                token,
                peer,
                id,
                offset,
                max_bytes,
                ..
            } => {
                self.send_job(Job::ReadSnapshot(snapshot::Read {
                    token,
                    peer,
                    id,
                    offset,
                    max_bytes,
                }));
            }
            Action::CloseSnapshot { id } => {
                self.files.sending.remove(&id);
                self.send_job(Job::CloseSnapshot(id));
            }
            Action::WriteSnapshot {
                token,
                meta,
                offset,
                data,
                done,
                ..
            } => {
                self.send_job(Job::WriteSnapshot(snapshot::Write {
                    token,
                    meta,
                    offset,
                    data,
                    done,
                }));
            }
            Action::TransferEnded { target, outcome } => {
                self.transfer_ended(target, outcome == TransferOutcome::Done);
            }
            Action::Diverged { index } => self.fence(now, Fence::Diverged { index }),
            Action::PeerRefused { peer, reason } => {
                log::warn!(peer, reason:?; "rejecting messages from a node");
            }
            other => {
                // The core and the replica are built together, so this is not a version mismatch.
                self.halt(now, format!("unknown consensus action: {other:?}"));
            }
        }
    }

    pub(super) fn send_work(&mut self, work: Work) {
        self.note_work(&work);
        self.has_queued_work = true;
        if !self.writes.send(work) {
            log::debug!("the log writer has stopped");
        }
    }

    pub(super) fn send_job(&mut self, job: Job) {
        if !self.jobs.send(job) {
            log::debug!("the checkpointer has stopped");
        }
    }

    fn save(&mut self, seq: u64, state: HardState) {
        if *self.cluster.borrow() != state.cluster {
            log::info!(
                cluster:% = format_args!("{:032x}", state.cluster);
                "this node is now a cluster member"
            );
            self.cluster.send_replace(state.cluster);
        }
        self.send_work(Work::HardState { seq, state });
    }

    fn read_log(&mut self, now: u64, token: u64, lo: Index, hi: Index, max_bytes: u64) {
        let max_bytes = usize::try_from(max_bytes).unwrap_or(usize::MAX);
        let entries = match self
            .node
            .store
            .log
            .read(lo, hi.saturating_add(1), max_bytes)
        {
            Ok(records) => {
                let entries: Option<Vec<_>> = records.into_iter().map(store::entry).collect();
                let Some(entries) = entries else {
                    let reason =
                        "the log contains an entry type that this version does not support";
                    self.refuse_to_run(now, Refusal::Data, reason.to_owned());
                    return;
                };
                entries
            }
            Err(error) if error.is_compacted() => Vec::new(),
            Err(error) => {
                log::error!(error:%; "cannot read log entries for a peer");
                if error.is_damaged() {
                    self.hand_over(now);
                }
                Vec::new()
            }
        };
        self.step(now, Input::LogRead { token, entries });
    }
}
