//! Explores every state that a contract can reach with a model of a server, and checks its promises at each step.

use std::collections::BTreeSet;

use super::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    None,
    Busy,
    /// The server fails the statement, and rolls back.
    Aborts,
    NotLeader,
    NotSent,
    RequestLost,
    ResponseLost,
    CancelledBefore,
    CancelledAfter,
}

const FAULTS: [Fault; 9] = {
    use Fault::*;
    [
        None,
        Busy,
        Aborts,
        NotLeader,
        NotSent,
        RequestLost,
        ResponseLost,
        CancelledBefore,
        CancelledAfter,
    ]
};

/// What one caller has been told, and what is true.
#[derive(Debug, Clone, Copy, Default)]
struct Caller {
    /// The server's open transaction has one of its successful writes.
    has_pending_write: bool,
    /// Such a write is gone, and the caller has not given it up.
    has_lost_write: bool,
    /// It has had an error since.
    is_warned: bool,
}

#[derive(Debug, Clone)]
struct World {
    contract: Contract,
    server_has_transaction: bool,
    callers: Vec<Caller>,
}

impl World {
    fn end_on_server(&mut self, is_loss: bool) {
        self.server_has_transaction = false;
        for it in &mut self.callers {
            it.has_lost_write |= std::mem::take(&mut it.has_pending_write) && is_loss;
        }
    }

    /// Returns whether the statement has committed a write.
    fn execute(&mut self, text: &str) -> bool {
        let commits = match text {
            "INSERT" => !self.server_has_transaction,
            _ => text == "COMMIT" && self.callers.iter().any(|it| it.has_pending_write),
        };
        self.server_has_transaction |= text == "BEGIN";
        if matches!(text, "COMMIT" | "ROLLBACK") {
            self.end_on_server(false);
        }
        commits
    }

    /// Does what a client does, and returns whether it reports success.
    fn call(&mut self, text: &str, fault: Fault) -> bool {
        let sql = &Outline::of(text);
        // The DB-API's commit() does nothing without a transaction.
        if text == "COMMIT"
            && self.contract.owner == Owner::Driver
            && !self.contract.in_transaction()
            && !self.contract.has_failed_commit()
        {
            return true;
        }
        let admitted = self.contract.admit(sql);
        if !self.contract.in_transaction() {
            self.end_on_server(true);
        }
        if admitted.as_ref().ok() != Some(&Admission::Send) {
            return admitted.is_ok();
        }
        assert_eq!(
            self.contract.in_transaction(),
            self.server_has_transaction,
            "it would run outside its transaction"
        );
        self.contract.sending(sql);
        let is_valid = sql.control().is_none() || (text == "BEGIN") != self.server_has_transaction;
        let runs = is_valid
            && matches!(
                fault,
                Fault::None | Fault::ResponseLost | Fault::CancelledAfter
            );
        let (commits_before, has_committed) = (self.contract.commits, runs && self.execute(text));
        let is_connected = matches!(fault, Fault::None | Fault::Busy | Fault::Aborts);
        if !matches!(fault, Fault::None | Fault::Busy) {
            self.end_on_server(text != "ROLLBACK");
        }
        let server = TransactionState::known(self.server_has_transaction);
        let error = match fault {
            Fault::None if is_valid => {
                self.contract.succeeded(sql, server);
                let of_next_statement = self
                    .contract
                    .error_of_call(commits_before, refusal(ErrorCode::BUSY));
                assert!(!has_committed || !of_next_statement.is_retryable());
                return true;
            }
            Fault::CancelledBefore | Fault::CancelledAfter => {
                self.contract.cancelled(sql.control().is_none());
                let repeated = self.contract.clone().admit(&Outline::of("COMMIT"));
                assert!(
                    !has_committed
                        || text != "COMMIT"
                        || repeated.is_err_and(|it| !it.is_retryable())
                );
                return false;
            }
            Fault::None | Fault::Aborts => refusal(ErrorCode::FULL),
            Fault::Busy => refusal(ErrorCode::BUSY),
            Fault::NotLeader => refusal(ErrorCode::IOERR_NOT_LEADER),
            _ => Error::ConnectionLost {
                address: String::new(),
                source: std::io::ErrorKind::UnexpectedEof.into(),
            },
        };
        let failure = Failure {
            error,
            was_sent: fault != Fault::NotSent,
            is_partly_committed: false,
            server: is_connected.then_some(server),
        };
        let verdict = self.contract.failed(sql, failure);
        assert!(
            !has_committed
                || matches!(&verdict, Verdict::Fail(it) if it.is_outcome_unknown() && !it.is_retryable())
        );
        match verdict {
            Verdict::Fail(_) => false,
            Verdict::Lost(_) => self
                .contract
                .admit(sql)
                .is_ok_and(|it| it == Admission::Skip),
            Verdict::Repeat(_) => {
                self.server_has_transaction = self.contract.in_transaction();
                self.call(text, Fault::None)
            }
        }
    }

    fn after(&self, who: usize, text: &str, fault: Fault) -> Option<Self> {
        let mut next = self.clone();
        next.contract.callers.current = if self.callers.len() > 1 {
            who as u64 + 1
        } else {
            0
        };
        let succeeds = next.call(text, fault);
        let caller = next.callers.get_mut(who)?;
        assert!(
            !(succeeds && text == "COMMIT" && caller.has_lost_write),
            "{who} commits with {fault:?} in {self:#?}"
        );
        let starts_again = succeeds && caller.is_warned && matches!(text, "BEGIN" | "INSERT");
        caller.has_lost_write &= text != "ROLLBACK" && !starts_again;
        caller.is_warned = caller.has_lost_write && (caller.is_warned || !succeeds);
        caller.has_pending_write |= succeeds && text == "INSERT" && next.server_has_transaction;
        (next.contract.commits, next.contract.callers.current) = (0, 0);
        Some(next)
    }
}

#[test]
fn the_promises_hold_in_every_state() {
    for (owner, callers) in [
        (Owner::Sql, 1),
        (Owner::Handle, 1),
        (Owner::Retry, 1),
        (Owner::Shell, 1),
        (Owner::Relay, 1),
        (Owner::Driver, 1),
        (Owner::Driver, 2),
    ] {
        let first = World {
            contract: Contract::new(owner),
            server_has_transaction: false,
            callers: vec![Caller::default(); callers],
        };
        let (mut seen, mut waiting) = (BTreeSet::new(), vec![first]);
        while let Some(world) = waiting.pop() {
            for text in ["BEGIN", "SELECT", "INSERT", "COMMIT", "ROLLBACK"] {
                let steps =
                    (0..callers).flat_map(|who| FAULTS.map(|fault| world.after(who, text, fault)));
                waiting.extend(steps.flatten().filter(|it| seen.insert(format!("{it:?}"))));
            }
        }
        println!("{owner:?} with {callers}: {} states", seen.len());
        assert!(seen.len() > 10);
    }
}

fn refusal(code: ErrorCode) -> Error {
    Error::Server {
        code,
        message: String::new(),
    }
}

#[test]
fn only_the_error_of_a_statement_hides_the_earlier_commits_of_its_call() {
    let mut contract = Contract::new(Owner::Driver);
    contract.succeeded(&Outline::of("DELETE FROM t"), TransactionState::Idle);
    let address = String::new;
    let failures = [
        Error::ServerLost { address: address() },
        Error::Denied {
            address: address(),
            reason: String::new(),
        },
        Error::TransactionLost {
            reason: String::new(),
            is_failover: false,
        },
        Error::StateLost("its temporary tables are gone"),
        Error::Closed,
        refusal(ErrorCode::BUSY),
    ];
    for failure in failures {
        let error = contract.error_of_call(0, failure);
        assert!(
            matches!(error, Error::PartlyApplied { committed: 1, .. }),
            "{error}"
        );
    }
    assert!(
        contract
            .error_of_call(0, refusal(ErrorCode::CONSTRAINT))
            .is_constraint()
    );
    assert!(matches!(
        contract.error_of_call(1, Error::Closed),
        Error::Closed
    ));
}
