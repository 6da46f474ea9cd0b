//! Benchmark of row change extraction.
//!
//! `cargo run --release -p ferrolite-pager --example changes_speed -- [MIB]` builds a database of ten tables in memory
//! (256 MiB by default) and changes one row in each of several leaves. Each transaction is read once and changes a new
//! random set of leaves.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::{self, Cursor};
use std::sync::Arc;
use std::time::Instant;

use ferrolite_pager::changes::{ChangeCache, Changes, State, Transaction};
use ferrolite_pager::content::{Builder, Kind, Settings, Value, encode};

const PAGE_BYTES: usize = 4096;
const TABLES: usize = 10;
const ROW_BYTES: usize = 100;
const TRANSACTIONS: u32 = 20_000;

/// A database with some pages overridden.
struct Pages<'p> {
    all: &'p [Arc<[u8]>],
    changed: BTreeMap<u32, Arc<[u8]>>,
}

impl State for Pages<'_> {
    fn pages(&self) -> u32 {
        u32::try_from(self.all.len()).unwrap_or(u32::MAX)
    }

    fn page(&self, number: u32) -> io::Result<Arc<[u8]>> {
        let page = self.changed.get(&number);
        let page = page.or_else(|| self.all.get(number as usize - 1));
        page.cloned().ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

fn database(mib: usize) -> Result<Vec<Arc<[u8]>>, Box<dyn Error>> {
    let mut builder = Builder::new(Cursor::new(Vec::new()), u32::try_from(PAGE_BYTES)?)?;
    let mut roots = Vec::new();
    let mut record = Vec::new();
    encode(&[Value::Null, Value::Blob(&[7; ROW_BYTES])], &mut record);
    for _ in 0..TABLES {
        let mut tree = builder.tree(Kind::Table);
        for row in 0..(mib << 20) / TABLES / (ROW_BYTES + 8) {
            tree.push(Some(i64::try_from(row)?), &record)?;
        }
        roots.push(tree.finish()?);
    }
    let schema = roots.iter().map(|root| {
        let mut row = [
            "table",
            "t",
            "t",
            "",
            "CREATE TABLE t(id INTEGER PRIMARY KEY, a)",
        ]
        .map(|text| Value::Text(text.as_bytes()));
        row[3] = Value::Integer((*root).into());
        row
    });
    let file = builder.finish(schema, &Settings::default())?.into_inner();
    Ok(file.chunks_exact(PAGE_BYTES).map(Arc::from).collect())
}

fn main() -> Result<(), Box<dyn Error>> {
    let mib = std::env::args().nth(1).map_or(Ok(256), |mib| mib.parse())?;
    let all = database(mib)?;
    let leaves: Vec<u32> = (1..)
        .zip(&all)
        .skip(1)
        .filter(|(_, page)| page.first() == Some(&13))
        .map(|(number, _)| number)
        .collect();
    println!("{} pages, {} of them leaves", all.len(), leaves.len());
    let mut known = ChangeCache::default();
    let before = Pages {
        all: &all,
        changed: BTreeMap::new(),
    };
    let mut place = 0_usize;
    for count in [1, 2, 5, 10] {
        let (mut found, mut time) = (0, std::time::Duration::ZERO);
        for _ in 0..TRANSACTIONS {
            let mut changed = BTreeMap::new();
            while changed.len() < count {
                place = (place + 7_919) % leaves.len();
                let leaf = leaves.get(place).copied().unwrap_or_default();
                let mut page = all.get(leaf as usize - 1).ok_or("no such page")?.to_vec();
                // The last byte of the first row.
                if let Some(byte) = page.last_mut() {
                    *byte ^= 1;
                }
                changed.insert(leaf, page.into());
            }
            let numbers: Vec<u32> = changed.keys().copied().collect();
            let after = Pages { all: &all, changed };
            let begin = Instant::now();
            let transaction = Transaction {
                before: &before,
                after: &after,
                changed: &numbers,
            };
            let changes = Changes::new(transaction, &mut known)?;
            for root in changes.touched() {
                found += changes.rows(Some(root), Some(root), 100)?.changed().count();
            }
            time += begin.elapsed();
        }
        let micros = time.as_secs_f64() * 1e6 / f64::from(TRANSACTIONS);
        println!("{count:2} leaves: {micros:.1} µs a transaction ({found} rows)");
    }
    let begin = Instant::now();
    let changed: Vec<u32> = (1..=before.pages()).collect();
    let transaction = Transaction {
        before: &before,
        after: &before,
        changed: &changed,
    };
    let changes = Changes::new(transaction, &mut known)?;
    for root in changes.touched() {
        changes.rows(Some(root), Some(root), 100)?;
    }
    println!("all pages: {:.2} s", begin.elapsed().as_secs_f64());
    Ok(())
}
