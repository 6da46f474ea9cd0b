//! The schema for the rules: that of the home, with the tables, indexes, statistics and views of all other databases
//! under flat names. It is cached until one of the schemas changes.

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::attached::{Attachment, Overlay};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::parser::empty_in_sort_term;
use limbo_core::LimboError;
use limbo_core::alloc::TryClone;
use limbo_core::schema::{BTreeTable, Index, Schema, Table, View};
use turso_parser::ast::Stmt;

use super::Catalog;
use super::names::{self, flat};

impl Catalog<'_> {
    pub(crate) fn overlay(&self) -> Result<Arc<Schema>> {
        let base = self.own.overlay_identity();
        let base = base.unwrap_or_else(|| Arc::downgrade(self.own.main_version()));
        let home = self.home.as_ref().and_then(Attachment::id);
        let mut cached = self.session.attached.overlays.lock();
        cached.retain(|it| it.base.ptr_eq(&base));
        if let Some(known) = cached.iter().find(|it| it.home == home) {
            return Ok(Arc::clone(&known.schema));
        }
        let built = Arc::new(self.build()?);
        let schema = Arc::clone(&built);
        cached.push(Overlay { base, home, schema });
        Ok(built)
    }

    fn build(&self) -> Result<Schema> {
        let base = self.home_schemas().visible();
        let mut overlay = base.try_clone().map_err(LimboError::from)?;
        let attached = self.attached.iter().map(|it| (&*it.alias, &*it.schema));
        let own = [("main", self.own.main())].into_iter();
        // `temp` is last, because its views can read all others.
        let all = attached
            .chain(own)
            .chain(self.own.temporary().map(|it| ("temp", it)));
        for (database, schema) in all {
            let database = database.to_ascii_lowercase();
            let is_home = self.is_home(&database);
            if !is_home {
                add_tables(&mut overlay, &database, schema);
            } else if database == "main" {
                continue;
            }
            let within = (database != "temp").then_some(&*database);
            for (name, view) in schema.views(MAIN) {
                let mut query = Stmt::Select(empty_in_sort_term::query_of(view));
                match names::flatten(&mut query, self, within, &overlay) {
                    // An invalid view must not fail other statements. The engine reports it when it is used.
                    Err(LimboError::ParseError(_)) => continue,
                    done => done?,
                }
                let Stmt::Select(select_stmt) = query else {
                    continue;
                };
                let mut view = View {
                    sql: String::new(),
                    select_stmt,
                    ..View::clone(view)
                };
                if !is_home {
                    view.name = flat(&database, &view.name);
                    overlay.add_view(MAIN, view)?;
                } else if let Some(known) = overlay.view_mut(MAIN, name) {
                    *known = Arc::new(view);
                }
            }
        }
        Ok(overlay)
    }
}

fn add_tables(overlay: &mut Schema, database: &str, schema: &Schema) {
    for name in schema.table_names(MAIN).chain(["sqlite_master"]) {
        let Some(table) = schema.get_table(MAIN, name) else {
            continue;
        };
        if names::is_function(&table) {
            if overlay.get_table(MAIN, name).is_none() {
                overlay.insert_table(MAIN, name.to_owned(), table);
            }
            continue;
        }
        let key = flat(database, name);
        let renamed = table.btree().map(|table| {
            let mut table = BTreeTable::clone(&table);
            table.name.clone_from(&key);
            // Their parents would be looked up in the home.
            table.foreign_keys.clear();
            Arc::new(Table::BTree(Arc::new(table)))
        });
        let indexes = schema.get_indices(MAIN, name).map(|index| {
            let mut index = Index::clone(index);
            index.table_name.clone_from(&key);
            Arc::new(index)
        });
        overlay.insert_indices(MAIN, key.clone(), indexes.collect());
        if let Some(statistics) = schema.analyze_stats.table_stats(MAIN, name) {
            *overlay.analyze_stats.table_stats_mut(MAIN, &key) = statistics.clone();
        }
        overlay.insert_table(MAIN, key, renamed.unwrap_or(table));
    }
}
