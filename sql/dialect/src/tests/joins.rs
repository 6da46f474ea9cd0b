//! Tests of joins with views: their cost in instructions, and that optimization preserves their rows.

use std::sync::Arc;

use fastrand::Rng;
use limbo_core::{Connection, Value};

use super::{database, rewritten, set_optimizer};
use crate::SessionContext;

const ROWS: u64 = 1000;
const SCHEMA: [&str; 8] = [
    "CREATE TABLE few(id INTEGER PRIMARY KEY, up INT)",
    "CREATE TABLE many(id INTEGER PRIMARY KEY, up INT, name TEXT)",
    "CREATE INDEX many_up ON many(up, name)",
    "INSERT INTO few SELECT value, value * 7 FROM generate_series(1, 10)",
    "INSERT INTO many SELECT value, value % 200, 'n' || value FROM generate_series(1, 1000)",
    "CREATE VIEW named AS SELECT f.id, m.name FROM few AS f JOIN many AS m ON m.id = f.up",
    "CREATE VIEW ranked AS SELECT id, up, rank() OVER (ORDER BY name) AS place FROM many",
    "CREATE VIEW twice AS SELECT id, up FROM many UNION ALL SELECT id, up FROM many",
];

/// Returns the sorted rows and the number of executed instructions.
fn run(connection: &Arc<Connection>, sql: &str, optimizes: bool) -> (Vec<Vec<Value>>, u64) {
    let client = SessionContext::new(Arc::clone(connection), Arc::default());
    set_optimizer(&client, optimizes);
    let run = || {
        let mut statement = connection.prepare(sql).unwrap();
        let mut rows = statement.run_collect_rows().unwrap();
        rows.sort();
        (rows, statement.metrics().insn_executed)
    };
    crate::with_context(&client, sql.as_ptr().addr(), run).0
}

/// Returns the number of instructions of a query, and checks that its rows are the same without the optimizer.
fn cost(connection: &Arc<Connection>, sql: &str) -> u64 {
    let (wanted, _) = run(connection, sql, false);
    let (rows, instructions) = run(connection, sql, true);
    assert_eq!(rows, wanted, "{sql}: {}", rewritten(connection, sql));
    instructions
}

/// A query for a few rows does not scan a whole table.
#[test]
fn no_table_is_read_whole_for_a_few_rows() {
    let connection = database(&SCHEMA);
    for sql in [
        "SELECT count(*) FROM named WHERE name LIKE '%2%'",
        "SELECT b.up FROM twice AS a JOIN twice AS b ON b.id = a.up WHERE a.id = 7",
        "SELECT id FROM (SELECT id FROM many WHERE up = 8) ORDER BY id LIMIT 7",
        "SELECT t.up FROM (SELECT max(up) AS last FROM few WHERE id = 3) AS f
            LEFT JOIN (SELECT m.id, n.up FROM many AS m JOIN many AS n ON n.id = m.up) AS t ON t.id = f.last",
        "SELECT m.name FROM (SELECT * FROM few) AS f JOIN many AS m ON m.up = f.id WHERE f.up = 14",
        // No row needs the view.
        "SELECT r.place FROM few AS f LEFT JOIN ranked AS r ON r.id = f.up WHERE f.id > 10",
        "SELECT r.place FROM ranked AS r JOIN few AS f ON f.id = r.place WHERE r.place = 11",
        "SELECT r.place FROM twice AS a LEFT JOIN ranked AS r ON r.id = a.up WHERE a.id = 0 ORDER BY 1",
    ] {
        let cost = cost(&connection, sql);
        assert!(cost < ROWS, "{cost}: {}", rewritten(&connection, sql));
    }
}

/// The time of a join does not grow quadratically with its rows.
#[test]
fn a_view_is_built_once() {
    let connection = database(&SCHEMA);
    let whole = cost(&connection, "SELECT * FROM ranked");
    for sql in [
        "SELECT r.up FROM few AS f LEFT JOIN ranked AS r ON r.place = f.up WHERE f.id IN (1, 2, 3, 4, 5)",
        "SELECT r.up FROM ranked AS r JOIN few AS f ON r.id = f.id WHERE f.id IN (1, 2, 3, 4, 5)",
        "SELECT (SELECT r.up FROM many AS m JOIN ranked AS r ON r.id = m.up WHERE m.id = f.up) FROM few AS f",
    ] {
        let cost = cost(&connection, sql);
        assert!(
            cost < 2 * whole,
            "{cost} of {whole}: {}",
            rewritten(&connection, sql)
        );
    }
}

/// The optimizer keeps an order and an index that the client specifies.
#[test]
fn an_explicit_order_and_index_are_respected() {
    let connection = database(&SCHEMA);
    let around = |join: &str| {
        rewritten(
            &connection,
            &format!("SELECT 1 FROM (SELECT f.id FROM {join})"),
        )
    };
    let words = around("many AS m CROSS JOIN few AS f ON f.up = m.id WHERE f.id = 1");
    assert!(words.contains("FROM many AS m CROSS"), "{words}");
    let words = around("many AS m INDEXED BY many_up JOIN few AS f ON f.up = m.id");
    assert!(words.contains("many AS m INDEXED BY many_up"), "{words}");
}

/// The engine cannot hash a table for a join with itself.
#[test]
fn a_self_join_without_an_index_is_not_quadratic() {
    let sql = "SELECT count(*) FROM many AS m JOIN many AS n ON n.name = m.name";
    let cost = cost(&database(&SCHEMA), sql);
    assert!(cost < 30 * ROWS, "{cost}");
}

/// A cheaper index that has only the first sort key would read all rows of a tenant.
#[test]
fn a_page_is_read_from_the_index_that_has_its_whole_order() {
    let connection = database(&[
        "CREATE TABLE sale(tenant INT, id INT, customer INT, note TEXT, PRIMARY KEY (tenant, id))",
        "CREATE INDEX covering ON sale(tenant, customer, id)",
        "INSERT INTO sale SELECT value % 2, value, value % 40, '' FROM generate_series(1, 1000)",
    ]);
    let sql =
        "SELECT id, customer FROM sale WHERE (tenant, id) > (0, 9) ORDER BY tenant, id LIMIT 3";
    let cost = cost(&connection, sql);
    assert!(cost < ROWS / 4, "{cost}: {}", rewritten(&connection, sql));
}

/// An index on a flag seems as good as any without statistics. With them, it seems to make the OR as costly as a scan.
#[test]
fn a_flag_is_not_searched_by_itself_beside_a_better_index() {
    let connection = database(&[
        "CREATE TABLE job(id INTEGER PRIMARY KEY, queue INT, owner INT, done INT, note TEXT)",
        "CREATE INDEX by_flag ON job(done)",
        "CREATE INDEX by_queue ON job(queue, done)",
        "CREATE INDEX by_owner ON job(owner) WHERE done = 0",
        "INSERT INTO job SELECT value, value / 4, value / 3, value % 2, '' FROM generate_series(1, 1000)",
    ]);
    for _ in 0..2 {
        for condition in [
            "done = 0 AND queue IN (5, 6, 7, 8)",
            "done IN (0, 1) AND queue = 9 ORDER BY id DESC LIMIT 5",
            "queue = 9 OR owner = 70 AND done = 0",
        ] {
            let sql = format!("SELECT note FROM job WHERE {condition}");
            let cost = cost(&connection, &sql);
            assert!(cost < ROWS / 2, "{cost}: {}", rewritten(&connection, &sql));
        }
        connection.execute("ANALYZE").unwrap();
    }
}

#[test]
fn a_join_starts_with_the_table_that_a_partial_index_narrows() {
    let connection = database(&[
        "CREATE TABLE sale(tenant INT, id INT, made INT, state TEXT, UNIQUE (id, tenant))",
        "CREATE INDEX fresh ON sale(tenant, made) WHERE state = 'new'",
        "CREATE TABLE line(tenant INT, sale INT, n INT, amount INT, PRIMARY KEY (tenant, sale, n))",
    ]);
    let sql = "SELECT amount FROM line AS l JOIN sale AS s ON l.tenant = s.tenant AND l.sale = s.id \
        WHERE s.tenant = 5 AND s.state = 'new' ORDER BY amount LIMIT 1";
    let compiled = rewritten(&connection, sql);
    assert!(compiled.contains("FROM sale AS s"), "{compiled}");
}

#[test]
fn a_join_starts_with_the_table_that_an_or_searches() {
    let sql = "SELECT 1 FROM few AS f JOIN many AS m ON f.up = m.id WHERE m.id = 1 OR m.up = 2";
    let compiled = rewritten(&database(&SCHEMA), sql);
    assert!(compiled.contains("FROM many AS m CROSS"), "{compiled}");
}

/// The unused joins of a wide view are removed, unless they duplicate rows.
#[test]
fn only_unused_left_joins_are_eliminated() {
    let connection = database(&SCHEMA);
    for (on, rest, stays) in [
        ("m.id = f.up", "", false),
        ("m.id = f.up", "ORDER BY name", true),
        ("m.up = f.up", "", true),
        ("m.id > f.up", "", true),
    ] {
        let sql = format!(
            "SELECT id FROM (SELECT f.id, m.name FROM few AS f LEFT JOIN many AS m ON {on}) {rest}"
        );
        assert_eq!(
            rewritten(&connection, &sql).contains("many"),
            stays,
            "{sql}"
        );
    }
}

const TABLES: [&str; 3] = ["t", "u", "w"];
const TYPES: [&str; 7] = [
    "INT",
    "INT",
    "REAL",
    "",
    "TEXT",
    "TEXT COLLATE NOCASE",
    "TEXT COLLATE RTRIM",
];
const VALUES: [&str; 12] = [
    "1", "2", "3", "2", "'1'", "'2'", "2.0", "2.5", "'a'", "'A'", "'a '", "NULL",
];

/// Generates joins of small tables whose columns `i`, `a` and `b` have random affinities and collations.
struct Mixed(Rng);

impl Mixed {
    fn one(&mut self, of: &[&'static str]) -> &'static str {
        self.0.choice(of).unwrap()
    }

    fn database(&mut self) -> Arc<Connection> {
        let connection = database(&[]);
        let run = |sql: String| connection.execute(sql).unwrap();
        for table in TABLES {
            let (a, b) = (self.one(&TYPES), self.one(&TYPES));
            run(format!(
                "CREATE TABLE {table}(i INTEGER PRIMARY KEY, a {a}, b {b})"
            ));
            let (kind, columns) = (self.one(&["", "UNIQUE"]), self.one(&["a", "b", "a, b"]));
            run(format!(
                "CREATE {kind} INDEX {table}_index ON {table}({columns})"
            ));
            for _ in 0..9 {
                let (a, b) = (self.one(&VALUES), self.one(&VALUES));
                run(format!(
                    "INSERT OR IGNORE INTO {table}(a, b) VALUES ({a}, {b})"
                ));
            }
        }
        connection
    }

    fn source(&mut self, depth: u8) -> String {
        let Some(depth) = depth.checked_sub(1) else {
            return self.one(&TABLES).to_owned();
        };
        let inner = self.source(depth);
        match self.0.u8(0..6) {
            0 => format!(
                "(SELECT * FROM {inner} UNION ALL SELECT * FROM {})",
                self.source(depth)
            ),
            1 => format!("(SELECT i, count(a) AS a, count(*) AS b FROM {inner} GROUP BY i)"),
            2 => format!("(SELECT i, a, count(*) OVER (PARTITION BY i) AS b FROM {inner})"),
            3 => format!("({})", self.join(depth)),
            _ => inner,
        }
    }

    fn column(&mut self, of: std::ops::Range<u8>) -> String {
        format!("x{}.{}", self.0.u8(of), self.one(&["i", "a", "b"]))
    }

    fn join(&mut self, depth: u8) -> String {
        let count = self.0.u8(1..4);
        let [i, a, b] = [(); 3].map(|()| self.0.u8(0..count));
        let mut sql = format!(
            "SELECT x{i}.i, x{a}.a, x{b}.b FROM {} AS x0",
            self.source(depth)
        );
        for nth in 1..count {
            let mut sides = [self.column(0..nth), self.column(nth..nth + 1)];
            self.0.shuffle(&mut sides);
            let (kind, source) = (self.one(&["", "", "LEFT"]), self.source(depth));
            sql += &format!(" {kind} JOIN {source} AS x{nth} ON {}", sides.join(" = "));
        }
        let test = self.one(&[
            "= ?",
            "= ?",
            "IN (1, ?)",
            "> ?",
            "IS ?",
            "<> ?",
            "COLLATE NOCASE = ?",
        ]);
        let test = test.replace('?', self.one(&VALUES));
        format!("{sql} WHERE {} {test}", self.column(0..count))
    }
}

/// Optimization preserves rows that depend on affinity and collation.
#[test]
fn optimization_respects_affinity_and_collation() {
    for seed in 0..40 {
        let mut mixed = Mixed(Rng::with_seed(seed));
        let connection = mixed.database();
        for _ in 0..40 {
            cost(&connection, &mixed.join(2));
        }
    }
}
