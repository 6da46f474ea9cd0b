//! Schema diff: matches the tables of two schemas and derives the changes to all objects.
//!
//! Two tables match if they have the same root page and an ALTER TABLE explains the difference between their
//! definitions, or else if they have the same name. VACUUM and imports do not preserve root pages.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use ferrolite_pager::changes::{Changes, When};
use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_dialect::ddl::is_equivalent_renamed;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_text::literal;

use super::columns::Table;
use super::infer_alter::Steps;
use super::plan::{Compared, Plan, Rooted, is_reported};
use super::virtual_tables::{Differences, without_shadows};
use super::{Definition, Kind, Operation, failed};
use crate::import_check::is_internal;

/// A table before and after.
#[derive(Clone, Copy)]
struct Pair<'c> {
    old: &'c SchemaEntry,
    new: &'c SchemaEntry,
}

/// A table whose definition has changed, with the candidate explanations.
struct Altered {
    before: Rooted,
    after: Rooted,
    guesses: Vec<Steps>,
}

/// The schema before and after a transaction.
pub(super) struct Schemas<'c, 't> {
    changes: &'c Changes<'t>,
    old: &'c [SchemaEntry],
    new: &'c [SchemaEntry],
    /// The root pages of the tables whose pages were written.
    touched: HashSet<i64>,
}

fn folded(entry: &SchemaEntry) -> String {
    entry.name.to_ascii_lowercase()
}

fn made(entry: &SchemaEntry) -> Result<Rooted, Error> {
    let root = u32::try_from(entry.root).unwrap_or_default();
    Ok((root, Arc::new(Table::new(entry)?)))
}

impl<'c, 't> Schemas<'c, 't> {
    pub(super) fn new(changes: &'c Changes<'t>) -> Self {
        Self {
            changes,
            old: changes.schema(When::Before).entries(),
            new: changes.schema(When::After).entries(),
            touched: changes.touched().map(i64::from).collect(),
        }
    }

    /// Returns the matched tables, the dropped tables and the new tables.
    fn pairs(&self) -> (Vec<Pair<'c>>, Vec<&'c SchemaEntry>, Vec<&'c SchemaEntry>) {
        let mut pairs = Vec::new();
        let mut old: Vec<_> = without_shadows(self.old)
            .filter(|entry| is_reported(entry))
            .collect();
        let mut new: Vec<_> = without_shadows(self.new)
            .filter(|entry| is_reported(entry))
            .collect();
        let mut join = |old: &mut Vec<&'c SchemaEntry>,
                        new: &mut Vec<&'c SchemaEntry>,
                        like: fn(&SchemaEntry) -> (String, i64)| {
            let mut known: HashMap<_, _> =
                old.drain(..).map(|entry| (like(entry), entry)).collect();
            new.retain(|new| match known.remove(&like(new)) {
                Some(old) => {
                    pairs.push(Pair { old, new });
                    false
                }
                None => true,
            });
            old.extend(known.into_values());
        };
        join(&mut old, &mut new, |entry| (folded(entry), entry.root));
        // If the names are the same, only root pages have changed.
        let names = |entries: &[&SchemaEntry]| -> BTreeSet<String> {
            entries.iter().map(|entry| folded(entry)).collect()
        };
        if !self.changes.is_everything() && names(&old) != names(&new) {
            join(&mut old, &mut new, |entry| (String::new(), entry.root));
        }
        join(&mut old, &mut new, |entry| (folded(entry), 0));
        old.sort_by_key(|entry| folded(entry));
        (pairs, old, new)
    }

    /// Guesses how the old table was altered.
    fn altered(&self, pair: Pair<'_>) -> Result<Option<Altered>, Error> {
        let (before, after) = (made(pair.old)?, made(pair.new)?);
        let mut guesses: Vec<Steps> = Steps::between(&before.1, &after.1).into_iter().collect();
        if let Some(steps) = guesses.first().filter(|steps| !steps.renamed.is_empty()) {
            guesses.push(steps.clone().without_names(&before.1));
        }
        // Releases up to 0.1 stored WITHOUT ROWID tables by key. Their rows cannot be compared.
        let has_rows = self
            .changes
            .has_row_ids(When::Before, before.0)
            .map_err(failed)?
            && self
                .changes
                .has_row_ids(When::After, after.0)
                .map_err(failed)?;
        Ok(has_rows.then_some(Altered {
            before,
            after,
            guesses,
        }))
    }

    /// Adds the differences between the schemas to the plan.
    pub(super) fn compare(&self, plan: &mut Plan) -> Result<(), Error> {
        let (pairs, gone, mut come) = self.pairs();
        // The old names of the tables that were dropped or must be recreated.
        let mut remade: HashSet<String> = gone.iter().map(|entry| folded(entry)).collect();
        let mut altered = Vec::new();
        let mut renamed = HashSet::new();
        for pair in pairs {
            let Pair { old, new } = pair;
            if old.sql == new.sql && old.name.eq_ignore_ascii_case(&new.name) {
                let is_touched = old.root != new.root || self.touched.contains(&new.root);
                if is_touched {
                    let table = made(new)?;
                    let root = u32::try_from(old.root).unwrap_or_default();
                    let before = Some((root, Arc::clone(&table.1)));
                    plan.tables.push(Compared::new(before, table, None));
                }
                continue;
            }
            let found = self.altered(pair)?;
            let steps = found.iter().flat_map(|found| &found.guesses);
            let columns = steps.flat_map(|steps| &steps.renamed);
            renamed.extend(columns.map(|(old, new)| (old.to_lowercase(), new.to_lowercase())));
            renamed.insert((old.name.to_lowercase(), new.name.to_lowercase()));
            altered.push((pair, found));
        }
        let virtual_tables = Differences::between(self.old, self.new);
        for entry in virtual_tables.dropped {
            plan.first.push(dropped(Kind::Table, entry));
        }
        let mut alters = Vec::new();
        for (old, new) in virtual_tables.renamed {
            renamed.insert((old.name.to_lowercase(), new.name.to_lowercase()));
            let [from, to] = [old, new].map(|entry| literal::identifier(&entry.name));
            alters.push((
                Pair { old, new },
                vec![format!("ALTER TABLE {from} RENAME TO {to}")],
            ));
        }
        let is_renamed =
            |old: &str, new: &str| renamed.contains(&(old.to_lowercase(), new.to_lowercase()));
        for (pair, found) in altered {
            let Pair { old, new } = pair;
            let proved = found.and_then(|found| {
                let mut guesses = found.guesses.iter();
                let proved = guesses.find_map(|steps| {
                    Some((steps.columns.clone(), steps.prove(old, new, is_renamed)?))
                });
                Some((found.before, found.after, proved?))
            });
            let Some((before, after, (columns, statements))) = proved else {
                remade.insert(folded(old));
                plan.first.push(dropped(Kind::Table, old));
                come.push(new);
                continue;
            };
            alters.push((pair, statements));
            let compared = Compared::new(Some(before), after, Some(columns));
            plan.tables.push(compared);
        }
        let drops = gone.iter().map(|entry| dropped(Kind::Table, entry));
        plan.first.extend(drops);
        let parts = self.parts(&remade, is_renamed);
        plan.first.splice(0..0, parts.0);
        plan.last = parts.1;
        for (Pair { new, .. }, statements) in order_renames(alters) {
            let change = |statement| Definition {
                deed: Operation::Update,
                ..defined(Kind::Table, new, statement)
            };
            plan.first.extend(statements.into_iter().map(change));
        }
        for entry in come {
            let statement = entry.sql.clone().unwrap_or_default();
            plan.first.push(defined(Kind::Table, entry, statement));
            plan.tables.push(Compared::new(None, made(entry)?, None));
        }
        // An FTS4 table may take its columns from a new content table.
        for entry in virtual_tables.created {
            let statement = entry.sql.clone().unwrap_or_default();
            plan.first.push(defined(Kind::Table, entry, statement));
        }
        Ok(())
    }

    /// Returns the dropped and the new indexes, views and triggers. Those of a recreated table are dropped with it.
    fn parts(
        &self,
        remade: &HashSet<String>,
        is_renamed: impl Fn(&str, &str) -> bool + Copy,
    ) -> (Vec<Definition>, Vec<Definition>) {
        let parts = |entries: &'c [SchemaEntry]| {
            let parts = without_shadows(entries).filter_map(|entry| {
                let kind = Kind::of(&entry.kind).filter(|kind| *kind != Kind::Table)?;
                (entry.sql.is_some() && !is_internal(entry)).then_some((kind, entry))
            });
            parts.collect::<Vec<_>>()
        };
        let (old, new) = (parts(self.old), parts(self.new));
        let known: HashMap<_, _> = new
            .iter()
            .map(|(kind, entry)| ((*kind, folded(entry)), *entry))
            .collect();
        let mut kept = HashSet::new();
        let mut gone = Vec::new();
        // Dropping a view drops its triggers, so views are handled first.
        let mut remade = remade.clone();
        let order = |kind: &Kind| {
            [Kind::View, Kind::Index, Kind::Trigger]
                .iter()
                .position(|it| it == kind)
        };
        let mut sorted = old;
        sorted.sort_by_key(|(kind, _)| order(kind));
        for (kind, old) in sorted {
            let goes_along = kind != Kind::View && remade.contains(&old.table.to_ascii_lowercase());
            let key = (kind, folded(old));
            let same = known.get(&key).filter(|new| {
                let texts = (old.sql.as_deref(), new.sql.as_deref());
                old.sql == new.sql
                    || matches!(texts, (Some(old), Some(new)) if is_equivalent_renamed(old, new, is_renamed))
            });
            if goes_along {
                continue;
            }
            if same.is_some() {
                kept.insert(key);
                continue;
            }
            if kind == Kind::View {
                remade.insert(folded(old));
            }
            gone.push(dropped(kind, old));
        }
        gone.reverse();
        let mut come: Vec<Definition> = new
            .iter()
            .filter(|(kind, entry)| !kept.contains(&(*kind, folded(entry))))
            .map(|(kind, entry)| defined(*kind, entry, entry.sql.clone().unwrap_or_default()))
            .collect();
        come.sort_by_key(|definition| definition.kind);
        (gone, come)
    }
}

fn dropped(kind: Kind, entry: &SchemaEntry) -> Definition {
    let word = kind.to_string().to_uppercase();
    Definition {
        deed: Operation::Delete,
        text: None,
        ..defined(
            kind,
            entry,
            format!("DROP {word} {}", literal::identifier(&entry.name)),
        )
    }
}

fn defined(kind: Kind, entry: &SchemaEntry, statement: String) -> Definition {
    Definition {
        deed: Operation::Insert,
        kind,
        name: entry.name.clone(),
        table: entry.table.clone(),
        statement,
        text: entry.sql.clone(),
    }
}

/// Orders table changes so that each new name is free when it is needed.
fn order_renames<'c>(mut alters: Vec<(Pair<'c>, Vec<String>)>) -> Vec<(Pair<'c>, Vec<String>)> {
    let mut done = Vec::with_capacity(alters.len());
    while !alters.is_empty() {
        let is_free = |(pair, _): &(Pair<'_>, Vec<String>)| {
            let mut others = alters
                .iter()
                .filter(|(other, _)| !std::ptr::eq(other.old, pair.old));
            !others.any(|(other, _)| other.old.name.eq_ignore_ascii_case(&pair.new.name))
        };
        // Two tables that swap names in one transaction are matched with each other, so there is no cycle.
        let next = alters.iter().position(is_free).unwrap_or(0);
        done.push(alters.swap_remove(next));
    }
    done
}
