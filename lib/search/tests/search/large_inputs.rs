//! Large queries, rows and indexes: their memory is announced first, they can be interrupted, and limits hold.

use std::cell::Cell;
use std::sync::Arc;

use ferrolite_search::ValueRef::{Blob, Integer, Null, Text};
use ferrolite_search::memory::MemoryStore;
use ferrolite_search::{
    Change, Constraint, Direction, Error, KeyRange, OnConflict, Operator, Order, Query, Relation,
    Result, Slicing, Store, Table, Target, ValueRef, Visitor,
};

const MIB: usize = 1 << 20;
/// What an operation may allocate without an announcement.
const ALLOWANCE: usize = MIB / 2;

/// A table named `t`, in a store that grants a limited sum of announcements.
struct Host {
    store: MemoryStore,
    table: Arc<dyn Table>,
    granted: Cell<usize>,
    limit: Cell<usize>,
    charges: Cell<usize>,
}

impl Store for Host {
    fn scan(
        &self,
        relation: &Arc<Relation>,
        range: KeyRange<'_>,
        direction: Direction,
        visit: Visitor<'_>,
    ) -> Result {
        self.store.scan(relation, range, direction, visit)
    }

    fn put(&self, relation: &Arc<Relation>, row: &[ValueRef<'_>]) -> Result {
        uncounted(|| self.store.put(relation, row))
    }

    fn delete(&self, relation: &Arc<Relation>, range: KeyRange<'_>) -> Result {
        uncounted(|| self.store.delete(relation, range))
    }

    fn charge(&self, _: usize) -> Result {
        self.charges.update(|it| it + 1);
        Ok(())
    }

    fn reserve(&self, bytes: usize) -> Result {
        if self.granted.get() + bytes > self.limit.get() {
            return Err(Error::Store("out of memory".into()));
        }
        self.granted.update(|it| it + bytes);
        Ok(())
    }

    fn generation(&self) -> u64 {
        self.store.generation()
    }

    fn table(&self, schema: &str, name: &str) -> Result<Option<Arc<dyn Table>>> {
        self.store.table(schema, name)
    }
}

fn uncounted(work: impl FnOnce() -> Result) -> Result {
    let mut result = Ok(());
    allocation_counter::opt_out(|| result = work());
    result
}

type Calls<'a> = &'a [(&'a str, &'a [ValueRef<'a>])];

impl Host {
    fn new(module: &str, rows: &[&str]) -> Self {
        let mut store = MemoryStore::default();
        let sql = format!("CREATE VIRTUAL TABLE t USING {module}");
        let table = store.create_virtual_table(&sql).unwrap();
        let host = Self {
            store,
            table,
            granted: Cell::new(0),
            limit: Cell::new(usize::MAX),
            charges: Cell::new(0),
        };
        host.insert(0, rows).unwrap();
        host
    }

    /// The column that receives queries and commands.
    fn handle(&self) -> usize {
        self.table
            .columns()
            .iter()
            .take_while(|it| !it.hidden)
            .count()
    }

    /// Inserts a row for each text, in one transaction.
    fn insert(&self, column: usize, texts: &[&str]) -> Result {
        let mut writer = Arc::clone(&self.table).writer().unwrap();
        let mut values = vec![Null; self.table.columns().len()];
        for text in texts {
            values[column] = Text(text);
            let change = Change::Insert {
                rowid: Null,
                values: &values,
                on_conflict: OnConflict::Fail,
                slicing: Slicing::Whole,
            };
            writer.apply(self, &change)?;
        }
        writer.flush(self)
    }

    fn command(&self, name: &str) -> Result {
        self.insert(self.handle(), &[name])
    }

    fn delete_row(&self, rowid: i64) -> Result {
        let mut writer = Arc::clone(&self.table).writer().unwrap();
        writer.apply(self, &Change::Delete { rowid })?;
        writer.flush(self)
    }

    /// Reads the rows of a table, and returns their number.
    fn read(&self, name: &str, query: &Query<'_>, calls: Calls<'_>) -> Result<usize> {
        let mut cursor = self.table("main", name)?.unwrap().search(self, query)?;
        let mut count = 0;
        while cursor.next(self)?.is_some() {
            count += 1;
            for (name, arguments) in calls {
                cursor.call(self, name, arguments)?;
            }
        }
        Ok(count)
    }

    fn select(&self, query: &str, order: Option<Order>, calls: Calls<'_>) -> Result<usize> {
        let constraints = &[Constraint {
            target: Target::Column(self.handle()),
            operator: Operator::Match,
            value: Text(query),
        }];
        self.read("t", &Query { constraints, order }, calls)
    }

    /// Runs `work` with a growing limit until it ends by itself. It must never hold much more than it was granted.
    #[track_caller]
    fn bounded<T>(&self, what: &str, work: impl Fn() -> Result<T>) -> Result<T> {
        let snapshot = self.store.clone();
        for limit in [MIB / 4, 2 * MIB, 8 * MIB, usize::MAX] {
            self.granted.set(0);
            self.limit.set(limit);
            let mut result = None;
            let peak = allocation_counter::measure(|| result = Some(work())).bytes_max;
            let granted = self.granted.get();
            assert!(
                peak <= (granted + ALLOWANCE) as u64,
                "{what:.60}: {peak} bytes for {granted}"
            );
            self.limit.set(usize::MAX);
            match result.unwrap() {
                Err(Error::Store(_)) => self.store.restore(&snapshot),
                other => return other,
            }
        }
        unreachable!("{what:.60} was refused without a limit");
    }
}

fn numbered(count: usize, separator: &str) -> String {
    let words: Vec<_> = (0..count).map(|nth| format!("w{nth}")).collect();
    words.join(separator)
}

fn phrase(terms: usize) -> String {
    format!("\"{}\"", "a ".repeat(terms))
}

#[test]
fn queries_announce_their_memory() {
    let row = "a ".repeat(300) + &numbered(300, " ");
    let columns = numbered(300, ", ");
    let host = Host::new(&format!("fts5({columns})"), &[&row]);
    for (query, rows) in [
        (phrase(20_000), 0),
        ("a ".repeat(5000), 1),
        (numbered(20_000, " OR "), 1),
        ("w* ".repeat(500), 1),
        (format!("NEAR({})", "w7 ".repeat(2000)), 1),
        ("\"\" OR ".repeat(20_000) + "a", 1),
        (format!("-w1 : ({})", "-w2 : a ".repeat(1000)), 1),
        ("A".repeat(2 * MIB), 0),
        ("Ä".repeat(MIB / 2), 0),
    ] {
        for order in [
            Order::Rowid(Direction::Descending),
            Order::Rank(Direction::Ascending),
        ] {
            let found = host.bounded(&query, || host.select(&query, Some(order), &[]));
            assert_eq!(found.unwrap(), rows, "{query:.60}");
        }
    }
    let host = Host::new(&format!("fts4({columns})"), &[&row]);
    for (query, rows) in [
        (phrase(40_000), 0),
        ("a ".repeat(1000), 1),
        ("A".repeat(2 * MIB), 0),
    ] {
        let found = host.bounded(&query, || host.select(&query, None, &[("matchinfo", &[])]));
        assert_eq!(found.unwrap(), rows, "{query:.60}");
    }
}

#[test]
fn large_rows_announce_their_memory() {
    let row = "a b. ".repeat(60_000);
    let tags = [
        Integer(0),
        Text("<mark>"),
        Blob(b"</mark>"),
        Text("…"),
        Integer(9),
    ];
    let fts5: Calls<'_> = &[
        ("highlight", &tags[..3]),
        ("snippet", &tags),
        ("bm25", &[Text("2")]),
    ];
    let fts4: Calls<'_> = &[
        ("offsets", &[]),
        ("snippet", &[]),
        ("matchinfo", &[Text("sx")]),
    ];
    for (module, vocabulary, queries, calls) in [
        (
            "fts5(x, prefix=1)",
            "fts5vocab(t, instance)",
            &["a", "NEAR(a b)"][..],
            fts5,
        ),
        (
            "fts5(x, detail=none)",
            "fts5vocab(t, row)",
            &["a* OR b"],
            fts5,
        ),
        ("fts4(x)", "fts4aux(t)", &["\"a b\"", "a* NEAR b"], fts4),
    ] {
        let mut host = Host::new(module, &["c"]);
        let sql = format!("CREATE VIRTUAL TABLE v USING {vocabulary}");
        host.store.create_virtual_table(&sql).unwrap();
        host.bounded(module, || host.insert(0, &[&row])).unwrap();
        for (query, call) in queries
            .iter()
            .flat_map(|it| calls.chunks(1).map(move |call| (it, call)))
        {
            let what = format!("{module}: {} of {query}", call[0].0);
            assert_eq!(
                host.bounded(&what, || host.select(query, None, call))
                    .unwrap(),
                1
            );
        }
        host.bounded(vocabulary, || host.read("v", &Query::default(), &[]))
            .unwrap();
        for command in ["optimize", "integrity-check", "rebuild"] {
            host.bounded(command, || host.command(command)).unwrap();
        }
        host.bounded("delete", || host.delete_row(2)).unwrap();
    }
}

/// In one piece, the row would need 37 MiB.
#[test]
fn a_large_row_is_indexed_in_parts() {
    let row = format!("{} ", numbered(500, " ")).repeat(750);
    for module in ["fts5(x, prefix='2 3')", "fts4(x, prefix='2,3')"] {
        let host = Host::new(module, &["w1"]);
        let peak = allocation_counter::measure(|| host.insert(0, &[&row]).unwrap()).bytes_max;
        assert!(peak < 32 << 20, "{module}: {peak}");
        assert_eq!(host.select("\"w499 w0 w1*\"", None, &[]).unwrap(), 1);
        host.command("integrity-check").unwrap();
        host.delete_row(2).unwrap();
        assert_eq!(host.select("w1*", None, &[]).unwrap(), 1);
        host.command("integrity-check").unwrap();
    }
}

#[test]
fn long_loops_charge_as_they_go() {
    for module in ["fts5(x)", "fts5(x, tokenize=trigram)", "fts4(x)"] {
        for piece in ["a ", " ", "ä "] {
            let host = Host::new(module, &[&piece.repeat(200_000 / piece.len())]);
            assert!(host.charges.get() > 40, "{module}: {piece:?}");
        }
    }
    // The rows are in one leaf, and none of them is returned.
    let host = Host::new("fts5(x)", &["a"; 500]);
    host.charges.set(0);
    let query = format!("({}a) NOT a", "a OR ".repeat(200));
    assert_eq!(host.select(&query, None, &[]).unwrap(), 0);
    assert!(host.charges.get() > 500 * 200);
}

#[test]
fn the_limits_are_exact() {
    for module in ["fts5(x)", "fts4(x)"] {
        let host = Host::new(module, &["b"]);
        let answer = |query: &str| host.select(query, None, &[]).map_err(|it| it.to_string());
        assert_eq!(answer(&phrase(100_000)), Ok(0));
        assert!(
            answer(&phrase(100_001))
                .unwrap_err()
                .contains("more than 100000 terms")
        );
        let longest = "b".to_owned() + &" ".repeat(4 * MIB - 1);
        assert_eq!(answer(&longest), Ok(1));
        let longer = longest + " ";
        assert!(
            answer(&longer)
                .unwrap_err()
                .contains("query is longer than 4 MiB")
        );
        let error = host.command(&longer).unwrap_err().to_string();
        assert!(error.contains("command is longer than 4 MiB"));
    }
    let create = |arguments: String| {
        let sql = format!("CREATE VIRTUAL TABLE t USING fts5(x{arguments})");
        let created = MemoryStore::default().create_virtual_table(&sql);
        created.err().map(|it| it.to_string())
    };
    assert_eq!(create(", detail=full".repeat(9999)), None);
    for arguments in [", detail=full".repeat(10_000), "x".repeat(MIB)] {
        assert!(
            create(arguments)
                .unwrap()
                .contains("more than 10000 arguments or 1 MiB")
        );
    }
}

#[test]
fn the_start_of_a_long_pattern_narrows_the_rows() {
    let text = numbered(9000, "ä");
    let host = Host::new("fts5(x, tokenize=trigram)", &[&text, "w0äw1"]);
    for operator in [Operator::Like, Operator::Glob] {
        let constraints = &[Constraint {
            target: Target::Column(0),
            operator,
            value: Text(&text),
        }];
        host.granted.set(0);
        host.limit.set(16 * MIB);
        assert_eq!(
            host.read(
                "t",
                &Query {
                    constraints,
                    order: None
                },
                &[]
            )
            .unwrap(),
            1
        );
    }
}
