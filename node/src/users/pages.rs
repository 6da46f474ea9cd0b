//! The pages of the users database as last loaded. Comparing them with a new snapshot gives the rows that have changed, whatever SQL
//! has changed them, in time that depends only on the written pages.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use ferrolite_sql::rows::{self, Event, Kind, Reader, State, Transaction};
use ferrolite_sql::{Error, PageSnapshot};
use ferrolite_users::schema::COLUMNS;

use super::rows::{Change, Field, ROW_FIELDS, Row};

/// A page, or why it is unreadable. A corrupt page matters only if a table needs it.
type Page = Result<Arc<[u8]>, String>;

/// See the [module](self). The default is a database without pages.
#[derive(Debug, Default)]
pub(super) struct Pages {
    images: Vec<Page>,
    reader: Reader,
}

/// The loaded pages, of which some are replaced.
struct Version<'a> {
    images: &'a [Page],
    replaced: &'a BTreeMap<u32, Page>,
    pages: u32,
}

impl State for Version<'_> {
    fn pages(&self) -> u32 {
        self.pages
    }

    fn page(&self, number: u32) -> io::Result<Arc<[u8]>> {
        let page = self
            .replaced
            .get(&number)
            .or_else(|| self.images.get(position(number)));
        page.ok_or(io::ErrorKind::NotFound)?
            .clone()
            .map_err(io::Error::other)
    }
}

fn position(number: u32) -> usize {
    (number as usize).wrapping_sub(1)
}

impl Pages {
    /// Advances to a snapshot, and returns the changes. Of the loaded pages, only the `written` ones may differ in it, or any if those
    /// are unknown. Blocks on the disk.
    ///
    /// Fails if a table is missing or unreadable, and if the definition of a loaded table has changed. A new load is needed then.
    pub(super) fn advance(
        mut self,
        snapshot: &PageSnapshot,
        page_bytes: usize,
        written: Option<Vec<u32>>,
    ) -> Result<(Self, Vec<Change>), Error> {
        let (loaded, pages) = (
            u32::try_from(self.images.len()).unwrap_or(u32::MAX),
            snapshot.pages(),
        );
        let suspects = written.unwrap_or_else(|| (1..=loaded).collect());
        let mut replaced = BTreeMap::new();
        for number in suspects
            .into_iter()
            .filter(|it| *it <= pages)
            .chain(loaded.saturating_add(1)..=pages)
        {
            let mut bytes = vec![0; page_bytes];
            let read = snapshot
                .read(number, &mut bytes)
                .map_err(|it| it.to_string());
            let page = read.map(|()| bytes.into());
            if page.is_err() || self.images.get(position(number)) != Some(&page) {
                replaced.insert(number, page);
            }
        }
        let images = &self.images;
        let transaction = Transaction {
            before: &Version {
                images,
                replaced: &BTreeMap::new(),
                pages: loaded,
            },
            after: &Version {
                images,
                replaced: &replaced,
                pages,
            },
            changed: &Vec::from_iter(replaced.keys().copied()),
        };
        let changes = match replaced.is_empty() && pages == loaded {
            true => Vec::new(),
            false => changes(&mut self.reader, &transaction)?,
        };
        self.images.resize(pages as usize, Err(String::new()));
        for (number, page) in replaced {
            if let Some(image) = self.images.get_mut(position(number)) {
                *image = page;
            }
        }
        Ok((self, changes))
    }
}

/// The removed rows come first, because a transaction can move a name from one row to another.
fn changes(reader: &mut Reader, transaction: &Transaction<'_>) -> Result<Vec<Change>, Error> {
    let (mut removed, mut added, mut tables) = (Vec::new(), Vec::new(), Vec::new());
    reader.read(transaction, &mut |event| {
        match event {
            Event::Row(change) => {
                removed.extend(row(change.table, change.before)?.map(Change::Removed));
                added.extend(row(change.table, change.after)?.map(Change::Added));
            }
            Event::Definition(it) if it.kind == Kind::Table => {
                tables.push(it.name.to_ascii_lowercase())
            }
            Event::Definition(_) => {}
            _ => return Err(Error::Refused("too many rows have changed".to_owned())),
        }
        Ok(())
    })?;
    // A client may have created the database without any tables.
    if !tables.is_empty() {
        if transaction.before.pages() > 0 {
            return Err(Error::Refused("a table has changed".to_owned()));
        }
        if let Some((name, _)) = COLUMNS
            .iter()
            .find(|(name, _)| tables.iter().all(|it| it != name))
        {
            return Err(Error::Refused(format!("no such table: {name}")));
        }
    }
    removed.append(&mut added);
    Ok(removed)
}

/// Selects the columns of a row, unless it belongs to another table.
fn row(table: &rows::Table, row: Option<rows::Row<'_>>) -> Result<Option<Row>, Error> {
    let known = COLUMNS
        .iter()
        .find(|(name, _)| table.name.eq_ignore_ascii_case(name));
    let Some(((name, columns), row)) = known.zip(row) else {
        return Ok(None);
    };
    let mut fields = Vec::with_capacity(ROW_FIELDS);
    fields.push(Field::Text((*name).to_owned()));
    for column in *columns {
        let found = table
            .columns
            .iter()
            .zip(row.values)
            .find(|(it, _)| it.name.eq_ignore_ascii_case(column));
        let (_, value) =
            found.ok_or_else(|| Error::Refused(format!("no such column: {name}.{column}")))?;
        fields.push(Field::from(*value));
    }
    fields.resize(ROW_FIELDS, Field::Null);
    Ok(Some(fields))
}
