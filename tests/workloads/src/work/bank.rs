//! The bank workload: transfers between accounts, and reads of all accounts.
//!
//! A transfer is either a transaction that reads and rewrites both balances, which exposes lost updates, or one
//! statement that changes both rows and must be rolled back completely if the second row would be overdrawn. The
//! accounts are read either in one statement or one by one in a transaction, which exposes unstable snapshots.

use super::Workload;
use crate::check::Violation;
use crate::check::bank::{Accounts, Request, Response, check};
use crate::connection::{Connection, Failure};
use crate::history::History;
use crate::transaction::{Abort, Begin, Transaction, TransactionMode, failing_at_last};
use crate::value::Value;

pub(crate) const CREATE: &str = "CREATE TABLE IF NOT EXISTS bank_account\
    (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL CHECK (balance >= 0))";
pub(crate) const OPEN: &str = "INSERT OR IGNORE INTO bank_account(id, balance) VALUES (?, ?)";
pub(crate) const READ: &str = "SELECT balance FROM bank_account WHERE id = ?";
pub(crate) const READ_ALL: &str = "SELECT id, balance FROM bank_account ORDER BY id";
pub(crate) const WRITE: &str = "UPDATE bank_account SET balance = ? WHERE id = ?";
pub(crate) const TRANSFER: &str = "UPDATE bank_account SET balance = balance + CASE id WHEN ? THEN ? ELSE ? END \
    WHERE id IN (?, ?)";

/// The maximum amount of a transfer.
const MAX_AMOUNT: i64 = 5;

/// Transfers between accounts.
#[derive(Debug)]
pub struct Bank {
    accounts: Accounts,
    history: History<Request, Response>,
}

impl Default for Bank {
    fn default() -> Self {
        Self {
            accounts: Accounts {
                count: 8,
                balance: 10,
                overdraft: false,
            },
            history: History::default(),
        }
    }
}

impl Bank {
    async fn transfer<C: Connection>(
        connection: &mut C,
        (from, to, amount): (i64, i64, i64),
        mode: TransactionMode,
    ) -> Result<Response, Abort> {
        let mut transaction = Transaction::begin(connection, mode).await?;
        if mode.begin == Begin::Autocommit {
            let params = [from, -amount, amount, from, to].map(Value::from);
            let changed = transaction.execute(TRANSFER, &params).await?;
            if changed != 2 {
                return Err(Abort::unexpected(format!(
                    "{changed} accounts were changed"
                )));
            }
            transaction.end().await?;
            return Ok(Response::Transferred);
        }
        for (account, change) in [(from, -amount), (to, amount)] {
            let balance = balance(transaction.query(READ, &[account.into()]).await?)?;
            if balance + change < 0 {
                return Err(transaction.rollback("not enough money").await);
            }
            let params = [balance + change, account].map(Value::from);
            let changed = transaction.execute(WRITE, &params).await?;
            if changed != 1 {
                return Err(Abort::unexpected(format!(
                    "{changed} accounts were changed"
                )));
            }
        }
        transaction.end().await?;
        Ok(Response::Transferred)
    }

    async fn read<C: Connection>(
        &self,
        connection: &mut C,
        mode: TransactionMode,
    ) -> Result<Response, Abort> {
        let mut transaction = Transaction::begin(connection, mode).await?;
        let mut balances = Vec::new();
        if mode.begin == Begin::Autocommit {
            for row in transaction.query(READ_ALL, &[]).await? {
                match row.as_slice() {
                    [Value::Integer(id), Value::Integer(balance)] => balances.push((*id, *balance)),
                    other => {
                        return Err(Abort::unexpected(format!("a row of accounts is {other:?}")));
                    }
                }
            }
        } else {
            for id in 0..self.accounts.count {
                balances.push((id, balance(transaction.query(READ, &[id.into()]).await?)?));
            }
        }
        transaction.end().await?;
        Ok(Response::Balances(balances))
    }
}

fn balance(rows: Vec<Vec<Value>>) -> Result<i64, Abort> {
    match rows
        .iter()
        .map(Vec::as_slice)
        .collect::<Vec<_>>()
        .as_slice()
    {
        [[Value::Integer(balance)]] => Ok(*balance),
        other => Err(Abort::unexpected(format!(
            "an account's balance is {other:?}"
        ))),
    }
}

impl Workload for Bank {
    type Request = Request;
    type Response = Response;
    const HALF_DONE: &'static str = concat!(
        "UPDATE bank_account SET balance = balance + ",
        failing_at_last!("id" of "bank_account")
    );

    fn history(&self) -> &History<Request, Response> {
        &self.history
    }

    async fn setup<C: Connection>(&self, connection: &mut C) -> Result<(), Failure> {
        connection.execute(CREATE, &[]).await?;
        for id in 0..self.accounts.count {
            let params = [id, self.accounts.balance].map(Value::from);
            connection.execute(OPEN, &params).await?;
        }
        Ok(())
    }

    fn plan(&self, rng: &mut fastrand::Rng) -> (Request, TransactionMode) {
        let mode = TransactionMode::any(rng);
        if rng.u8(..3) == 0 {
            return (Request::Read, mode);
        }
        let count = self.accounts.count;
        let from = rng.i64(0..count);
        let to = (from + rng.i64(1..count)) % count;
        let amount = rng.i64(1..=MAX_AMOUNT);
        (Request::Transfer { from, to, amount }, mode)
    }

    fn last(&self) -> Vec<Request> {
        vec![Request::Read]
    }

    async fn attempt<C: Connection>(
        &self,
        connection: &mut C,
        request: &mut Request,
        mode: TransactionMode,
    ) -> Result<Response, Abort> {
        match *request {
            Request::Transfer { from, to, amount } => {
                Self::transfer(connection, (from, to, amount), mode).await
            }
            Request::Read => self.read(connection, mode).await,
        }
    }

    fn check_history(&self) -> Result<(), Violation> {
        self.history
            .with(|operations| check(self.accounts, operations))
    }
}
