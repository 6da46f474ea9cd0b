//! R*Tree against stock SQLite.

use std::sync::Arc;

use fastrand::Rng;
use ferrolite_search::Value::{self, Blob, Integer, Null, Real, Text};
use ferrolite_search::memory::MemoryStore;
use ferrolite_search::{
    Change, Constraint, OnConflict, Operator, Query, Slicing, Support, Table, Target, ValueRef,
    Writer,
};

use crate::stock::Stock;

const OPERATORS: [(&str, Operator); 5] = [
    ("=", Operator::Equal),
    ("<", Operator::Less),
    ("<=", Operator::LessOrEqual),
    (">", Operator::Greater),
    (">=", Operator::GreaterOrEqual),
];

/// The table `t(c0, c1, …)` on both sides.
struct Pair {
    stock: Stock,
    store: MemoryStore,
    table: Arc<dyn Table>,
    rng: Rng,
}

impl Pair {
    fn new(module: &str, dimensions: usize, auxiliary: usize, page_size: usize) -> Self {
        let columns = (0..=2 * dimensions + auxiliary)
            .map(|it| format!("{}c{it}", if it > 2 * dimensions { "+" } else { "" }));
        let sql = format!(
            "CREATE VIRTUAL TABLE t USING {module}({})",
            Vec::from_iter(columns).join(", ")
        );
        let (mut stock, mut store) = (Stock::current(), MemoryStore::default());
        stock.run(&format!("PRAGMA page_size = {page_size}"));
        stock.run(&sql);
        let table = store.create_virtual_table(&sql).unwrap();
        table.initialize(&store, page_size).unwrap();
        assert_eq!(
            store.rows("t_node").unwrap(),
            stock.run("SELECT * FROM t_node")
        );
        Self {
            stock,
            store,
            table,
            rng: Rng::with_seed(dimensions as u64),
        }
    }

    fn odd_value(&mut self) -> Value {
        let reals = [
            1e300,
            -1e300,
            1e-50,
            f64::INFINITY,
            f64::NEG_INFINITY,
            7.0,
            -2.5,
        ]
        .map(Real);
        let texts = ["7", " 1e2 ", "12.5x", ""].map(|it| Text(it.into()));
        let others = [
            Null,
            Blob(b"3".into()),
            Integer(16_777_217),
            Integer(1 << 60),
            Integer((1 << 60) + 1),
        ];
        self.rng
            .choice([&reals[..], &texts, &others].concat())
            .unwrap()
    }

    /// Applies a random change on both sides, and compares the errors.
    fn change(&mut self, writer: &mut dyn Writer, deletions: u8) {
        let (rowid, width) = (self.rng.i64(-20..500), self.table.columns().len());
        let mut row = vec![match self.rng.u8(..30) {
            0 => Null,
            1 => Text(format!("{rowid}.9x")),
            _ => Integer(self.rng.i64(-20..500)),
        }];
        while row.len() < width {
            let low = self.rng.f64() * 1000.0 - 500.0;
            row.extend([Real(low), Real(low + self.rng.f64() * 40.0)]);
        }
        row.truncate(width);
        if self.rng.u8(..6) == 0 {
            row[self.rng.usize(1..width)] = self.odd_value();
        }
        let values: Vec<_> = row.iter().map(Value::as_ref).collect();
        let (or, on_conflict) = self
            .rng
            .choice([
                ("ABORT", OnConflict::Fail),
                ("REPLACE", OnConflict::Replace),
            ])
            .unwrap();
        let mut assigned = vec![None; width];
        let (sql, parameters, change) = if self.rng.u8(..10) < deletions {
            (
                format!("DELETE FROM t WHERE c0 = {rowid}"),
                &row[..0],
                Change::Delete { rowid },
            )
        } else if self.rng.u8(..4) == 0 {
            let column = self.rng.usize(..width);
            assigned[column] = Some(values[column]);
            let change = Change::Update {
                old_rowid: rowid,
                rowid: None,
                values: &assigned,
                on_conflict,
            };
            (
                format!("UPDATE OR {or} t SET c{column} = ? WHERE c0 = {rowid}"),
                &row[column..=column],
                change,
            )
        } else {
            let change = Change::Insert {
                rowid: ValueRef::Null,
                values: &values,
                on_conflict,
                slicing: Slicing::Whole,
            };
            (
                format!(
                    "INSERT OR {or} INTO t VALUES ({})",
                    vec!["?"; width].join(",")
                ),
                &row[..],
                change,
            )
        };
        let ours = writer
            .apply(&self.store, &change)
            .err()
            .map(|it| it.to_string());
        assert_eq!(
            ours,
            self.stock.query(&sql, parameters).err(),
            "{sql} {parameters:?}"
        );
    }

    fn rows(&self, constraints: &[Constraint<'_>]) -> Vec<Vec<Value>> {
        let query = Query {
            constraints,
            order: None,
        };
        let mut cursor = Arc::clone(&self.table).search(&self.store, &query).unwrap();
        let mut rows: Vec<Vec<Value>> = Vec::new();
        while cursor.next(&self.store).unwrap().is_some() {
            rows.push(
                (0..self.table.columns().len())
                    .map(|it| cursor.column(&self.store, it).unwrap())
                    .collect(),
            );
        }
        rows.sort_by_key(|row| row[0].as_ref().to_integer());
        rows
    }

    /// Compares a random query with the same query on the ordinary table `plain`.
    fn query(&mut self) {
        let values = [self.odd_value(), Integer(self.rng.i64(-500..500))];
        let (mut sql, mut constraints, mut parameters) =
            ("SELECT c0 FROM plain WHERE 1".to_owned(), vec![], vec![]);
        for value in &values {
            let column = self.rng.usize(..self.table.columns().len());
            let target = if column == 0 {
                Target::Rowid
            } else {
                Target::Column(column)
            };
            let (symbol, operator) = self.rng.choice(OPERATORS).unwrap();
            if self.table.support(target, operator) == Support::Exact {
                sql += &format!(" AND c{column} {symbol} ?");
                constraints.push(Constraint {
                    target,
                    operator,
                    value: value.as_ref(),
                });
                parameters.push(value.clone());
            }
        }
        let ours: Vec<_> = self
            .rows(&constraints)
            .iter()
            .map(|row| row[..1].to_vec())
            .collect();
        assert_eq!(
            ours,
            self.stock.query(&sql, &parameters).unwrap(),
            "{sql} {parameters:?}"
        );
    }

    fn compare_checks(&mut self) -> String {
        let problems = self.table.check(&self.store).unwrap();
        let ours = if problems.is_empty() {
            "ok".into()
        } else {
            problems.join("\n")
        };
        assert_eq!(
            self.stock.run("SELECT rtreecheck('t')"),
            [[Text(ours.clone())]]
        );
        ours
    }
}

#[test]
fn both_sides_take_turns_on_one_tree() {
    let shapes = [
        ("rtree", 1, 0, 512),
        ("rtree", 2, 2, 4096),
        ("rtree_i32", 3, 1, 512),
        ("rtree_i32", 4, 0, 1024),
        ("rtree", 5, 0, 512),
    ];
    for (module, dimensions, auxiliary, page_size) in shapes {
        let mut pair = Pair::new(module, dimensions, auxiliary, page_size);
        for (turn, deletions) in [0, 1, 2, 9, 10, 10, 10, 1].into_iter().enumerate() {
            let mut writer = Arc::clone(&pair.table).writer().unwrap();
            (0..300).for_each(|_| pair.change(&mut *writer, deletions));
            writer.flush(&pair.store).unwrap();
            pair.stock
                .run("CREATE TABLE plain AS SELECT * FROM t ORDER BY c0");
            assert_eq!(pair.rows(&[]), pair.stock.run("SELECT * FROM plain"));
            // Both sides continue on the tree of one of them.
            match turn % 2 {
                0 => pair.stock.load(&pair.store),
                _ => pair.stock.save(&pair.store),
            }
            assert_eq!(pair.compare_checks(), "ok");
            (0..20).for_each(|_| pair.query());
            pair.stock.run("DROP TABLE plain");
        }
    }
}

#[test]
fn damage_is_reported_like_rtreecheck_does() {
    let mut pair = Pair::new("rtree_i32", 1, 0, 512);
    pair.stock.run("WITH i(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM i LIMIT 200) INSERT INTO t SELECT n, n, n FROM i");
    for damage in [
        "UPDATE t_rowid SET nodeno = 99 WHERE rowid = 150",
        "DELETE FROM t_parent WHERE nodeno = 3",
        "UPDATE t_node SET data = CAST(substr(data, 1, 12) || x'7f0000007e000000' || substr(data, 21) AS BLOB) WHERE nodeno = 4",
        "UPDATE t_node SET data = x'00' WHERE nodeno = 5",
        "UPDATE t_node SET data = x'00000009' WHERE nodeno = 6",
        "DELETE FROM t_node WHERE nodeno = 7",
        "DELETE FROM t_rowid",
    ] {
        pair.stock.run(damage);
        pair.stock.save(&pair.store);
        assert_ne!(pair.compare_checks(), "ok");
    }
}

#[test]
fn definitions_have_the_same_columns_shadow_tables_and_errors() {
    let mut stock = Stock::current();
    for arguments in [
        "",
        "a, b",
        "a, b, +c",
        "a, b, c, d",
        "a, b, +c, d",
        "+a, b, c",
        "a, b, B",
        "index, b, c",
        "1, b, c",
        "a, b, c, + d",
        "a, b, c, d, e, f, g, h, i, j, k, l",
        "\"i d\" INTEGER PRIMARY KEY, [a] TEXT, 'b', +key TEXT NOT NULL, +`d e`",
    ] {
        let sql = format!("CREATE VIRTUAL TABLE [t\"] USING RTree({arguments})");
        let ours = MemoryStore::default().create_virtual_table(&sql);
        assert_eq!(
            ours.as_ref().err().map(ToString::to_string),
            stock.query(&sql, &[]).err(),
            "{sql}"
        );
        let Ok(table) = ours else { continue };
        let columns = table
            .columns()
            .iter()
            .map(|it| [Text(it.name.clone()), Text(it.declared_type.clone())]);
        assert_eq!(
            stock.run("SELECT name, type FROM pragma_table_xinfo('t\"')"),
            Vec::from_iter(columns)
        );
        let shadows = table.shadows().into_iter().map(|it| [Text(it.sql)]);
        assert_eq!(
            stock.run("SELECT sql FROM sqlite_schema WHERE rootpage > 0"),
            Vec::from_iter(shadows)
        );
    }
}
