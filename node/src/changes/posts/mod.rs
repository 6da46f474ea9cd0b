//! Changes that are posted to a URL, as rqlite does it: its CDC.
//!
//! The leader posts, and only it. Each transaction is one message, and messages go in their order: what the receiver does not take is sent
//! again, with growing pauses. Nobody waits for that; what the receiver lacks is kept as long as [any changes](crate::journal) are. How far it
//! is stands in a replicated database, so the next leader goes on there, and may repeat the last of them.

mod config;
mod payload;

use std::time::Duration;

use ferrolite_wire::changes::{Changes, Position};
use ferrolite_wire::{ChangesFrom, ErrorCode, Value};
use tokio::sync::watch;
use tokio::time::Instant;

pub use self::config::Posts;
use self::payload::Message;
use super::{Feed, Filter, Wish, first, follow};
use crate::replica::handle::Handle;
use crate::sessions::client_database::ClientDatabase;
use crate::sessions::failure::Failure;
use crate::sessions::queries::query;

/// How far each receiver is.
const TABLE: &str =
    "CREATE TABLE IF NOT EXISTS posted (service TEXT NOT NULL PRIMARY KEY, position TEXT NOT NULL)";
/// Before it is looked again whether there is a database, and a leader.
const PAUSE: Duration = Duration::from_secs(1);
/// How often the position is noted where nothing is posted: each note is a write itself.
const QUIET: Duration = Duration::from_secs(600);
/// How long the position may take to be written.
const PATIENCE: Duration = Duration::from_secs(5);
/// A transaction with more than about so many changes is posted in several messages.
const MOST_CHANGES: usize = 500_000;

/// Waits until all is posted that is committed from now on, if this node leads: `begun` says whether it has begun to post.
pub(crate) async fn until_begun(handle: &Handle, begun: Option<watch::Receiver<bool>>) {
    let Some(mut begun) = begun.filter(|_| handle.status.borrow().leads) else {
        return;
    };
    let is_begun = begun.wait_for(|has_begun| *has_begun);
    if tokio::time::timeout(PATIENCE, is_begun).await.is_err() {
        log::warn!("changes are not posted yet, and what is written now may never be");
    }
}

/// Posts for as long as the node runs, whenever it leads. Says when it has `begun`.
pub(crate) async fn run(handle: Handle, posts: Posts, begun: watch::Sender<bool>) {
    let webhook = &handle.journal.webhook;
    webhook.update(|state| state.database.clone_from(&posts.database));
    webhook.set_behind(None);
    let sender = match payload::Sender::new(&posts) {
        Ok(sender) => sender,
        Err(error) => {
            log::error!(error:%; "changes cannot be posted");
            return;
        }
    };
    let mut said = String::new();
    loop {
        let mut status = handle.status.clone();
        if status.wait_for(|status| status.serves).await.is_err() || handle.journal.is_ending() {
            return;
        }
        let mut posting = Posting {
            handle: &handle,
            posts: &posts,
            sender: &sender,
            begun: &begun,
            position: None,
            noted: None,
            noted_at: Instant::now(),
            has_posted: false,
        };
        if let Err(failure) = posting.run().await
            && !failure.is_of_leadership()
            && !handle.journal.is_ending()
            && said != failure.message
        {
            log::warn!(reason = failure.message; "changes cannot be posted now");
            said = failure.message;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The posts of a node while it leads.
struct Posting<'p> {
    handle: &'p Handle,
    posts: &'p Posts,
    sender: &'p payload::Sender,
    begun: &'p watch::Sender<bool>,
    /// Up to where the receiver has everything.
    position: Option<Position>,
    /// The same, as the next leader will know it.
    noted: Option<Position>,
    noted_at: Instant,
    /// Something was posted since.
    has_posted: bool,
}

impl Posting<'_> {
    async fn run(&mut self) -> Result<(), Failure> {
        let from = self.begin().await?;
        self.begun.send_replace(true);
        let mut feed = match self.feed(from).await {
            Err(failure) if failure.code == ErrorCode::RANGE_CHANGES => {
                log::error!(reason = failure.message; "changes were not posted in time, and are gone; the oldest that are kept come next");
                self.feed(ChangesFrom::First).await?
            }
            feed => feed?,
        };
        let mut messages: Vec<Message> = Vec::new();
        loop {
            let told = feed.next().await?;
            for some in told.changes {
                self.gather(&mut messages, Changes::decode(&some)?).await?;
            }
            // One of which more is to come waits for that.
            let ends = messages.last().is_none_or(|last| last.is_whole);
            let open = if ends { None } else { messages.pop() };
            self.post(&messages).await?;
            messages = open.into_iter().collect();
            let pause = match self.has_posted {
                true => self.posts.note_every,
                false => self.posts.note_every.max(QUIET),
            };
            if self.noted_at.elapsed() >= pause {
                self.note().await?;
            }
            if !self.handle.status.borrow().serves {
                return Ok(());
            }
        }
    }

    /// Where the receiver goes on. A new one begins now, and that is noted before anything else: the next leader is to begin there, too.
    async fn begin(&mut self) -> Result<ChangesFrom, Failure> {
        self.noted = self.known().await?;
        self.position = self.noted;
        if let Some(position) = self.position {
            return Ok(ChangesFrom::After(position));
        }
        let now = Position::after(self.handle.committed());
        self.position = Some(now);
        self.note().await?;
        if first(self.handle, &self.posts.database).await?.is_some() {
            return Ok(ChangesFrom::After(now));
        }
        // Before there is a database, so that its first changes come as well.
        follow(self.handle, &self.posts.database).await?;
        Ok(ChangesFrom::First)
    }

    async fn feed(&self, from: ChangesFrom) -> Result<Feed, Failure> {
        let wish = Wish {
            name: self.posts.database.clone(),
            from,
            until_now: false,
            filter: Filter::default(),
            may_switch: true,
        };
        Feed::begin(self.handle, wish).await
    }

    /// Adds changes to the messages, and posts those that are whole once there are enough.
    async fn gather(&mut self, messages: &mut Vec<Message>, some: Changes) -> Result<(), Failure> {
        if some.changes.is_empty() {
            if messages.is_empty() {
                self.position = self.position.max(Some(some.position()));
            }
            return Ok(());
        }
        match messages.last_mut() {
            Some(last) if last.index == some.index && last.len() < MOST_CHANGES => last.add(some),
            _ => {
                let is_cut = messages.last().is_some_and(|last| !last.is_whole);
                if is_cut || messages.len() >= self.posts.batch {
                    self.post(messages).await?;
                    messages.clear();
                }
                messages.push(Message::new(some));
            }
        }
        Ok(())
    }

    /// Posts messages, as many at once as the receiver wants.
    async fn post(&mut self, messages: &[Message]) -> Result<(), Failure> {
        for batch in messages.chunks(self.posts.batch.max(1)) {
            let Some(last) = batch.last() else {
                continue;
            };
            if let Some(body) = payload::envelope(self.posts, self.handle.id, batch) {
                self.send(&body).await?;
                self.has_posted = true;
            }
            if last.is_whole {
                self.position = Some(Position::after(last.index));
            }
        }
        Ok(())
    }

    /// Sends until the receiver has it, or this node leads no more.
    async fn send(&self, body: &str) -> Result<(), Failure> {
        let mut pause = self.posts.least_pause;
        let mut attempts: u64 = 0;
        while let Err(reason) = self.sender.send(body).await {
            attempts += 1;
            if self.posts.attempts.is_some_and(|most| attempts > most) {
                log::error!(reason, attempts; "changes are given up that the receiver does not take");
                return Ok(());
            }
            if attempts == 1 {
                log::warn!(reason; "changes could not be posted; they are sent again");
            }
            tokio::time::sleep(pause).await;
            if !self.handle.status.borrow().serves || self.handle.journal.is_ending() {
                return Err(Failure::not_leader());
            }
            if self.posts.grows {
                pause = (pause * 2).min(self.posts.most_pause);
            }
        }
        if attempts > 0 {
            log::info!(attempts; "the receiver takes changes again");
        }
        Ok(())
    }

    fn switch(&self) -> ClientDatabase {
        super::switch(self.handle)
    }

    /// Up to where the receiver has everything, as was noted last.
    async fn known(&self) -> Result<Option<Position>, Failure> {
        let mut switch = self.switch();
        switch.exec_text(TABLE, Vec::new()).await?;
        let read = "SELECT position FROM posted WHERE service = ?";
        let service = Value::Text(self.posts.service.clone());
        let rows = query(&mut switch, read, vec![service]).await?;
        let position = rows.into_iter().flatten().next();
        Ok(match position {
            Some(Value::Text(position)) => position.parse().ok(),
            _ => None,
        })
    }

    async fn note(&mut self) -> Result<(), Failure> {
        self.noted_at = Instant::now();
        self.has_posted = false;
        let Some(position) = self.position.filter(|_| self.position != self.noted) else {
            return Ok(());
        };
        let write = "INSERT OR REPLACE INTO posted VALUES (?, ?)";
        let service = Value::Text(self.posts.service.clone());
        let position_text = Value::Text(position.to_string());
        self.switch()
            .exec_text(write, vec![service, position_text])
            .await?;
        self.noted = Some(position);
        Ok(())
    }
}
