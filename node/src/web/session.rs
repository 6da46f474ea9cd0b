//! The implementation of [`ferrolite_http::Session`] on the session API.

use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ferrolite_http::{
    AccessLevel, Column, Description, ExecSummary, Failure, Interrupter, Permit, ReadConsistency,
    ResultHeader, Rows, Session, Statement,
};
use ferrolite_sql::Columns;
use ferrolite_sql_text::settings::ForeignKeyActions;
use ferrolite_users::Level;
use ferrolite_wire::ErrorCode;
use ferrolite_wire::outcome::Ticket;
use tokio::task::coop::consume_budget;

use super::missing_table;
use super::permit::level;
use super::pool::{Pool, PooledSession};
use crate::context::Context;
use crate::sessions::client_database::{ClientDatabase, Create, OpenOptions};
use crate::sessions::failure;
use crate::sessions::interrupts::Interrupts;
use crate::sessions::result_set::{self, FiniteResultSet, Part, ResultSet};
use crate::sessions::staleness::Staleness;
use crate::sessions::streaming::{Client, RowFormat};
use crate::sessions::text::{Text, explains, has_tail};
use crate::users::Subject;

/// An HTTP session. On drop it returns to the [`Pool`] if it can be reused.
pub(super) struct WebSession {
    /// None once it is dropped.
    kept: Option<PooledSession>,
    pool: Arc<Pool>,
    /// A statement is running, or was cancelled while it ran.
    is_busy: bool,
    /// The fatal error after which no statement may run.
    ended: Option<Failure>,
    /// The ticket of the current request, until it is tracked.
    ticket: Option<Ticket>,
    /// The next statement runs without foreign keys.
    skips_foreign_keys: bool,
}

/// A longer error message is truncated. It can quote SQL or a value, and a response can repeat it for each statement.
const MAX_MESSAGE_BYTES: usize = 64 << 10;

/// Converts a failure for the HTTP crate.
pub(super) fn http_failure(failure: failure::Failure) -> Failure {
    Failure::new(
        failure.code,
        failure::truncated(failure.message, MAX_MESSAGE_BYTES),
    )
}

pub(super) fn check_name(name: &str) -> Result<(), Failure> {
    crate::catalog::check_name(name).map_err(http_failure)
}

pub(super) fn staleness(reads: ReadConsistency) -> Option<Staleness> {
    match reads {
        ReadConsistency::Newest => None,
        ReadConsistency::Any => Some(Staleness::Unlimited),
        ReadConsistency::Within(bound) => Some(Staleness::Within(bound)),
    }
}

impl PooledSession {
    /// Runs the following statements for the holder of `permit`.
    fn assign(&mut self, permit: &Permit) {
        if self.database.user() != permit.user() {
            let description = |user| format!("the user {user:?} over HTTP");
            self.database.list_as(permit.user().map(description));
            self.database.set_user(permit.user().cloned());
        }
        self.database.set_access(level(permit.rights()));
        let subject = permit.extension::<Subject>();
        self.database.set_read_rights(subject.map(|it| it as _));
        self.database.keep_pass(true);
        self.database.may_have_lost_name = permit.may_have_lost_name();
        self.permit = permit.clone();
    }
}

impl WebSession {
    pub(super) async fn open(
        context: &Context,
        pool: &Arc<Pool>,
        permit: &Permit,
        name: &str,
        reads: ReadConsistency,
    ) -> Result<Self, Failure> {
        if level(permit.rights()) < Level::Read {
            return Err(Failure::new(ErrorCode::AUTH, "not authorized"));
        }
        let staleness = staleness(reads);
        let mut kept = match pool.take(name) {
            Some(kept) => kept,
            None => {
                check_name(name)?;
                let begun = Self::begin(context, pool, permit, name, staleness).await;
                begun.map_err(http_failure)?
            }
        };
        kept.database.set_staleness(staleness);
        kept.database
            .set_foreign_key_actions(ForeignKeyActions::Refuse);
        kept.assign(permit);
        Ok(Self {
            kept: Some(kept),
            pool: Arc::clone(pool),
            is_busy: false,
            ended: None,
            ticket: None,
            skips_foreign_keys: false,
        })
    }

    async fn begin(
        context: &Context,
        pool: &Arc<Pool>,
        permit: &Permit,
        name: &str,
        staleness: Option<Staleness>,
    ) -> Result<PooledSession, failure::Failure> {
        let interrupts = Arc::new(Interrupts::observed_by(Arc::<Pool>::downgrade(pool)));
        let options = OpenOptions {
            name,
            level: level(permit.rights()),
            staleness,
            busy_timeout: context.settings().busy_timeout,
            interrupts: Arc::clone(&interrupts),
        };
        let database = ClientDatabase::open(&context.handle, options, Create::OnWrite).await?;
        Ok(PooledSession {
            database,
            interrupts,
            permit: permit.clone(),
            last_columns: LastColumns::default(),
        })
    }

    /// Prepares the database for `sql`, with the lower of `extent` and the permit's access level.
    fn database_for(
        &mut self,
        sql: &str,
        extent: AccessLevel,
    ) -> Result<&mut ClientDatabase, Failure> {
        let permitted = self.kept.as_ref().map(|kept| level(kept.permit.rights()));
        let database = self.database()?;
        database.note_statement(sql);
        database.set_access(permitted.unwrap_or_default().min(match extent {
            AccessLevel::Reads => Level::Read,
            AccessLevel::Writes => Level::Write,
            AccessLevel::Replaces => Level::Admin,
        }));
        Ok(database)
    }

    fn database(&mut self) -> Result<&mut ClientDatabase, Failure> {
        if let Some(ended) = &self.ended {
            return Err(ended.clone());
        }
        let kept = self.kept.as_mut();
        let kept = kept.ok_or_else(|| http_failure(failure::Failure::engine_failed()))?;
        Ok(&mut kept.database)
    }

    /// Converts a failure, and remembers it if it is fatal: the client's next statements would be meant for a lost
    /// transaction.
    async fn note(&mut self, mut failure: failure::Failure) -> Failure {
        if let Some(kept) = &self.kept {
            failure = kept.database.explain(failure);
            if failure.message == failure::WRITE_DENIED && kept.permit.rights().write {
                "attempt to write a readonly database: the request or its transaction is read-only"
                    .clone_into(&mut failure.message);
            }
        }
        let ends = failure.close;
        if !ends && let Some(kept) = &mut self.kept {
            Box::pin(missing_table::add_hint(kept, &mut failure)).await;
        }
        let failure = http_failure(failure);
        if ends {
            self.ended = Some(failure.clone());
        }
        failure
    }
}

impl Drop for WebSession {
    fn drop(&mut self) {
        let Some(mut kept) = self.kept.take() else {
            return;
        };
        kept.database.keep_pass(false);
        kept.database.end_tracking();
        if !self.is_busy && self.ended.is_none() && kept.database.reset_for_reuse() {
            self.pool.keep(kept);
        } else {
            // Interrupts a statement that is still running.
            kept.interrupts.client_gone();
        }
    }
}

/// The columns of a session's latest result, and their form for the HTTP crate. A repeated statement does not copy them again.
#[derive(Default)]
pub(super) struct LastColumns(Option<(Weak<Columns>, Arc<[Column]>)>);

impl LastColumns {
    /// An idle session keeps no longer description.
    const MAX_BYTES: usize = 4 << 10;

    /// Converts a result header for the HTTP crate.
    fn head(&mut self, head: &result_set::ResultHeader, explains: bool) -> ResultHeader {
        let columns = match &self.0 {
            Some((known, columns)) if known.as_ptr() == Arc::as_ptr(&head.columns) => {
                Arc::clone(columns)
            }
            _ => self.convert(&head.columns),
        };
        ResultHeader {
            columns,
            is_readonly: head.only_reads,
            is_explain: explains,
        }
    }

    fn convert(&mut self, source: &Arc<Columns>) -> Arc<[Column]> {
        let mut bytes = 0;
        let columns = source
            .names
            .iter()
            .zip(&source.declared)
            .zip(&source.tables);
        let columns = columns.map(|((name, declared), table)| {
            let texts = declared.iter().chain(table).chain([name]);
            bytes += size_of::<Column>() + texts.map(String::len).sum::<usize>();
            Column {
                name: name.clone(),
                declared: declared.clone(),
                table: table.clone(),
            }
        });
        let columns: Arc<[Column]> = columns.collect();
        self.0 = (bytes <= Self::MAX_BYTES).then(|| (Arc::downgrade(source), Arc::clone(&columns)));
        columns
    }
}

/// Forwards a result to the HTTP crate's row sink.
struct Reader<'r, R> {
    rows: &'r mut R,
    explains: bool,
    last_columns: LastColumns,
    done: Option<result_set::ExecSummary>,
}

impl<R: Rows, F: RowFormat<Part = Part>> Client<F> for Reader<'_, R> {
    async fn take(&mut self, part: Part) -> Result<(), failure::Failure> {
        if let Some(found) = &part.head {
            self.rows
                .begin(&self.last_columns.head(found, self.explains));
        }
        self.done = part.done;
        if part.values.is_empty() {
            return Ok(());
        }
        let taken = self.rows.take(part.values).await;
        taken.map_err(|refused| failure::Failure::new(refused.code, refused.message))
    }
}

impl Session for WebSession {
    async fn run(
        &mut self,
        statement: Statement,
        rows: &mut impl Rows,
    ) -> Result<ExecSummary, Failure> {
        let Statement {
            sql,
            at,
            parameters,
            extent,
            alone,
        } = statement;
        // Small statements never wait, so a long batch would otherwise not notice a revocation.
        consume_budget().await;
        self.database()?;
        if let Some(ticket) = self.ticket {
            self.database()?.track(ticket).map_err(http_failure)?;
            self.ticket = None;
        }
        if let Some(kept) = &self.kept {
            kept.interrupts.forget();
        }
        let rest = sql.get(at..).unwrap_or_default();
        let mut reader = Reader {
            rows,
            explains: explains(rest),
            last_columns: (self.kept.as_mut()).map_or_else(LastColumns::default, |it| {
                std::mem::take(&mut it.last_columns)
            }),
            done: None,
        };
        let text = Text::sql(Arc::clone(&sql), at);
        // Remains set if this future is dropped.
        self.is_busy = true;
        let skips_foreign_keys = std::mem::take(&mut self.skips_foreign_keys);
        let database = self.database_for(rest, extent)?;
        let ran = async {
            database.leave_placeholder_for(&text).await?;
            if alone {
                database.expect_alone(&text).await?;
            }
            // A session that replaces this one refuses the actions instead.
            if skips_foreign_keys && let Ok(session) = database.session() {
                session.skips_foreign_keys = true;
            }
            if reader.rows.accepts_infinity() {
                database
                    .query::<ResultSet>(text, parameters, &mut reader)
                    .await
            } else {
                database
                    .query::<FiniteResultSet>(text, parameters, &mut reader)
                    .await
            }
        };
        let ran = ran.await;
        if skips_foreign_keys && let Ok(session) = database.session() {
            session.skips_foreign_keys = false;
        }
        self.is_busy = false;
        if let Some(kept) = &mut self.kept {
            kept.last_columns = reader.last_columns;
        }
        if let Err(failure) = ran {
            return Err(self.note(failure).await);
        }
        let done = reader.done.ok_or_else(|| {
            Failure::new(
                ErrorCode::INTERNAL,
                "the statement returned an incomplete result",
            )
        })?;
        let end = at + done.end;
        Ok(ExecSummary {
            changes: u64::try_from(done.effect.rows_affected).unwrap_or(0),
            last_rowid: done.effect.last_insert_id,
            parameters: done.parameters,
            next: has_tail(&sql, end).then_some(end),
        })
    }

    async fn describe(&mut self, sql: &str) -> Result<Description, Failure> {
        let text = Text::sql(sql, 0);
        self.is_busy = true;
        let database = self.database_for(sql, AccessLevel::Reads)?;
        let described = async {
            database.leave_placeholder_for(&text).await?;
            database.describe(&text).await
        };
        let described = described.await;
        self.is_busy = false;
        let (found, end) = match described {
            Ok(described) => described,
            Err(failure) => return Err(self.note(failure).await),
        };
        Ok(Description {
            head: LastColumns::default().head(&found, explains(sql)),
            next: has_tail(sql, end).then_some(end),
        })
    }

    fn renew(&mut self, permit: &Permit) {
        if let Some(kept) = &mut self.kept {
            kept.assign(permit);
        }
    }

    async fn prepare_to_write(&mut self) -> Result<(), Failure> {
        if let Some(kept) = &self.kept {
            kept.interrupts.forget();
        }
        self.database()?.admit_writes().await.map_err(http_failure)
    }

    /// Unlike the PRAGMA, this leaves the session reusable.
    async fn set_busy_timeout(&mut self, timeout: Duration) -> Result<(), Failure> {
        self.database()?.set_busy_timeout(timeout);
        Ok(())
    }

    fn set_foreign_key_actions(&mut self, actions: ForeignKeyActions) {
        self.skips_foreign_keys = false;
        if let Some(kept) = &mut self.kept {
            kept.database.set_foreign_key_actions(actions);
        }
    }

    fn skip_foreign_keys(&mut self) {
        self.skips_foreign_keys = true;
    }

    fn suspend(&mut self) {
        if let Some(kept) = &mut self.kept {
            kept.database.keep_pass(false);
            kept.database.end_tracking();
        }
    }

    fn set_ticket(&mut self, ticket: Option<Ticket>) {
        self.ticket = ticket;
    }

    fn in_transaction(&self) -> bool {
        let kept = self.kept.as_ref();
        kept.is_some_and(|kept| kept.database.in_transaction())
    }

    fn contention(&self) -> Box<dyn Fn() -> bool + Send + Sync> {
        let locked = self
            .kept
            .as_ref()
            .and_then(|kept| kept.database.keeps_write_lock_of());
        let locked = locked.as_ref().map(Arc::downgrade).unwrap_or_default();
        Box::new(move || {
            locked
                .upgrade()
                .is_some_and(|it| it.sql.write_queue().waiting() > 0)
        })
    }

    fn termination(&self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let interrupts = self.kept.as_ref().map(|kept| Arc::clone(&kept.interrupts));
        Box::pin(async move { interrupts.unwrap_or_default().ended().await })
    }

    fn interrupter(&self) -> Interrupter {
        let interrupts = self.kept.as_ref().map(|kept| Arc::clone(&kept.interrupts));
        Arc::new(move || {
            if let Some(interrupts) = &interrupts {
                interrupts.request();
            }
        })
    }
}
