//! The schema (section 2.6): the table at page 1, whose rows name the roots of all other trees.

use super::page_usage::PageUsage;
use super::tree;
use super::utf8;
use crate::content::Encoding;
use crate::error::Error;
use crate::format::{TreeKind, record};

/// Most bytes of a schema row that are looked at. The root page comes before the SQL, behind two names.
const MAX_ROW_BYTES: usize = 1 << 20;
/// Most bytes of all names and statements that [`entries`] collects.
const MAX_SCHEMA_BYTES: usize = 64 << 20;

/// A row of the schema: a table, an index, a view or a trigger.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SchemaEntry {
    /// `table`, `index`, `view` or `trigger`.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// The table it belongs to; a table's own name.
    pub table: String,
    /// Where its tree begins; 0 for what has none, as a view or a virtual table.
    pub root: i64,
    /// The statement that made it; `None` for an index that a constraint has made, and for a statement beyond a MiB.
    pub sql: Option<String>,
}

/// A root, and the schema page that names it.
struct Root {
    page: u32,
    from: u32,
    /// What the tree has to be, if the row says it: a table may be without row ids, and is an index tree then.
    kind: Option<TreeKind>,
    /// The table's name, if its texts are to be looked at.
    table: Option<String>,
}

/// Walks the schema and all the trees that it names.
pub(super) fn walk(usage: &mut PageUsage<'_>) -> Result<(), Error> {
    let mut roots = Vec::new();
    let encoding = Encoding::of(&usage.header);
    tree::walk(usage, 1, 1, Some(TreeKind::Table), &mut |usage, row| {
        let whole = tree::gather(usage, row, MAX_ROW_BYTES)?;
        match read(&whole, row.payload.total) {
            Ok(entry) if entry.root == 0 => {}
            // Each tree has a page of its own, so no sound schema needs more memory than that.
            Ok(_) if roots.len() >= usage.pages as usize => {
                usage.problem(row.page, "the schema names more trees than there are pages");
            }
            Ok(entry) => {
                let is_index = encoding.read_lossy(entry.kind) == "index";
                let wants_texts = !is_index && usage.texts.is_some();
                roots.push(Root {
                    page: u32::try_from(entry.root).unwrap_or_default(),
                    from: row.page,
                    kind: is_index.then_some(TreeKind::Index),
                    table: wants_texts.then(|| encoding.read_lossy(entry.name).into_owned()),
                });
            }
            Err(description) => usage.problem(row.page, description),
        }
        Ok(())
    })?;
    let largest = roots.iter().map(|root| root.page).max().unwrap_or(1);
    if usage.header.is_auto_vacuum() && usage.header.largest_root_page != largest {
        let said = usage.header.largest_root_page;
        usage.problem(
            1,
            format!("the largest root page is {largest}, the header says {said}"),
        );
    }
    for root in roots {
        tree::walk(
            usage,
            root.page,
            root.from,
            root.kind,
            &mut |usage, row| match &root.table {
                Some(table) => utf8::check_row(usage, table, row),
                None => Ok(()),
            },
        )?;
    }
    Ok(())
}

/// The rows of the schema, in their order.
pub(super) fn entries(usage: &mut PageUsage<'_>) -> Result<Vec<SchemaEntry>, Error> {
    let mut entries = Vec::new();
    let mut bytes = 0;
    let encoding = Encoding::of(&usage.header);
    let text = |bytes: &[u8]| encoding.read_lossy(bytes).into_owned();
    tree::walk(usage, 1, 1, Some(TreeKind::Table), &mut |usage, row| {
        let whole = tree::gather(usage, row, MAX_ROW_BYTES)?;
        bytes += whole.len();
        match read(&whole, row.payload.total) {
            Ok(entry) if bytes <= MAX_SCHEMA_BYTES => {
                let entry = SchemaEntry {
                    kind: text(entry.kind),
                    name: text(entry.name),
                    table: text(entry.table),
                    root: entry.root,
                    sql: entry.sql.map(text),
                };
                entries.push((row.key, entry));
            }
            Ok(_) => {}
            Err(description) => usage.problem(row.page, description),
        }
        Ok(())
    })?;
    // The leaves are not walked in their order.
    entries.sort_by_key(|(row_id, _)| *row_id);
    Ok(entries.into_iter().map(|(_, entry)| entry).collect())
}

/// The values of a row.
struct Entry<'a> {
    kind: &'a [u8],
    name: &'a [u8],
    table: &'a [u8],
    root: i64,
    sql: Option<&'a [u8]>,
}

/// Takes a row apart, of which there may be more than these bytes.
fn read(row: &[u8], total: u64) -> Result<Entry<'_>, &'static str> {
    let mut values: [Option<(u64, &[u8])>; 5] = [None; 5];
    let mut count = 0;
    record::columns(row, total, |number, serial_type, place| {
        count = number + 1;
        let place = usize::try_from(place.start)
            .ok()
            .zip(usize::try_from(place.end).ok());
        let bytes = place.and_then(|(begin, end)| row.get(begin..end));
        if let (Some(value), Some(bytes)) = (values.get_mut(number), bytes) {
            *value = Some((serial_type, bytes));
        }
    })?;
    if count != values.len() {
        return Err("a row of the schema does not have five columns");
    }
    let [kind, name, table, root, sql] = values;
    let (Some((_, kind)), Some((_, name)), Some((_, table)), Some((root_type, root))) =
        (kind, name, table, root)
    else {
        return Err("a row of the schema has names without end");
    };
    let root = match (root_type, record::integer(root_type, root)) {
        (0, _) => 0,
        (_, Some(root)) => root,
        (_, None) => return Err("a row of the schema has a root page that is no number"),
    };
    Ok(Entry {
        kind,
        name,
        table,
        root,
        // NULL has type 0.
        sql: sql.filter(|(kind, _)| *kind != 0).map(|(_, sql)| sql),
    })
}
