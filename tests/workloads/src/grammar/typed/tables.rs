//! The tables and their indexes.

use super::Typed;
use super::model::{Column, Object, Relation, Role, Scope, Term, Type};
use crate::grammar::production::Production;
use crate::grammar::statement::Kind;

/// The first table is the parent of the second.
const TABLES: [&str; 4] = ["t0", "t1", "T2", "t3"];

/// A permanent table that no statement changes, so that there is always one to read.
pub(super) fn constants() -> Relation {
    Relation {
        name: "digit".to_owned(),
        object: Object::Table,
        columns: vec![Column::stored("id", Type::Integer, Role::Key)],
        sources: 1,
        ..Relation::default()
    }
}

impl Typed {
    pub(super) fn create_tables(&mut self) {
        for sql in [
            "CREATE TABLE digit(id INTEGER PRIMARY KEY)",
            "CREATE TABLE log(origin TEXT, i1 INT, s2 TEXT)",
        ] {
            self.finish(Production::CreateTable, Kind::Schema, sql);
        }
        let digits = "INSERT INTO digit VALUES (1), (2), (3)";
        self.finish(Production::InsertRows, Kind::Write, digits);
        let mut temporary = false;
        let has_composite_key = self.percent(20);
        for (position, name) in TABLES.into_iter().enumerate() {
            // A foreign key cannot cross schemas.
            if position != 1 {
                temporary = self.percent(12);
            }
            let mut table = Relation {
                name: name.to_owned(),
                object: Object::Table,
                columns: self.table_columns(),
                temporary,
                hidden_by: None,
                tables: 1 << position,
                sources: 1,
            };
            let constraint = match position {
                0 if has_composite_key => ", UNIQUE (id, su)".to_owned(),
                1 => self.foreign_key(&mut table, has_composite_key),
                _ => String::new(),
            };
            self.create_table(&table, &constraint);
            self.schema.relations.push(table);
        }
        for _ in 0..self.number(0..=4) {
            self.create_index();
        }
    }

    fn table_columns(&mut self) -> Vec<Column> {
        let mut columns = vec![
            Column::stored("id", Type::Integer, Role::Key),
            Column::stored("i1", Type::Integer, Role::Plain),
            Column::stored("s2", Type::Text, Role::Plain),
            Column::stored("su", Type::Text, Role::Unique),
        ];
        for (name, of, role) in [
            ("i3", Type::Integer, Role::Plain),
            ("r4", Type::Real, Role::Plain),
            ("m5", Type::Mixed, Role::Plain),
            ("n6", Type::Caseless, Role::Plain),
            ("j7", Type::Json, Role::Plain),
            ("i8", Type::Integer, Role::Generated),
            ("s9", Type::Text, Role::Generated),
        ] {
            if self.percent(if role == Role::Plain { 45 } else { 25 }) {
                columns.push(Column::stored(name, of, role));
            }
        }
        if self.percent(60) {
            self.builder.rng.shuffle(&mut columns);
        }
        columns
    }

    /// Adds the columns of a foreign key to `child`, and returns the constraint.
    fn foreign_key(&mut self, child: &mut Relation, is_composite: bool) -> String {
        self.note(Production::ForeignKey);
        child
            .columns
            .push(Column::stored("ip", Type::Integer, Role::Reference));
        let action = self.one(&[
            "",
            " ON DELETE CASCADE",
            " ON DELETE CASCADE ON UPDATE CASCADE",
            " ON DELETE SET NULL ON UPDATE SET NULL",
            " ON DELETE RESTRICT",
        ]);
        if !is_composite {
            return format!(", FOREIGN KEY (ip) REFERENCES t0(id){action}");
        }
        child
            .columns
            .push(Column::stored("sp", Type::Text, Role::Reference));
        let key = self.one(&[
            "(ip, sp) REFERENCES t0(id, su)",
            "(sp, ip) REFERENCES t0(su, id)",
        ]);
        format!(", FOREIGN KEY {key}{action}")
    }

    /// Creates a table and inserts its first rows.
    pub(super) fn create_table(&mut self, table: &Relation, constraint: &str) {
        self.begin_definition(0, 0, table.temporary);
        let without_rowid = self.maybe(12, " WITHOUT ROWID");
        if !without_rowid.is_empty() {
            self.note(Production::WithoutRowid);
        }
        // Generated columns may use each other, but not in a cycle.
        let mut usable = table.columns.clone();
        usable.retain(|column| column.role != Role::Generated);
        let mut definitions = Vec::new();
        for column in &table.columns {
            let definition = match column.role {
                Role::Key if without_rowid.is_empty() => self
                    .one(&[
                        " INTEGER PRIMARY KEY",
                        " INTEGER PRIMARY KEY",
                        " INTEGER PRIMARY KEY AUTOINCREMENT",
                        " INT NOT NULL PRIMARY KEY",
                        " INT NOT NULL UNIQUE",
                    ])
                    .to_owned(),
                Role::Key => " INT PRIMARY KEY".to_owned(),
                Role::Unique => format!(" TEXT{}", self.maybe(30, " UNIQUE")),
                Role::Generated => {
                    let definition = self.generated(&usable, column.of, true);
                    usable.push(column.clone());
                    definition
                }
                Role::Reference => column.of.declared().to_owned(),
                Role::Plain => self.plain_definition(column.of),
            };
            definitions.push(format!("{}{definition}", column.name));
        }
        let sql = format!(
            "CREATE {}TABLE {}({}{constraint}){without_rowid}",
            self.temporary_keyword(table.temporary),
            table.name,
            definitions.join(", ")
        );
        self.finish(Production::CreateTable, Kind::Schema, &sql);
        self.fill(table);
    }

    pub(super) fn temporary_keyword(&mut self, temporary: bool) -> &'static str {
        if !temporary {
            return "";
        }
        self.note(Production::Temporary);
        "TEMP "
    }

    /// Returns the type and the default of an ordinary column.
    pub(super) fn plain_definition(&mut self, of: Type) -> String {
        if !self.percent(25) {
            return of.declared().to_owned();
        }
        self.note(Production::Default);
        format!("{} DEFAULT {}", of.declared(), self.literal(of))
    }

    /// Returns the type and the constraints of a column that is generated from `columns`.
    pub(super) fn generated(
        &mut self,
        columns: &[Column],
        of: Type,
        may_be_stored: bool,
    ) -> String {
        self.note(Production::GeneratedColumn);
        let scope = self.bare_scope(columns);
        let mut value = match self.percent(50) {
            true => self
                .indexable(&scope, of)
                .unwrap_or_else(|| self.operand(&scope, of)),
            false => self.expression(&scope, of, 1),
        };
        let not_null = self.maybe(35, " NOT NULL");
        if !not_null.is_empty() {
            // The value is NULL only if the key is, which is never.
            let key = columns.iter().find(|column| column.role == Role::Key);
            value = format!("coalesce({value}, {})", key.map_or("0", |key| &key.name));
        }
        let always = self.maybe(30, " GENERATED ALWAYS");
        let storage = match may_be_stored && self.percent(35) {
            true => " STORED",
            false => self.maybe(30, " VIRTUAL"),
        };
        format!("{}{always} AS ({value}){storage}{not_null}", of.declared())
    }

    /// The scope of an expression in the definition of a table or an index, where names cannot be qualified.
    fn bare_scope(&self, columns: &[Column]) -> Scope {
        let terms = columns.iter().map(|column| Term {
            sql: self.quoted(&column.name),
            bare: None,
            of: column.of,
            has_affinity: true,
        });
        Scope {
            local: terms.collect(),
            ..Scope::default()
        }
    }

    /// Chooses a table that a statement can refer to without a schema name.
    pub(super) fn visible_table(&mut self) -> Option<Relation> {
        self.choose_relation(|it| it.object == Object::Table && it.hidden_by != Some(Object::View))
    }

    pub(super) fn create_index(&mut self) {
        let Some(table) = self.visible_table() else {
            return self.query_statement();
        };
        self.begin_definition(0, 0, table.temporary);
        self.note_use(&table);
        let (name, on) = (self.new_name("x"), self.quoted(&table.name));
        if self.percent(15) {
            self.note(Production::UniqueIndex);
            let (key, condition) = self.unique_key(&table);
            let sql = format!("CREATE UNIQUE INDEX {name} ON {on}({key}){condition}");
            return self.finish(Production::CreateIndex, Kind::Schema, &sql);
        }
        let scope = self.bare_scope(&table.columns);
        let mut terms = Vec::new();
        if let Some(column) = table.column(Role::Reference).filter(|_| self.percent(50)) {
            terms.push(column.name.clone());
        }
        for _ in terms.len()..self.number(1..=2).into() {
            terms.push(self.index_term(&scope) + self.maybe(20, " DESC"));
        }
        let mut condition = String::new();
        if self.percent(35) {
            self.note(Production::PartialIndex);
            let scope = self.scope_of(&on, &table.columns, &Scope::default());
            condition = format!(" WHERE {}", self.index_predicate(&scope));
        }
        let sql = format!(
            "CREATE INDEX {name} ON {on}({}){condition}",
            terms.join(", ")
        );
        self.finish(Production::CreateIndex, Kind::Schema, &sql);
    }

    fn index_term(&mut self, scope: &Scope) -> String {
        let of = self.any_type();
        let expression = match self.term(scope, |term| term.of == Type::Json) {
            Some(document) if self.percent(20) => Some(format!("{} -> '$.a'", document.sql)),
            _ => self.indexable(scope, of).filter(|_| self.percent(45)),
        };
        if let Some(expression) = expression {
            self.note(Production::ExpressionIndex);
            return expression;
        }
        self.term(scope, |_| true)
            .map(|term| term.sql)
            .unwrap_or_default()
    }

    /// Returns the terms and the WHERE clause of a unique index, or of the target of an upsert. They use only columns
    /// that are changed one row at a time.
    pub(super) fn unique_key(&mut self, table: &Relation) -> (String, String) {
        let column = table.name_of(Role::Unique);
        match self.weighted(&[1, 1, 1]) {
            0 => (column.to_owned(), String::new()),
            1 => {
                self.note(Production::ExpressionIndex);
                (format!("lower({column})"), String::new())
            }
            _ => {
                self.note(Production::PartialIndex);
                (
                    column.to_owned(),
                    format!(" WHERE {} > 2", table.name_of(Role::Key)),
                )
            }
        }
    }
}
