//! Row decoding for randomly generated transactions.

use fastrand::Rng;

use super::replica::Replicated;

const TABLES: &[&str] = &[
    "(id INTEGER PRIMARY KEY, a TEXT, b REAL, c)",
    "(a, b UNIQUE, c TEXT DEFAULT 'none')",
    "(a TEXT, b INT, c, PRIMARY KEY (a, b)) WITHOUT ROWID",
    "(id INTEGER PRIMARY KEY AUTOINCREMENT, a, b AS (a || '!'), c UNIQUE)",
];

struct Generator {
    rng: Rng,
    replicated: Replicated,
    /// A counter for the names of new objects.
    made: u32,
}

impl Generator {
    fn value(&mut self) -> String {
        let rng = &mut self.rng;
        match rng.u8(..12) {
            0 => "NULL".to_owned(),
            1..=4 => rng.i64(0..40).to_string(),
            5 => rng.i64(..).to_string(),
            6 => format!("{}.5", rng.i32(..)),
            7 => format!("zeroblob({})", rng.usize(..3000)),
            8 => format!(
                "printf('%.*c', {}, '{}')",
                rng.usize(1..2500),
                rng.alphabetic()
            ),
            _ => format!("'{}'", rng.u16(..200)),
        }
    }

    fn one_of(&mut self, query: &str) -> Option<String> {
        let all = self.replicated.rows(query);
        let one = self.rng.choice(all)?;
        Some(one.trim_matches('\'').to_owned())
    }

    fn name(&mut self) -> String {
        self.made += 1;
        format!("n{}", self.made)
    }

    /// Generates a statement, which may fail.
    fn statement(&mut self) -> Option<String> {
        let tables =
            "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%'";
        let Some(table) = self.one_of(tables) else {
            let columns = self.rng.choice(TABLES)?;
            return Some(format!("CREATE TABLE {}{columns}", self.name()));
        };
        let columns = format!("SELECT name FROM pragma_table_xinfo('{table}') WHERE hidden = 0");
        let names: Vec<String> = self.replicated.rows(&columns);
        let names: Vec<&str> = names.iter().map(|name| name.trim_matches('\'')).collect();
        let column = *self.rng.choice(&names)?;
        let (other, value) = (*self.rng.choice(&names)?, self.value());
        Some(match self.rng.u8(..64) {
            0..=15 => {
                let values: Vec<String> = names.iter().map(|_| self.value()).collect();
                let how = if self.rng.bool() {
                    "REPLACE"
                } else {
                    "INSERT OR IGNORE"
                };
                format!(
                    "{how} INTO {table}({}) VALUES ({})",
                    names.join(", "),
                    values.join(", ")
                )
            }
            16..=23 => {
                let count = self.rng.u8(1..60);
                let long = self.rng.u16(..300);
                format!(
                    "INSERT OR IGNORE INTO {table}({column}) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count}) \
                     SELECT i * 7 || printf('%.*c', {long}, 'x') FROM n"
                )
            }
            24..=31 => format!(
                "UPDATE OR IGNORE {table} SET {column} = {value} WHERE {other} = {}",
                self.value()
            ),
            32..=36 => format!(
                "UPDATE OR REPLACE {table} SET {column} = {value} WHERE {other} > {}",
                self.value()
            ),
            37..=39 => format!("UPDATE OR IGNORE {table} SET {column} = {column} || 'y'"),
            40..=46 => format!("DELETE FROM {table} WHERE {column} < {value}"),
            47 => format!("DELETE FROM {table}"),
            48 => format!("DROP TABLE {table}"),
            49..=51 => format!("CREATE TABLE {}{}", self.name(), self.rng.choice(TABLES)?),
            52 => format!("CREATE TABLE {} AS SELECT * FROM {table}", self.name()),
            53 => format!("CREATE INDEX {} ON {table}({column})", self.name()),
            54 => format!(
                "DROP INDEX {}",
                self.one_of(
                    "SELECT name FROM sqlite_schema WHERE type = 'index' AND sql IS NOT NULL"
                )?
            ),
            55 | 56 => format!(
                "ALTER TABLE {table} ADD COLUMN {} TEXT DEFAULT {}",
                self.name(),
                self.rng.i8(..)
            ),
            57 => format!("ALTER TABLE {table} DROP COLUMN {column}"),
            58 => format!(
                "ALTER TABLE {table} RENAME COLUMN {column} TO {}",
                self.name()
            ),
            59 => format!("ALTER TABLE {table} RENAME TO {}", self.name()),
            _ => format!("INSERT OR IGNORE INTO {table} SELECT * FROM {table} LIMIT 20"),
        })
    }
}

/// For any statements in any order, the events transform each state into the next.
#[test]
fn random_transactions_can_be_replayed() {
    for seed in 0..3 {
        let mut generator = Generator {
            rng: Rng::with_seed(seed),
            replicated: Replicated::new(if seed % 2 == 0 { 512 } else { 4096 }),
            made: 0,
        };
        for _ in 0..25 {
            if generator.rng.u8(..16) == 0 {
                generator.replicated.run("VACUUM");
            }
            let steps = generator.rng.usize(1..6);
            let has_begun = steps > 1;
            if has_begun {
                generator.replicated.run("BEGIN");
            }
            for _ in 0..steps {
                if let Some(sql) = generator.statement() {
                    // Many statements are invalid.
                    let _ = generator.replicated.attempt(&sql);
                }
            }
            if has_begun {
                let end = if generator.rng.u8(..8) == 0 {
                    "ROLLBACK"
                } else {
                    "COMMIT"
                };
                // An error may have ended the transaction.
                let _ = generator.replicated.attempt(end);
            }
            generator.replicated.compare();
        }
    }
}
