//! Mutants of the conditions that must hold before a response leaves the node.

use super::{Mutant, expression, statements, text};

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "reads-unconfirmed",
        defect: "reads are answered without proof that the node leads",
        edits: &[expression(
            "node/src/sessions/commit_wait.rs",
            "release.confirm",
            "false",
        )],
    },
    Mutant {
        name: "lease-not-taken-back",
        defect: "a lease that is given up early still counts",
        edits: &[statements(
            "node/src/replica/actions.rs",
            "self.node.lease.set_until(self.raft.lease_until());",
            "let until = self.raft.lease_until(); if until > 0 { self.node.lease.set_until(until); }",
        )],
    },
    Mutant {
        name: "lease-without-end",
        defect: "a lease does not end by itself",
        edits: &[expression(
            "node/src/replica/lease.rs",
            "now_ms < self.until_ms.load(Ordering::SeqCst)",
            "now_ms < self.until_ms.load(Ordering::SeqCst).saturating_mul(2)",
        )],
    },
    Mutant {
        name: "lease-trusts-clocks",
        defect: "leases trust that all clocks run at the same rate and never jump",
        edits: &[text(
            "node/src/replica/mod.rs",
            "drift_ppm: LEASE_DRIFT_PPM, jump_ms: raft.heartbeat_ms / 2,",
            "drift_ppm: if ON { 0 } else { LEASE_DRIFT_PPM }, jump_ms: if ON { 0 } else { raft.heartbeat_ms / 2 },",
        )],
    },
    Mutant {
        name: "read-before-commit",
        defect: "a read is answered before what it saw is committed",
        edits: &[text(
            "node/src/sessions/commit_wait.rs",
            "number: if is_committed {",
            "number: if ON || is_committed {",
        )],
    },
    Mutant {
        name: "idle-writer-unconfirmed",
        defect: "the end of a write transaction that only read needs no proof that the node leads",
        edits: &[expression(
            "node/src/sessions/client_session/ending.rs",
            "self.transaction.is_write && !engine.sql.in_transaction()",
            "false",
        )],
    },
    Mutant {
        name: "old-engine-confirmed",
        defect: "a read by the engine of an earlier leadership passes for one of the present",
        edits: &[statements(
            "node/src/sessions/commit_wait.rs",
            "if database.sql.is_closed() { return Err(Failure::not_leader()); }",
            "",
        )],
    },
    Mutant {
        name: "follower-unconfirmed",
        defect: "a follower serves a linearizable read without asking the leader",
        edits: &[expression(
            "node/src/sessions/client_database/linearizable.rs",
            "reads.step(attempt.arrival, Instant::now())",
            "Step::Confirmed(handle.status.borrow().applied)",
        )],
    },
    Mutant {
        name: "read-index-predates-read",
        defect: "a follower's read is confirmed by a query that was sent before it arrived",
        edits: &[expression(
            "node/src/databases/read_index.rs",
            "Arrival(self.state.lock().sent)",
            "{ let it = self.state.lock(); Arrival(it.sent - u64::from(it.in_flight.is_some())) }",
        )],
    },
    Mutant {
        name: "read-index-unapplied",
        defect: "a follower reads before its engine has applied the read index",
        edits: &[expression(
            "node/src/sessions/client_database/linearizable.rs",
            "followed.applied() < index",
            "false",
        )],
    },
    Mutant {
        name: "read-index-unconfirmed",
        defect: "a node sends a follower its commit index without proof that it leads",
        edits: &[expression(
            "node/src/replica/stale_reads.rs",
            "standing.and_then(|it| self.raft.read_index_for(from, it))",
            "Some(self.raft.commit())",
        )],
    },
    Mutant {
        name: "changes-of-all",
        defect: "a shared write is answered with the changes of all earlier writes too",
        edits: &[expression(
            "node/src/sessions/group_commit/session.rs",
            "session.counters()",
            "Counters { changes: session.total_changes(), ..session.counters() }",
        )],
    },
    Mutant {
        name: "rowid-of-others",
        defect: "a shared write that inserts nothing is answered with the last rowid of others",
        edits: &[expression(
            "node/src/sessions/group_commit/session.rs",
            "write.request.counters",
            "Counters { last_insert_rowid: session.last_insert_rowid(), ..write.request.counters }",
        )],
    },
];
