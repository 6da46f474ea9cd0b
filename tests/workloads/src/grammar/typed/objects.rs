//! Views, triggers, and temporary objects that hide permanent ones.
//!
//! Triggers on tables only append to the table `log`, which has no key and which nothing but a check reads. The order in
//! which they fire therefore does not matter.

use super::Typed;
use super::model::{Column, Object, Relation, Role, Scope, Term, Type};
use crate::grammar::production::Production;
use crate::grammar::statement::Kind;

pub(super) fn names(columns: &[Column]) -> String {
    let names: Vec<&str> = columns.iter().map(|column| column.name.as_str()).collect();
    names.join(", ")
}

impl Typed {
    pub(super) fn choose_relation(
        &mut self,
        eligible: impl Fn(&Relation) -> bool,
    ) -> Option<Relation> {
        let relations: Vec<_> = self
            .schema
            .relations
            .iter()
            .filter(|it| eligible(it))
            .collect();
        self.builder.rng.choice(relations).cloned()
    }

    /// Records the productions that a reference to `relation` depends on.
    pub(super) fn note_use(&mut self, relation: &Relation) {
        for (applies, production) in [
            (relation.temporary, Production::Temporary),
            (relation.hidden_by.is_some(), Production::HiddenName),
            (
                relation.object == Object::View && relation.tables != 0,
                Production::SelectView,
            ),
            (
                relation.object == Object::UpdatableView,
                Production::InsteadOf,
            ),
            (
                relation.column(Role::Generated).is_some(),
                Production::GeneratedColumn,
            ),
        ] {
            if applies {
                self.note(production);
            }
        }
    }

    pub(super) fn create_view(&mut self) {
        let temporary = self.percent(20);
        self.begin_definition(3, 0, temporary);
        let (name, sources) = (self.new_name("v"), self.limits.sources);
        let (query, columns, is_listed) = if self.percent(8) {
            let types = [Type::Integer, Type::Text];
            let first = self.expressions(&Scope::default(), &types);
            let second = self.expressions(&Scope::default(), &types);
            let columns = [("i1", Type::Integer), ("s2", Type::Text)].map(|(name, of)| Column {
                has_affinity: false,
                ..Column::stored(name, of, Role::Plain)
            });
            (
                format!("VALUES ({first}), ({second})"),
                columns.to_vec(),
                true,
            )
        } else {
            let query = self.table_query(&Scope::default());
            // SQLite 3.40 cannot rename a column under a temporary view with a column list.
            (query.sql, query.columns, !temporary && self.percent(25))
        };
        let list = match is_listed {
            true => format!("({})", names(&columns)),
            false => String::new(),
        };
        let keyword = self.temporary_keyword(temporary);
        let sql = format!("CREATE {keyword}VIEW {name}{list} AS {query}");
        self.finish(Production::CreateView, Kind::Schema, &sql);
        self.schema.relations.push(Relation {
            name,
            object: Object::View,
            columns,
            temporary,
            hidden_by: None,
            tables: self.limits.read,
            sources: (sources - self.limits.sources).max(1),
        });
    }

    /// The scope of a trigger's statements.
    fn trigger_scope(&self, event: &str, columns: &[Column]) -> Scope {
        let rows: &[&str] = match event {
            "INSERT" => &["NEW"],
            "DELETE" => &["OLD"],
            _ => &["NEW", "OLD"],
        };
        let terms = rows.iter().flat_map(|row| {
            columns.iter().map(move |column| Term {
                sql: format!("{row}.{}", self.quoted(&column.name)),
                bare: None,
                of: column.of,
                has_affinity: false,
            })
        });
        Scope {
            outer: terms.collect(),
            ..Scope::default()
        }
    }

    pub(super) fn create_trigger(&mut self) {
        let Some(mut table) = self.visible_table() else {
            return self.query_statement();
        };
        let temporary = table.temporary || table.hidden_by.is_some() || self.percent(15);
        self.begin_definition(3, table.affected(), temporary);
        self.note_use(&table);
        let (name, event) = (
            self.new_name("g"),
            self.one(&["INSERT", "UPDATE", "DELETE"]),
        );
        let time = self.one(&["AFTER", "AFTER", "BEFORE"]);
        if time == "BEFORE" {
            // SQLite leaves the values of generated columns in a BEFORE trigger undefined.
            table
                .columns
                .retain(|column| column.role != Role::Generated);
        }
        let scope = self.trigger_scope(event, &table.columns);
        let columns = match self.choose(&table.columns, |it| it.role == Role::Plain) {
            Some(column) if event == "UPDATE" && self.percent(30) => format!(" OF {}", column.name),
            _ => String::new(),
        };
        let when = self.where_clause(&scope, 25).replacen(" WHERE", " WHEN", 1);
        let (body, keyword) = (
            self.log_entry(&name, &scope),
            self.temporary_keyword(temporary),
        );
        let sql = format!(
            "CREATE {keyword}TRIGGER {name} {time} {event}{columns} ON {}{when} BEGIN {body}; END",
            self.quoted(&table.name)
        );
        self.finish(Production::CreateTrigger, Kind::Schema, &sql);
        self.schema.has_triggers = true;
    }

    fn log_entry(&mut self, trigger: &str, scope: &Scope) -> String {
        let types = [Type::Integer, Type::Text];
        match self.weighted(&[5, 2, 3]) {
            0 => format!(
                "INSERT INTO log VALUES ('{trigger}', {})",
                self.expressions(scope, &types)
            ),
            1 => format!(
                "INSERT INTO log SELECT '{trigger}', * FROM ({})",
                self.subquery(scope, &types)
            ),
            _ => {
                let with = self.with_clause();
                let (from, inner) = self.named_source(scope);
                let value = self.aggregate(&inner, Type::Integer);
                self.common_tables.clear();
                let text = self.operand(scope, Type::Text);
                match self.percent(50) {
                    true => format!(
                        "INSERT INTO log VALUES ('{trigger}', ({with}SELECT {value} FROM {from}), {text})"
                    ),
                    false => format!(
                        "INSERT INTO log {with}SELECT '{trigger}', {value}, {text} FROM {from}"
                    ),
                }
            }
        }
    }

    /// Creates a view of one table, with INSTEAD OF triggers that write to the table by its key.
    pub(super) fn create_updatable_view(&mut self) {
        let Some(table) = self.visible_table() else {
            return self.query_statement();
        };
        let temporary = table.temporary || self.percent(15);
        self.begin_definition(0, 0, temporary);
        let mut stored = table.columns.clone();
        stored.retain(|column| column.role == Role::Key || column.role == Role::Plain);
        let (name, keyword) = (self.new_name("v"), self.temporary_keyword(temporary));
        let (list, on, key) = (
            names(&stored),
            self.quoted(&table.name),
            table.name_of(Role::Key),
        );
        let scope = self.scope_of(&on, &table.columns, &Scope::default());
        let condition = self.where_clause(&scope, 40);
        // The aliases keep the view's names when a column of the table is renamed.
        let aliased: Vec<String> = stored
            .iter()
            .map(|it| format!("{0} AS {0}", it.name))
            .collect();
        let aliased = aliased.join(", ");
        let sql = format!("CREATE {keyword}VIEW {name} AS SELECT {aliased} FROM {on}{condition}");
        self.finish(Production::CreateView, Kind::Schema, &sql);
        let new: Vec<String> = stored.iter().map(|it| format!("NEW.{}", it.name)).collect();
        let new = new.join(", ");
        for (event, body) in [
            ("INSERT", format!("INSERT INTO {on}({list}) VALUES ({new})")),
            (
                "UPDATE",
                format!("UPDATE {on} SET ({list}) = ({new}) WHERE {key} = OLD.{key}"),
            ),
            (
                "DELETE",
                format!("DELETE FROM {on} WHERE {key} = OLD.{key}"),
            ),
        ] {
            self.begin_definition(2, table.affected(), temporary);
            let (trigger, scope) = (self.new_name("g"), self.trigger_scope(event, &stored));
            let logged = match self.percent(30) {
                true => format!(" {};", self.log_entry(&trigger, &scope)),
                false => String::new(),
            };
            let sql = format!(
                "CREATE TRIGGER {trigger} INSTEAD OF {event} ON {name} BEGIN {body};{logged} END"
            );
            self.finish(Production::InsteadOf, Kind::Schema, &sql);
        }
        self.schema.has_triggers = true;
        self.schema.relations.push(Relation {
            name,
            object: Object::UpdatableView,
            columns: stored,
            temporary,
            hidden_by: None,
            ..table
        });
    }

    /// Hides a permanent relation behind a temporary one with the same columns, or drops the one that hides it.
    pub(super) fn hide_or_reveal(&mut self) {
        let Some(mut relation) = self.choose_relation(|it| !it.temporary) else {
            return self.query_statement();
        };
        self.note(Production::HiddenName);
        let name = relation.name.clone();
        relation.hidden_by = match relation.hidden_by {
            Some(object) => {
                let (production, keyword) = match object {
                    Object::Table => (Production::DropTable, "TABLE"),
                    _ => (Production::DropView, "VIEW"),
                };
                self.finish(production, Kind::Schema, &format!("DROP {keyword} {name}"));
                None
            }
            None if relation.object == Object::Table && self.percent(85) => {
                let copy = Relation {
                    temporary: true,
                    ..relation.clone()
                };
                self.create_table(&copy, "");
                Some(Object::Table)
            }
            None => {
                self.begin_definition(0, 0, true);
                let scope = self.scope_of(&name, &relation.columns, &Scope::default());
                let (object, production, keyword) = match relation.object {
                    Object::View if self.percent(50) => {
                        (Object::Table, Production::CreateTable, "TABLE")
                    }
                    _ => (Object::View, Production::CreateView, "VIEW"),
                };
                let (list, condition) = (names(&relation.columns), self.where_clause(&scope, 100));
                let sql = format!(
                    "CREATE TEMP {keyword} {name} AS SELECT {list} FROM main.{name}{condition}"
                );
                self.finish(production, Kind::Schema, &sql);
                Some(object)
            }
        };
        self.schema.replace(&name, relation);
    }
}
