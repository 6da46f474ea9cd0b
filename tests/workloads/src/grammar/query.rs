//! SELECT statements.
//!
//! Each statement records whether its row order is deterministic. That is the case if it is ordered by `rowid` or by
//! its grouping terms, or returns a single row. On a WITHOUT ROWID table, ordering by `rowid` is an error.

use crate::grammar::builder::StatementBuilder;
use crate::grammar::names;
use crate::grammar::production::Production;
use crate::grammar::statement::{Kind, Statement};

impl StatementBuilder {
    fn read(&mut self, ordered: bool) -> Statement {
        self.end(Kind::Read, ordered)
    }

    /// Generates a random query.
    pub(crate) fn query(&mut self) -> Statement {
        match self.weighted(&[22, 24, 12, 10, 10, 5, 6, 6, 4, 4, 2, 18, 4, 4]) {
            0 => self.select(),
            1 => self.select_key(),
            2 => self.join(),
            3 => self.aggregate(),
            4 => self.group(),
            5 => self.distinct(),
            6 => self.compound(),
            7 => self.common_table(),
            8 => self.window(),
            9 => self.select_view(),
            10 => self.select_schema(),
            11 => self.derived(),
            12 => self.bare_column(),
            _ => self.quoted(),
        }
    }

    fn push_results(&mut self, of: &str) {
        if of.is_empty() && self.percent(20) {
            return self.push('*');
        }
        for place in 0..self.rng.u8(1..4) {
            if place > 0 {
                self.push(", ");
            }
            self.push_expression(of);
        }
    }

    /// Usually appends a total order and an optional LIMIT. Returns whether it did.
    fn push_order(&mut self, by: &str) -> bool {
        if self.percent(30) {
            return false;
        }
        self.push(format_args!(" ORDER BY {by}"));
        if self.percent(60) {
            self.note(Production::Limit);
            let limit = self.rng.u8(0..40);
            self.push(format_args!(" LIMIT {limit}"));
            if self.percent(30) {
                let offset = self.rng.u8(0..30);
                self.push(format_args!(" OFFSET {offset}"));
            }
        }
        true
    }

    fn select(&mut self) -> Statement {
        self.note(Production::Select);
        let table = self.table();
        self.push("SELECT ");
        self.push_results("");
        self.push(format_args!(" FROM {table}"));
        if self.percent(70) {
            self.push(" WHERE ");
            self.push_condition("");
        }
        let by = self.one(&[
            "rowid",
            "rowid DESC",
            "c1, rowid",
            "c2 COLLATE NOCASE DESC, rowid",
            "c3 DESC, rowid",
            "c5, rowid",
        ]);
        let ordered = self.push_order(by.unwrap_or("rowid"));
        self.read(ordered)
    }

    fn select_key(&mut self) -> Statement {
        self.note(Production::SelectKey);
        let table = self.table();
        self.push("SELECT ");
        self.push_one(&["*", "c1", "c0, c2, c4", "count(*)", "length(c4), c5"]);
        self.push(format_args!(" FROM {table} WHERE "));
        self.push_key_condition("");
        self.read(false)
    }

    fn join(&mut self) -> Statement {
        self.note(Production::Join);
        let (left, right) = (self.table(), self.table());
        self.push("SELECT ");
        self.push_results("a");
        self.push(", ");
        self.push_expression("b");
        self.push(format_args!(" FROM {left} AS a"));
        if self.percent(40) {
            self.note(Production::LeftJoin);
            self.push(" LEFT");
        }
        self.push(format_args!(" JOIN {right} AS b ON "));
        self.push_one(&[
            "a.c0 = b.c0",
            "a.c1 = b.c0",
            "b.c0 = a.c1 AND b.c2 IS NOT NULL",
            // The engine's automatic index omits a key that is referenced only as `rowid` (turso_core 0.8.3,
            // `ephemeral_index_build`). After ANALYZE, such a join compares the wrong column.
            "a.rowid = b.rowid AND a.c0 IS NOT NULL AND b.c0 IS NOT NULL",
        ]);
        if self.percent(25) {
            let third = self.table();
            self.push(format_args!(" JOIN {third} AS c ON c.c0 = b.c0"));
            return self.joined("a.rowid, b.rowid, c.rowid");
        }
        self.joined("a.rowid, b.rowid")
    }

    fn joined(&mut self, by: &str) -> Statement {
        if self.percent(60) {
            self.push(" WHERE ");
            self.push_condition("a");
        }
        let ordered = self.push_order(by);
        self.read(ordered)
    }

    fn aggregate(&mut self) -> Statement {
        self.note(Production::Aggregate);
        let table = self.table();
        self.push("SELECT ");
        self.push_one(&[
            "count(*)",
            "count(c1), count(DISTINCT c1)",
            "min(c1), max(c1)",
            "max(c2)",
            "total(c1)",
            "avg(c1 % 100)",
            "sum(length(c4))",
            "min(c3), max(rowid)",
            "sum(CASE WHEN c1 > 5 THEN 1 ELSE 0 END)",
        ]);
        self.push(format_args!(" FROM {table}"));
        if self.percent(60) {
            self.push(" WHERE ");
            self.push_condition("");
        }
        self.read(true)
    }

    fn group(&mut self) -> Statement {
        self.note(Production::GroupBy);
        let table = self.table();
        let by = self
            .one(&["c1", "typeof(c5)", "c1 % 7", "length(c2)"])
            .unwrap_or("c1");
        self.push(format_args!("SELECT {by} AS grouped, "));
        self.push_one(&[
            "count(*)",
            "max(c3)",
            "min(c2), count(c4)",
            "sum(c1 % 1000)",
        ]);
        self.push(format_args!(" FROM {table}"));
        if self.percent(40) {
            self.push(" WHERE ");
            self.push_condition("");
        }
        self.push(format_args!(" GROUP BY {by}"));
        if self.percent(30) {
            self.note(Production::Having);
            self.push_one(&[
                " HAVING count(*) > 1",
                " HAVING max(c1) > 3",
                " HAVING count(c2) < 10",
            ]);
        }
        let ordered = self.push_order("grouped");
        self.read(ordered)
    }

    fn distinct(&mut self) -> Statement {
        self.note(Production::Distinct);
        let table = self.table();
        let of = self
            .one(&["c1", "length(c2)", "typeof(c4)", "c1 > 10"])
            .unwrap_or("c1");
        self.push(format_args!("SELECT DISTINCT {of} AS chosen FROM {table}"));
        let ordered = self.push_order("chosen");
        self.read(ordered)
    }

    fn compound(&mut self) -> Statement {
        self.note(Production::Compound);
        let (one, other) = (self.table(), self.table());
        let column = self.one(&["c0", "c1", "c3"]).unwrap_or("c1");
        let set = self.weighted(&[4, 2, 2, 3]);
        self.push(format_args!("SELECT {column} AS chosen FROM {one}"));
        self.push(
            [" UNION ", " EXCEPT ", " INTERSECT ", " UNION ALL "]
                .get(set)
                .copied()
                .unwrap_or_default(),
        );
        self.push(format_args!("SELECT {column} FROM {other} WHERE "));
        self.push_condition("");
        let ordered = set < 3 && self.push_order("1");
        self.read(ordered)
    }

    fn common_table(&mut self) -> Statement {
        self.note(Production::CommonTable);
        let table = self.table();
        if self.percent(40) {
            self.note(Production::Recursive);
            let to = self.rng.u8(1..50);
            self.push(format_args!(
                "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < {to}) \
                 SELECT x, (SELECT count(*) FROM {table} WHERE c1 = x) FROM n ORDER BY x"
            ));
            return self.read(true);
        }
        self.push(format_args!(
            "WITH few AS (SELECT rowid AS r, c1, c2 FROM {table} WHERE "
        ));
        self.push_condition("");
        self.push(") SELECT r, c1, length(c2) FROM few");
        let ordered = self.push_order("r");
        self.read(ordered)
    }

    fn window(&mut self) -> Statement {
        self.note(Production::Window);
        let table = self.table();
        self.push("SELECT rowid, ");
        self.push_one(&[
            "row_number() OVER (ORDER BY rowid)",
            "sum(c1 % 100) OVER (ORDER BY rowid)",
            "count(*) OVER (PARTITION BY c1)",
            "max(c1) OVER (PARTITION BY typeof(c5) ORDER BY rowid)",
        ]);
        self.push(format_args!(" FROM {table} ORDER BY rowid LIMIT 50"));
        self.read(true)
    }

    fn select_view(&mut self) -> Statement {
        self.note(Production::SelectView);
        let view = names::view(&mut self.rng);
        match self.percent(50) {
            true => self.push(format_args!("SELECT count(*), max(k), min(a) FROM {view}")),
            false => self.push(format_args!("SELECT k, a, b FROM {view} WHERE a > 3")),
        }
        self.read(false)
    }

    fn select_schema(&mut self) -> Statement {
        self.note(Production::SelectSchema);
        match self.percent(60) {
            true => {
                self.push("SELECT type, name, tbl_name FROM sqlite_schema WHERE name NOT LIKE 'sqlite_%' ORDER BY type, name");
                self.read(true)
            }
            false => {
                self.push("SELECT count(*) FROM sqlite_schema");
                self.read(true)
            }
        }
    }
}
