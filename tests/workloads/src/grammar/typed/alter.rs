//! ALTER TABLE, under whatever views, triggers and indexes exist by then.

use super::Typed;
use super::model::{Column, Object, Role, Type};
use crate::grammar::production::Production;
use crate::grammar::statement::Kind;

impl Typed {
    pub(super) fn alter_table(&mut self) {
        // A table and the one that hides it must keep the same columns.
        let table = self.choose_relation(|it| it.object == Object::Table && it.hidden_by.is_none());
        // SQLite rejects most changes while a view hides a table that has an index or a trigger.
        let mut relations = self.schema.relations.iter();
        let is_blocked =
            relations.any(|it| it.object == Object::Table && it.hidden_by == Some(Object::View));
        let Some(mut table) = table.filter(|_| !is_blocked) else {
            return self.query_statement();
        };
        self.begin_definition(0, 0, table.temporary);
        self.note_use(&table);
        let old_name = table.name.clone();
        let column = self.builder.rng.usize(0..table.columns.len());
        let (production, change) =
            match (self.weighted(&[6, 8, 4, 4]), table.columns.get_mut(column)) {
                (0, _) => {
                    table.name = self.new_name("t");
                    (Production::RenameTable, format!("RENAME TO {}", table.name))
                }
                (1, Some(column)) => {
                    let new = self.new_name(column.of.prefix());
                    let old = std::mem::replace(&mut column.name, new);
                    (
                        Production::RenameColumn,
                        format!("RENAME COLUMN {old} TO {}", column.name),
                    )
                }
                // This fails if the schema uses the column. Later statements do not use it in either case.
                (2, Some(dropped)) if matches!(dropped.role, Role::Plain | Role::Generated) => (
                    Production::DropColumn,
                    format!("DROP COLUMN {}", table.columns.remove(column).name),
                ),
                _ => {
                    let of = if self.percent(60) {
                        Type::Integer
                    } else {
                        Type::Text
                    };
                    let name = self.new_name(of.prefix());
                    let (role, definition) = match self.percent(35) {
                        true => (Role::Generated, self.generated(&table.columns, of, false)),
                        false => (Role::Plain, self.plain_definition(of)),
                    };
                    table.columns.push(Column::stored(&name, of, role));
                    (
                        Production::AddColumn,
                        format!("ADD COLUMN {name}{definition}"),
                    )
                }
            };
        let sql = format!("ALTER TABLE {} {change}", self.quoted(&old_name));
        self.finish(production, Kind::Schema, &sql);
        self.check_contents(&table.name);
        self.schema.replace(&old_name, table);
        if self.percent(30) {
            let schema = self.one(&["sqlite_schema", "sqlite_schema", "sqlite_temp_schema"]);
            // The stored text of a table may differ from SQLite's; see docs/sql.md.
            let sql = format!(
                "SELECT name, tbl_name, sql FROM {schema} WHERE type <> 'table' AND sql NOT NULL"
            );
            self.finish(Production::SelectSchema, Kind::Read, &sql);
        }
    }
}
