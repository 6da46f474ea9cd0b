//! The rows of `dbstat`: one for each page of each b-tree, or one for each b-tree.

use std::sync::Arc;

use ferrolite_pager::format::{RawHeader, TreePage};
use ferrolite_sql_bytecode::pagers::pager_of;
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::{budget, transaction};
use ferrolite_sql_syntax::ast::visit::refuse;
use limbo_core::{Connection, LimboError, MAIN_DB_ID, Pager, TEMP_DB_ID, Value};

use super::rowid_parents::read;
use super::schema_functions::{Arguments, Rows};

pub(super) const NAME: &str = "dbstat";
pub(super) const COLUMNS: &[&str] = &[
    "name",
    "path",
    "pageno",
    "pagetype",
    "ncell",
    "payload",
    "unused",
    "mx_payload",
    "pgoffset",
    "pgsize",
];

/// A longer path proves a cycle: no b-tree has 32 levels.
const MAX_PATH_BYTES: usize = 32 * 5;
/// The size of the link at the start of an overflow page.
const LINK_BYTES: u64 = 4;

/// A page that has yet to be visited.
struct Pending {
    number: u32,
    path: String,
    /// The position in a chain of overflow pages, and the payload from there on.
    overflow: Option<(u32, u64)>,
}

/// The sums over one or more pages.
#[derive(Default)]
struct Usage {
    pages: u64,
    cells: u64,
    payload: u64,
    unused: u64,
    max_payload: u64,
}

pub(super) struct Scan {
    pager: Arc<Pager>,
    page_bytes: u32,
    usable_bytes: u32,
    is_aggregate: bool,
    /// The names and root pages of the remaining b-trees, with the next one last.
    trees: Vec<(String, u32)>,
    name: String,
    pending: Vec<Pending>,
}

fn unreadable(number: u32) -> LimboError {
    LimboError::InternalError(format!("dbstat cannot read page {number}"))
}

impl Scan {
    pub(super) fn new(
        connection: &Arc<Connection>,
        requested: &Arguments,
        is_aggregate: bool,
    ) -> Result<Self> {
        let schema = requested
            .schema
            .as_deref()
            .unwrap_or("main")
            .to_ascii_lowercase();
        let id = match schema.as_str() {
            "main" => MAIN_DB_ID,
            "temp" => TEMP_DB_ID,
            _ => return refuse(format!("no such schema: {schema}")),
        };
        let mut trees = vec![("sqlite_schema".to_owned(), 1)];
        let sql = format!("SELECT name, rootpage FROM {schema}.sqlite_schema WHERE rootpage > 0");
        let mut query = transaction::part(connection, &sql)?;
        query.run_with_row_callback(|row| {
            let root = row
                .get_value(1)
                .as_int()
                .and_then(|it| u32::try_from(it).ok());
            trees.extend(root.map(|root| (row.get_value(0).to_string(), root)));
            Ok(())
        })?;
        if id == TEMP_DB_ID && trees.len() == 1 {
            trees.clear();
        }
        trees.retain(|(name, _)| {
            requested
                .about
                .as_ref()
                .is_none_or(|it| it.trim_end().eq_ignore_ascii_case(name.trim_end()))
        });
        trees.reverse();
        let pager = pager_of(
            query.get_program(),
            if trees.is_empty() { MAIN_DB_ID } else { id },
        )?;
        let pager = pager.ok_or_else(|| unreadable(1))?;
        let sizes = read(&pager, 1, |page| {
            let header = RawHeader::new(page.as_ptr());
            Some(header.page_size()).zip(
                header
                    .page_size()
                    .checked_sub(header.reserved_bytes().into()),
            )
        });
        let (page_bytes, usable_bytes) = sizes.ok_or_else(|| unreadable(1))?;
        Ok(Self {
            pager,
            page_bytes,
            usable_bytes,
            is_aggregate,
            trees,
            name: String::new(),
            pending: Vec::new(),
        })
    }

    /// Adds a page to `usage`, and queues those that it refers to. Returns its path and its type.
    fn visit(&mut self, page: Pending, usage: &mut Usage) -> Result<(String, &'static str)> {
        budget::check_interrupt()?;
        let Pending {
            number,
            path,
            overflow,
        } = page;
        usage.pages += 1;
        if let Some((position, rest)) = overflow {
            let capacity = u64::from(self.usable_bytes) - LINK_BYTES;
            usage.payload += rest.min(capacity);
            usage.unused += capacity.saturating_sub(rest);
            let shown = format!("{path}{position:06x}");
            if rest > capacity {
                // Sums need no page numbers.
                let next = match self.is_aggregate {
                    true => Some(number),
                    false => read(&self.pager, number.into(), |it| {
                        it.as_ptr().first_chunk().copied().map(u32::from_be_bytes)
                    }),
                };
                let number = next
                    .filter(|it| *it > 0)
                    .ok_or_else(|| unreadable(number))?;
                self.pending.push(Pending {
                    number,
                    path,
                    overflow: Some((position + 1, rest - capacity)),
                });
            }
            return Ok((shown, "overflow"));
        }
        let usable = self.usable_bytes as usize;
        let parsed = read(&self.pager, number.into(), |it| {
            TreePage::parse(it.as_ptr().get(..usable)?, number).ok()
        });
        let tree = parsed
            .filter(|_| path.len() <= MAX_PATH_BYTES)
            .ok_or_else(|| unreadable(number))?;
        usage.cells += tree.cells.len() as u64;
        usage.unused += usable.saturating_sub(tree.used_bytes(number)) as u64;
        let child = |nth: usize, number| Pending {
            number,
            path: format!("{path}{nth:03x}/"),
            overflow: None,
        };
        self.pending
            .extend(tree.last_child.map(|it| child(tree.cells.len(), it)));
        for (nth, cell) in tree.cells.iter().enumerate().rev() {
            self.pending.extend(cell.child.map(|it| child(nth, it)));
            if let Some(payload) = &cell.payload {
                let local = payload.local.len() as u64;
                usage.payload += local;
                usage.max_payload = usage.max_payload.max(payload.total);
                self.pending.extend(payload.overflow.map(|number| Pending {
                    number,
                    path: format!("{path}{nth:03x}+"),
                    overflow: Some((0, payload.total - local)),
                }));
            }
        }
        Ok((path, if tree.is_leaf { "leaf" } else { "internal" }))
    }
}

impl Rows for Scan {
    fn next(&mut self) -> Result<Option<Vec<Value>>> {
        if self.pending.is_empty() {
            let Some((name, number)) = self.trees.pop() else {
                return Ok(None);
            };
            self.name = name;
            self.pending.push(Pending {
                number,
                path: "/".to_owned(),
                overflow: None,
            });
        }
        let integer = |it: u64| Value::from_i64(it.cast_signed());
        let (mut usage, page_bytes, mut single) =
            (Usage::default(), u64::from(self.page_bytes), None);
        while single.is_none()
            && let Some(page) = self.pending.pop()
        {
            let number = u64::from(page.number);
            let (path, kind) = self.visit(page, &mut usage)?;
            single = (!self.is_aggregate).then(|| {
                [
                    Value::from_text(path),
                    integer(number),
                    Value::from_text(kind),
                    integer(number.saturating_sub(1) * page_bytes),
                ]
            });
        }
        let [path, number, kind, offset] =
            single.unwrap_or([Value::Null, integer(usage.pages), Value::Null, Value::Null]);
        let mut row = vec![Value::from_text(self.name.clone()), path, number, kind];
        row.extend([usage.cells, usage.payload, usage.unused, usage.max_payload].map(integer));
        row.extend([offset, integer(usage.pages * page_bytes)]);
        Ok(Some(row))
    }
}
