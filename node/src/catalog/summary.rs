//! Describes databases without opening them. The leader's file of a closed database is complete, so a few of its pages suffice.
//! An open database is read in the same way, from a snapshot.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_pager::content::{Content, Value, values};
use ferrolite_pager::validate::{self, PageReader};
use ferrolite_pager::{PageFile, is_blank_page};
use ferrolite_sql::PageSnapshot;
use ferrolite_users::Level;
use ferrolite_users::schema::is_internal;
use serde::Serialize;

use crate::error::Error;
use crate::replica::handle::Handle;
use crate::sessions::client_database::wait_until_serving;
use crate::sessions::export::run_blocking;
use crate::sessions::failure::Failure;
use crate::users::Subject;

/// The table in which the clients' `migrate` records its steps. The rowid is the position, and the second column the name.
const MIGRATIONS: &str = "ferrolite_migrations";
const MAX_ROW_BYTES: u64 = 4096;

/// The state and the use of a database. `ferrolite_client::DatabaseSummary` describes the fields.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Summary {
    pub(crate) name: String,
    pub(crate) size_bytes: u64,
    pub(crate) step: Option<u64>,
    pub(crate) step_name: Option<String>,
    pub(crate) reads: u64,
    pub(crate) writes: u64,
    pub(crate) max_bytes: Option<u64>,
    pub(crate) read_only: bool,
}

/// Describes the databases that match `pattern` and that `reader` may read, sorted by name.
pub(crate) async fn summaries(
    handle: &Handle,
    pattern: &str,
    reader: &Subject,
    busy_timeout: Duration,
) -> Result<Vec<Summary>, Failure> {
    wait_until_serving(handle, busy_timeout).await?;
    let term = handle.with_status(|it| it.term);
    let candidates = match pattern.contains(['*', '?']) {
        true => {
            let store = Arc::clone(&handle.store);
            run_blocking(move || store.files.names()).await?
        }
        false => vec![pattern.to_owned()],
    };
    let (pattern, mut names) = (Vec::from_iter(pattern.chars()), Vec::new());
    for name in candidates {
        if matches(&pattern, &name)
            && !is_internal(&name)
            && reader.rights(&name).await.database >= Level::Read
        {
            names.push(name);
        }
    }
    names.sort();
    let own = handle.clone();
    let (summaries, unsettled) = run_blocking(move || {
        let only = (names.len() < 2).then(|| names.first().map_or("", String::as_str));
        let quotas = own.quotas(only)?;
        let (mut summaries, mut unsettled) = (Vec::new(), Vec::new());
        for name in names {
            let Some((size_bytes, step)) = examine(&own, &name)? else {
                continue;
            };
            unsettled.extend(own.registry.get(&name).filter(|it| !it.is_settled()));
            let traffic = own.store.counters.statements.traffic(&name);
            let quota = quotas.get(&name).copied().unwrap_or_default();
            let (step, step_name) = step.unzip();
            summaries.push(Summary {
                name,
                size_bytes,
                step,
                step_name: step_name.flatten(),
                reads: traffic.reads,
                writes: traffic.writes,
                max_bytes: quota.max_bytes,
                read_only: quota.is_read_only,
            });
        }
        Ok::<_, Failure>((summaries, unsettled))
    })
    .await??;
    // As for any read, a quorum must have what was seen, and this node must have led throughout.
    for database in unsettled {
        let committed = database.commits.wait(database.observable()).await;
        committed.map_err(|_| Failure::not_leader())?;
    }
    handle.confirm().await?;
    match handle.with_status(|it| it.serves && it.term == term) {
        true => Ok(summaries),
        false => Err(Failure::not_leader()),
    }
}

/// The number of applied migrations, and the name of the last.
type Step = (u64, Option<String>);

/// Returns the size of a database, and its step unless that is unreadable. Returns `None` if the database has no content.
fn examine(handle: &Handle, name: &str) -> Result<Option<(u64, Option<Step>)>, Error> {
    let page_size = handle.store.page_size;
    let open = handle.registry.get(name);
    // An engine that is closed for an import leaves a file that will be complete in a moment.
    let source = match open.as_ref().map(|it| (it.is_deleted(), it.sql.copy())) {
        Some((true, _)) => return Ok(None),
        Some((_, Ok(snapshot))) => Source::Snapshot(snapshot),
        _ => match handle.store.files.known(name)? {
            Some(file) => Source::File(file),
            None => return Ok(None),
        },
    };
    let pages = Pages { source, page_size };
    let (count, mut first) = (pages.pages(), vec![0; page_size as usize]);
    let is_blank =
        count == 0 || count == 1 && pages.read_page(1, &mut first).is_ok() && is_blank_page(&first);
    let found = (!is_blank).then(|| (u64::from(count) * u64::from(page_size), step(&pages)));
    if open.is_none() && handle.registry.is_open(name) {
        // It was opened meanwhile, so a checkpoint may have changed the file.
        return examine(handle, name);
    }
    Ok(found)
}

fn step(pages: &dyn PageReader) -> Option<Step> {
    let schema = validate::schema(pages).ok()?;
    let Some(table) = schema
        .iter()
        .find(|it| it.kind == "table" && it.name == MIGRATIONS)
    else {
        return Some((0, None));
    };
    let content = Content::open(pages).ok()?;
    let mut rows = content.tree(table.root.try_into().ok()?);
    let (mut count, mut last) = (0, Vec::new());
    while rows.advance().ok()? {
        count += 1;
        last = rows.gather(MAX_ROW_BYTES).unwrap_or_default();
    }
    let name = match values(&last).as_deref() {
        Ok([_, Value::Text(name), ..]) => Some(String::from_utf8_lossy(name).into_owned()),
        _ => None,
    };
    Some((count, name))
}

#[derive(Debug)]
struct Pages {
    source: Source,
    page_size: u32,
}

#[derive(Debug)]
enum Source {
    Snapshot(PageSnapshot),
    File(Arc<PageFile>),
}

impl PageReader for Pages {
    fn page_size(&self) -> u32 {
        self.page_size
    }

    fn pages(&self) -> u32 {
        match &self.source {
            Source::Snapshot(snapshot) => snapshot.pages(),
            Source::File(file) => file.pages().unwrap_or(0),
        }
    }

    fn read_page(&self, page_no: u32, page: &mut [u8]) -> io::Result<()> {
        let at = u64::from(page_no.saturating_sub(1)) * u64::from(self.page_size);
        match &self.source {
            Source::Snapshot(snapshot) => snapshot.read(page_no, page).map_err(io::Error::other),
            Source::File(file) => file.read_at(at, page).map(drop),
        }
    }
}

/// Whether a name matches a pattern in which `*` stands for any text, and `?` for one character.
fn matches(pattern: &[char], name: &str) -> bool {
    let (mut pattern, mut rest) = (pattern, name.chars());
    // After a mismatch, only the last star has to take another character.
    let mut star = None;
    loop {
        match pattern {
            ['*', tail @ ..] => (pattern, star) = (tail, Some((tail, rest.clone()))),
            [wanted, tail @ ..]
                if rest
                    .next()
                    .is_some_and(|it| *wanted == '?' || it == *wanted) =>
            {
                pattern = tail
            }
            [] if rest.as_str().is_empty() => return true,
            _ => match &mut star {
                Some((tail, from)) if !from.as_str().is_empty() => {
                    from.next();
                    (pattern, rest) = (*tail, from.clone());
                }
                _ => return false,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns() {
        for (pattern, name, expected) in [
            ("shop_*", "shop_", true),
            ("shop_*", "shop_12", true),
            ("shop_*", "shop", false),
            ("shop_*", "Shop_1", false),
            ("*_eu", "a_eu_eu", true),
            ("*_eu", "a_eu_us", false),
            ("s*p*1", "shop_p_11", true),
            ("caf?", "café", true),
            ("caf?", "caf", false),
            ("shop", "shops", false),
            ("**", "", true),
            ("", "a", false),
        ] {
            let found = matches(&Vec::from_iter(pattern.chars()), name);
            assert_eq!(found, expected, "{pattern} {name}");
        }
    }
}
