//! INSERT, UPDATE and DELETE. Each is followed by queries that show its effect.

use super::Typed;
use super::model::{Column, Object, Relation, Role, Scope, Type};
use super::objects::names;
use crate::grammar::production::Production;
use crate::grammar::statement::Kind;

/// The largest key of a row in a VALUES clause.
const KEYS: u8 = 12;
/// The smallest number of rows with which a table begins. Foreign keys refer to these.
const FIRST_ROWS: u8 = 4;

fn insertable(table: &Relation) -> Vec<Column> {
    let columns = table.columns.iter().filter(|it| it.role != Role::Generated);
    columns.cloned().collect()
}

impl Typed {
    /// Inserts the first rows of a table.
    pub(super) fn fill(&mut self, table: &Relation) {
        let (columns, count) = (insertable(table), self.number(FIRST_ROWS..=7));
        let mut keys: Vec<u8> = (1..=count).collect();
        self.builder.rng.shuffle(&mut keys);
        let rows: Vec<String> = keys
            .into_iter()
            .map(|key| self.row(&columns, key, key))
            .collect();
        let sql = format!(
            "INSERT INTO {}({}) VALUES {}",
            table.name,
            names(&columns),
            rows.join(", ")
        );
        self.finish(Production::InsertRows, Kind::Write, &sql);
        if self.percent(25) {
            self.finish(Production::Changes, Kind::Read, "SELECT changes()");
        }
    }

    fn row(&mut self, columns: &[Column], key: u8, unique: u8) -> String {
        let parent = self.number(1..=FIRST_ROWS);
        let values = columns.iter().map(|column| match (column.role, column.of) {
            (Role::Key, _) => key.to_string(),
            _ if self.percent(15) => "NULL".to_owned(),
            (Role::Unique, _) => format!("'u{unique}'"),
            (Role::Reference, Type::Integer) => parent.to_string(),
            (Role::Reference, _) => format!("'u{parent}'"),
            (_, of) => self.literal(of).to_owned(),
        });
        format!("({})", values.collect::<Vec<_>>().join(", "))
    }

    pub(super) fn check_contents(&mut self, table: &str) {
        self.finish(
            Production::Contents,
            Kind::Read,
            &format!("SELECT * FROM {table}"),
        );
    }

    pub(super) fn write(&mut self) {
        let Some(target) = self.choose_relation(|it| it.object != Object::View) else {
            return;
        };
        self.begin(3, target.affected());
        self.note_use(&target);
        let is_qualified = match target.hidden_by {
            Some(Object::Table) => self.percent(30),
            hidden_by => hidden_by.is_some(),
        };
        let schema = if is_qualified { "main." } else { "" };
        let name = format!("{schema}{}", self.quoted(&target.name));
        let scope = self.scope_of(
            &self.quoted(&target.name),
            &target.columns,
            &Scope::default(),
        );
        let (production, mut sql) = match self.weighted(&[24, 10, 30, 8, 8, 14]) {
            0 => self.insert_values(&target, &name, &scope),
            1 => (Production::InsertSelect, self.insert_select(&target, &name)),
            2 => (Production::Update, self.update(&target, &name, &scope)),
            3 => (
                Production::UpdateFrom,
                self.update_from(&target, &name, &scope),
            ),
            4 => (Production::Update, self.update_keys(&target, &name)),
            _ => {
                // The rows to delete are chosen before any is deleted.
                self.limits.excluded = 0;
                let (condition, key) = (self.condition(&scope, 1), target.name_of(Role::Key));
                let half = self.number(0..=1);
                (
                    Production::Delete,
                    format!("DELETE FROM {name} WHERE {condition} AND {key} % 2 = {half}"),
                )
            }
        };
        if target.object == Object::Table && self.percent(20) {
            let column = self
                .choose(&target.columns, |_| true)
                .filter(|_| self.percent(50));
            // SQLite 3.40 returns all integers as reals if the first column is REAL.
            if target.columns.first().is_some_and(|it| it.of != Type::Real) {
                self.note(Production::Returning);
                sql = format!(
                    "{sql} RETURNING {}",
                    column.map_or("*".to_owned(), |it| it.name)
                );
            }
        }
        self.finish(production, Kind::Write, &sql);
        self.finish(Production::Changes, Kind::Read, "SELECT changes()");
        let written = self
            .schema
            .relations
            .iter()
            .filter(|it| it.object == Object::Table && it.tables & target.affected() != 0);
        let mut written: Vec<String> = written
            .map(|table| format!("{schema}{}", table.name))
            .collect();
        written.extend(self.schema.has_triggers.then(|| "log".to_owned()));
        for table in written {
            self.check_contents(&table);
        }
    }

    fn insert_values(
        &mut self,
        target: &Relation,
        name: &str,
        scope: &Scope,
    ) -> (Production, String) {
        let mut columns = insertable(target);
        columns.retain(|column| column.role != Role::Plain || self.percent(80));
        let mut rows = Vec::new();
        for _ in 0..self.number(1..=3) {
            let (key, unique) = (self.number(1..=KEYS), self.number(1..=KEYS));
            rows.push(self.row(&columns, key, unique));
        }
        let into = format!(
            "INTO {name}({}) VALUES {}",
            names(&columns),
            rows.join(", ")
        );
        if target.object != Object::Table || self.percent(55) {
            let conflict = self.one(&["", "OR IGNORE ", "OR IGNORE ", "OR REPLACE ", "OR FAIL "]);
            return (Production::InsertRows, format!("INSERT {conflict}{into}"));
        }
        let (key, condition) = match self.percent(85) {
            true => (target.name_of(Role::Key).to_owned(), String::new()),
            false => self.unique_key(target),
        };
        let mut scope = scope.clone();
        scope.outer = self
            .scope_of("excluded", &columns, &Scope::default())
            .nested()
            .outer;
        for term in &mut scope.outer {
            term.has_affinity = false;
        }
        let (assignments, only) = (
            self.assignments(target, &scope),
            self.where_clause(&scope, 25),
        );
        let sql = format!(
            "INSERT {into} ON CONFLICT ({key}){condition} DO UPDATE SET {assignments}{only}"
        );
        (Production::UpsertUpdate, sql)
    }

    /// Inserts a few rows of a query, in a total order.
    fn insert_select(&mut self, target: &Relation, name: &str) -> String {
        self.limits.excluded = 0;
        let column = self.assignable(target);
        let query = self.subquery(&Scope::default(), &[Type::Integer, column.of]);
        let value = bounded(&format!("{}2", column.of.prefix()), column.of);
        format!(
            "INSERT OR {} INTO {name}({}, {}) SELECT abs(i1) % {KEYS} + 4, {value} FROM ({query}) \
             WHERE i1 NOT NULL ORDER BY 1, 2 LIMIT 3",
            self.one(&["IGNORE", "REPLACE"]),
            target.name_of(Role::Key),
            column.name
        )
    }

    /// Chooses a column that can be changed in several rows at once. If there is none, the statement fails.
    fn assignable(&mut self, target: &Relation) -> Column {
        let column = self.choose(&target.columns, |it| {
            it.role == Role::Plain && matches!(it.of, Type::Integer | Type::Text | Type::Real)
        });
        column.unwrap_or_else(|| Column::stored("i0", Type::Integer, Role::Plain))
    }

    fn assignments(&mut self, target: &Relation, scope: &Scope) -> String {
        let (first, second) = (self.assignable(target), self.assignable(target));
        if first.name == second.name || self.percent(35) {
            let value = self.expression(scope, first.of, 1);
            return format!(
                "{} = {}",
                self.quoted(&first.name),
                bounded(&value, first.of)
            );
        }
        self.note(Production::RowAssignment);
        let types = [first.of, second.of];
        let row = match self.percent(50) {
            true => self.single_row(scope, &types),
            false => format!("({})", self.expressions(scope, &types)),
        };
        format!("({}, {}) = {row}", first.name, second.name)
    }

    fn update(&mut self, target: &Relation, name: &str, scope: &Scope) -> String {
        let assignments = self.assignments(target, scope);
        format!(
            "UPDATE {name} SET {assignments}{}",
            self.where_clause(scope, 85)
        )
    }

    /// Updates from a join in which each row of the target has at most one partner.
    fn update_from(&mut self, target: &Relation, name: &str, scope: &Scope) -> String {
        let mut source = self.relation();
        if source.column(Role::Key).is_none() {
            source = super::tables::constants();
        }
        let (from, other) = self.aliased(&source, &Scope::default());
        let key = other
            .keys
            .iter()
            .flatten()
            .next()
            .cloned()
            .unwrap_or_default();
        let mut joined = Scope {
            local: scope.nested().outer,
            ..Scope::default()
        };
        let partner = self.operand(&joined, Type::Integer);
        joined.local.extend(other.nested().outer);
        let assignments = self.assignments(target, &joined);
        format!("UPDATE {name} SET {assignments} FROM {from} WHERE {key} = {partner}")
    }

    /// Changes a unique column or a foreign key in one row.
    fn update_keys(&mut self, target: &Relation, name: &str) -> String {
        let column = self.choose(&target.columns, |it| {
            matches!(it.role, Role::Key | Role::Unique | Role::Reference)
        });
        let columns = Vec::from_iter(column);
        let (old, new) = (self.number(1..=7), self.number(1..=KEYS));
        format!(
            "UPDATE {}{name} SET {} = {} WHERE {} = {old}",
            self.one(&["", "", "OR IGNORE ", "OR REPLACE "]),
            names(&columns),
            self.row(&columns, new, new),
            target.name_of(Role::Key)
        )
    }
}

/// Keeps a stored value small, so that repeated writes do not make it grow.
fn bounded(value: &str, of: Type) -> String {
    match of {
        Type::Integer => format!("{value} % 9"),
        Type::Text => format!("substr({value}, 1, 3)"),
        _ => value.to_owned(),
    }
}
