//! Queries over nested views, on a database that is large enough for the query plan to matter.
//!
//! Unlike a [`Generator`](crate::grammar::Generator), this uses a few fixed, indexed tables with a few thousand rows.
//! Every source has the columns `id`, `up`, `name` and `size`, so any query can be built on any other. A layer is a
//! table, a view or a subquery. It passes rows through, or joins, groups, numbers, unites or limits them.

use fastrand::Rng;

use crate::grammar::builder::StatementBuilder;
use crate::grammar::production::Production;
use crate::grammar::profile::Profile;
use crate::grammar::statement::{Kind, Statement};

const COLUMNS: [&str; 4] = ["id", "up", "name", "size"];
const VIEWS: u8 = 10;

/// The tables. `name` is unique in the first and case-insensitive in the last.
const TABLES: [&str; 3] = ["place", "item", "note"];
const SCHEMA: &str = "\
CREATE TABLE place(id INTEGER PRIMARY KEY, up INT, name TEXT UNIQUE, size INT);
CREATE TABLE item(id INTEGER PRIMARY KEY, up INT NOT NULL REFERENCES place(id), name TEXT, size INT);
CREATE TABLE note(id INTEGER PRIMARY KEY, up INT REFERENCES item(id), name TEXT COLLATE NOCASE, size REAL);
CREATE INDEX item_up ON item(up);
CREATE INDEX item_name ON item(name);
CREATE INDEX note_up ON note(up, size);
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 40) \
INSERT INTO place SELECT i, nullif(i * 7 % 41, 9), 'n' || i, i * 7 % 61 FROM n;
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 800) \
INSERT INTO item SELECT i, i * 13 % 40 + 1, 'n' || (i % 200), CASE WHEN i % 9 THEN i * 31 % 101 END FROM n;
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1500) \
INSERT INTO note SELECT i, CASE WHEN i % 17 THEN i * 7 % 800 + 1 END, substr('nN', i % 2 + 1, 1) || (i % 150), i * 3 % 177 / 4.0 FROM n";

/// The known properties of a layer.
#[derive(Debug, Clone, Copy)]
struct Layer {
    /// Whether `id` is unique and never NULL.
    keyed: bool,
}

/// Generates the views of a database, and queries over them.
#[derive(Debug, Clone)]
pub struct Layers {
    builder: StatementBuilder,
    views: Vec<Layer>,
}

impl Layers {
    /// Creates a generator that takes all its choices from `rng`.
    #[must_use]
    pub fn new(rng: Rng) -> Self {
        Self {
            builder: StatementBuilder::new(rng, Profile::mixed()),
            views: Vec::new(),
        }
    }

    /// Returns the statements that create the tables, their rows and the random views.
    pub fn schema(&mut self) -> Vec<Statement> {
        let tables = SCHEMA.split(";\n").map(|sql| Statement {
            sql: sql.to_owned(),
            params: Vec::new(),
            kind: Kind::Schema,
            ordered: false,
            productions: Vec::new(),
        });
        let mut generate: Vec<Statement> = tables.collect();
        self.builder.in_schema = true;
        for view in 0..VIEWS {
            self.builder.push(format_args!("CREATE VIEW v{view} AS "));
            let layer = self.whole(1);
            self.views.push(layer);
            generate.push(self.builder.end(Kind::Schema, false));
            self.builder.in_schema = true;
        }
        self.builder.in_schema = false;
        generate
    }

    fn one(&mut self, of: &[&'static str]) -> &'static str {
        self.builder.one(of).unwrap_or_default()
    }

    /// Appends a source for a FROM clause. `depth` is the maximum nesting of subqueries.
    fn source(&mut self, depth: u8) -> Layer {
        let builder = &mut self.builder;
        let at = builder.rng.usize(0..10);
        match at {
            0..=4 if !self.views.is_empty() => {
                let view = builder.rng.usize(0..self.views.len());
                builder.note(Production::SelectView);
                builder.push(format_args!("v{view}"));
                self.views
                    .get(view)
                    .copied()
                    .unwrap_or(Layer { keyed: false })
            }
            5..=7 if depth > 0 => {
                builder.note(Production::Derived);
                builder.push('(');
                let layer = self.whole(depth - 1);
                self.builder.push(')');
                layer
            }
            _ => {
                builder.push_one(&TABLES);
                Layer { keyed: true }
            }
        }
    }

    /// Appends a complete query with the four columns.
    fn whole(&mut self, depth: u8) -> Layer {
        let columns = COLUMNS.join(", ");
        match self.builder.rng.u8(0..16) {
            0..=3 => {
                self.builder.push(format_args!("SELECT {columns} FROM "));
                let layer = self.source(depth);
                self.condition(50, "");
                layer
            }
            4 => {
                self.builder.push("SELECT * FROM ");
                self.source(depth)
            }
            5 => {
                self.builder
                    .push("SELECT id, up, upper(name) AS name, size + 1 AS size FROM ");
                let layer = self.source(depth);
                self.condition(50, "");
                layer
            }
            6..=8 => self.joined(depth),
            9 => {
                self.builder.note(Production::GroupBy);
                self.builder.push("SELECT up AS id, min(id) AS up, upper(max(name)) AS name, count(*) AS size FROM ");
                self.source(depth);
                self.builder.push(" WHERE up IS NOT NULL GROUP BY up");
                Layer { keyed: true }
            }
            10 => {
                self.builder.note(Production::Distinct);
                self.builder
                    .push("SELECT DISTINCT up AS id, up, 'x' AS name, size FROM ");
                self.source(depth);
                Layer { keyed: false }
            }
            11 | 12 => {
                self.builder.note(Production::Compound);
                let all = self.one(&["UNION ALL", "UNION ALL", "UNION"]);
                self.builder.push(format_args!("SELECT {columns} FROM "));
                self.source(depth);
                self.condition(50, "");
                self.builder
                    .push(format_args!(" {all} SELECT {columns} FROM "));
                self.source(0);
                self.condition(50, "");
                Layer { keyed: false }
            }
            13 => {
                self.builder.note(Production::Window);
                self.builder
                    .push("SELECT id, up, name, count(*) OVER (PARTITION BY up) AS size FROM ");
                self.source(depth)
            }
            14 => {
                self.builder.push("SELECT id, up, name, (SELECT count(*) FROM note WHERE note.up = x.id) AS size FROM ");
                let layer = self.source(depth);
                self.builder.push(" AS x");
                self.condition(50, "x.");
                layer
            }
            _ => {
                self.builder.note(Production::CommonTable);
                self.builder.push("WITH near AS (");
                let layer = self.whole(0);
                self.builder
                    .push(format_args!(") SELECT {columns} FROM near"));
                self.condition(50, "");
                layer
            }
        }
    }

    fn joined(&mut self, depth: u8) -> Layer {
        self.builder.note(Production::Join);
        let size = self.one(&["a.size", "b.size", "b.id"]);
        self.builder.push(format_args!(
            "SELECT a.id, a.up, b.name, {size} AS size FROM "
        ));
        let first = self.source(depth);
        self.builder.push(" AS a");
        let join = self.one(&[" JOIN ", " JOIN ", " LEFT JOIN "]);
        self.builder.push(join);
        let second = self.source(0);
        self.builder.push(" AS b ON b.id = a.up");
        self.condition(30, "a.");
        Layer {
            keyed: first.keyed && second.keyed,
        }
    }

    /// Appends a WHERE clause with a probability of `percent`. `of` is the prefix of its columns.
    fn condition(&mut self, percent: u32, of: &str) {
        if self.builder.percent(percent) {
            self.builder.push(" WHERE ");
            self.push_condition(of);
        }
    }

    fn push_condition(&mut self, of: &str) {
        let builder = &mut self.builder;
        let number = builder.rng.u16(1..60);
        match builder.rng.u8(0..9) {
            0 => builder.push(format_args!("{of}size > {number}")),
            1 => builder.push(format_args!("{of}name <> 'n{number}'")),
            2 => builder.push(format_args!("{of}up = {number}")),
            3 => builder.push(format_args!("{of}up IS NOT NULL")),
            4 => builder.push(format_args!("{of}id > {number}")),
            5 => builder.push(format_args!("({of}size < {number} OR {of}id = {number})")),
            6 => builder.push(format_args!("{of}name LIKE '%{}%'", number % 10)),
            7 => builder.push(format_args!("{of}up IN ({number}, {}, 3)", number + 1)),
            _ => builder.push(format_args!("{of}id BETWEEN {number} AND {}", number * 9)),
        }
    }

    /// Appends a selective condition.
    fn push_few(&mut self, of: &str) {
        let builder = &mut self.builder;
        let number = builder.rng.u16(1..40);
        match builder.rng.u8(0..6) {
            0..=2 => builder.push(format_args!("{of}id = {number}")),
            3 => builder.push(format_args!("{of}up = {number}")),
            4 => builder.push(format_args!("{of}name = 'n{number}'")),
            _ => builder.push(format_args!("{of}id IN ({number}, {}, 7)", number * 3)),
        }
    }

    /// Generates a query over the views.
    pub fn query(&mut self) -> Statement {
        match self.builder.rng.u8(0..16) {
            0..=3 => {
                self.builder.push("SELECT * FROM ");
                self.source(1);
                self.builder.push(" WHERE ");
                self.push_few("");
                if self.builder.percent(30) {
                    // Use a different column, because SQLite would detect contradictory conditions on the same one.
                    self.builder
                        .push_one(&[" AND size > 9", " AND size IS NOT NULL"]);
                }
            }
            4 | 5 => return self.first_rows(),
            6..=8 => {
                self.builder.note(Production::Join);
                self.builder
                    .push("SELECT a.id, a.name, b.size, b.name FROM ");
                self.source(1);
                let join = self.one(&[" JOIN ", " JOIN ", " LEFT JOIN "]);
                self.builder.push(format_args!(" AS a{join}"));
                self.source(0);
                let on = self.one(&["b.id = a.up", "b.up = a.id", "a.id = b.id"]);
                self.builder.push(format_args!(" AS b ON {on} WHERE "));
                self.push_few("a.");
            }
            9 => {
                self.builder.note(Production::GroupBy);
                self.builder
                    .push("SELECT up, count(*), min(id), max(size) FROM ");
                self.source(1);
                self.builder.push(" WHERE ");
                self.push_few("");
                self.builder.push(" GROUP BY up");
            }
            10 => {
                self.builder.push("SELECT count(*), sum(id) FROM ");
                self.source(1);
                self.condition(70, "");
            }
            11 | 12 => {
                self.builder.note(Production::Subquery);
                self.builder.push("SELECT id, name FROM ");
                self.builder.push_one(&TABLES);
                self.builder.push(" AS a WHERE ");
                self.push_few("a.");
                let column = self.one(&["id", "up"]);
                match self.builder.percent(50) {
                    true => self
                        .builder
                        .push(format_args!(" AND a.id IN (SELECT {column} FROM ")),
                    false => self
                        .builder
                        .push(format_args!(" AND EXISTS (SELECT 1 FROM ")),
                }
                let is_in = !self.builder.ends_with("(SELECT 1 FROM ");
                self.source(0);
                self.builder.push(if is_in {
                    ")"
                } else {
                    " AS b WHERE b.up = a.id)"
                });
            }
            13 => {
                self.builder.note(Production::Distinct);
                self.builder.push("SELECT DISTINCT up, size FROM ");
                self.source(1);
                self.builder.push(" WHERE ");
                self.push_few("");
            }
            14 => {
                self.builder.note(Production::Window);
                self.builder
                    .push("SELECT id, rank() OVER (PARTITION BY up ORDER BY id) FROM ");
                self.source(1);
                self.builder.push(" WHERE ");
                self.push_few("");
            }
            _ => {
                self.builder.note(Production::CommonTable);
                self.builder.push("WITH far AS (");
                self.whole(1);
                self.builder.push(") SELECT a.id, a.size, b.name FROM far AS a JOIN item AS b ON b.id = a.id WHERE ");
                self.push_few("b.");
            }
        }
        self.builder.end(Kind::Read, false)
    }

    fn first_rows(&mut self) -> Statement {
        self.builder.note(Production::Limit);
        self.builder.push("SELECT id, up, name, size FROM ");
        let layer = self.source(1);
        self.condition(40, "");
        let descending = self.one(&["", "", " DESC"]);
        // If `id` is unique, it alone defines a total order.
        let rest = if layer.keyed {
            ""
        } else {
            ", up, name COLLATE BINARY, size"
        };
        let limit = self.builder.rng.u8(1..9);
        self.builder
            .push(format_args!(" ORDER BY id{descending}{rest} LIMIT {limit}"));
        self.builder.end(Kind::Read, true)
    }
}
