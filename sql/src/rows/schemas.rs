//! Schema diff: matches the tables of two schemas and derives the changes to all objects.
//!
//! Two tables match if they have the same root page and an ALTER TABLE explains the difference between their
//! definitions, or else if they have the same name. VACUUM and imports do not preserve root pages.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use ferrolite_pager::changes::{Changes, When};
use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_text::lexer::Scanner;
use ferrolite_sql_text::literal;

use super::infer_alter::Steps;
use super::plan::{Compared, Plan, Rooted, is_reported, rooted};
use super::renames::{self, Rename, text};
use super::virtual_tables::{Differences, Shadow, shadow_names, without_shadows};
use super::{Definition, Kind, Operation, failed};
use crate::import_check::is_internal;

/// A table before and after.
#[derive(Clone, Copy)]
struct Pair<'c> {
    old: &'c SchemaEntry,
    new: &'c SchemaEntry,
}

/// A table whose definition has changed.
struct Altered<'c> {
    pair: Pair<'c>,
    before: Rooted,
    after: Rooted,
    /// The candidate explanations, the best one last. Without any, the table is recreated.
    guesses: Vec<Steps>,
    /// The statements of that explanation, once it is verified.
    statements: Vec<String>,
}

impl Altered<'_> {
    fn renames(&self) -> impl Iterator<Item = Rename<'_>> {
        let Pair { old, new } = self.pair;
        self.guesses.last().into_iter().flat_map(|steps| {
            let columns = steps.renamed.iter().map(|(from, to)| Rename {
                table: &old.name,
                is_column: true,
                old: from,
                new: to,
            });
            columns.chain(Rename::of_table(old, new))
        })
    }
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
    fn altered(&self, pair: Pair<'c>) -> Result<Altered<'c>, Error> {
        let (before, after) = (rooted(pair.old)?, rooted(pair.new)?);
        let mut guesses: Vec<Steps> = Steps::between(&before.1, &after.1).into_iter().collect();
        if let Some(steps) = guesses.first().filter(|steps| !steps.renamed.is_empty()) {
            guesses.insert(0, steps.clone().without_names(&before.1));
        }
        // Releases up to 0.1 stored WITHOUT ROWID tables by key. Their rows cannot be compared.
        let has_ids = |when, root| self.changes.has_row_ids(when, root).map_err(failed);
        if !has_ids(When::Before, before.0)? || !has_ids(When::After, after.0)? {
            guesses.clear();
        }
        Ok(Altered {
            pair,
            before,
            after,
            guesses,
            statements: Vec::new(),
        })
    }

    /// Returns the comparison of two tables with the same columns, unless their pages are the same too.
    fn compared(&self, Pair { old, new }: Pair<'_>) -> Result<Option<Compared>, Error> {
        if old.root == new.root && !self.touched.contains(&new.root) {
            return Ok(None);
        }
        let (root, table) = (u32::try_from(old.root).unwrap_or_default(), rooted(new)?);
        let before = Some((root, Arc::clone(&table.1)));
        Ok(Some(Compared::new(before, table, None)))
    }

    /// Adds the differences between the schemas to the plan.
    pub(super) fn compare(&self, plan: &mut Plan) -> Result<(), Error> {
        let (pairs, mut gone, mut come) = self.pairs();
        let mut altered = Vec::new();
        for pair in &pairs {
            match pair.old.sql == pair.new.sql && folded(pair.old) == folded(pair.new) {
                true => plan.tables.extend(self.compared(*pair)?),
                false => altered.push(self.altered(*pair)?),
            }
        }
        let virtual_tables = Differences::between(self.old, self.new);
        let renamed = virtual_tables.renamed.iter();
        let mut renames: Vec<_> = renamed
            .filter_map(|it| Rename::of_table(it.0, it.1))
            .collect();
        verify(&mut altered, &pairs);
        renames.extend(altered.iter().flat_map(Altered::renames));

        let mut alters = Vec::new();
        for &(old, new) in &virtual_tables.renamed {
            let [from, to] = [old, new].map(|entry| literal::identifier(&entry.name));
            let statement = format!("ALTER TABLE {from} RENAME TO {to}");
            alters.push((Pair { old, new }, vec![statement]));
        }
        let mut recreated = Vec::new();
        for table in &altered {
            let Some(steps) = table.guesses.last() else {
                recreated.push(table.pair.old);
                come.push(table.pair.new);
                continue;
            };
            alters.push((table.pair, table.statements.clone()));
            let (before, after) = (table.before.clone(), table.after.clone());
            let columns = Some(steps.columns.clone());
            plan.tables
                .push(Compared::new(Some(before), after, columns));
        }
        gone.splice(
            0..0,
            virtual_tables.dropped.iter().copied().chain(recreated),
        );
        // The old names of the tables that are dropped.
        let mut remade: HashSet<String> = gone.iter().map(|entry| folded(entry)).collect();
        remade.extend(gone.iter().flat_map(|entry| shadow_names(entry)));
        let mut shadows = Vec::new();
        for shadow in virtual_tables.shadows(self.old, self.new) {
            shadows.extend(self.shadow(&shadow, &mut remade, plan)?);
        }

        // ALTER TABLE fails while any view or trigger is invalid, as it may be in the middle of other changes.
        let checks_schema =
            !renames.is_empty() || plan.tables.iter().any(Compared::has_lost_columns);
        let is_rebuilt = |(pair, _): &(Pair<'_>, _)| pair.old.root != pair.new.root;
        let (mut drops, mut parts) = self.parts(&remade, &renames, false);
        let is_mixed = !(gone.is_empty() && come.is_empty() && virtual_tables.created.is_empty())
            || drops.iter().any(|it| it.kind == Kind::View)
            || alters.iter().any(is_rebuilt);
        if checks_schema && (is_mixed || self.has_missing_tables()) {
            (drops, parts) = self.parts(&remade, &renames, true);
        }
        (plan.first, plan.last) = (drops, parts);
        let drops = gone.iter().map(|entry| dropped(Kind::Table, entry));
        plan.first.extend(drops);
        for (Pair { new, .. }, statements) in order_renames(alters) {
            let change = |statement| Definition {
                deed: Operation::Update,
                statement,
                ..created(Kind::Table, new)
            };
            plan.first.extend(statements.into_iter().map(change));
        }
        for entry in come {
            plan.first.push(created(Kind::Table, entry));
            plan.tables.push(Compared::new(None, rooted(entry)?, None));
        }
        // An FTS4 table may take its columns from a new content table.
        let tables = virtual_tables.created.iter();
        plan.first.extend(tables.map(|it| created(Kind::Table, it)));
        plan.first.extend(shadows);
        Ok(())
    }

    /// Plans the comparison of a shadow table. Returns the statements for a table that was created, altered or dropped
    /// without its virtual table.
    fn shadow(
        &self,
        shadow: &Shadow<'_>,
        remade: &mut HashSet<String>,
        plan: &mut Plan,
    ) -> Result<Vec<Definition>, Error> {
        let body = |entry| text(entry).split_once('(').map(|(_, body)| body);
        if let (Some(old), Some(new)) = (shadow.old, shadow.new)
            && body(old) == body(new)
        {
            plan.shadows.extend(self.compared(Pair { old, new })?);
            return Ok(Vec::new());
        }
        remade.extend(shadow.old.map(folded));
        let is_kept = shadow.is_initial && shadow.is_in_replica && shadow.new.is_some();
        let mut statements = Vec::new();
        if shadow.is_in_replica && !is_kept {
            statements.push(drop_of(Kind::Table, &shadow.name, shadow.owner));
        }
        if let Some(new) = shadow.new {
            statements.extend((!is_kept).then(|| Definition {
                table: shadow.owner.to_owned(),
                ..created(Kind::Table, new)
            }));
            plan.shadows.push(Compared::new(None, rooted(new)?, None));
        }
        Ok(statements)
    }

    /// Returns whether a view or trigger appears to use a table that the old schema lacks.
    fn has_missing_tables(&self) -> bool {
        let names: HashSet<String> = self.old.iter().map(folded).collect();
        let mut users = self
            .old
            .iter()
            .filter(|it| it.root == 0 && it.kind != "table");
        users.any(|entry| {
            let tokens: Vec<_> = Scanner::new(text(entry)).collect();
            let mut pairs = tokens.iter().zip(tokens.iter().skip(1));
            pairs.any(|(before, name)| {
                before.is_any(&["from", "join", "into"])
                    && !name.is("(")
                    && !names.contains(&name.value().to_ascii_lowercase())
            })
        })
    }

    /// Returns the dropped and the new indexes, views and triggers. Those of a recreated table are dropped with it.
    fn parts(
        &self,
        remade: &HashSet<String>,
        renames: &[Rename<'_>],
        keeps_only_indexes: bool,
    ) -> (Vec<Definition>, Vec<Definition>) {
        let parts = |entries: &'c [SchemaEntry]| {
            let parts = entries.iter().filter_map(|entry| {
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
            let may_keep = kind == Kind::Index || !keeps_only_indexes;
            let is_same = |new: &&SchemaEntry| may_keep && renames::preserve(renames, old, new);
            if goes_along && may_keep {
                continue;
            }
            if known.get(&key).is_some_and(is_same) {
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
            .map(|(kind, entry)| created(*kind, entry))
            .collect();
        come.sort_by_key(|definition| definition.kind);
        (gone, come)
    }
}

/// Discards guesses until the best one of each table is verified. A table's definition may rely on renames in others.
fn verify(altered: &mut [Altered<'_>], pairs: &[Pair<'_>]) {
    let new_names: HashMap<_, _> = altered
        .iter()
        .map(|it| (folded(it.pair.old), folded(it.pair.new)))
        .filter(|(old, new)| old != new)
        .collect();
    loop {
        let renames: Vec<_> = altered.iter().flat_map(Altered::renames).collect();
        let prove = |table: &Altered<'_>| {
            let Pair { old, new } = table.pair;
            let first = new_names.get(&folded(old));
            let chain = std::iter::successors(first, |name| new_names.get(*name));
            let is_cyclic = chain.take(new_names.len()).any(|name| *name == folded(old));
            let is_missed = |it: Rename<'_>| {
                pairs
                    .iter()
                    .any(|child| it.is_missed_by(child.new, &new.name))
            };
            let steps = table.guesses.last()?;
            let statements = steps.prove(old, new, &renames)?;
            (!is_cyclic && !table.renames().any(is_missed)).then_some(statements)
        };
        let proofs: Vec<_> = altered.iter().map(prove).collect();
        let mut is_settled = true;
        for (table, proof) in altered.iter_mut().zip(proofs) {
            match proof {
                Some(statements) => table.statements = statements,
                None => is_settled &= table.guesses.pop().is_none(),
            }
        }
        if is_settled {
            return;
        }
    }
}

fn dropped(kind: Kind, entry: &SchemaEntry) -> Definition {
    drop_of(kind, &entry.name, &entry.table)
}

fn drop_of(kind: Kind, name: &str, table: &str) -> Definition {
    let word = kind.to_string().to_uppercase();
    Definition {
        deed: Operation::Delete,
        kind,
        name: name.to_owned(),
        table: table.to_owned(),
        statement: format!("DROP {word} {}", literal::identifier(name)),
        text: None,
    }
}

fn created(kind: Kind, entry: &SchemaEntry) -> Definition {
    Definition {
        deed: Operation::Insert,
        kind,
        name: entry.name.clone(),
        table: entry.table.clone(),
        statement: text(entry).to_owned(),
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
        // Tables whose renames form a cycle are recreated instead.
        let next = alters.iter().position(is_free).unwrap_or(0);
        done.push(alters.swap_remove(next));
    }
    done
}
