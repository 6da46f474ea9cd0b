//! The conversion plan: the objects of the new schema, and the source of each B-tree's rows.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use ferrolite_pager::ScratchPath;
use ferrolite_pager::content::{Collation, Column, Content, Encoding, Kind, Value};
use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_dialect::connections::connect;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_text::collations::Replacement;
use ferrolite_wal::view::{NoPages, WalView};
use turso_parser::ast::SortOrder;

use super::definitions::Definitions;
use super::layout::{self, Layout};
use super::obstacles::label;
use super::{ConversionOptions, Stop, dependents, virtual_tables};
use crate::database::Database;
use crate::import_check::virtual_tables::{is_virtual, uses};
use crate::import_check::{NO_LOG_BYTES, Unsupported, exclusion_remedy, find_unsafe_definition};

/// An object of the new schema.
#[derive(Debug, Clone)]
pub(super) struct Object {
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) table: String,
    pub(super) sql: Option<String>,
    pub(super) rows: Rows,
}

impl Object {
    pub(super) fn new(entry: &SchemaEntry, rows: Rows) -> Self {
        Self {
            kind: entry.kind.clone(),
            name: entry.name.clone(),
            table: entry.table.clone(),
            sql: entry.sql.clone(),
            rows,
        }
    }

    pub(super) fn tree(&self) -> Kind {
        match self.kind.as_str() {
            "index" => Kind::Index,
            _ => Kind::Table,
        }
    }
}

/// The source of an object's rows.
#[derive(Debug, Clone)]
pub(super) enum Rows {
    /// The object has no B-tree: a view, a trigger or a virtual table.
    None,
    /// The B-tree stays empty.
    Empty,
    /// The B-tree with this root page.
    Tree(u32),
    /// A table whose rows have a different layout.
    Table(Arc<Layout>),
    /// An index on a table whose rows are assigned rowids: the table's layout, and the root page of the old index if
    /// there is one.
    Index(Arc<Layout>, Option<u32>),
}

/// The columns and the sort order of an index.
#[derive(Debug, Clone, Default)]
pub(super) struct Order {
    pub(super) columns: Vec<Column>,
    /// The positions of those columns in the table; `None` for an expression.
    pub(super) positions: Vec<Option<usize>>,
    pub(super) is_unique: bool,
    /// The index has computed values or is partial.
    pub(super) is_computed: bool,
    /// The index has a collation other than SQLite's built-in ones.
    pub(super) has_custom_collation: bool,
}

/// See the [module documentation](self).
#[derive(Debug, Clone)]
pub(super) struct Plan {
    pub(super) objects: Vec<Object>,
    /// The sort orders of the indexes, by name.
    orders: HashMap<String, Order>,
    /// The views and triggers that use a virtual table that becomes an ordinary one.
    users: Vec<SchemaEntry>,
    /// The changes to report to the user.
    pub(super) notes: Vec<String>,
    /// The shadow tables, whose changes do not concern the user.
    shadows: HashSet<String>,
    pub(super) changes_collations: bool,
}

impl Plan {
    /// Plans the conversion of each object of a database, except for the `skipped` ones.
    pub(super) fn new(
        definitions: &Definitions,
        content: &Content<'_>,
        options: &ConversionOptions,
        skipped: &[SchemaEntry],
    ) -> Result<Self, Stop> {
        let entries = &definitions.entries;
        let excluded = Excluded::new(entries, options, skipped)?;
        excluded.check(entries)?;
        if let Some(unsupported) =
            find_unsafe_definition(entries.iter().filter(|entry| !excluded.has(entry)))
        {
            return Err(Stop::Unsupported(unsupported));
        }
        let mut plan = Self {
            objects: Vec::new(),
            orders: HashMap::new(),
            users: Vec::new(),
            notes: Vec::new(),
            changes_collations: definitions.changes_collations,
            shadows: entries
                .iter()
                .flat_map(virtual_tables::shadow_tables)
                .collect(),
        };
        for (entry, change) in definitions
            .changes
            .iter()
            .filter(|(it, _)| !excluded.has(it))
        {
            plan.note(entry, change);
        }
        let mut changed = HashMap::new();
        for entry in entries.iter().filter(|entry| !excluded.has(entry)) {
            let root = u32::try_from(entry.root).unwrap_or(0);
            match entry.kind.as_str() {
                "table" if root == 0 => {
                    let object = virtual_tables::table(entry, entries, &excluded.tables)?;
                    let is_respelled = object.sql != entry.sql;
                    plan.objects.push(object);
                    let Err(reason) = virtual_tables::kept_text(entry, &excluded.tables) else {
                        if is_respelled {
                            plan.note(entry, "its definition has an equivalent spelling");
                        }
                        continue;
                    };
                    plan.notes.push(format!(
                        "{} is now an ordinary table without a full-text index: {reason}",
                        entry.name
                    ));
                    let users = entries.iter().filter(|user| uses(user, &entry.name));
                    plan.users
                        .extend(users.filter(|user| !excluded.has(user)).cloned());
                }
                "table" => plan.add_table(content, entry, root, &mut changed)?,
                "index" => match changed.get(&folded(&entry.table)) {
                    // The indexes of constraints were added with their table.
                    Some(_) if entry.sql.is_none() => {}
                    Some(layout) => plan.add(entry, Rows::Index(Arc::clone(layout), Some(root))),
                    None => plan.add(entry, Rows::Tree(root)),
                },
                _ => plan.add(entry, Rows::None),
            }
        }
        Ok(plan)
    }

    /// Returns the plan for only these objects. The indexes of constraints stay with their tables.
    pub(super) fn restricted(&self, entries: &[&SchemaEntry]) -> Self {
        let kept: HashSet<_> = entries
            .iter()
            .map(|it| (it.kind.as_str(), folded(&it.name)))
            .collect();
        let is_kept = |kind: &str, name: &str| kept.contains(&(kind, folded(name)));
        let mut plan = self.clone();
        plan.objects.retain(|it| match it.sql {
            Some(_) => is_kept(&it.kind, &it.name),
            None => is_kept("table", &it.table),
        });
        plan.users.retain(|it| is_kept(&it.kind, &it.name));
        plan
    }

    fn note(&mut self, entry: &SchemaEntry, change: &str) {
        if !self.shadows.contains(&entry.name) {
            self.notes
                .push(format!("converted {}: {change}", label(entry)));
        }
    }

    fn add(&mut self, entry: &SchemaEntry, rows: Rows) {
        self.objects.push(Object::new(entry, rows));
    }

    /// Adds a table. If its rows are assigned rowids, also adds the indexes of its constraints and records the table in
    /// `changed`.
    fn add_table(
        &mut self,
        content: &Content<'_>,
        entry: &SchemaEntry,
        root: u32,
        changed: &mut HashMap<String, Arc<Layout>>,
    ) -> Result<(), Stop> {
        // Its samples are records inside blobs, whose text would not be converted.
        if content.encoding() != Encoding::Utf8 && folded(&entry.name) == "sqlite_stat4" {
            self.add(entry, Rows::Empty);
            self.note(entry, "its UTF-16 samples are omitted");
            return Ok(());
        }
        let mut tree = content.tree(root);
        tree.advance()?;
        let Some(table) = layout::table(entry, root, tree.kind() == Some(Kind::Index))? else {
            self.add(entry, Rows::Tree(root));
            return Ok(());
        };
        let layout = Arc::new(table.layout);
        let mut object = Object::new(entry, Rows::Table(Arc::clone(&layout)));
        object.sql = Some(table.sql);
        self.objects.push(object);
        if table.has_stored_columns {
            self.note(entry, "its STORED columns are now computed on read");
        }
        if layout.keeps_row_ids {
            return Ok(());
        }
        self.note(
            entry,
            "WITHOUT ROWID is emulated with an index on its primary key",
        );
        for index in table.indexes {
            self.objects.push(Object {
                kind: "index".to_owned(),
                name: index,
                table: entry.name.clone(),
                sql: None,
                rows: Rows::Index(Arc::clone(&layout), None),
            });
        }
        changed.insert(folded(&entry.name), layout);
        Ok(())
    }

    /// Returns whether the conversion involves more than copying B-trees.
    pub(super) fn changes_rows(&self) -> bool {
        let is_copied = |object: &Object| matches!(object.rows, Rows::None | Rows::Tree(_));
        !self.objects.iter().all(is_copied)
    }

    /// Returns the rows of the new schema table, given the root pages of the objects.
    pub(super) fn schema<'p>(
        &'p self,
        roots: &'p [u32],
    ) -> impl Iterator<Item = [Value<'p>; 5]> + 'p {
        let text = |text: &'p String| Value::Text(text.as_bytes());
        self.objects.iter().zip(roots).map(move |(object, root)| {
            [
                text(&object.kind),
                text(&object.name),
                text(&object.table),
                Value::Integer((*root).into()),
                object.sql.as_ref().map_or(Value::Null, text),
            ]
        })
    }

    /// Loads the sort orders of the indexes from the engine. The file at `path` contains the new schema.
    pub(super) fn load_index_orders(
        &mut self,
        path: &ScratchPath,
        page_size: u32,
    ) -> Result<(), Stop> {
        let file = Arc::new(path.page_file()?);
        let view = Arc::new(WalView::new(page_size, NO_LOG_BYTES, Box::new(NoPages)));
        let database = Database::open(&path.path().display().to_string(), file, view)?;
        let connection = connect(database.engine()?).map_err(Error::from)?;
        dependents::check(&self.users, &database.connect()?)?;
        let schema = connection.current_schema();
        for index in schema.indexes(MAIN) {
            let table = schema.get_btree_table(MAIN, &index.table_name);
            let is_generated = |position: usize| {
                let column = table
                    .as_ref()
                    .and_then(|table| table.columns().get(position));
                column.is_none_or(limbo_core::schema::Column::is_generated)
            };
            let mut order = Order {
                is_unique: index.unique,
                is_computed: index.where_clause.is_some(),
                ..Order::default()
            };
            for column in &index.columns {
                let collation = collation(&column.collation.to_string());
                order.has_custom_collation |= collation.is_none();
                order.columns.push(Column {
                    collation: collation.unwrap_or_default(),
                    descending: column.order == SortOrder::Desc,
                });
                let position = column.expr.is_none().then_some(column.pos_in_table);
                order.is_computed |= position.is_none_or(is_generated);
                order.positions.push(position);
            }
            self.orders.insert(folded(&index.name), order);
        }
        Ok(())
    }

    /// Returns the sort order of an index.
    pub(super) fn order(&self, index: &Object) -> Option<&Order> {
        self.orders.get(&folded(&index.name))
    }
}

/// Returns the collation of that name, if it is built into SQLite.
pub(super) fn collation(name: &str) -> Option<Collation> {
    match folded(name).as_str() {
        "binary" => Some(Collation::Binary),
        "nocase" => Some(Collation::NoCase),
        "rtrim" => Some(Collation::Rtrim),
        _ => None,
    }
}

fn folded(name: &str) -> String {
    name.to_ascii_lowercase()
}

/// The objects that are omitted: those that the user has excluded, and the shadow tables of virtual tables that
/// are excluded or become ordinary tables.
struct Excluded {
    names: HashSet<String>,
    /// A trigger may have the name of another object.
    triggers: HashSet<String>,
    /// The tables and views that the user has excluded.
    tables: Vec<String>,
}

impl Excluded {
    fn new(
        entries: &[SchemaEntry],
        options: &ConversionOptions,
        skipped: &[SchemaEntry],
    ) -> Result<Self, Stop> {
        let mut omitted: Vec<_> = skipped.iter().collect();
        let (mut names, mut triggers) = (HashSet::new(), HashSet::new());
        let mut tables = Vec::new();
        let is_object = |name: &&String| Replacement::of_listed(name).is_none();
        for name in options.without.iter().filter(is_object) {
            let is_it = |entry: &&SchemaEntry| entry.name.eq_ignore_ascii_case(name);
            if !entries.iter().any(|entry| is_it(&entry)) {
                return Err(Stop::Unsupported(Unsupported {
                    object: name.clone(),
                    reason: "cannot exclude it: no object has that name".to_owned(),
                    remedy: "list the names with: sqlite3 FILE .schema".to_owned(),
                }));
            }
            omitted.extend(entries.iter().filter(is_it));
        }
        for entry in omitted {
            let name = folded(&entry.name);
            if matches!(entry.kind.as_str(), "table" | "view") {
                tables.push(name.clone());
            }
            match entry.kind.as_str() {
                "trigger" => triggers.insert(name),
                _ => names.insert(name),
            };
        }
        for entry in entries.iter().filter(|entry| is_virtual(entry)) {
            if names.contains(&folded(&entry.name))
                || virtual_tables::kept_text(entry, &tables).is_err()
            {
                let shadows = virtual_tables::shadow_tables(entry);
                names.extend(shadows.iter().map(|name| folded(name)));
            }
        }
        Ok(Self {
            names,
            triggers,
            tables,
        })
    }

    fn has(&self, entry: &SchemaEntry) -> bool {
        let own = if entry.kind == "trigger" {
            &self.triggers
        } else {
            &self.names
        };
        own.contains(&folded(&entry.name)) || self.names.contains(&folded(&entry.table))
    }

    /// Refuses views and triggers that refer to an excluded table.
    fn check(&self, entries: &[SchemaEntry]) -> Result<(), Stop> {
        let users = entries.iter().filter(|entry| !self.has(entry));
        let users = users.filter_map(|entry| {
            let table = self.tables.iter().find(|table| uses(entry, table))?;
            Some((entry, table))
        });
        let users: Vec<_> = users.collect();
        let Some((first, table)) = users.first() else {
            return Ok(());
        };
        let names = users.iter().map(|(entry, _)| entry.name.as_str());
        Err(Stop::Unsupported(Unsupported {
            object: format!("{} {}", first.kind, first.name),
            reason: format!("it uses {table}, which is excluded"),
            remedy: format!("{}, drop the objects that use it", exclusion_remedy(names)),
        }))
    }
}
