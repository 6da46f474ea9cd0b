//! Statements whose speed depends on the query plan, over skewed data with indexes.
//!
//! The statements come from the templates in `plans/templates.txt`, which explains their notation. Each is of one kind,
//! such as keyset paging, and stands in one context, such as a view or a trigger body. Both are among its
//! [`productions`](Statement::productions). Statements without productions only prepare, check or undo another.

use std::collections::BTreeMap;

use fastrand::Rng;

use crate::grammar::production::Production;
use crate::grammar::statement::{Kind, Statement, Step, Value};

const SCHEMA: &str = include_str!("plans/schema.sql");
const TEMPLATES: &str = include_str!("plans/templates.txt");
const SCHEMAS: &str = include_str!("plans/schemas.txt");

/// Generates a database, and statements on it. No step changes the database.
#[derive(Debug, Clone)]
pub struct Plans {
    rng: Rng,
    /// The alternatives of each rule.
    rules: BTreeMap<&'static str, Vec<&'static str>>,
    /// The expansions of `@rule` in the current step.
    fixed: BTreeMap<&'static str, String>,
    /// Those of the schema, which hold in every step.
    fixed_by_schema: BTreeMap<&'static str, String>,
    productions: Vec<Production>,
}

impl Plans {
    /// Creates a generator for the database of a forum. It takes all its choices from `rng`.
    #[must_use]
    pub fn new(rng: Rng) -> Self {
        Self::of(TEMPLATES, rng)
    }

    /// Creates a generator that also draws the schema from `plans/schemas.txt`: overlapping composite keys and indexes,
    /// with no, partial, stale or full statistics.
    #[must_use]
    pub fn with_random_schema(rng: Rng) -> Self {
        Self::of(SCHEMAS, rng)
    }

    fn of(templates: &'static str, rng: Rng) -> Self {
        let mut rules = BTreeMap::<_, Vec<_>>::new();
        let mut name = "";
        for line in templates.lines().filter(|line| !line.starts_with("--")) {
            if let Some(alternative) = line.strip_prefix("    ") {
                rules.entry(name).or_default().push(alternative);
            } else if let Some((head, rest)) = line.split_once(':') {
                name = head;
                rules.insert(name, rest.strip_prefix(' ').into_iter().collect());
            }
        }
        Self {
            rng,
            rules,
            fixed: BTreeMap::new(),
            fixed_by_schema: BTreeMap::new(),
            productions: Vec::new(),
        }
    }

    /// Returns the statements that create the tables and their rows. For about half of the seeds they include ANALYZE.
    pub fn schema(&mut self) -> Vec<Statement> {
        if self.rules.contains_key("schema") {
            let text = self.expand("$schema");
            self.fixed_by_schema = std::mem::take(&mut self.fixed);
            return text.split("; ").map(|sql| statement(sql, false)).collect();
        }
        let analyze = self.rng.bool().then_some("ANALYZE");
        let all = SCHEMA.split_terminator(";\n").chain(analyze);
        all.map(|sql| statement(sql, false)).collect()
    }

    /// Returns the next step, in which exactly one statement has productions.
    pub fn next_step(&mut self) -> Step {
        self.fixed.clone_from(&self.fixed_by_schema);
        let text = self.expand("$step");
        let binds = self.rng.bool();
        let statements = text.split("; ").map(|sql| match sql.strip_prefix('!') {
            Some(sql) => Statement {
                productions: std::mem::take(&mut self.productions),
                ..statement(sql, binds)
            },
            None => statement(sql, false),
        });
        Step {
            statements: statements.collect(),
            transactional: text.starts_with("BEGIN"),
        }
    }

    fn expand(&mut self, mut template: &'static str) -> String {
        let mut text = String::new();
        while let Some(at) = template.find(['$', '@', '#', '{']) {
            let (before, rest) = template.split_at(at);
            let (sign, rest) = rest.split_at(1);
            let word_end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let (word, after) = rest.split_at(word_end.unwrap_or(rest.len()));
            template = after;
            text += before;
            text += &match sign {
                "$" => self.rule(word),
                "@" => self.fixed_rule(word),
                "#" => self.rng.u32(1..=word.parse().unwrap_or(1)).to_string(),
                _ => {
                    let (alternatives, after) = alternatives(rest);
                    template = after;
                    let chosen = self.rng.choice(alternatives).unwrap_or_default();
                    self.expand(chosen)
                }
            };
        }
        text + template
    }

    fn rule(&mut self, name: &str) -> String {
        let alternatives = self.rules.get(name).map(Vec::as_slice);
        let Some(chosen) = self.rng.choice(alternatives.unwrap_or_default()).copied() else {
            // The statement then fails.
            return format!("${name}");
        };
        self.productions.extend(name.parse::<Production>());
        let text = self.expand(chosen);
        match name {
            "column" => text.split('~').step_by(2).collect(),
            _ => text,
        }
    }

    fn fixed_rule(&mut self, name: &'static str) -> String {
        if let Some(text) = self.fixed.get(name) {
            return text.clone();
        }
        let text = self.rule(name);
        self.fixed.insert(name, text.clone());
        text
    }
}

/// Splits the text after an opening brace into its alternatives, and the text after the closing brace.
fn alternatives(text: &str) -> (Vec<&str>, &str) {
    let (mut all, mut start, mut depth) = (Vec::new(), 0, 0);
    for (at, sign) in text.char_indices() {
        match sign {
            '{' => depth += 1,
            '}' if depth > 0 => depth -= 1,
            '|' | '}' if depth == 0 => {
                all.extend(text.get(start..at));
                start = at + 1;
                if sign == '}' {
                    break;
                }
            }
            _ => {}
        }
    }
    (all, text.get(start..).unwrap_or_default())
}

/// Builds a statement from an expanded template. If `binds` is set, its values become parameters.
fn statement(text: &str, binds: bool) -> Statement {
    let (mut sql, mut params) = (String::new(), Vec::new());
    for (nth, part) in text.replace('~', "").split('`').enumerate() {
        if binds && nth % 2 == 1 {
            sql.push('?');
            let number = part.parse().map(Value::Integer);
            let number = number.or_else(|_| part.parse().map(Value::Real));
            params.push(number.unwrap_or_else(|_| Value::Text(part.trim_matches('\'').to_owned())));
        } else {
            sql += part;
        }
    }
    let kind = match sql.split(' ').next() {
        Some("SELECT" | "WITH") => Kind::Read,
        Some("CREATE" | "ANALYZE") => Kind::Schema,
        Some("BEGIN" | "ROLLBACK") => Kind::Control,
        _ => Kind::Write,
    };
    // The templates order rows totally, so an ORDER BY outside all parentheses determines the result.
    let ordered = sql.rsplit_once(" ORDER BY ").is_some_and(|(before, _)| {
        kind == Kind::Read && before.matches('(').count() == before.matches(')').count()
    });
    Statement {
        sql,
        params,
        kind,
        ordered,
        productions: Vec::new(),
    }
}
