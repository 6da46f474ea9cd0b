//! A database whose transactions are decoded, and a replica to which the events are applied.

use std::cell::Cell;
use std::fmt::Write as _;
use std::io;
use std::sync::Arc;

use ferrolite_pager::{PageFile, blank_page};
use ferrolite_sql::rows::{Change, Definition, Event, Kind, Reader, Row, State, Transaction};
use ferrolite_sql::{Database, Error, Session, Step, ValueRef};
use ferrolite_wal::view::{NoPages, WalView};

#[derive(Clone, Default)]
pub struct Pages(Vec<Arc<[u8]>>, Cell<usize>);

impl Pages {
    pub fn new(bytes: &[u8], page_size: usize) -> Self {
        let pages = bytes.chunks_exact(page_size).map(Arc::from);
        Self(pages.collect(), Cell::default())
    }
}

/// Returns the events of a transaction that has written all pages.
pub fn events(mut reader: Reader, before: &Pages, after: &Pages) -> Vec<String> {
    let changed: Vec<u32> = (1..=before.pages().max(after.pages())).collect();
    let transaction = Transaction {
        before,
        after,
        changed: &changed,
    };
    let mut events = Vec::new();
    let read = reader.read::<Error>(&transaction, &mut |event| {
        events.push(describe(&event));
        Ok(())
    });
    read.unwrap();
    events
}

impl State for Pages {
    fn pages(&self) -> u32 {
        u32::try_from(self.0.len()).unwrap()
    }

    fn page(&self, number: u32) -> io::Result<Arc<[u8]>> {
        self.1.set(self.1.get() + 1);
        let page = self.0.get(number as usize - 1);
        page.cloned().ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

struct Opened {
    _directory: tempfile::TempDir,
    session: Session,
}

impl Opened {
    fn new(page_size: u32) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let file = Arc::new(PageFile::open(&directory.path().join("a")).unwrap());
        let view = Arc::new(WalView::new(page_size, 1 << 30, Box::new(NoPages)));
        let database = Database::open("a", file, view).unwrap();
        Self {
            session: database.connect().unwrap(),
            _directory: directory,
        }
    }

    /// Runs a statement. Returns its rows and the pages that it committed.
    fn run(
        &mut self,
        sql: &str,
        values: &[ValueRef<'_>],
    ) -> Result<(Vec<String>, Option<Committed>), Error> {
        let session = &mut self.session;
        let mut rows = Vec::new();
        let ran = session.prepare(sql).and_then(|statement| {
            let mut statement = statement.unwrap();
            statement.bind(values.iter().copied())?;
            if session.lacks_write_lock(&statement) {
                let lock = session.database().write_queue().try_take().unwrap();
                session.take_write_lock(lock);
            }
            while session.step(&mut statement)? == Step::Row {
                rows.push(shown(&statement.row().collect::<Vec<_>>()));
            }
            Ok(())
        });
        let view = Arc::clone(session.database().view());
        let mut committed = None;
        session.settle(|transaction| {
            let pages = view.pages_of(&transaction).map(|page| {
                let page = page.unwrap();
                (page.page_no, page.image.as_ref().into())
            });
            committed = Some((transaction.db_size, pages.collect()));
        });
        ran.map(|()| (rows, committed))
    }

    fn all(&mut self, sql: &str) -> Vec<String> {
        self.run(sql, &[]).unwrap().0
    }
}

type Committed = (u32, Vec<(u32, Arc<[u8]>)>);

pub struct Replicated {
    page_size: u32,
    source: Opened,
    pages: Pages,
    reader: Reader,
    copy: Opened,
    events: Vec<String>,
    /// The number of pages read to decode the last transaction. `written` is the number of pages that it wrote.
    pub read: usize,
    pub written: usize,
}

/// Formats values as SQL literals.
fn shown(values: &[ValueRef<'_>]) -> String {
    let mut text = String::new();
    for (nth, value) in values.iter().enumerate() {
        let separator = if nth == 0 { "" } else { "|" };
        match value {
            ValueRef::Null => write!(text, "{separator}NULL"),
            ValueRef::Integer(value) => write!(text, "{separator}{value}"),
            ValueRef::Real(value) => write!(text, "{separator}{value:?}"),
            ValueRef::Text(value) => write!(text, "{separator}'{value}'"),
            ValueRef::Blob(value) => {
                let digits = value.iter().flat_map(|byte| [byte >> 4, byte & 15]);
                let hex: String = digits
                    .filter_map(|digit| char::from_digit(digit.into(), 16))
                    .collect();
                write!(text, "{separator}x'{hex}'")
            }
        }
        .unwrap();
    }
    text
}

fn describe(event: &Event<'_>) -> String {
    let change = match event {
        Event::Definition(definition) => return definition.statement.clone(),
        Event::Row(change) => change,
        other => return format!("{other:?}"),
    };
    let row = change.before.or(change.after).unwrap();
    let id = row.row_id.map_or_else(String::new, |id| format!(" {id}"));
    let (table, row) = (&change.table.name, |row: Row<'_>| shown(row.values));
    match (change.before, change.after) {
        (Some(before), Some(after)) => format!("={table}{id}: {} -> {}", row(before), row(after)),
        (Some(before), None) => format!("-{table}{id}: {}", row(before)),
        (_, after) => format!("+{table}{id}: {}", row(after.unwrap())),
    }
}

impl Replicated {
    pub fn new(page_size: u32) -> Self {
        Self {
            page_size,
            source: Opened::new(page_size),
            pages: Pages(vec![blank_page(page_size).into()], Cell::default()),
            reader: Reader::new(),
            copy: Opened::new(page_size),
            events: Vec::new(),
            read: 0,
            written: 0,
        }
    }

    /// Runs a statement that must succeed. If it ends a transaction, the replica is updated.
    pub fn run(&mut self, sql: &str) {
        self.attempt(sql)
            .unwrap_or_else(|error| panic!("{sql}: {error}"));
    }

    /// Runs statements in one transaction.
    pub fn commit(&mut self, script: &str) {
        for sql in format!("BEGIN; {script}; COMMIT").split(';') {
            self.run(sql);
        }
    }

    pub fn rows_of_copy(&mut self, sql: &str) -> Vec<String> {
        self.copy.all(sql)
    }

    /// Runs a statement that may fail.
    pub fn attempt(&mut self, sql: &str) -> Result<(), Error> {
        let (_, committed) = self.source.run(sql, &[])?;
        if let Some(committed) = committed {
            self.follow(committed, sql);
        }
        Ok(())
    }

    pub fn rows(&mut self, sql: &str) -> Vec<String> {
        self.source.all(sql)
    }

    /// Returns the rows of a query that may fail.
    pub fn rows_of(&mut self, sql: &str) -> Result<Vec<String>, Error> {
        Ok(self.source.run(sql, &[])?.0)
    }

    fn follow(&mut self, (db_size, pages): Committed, sql: &str) {
        let mut after = self.pages.clone();
        let blank: Arc<[u8]> = vec![0; self.page_size as usize].into();
        after.0.resize(db_size as usize, blank);
        let mut changed = Vec::new();
        for (number, page) in pages {
            if let Some(place) = after.0.get_mut(number as usize - 1) {
                *place = page;
            }
            changed.push(number);
        }
        changed.sort_unstable();
        let transaction = Transaction {
            before: &self.pages,
            after: &after,
            changed: &changed,
        };
        self.copy.run("BEGIN", &[]).unwrap();
        let (copy, events) = (&mut self.copy, &mut self.events);
        let read = self.reader.read::<Error>(&transaction, &mut |event| {
            events.push(describe(&event));
            let applied = match &event {
                Event::Definition(definition) => define(copy, definition),
                Event::Row(change) => apply(copy, change),
                _ => panic!("{event:?}"),
            };
            applied.unwrap_or_else(|error| panic!("{event:?} of {sql}: {error}"));
            Ok(())
        });
        read.unwrap_or_else(|error| panic!("{sql}: {error}"));
        self.copy.run("COMMIT", &[]).unwrap();
        self.written = changed.len();
        self.read = self.pages.1.take() + after.1.take();
        self.pages = after;
    }

    /// Returns the events since the last call, and asserts that both databases have the same content.
    pub fn events(&mut self) -> Vec<String> {
        self.compare();
        std::mem::take(&mut self.events)
    }

    pub fn compare(&mut self) {
        for query in [
            "SELECT type, name, tbl_name, replace(replace(sql, ' ', ''), '\"', '') FROM sqlite_schema \
             WHERE type != 'trigger' AND name NOT LIKE 'sqlite_%' ORDER BY 1, 2",
            "SELECT * FROM sqlite_sequence ORDER BY 1",
            "PRAGMA user_version",
            "PRAGMA application_id",
        ] {
            let [source, copy] = [&mut self.source, &mut self.copy]
                .map(|it| it.run(query, &[]).map(|it| it.0).unwrap_or_default());
            assert_eq!(source, copy, "{query}");
        }
        let tables = "SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0 AND name NOT LIKE 'sqlite_%'";
        for table in self.source.all(tables) {
            let table = table.trim_matches('\'').replace('"', "\"\"");
            let columns = format!("SELECT name, type, pk FROM pragma_table_xinfo('{table}')");
            assert_eq!(
                self.source.all(&columns),
                self.copy.all(&columns),
                "{table}"
            );
            let has_row_ids = self
                .source
                .run(&format!("SELECT rowid FROM \"{table}\""), &[]);
            let row_id = if has_row_ids.is_ok() { "rowid, " } else { "" };
            let rows = format!("SELECT {row_id}* FROM \"{table}\"");
            let (mut source, mut copy) = (self.source.all(&rows), self.copy.all(&rows));
            source.sort_unstable();
            copy.sort_unstable();
            assert!(source == copy, "{table}: {source:#?} != {copy:#?}");
        }
    }

    /// Returns the events that a new reader reports for the whole database.
    pub fn all_from_nothing(&self) -> Vec<String> {
        events(Reader::new(), &Pages::default(), &self.pages)
    }

    /// Returns the same events from a reader that is limited to `max_ranges` ranges of rows.
    pub fn up_to(&self, max_ranges: usize) -> Vec<String> {
        let reader = Reader::new().with_max_ranges(max_ranges);
        events(reader, &Pages::default(), &self.pages)
    }

    pub fn reset_reader(&mut self) {
        self.reader = Reader::new();
    }
}

fn define(copy: &mut Opened, definition: &Definition) -> Result<(), Error> {
    if definition.kind == Kind::Trigger {
        return Ok(());
    }
    copy.run(&definition.statement, &[]).map(drop)
}

/// Deletes the old row and inserts the new one.
fn apply(copy: &mut Opened, change: &Change<'_>) -> Result<(), Error> {
    let table = change.table.name.replace('"', "\"\"");
    let name = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
    if let Some(row) = change.before {
        let columns = change.table.columns.iter().zip(row.values);
        let key = columns.filter(|(column, _)| column.key.is_some());
        let (names, values): (Vec<_>, Vec<_>) = match row.row_id {
            Some(id) => (vec!["rowid = ?".to_owned()], vec![ValueRef::Integer(id)]),
            None => key
                .map(|(column, value)| (format!("{} = ?", name(&column.name)), *value))
                .unzip(),
        };
        let delete = format!("DELETE FROM \"{table}\" WHERE {}", names.join(" AND "));
        copy.run(&delete, &values)?;
    }
    if let Some(row) = change.after {
        let columns = change.table.columns.iter().zip(row.values);
        let written = columns.filter(|(column, _)| !column.is_generated && !column.is_row_id);
        let id = row
            .row_id
            .map(|id| ("rowid".to_owned(), ValueRef::Integer(id)));
        let written = written.map(|(column, value)| (name(&column.name), *value));
        let (names, values): (Vec<_>, Vec<_>) = id.into_iter().chain(written).unzip();
        let marks = vec!["?"; names.len()].join(", ");
        let names = names.join(", ");
        let insert = format!("INSERT OR REPLACE INTO \"{table}\"({names}) VALUES ({marks})");
        copy.run(&insert, &values)?;
    }
    Ok(())
}
