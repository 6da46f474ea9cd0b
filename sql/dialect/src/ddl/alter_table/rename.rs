//! RENAME TO and RENAME COLUMN: replaces the [references] in all stored texts, and changes nothing else in them.
//!
//! With `legacy_alter_table`, views and trigger bodies keep the old name of a table, and so do foreign keys unless they
//! are enforced.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::settings;
use ferrolite_sql_runtime::virtual_tables::{self, Hosted, loadable_text};
use ferrolite_sql_schema::schema_rows::{Row, has_counters, nested, text_value};
use ferrolite_sql_schema::sqlite_sequence;
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_text::lexer::{Lexeme, Scanner};
use ferrolite_sql_text::literal;
use limbo_core::LimboError;
use limbo_core::schema::is_system_table;
use turso_parser::ast::Name;

use super::dependents::{self, Dependents, RENAME};
use super::editor::{Editor, Schemas};
use super::references::{self, Names, Role};
use super::{Alteration, Change, Result, refuse};
use crate::ddl::virtual_tables::existing_shadows;
use crate::ddl::{automatic_name, stored_text};

/// The prefix of the names that mark tokens while they are [located](Renamer::locate).
const TAG: &str = "ferrolite_token_";

pub(super) fn table(editor: &Editor<'_>, new: &Name) -> Result {
    let (client, target) = (editor.client, &editor.target);
    let connection = editor.connection();
    check_free(editor, new.as_str())?;
    let is_legacy = client.is_on(settings::LEGACY_ALTER_TABLE);
    let renamer = Renamer {
        editor,
        schemas: Schemas::of(client)?,
        old: &target.name,
        new,
        roles: match (is_legacy, connection.foreign_keys_enabled()) {
            (false, _) => &[Role::Owner, Role::Parent, Role::Table],
            (true, true) => &[Role::Owner, Role::Parent],
            (true, false) => &[Role::Owner],
        },
    };
    renamer.run(&editor.rows)?;
    if let Some(table) = &editor.virtual_table {
        return shadow_tables(editor, table, new.as_str());
    }
    if has_counters(connection, target.is_temporary)? {
        // The engine's own counter table would keep the old name.
        sqlite_sequence::drop_counters(connection)?;
        let rename = format!(
            "UPDATE {}.sqlite_sequence SET name = ?1 WHERE name = ?2 COLLATE NOCASE",
            target.database()
        );
        let name = new.as_str().to_owned();
        nested(
            connection,
            &rename,
            &[text_value(&name), text_value(&target.name)],
        )?;
    }
    Ok(())
}

/// Renames the shadow tables of a virtual table that has been renamed to `new`.
fn shadow_tables(editor: &Editor<'_>, table: &Hosted, new: &str) -> Result {
    let database = editor.target.database();
    // A full-text table cannot have the name of one of its columns.
    let renamed = virtual_tables::find(editor.connection(), database, new);
    renamed
        .ok_or_else(|| editor.unreadable())?
        .error()
        .map_or(Ok(()), refuse)?;
    for shadow in existing_shadows(table, &editor.rows) {
        let suffix = shadow.name.rsplit('_').next().unwrap_or_default();
        let name = Name::exact(format!("{new}_{suffix}"));
        let alteration = Alteration {
            table: build::full_name(database, &shadow.name),
            change: Change::RenameTable(name),
        };
        alteration.apply(&Editor::open(editor.client, &alteration)?)?;
    }
    Ok(())
}

fn check_free(editor: &Editor<'_>, name: &str) -> Result {
    let is_taken = editor.rows.iter().any(|row| {
        row.is_temporary == editor.target.is_temporary
            && row.kind != "trigger"
            && row.name.eq_ignore_ascii_case(name)
    });
    let schema = editor.connection().current_schema();
    let built_in = schema.get_table(MAIN, name);
    if is_taken
        || built_in
            .is_some_and(|table| table.btree().is_none() && virtual_tables::of(&table).is_none())
    {
        return refuse(format!(
            "there is already another table or index with this name: {name}"
        ));
    }
    match is_system_table(name) {
        true => refuse(format!("object name reserved for internal use: {name}")),
        false => Ok(()),
    }
}

pub(super) fn column(editor: &Editor<'_>, old: &str, new: &Name) -> Result {
    let position = |name: &str| editor.table.get_column(name).map(|(nth, _)| nth);
    let Some(renamed) = position(old) else {
        return refuse(format!("no such column: \"{old}\""));
    };
    if position(new.as_str()).is_some_and(|other| other != renamed) {
        let error = LimboError::ParseError(format!("duplicate column name: {}", new.as_str()));
        return Err(dependents::broken(&editor.target, RENAME, error));
    }
    let renamer = Renamer {
        editor,
        schemas: Schemas::of(editor.client)?,
        old,
        new,
        roles: &[Role::Column],
    };
    renamer.run(&with_string_literals(editor)?)
}

/// Returns the editor's rows with single quotes around their strings, so that a change of columns cannot turn a string
/// into a name or the reverse.
pub(super) fn with_string_literals(editor: &Editor<'_>) -> Result<Vec<Row>> {
    let schemas = Schemas::of(editor.client)?;
    let mut rows = editor.rows.clone();
    for row in &mut rows {
        let schema = schemas.for_row(row);
        if let Some(sql) = &mut row.sql
            && let Some(unambiguous) = stored_text::with_string_literals(sql, schema)
        {
            *sql = unambiguous;
        }
    }
    Ok(rows)
}

struct Renamer<'a> {
    editor: &'a Editor<'a>,
    schemas: Schemas,
    old: &'a str,
    new: &'a Name,
    /// The references that are renamed.
    roles: &'a [Role],
}

impl Renamer<'_> {
    fn run(&self, rows: &[Row]) -> Result {
        let editor = self.editor;
        let is_legacy = editor.client.is_on(settings::LEGACY_ALTER_TABLE);
        let dependents = (!is_legacy).then(|| Dependents::before(editor, rows, RENAME));
        let dependents = dependents.transpose()?;
        let mut renamed = Vec::with_capacity(rows.len());
        for row in rows {
            let new = self.row(row)?;
            dependents::check_text(row, &new, RENAME)?;
            renamed.push(new);
        }
        editor.store(&renamed)?;
        dependents.map_or(Ok(()), |dependents| dependents.check(editor, &renamed))
    }

    fn row(&self, row: &Row) -> Result<Row> {
        let (editor, mut renamed) = (self.editor, row.clone());
        let is_owned = match &row.sql {
            // An index of a constraint has no text.
            None => {
                row.is_temporary == editor.target.is_temporary
                    && row.table.eq_ignore_ascii_case(&editor.target.name)
            }
            Some(sql) if row.mentions(self.old) => {
                let names = self.resolve(row, sql)?.unwrap_or_default();
                renamed.sql = Some(self.text(row, sql, &names)?);
                names.all.iter().any(|(_, role)| *role == Some(Role::Owner))
            }
            Some(_) => false,
        };
        if is_owned && self.renames_table() {
            if row.is_virtual_table() {
                renamed.sql = renamed.sql.as_deref().map(loadable_text).transpose()?;
            }
            self.new.as_str().clone_into(&mut renamed.table);
            match (row.kind.as_str(), &row.sql) {
                ("table", _) => renamed.name.clone_from(&renamed.table),
                (_, None) => renamed.name = automatic_name(&row.name, &renamed.table),
                _ => {}
            }
        }
        Ok(renamed)
    }

    fn resolve(&self, row: &Row, sql: &str) -> Result<Option<Names>> {
        references::resolve(self.editor, &self.schemas, row, sql, self.renames_table())
    }

    fn renames_table(&self) -> bool {
        self.roles.contains(&Role::Owner)
    }

    fn is_renamed(&self, (name, role): &(String, Option<Role>)) -> bool {
        name.eq_ignore_ascii_case(self.old) && role.is_some_and(|it| self.roles.contains(&it))
    }

    fn text(&self, row: &Row, sql: &str, names: &Names) -> Result<String> {
        let count = names.all.iter().filter(|it| self.is_renamed(it)).count();
        if count == 0 {
            return Ok(sql.to_owned());
        }
        let candidates = Scanner::new(sql).filter(|it| it.value().eq_ignore_ascii_case(self.old));
        let mut tokens = self.locate(row, sql, names, &candidates.collect::<Vec<_>>())?;
        if tokens.len() != count {
            return refuse(format!(
                "cannot rename {} in {} {}; drop it first and create it again afterwards",
                self.old, row.kind, row.name
            ));
        }
        tokens.sort_by_key(|token| token.start);
        Ok(replaced(sql, &tokens, |token| {
            match self.renames_table() || self.new.quoted() || token.is_quoted() {
                true => literal::identifier(self.new.as_str()),
                false => self.new.as_str().to_owned(),
            }
        }))
    }

    /// Returns the candidates that are references. The parser reports no positions, so each candidate is replaced by a name that
    /// contains its offset, and the text is parsed again. A candidate that is a keyword changes the syntax, and is found by bisection.
    fn locate<'t>(
        &self,
        row: &Row,
        sql: &str,
        names: &Names,
        candidates: &[Lexeme<'t>],
    ) -> Result<Vec<Lexeme<'t>>> {
        let tagged = replaced(sql, candidates, |token| {
            match token.text.starts_with('\'') {
                true => format!("'{TAG}{}'", token.start),
                false => format!(" {TAG}{} ", token.start),
            }
        });
        let candidate = |name: &str| {
            let start: usize = name.strip_prefix(TAG)?.parse().ok()?;
            let nth = candidates.binary_search_by_key(&start, |token| token.start);
            candidates.get(nth.ok()?).copied()
        };
        if let Some(tagged) = self.resolve(row, &tagged)?
            && tagged.all.len() == names.all.len()
        {
            let pairs = names.all.iter().zip(&tagged.all);
            if pairs.clone().all(|((name, _), (tag, _))| {
                name == tag || name.eq_ignore_ascii_case(self.old) && candidate(tag).is_some()
            }) {
                let renamed = pairs.filter(|(name, _)| self.is_renamed(name));
                return Ok(renamed.filter_map(|(_, (tag, _))| candidate(tag)).collect());
            }
        }
        if candidates.len() <= 1 {
            return Ok(Vec::new());
        }
        let (first, second) = candidates.split_at(candidates.len() / 2);
        let mut found = self.locate(row, sql, names, first)?;
        found.extend(self.locate(row, sql, names, second)?);
        Ok(found)
    }
}

/// Returns the text with some of its tokens replaced. They must be in order.
pub(super) fn replaced(
    sql: &str,
    tokens: &[Lexeme<'_>],
    replacement: impl Fn(&Lexeme<'_>) -> String,
) -> String {
    let (mut changed, mut at) = (String::with_capacity(sql.len()), 0);
    let append = |changed: &mut String, text: &str| {
        // Adjacent quotes would join two tokens.
        if changed.ends_with('"') && text.starts_with('"') {
            changed.push(' ');
        }
        changed.push_str(text);
    };
    for token in tokens {
        append(&mut changed, sql.get(at..token.start).unwrap_or_default());
        append(&mut changed, &replacement(token));
        at = token.end();
    }
    append(&mut changed, sql.get(at..).unwrap_or_default());
    changed
}
