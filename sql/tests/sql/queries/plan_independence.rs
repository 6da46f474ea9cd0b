//! An oracle that needs no reference: the result of a join depends neither on indexes, nor on statistics, nor on the order of
//! its tables. No query may fail, because each call that could is behind a guard.
//!
//! `FERROLITE_JOIN_SEEDS=FIRST..END` selects other seeds. Each has its own data, indexes and 100 queries.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use fastrand::Rng;
use ferrolite_sql::Session;

use crate::support::{open, repetitions, run, run_all};

const TABLES: usize = 8;
const QUERIES: usize = 100;

struct Generator(Rng);

/// A table of a query. Its alias is `x` and its position.
struct Source {
    table: String,
    operator: &'static str,
    on: String,
}

impl Generator {
    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.0.usize(..choices.len())]
    }

    /// `j` is valid JSON exactly where `ok` is 1.
    fn tables(&mut self) -> String {
        let mut sql = "CREATE TABLE one(n); INSERT INTO one VALUES (1);".to_owned();
        for n in 0..TABLES {
            let rows = (1..=self.0.u8(3..8)).map(|id| {
                let [a, b] =
                    [(); 2].map(|()| self.pick(&["1", "1", "2", "2", "3", "3", "4", "NULL"]));
                match self.0.u8(..5) {
                    0 => format!("({id}, {a}, {b}, 0, 'plain')"),
                    value => format!("({id}, {a}, {b}, 1, '[{value}]')"),
                }
            });
            let rows = rows.collect::<Vec<_>>().join(", ");
            sql += &format!(
                "CREATE TABLE t{n}(id INTEGER PRIMARY KEY, a INT, b INT, ok INT, j TEXT); INSERT INTO t{n} VALUES {rows};\
                 CREATE VIEW v{n} AS SELECT id, j ->> 0 AS a, b, ok, j FROM t{n} WHERE json_valid(j);"
            );
        }
        sql
    }

    fn indexes(&mut self) -> String {
        let keys = [
            "(a)",
            "(a)",
            "(b)",
            "(b)",
            "(a, b)",
            "(ok, b)",
            "(j ->> 0) WHERE json_valid(j)",
        ];
        let indexes = (0..self.0.u8(3..12)).map(|n| {
            format!(
                "CREATE INDEX i{n} ON t{}{};",
                self.0.usize(..TABLES),
                self.pick(&keys)
            )
        });
        indexes.collect()
    }

    fn column(&mut self, of: &Range<usize>) -> String {
        format!(
            "x{}.{}",
            self.0.usize(of.clone()),
            self.pick(&["id", "a", "b"])
        )
    }

    /// The FROM and WHERE of a correlated subquery.
    fn correlated(&mut self, to: &Range<usize>) -> String {
        let (table, key, outer) = (
            self.0.usize(..TABLES),
            self.pick(&["id", "a", "b"]),
            self.column(to),
        );
        match self.0.u8(..8) {
            0 => format!(
                "FROM t{table} s WHERE s.{key} = {outer} AND s.b >= {}",
                self.column(to)
            ),
            1 => format!(
                "FROM t{table} s JOIN t{} r ON r.a = s.b WHERE r.{key} = {outer}",
                self.0.usize(..TABLES)
            ),
            2 => format!("FROM t{table} s WHERE s.{key} <= {outer}"),
            3 => format!("FROM v{table} s WHERE s.{key} = {outer}"),
            _ => format!("FROM t{table} s WHERE s.{key} = {outer}"),
        }
    }

    fn value(&mut self, of: &Range<usize>) -> String {
        let (x, column) = (self.0.usize(of.clone()), self.column(of));
        let aggregate = self.pick(&["max(s.id)", "min(s.a)", "max(s.b)", "count(*)"]);
        let rows = self.correlated(of);
        match self.0.u8(..20) {
            0 | 1 => format!("(SELECT {aggregate} {rows})"),
            2 | 3 => format!("coalesce((SELECT s.a {rows} ORDER BY s.id LIMIT 1), {column})"),
            4 => format!("({column} + EXISTS (SELECT 1 {rows}))"),
            5 => format!("iif(x{x}.ok, (SELECT max(value) FROM json_each(x{x}.j)), {column})"),
            6 => format!(
                "CASE WHEN {column} < 0 THEN (SELECT json(n || 'x') FROM one) ELSE {column} END"
            ),
            _ => column,
        }
    }

    fn guard(&mut self, x: usize) -> String {
        let guards = [
            "json_valid(@.j)",
            "@.ok = 1",
            "@.ok = (SELECT n FROM one)",
            "@.ok IN (SELECT n FROM one)",
        ];
        self.pick(&guards).replace('@', &format!("x{x}"))
    }

    fn filter(&mut self, of: &Range<usize>) -> String {
        let (x, column, not) = (
            self.0.usize(of.clone()),
            self.column(of),
            self.pick(&["", "", "NOT "]),
        );
        match self.0.u8(..9) {
            0 => format!("{not}EXISTS (SELECT 1 {})", self.correlated(of)),
            1 => format!("{column} {not}IN (SELECT s.id {})", self.correlated(of)),
            2 => format!("{} AND x{x}.j ->> 0 < 4", self.guard(x)),
            3 => format!(
                "(x{x}.ok IS NOT 1 OR {not}EXISTS (SELECT 1 FROM json_each(x{x}.j) WHERE value > 1))"
            ),
            4 => format!("({column} IS NOT 0 OR x{x}.j = json('plain'))"),
            5 => format!("{column} >= {}", self.value(of)),
            _ => format!("x{x}.ok = 1"),
        }
    }

    fn on(&mut self, x: usize) -> String {
        let (own, value) = (self.column(&(x..x + 1)), self.value(&(0..x)));
        let earlier = self.0.usize(..x);
        let key = match self.0.u8(..16) {
            0 => format!("{} AND x{x}.j ->> 0 = {value}", self.guard(x)),
            1 => format!(
                "{own} = iif({}, x{earlier}.j ->> 0, 1)",
                self.guard(earlier)
            ),
            2 => format!("{own} BETWEEN {value} AND {}", self.column(&(0..x))),
            3 => format!("{own} IN (SELECT s.a {})", self.correlated(&(0..x))),
            4 => format!("{} = {value}", self.value(&(x..x + 1))),
            _ => format!("{own} = {value}"),
        };
        match self.0.u8(..8) {
            0 => format!("{key} AND {}", self.filter(&(0..x + 1))),
            _ => key,
        }
    }

    /// Returns a query, and the same one with its leading inner joins in a forced, random order.
    fn query(&mut self) -> [String; 2] {
        let all = 0..self.0.usize(3..=8).min(self.0.usize(3..=8));
        let sources = all.clone().map(|x| Source {
            table: format!(
                "{}{} x{x}",
                if self.0.u8(..10) == 0 { "v" } else { "t" },
                self.0.usize(..TABLES)
            ),
            operator: match self.0.u8(..40) {
                0 if x > 0 => self.pick(&["RIGHT JOIN", "FULL JOIN"]),
                1..10 if x > 0 => "LEFT JOIN",
                _ => "JOIN",
            },
            on: if x > 0 { self.on(x) } else { "1".to_owned() },
        });
        let mut sources: Vec<_> = sources.collect();
        let columns: String = all.clone().map(|x| format!(", x{x}.id")).collect();
        let (value, filter) = (self.value(&all), self.filter(&all));
        let (columns, groups) = match self.0.u8(..6) {
            0 => (format!("x0.id, count(*), sum({value})"), " GROUP BY 1"),
            _ => (value + &columns, ""),
        };
        let select = |first: &str, rest: &[Source]| {
            let joins = rest
                .iter()
                .map(|it| format!(" {} {} ON {}", it.operator, it.table, it.on));
            format!(
                "SELECT {columns} FROM {first}{} WHERE {filter}{groups}",
                joins.collect::<String>()
            )
        };
        let written = select(&sources[0].table, &sources[1..]);
        let count = sources
            .iter()
            .take_while(|it| it.operator == "JOIN")
            .count();
        let (inner, rest) = sources.split_at_mut(count);
        let on: Vec<_> = inner[1..].iter().map(|it| it.on.as_str()).collect();
        let on = if on.is_empty() {
            String::new()
        } else {
            format!(" ON {}", on.join(" AND "))
        };
        self.0.shuffle(inner);
        let tables: Vec<_> = inner.iter().map(|it| it.table.as_str()).collect();
        [written, select(&(tables.join(" CROSS JOIN ") + &on), rest)]
    }
}

fn sorted_rows(session: &mut Session, sql: &str) -> Result<String, String> {
    let rows = catch_unwind(AssertUnwindSafe(|| run(session, sql))).map_err(|_| "panic")?;
    let rows = rows.map_err(|error| error.to_string())?;
    let mut rows: Vec<_> = rows.split(' ').collect();
    rows.sort_unstable();
    Ok(rows.join(" "))
}

/// Runs a query in a trigger, whose commands are rewritten before any program exists.
fn rows_in_trigger(session: &mut Session, sql: &str) -> Result<String, String> {
    let script = format!(
        "BEGIN; CREATE TABLE result AS {sql} LIMIT 0; CREATE VIEW call AS SELECT 1;
        CREATE TRIGGER fill INSTEAD OF INSERT ON call BEGIN INSERT INTO result {sql}; END;"
    );
    assert!(run_all(session, &script, false).1, "{script}");
    let rows = sorted_rows(session, "INSERT INTO call VALUES (1)")
        .and_then(|_| sorted_rows(session, "SELECT * FROM result"));
    run(session, "ROLLBACK").unwrap();
    rows
}

#[test]
fn a_result_does_not_depend_on_its_plan() {
    let seeds: Vec<u64> = match std::env::var("FERROLITE_JOIN_SEEDS") {
        Ok(range) => {
            let (first, end) = range.split_once("..").unwrap();
            (first.parse().unwrap()..end.parse().unwrap()).collect()
        }
        // The last ones have rare plans that were wrong or refused.
        Err(_) => (0..repetitions(2, 6))
            .chain([1136, 1148, 1533, 2056])
            .collect(),
    };
    let (mut queries, mut with_rows, mut different, mut failed) = (0, 0, 0, 0);
    for seed in seeds {
        let mut generator = Generator(Rng::with_seed(seed));
        let tables = generator.tables();
        let setups = [
            generator.indexes(),
            generator.indexes() + "ANALYZE;",
            String::new(),
        ];
        let mut databases = setups.each_ref().map(|setup| {
            let mut database = open();
            assert!(run_all(&mut database.2, &format!("{tables}{setup}"), false).1);
            database
        });
        for nth in 0..QUERIES {
            let [written, reordered] = generator.query();
            let forms = [&written, &written, &reordered];
            let mut results = [0, 1, 2]
                .map(|n| sorted_rows(&mut databases[n].2, forms[n]))
                .to_vec();
            results.push(rows_in_trigger(&mut databases[nth % 3].2, forms[nth % 3]));
            queries += 1;
            with_rows += usize::from(results[0].as_ref().is_ok_and(|it| !it.is_empty()));
            if results.iter().any(Result::is_err) {
                failed += 1;
            } else if results.iter().any(|it| *it != results[0]) {
                different += 1;
            } else {
                continue;
            }
            for (result, n) in results.iter().zip([0, 1, 2, nth % 3]) {
                println!(
                    "-- seed {seed}: {:.200}\n{tables}{}\n{};\n",
                    format!("{result:?}"),
                    setups[n],
                    forms[n]
                );
            }
        }
    }
    println!("{queries} queries, {with_rows} with rows, {different} different, {failed} failed");
    assert_eq!((different, failed), (0, 0));
    assert!(with_rows > queries / 2);
}
