//! Random calls that append to lists and transfer between accounts, and their SQL.
//!
//! Every element is appended once, and every transfer appends an element between its two updates. The final lists
//! therefore show exactly which writes were committed.

use std::cell::Cell;
use std::fmt;

use fastrand::Rng;
use ferrolite_workloads::check::bank::Accounts;
use ferrolite_workloads::ledger;

use crate::clients::{Client, Trait};
use crate::protocol::{Cancel, Kind, Method, Statement};

/// The balances are low, so that some transfers fail halfway.
pub(crate) const ACCOUNTS: Accounts = Accounts {
    count: 5,
    balance: 10,
    overdraft: false,
};
const MAX_AMOUNT: i64 = 5;
/// The number of lists in use at a time.
const ACTIVE_LISTS: i64 = 4;
/// The number of elements after which new lists replace the active ones, so that reads stay short.
const GENERATION: i64 = 400;
const MAX_STEPS: usize = 4;

/// Returns the statements that create the tables and accounts. They can be repeated.
pub(crate) fn schema() -> Vec<String> {
    let tables = [
        "list(key INTEGER PRIMARY KEY, elements TEXT NOT NULL)",
        "account(id INTEGER PRIMARY KEY, balance INTEGER NOT NULL CHECK (balance >= 0))",
        "card(account INTEGER NOT NULL REFERENCES account(id) DEFERRABLE INITIALLY DEFERRED)",
    ];
    let tables = tables.map(|table| format!("CREATE TABLE IF NOT EXISTS {table}"));
    let open = |id| {
        format!(
            "INSERT OR IGNORE INTO account VALUES ({id}, {})",
            ACCOUNTS.balance
        )
    };
    let accounts = (0..ACCOUNTS.count).map(open);
    let ledger = ledger::SCHEMA.map(str::to_owned);
    tables.into_iter().chain(accounts).chain(ledger).collect()
}

/// An element and its list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Append {
    pub(crate) key: i64,
    pub(crate) element: i64,
}

/// A part of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Append(Append),
    /// An append that returns an infinite real, which JSON cannot represent.
    AppendReturningInfinity(Append),
    Read {
        key: i64,
    },
    Transfer {
        from: i64,
        to: i64,
        amount: i64,
        receipt: Append,
    },
    Balances,
    /// The statements of the [`ledger`] transaction with this number.
    Ledger(i64),
    /// A statement that fails, and with it the call.
    Violation,
    /// A statement that makes the commit fail.
    DeferredViolation,
    /// A statement that fails without an effect. The caller continues.
    IgnoredViolation,
    /// A statement that fails and rolls back the transaction. The caller continues.
    IgnoredRollback,
    /// The absence of a script's COMMIT.
    NoCommit,
}

impl Step {
    pub(crate) fn append(self) -> Option<Append> {
        match self {
            Self::Append(append) | Self::AppendReturningInfinity(append) => Some(append),
            Self::Transfer { receipt, .. } => Some(receipt),
            _ => None,
        }
    }

    pub(crate) fn is_read(self) -> bool {
        matches!(self, Self::Read { .. } | Self::Balances)
    }

    fn statements(self) -> Vec<Statement> {
        let append = |Append { key, element }| {
            format!(
                "INSERT INTO list VALUES ({key}, '{element}') \
                 ON CONFLICT(key) DO UPDATE SET elements = elements || ' ' || excluded.elements"
            )
        };
        let add =
            |id, amount| format!("UPDATE account SET balance = balance + {amount} WHERE id = {id}");
        let insert = |how, value| vec![format!("{how} INTO card VALUES ({value})")];
        let (kind, texts) = match self {
            Self::Append(element) => (Kind::Write, vec![append(element)]),
            Self::AppendReturningInfinity(element) => {
                (Kind::Write, vec![append(element) + " RETURNING 9e999"])
            }
            Self::Read { key } => {
                let sql =
                    format!("SELECT coalesce((SELECT elements FROM list WHERE key = {key}), '')");
                (Kind::Read, vec![sql])
            }
            Self::Transfer {
                from,
                to,
                amount,
                receipt,
            } => (
                Kind::Write,
                vec![add(to, amount), append(receipt), add(from, -amount)],
            ),
            Self::Balances => {
                let sql = "SELECT group_concat(balance, ' ') FROM (SELECT balance FROM account ORDER BY id)";
                (Kind::Read, vec![sql.to_owned()])
            }
            Self::Ledger(number) => (Kind::Write, ledger::statements(number)),
            Self::Violation => (Kind::Write, insert("INSERT", "NULL")),
            Self::DeferredViolation => (Kind::Write, insert("INSERT", "-1")),
            Self::IgnoredViolation => (Kind::Ignored, insert("INSERT", "NULL")),
            Self::IgnoredRollback => (Kind::Ignored, insert("INSERT OR ROLLBACK", "NULL")),
            Self::NoCommit => (Kind::Write, Vec::new()),
        };
        texts
            .into_iter()
            .map(|sql| Statement { sql, kind })
            .collect()
    }
}

/// One use of a client's API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) client: Client,
    pub(crate) method: Method,
    pub(crate) steps: Vec<Step>,
    pub(crate) cancel: Option<Cancel>,
}

impl Call {
    pub(crate) fn appends(&self) -> impl Iterator<Item = Append> {
        self.steps.iter().filter_map(|step| step.append())
    }

    pub(crate) fn writes(&self) -> bool {
        self.appends().next().is_some()
    }

    pub(crate) fn statements(&self) -> Vec<Statement> {
        let mut statements: Vec<_> = self
            .steps
            .iter()
            .flat_map(|step| step.statements())
            .collect();
        if self.method == Method::Script {
            let control = |sql: &str| Statement {
                sql: sql.to_owned(),
                kind: Kind::Write,
            };
            statements.insert(0, control("BEGIN IMMEDIATE"));
            if !self.steps.contains(&Step::NoCommit) {
                statements.push(control("COMMIT"));
            }
        }
        statements
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?} {:?}", self.client.name, self.method, self.steps)?;
        match self.cancel {
            Some(cancel) => write!(f, ", cancelled after {cancel:?}"),
            None => Ok(()),
        }
    }
}

/// The generator of calls, which all clients share.
#[derive(Debug, Default)]
pub(crate) struct Workload {
    /// The number of elements so far.
    elements: Cell<i64>,
}

impl Workload {
    pub(crate) fn call(&self, client: Client, rng: &mut Rng) -> Call {
        let method = *rng.choice(&client.methods).unwrap_or(&Method::Statement);
        let steps = match method {
            Method::FollowerRead => vec![self.read(rng)],
            Method::Statement | Method::Prepared | Method::SessionStatement => {
                vec![match rng.u8(..10) {
                    0 => Step::AppendReturningInfinity(self.append(rng)),
                    1..6 => Step::Append(self.append(rng)),
                    _ => self.read(rng),
                }]
            }
            Method::Sequence => (0..MAX_STEPS)
                .map(|_| Step::Append(self.append(rng)))
                .collect(),
            _ => self.transaction(client, method, rng),
        };
        let cancel = match rng.u8(..4) {
            _ if !client.has(Trait::Cancels) => None,
            0 => Some(Cancel::Waits(rng.u32(1..=8))),
            1 => {
                let scale = 1 << rng.u32(..8);
                Some(Cancel::Milliseconds(rng.u64(scale..2 * scale)))
            }
            _ => None,
        };
        Call {
            client,
            method,
            steps,
            cancel,
        }
    }

    /// Returns the steps that read all lists and accounts.
    pub(crate) fn final_reads(&self) -> Vec<Step> {
        let lists = (0..self.first_active_key() + ACTIVE_LISTS).map(|key| Step::Read { key });
        lists.chain([Step::Balances]).collect()
    }

    fn transaction(&self, client: Client, method: Method, rng: &mut Rng) -> Vec<Step> {
        let is_script = method == Method::Script;
        let mut steps = match rng.u8(..3) {
            0 => vec![self.transfer(rng)],
            _ => (0..rng.usize(1..=MAX_STEPS))
                .map(
                    |_| match is_script || client.protocol == "rqlite" || rng.bool() {
                        true => Step::Append(self.append(rng)),
                        false => Step::Read { key: self.key(rng) },
                    },
                )
                .collect(),
        };
        let is_interactive = !is_script && method != Method::Batch;
        // All ledger transactions write one row first. The others may begin with a read, and need not collide.
        if let Some(append) = steps.iter().find_map(|step| step.append())
            && rng.u8(..4) == 0
        {
            steps.insert(0, Step::Ledger(append.element));
        }
        let mistake = match rng.u8(..20) {
            0 => Some(Step::Violation),
            1 => Some(Step::DeferredViolation),
            2 if is_interactive => Some(Step::IgnoredViolation),
            3 if is_interactive && client.has(Trait::TracksTransactions) => {
                Some(Step::IgnoredRollback)
            }
            3 if is_script && client.has(Trait::TracksTransactions) => Some(Step::NoCommit),
            _ => None,
        };
        if let Some(mistake) = mistake {
            steps.insert(rng.usize(..=steps.len()), mistake);
        }
        steps
    }

    fn first_active_key(&self) -> i64 {
        self.elements.get() / GENERATION * ACTIVE_LISTS
    }

    fn key(&self, rng: &mut Rng) -> i64 {
        self.first_active_key() + rng.i64(0..ACTIVE_LISTS)
    }

    fn append(&self, rng: &mut Rng) -> Append {
        self.elements.set(self.elements.get() + 1);
        Append {
            key: self.key(rng),
            element: self.elements.get(),
        }
    }

    fn read(&self, rng: &mut Rng) -> Step {
        match rng.u8(..3) {
            0 => Step::Balances,
            _ => Step::Read { key: self.key(rng) },
        }
    }

    fn transfer(&self, rng: &mut Rng) -> Step {
        let from = rng.i64(0..ACCOUNTS.count);
        Step::Transfer {
            from,
            to: (from + rng.i64(1..ACCOUNTS.count)) % ACCOUNTS.count,
            amount: rng.i64(1..=MAX_AMOUNT),
            receipt: self.append(rng),
        }
    }
}
