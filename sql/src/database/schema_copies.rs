//! Shallow copies of a large schema, so that a series of schema changes does not copy all of its objects each time.
//!
//! A commit shares the session's schema with all other sessions, and the engine makes a deep copy of a shared schema
//! before it changes it. The session therefore commits without publishing its schema, and can change it in place again.
//! What is published instead is a copy that shares the tables, indexes, triggers and views with it.
//!
//! The engine publishes only the schema of a connection, and that connection must not share it while it is updated. Two
//! connections, which run no statements, therefore take turns: one holds the published copy, and the other the previous
//! copy, in which only the objects of the last two changes have to be replaced.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::engine::reader;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::Schema;
use limbo_core::{Connection, Database as Engine};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;

/// With fewer tables, a deep copy costs less than the rest of a schema change.
const MIN_TABLES: usize = 100;

/// The connections that hold the copies. The one that was used last is at the back.
#[derive(Default)]
pub(crate) struct SchemaCopies(Mutex<VecDeque<Arc<Connection>>>);

impl SchemaCopies {
    /// Returns whether the schema is large enough for shallow copies.
    pub(crate) fn are_useful(schema: &Schema) -> bool {
        schema.tables(MAIN).nth(MIN_TABLES - 1).is_some()
    }

    /// Commits a transaction that has changed the schema, whose stored ASTs must be rewritten.
    pub(crate) fn commit(&self, engine: &Arc<Engine>, client: &SessionContext) -> Result {
        let connection = &client.connection;
        let Some(publisher) = self.updated(engine, client)? else {
            return connection.execute("COMMIT");
        };
        client.release_schema(connection);
        // A commit publishes only a newer version.
        let version = connection.with_schema_mut(|it| std::mem::take(&mut it.schema_version))?;
        let own = address(&connection.current_schema());
        client.mark_rewritten(&publisher.current_schema());
        connection.execute("COMMIT")?;
        publisher.publish_schema_if_newer();
        if address(&connection.current_schema()) == own {
            connection.with_schema_mut(|schema| schema.schema_version = version)?;
            client.mark_rewritten(&connection.current_schema());
        }
        Ok(())
    }

    /// Returns a connection with a copy of the session's schema, or `None` if the schema cannot be copied this way.
    fn updated(
        &self,
        engine: &Arc<Engine>,
        client: &SessionContext,
    ) -> Result<Option<Arc<Connection>>> {
        let mut connections = self.0.lock();
        let connection = match connections.len() {
            2 => connections.pop_front(),
            _ => connect(engine)?,
        };
        let Some(connection) = connection else {
            return Ok(None);
        };
        client.release_schema(&connection);
        let original = client.connection.current_schema();
        connection.with_schema_mut(|copy| update(copy, &original))??;
        connections.push_back(Arc::clone(&connection));
        Ok(Some(connection))
    }
}

/// Returns a new connection, or `None` if the engine cannot parse some view. It has no way to list such views, so a copy
/// would not lose one that is dropped.
fn connect(engine: &Arc<Engine>) -> Result<Option<Arc<Connection>>> {
    let connection = ferrolite_sql_dialect::connections::connect(engine)?;
    let _reader = reader::enter(&connection);
    let query = "SELECT name FROM sqlite_schema WHERE type = 'view'";
    let views = connection.prepare(query)?.run_collect_rows()?;
    connection.get_pager().clear_page_cache(false);
    let schema = connection.current_schema();
    let mut names = views.iter().flatten().filter_map(|name| name.to_text());
    let are_parsed = names.all(|name| schema.get_view(MAIN, name).is_some());
    Ok(are_parsed.then_some(connection))
}

/// Makes `copy` hold the objects of `original`.
fn update(copy: &mut Schema, original: &Schema) -> Result {
    let names = differing(copy, original);
    for name in &names {
        copy.remove_table(MAIN, name);
        copy.take_indices(MAIN, name);
        copy.take_triggers(MAIN, name);
        if original.get_view(MAIN, name).is_none() && copy.get_view(MAIN, name).is_some() {
            copy.remove_view(MAIN, name)?;
        }
    }
    for name in names {
        add_objects(copy, original, name)?;
    }
    copy.set_sequences(MAIN, original.sequences_by_name(MAIN).clone());
    copy.analyze_stats.clone_from(&original.analyze_stats);
    copy.schema_version = original.schema_version;
    debug_assert!(
        differing(copy, original).is_empty(),
        "the copy has other objects"
    );
    Ok(())
}

/// Adds a table or view of `original` to `copy`, with its indexes and triggers.
fn add_objects(copy: &mut Schema, original: &Schema, name: String) -> Result {
    if let Some(view) = original.get_view(MAIN, &name) {
        if copy.get_view(MAIN, &name).is_none() {
            copy.add_view(MAIN, (*view).clone())?;
        }
        if let Some(copied) = copy.view_mut(MAIN, &name) {
            *copied = view;
        }
    }
    let indexes = original.indices_including_backing(MAIN, &name);
    let indexes: VecDeque<_> = indexes.cloned().collect();
    if !indexes.is_empty() {
        copy.insert_indices(MAIN, name.clone(), indexes);
    }
    let triggers = original.get_triggers_for_table(MAIN, &name);
    let triggers: VecDeque<_> = triggers.cloned().collect();
    if !triggers.is_empty() {
        copy.insert_triggers(MAIN, name.clone(), triggers);
    }
    if let Some(table) = original.get_table(MAIN, &name) {
        copy.register_table_root_page(&name, &table);
        copy.insert_table(MAIN, name, table);
    }
    Ok(())
}

fn address<T>(object: &Arc<T>) -> usize {
    Arc::as_ptr(object).addr()
}

/// Returns the names of the tables and views that have an object in only one of two schemas, in lowercase.
fn differing(one: &Schema, other: &Schema) -> BTreeSet<String> {
    let (both, mut names) = ([one, other], BTreeSet::new());
    let tables = both.map(|it| it.table_names(MAIN).zip(it.tables(MAIN)));
    names.extend(unmatched(tables).map(|(name, _)| name.to_ascii_lowercase()));
    names.extend(
        unmatched(both.map(|it| it.views(MAIN))).map(|(name, _)| name.to_ascii_lowercase()),
    );
    let indexes = both.map(|it| it.indexes(MAIN).map(|it| ((), it)));
    names.extend(unmatched(indexes).map(|((), it)| it.table_name.to_ascii_lowercase()));
    let triggers = both.map(|it| it.triggers(MAIN).map(|it| ((), it)));
    names.extend(unmatched(triggers).map(|((), it)| it.table_name.to_ascii_lowercase()));
    names
}

/// Returns the objects that are in only one of two lists. A shared object is never changed, so its address identifies it.
///
/// Hash tables with almost the same keys have almost the same order, so most objects are matched without a lookup.
fn unmatched<'s, N, T: 's>(
    lists: [impl Iterator<Item = (N, &'s Arc<T>)>; 2],
) -> impl Iterator<Item = (N, &'s Arc<T>)> {
    let [mut one, mut other] = lists;
    let (mut left, mut right) = (one.next(), other.next());
    let mut single = FxHashMap::default();
    let key = |object: &Option<(N, &Arc<T>)>| object.as_ref().map(|it| address(it.1));
    loop {
        match (key(&left), key(&right)) {
            (None, None) => return single.into_values(),
            (a, b) if a == b => (left, right) = (one.next(), other.next()),
            (Some(a), _) if single.remove(&a).is_some() => left = one.next(),
            (_, Some(b)) if single.remove(&b).is_some() => right = other.next(),
            _ => {
                single.extend(left.into_iter().chain(right).map(|it| (address(it.1), it)));
                (left, right) = (one.next(), other.next());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_matched_in_any_order() {
        let objects: Vec<_> = (0..5).map(Arc::new).collect();
        let list = |numbers: &'static [usize]| {
            numbers
                .iter()
                .filter_map(|nth| Some((*nth, objects.get(*nth)?)))
        };
        for (one, other, expected) in [
            (&[0, 1, 2][..], &[0, 1, 2][..], &[][..]),
            (&[0, 1, 2], &[3, 0, 1, 2], &[3]),
            (&[0, 1, 2, 3], &[3, 2, 4, 0], &[1, 4]),
            (&[0, 1], &[], &[0, 1]),
        ] {
            let found: BTreeSet<_> = unmatched([one, other].map(list)).map(|it| it.0).collect();
            assert_eq!(Vec::from_iter(found), expected);
        }
    }
}
