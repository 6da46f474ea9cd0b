//! The effect of a replica's ALTER TABLE on the definitions of other objects.
//!
//! A rename rewrites every reference to the old name. The original may have done something else with the same result
//! for the table, such as a rebuild, so an object is kept only if the rewritten definition equals its new one.

use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_dialect::ddl::is_equivalent_renamed;
use ferrolite_sql_syntax::parser::schema_text::mentions;
use ferrolite_sql_text::lexer::Scanner;

/// A renamed table or column.
#[derive(Debug)]
pub(super) struct Rename<'n> {
    /// The table's name before the transaction.
    pub(super) table: &'n str,
    pub(super) is_column: bool,
    pub(super) old: &'n str,
    pub(super) new: &'n str,
}

impl Rename<'_> {
    /// Returns the rename of a table, if its name has changed.
    pub(super) fn of_table<'n>(old: &'n SchemaEntry, new: &'n SchemaEntry) -> Option<Rename<'n>> {
        (old.name != new.name).then(|| Rename {
            table: &old.name,
            is_column: false,
            old: &old.name,
            new: &new.name,
        })
    }

    /// Returns whether a foreign key in `child` still has the old name. `parent` is the table's new name.
    pub(super) fn is_missed_by(&self, child: &SchemaEntry, parent: &str) -> bool {
        let mut tokens = Scanner::new(text(child));
        while tokens.any(|token| token.is("references")) {
            let mut key = tokens.clone();
            let is_named = |name: &str| {
                let table = tokens.clone().next();
                table.is_some_and(|table| table.value().eq_ignore_ascii_case(name))
            };
            let is_missed = match self.is_column {
                false => is_named(self.old),
                true if is_named(parent) && key.nth(1).is_some_and(|it| it.is("(")) => {
                    let mut columns = key.take_while(|token| !token.is(")"));
                    columns.any(|it| self.is_old(&it.value()))
                }
                true => false,
            };
            if is_missed {
                return true;
            }
        }
        false
    }

    fn is_old(&self, name: &str) -> bool {
        name.eq_ignore_ascii_case(self.old) && name != self.new
    }
}

pub(super) fn text(entry: &SchemaEntry) -> &str {
    entry.sql.as_deref().unwrap_or_default()
}

/// Returns whether the renames can turn the definition `old` into `new`.
pub(super) fn explain(renames: &[Rename<'_>], old: &str, new: &str) -> bool {
    let renames: Vec<_> = renames
        .iter()
        .filter(|it| mentions(old, it.table))
        .collect();
    let is_renamed = |old: &str, new: &str| {
        let mut renames = renames.iter();
        renames.any(|it| it.old.eq_ignore_ascii_case(old) && it.new == new)
    };
    old == new || is_equivalent_renamed(old, new, is_renamed)
}

/// Returns whether the renames certainly turn the index, view or trigger `old` into `new`.
pub(super) fn preserve(renames: &[Rename<'_>], old: &SchemaEntry, new: &SchemaEntry) -> bool {
    let (old, new) = (text(old), text(new));
    let is_missed = |it: &Rename<'_>| {
        mentions(old, it.table) && Scanner::new(new).any(|token| it.is_old(&token.value()))
    };
    explain(renames, old, new) && !renames.iter().any(is_missed)
}
