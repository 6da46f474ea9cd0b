//! Inference of the ALTER TABLE statements that transform one table into another.
//!
//! Only the schemas before and after a transaction are known. The steps are guessed from the column names and then
//! verified: applying them to the old definition must give one that is equivalent to the new definition. A table that
//! cannot be explained in this way is treated as a different table.

use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_syntax::parser::schema_text::Columns;
use ferrolite_sql_text::lexer::Scanner;
use ferrolite_sql_text::literal;

use super::columns::Table;
use super::renames::{self, Rename};

/// The changes to the columns of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Steps {
    /// For each new column, the position of the old column, or `None` if it was added.
    pub(super) columns: Vec<Option<usize>>,
    dropped: Vec<String>,
    /// Pairs of old and new names.
    pub(super) renamed: Vec<(String, String)>,
    /// For each new column, the assignment that must follow if it is added.
    assignments: Vec<Option<String>>,
}

impl Steps {
    /// Guesses the steps from the column names.
    pub(super) fn between(old: &Table, new: &Table) -> Option<Self> {
        let is_in = |table: &Table, name: &str| {
            let mut columns = table.columns.iter();
            columns.any(|column| column.name.eq_ignore_ascii_case(name))
        };
        let mut steps = Self::default();
        let mut next = 0;
        for (column, default) in new.columns.iter().zip(&new.ambiguous_defaults) {
            let assign = |value| format!("{} = {value}", literal::identifier(&column.name));
            steps.assignments.push(default.as_ref().map(assign));
            let is_kept = is_in(old, &column.name);
            let from = loop {
                let Some(was) = old.columns.get(next) else {
                    break None;
                };
                next += 1;
                if was.name.eq_ignore_ascii_case(&column.name) {
                    if was.name != column.name {
                        steps.renamed.push((was.name.clone(), column.name.clone()));
                    }
                    break Some(next - 1);
                }
                match (is_in(new, &was.name), is_kept) {
                    (false, true) => steps.dropped.push(was.name.clone()),
                    (false, false) => {
                        let names = (was.name.clone(), column.name.clone());
                        steps.renamed.push(names);
                        break Some(next - 1);
                    }
                    // ALTER TABLE neither adds a column in the middle nor moves one.
                    (true, _) => return None,
                }
            };
            if from.is_none() && is_kept {
                return None;
            }
            steps.columns.push(from);
        }
        let rest = old.columns.get(next..).unwrap_or_default();
        steps
            .dropped
            .extend(rest.iter().map(|column| column.name.clone()));
        Some(steps)
    }

    /// Returns the same steps, with each rename replaced by a drop and an add.
    pub(super) fn without_names(mut self, old: &Table) -> Self {
        let renamed = std::mem::take(&mut self.renamed);
        for (from, _) in renamed {
            let is_it = |place: &Option<usize>| {
                let was = place.and_then(|place| old.columns.get(place));
                was.is_some_and(|was| was.name == from)
            };
            for place in self.columns.iter_mut().filter(|place| is_it(place)) {
                *place = None;
            }
            self.dropped.push(from);
        }
        self
    }

    /// Returns the statements that transform the old table into the new one, or `None` if the steps do not.
    /// `renames` includes those in other tables.
    pub(super) fn prove(
        &self,
        old: &SchemaEntry,
        new: &SchemaEntry,
        renames: &[Rename<'_>],
    ) -> Option<Vec<String>> {
        let (from, to) = (old.sql.as_deref()?, new.sql.as_deref()?);
        let name = literal::identifier(&new.name);
        let mut statements = Vec::new();
        // ALTER TABLE can neither drop the last column nor change only the case of a table's name.
        self.columns.iter().flatten().next()?;
        if old.name != new.name {
            if old.name.eq_ignore_ascii_case(&new.name) {
                return None;
            }
            statements.push(format!(
                "ALTER TABLE {} RENAME TO {name}",
                literal::identifier(&old.name)
            ));
        }
        let (mut text, columns) = (from.to_owned(), Columns::of(from)?);
        let definitions = (0..).map_while(|column| Some((column, columns.definition(column)?)));
        let mut dropped = definitions.filter(|(column, _)| !self.columns.contains(&Some(*column)));
        if !self.dropped.is_empty() && dropped.any(|(_, it)| has_word(it, &["primary", "unique"])) {
            return None;
        }
        for column in &self.dropped {
            text = Columns::of(&text)?.without(column)?;
            statements.push(format!(
                "ALTER TABLE {name} DROP COLUMN {}",
                literal::identifier(column)
            ));
        }
        for (from, to) in &self.renamed {
            let (from, to) = (literal::identifier(from), literal::identifier(to));
            statements.push(format!("ALTER TABLE {name} RENAME COLUMN {from} TO {to}"));
        }
        let added = self.columns.iter().enumerate();
        for (column, _) in added.filter(|(_, was)| was.is_none()) {
            let definition = Columns::of(to)?.definition(column)?.to_owned();
            if !can_add(&definition, old.root != new.root) {
                return None;
            }
            text = Columns::of(&text)?.with(&definition)?;
            statements.push(format!("ALTER TABLE {name} ADD COLUMN {definition}"));
            if let Some(assignment) = self.assignments.get(column)? {
                statements.push(format!("UPDATE {name} SET {assignment}"));
            }
        }
        renames::explain(renames, &text, to).then_some(statements)
    }
}

fn has_word(definition: &str, words: &[&str]) -> bool {
    Scanner::new(definition).skip(1).any(|it| it.is_any(words))
}

/// Returns whether ADD COLUMN accepts this definition for a table with rows. The old rows of a table that
/// `is_rebuilt` need not satisfy its constraints.
fn can_add(definition: &str, is_rebuilt: bool) -> bool {
    let tokens = || Scanner::new(definition).skip(1);
    let default = tokens().skip_while(|it| !it.is("default")).skip(1);
    let mut default = default.filter(|it| !it.is_any(&["+", "-"])).peekable();
    let is_parenthesized = default.next_if(|it| it.is("(")).is_some();
    let value = default.next();
    let times = ["current_date", "current_time", "current_timestamp"];
    let is_constant = !value.is_some_and(|it| it.is_any(&times))
        && (!is_parenthesized || default.next().is_some_and(|it| it.is(")")));
    let mut pairs = tokens().zip(tokens().skip(1));
    let is_required = pairs.any(|(one, other)| one.is("not") && other.is("null"));
    let has_value =
        value.is_some_and(|it| !it.is("null")) || !is_rebuilt && has_word(definition, &["as"]);
    is_constant
        && (has_value || !is_required)
        && !has_word(definition, &["primary", "unique", "stored"])
        && !(is_rebuilt && has_word(definition, &["check"]))
}
