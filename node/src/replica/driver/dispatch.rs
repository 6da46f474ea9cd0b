//! Event dispatch: routes each event to the Raft core or to the responsible part of the replica.

use ferrolite_consensus::{Body, Event as Input, Message, NodeId, Role};

use crate::databases::checkpoint::{Job, Outcome};
use crate::messages::{PageMessage, PeerMessage};
use crate::replica::event::Event;
use crate::replica::{Fence, Replica, reply};
use crate::storage::log_writer::{Stored, Work};
use crate::storage::snapshot::ChunkWritten;

impl Replica {
    pub(in crate::replica) fn step(&mut self, now: u64, input: Input) {
        self.raft.step(now, input);
    }

    pub(in crate::replica) fn handle(&mut self, now: u64, event: Event) {
        self.review.note_event(&event);
        match event {
            Event::Peer { from, message } => self.peer_message(now, from, message),
            Event::AskFreshness(number) => self.ask_freshness(number),
            Event::Follow { name, reply_to } => self.follow_database(name, reply_to),
            Event::CopySnapshot(copy) => {
                if copy.id.is_none() {
                    self.prepare_backup();
                }
                self.send_job(Job::CopySnapshot(copy));
            }
            Event::CloseSnapshot(id) => self.send_job(Job::CloseSnapshot(id)),
            Event::PeerAt {
                id,
                incarnation,
                address,
                leaves_role,
            } => self.introduced(now, id, incarnation, address, leaves_role),
            Event::Meet(id) => self.meet(id),
            Event::Send(to, message) => self.messages.push((to, message)),
            Event::Spare(view, leader_messages) => self.set_spare_view(view, leader_messages),
            Event::Unreachable(peer) => self.disconnected(now, peer),
            Event::Connection(peer, change) => self.connection_changed(now, peer, change),
            Event::Bootstrap(answer) => {
                let has_tried = self.bootstrap(now);
                self.requests.ended_bootstraps.push((answer, has_tried));
            }
            Event::ListedElsewhere(listing) => self.listed_elsewhere(now, &listing),
            Event::Copy => self.fence(now, Fence::Copy),
            Event::RolledBack(starts) => self.rolled_back(starts),
            Event::PeerStarted => self.send_work(Work::Superblock),
            Event::Submit(submission) => self.submit(now, submission),
            Event::Import(part) => self.import(now, part),
            Event::Delete { name, answer } => self.delete_database(now, name, answer),
            Event::Confirm(answer) => self.confirm(now, answer),
            Event::Change(change, is_forced, answer) => {
                self.queue_change(now, change, Some((answer, is_forced)))
            }
            Event::Transfer(target, answer) => self.queue_transfer(now, target, answer),
            // The round that follows continues the handover.
            Event::Drained => {}
            Event::Weight(weight) => self.set_weight(weight),
            Event::Evict => self.send_job(Job::Evict),
            Event::Disk(look) => self.disk_checked(now, look),
            Event::Stored(stored) => self.stored(now, stored),
            Event::Checkpointed(outcome) => self.checkpointed(now, outcome),
            Event::EngineFailed { database, reason } => self.engine_failed(database, &reason),
            Event::Halt(reason) => self.halt(now, reason),
            Event::Stop => self.stopping = true,
        }
    }

    pub(in crate::replica) fn peer_message(
        &mut self,
        now: u64,
        from: NodeId,
        message: PeerMessage,
    ) {
        self.connections.received(now, from);
        match message {
            PeerMessage::Consensus(message) => {
                if let Some(message) = self.hold_until_checked(now, message) {
                    self.consensus_message(now, message);
                }
            }
            PeerMessage::Pacing(message) => self.peer_pacing(now, from, message),
            PeerMessage::History(message) => self.peer_history(now, from, message),
            PeerMessage::Page(PageMessage::Question(page)) => {
                self.roles.note_repair(now, from);
                self.send_job(Job::ReadPage {
                    to: from,
                    page,
                    applied: self.applied,
                });
            }
            PeerMessage::Page(PageMessage::Answer(page)) => {
                self.send_job(Job::RepairPage { from, page });
            }
            PeerMessage::Page(PageMessage::Progress(done)) => {
                self.node.store.note_peer(from, done);
                self.roles.note_heard(now, from);
            }
            PeerMessage::Freshness(message) => self.peer_freshness(now, from, message),
            PeerMessage::Spare(message) => self.peer_spare(from, message),
            PeerMessage::Settings(message) => self.peer_settings(now, from, message),
            // The transport handles gossip.
        }
    }

    pub(in crate::replica) fn consensus_message(&mut self, now: u64, message: Message) {
        let Some(message) = self.hold_for_settings(now, message) else {
            return;
        };
        let from = message.from;
        self.note_leader_message(&message);
        self.node.store.counters.catch_up.note(&message.body);
        if let Body::HeartbeatResponse { round, .. } = message.body {
            self.node.store.counters.round_trips.answered(from, round);
        }
        if matches!(message.body, Body::Append { .. }) {
            self.announce_readers(now, from);
        }
        if self.passes_probation(now, &message) {
            self.step_checked(now, message);
        }
        self.send_awaited_commit(from);
        self.check_history(now, from);
    }

    fn stored(&mut self, now: u64, stored: Stored) {
        self.note_stored(now, &stored);
        match stored {
            Stored::Appended { seq, index, term } => {
                self.step(now, Input::Persisted { seq, index, term })
            }
            Stored::HardState { seq } => self.step(now, Input::HardStateSaved { seq }),
            Stored::Membership => self.send_job(Job::Retain),
            Stored::Purged { first } => {
                self.drop_configurations(first);
                self.step(now, Input::LogPurged { first });
            }
            Stored::Erased { first } => self.pending_purge.erased(now, first),
            Stored::Reset { token } => {
                self.files.log_reset_after = None;
                self.node.journal.skipped(self.applied);
                self.admit_followers();
                self.step(now, Input::SnapshotWritten { token });
            }
            Stored::SpareWanted => self.send_job(Job::PrepareSegment),
            Stored::Failed(reason) => self.halt(now, reason),
        }
    }

    fn checkpointed(&mut self, now: u64, outcome: Outcome) {
        match outcome {
            Outcome::TakenOver { term } => self.taken_over(now, term),
            Outcome::Redone { done, keep } | Outcome::Checkpointed { done, keep } => {
                self.files.checkpoint_ended();
                self.broadcast(&PageMessage::Progress(done), false);
                self.purge(now, done, keep);
                // The next checkpoint may have become due in the meantime.
                self.checkpoint_if_due(now);
            }
            Outcome::Retained { done, keep } => self.purge(now, done, keep),
            Outcome::RedoneOne { name, token } => {
                self.node.registry.release(&name);
                let leadership = self.leadership.as_mut();
                // If leadership was lost, the request has already been answered.
                if let Some(answer) = leadership.and_then(|timer| timer.imports.remove(&token)) {
                    reply(answer, Ok(()));
                }
            }
            Outcome::Read(chunk) => match self.raft.snapshot_meta(chunk.id, chunk.index) {
                Some(meta) => {
                    self.note_sending(&chunk);
                    self.step(
                        now,
                        Input::SnapshotRead {
                            token: chunk.token,
                            meta,
                            offset: chunk.offset,
                            data: chunk.data,
                            done: chunk.done,
                        },
                    );
                }
                None => self.step(now, Input::SnapshotUnavailable { token: chunk.token }),
            },
            Outcome::Unavailable { token } => {
                // A page that is corrupt here may have changed on all other nodes, so that no peer can supply it. If
                // the log has a newer version, a checkpoint writes that.
                if self.files.is_behind() {
                    self.checkpoint();
                }
                self.step(now, Input::SnapshotUnavailable { token });
            }
            Outcome::Wanted(page) => {
                self.roles.note_repair(now, self.node.id);
                // A spare still has the files of its earlier role.
                self.broadcast(&PageMessage::Question(page), true);
            }
            Outcome::Given { to, pages } => {
                let answers = pages.into_iter().map(PageMessage::Answer);
                self.messages
                    .extend(answers.map(|answer| (to, PeerMessage::Page(answer))));
            }
            Outcome::Written(written) => match written {
                ChunkWritten::Kept { token } => self.step(now, Input::SnapshotWritten { token }),
                ChunkWritten::Refused { token } => {
                    // It may have been the last chunk, for which all databases were closed.
                    self.admit_followers();
                    self.step(now, Input::SnapshotRefused { token });
                }
                ChunkWritten::Ready { token, install } => self.reset_log(token, install),
            },
            Outcome::Failed(reason) => {
                // A wrong file is a permanent refusal, with a remedy.
                self.watch_proof(now);
                self.halt(now, reason);
            }
        }
    }

    /// Sends a message to all other members, with or without the spares.
    fn broadcast(&mut self, message: &PageMessage, to_spares: bool) {
        let Some(configuration) = self.raft.configuration() else {
            return;
        };
        let own = self.node.id;
        let members = configuration.members().iter();
        let spares = members.filter(|member| to_spares && member.role == Role::Spare);
        let receivers = configuration.replicating().chain(spares);
        let others = receivers.map(|member| member.id).filter(|id| *id != own);
        self.messages
            .extend(others.map(|id| (id, PeerMessage::Page(message.clone()))));
    }

    /// Shuts down: closes the databases, writes everything committed into the files, and lets both worker threads exit.
    pub(in crate::replica) fn close(mut self) {
        self.lose_leadership();
        self.end_following();
        self.requests.send_responses();
        if self.halted.is_none() {
            self.send_job(Job::Redo {
                to: self.applied_in_log(),
            });
        }
        // Once their senders are dropped, both threads finish their queues and exit.
        drop(self);
    }
}
