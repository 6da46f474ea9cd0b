//! An FTS5 table: its columns, its shadow tables and the constraints that it evaluates.

use std::sync::Arc;

use ferrolite_sql_text::literal;

use super::config::INITIAL_VERSION;
use super::cursor::Fts5Cursor;
use super::index::{Index, Layout};
use super::options::{Content, Field, Options};
use super::writer::Fts5Writer;
use super::{check, functions, truncate_token};
use crate::content::RowidRange;
use crate::table::index_problems;
use crate::{
    Column, Cursor, Definition, Operator, Order, Query, Relation, Result, Role, Shadow, Store,
    Support, Table, Target, Value, ValueRef, Writer,
};

#[derive(Debug)]
pub(crate) struct Fts5 {
    schema: String,
    pub(super) name: String,
    columns: Vec<Column>,
    pub(super) options: Options,
    pub(super) index: Index,
    /// The stored columns, in `%_content` or in the external table.
    pub(super) content: Option<Arc<Relation>>,
    pub(super) docsize: Option<Arc<Relation>>,
    pub(super) config: Arc<Relation>,
    /// The key of a shadow table that has a row for each indexed row.
    pub(super) rowids: Option<Arc<Relation>>,
}

impl Fts5 {
    pub fn connect(definition: &Definition) -> Result<Arc<dyn Table>> {
        let Definition { schema, name, .. } = definition;
        let options = Options::parse(definition)?;
        let shadow = |suffix, key, columns: Vec<String>| {
            Relation::new(schema, &format!("{name}_{suffix}"), &[key], columns)
        };
        let names = options.fields.iter().map(|field| field.name.as_str());
        let content = match &options.content {
            Content::Own | Content::Unindexed => {
                let stored = (0..).zip(&options.fields).filter(|it| options.stores(it.1));
                Some(shadow(
                    "content",
                    "id",
                    stored.map(|(nth, _)| format!("c{nth}")).collect(),
                ))
            }
            Content::External { table, rowid } => {
                Some(Relation::new(schema, table, &[rowid], names.clone()))
            }
            Content::None => None,
        };
        let docsize = options
            .columnsize
            .then(|| match options.contentless_delete {
                true => shadow("docsize", "id", vec!["sz".into(), "origin".into()]),
                false => shadow("docsize", "id", vec!["sz".into()]),
            });
        let rowids = match options.owns_content() {
            true => Some("content"),
            false => options.columnsize.then_some("docsize"),
        };
        let hidden = [(name.as_str(), Role::Handle), ("rank", Role::Rank)];
        let columns = names.map(|name| (name, Role::Data)).chain(hidden);
        let columns = columns.map(|(name, role)| Column {
            name: name.to_owned(),
            declared_type: if role == Role::Handle { "BLOB" } else { "" }.into(),
            hidden: role != Role::Data,
            role,
        });
        let layout = Layout {
            columns: options.fields.len(),
            detail: options.detail,
            prefixes: options.prefixes.clone(),
            contentless_delete: options.contentless_delete,
        };
        Ok(Arc::new(Self {
            schema: schema.clone(),
            name: name.clone(),
            columns: columns.collect(),
            index: Index::new(schema, name, layout),
            options,
            content,
            docsize,
            config: shadow("config", "k", vec!["v".into()]),
            rowids: rowids.map(|suffix| shadow(suffix, "id", Vec::new())),
        }))
    }

    /// Returns `%_content`, if the table has one.
    pub(super) fn own_content(&self) -> Option<&Arc<Relation>> {
        self.content
            .as_ref()
            .filter(|_| self.options.owns_content())
    }

    /// Returns a value for each declared column, or `None` if the content table lacks the row.
    pub(super) fn read_row(&self, store: &dyn Store, rowid: i64) -> Result<Option<Vec<Value>>> {
        let stored = match &self.content {
            Some(content) => store.get(content, &[ValueRef::Integer(rowid)])?,
            None => Some(Vec::new()),
        };
        Ok(stored.map(|stored| self.expand_row(stored)))
    }

    /// Inserts NULL for the columns that are not stored.
    pub(super) fn expand_row(&self, stored: Vec<Value>) -> Vec<Value> {
        if !self.options.is_contentless() {
            return stored;
        }
        let mut stored = stored.into_iter();
        let value = |field: &Field| match self.options.stores(field) {
            true => stored.next().unwrap_or(Value::Null),
            false => Value::Null,
        };
        self.options.fields.iter().map(value).collect()
    }

    /// Emits the column, offset and text of a row's indexed tokens, and returns each column's token count.
    pub(super) fn tokenize_row<'a>(
        &self,
        store: &dyn Store,
        values: impl IntoIterator<Item = ValueRef<'a>>,
        mut emit: impl FnMut(u32, u32, &[u8]) -> Result,
    ) -> Result<Vec<i64>> {
        let mut sizes = Vec::with_capacity(self.options.fields.len());
        for ((column, field), value) in (0..).zip(&self.options.fields).zip(values) {
            let mut offset = 0_u32;
            if field.is_indexed
                && let Some(text) = value.to_bytes()
            {
                store.charge(1 + text.len() / 2)?;
                self.options
                    .tokenizer
                    .tokenize_within(store, &text, &mut |token, _| {
                        emit(column, offset, truncate_token(token))?;
                        offset = offset.saturating_add(1);
                        Ok(())
                    })?;
            }
            sizes.push(offset.into());
        }
        Ok(sizes)
    }
}

impl Table for Fts5 {
    fn columns(&self) -> &[Column] {
        &self.columns
    }

    fn shadows(&self) -> Vec<Shadow> {
        let mut shadows = Vec::new();
        let mut add = |suffix, definition: &str| {
            let name = literal::text(&format!("{}_{suffix}", self.name));
            let sql = format!("CREATE TABLE {name}{definition}");
            shadows.push(Shadow { suffix, sql });
        };
        add("data", "(id INTEGER PRIMARY KEY, block BLOB)");
        add(
            "idx",
            "(segid, term, pgno, PRIMARY KEY(segid, term)) WITHOUT ROWID",
        );
        if let Some(content) = self.own_content() {
            let columns = content.columns.join(", ");
            add("content", &format!("(id INTEGER PRIMARY KEY, {columns})"));
        }
        if self.options.contentless_delete {
            add(
                "docsize",
                "(id INTEGER PRIMARY KEY, sz BLOB, origin INTEGER)",
            );
        } else if self.options.columnsize {
            add("docsize", "(id INTEGER PRIMARY KEY, sz BLOB)");
        }
        add("config", "(k PRIMARY KEY, v) WITHOUT ROWID");
        shadows
    }

    fn initialize(&self, store: &dyn Store, _page_size: usize) -> Result {
        self.index.initialize(store)?;
        store.put(&self.config, &INITIAL_VERSION)
    }

    fn support(&self, target: Target, operator: Operator) -> Support {
        let field = match target {
            Target::Rowid if RowidRange::supports(operator) => return Support::Exact,
            Target::Rowid => return Support::None,
            Target::Column(column) => self.options.fields.get(column),
        };
        match (field, operator) {
            (_, Operator::Match) | (None, Operator::Equal) => Support::Required,
            (Some(field), Operator::Like | Operator::Glob)
                if field.is_indexed && self.options.tokenizer.serves(operator) =>
            {
                Support::Narrows
            }
            _ => Support::None,
        }
    }

    fn can_order(&self, _order: Order) -> bool {
        true
    }

    fn functions(&self) -> &'static [&'static str] {
        functions::NAMES
    }

    fn needs_flush(&self, query: &Query<'_>) -> bool {
        (query.constraints.iter()).any(|it| it.target != Target::Rowid)
    }

    fn search(self: Arc<Self>, store: &dyn Store, query: &Query<'_>) -> Result<Box<dyn Cursor>> {
        Ok(Box::new(Fts5Cursor::open(self, store, query)?))
    }

    fn writer(self: Arc<Self>) -> Option<Box<dyn Writer>> {
        Some(Box::new(Fts5Writer::new(self)))
    }

    fn check(&self, store: &dyn Store) -> Result<Vec<String>> {
        let checked = check::verify(self, store, false);
        index_problems(5, &self.schema, &self.name, checked)
    }
}
