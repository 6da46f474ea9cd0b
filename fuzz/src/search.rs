//! Full-text and spatial indexes, on a store in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrolite_search::memory::MemoryStore;
use ferrolite_search::{
    Change, Constraint, Direction, Error, OnConflict, Operator, Order, Query, Result, Role,
    Slicing, Table, Target, Value, ValueRef, Writer,
};

use crate::tape::Tape;

pub(crate) const TARGETS: &[(&str, crate::Target)] = &[
    ("search_index", search_index),
    ("search_query", search_query),
];

/// Far more work than any input needs. Reaching it means that a loop does not end.
const WORK_LIMIT: usize = 2_000_000_000;

type Command = (&'static str, ValueRef<'static>);

const SMALL_LEAVES: Command = ("pgsz", ValueRef::Integer(32));
const MERGE: Command = ("merge", ValueRef::Integer(-2));
const OPTIMIZE: Command = ("optimize", ValueRef::Null);

/// Tables, with the commands that an input can run on them.
const TABLES: &[(&str, &[Command])] = &[
    ("fts5(a, b, prefix=2)", &[SMALL_LEAVES, MERGE, OPTIMIZE]),
    (
        "fts5(a, b, detail=column)",
        &[SMALL_LEAVES, MERGE, OPTIMIZE],
    ),
    (
        "fts5(a, detail=none, columnsize=0)",
        &[SMALL_LEAVES, MERGE, OPTIMIZE],
    ),
    (
        "fts5(a, content='', contentless_delete=1)",
        &[SMALL_LEAVES, MERGE, OPTIMIZE],
    ),
    (
        "fts5(a)",
        &[SMALL_LEAVES, MERGE, ("secure-delete", ValueRef::Integer(1))],
    ),
    (
        "fts4(a, b, prefix=2, order=desc)",
        &[("merge=1,2", ValueRef::Null), OPTIMIZE],
    ),
    ("fts3(a)", &[OPTIMIZE]),
    ("rtree(id, a, b, c, d)", &[]),
];

/// One virtual table in an open transaction.
struct Index {
    store: MemoryStore,
    table: Arc<dyn Table>,
    writer: Box<dyn Writer>,
}

impl Index {
    fn create(module: &str) -> Option<Self> {
        let mut store = MemoryStore::default();
        store.work_limit.set(Some(WORK_LIMIT));
        let table = store
            .create_virtual_table(&format!("CREATE VIRTUAL TABLE t USING {module}"))
            .ok()?;
        let writer = Arc::clone(&table).writer()?;
        Some(Self {
            store,
            table,
            writer,
        })
    }

    fn handle(&self) -> Option<usize> {
        self.table
            .columns()
            .iter()
            .position(|it| it.role == Role::Handle)
    }

    fn insert<'a>(&mut self, rowid: ValueRef<'_>, value: impl Fn(Role) -> ValueRef<'a>) -> Result {
        let columns = self.table.columns().iter();
        let values = columns.map(|it| match (it.hidden, it.role) {
            (true, Role::Data | Role::Rowid) => ValueRef::Null,
            _ => value(it.role),
        });
        let change = Change::Insert {
            rowid,
            values: &values.collect::<Vec<_>>(),
            on_conflict: OnConflict::Replace,
            slicing: Slicing::Whole,
        };
        self.writer.apply(&self.store, &change).map(drop)
    }

    /// Inserts or replaces a row that has `text` in every column. An R*Tree reads its leading number.
    fn put(&mut self, rowid: i64, text: &str) -> Result {
        self.insert(ValueRef::Integer(rowid), |role| match role {
            Role::Data => ValueRef::Text(text),
            Role::Rowid => ValueRef::Integer(rowid),
            _ => ValueRef::Null,
        })
    }

    fn command(&mut self, (name, argument): Command) -> Result {
        self.insert(ValueRef::Null, |role| match role {
            Role::Handle => ValueRef::Text(name),
            Role::Rank => argument,
            _ => ValueRef::Null,
        })
    }

    /// Returns the sorted rowids that match, after reading the columns and auxiliary functions of the first few.
    fn search(&self, text: &str, direction: Direction) -> Result<Vec<i64>> {
        let (column, operator) = self
            .handle()
            .map_or((1, Operator::Equal), |it| (it, Operator::Match));
        let query = Query {
            constraints: &[Constraint {
                target: Target::Column(column),
                operator,
                value: ValueRef::Text(text),
            }],
            order: Some(Order::Rowid(direction)).filter(|order| self.table.can_order(*order)),
        };
        let mut cursor = Arc::clone(&self.table).search(&self.store, &query)?;
        let (zero, mark, three) = (
            ValueRef::Integer(0),
            ValueRef::Text("*"),
            ValueRef::Integer(3),
        );
        let is_fts5 = self.table.functions().contains(&"bm25");
        let mut rowids = Vec::new();
        while let Some(rowid) = cursor.next(&self.store)? {
            rowids.push(rowid);
            if rowids.len() > 3 {
                continue;
            }
            cursor.column(&self.store, 0)?;
            for &name in self.table.functions() {
                let arguments: &[_] = match name {
                    "highlight" => &[zero, mark, mark],
                    "snippet" if is_fts5 => &[zero, mark, mark, mark, three],
                    "matchinfo" => &[ValueRef::Text("pcsxyb")],
                    "snippet" | "offsets" | "bm25" => &[],
                    _ => continue,
                };
                cursor.call(&self.store, name, arguments)?;
            }
        }
        rowids.sort_unstable();
        Ok(rowids)
    }

    /// Runs one random statement. `rows` maps each rowid to the number that its text begins with.
    fn change(
        &mut self,
        tape: &mut Tape<'_>,
        commands: &[Command],
        rows: &mut BTreeMap<i64, u8>,
    ) -> Result {
        let (kind, number) = (tape.byte(), tape.byte());
        let first = i64::from(tape.byte().cast_signed()) << (number % 3 * 28);
        match kind % 8 {
            0..=3 => {
                for rowid in (first..).take(usize::from(kind / 16) + 1) {
                    self.put(
                        rowid,
                        &format!("{} all w{number} all x{}", number % 3, rowid & 7),
                    )?;
                    rows.insert(rowid, number % 3);
                }
            }
            4 | 5 => {
                for (rowid, _) in rows
                    .extract_if(first.., |_, _| true)
                    .take(usize::from(kind / 16))
                {
                    self.writer.apply(&self.store, &Change::Delete { rowid })?;
                }
            }
            _ if commands.is_empty() => {}
            _ => self.command(commands[usize::from(number) % commands.len()])?,
        }
        if kind & 8 == 0 {
            self.writer.flush(&self.store)
        } else {
            Ok(())
        }
    }

    /// Changes or removes one value of a shadow table.
    fn damage(&self, tape: &mut Tape<'_>) {
        let names = self.store.table_names();
        let name = &names[tape.below(names.len())];
        let mut rows = self.store.rows(name).unwrap();
        let nth = tape.below(rows.len().max(1));
        let Some(row) = rows.get_mut(nth) else { return };
        let column = tape.below(row.len());
        match (&mut row[column], tape.byte() % 8) {
            (_, 0) => drop(rows.remove(nth)),
            (Value::Blob(bytes), 1) => bytes.truncate(tape.below(bytes.len() + 1)),
            (Value::Blob(bytes), 2..7) => {
                let at = tape.below(bytes.len() + 1);
                bytes[at..]
                    .iter_mut()
                    .zip(tape.piece(10))
                    .for_each(|(old, new)| *old = *new);
            }
            (value, _) => {
                *value = Value::Integer(
                    i64::from(tape.byte().cast_signed()).rotate_right(tape.byte().into()),
                )
            }
        }
        self.store.set_rows(name, rows).unwrap();
    }
}

/// An index matches a model through changes, rollbacks and merges. After damage, all operations still terminate.
pub fn search_index(data: &[u8]) {
    let tape = &mut Tape::new(data);
    let (module, commands) = TABLES[usize::from(tape.byte()) % TABLES.len()];
    let mut index = Index::create(module).unwrap();
    if let Some(first) = commands.first() {
        index.command(*first).unwrap();
    }
    let mut rows = BTreeMap::new();
    for _ in 0..tape.byte() % 64 {
        index.writer.begin_statement();
        let undo = (tape.byte() % 8 == 7).then(|| (index.store.clone(), rows.clone()));
        index.change(tape, commands, &mut rows).unwrap();
        if let Some((store, before)) = undo {
            index.store.restore(&store);
            index.writer.rollback_statement();
            rows = before;
        }
    }
    index.writer.flush(&index.store).unwrap();
    assert_eq!(index.table.check(&index.store).unwrap(), [""; 0]);
    for (number, direction) in [(0, Direction::Ascending), (1, Direction::Descending)] {
        let expected: Vec<_> = rows
            .keys()
            .copied()
            .filter(|it| rows[it] == number)
            .collect();
        assert_eq!(
            index.search(&number.to_string(), direction).unwrap(),
            expected
        );
    }

    for _ in 0..=tape.byte() % 3 {
        index.damage(tape);
    }
    let terminates = |result: Result| assert!(!matches!(result, Err(Error::Store(_))));
    terminates(index.table.check(&index.store).map(drop));
    for query in ["1", "w* x3", "\"0 all\""] {
        terminates(index.search(query, Direction::Ascending).map(drop));
        terminates(index.search(query, Direction::Descending).map(drop));
    }
    for _ in 0..3 {
        index.writer = Arc::clone(&index.table).writer().unwrap();
        terminates(index.change(tape, commands, &mut rows));
    }
}

/// The lines of the input are a module with its arguments, a query, and documents. They never corrupt an index, and a
/// query finds the same rows in both directions.
pub fn search_query(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let mut lines = text.split('\n');
    let Some(mut index) = lines.next().and_then(Index::create) else {
        return;
    };
    let query = lines.next().unwrap_or_default();
    let run = || {
        for (rowid, document) in (1..).zip(lines) {
            index.put(rowid, document)?;
        }
        index.writer.flush(&index.store)?;
        let rows = index.search(query, Direction::Ascending)?;
        assert_eq!(rows, index.search(query, Direction::Descending)?);
        // An external content table does not exist here, which the check may report.
        if !text.to_ascii_lowercase().contains("content") {
            assert_eq!(index.table.check(&index.store)?, [""; 0]);
        }
        Ok(())
    };
    let result: Result = run();
    assert!(
        matches!(
            result,
            Ok(()) | Err(Error::Invalid(_) | Error::Constraint(_))
        ),
        "{result:?}"
    );
}
